//! No gap follows a snapshot.
//!
//! If a connection has received a snapshot of a user, every later acknowledged change reaches it in time, or a newer one does. There is no
//! time limit during a fault and until the cluster has healed. Changes that never arrive are found by `convergence`.

use crate::{
    history::{History, Micros, Op, OpKind, Sighting, Source},
    invariants::{Verdict, watches},
};
use std::collections::BTreeMap;

/// Checks every acknowledged status for every connection with a snapshot of the user, by what the watcher has when the time limit is over.
#[must_use]
pub fn gapless_snapshots(history: &History) -> Verdict {
    let mut verdict = Verdict::of("no gap follows a snapshot");
    let guarantees = &history.guarantees;
    let mut writes: BTreeMap<&str, Vec<Write<'_>>> = BTreeMap::new();
    for op in history.acknowledged(OpKind::SetStatus) {
        let Some(version) = op.version else { continue };
        let until = op.end + guarantees.delivery_us;
        // This is slow, so it is computed once for each write rather than once for each watcher.
        let guaranteed = history.is_calm(op.start, until, guarantees.heal_us);
        writes.entry(&op.user).or_default().push(Write { op, version, until, guaranteed });
    }
    for watch in watches::all(history) {
        for write in writes.get(watch.subject).into_iter().flatten() {
            match check_one(&watch, write) {
                Some(broken) => verdict.check(broken),
                None => verdict.unchecked += 1,
            }
        }
    }
    verdict
}

/// An acknowledged change of status.
struct Write<'a> {
    op: &'a Op,
    version: u64,
    /// When it must have arrived.
    until: Micros,
    /// Whether that time limit applies.
    guaranteed: bool,
}

/// The violation, if there is one. The outer `None` means that this cannot be checked.
fn check_one(watch: &watches::WatchedPair<'_>, write: &Write<'_>) -> Option<Option<String>> {
    let Write { op, version, until, guaranteed } = write;
    let connection = watch.connection_at(op.end)?;
    let of_connection = |s: &&Sighting| s.connection == connection.link.connection;
    let mut before = watch.shown_within(connection.link.at, op.end).iter().copied().filter(of_connection);
    before.find(|s| s.source == Source::Snapshot)?;
    let held = watch.held_at((*until).min(connection.until)).filter(of_connection)?;
    let held = held.presence.as_ref().filter(|held| held.version > 0)?;
    // A violation could not be reported in these cases, so a good result does not count either.
    if !*guaranteed || held.stale || connection.until <= *until {
        return None;
    }
    let (watcher, subject, node) = (watch.watcher, watch.subject, &connection.link.node);
    Some((held.version < *version).then(|| {
        format!(
            "{watcher} at {node} still holds {subject} with version {} at {until} µs, and {version} was acknowledged at {} µs",
            held.version, op.end
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = gapless_snapshots(&holding());
        assert!(verdict.holds() && verdict.checked == 2, "{verdict:?}");
    }

    #[test]
    fn a_missing_change_is_detected_even_if_the_next_one_arrives() {
        let told = broken_by(gapless_snapshots, |h| {
            h.sightings.retain(|s| s.watcher != "w2" || s.presence.as_ref().is_none_or(|p| p.version != 2));
        });
        assert!(told.contains("w2 at n2 still holds alice with version 1"), "{told}");
    }

    #[test]
    fn a_change_delayed_by_a_fault_is_not_checked() {
        let mut history = holding();
        history.faults[0].start = 2_050_000;
        history.sightings.retain(|s| s.presence.as_ref().is_none_or(|p| p.version != 2));
        assert!(gapless_snapshots(&history).holds());
    }
}
