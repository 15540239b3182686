//! Plans replacements for missing replicas, and for those on nodes that leave. Drops those beyond the replication factor.
//!
//! New replicas go to nodes that have less than their share, in the order of the ring. A partition that cannot be
//! improved with the nodes that are alive stays unchanged, so that planning again adds nothing.

use super::replica_plan::{ChangeStart, ReplicaPlan, Replicas};
use crate::ring::PartitionId;
use alloc::{vec, vec::Vec};
use core::cmp::Ordering;

impl ReplicaPlan<'_> {
    /// Begins to replace missing replicas. Returns `false` if some replacements have to wait for a later plan.
    pub(super) fn repair(&mut self) -> bool {
        let mut all_begun = true;
        for partition in 0..self.partitions.len() {
            if self.free_slots == 0 {
                return false;
            }
            if self.partitions[partition].changing {
                continue;
            }
            let Some(wanted) = self.repaired(partition) else { continue };
            let adds_second = (self.partitions[partition].wanted.voters.len(), wanted.voters.len()) == (1, 2);
            let awaits_third = adds_second && self.placement.has_joining_member();
            all_begun &= !awaits_third && self.begin(partition, &wanted) != ChangeStart::Throttled;
        }
        all_begun
    }

    /// The replicas that `partition` should have instead of its present ones; `None` when they are right or cannot be
    /// improved.
    fn repaired(&self, partition: usize) -> Option<Replicas> {
        let has = &self.partitions[partition].wanted;
        let most = self.placement.voters_wanted();
        let mut counts = [5, 3, 2, 1].into_iter().filter(|count| *count <= most);
        let wanted = counts.find_map(|count| match count {
            // While a second member stays, a group that has several voters never goes back to one disk.
            1 if most > 1 && has.voters.len() > 1 => None,
            1 => self.choose_single_voter(partition),
            2 => self.choose_pair(partition),
            _ => self.choose_voters(partition, count),
        });
        let wanted = wanted?.sorted();
        (wanted != *has).then_some(wanted)
    }

    /// Chooses `count` voters. If there are that many already, at most one is replaced. `None` when there are fewer and too
    /// few nodes to add.
    fn choose_voters(&self, partition: usize, count: usize) -> Option<Replicas> {
        let mut voters = self.partitions[partition].wanted.voters.clone();
        match voters.len().cmp(&count) {
            Ordering::Equal => {
                let leaving = voters.iter().copied().filter(|voter| !self.nodes[*voter].keeps_replicas);
                if let Some(leaving) = leaving.min_by_key(|voter| (self.nodes[*voter].present, *voter))
                    && let Some(new) = self.pick(partition, &voters)
                {
                    voters.retain(|voter| *voter != leaving);
                    voters.push(new);
                }
            }
            Ordering::Less => {
                voters.retain(|voter| self.nodes[*voter].keeps_replicas);
                while voters.len() < count {
                    voters.push(self.pick(partition, &voters)?);
                }
            }
            Ordering::Greater => {
                while voters.len() > count {
                    let surplus = self.least_needed(partition, &voters)?;
                    voters.retain(|voter| *voter != surplus);
                }
            }
        }
        Some(Replicas { voters, learners: Vec::new() })
    }

    /// The voter to drop first. Absent ones come first, so that the rest are alive. Then come those that leave, share a zone, are
    /// drained, do not lead, and have the most votes.
    fn least_needed(&self, partition: usize, voters: &[usize]) -> Option<usize> {
        voters.iter().copied().max_by_key(|voter| {
            let (node, leads) = (&self.nodes[*voter], self.partitions[partition].leader == Some(*voter));
            (!node.present, !node.keeps_replicas, self.count_in_zone(voters, *voter), !node.eligible, !leads, node.load)
        })
    }

    /// Chooses two voters. `None` unless both are alive, since the group will need both: until then, a voter that leaves keeps its vote.
    fn choose_pair(&self, partition: usize) -> Option<Replicas> {
        let has = &self.partitions[partition].wanted.voters;
        let mut voters = Vec::from_iter(has.iter().copied().filter(|voter| self.nodes[*voter].keeps_replicas));
        // If both leave, they are replaced one at a time.
        if let ([], [first, _]) = (&voters[..], &has[..]) {
            voters.push(*first);
        }
        while voters.len() < 2 {
            voters.push(self.pick(partition, &voters)?);
        }
        voters.iter().all(|voter| self.nodes[*voter].present).then_some(Replicas { voters, learners: Vec::new() })
    }

    /// Chooses one voter. `None` when no node can be that.
    fn choose_single_voter(&self, partition: usize) -> Option<Replicas> {
        let has = &self.partitions[partition].wanted;
        let held = || has.voters.iter().copied();
        let voter = held()
            .filter(|voter| self.nodes[*voter].eligible)
            .min_by_key(|voter| (self.nodes[*voter].load, *voter))
            .or_else(|| self.pick(partition, &[]))
            .or_else(|| held().find(|voter| self.nodes[*voter].present && self.nodes[*voter].keeps_replicas))?;
        // A learner from before protocol version 11 keeps its copy until it can vote.
        let stays = |node: &usize| *node != voter && self.nodes[*node].keeps_replicas && self.placement.replication > 1;
        Some(Replicas { voters: vec![voter], learners: has.learners.iter().copied().filter(stays).collect() })
    }

    /// Chooses a node for a new replica, other than the nodes in `taken`.
    fn pick(&self, partition: usize, taken: &[usize]) -> Option<usize> {
        self.pick_by_zone(partition, taken, taken)
    }

    /// Chooses a node for a new replica that is not in `taken`: in the zone with the fewest of `others`, and there first one that has a
    /// copy and less than its share, then any with less than its share, then the first on the ring.
    pub(super) fn pick_by_zone(&self, partition: usize, others: &[usize], taken: &[usize]) -> Option<usize> {
        let eligible = self.nodes.iter().filter(|node| node.eligible).count();
        let ring = self.ring.replicas(PartitionId(partition as u16), eligible);
        let low = self.even_share(eligible).saturating_sub(1);
        let holds = |node: usize| self.partitions[partition].wanted.has(node) && self.nodes[node].load <= low;
        // `min_by_key` takes the first of equals, which is the first on the ring.
        ring.iter()
            .filter_map(|name| self.index(name))
            .filter(|node| !taken.contains(node))
            .min_by_key(|node| (self.count_in_zone(others, *node), !holds(*node), self.nodes[*node].load.max(low)))
    }

    /// The minimum number of votes of each eligible node once the cluster is balanced.
    fn even_share(&self, eligible: usize) -> usize {
        let all = self.partitions.len() * self.placement.voters_wanted();
        let kept: usize =
            self.nodes.iter().filter(|node| node.keeps_replicas && !node.eligible).map(|node| node.load).sum();
        all.saturating_sub(kept) / eligible.max(1)
    }
}
