//! Revoked visibility stays revoked.
//!
//! When a viewer loses the permission to see a user, the viewer's watchers receive an empty presence with version 0 in time. They see
//! nothing else of the user until the permission is granted again, and never what the user wrote in between.
//!
//! After a reconnect during a cut, the new node may not know of the loss yet. It may then show what it knew before, marked as stale.
//!
//! This applies to clusters with `presence.visibility = "contacts"`. There the permission ends when the user removes the viewer from the
//! contacts, or one of them blocks the other.

use crate::{
    history::{History, Micros, Op, OpKind, RequestOutcome},
    invariants::{Verdict, watches},
};
use std::collections::BTreeMap;

/// Checks everything that watchers were shown after their viewer lost a permission.
#[must_use]
pub fn lasting_revocation(history: &History) -> Verdict {
    let mut verdict = Verdict::of("revoked visibility stays revoked");
    let writes = history.ops_by_user();
    let lists: Vec<&Op> = history.ops.iter().filter(|op| op.other.is_some() && op.may_have_happened()).collect();
    for watch in watches::all(history) {
        let between: Vec<&Op> = lists.iter().copied().filter(|op| concerns(op, watch.viewer, watch.subject)).collect();
        for revoke in between.iter().filter(|op| revokes(op, watch.viewer, watch.subject)) {
            // The earliest time at which the permission may have been granted again.
            let grants = between.iter().filter(|op| grants(op, watch.viewer, watch.subject));
            let again = grants.filter(|g| g.settled() >= revoke.start).map(|g| g.start).min().unwrap_or(Micros::MAX);
            check_one(history, &watch, revoke, again, &mut verdict);
            let written = writes.get(watch.subject).map_or(&[] as &[_], Vec::as_slice);
            check_later(&watch, written, revoke, again, &mut verdict);
        }
    }
    verdict
}

/// Checks that watchers do not see what was written between the loss of the permission and the next grant.
fn check_later(watch: &watches::WatchedPair<'_>, written: &[&Op], revoke: &Op, again: Micros, verdict: &mut Verdict) {
    // The requests are ordered by the time of their answers.
    let first = written.partition_point(|op| op.end <= revoke.end);
    let later = written[first..].iter().take_while(|op| op.end < again).filter(|op| op.start > revoke.end);
    let later: BTreeMap<&str, &Op> = later.filter_map(|op| Some((op.serial.as_deref()?, *op))).collect();
    let listened = later.values().any(|op| op.outcome == RequestOutcome::Ok && watch.is_connected(revoke.end, op.end));
    if revoke.outcome != RequestOutcome::Ok || !listened {
        return;
    }
    let shown = watch.shown_within(revoke.end, again.saturating_sub(1)).iter();
    let mut texts = shown.filter_map(|sighting| Some((sighting.at, sighting.presence.as_ref()?.text.as_deref()?)));
    verdict.check(texts.find(|(_, text)| later.contains_key(text)).map(|(at, text)| {
        let (watcher, subject, end) = (watch.watcher, watch.subject, revoke.end);
        format!("{watcher} received {text} of {subject} at {at} µs, written after the permission had ended at {end} µs")
    }));
}

fn check_one(history: &History, watch: &watches::WatchedPair<'_>, revoke: &Op, again: Micros, verdict: &mut Verdict) {
    let (watcher, subject) = (watch.watcher, watch.subject);
    let mut gone = None;
    for sighting in watch.shown_within(revoke.start, again.saturating_sub(1)) {
        let Some(presence) = &sighting.presence else { continue };
        if presence.version == 0 {
            gone = Some(sighting.connection);
        }
        if presence.stale && gone.is_some_and(|connection| connection != sighting.connection) {
            verdict.unchecked += 1;
        } else if gone.is_some() {
            let (at, version) = (sighting.at, presence.version);
            verdict.check((version > 0).then(|| {
                format!("{watcher} received {subject} with version {version} at {at} µs, after the never-seen user")
            }));
        }
    }
    let until = revoke.settled().saturating_add(history.guarantees.delivery_us);
    let certain = revoke.outcome == RequestOutcome::Ok
        && until < again
        && history.is_calm(revoke.start, until, history.guarantees.heal_us)
        && watch.is_connected(revoke.start, until);
    if certain {
        let held = watch.held_at(until).and_then(|sighting| sighting.presence.as_ref());
        verdict.check(held.filter(|held| held.version > 0).map(|held| {
            let (version, end) = (held.version, revoke.end);
            format!(
                "{watcher} still holds {subject} with version {version} at {until} µs; access was revoked at {end} µs"
            )
        }));
    } else {
        verdict.unchecked += 1;
    }
}

fn concerns(op: &Op, viewer: &str, subject: &str) -> bool {
    let other = op.other.as_deref().unwrap_or_default();
    viewer != subject && ((op.user == subject && other == viewer) || (op.user == viewer && other == subject))
}

/// Whether a request that concerns these two users ends the permission.
fn revokes(op: &Op, viewer: &str, subject: &str) -> bool {
    match op.kind {
        OpKind::RemoveContact => op.user == subject && op.other.as_deref() == Some(viewer),
        OpKind::Block => true,
        _ => false,
    }
}

