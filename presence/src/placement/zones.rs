//! Spreads the voters of each partition over zones, so that the loss of one zone leaves as many of them as possible.
//!
//! Nodes without a zone count as one unnamed zone, so nothing is spread if no node has a zone. Each step moves one vote to a zone that has
//! fewer of the partition's votes, so this terminates; rebalancing never undoes it.

use super::replica_plan::{ChangeStart, ReplicaPlan, Replicas};
use alloc::vec::Vec;
use core::cmp::Reverse;

impl ReplicaPlan<'_> {
    /// How many of `others` that keep their replicas are in the zone of `node`.
    pub(super) fn count_in_zone(&self, others: &[usize], node: usize) -> usize {
        let zone = self.nodes[node].zone;
        others
            .iter()
            .filter(|other| **other != node && self.nodes[**other].keeps_replicas && self.nodes[**other].zone == zone)
            .count()
    }

    /// Whether a vote of `partition` may go from `from` to `to` without more votes in one zone.
    pub(super) fn stays_spread(&self, partition: usize, from: usize, to: usize) -> bool {
        let others = without(&self.partitions[partition].wanted, from);
        self.count_in_zone(&others, to) <= self.count_in_zone(&others, from)
    }

    /// Begins to move votes to zones with fewer of them. Returns `false` if some moves have to wait for a later plan.
    pub(super) fn spread_over_zones(&mut self) -> bool {
        let mut all_begun = true;
        for partition in 0..self.partitions.len() {
            if self.free_slots == 0 {
                return false;
            }
            if self.partitions[partition].changing {
                continue;
            }
            if let Some(wanted) = self.spread(partition) {
                all_begun &= self.begin(partition, &wanted) != ChangeStart::Throttled;
            }
        }
        all_begun
    }

    /// The replicas of `partition` with one vote in a better zone; `None` when there is no better one.
    fn spread(&self, partition: usize) -> Option<Replicas> {
        let wanted = &self.partitions[partition].wanted;
        let leader = self.partitions[partition].leader;
        let mut crowded: Vec<usize> =
            wanted.voters.iter().copied().filter(|voter| self.count_in_zone(&wanted.voters, *voter) > 0).collect();
        // The leader stays if another voter can go. Of equals, the one with the most votes goes.
        crowded.sort_unstable_by_key(|voter| (Some(*voter) == leader, Reverse(self.nodes[*voter].load), *voter));
        crowded.into_iter().find_map(|from| {
            let others = without(wanted, from);
            let to = self.pick_by_zone(partition, &others, &wanted.voters)?;
            let is_better = self.count_in_zone(&others, to) < self.count_in_zone(&others, from);
            let mut moved = Replicas { voters: others, learners: Vec::new() };
            moved.voters.push(to);
            is_better.then(|| moved.sorted())
        })
    }
}

fn without(replicas: &Replicas, voter: usize) -> Vec<usize> {
    replicas.voters.iter().copied().filter(|other| *other != voter).collect()
}
