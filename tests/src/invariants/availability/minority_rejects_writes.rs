//! An isolated node rejects writes and reports stale.
//!
//! This applies while fewer than half of the nodes are cut off from the others. No write that is sent to them is acknowledged. Once the
//! lease has expired, everything that they show is marked as stale, and soon after that, so is everything that their watchers already have.
//! If every node is cut off from every other, this applies to each.
//!
//! Partitions with most of their replicas among the cut-off nodes are not checked, since those nodes still have a quorum for them.

use crate::{
    history::{CUT_ALL, CUT_OFF, Fault, History, Micros, Op, RequestOutcome},
    invariants::{Verdict, watches},
};
use rollcall_presence::{PartitionId, UserId, partition_of};
use std::collections::BTreeSet;

/// The most voters that a partition has. Further replicas are still being built.
const VOTERS: usize = 3;
/// How old a record of replicas may be at the start of a cut and still count, in microseconds. This covers several records.
const LOOKS_US: Micros = 30_000_000;

/// Checks all requests to cut-off nodes that were answered during the cut, and everything that these nodes showed to watchers.
#[must_use]
pub fn minority_rejects_writes(history: &History) -> Verdict {
    let mut verdict = Verdict::of("an isolated node rejects writes and reports stale");
    let guarantees = &history.guarantees;
    let cuts: Vec<Fault> = history.faults.iter().flat_map(sides).collect();
    let cuts = cuts.iter().filter(|cut| cut.nodes.len() * 2 < guarantees.nodes.len());
    let connections = history.connections();
    let watches = watches::all(history);
    for cut in cuts {
        let end = cut.end.unwrap_or(Micros::MAX);
        let larger = Larger::of(history, cut);
        let within =
            |op: &&Op| op.start > cut.start && op.end < end && cut.nodes.contains(&op.node) && !larger.covers(&op.user);
        for op in history.ops.iter().filter(within) {
            check_op(op, cut.start + guarantees.lease_us, &mut verdict);
        }
        let alone = cut.start + guarantees.lease_us;
        for sighting in history.sightings.iter().filter(|s| s.at > alone && s.at < end) {
            let Some(presence) = sighting.presence.as_ref().filter(|p| p.version > 0) else { continue };
            let of_watcher = connections.get(sighting.watcher.as_str()).into_iter().flatten();
            let mut links = of_watcher.filter(|c| c.link.connection == sighting.connection).map(|c| c.link);
            let Some(link) = links.find(|link| cut.nodes.contains(&link.node)) else { continue };
            if larger.covers(&sighting.subject) {
                continue;
            }
            let (watcher, subject, node, at) = (&sighting.watcher, &sighting.subject, &link.node, sighting.at);
            verdict.check((!presence.stale).then(|| {
                format!("{watcher} received {subject} as non-stale from {node}, which is cut off, at {at} µs")
            }));
        }
        // Once the node has given up the lost home, it marks that home's users as stale for its watchers.
        let told = alone + guarantees.stale_us;
        for watch in watches.iter().filter(|watch| told < end && !larger.covers(watch.subject)) {
            let link = watch.connection_at(told).filter(|c| c.link.at <= cut.start && cut.nodes.contains(&c.link.node));
            let held = watch.held_at(told).and_then(|s| s.presence.as_ref()).filter(|held| held.version > 0);
            let (Some(connection), Some(held)) = (link, held) else { continue };
            let (watcher, subject, node) = (watch.watcher, watch.subject, &connection.link.node);
            verdict.check((!held.stale).then(|| {
                format!(
                    "{watcher} still holds {subject} as non-stale from {node}, cut off since {} µs, at {told} µs",
                    cut.start
                )
            }));
        }
    }
    verdict
}

/// The cut-off sides of a fault. If every node was cut off, each node is a side of its own.
fn sides(fault: &Fault) -> Vec<Fault> {
    match fault.kind.as_str() {
        CUT_OFF => vec![fault.clone()],
        CUT_ALL => fault.nodes.iter().map(|node| Fault { nodes: vec![node.clone()], ..fault.clone() }).collect(),
        _ => Vec::new(),
    }
}

/// The partitions that may have had a quorum among the cut-off nodes.
struct Larger {
    partitions: BTreeSet<u64>,
    count: u16,
}

impl Larger {
    fn of(history: &History, cut: &Fault) -> Self {
        let end = cut.end.unwrap_or(Micros::MAX);
        let told = history.roles.iter().filter(|role| role.at <= end && role.at.saturating_add(LOOKS_US) >= cut.start);
        let has_quorum = told.filter(|role| {
            let there = role.replicas.iter().filter(|replica| cut.nodes.contains(replica)).count();
            there * 2 > role.replicas.len().min(VOTERS)
        });
        let last = history.roles.iter().map(|role| role.partition).max();
        let count = last.map_or(0, |last| u16::try_from(last + 1).unwrap_or(u16::MAX));
        Self { partitions: has_quorum.map(|role| role.partition).collect(), count }
    }

    fn covers(&self, user: &str) -> bool {
        let Ok(user) = UserId::new(user) else { return false };
        let PartitionId(id) = partition_of(&user, self.count.max(1));
        self.partitions.contains(&u64::from(id))
    }
}

