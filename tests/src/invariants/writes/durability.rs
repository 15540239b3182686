//! Acknowledged writes are never lost.
//!
//! Every acknowledged status is in its user's history with the version that the answer gave. At the end, no node reports an older state,
//! and friends see a user exactly if the last acknowledged change of the user's contacts allows it.

use crate::{
    history::{History, Op, OpKind, Pages, RequestOutcome, SERVICE},
    invariants::{Verdict, history_entries},
};
use std::collections::BTreeMap;

/// Checks all acknowledged writes of users whose histories were read.
#[must_use]
pub fn durability(history: &History) -> Verdict {
    let mut verdict = Verdict::of("acknowledged writes are never lost");
    let mut newest: BTreeMap<&str, u64> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.kind.is_durable() && op.outcome == RequestOutcome::Ok) {
        let newest = newest.entry(&op.user).or_default();
        *newest = (*newest).max(op.version.unwrap_or(0));
    }
    for pages in &history.pages {
        check_pages(history, pages, &mut verdict);
    }
    for read in history.reads.iter().filter(|read| read.presence.version > 0 || read.viewer == SERVICE) {
        let acknowledged = newest.get(read.user.as_str()).copied().unwrap_or(0);
        let shown = read.presence.version;
        verdict.check((shown < acknowledged).then(|| {
            format!("{} reports {} at final version {shown}, but {acknowledged} was acknowledged", read.node, read.user)
        }));
    }
    check_contacts(history, &mut verdict);
    verdict
}

/// At the end, a viewer sees the user if the last change of the user's contacts added the viewer, and does not if it removed the viewer.
/// This is checked only if that change is certain to be the last one.
fn check_contacts(history: &History, verdict: &mut Verdict) {
    let mut changes: BTreeMap<(&str, &str), Vec<&Op>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.may_have_happened()) {
        if let Some(other) = &op.other {
            changes.entry((&op.user, other)).or_default().push(op);
        }
    }
    for read in &history.reads {
        let Some(of_both) = changes.get(&(read.user.as_str(), read.viewer.as_str())) else { continue };
        let is_contact = |op: &&Op| matches!(op.kind, OpKind::AddContact | OpKind::RemoveContact);
        let is_blocked = changes.contains_key(&(read.viewer.as_str(), read.user.as_str()));
        let last = of_both.iter().max_by_key(|op| op.start).filter(|last| {
            let others = || of_both.iter().filter(|op| op.start != last.start);
            last.outcome == RequestOutcome::Ok && others().all(|op| op.settled() < last.start)
        });
        let (Some(last), false, true) = (last, is_blocked, of_both.iter().all(is_contact)) else {
            verdict.unchecked += 1;
            continue;
        };
        let (sees, may_see) = (read.presence.version > 0, last.kind == OpKind::AddContact);
        verdict.check((sees != may_see).then(|| {
            format!(
                "{} shows {} to {} at the end: {sees}; {:?} was acknowledged at {} µs, and nothing after it",
                read.node, read.user, read.viewer, last.kind, last.end
            )
        }));
    }
}

