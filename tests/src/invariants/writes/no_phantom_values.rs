//! Only written values are observed.
//!
//! Every text that is shown was sent before, and was not refused. It is never shown with another status than it was sent with, or with a
//! lower version than its acknowledgement had.

use crate::{
    history::{History, Micros, Op, OpKind, Presence},
    invariants::{Verdict, history_entries},
};
use std::collections::BTreeMap;

/// Checks every text in frames, reads and histories.
#[must_use]
pub fn no_phantom_values(history: &History) -> Verdict {
    let mut verdict = Verdict::of("only written values are observed");
    let writes = history.ops.iter().filter(|op| op.kind == OpKind::SetStatus);
    let written: BTreeMap<(&str, &str), &Op> =
        writes.filter_map(|op| Some(((op.user.as_str(), op.serial.as_deref()?), op))).collect();
    let mut check = |by: &str, at: Micros, user: &str, shown: CheckedParts<'_>| {
        if let Some(text) = shown.text {
            let broken = guilt(written.get(&(user, text)).copied(), at, &shown);
            verdict.check(broken.map(|how| format!("{by} received {text:?} of {user} at {at} µs: {how}")));
        }
    };
    for sighting in &history.sightings {
        if let Some(presence) = &sighting.presence {
            check(&sighting.watcher, sighting.at, &sighting.subject, presence.into());
        }
    }
    for op in history.ops.iter().filter(|op| op.kind == OpKind::Read) {
        if let Some(presence) = &op.seen {
            check(&op.client, op.end, &op.user, presence.into());
        }
    }
    for read in &history.reads {
        check(&read.viewer, read.at, &read.user, (&read.presence).into());
    }
    for pages in &history.pages {
        for entry in &pages.entries {
            let shown = CheckedParts { text: entry.text.as_deref(), status: &entry.status, version: u64::MAX };
            check("the history reader", Micros::MAX, &pages.user, shown);
        }
    }
    verdict
}

/// The parts of a presence or history entry that are checked.
struct CheckedParts<'a> {
    text: Option<&'a str>,
    status: &'a str,
    version: u64,
}

impl<'a> From<&'a Presence> for CheckedParts<'a> {
    fn from(presence: &'a Presence) -> Self {
        Self { text: presence.text.as_deref(), status: &presence.status, version: presence.version }
    }
}

/// What is wrong with showing the text of `written` at this time, if anything.
fn guilt(written: Option<&Op>, at: Micros, shown: &CheckedParts<'_>) -> Option<String> {
    match written {
        None => Some("it was never written".into()),
        Some(op) if !op.may_have_happened() => Some("it was rejected".into()),
        Some(op) if at < op.start => Some(format!("it was sent at {} µs", op.start)),
        Some(op) if history_entries::status_of(op).is_some_and(|status| status != shown.status) => {
            Some(format!("as {}, but it was sent as {:?}", shown.status, op.status))
        }
        Some(op) => {
            let version = shown.version;
            let acknowledged = op.version.filter(|v| version < *v)?;
            Some(format!("with version {version}, but it was acknowledged with {acknowledged}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    fn text(history: &mut History, at: usize, text: &str) {
        history.sightings[at].presence.as_mut().expect("shown").text = Some(text.into());
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = no_phantom_values(&holding());
        assert!(verdict.holds() && verdict.checked > 10, "{verdict:?}");
    }

    #[test]
    fn a_phantom_text_is_detected_in_a_frame_a_read_and_a_history() {
        let told = broken_by(no_phantom_values, |h| text(h, 3, "torn"));
        assert!(told.contains("it was never written"), "{told}");
        let told = broken_by(no_phantom_values, |h| h.reads[0].presence.text = Some("torn".into()));
        assert!(told.contains("it was never written"), "{told}");
        let told = broken_by(no_phantom_values, |h| h.pages[1].entries[0].text = Some("s-a-1".into()));
        assert!(told.contains("it was never written"), "another user's: {told}");
    }

    #[test]
    fn a_text_from_a_rejected_write_is_detected() {
        let told = broken_by(no_phantom_values, |h| text(h, 3, "s-a-5"));
        assert!(told.contains("it was rejected"), "{told}");
    }

    #[test]
    fn a_text_shown_before_it_was_sent_is_detected() {
        let told = broken_by(no_phantom_values, |h| text(h, 0, "s-a-1"));
        assert!(told.contains("it was sent at"), "{told}");
    }

    #[test]
    fn a_text_with_a_lower_version_than_acknowledged_is_detected() {
        let told = broken_by(no_phantom_values, |h| h.reads[0].presence.version = 5);
        assert!(told.contains("acknowledged with 6"), "{told}");
    }

    #[test]
    fn a_status_that_differs_from_the_sent_one_is_detected() {
        let told = broken_by(no_phantom_values, |h| {
            let shown = h.sightings.iter_mut().filter_map(|s| s.presence.as_mut());
            shown.filter(|p| p.text.as_deref() == Some("s-a-2")).for_each(|p| p.status = "away".into());
        });
        assert!(told.contains("as away"), "{told}");
    }
}