/// Checks one request. `alone` is the time at which every lease has expired.
fn check_op(op: &Op, alone: Micros, verdict: &mut Verdict) {
    let (node, user, start) = (&op.node, &op.user, op.start);
    if op.kind.is_durable() {
        verdict.check(
            (op.outcome == RequestOutcome::Ok)
                .then(|| format!("{node}, cut off, acknowledges {:?} of {user}, sent at {start} µs", op.kind)),
        );
    } else if let Some(seen) = op.seen.as_ref().filter(|seen| seen.version > 0 && op.start > alone) {
        verdict.check(
            (!seen.stale).then(|| format!("{node}, cut off, shows {user} as non-stale to a read at {start} µs")),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Link,
        invariants::sample::{broken_by, holding, presence, read, shown_again},
    };

    #[test]
    fn a_valid_history_passes() {
        let verdict = minority_rejects_writes(&holding());
        assert!(verdict.holds() && verdict.checked == 2, "{verdict:?}");
    }

    #[test]
    fn a_watcher_not_notified_of_staleness_is_detected() {
        let watched_there = |h: &mut History, told: bool| {
            h.links.push(Link { watcher: "w3".into(), node: "n3".into(), ..h.links[0].clone() });
            let mut shown = h.sightings.iter().rfind(|s| s.watcher == "w1" && s.at < 10_000_000).expect("one").clone();
            shown.watcher = "w3".into();
            h.sightings.push(shown.clone());
            if told {
                shown.at = 21_500_000;
                shown.presence.as_mut().expect("shown").stale = true;
                h.sightings.push(shown);
            }
            h.sightings.sort_by_key(|s| s.at);
        };
        let told = broken_by(minority_rejects_writes, |h| watched_there(h, false));
        assert!(told.contains("w3 still holds alice as non-stale from n3"), "{told}");
        let mut history = holding();
        watched_there(&mut history, true);
        assert!(minority_rejects_writes(&history).holds());
    }

    #[test]
    fn a_write_acknowledged_by_an_isolated_node_is_detected() {
        let told = broken_by(minority_rejects_writes, |h| {
            h.ops.iter_mut().filter(|op| op.start == 23_000_000).for_each(|op| op.outcome = RequestOutcome::Ok);
        });
        assert!(told.contains("n3, cut off, acknowledges SetStatus"), "{told}");
    }

    #[test]
    fn a_read_not_marked_stale_after_the_lease_expired_is_detected() {
        let told = broken_by(minority_rejects_writes, |h| {
            h.ops.push(read(22_000, presence("dnd", Some("s-a-4"), 5), "n3"));
        });
        assert!(told.contains("as non-stale"), "{told}");
        let mut history = holding();
        history.ops.push(read(20_500, presence("dnd", Some("s-a-4"), 5), "n3"));
        assert!(minority_rejects_writes(&history).holds(), "by its lease");
    }

    #[test]
    fn a_frame_not_marked_stale_is_detected() {
        let told = broken_by(minority_rejects_writes, |h| {
            let (watcher, viewer, node) = ("w3".into(), "the-service".into(), "n3".into());
            h.links.push(Link { watcher, viewer, connection: 1, node, at: 22_000_000, up: true });
            shown_again(h, |s| (s.watcher, s.at) = ("w3".into(), 22_100_000));
        });
        assert!(told.contains("w3 received alice"), "{told}");
    }

    #[test]
    fn only_a_partition_with_its_quorum_on_the_isolated_side_stays_available_there() {
        let two_of_five = |replicas: [&str; 3]| {
            let mut history = holding();
            history.guarantees.nodes.extend(["n4".into(), "n5".into()]);
            history.faults[1].nodes.push("n4".into());
            history.ops.iter_mut().filter(|op| op.start == 23_000_000).for_each(|op| op.outcome = RequestOutcome::Ok);
            history.roles.iter_mut().for_each(|role| role.replicas = replicas.map(str::to_owned).to_vec());
            minority_rejects_writes(&history)
        };
        assert!(two_of_five(["n1", "n3", "n4"]).holds());
        let told = two_of_five(["n1", "n2", "n3"]).violations[0].0.clone();
        assert!(told.contains("n3, cut off, acknowledges SetStatus"), "{told}");
    }

    #[test]
    fn no_node_may_acknowledge_a_write_when_all_are_isolated() {
        let told = broken_by(minority_rejects_writes, |h| {
            (h.faults[1].kind, h.faults[1].nodes) = (CUT_ALL.into(), h.guarantees.nodes.clone());
            let acknowledged = h.ops.iter_mut().filter(|op| op.start == 23_000_000);
            acknowledged.for_each(|op| (op.outcome, op.node) = (RequestOutcome::Ok, "n1".into()));
        });
        assert!(told.contains("n1, cut off, acknowledges SetStatus"), "{told}");
    }

    #[test]
    fn the_majority_side_is_not_checked() {
        let mut history = holding();
        history.faults[1].nodes = vec!["n1".into(), "n2".into()];
        assert_eq!(minority_rejects_writes(&history).checked, 0);
    }
}
