//! Finds the leader of a partition when this node knows none: queries the nodes with replicas, one after the other.
//!
//! A node without a replica knows a leader only from what other nodes report, and a node that is queried during an election knows none
//! either. Therefore all nodes with replicas get their turn, at a limited rate.

use crate::base::limits::HOME_POLL_MS;
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId, Placement};
use std::time::Duration;
use tokio::time::Instant;

/// For each partition, the node whose turn it is.
pub(crate) struct LeaderLookup(Vec<Mutex<Turn>>);

#[derive(Default)]
struct Turn {
    next: usize,
    last: Option<Instant>,
}

impl LeaderLookup {
    /// No node was queried yet.
    pub(crate) fn new(partitions: usize) -> Self {
        Self((0..partitions).map(|_| Mutex::default()).collect())
    }

    /// The next node to query for the leader of `partition`. `None` if another node was queried just now, or if no other node has a
    /// replica.
    pub(crate) fn next(&self, partition: PartitionId, placement: &Placement, this: &NodeName) -> Option<NodeName> {
        let mut turn = self.0.get(usize::from(partition.0))?.lock();
        let now = Instant::now();
        if turn.last.is_some_and(|last| now - last < Duration::from_millis(HOME_POLL_MS)) {
            return None;
        }
        let others: Vec<&NodeName> = placement.replicas_of(partition).filter(|node| *node != this).collect();
        let next = (*others.get(turn.next % others.len().max(1))?).clone();
        *turn = Turn { next: turn.next.wrapping_add(1), last: Some(now) };
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::Assignment;

    #[tokio::test(start_paused = true)]
    async fn the_other_replicas_are_polled_round_robin_at_an_interval() {
        let name = |text: &str| NodeName::new(text).unwrap();
        let voters = ["n1", "n2", "n3"].map(name).into();
        let placement =
            Placement { partitions: vec![Assignment { voters, ..Assignment::default() }], ..Placement::default() };
        let lookup = LeaderLookup::new(1);
        let mut queried = Vec::new();
        for _ in 0..4 {
            let next = lookup.next(PartitionId(0), &placement, &name("n2"));
            assert_eq!(lookup.next(PartitionId(0), &placement, &name("n2")), None, "one at a time");
            queried.extend(next.map(|node| node.to_string()));
            tokio::time::advance(Duration::from_millis(HOME_POLL_MS)).await;
        }
        assert_eq!(queried, ["n1", "n3", "n1", "n3"]);
        assert_eq!(lookup.next(PartitionId(0), &Placement::default(), &name("n2")), None);
        assert_eq!(lookup.next(PartitionId(7), &placement, &name("n2")), None);
    }
}
