//! Balances the voters: a node that has at least two more votes than another gives one to it.
//!
//! Once votes are within one of even, leaderships can be too. Proof: if each of a partition's n voters led 1/n
//! of it, every node would lead 1/n of its votes; a choice of whole leaderships exists within the same bounds. Each
//! move lowers the sum of squares, so this ends.

use super::replica_plan::{ChangeStart, ReplicaPlan};
use crate::{limits::CHANGES_PER_NODE_MAX, ring::PartitionId};
use alloc::vec::Vec;
use core::cmp::Reverse;

impl ReplicaPlan<'_> {
    /// Moves votes one by one, from nodes with many to nodes that have at least two fewer.
    pub(super) fn rebalance(&mut self) {
        while self.free_slots > 0 {
            let mut eligible: Vec<usize> = (0..self.nodes.len()).filter(|node| self.nodes[*node].eligible).collect();
            eligible.sort_by_key(|node| (self.nodes[*node].load, *node));
            let load = |node: usize| self.nodes[node].load;
            let pairs: Vec<(usize, usize)> = eligible
                .iter()
                .flat_map(|to| eligible.iter().rev().map(move |from| (*from, *to)))
                .filter(|(from, to)| load(*from) >= load(*to) + 2)
                .collect();
            if !pairs.into_iter().any(|(from, to)| self.move_vote(from, to)) {
                return;
            }
        }
    }

    /// Moves one vote from `from` to `to`. Prefers, in this order, a partition that `from`
    /// does not lead, one whose leader leads the most, and one for which the ring proposes `to`.
    fn move_vote(&mut self, from: usize, to: usize) -> bool {
        if self.nodes[to].busy >= CHANGES_PER_NODE_MAX {
            return false;
        }
        let mut partitions: Vec<(bool, Reverse<usize>, bool, usize)> = (0..self.partitions.len())
            .filter(|partition| {
                self.partitions[*partition].may_swap(from, to) && self.stays_spread(*partition, from, to)
            })
            .map(|partition| {
                let planned = &self.partitions[partition];
                let ring = self.ring.replicas(PartitionId(partition as u16), self.placement.voters_wanted());
                let leads = planned.leader.map_or(0, |leader| self.nodes[leader].leads);
                let is_led = planned.leader == Some(from);
                (is_led, Reverse(leads), !ring.contains(self.name(to)), partition)
            })
            .collect();
        partitions.sort_unstable();
        partitions.into_iter().any(|(.., partition)| self.swap(partition, from, to))
    }

    fn swap(&mut self, partition: usize, from: usize, to: usize) -> bool {
        let mut wanted = self.partitions[partition].wanted.clone();
        wanted.voters.retain(|voter| *voter != from);
        wanted.voters.push(to);
        if self.begin(partition, &wanted.sorted()) != ChangeStart::Yes {
            return false;
        }
        // A leader with many partitions will transfer this one to the new voter.
        if let Some(leader) = self.partitions[partition].leader
            && self.nodes[leader].leads > self.nodes[to].leads + 1
        {
            self.nodes[leader].leads -= 1;
            self.nodes[to].leads += 1;
        }
        true
    }
}