fn check_pages(history: &History, pages: &Pages, verdict: &mut Verdict) {
    let mut unnamed = history_entries::unnamed(pages);
    let named = history_entries::by_serial(pages);
    for op in history.acknowledged(OpKind::SetStatus).filter(|op| op.user == pages.user) {
        let (Some(serial), Some(version)) = (&op.serial, op.version) else {
            verdict.unchecked += 1;
            continue;
        };
        if !pages.complete && pages.entries.first().is_none_or(|oldest| version <= oldest.version) {
            verdict.unchecked += 1;
            continue;
        }
        let broken = match named.get(serial.as_str()) {
            Some(entries) => match entries.iter().find(|entry| entry.version == version) {
                Some(entry) => history_entries::status_of(op)
                    .filter(|status| entry.status != *status)
                    .map(|status| format!("was written with the status {status} but recorded with {}", entry.status)),
                None => {
                    let versions: Vec<u64> = entries.iter().map(|entry| entry.version).collect();
                    Some(format!("was acknowledged with version {version} but recorded with {versions:?}"))
                }
            },
            // The history keeps no text while a user is offline, so an entry with the right version and no text counts for this write.
            None if history_entries::take(&mut unnamed, version) => None,
            None => Some(format!("with version {version}, acknowledged by {} at {} µs, is missing", op.node, op.end)),
        };
        verdict.check(broken.map(|how| format!("{serial} of {} {how} (according to {})", op.user, pages.node)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = durability(&holding());
        assert!(verdict.holds() && verdict.checked >= 5, "{verdict:?}");
    }

    #[test]
    fn a_lost_history_entry_is_detected() {
        let told = broken_by(durability, |h| {
            h.pages[0].entries.retain(|e| e.text.as_deref() != Some("s-a-2"));
        });
        assert!(told.contains("is missing"), "{told}");
    }

    #[test]
    fn an_entry_whose_version_differs_from_the_acknowledged_one_is_detected() {
        let told = broken_by(durability, |h| h.pages[0].entries[2].version = 9);
        assert!(told.contains("recorded with [9]"), "{told}");
    }

    #[test]
    fn an_outdated_final_state_is_detected() {
        let told = broken_by(durability, |h| h.reads[0].presence.version = 3);
        assert!(told.contains("at final version 3"), "{told}");
    }

    #[test]
    fn a_completely_lost_user_is_detected() {
        let never_seen = |h: &mut History| {
            let read = h.reads.iter_mut().find(|read| read.viewer == SERVICE && read.user == "alice").expect("one");
            read.presence.version = 0;
        };
        let told = broken_by(durability, never_seen);
        assert!(told.contains("at final version 0"), "{told}");
    }

    #[test]
    fn a_lost_contact_change_is_detected() {
        let told = broken_by(durability, |h| {
            h.reads.iter_mut().filter(|read| read.viewer == "bob").for_each(|read| read.presence.version = 0);
        });
        assert!(told.contains("AddContact was acknowledged"), "{told}");
        let told = broken_by(durability, |h| {
            h.ops.retain(|op| op.kind != OpKind::AddContact);
        });
        assert!(told.contains("RemoveContact was acknowledged"), "{told}");
        let mut history = holding();
        history
            .ops
            .iter_mut()
            .filter(|op| op.kind == OpKind::AddContact)
            .for_each(|op| op.outcome = RequestOutcome::Unknown);
        let verdict = durability(&history);
        assert!(verdict.holds() && verdict.unchecked == 3, "it may have happened: {verdict:?}");
    }

    #[test]
    fn an_entry_without_text_matches_one_write_of_its_version_only_while_offline() {
        let nameless = |h: &mut History, status: &str, version: u64| {
            let entry = &mut h.pages[0].entries[2];
            (entry.text, entry.status, entry.version) = (None, status.into(), version);
        };
        let mut history = holding();
        nameless(&mut history, "offline", 3);
        assert!(durability(&history).holds(), "set while offline");
        for (status, version) in [("offline", 1), ("dnd", 3)] {
            let told = broken_by(durability, |h| nameless(h, status, version));
            assert!(told.contains("is missing"), "{told}");
        }
    }

    #[test]
    fn a_status_that_differs_from_the_written_one_is_detected() {
        let told = broken_by(durability, |h| h.pages[0].entries[2].status = "away".into());
        assert!(told.contains("with the status dnd"), "{told}");
    }

    #[test]
    fn writes_older_than_a_trimmed_history_are_not_checked() {
        let mut history = holding();
        history.pages[0].complete = false;
        history.pages[0].entries.drain(..3);
        let verdict = durability(&history);
        assert!(verdict.holds() && verdict.unchecked > 0, "{verdict:?}");
    }
}
