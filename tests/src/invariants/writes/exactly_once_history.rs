//! Each change is in the history exactly once.
//!
//! An acknowledged change is there exactly once, one without an answer at most once, and a refused one never. Versions never fall within a
//! history.

use crate::{
    history::{History, OpKind, Pages, RequestOutcome},
    invariants::{Verdict, history_entries},
};

/// Checks all changes of status of users whose histories were read.
#[must_use]
pub fn exactly_once_history(history: &History) -> Verdict {
    let mut verdict = Verdict::of("each change is in the history exactly once");
    for pages in &history.pages {
        check_pages(history, pages, &mut verdict);
    }
    verdict
}

fn check_pages(history: &History, pages: &Pages, verdict: &mut Verdict) {
    let named = history_entries::by_serial(pages);
    let mut unnamed = history_entries::unnamed(pages);
    for op in history.ops.iter().filter(|op| op.user == pages.user && op.kind == OpKind::SetStatus) {
        let Some(serial) = &op.serial else { continue };
        let mut count = named.get(serial.as_str()).map_or(0, Vec::len);
        if count == 0 && op.outcome == RequestOutcome::Ok {
            count = usize::from(op.version.is_some_and(|version| history_entries::take(&mut unnamed, version)));
        }
        let shortened = !pages.complete && count == 0;
        let broken = match op.outcome {
            RequestOutcome::Ok if shortened => {
                verdict.unchecked += 1;
                continue;
            }
            RequestOutcome::Ok if count != 1 => Some(format!("acknowledged, recorded {count} times")),
            RequestOutcome::Unknown if count > 1 => Some(format!("outcome unknown, recorded {count} times")),
            RequestOutcome::Fail if count > 0 => Some(format!("rejected, recorded {count} times")),
            _ => None,
        };
        verdict.check(broken.map(|how| format!("{serial} of {}, {how}", op.user)));
    }
    for pair in pages.entries.windows(2) {
        verdict.check((pair[1].version < pair[0].version).then(|| {
            format!("in the history of {} version {} follows {}", pages.user, pair[1].version, pair[0].version)
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = exactly_once_history(&holding());
        assert!(verdict.holds() && verdict.checked > 6, "{verdict:?}");
    }

    #[test]
    fn a_missing_or_duplicated_acknowledged_change_is_detected() {
        let told = broken_by(exactly_once_history, |h| {
            h.pages[0].entries.remove(1);
        });
        assert!(told.contains("acknowledged, recorded 0 times"), "{told}");
        let told = broken_by(exactly_once_history, |h| {
            let again = h.pages[0].entries[1].clone();
            h.pages[0].entries.insert(2, again);
        });
        assert!(told.contains("acknowledged, recorded 2 times"), "{told}");
    }

    #[test]
    fn a_change_with_an_unknown_outcome_may_be_missing_but_not_duplicated() {
        let mut history = holding();
        history.pages[0].entries.retain(|e| e.text.as_deref() != Some("s-a-3"));
        assert!(exactly_once_history(&history).holds(), "it never took effect");
        let told = broken_by(exactly_once_history, |h| {
            let again = h.pages[0].entries[3].clone();
            h.pages[0].entries.insert(4, again);
        });
        assert!(told.contains("outcome unknown, recorded 2 times"), "{told}");
    }

    #[test]
    fn a_rejected_change_in_the_history_is_detected() {
        let told = broken_by(exactly_once_history, |h| {
            h.pages[0].entries[3].text = Some("s-a-5".into());
        });
        assert!(told.contains("rejected, recorded 1 times"), "{told}");
    }

    #[test]
    fn decreasing_versions_in_a_history_are_detected() {
        let told = broken_by(exactly_once_history, |h| h.pages[0].entries.swap(1, 2));
        assert!(told.contains("version 2 follows 3"), "{told}");
    }
}