/// Whether a request that concerns these two users may grant the permission.
fn grants(op: &Op, viewer: &str, subject: &str) -> bool {
    match op.kind {
        OpKind::AddContact => op.user == subject && op.other.as_deref() == Some(viewer),
        OpKind::Unblock => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{Sighting, Source},
        invariants::sample::{broken_by, holding, presence, write},
    };

    /// Shows Alice to Bob's watcher at this time.
    fn shown(history: &mut History, at_ms: Micros, version: u64) {
        let (watcher, subject) = ("w2".into(), "alice".into());
        let presence = Some(presence("dnd", Some("s-a-7"), version));
        let at = at_ms * 1_000;
        history.sightings.push(Sighting { watcher, connection: 1, at, source: Source::Change, subject, presence });
        history.sightings.sort_by_key(|s| s.at);
    }

    /// Removes the faults from the history, so that time limits apply.
    fn calm(history: &mut History) {
        history.faults.clear();
    }

    #[test]
    fn a_valid_history_passes() {
        let mut history = holding();
        calm(&mut history);
        let verdict = lasting_revocation(&history);
        assert!(verdict.holds() && verdict.checked == 2, "{verdict:?}");
    }

    #[test]
    fn a_late_frame_that_revives_a_view_is_detected() {
        let told = broken_by(lasting_revocation, |h| shown(h, 28_400, 6));
        assert!(told.contains("after the never-seen user"), "{told}");
    }

    #[test]
    fn a_node_unaware_of_the_revocation_may_show_a_stale_view_after_a_reconnect() {
        let again = |h: &mut History, connection: u32, stale: bool| {
            shown(h, 28_400, 6);
            for sighting in h.sightings.iter_mut().filter(|s| s.at == 28_400_000) {
                sighting.connection = connection;
                sighting.presence.as_mut().expect("shown").stale = stale;
            }
        };
        let mut history = holding();
        again(&mut history, 2, true);
        assert!(lasting_revocation(&history).holds());
        for (connection, stale) in [(1, true), (2, false)] {
            let told = broken_by(lasting_revocation, |h| again(h, connection, stale));
            assert!(told.contains("after the never-seen user"), "{told}");
        }
    }

    #[test]
    fn a_write_made_after_the_revocation_and_shown_to_the_viewer_is_detected() {
        let later = |h: &mut History| {
            h.ops.push(write(8, 28_200, RequestOutcome::Ok, Some(7), "n1"));
            h.ops.sort_by_key(|op| op.end);
        };
        let mut history = holding();
        later(&mut history);
        assert!(lasting_revocation(&history).holds());
        let told = broken_by(lasting_revocation, |h| {
            later(h);
            h.sightings.retain(|s| s.presence.as_ref().is_none_or(|p| p.version > 0));
            shown(h, 28_400, 7);
            h.sightings.iter_mut().filter(|s| s.at == 28_400_000).for_each(|s| {
                s.presence.as_mut().expect("shown").text = Some("s-a-8".into());
            });
        });
        assert!(told.contains("s-a-8 of alice"), "{told}");
    }

    #[test]
    fn a_grant_with_an_unknown_outcome_permits_a_view_only_for_a_limited_time() {
        let mutate = |h: &mut History, revoked_ms: Micros| {
            calm(h);
            h.sightings.retain(|s| s.presence.as_ref().is_none_or(|p| p.version > 0));
            for op in &mut h.ops {
                let start = match op.kind {
                    OpKind::AddContact => 0,
                    OpKind::RemoveContact => revoked_ms * 1_000,
                    _ => continue,
                };
                (op.start, op.end) = (start, start + 100_000);
                op.outcome = if start == 0 { RequestOutcome::Unknown } else { RequestOutcome::Ok };
            }
            h.ops.sort_by_key(|op| op.end);
        };
        let mut history = holding();
        mutate(&mut history, 28_000);
        assert!(lasting_revocation(&history).holds(), "it may take effect after the revoke");
        let told = broken_by(lasting_revocation, |h| mutate(h, 31_000));
        assert!(told.contains("still holds alice"), "{told}");
    }

    #[test]
    fn a_view_that_is_never_revoked_is_detected() {
        let told = broken_by(lasting_revocation, |h| {
            calm(h);
            h.sightings.retain(|s| s.presence.as_ref().is_none_or(|p| p.version > 0));
        });
        assert!(told.contains("still holds alice"), "{told}");
    }

    #[test]
    fn a_block_from_either_side_revokes_a_view() {
        for (user, other) in [("alice", "bob"), ("bob", "alice")] {
            let told = broken_by(lasting_revocation, |h| {
                calm(h);
                let at = h.ops.iter().position(|op| op.kind == OpKind::RemoveContact).expect("one");
                let revoke = &mut h.ops[at];
                (revoke.kind, revoke.user, revoke.other) = (OpKind::Block, user.into(), Some(other.into()));
                h.sightings.retain(|s| s.presence.as_ref().is_none_or(|p| p.version > 0));
            });
            assert!(told.contains("still holds alice"), "{told}");
        }
    }

    #[test]
    fn a_view_may_return_after_a_new_grant() {
        let mut history = holding();
        shown(&mut history, 30_300, 7);
        assert!(lasting_revocation(&history).holds());
    }
}
