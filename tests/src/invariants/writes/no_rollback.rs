//! Observed changes are never rolled back.
//!
//! Whenever a user's text was shown, in a frame or to a reader, the user's history has the same text for that version in the end.

use crate::{
    history::{History, OpKind, Pages, Presence, ReadEntry},
    invariants::Verdict,
};
use std::collections::BTreeMap;

/// Checks every text in frames and reads of users whose histories were read.
#[must_use]
pub fn no_rollback(history: &History) -> Verdict {
    let mut verdict = Verdict::of("observed changes are never rolled back");
    let kept: BTreeMap<&str, &Pages> = history.pages.iter().map(|pages| (pages.user.as_str(), pages)).collect();
    let mut check = |by: &str, user: &str, shown: &Presence| {
        let (Some(text), Some(pages)) = (&shown.text, kept.get(user)) else { return };
        let Some(entry) = entry_of(&pages.entries, shown.version) else {
            if pages.complete {
                verdict.check(Some(format!("{by} received {text:?} of {user}, who has no history for that time")));
            } else {
                verdict.unchecked += 1;
            }
            return;
        };
        verdict.check((entry.text.as_ref() != Some(text)).then(|| {
            let (version, kept) = (shown.version, &entry.text);
            format!("{by} received {text:?} of {user} as version {version}, but the history has {kept:?}")
        }));
    };
    for sighting in &history.sightings {
        if let Some(presence) = &sighting.presence {
            check(&sighting.watcher, &sighting.subject, presence);
        }
    }
    for op in history.ops.iter().filter(|op| op.kind == OpKind::Read) {
        if let Some(presence) = &op.seen {
            check(&op.client, &op.user, presence);
        }
    }
    verdict
}

/// The entry that led to the state with this version: the last one that is not newer.
fn entry_of(entries: &[ReadEntry], version: u64) -> Option<&ReadEntry> {
    entries[..entries.partition_point(|entry| entry.version <= version)].last()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = no_rollback(&holding());
        assert!(verdict.holds() && verdict.checked > 10 && verdict.unchecked == 0, "{verdict:?}");
    }

    #[test]
    fn an_observed_write_that_was_rolled_back_is_detected() {
        // This write had no answer, so it may be missing. But it may not be missing after it was shown.
        let told = broken_by(no_rollback, |h| {
            h.pages[0].entries.retain(|entry| entry.text.as_deref() != Some("s-a-3"));
        });
        assert!(
            told.contains(r#"received "s-a-3" of alice as version 4, but the history has Some("s-a-2")"#),
            "{told}"
        );
    }

    #[test]
    fn a_read_of_a_rolled_back_write_is_detected() {
        let told = broken_by(no_rollback, |h| {
            h.sightings.clear();
            h.pages[0].entries[1].text = Some("s-a-9".into());
        });
        assert!(told.starts_with("bob received"), "{told}");
    }

    #[test]
    fn writes_older_than_the_history_are_not_checked() {
        let mut history = holding();
        history.pages[0].entries.drain(..3);
        assert!(!no_rollback(&history).holds(), "it was the whole history");
        history.pages[0].complete = false;
        let verdict = no_rollback(&history);
        assert!(verdict.holds() && verdict.unchecked > 0 && verdict.checked > 0, "{verdict:?}");
    }
}
