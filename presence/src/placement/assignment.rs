//! The replicas of a partition: the nodes that host it, and the nodes that should.
//!
//! Every node that the partition's Raft group may still count on is named here. Such a node runs a replica; a node that
//! is not named drops its replica.

use crate::id::NodeName;
use alloc::vec::Vec;
use bincode::{Decode, Encode};

/// The replicas that a partition's Raft group is changing to. New nodes first catch up as learners, then a joint change
/// makes them voters.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TargetReplicas {
    /// The epoch in which the change was requested. Reports name it, so that a report from before a cancellation is
    /// ignored. A group always follows the newest change it knows, never an older one.
    pub change: u64,
    /// The wanted voters, one, two, three or five, sorted.
    pub voters: Vec<NodeName>,
    /// The wanted learners, sorted.
    pub learners: Vec<NodeName>,
}

/// The replicas that a partition should have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WantedReplicas<'a> {
    /// The voters, sorted.
    pub voters: &'a [NodeName],
    /// The learners, sorted.
    pub learners: &'a [NodeName],
}

/// A partition's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct Assignment {
    /// The voters that the group is known to have, sorted.
    pub voters: Vec<NodeName>,
    /// The learners that the group is known to have, sorted. Before protocol version 11, the second of two nodes was one.
    pub learners: Vec<NodeName>,
    /// The change in progress, if any: at most one.
    pub target: Option<TargetReplicas>,
    /// The new nodes of a canceled change. The group may have added them, so they keep a replica until the group has
    /// reported.
    pub departing: Vec<NodeName>,
    /// The voter that should lead.
    pub leader: Option<NodeName>,
}

impl Assignment {
    /// All nodes that must run a replica, each once.
    pub fn hosts(&self) -> impl Iterator<Item = &NodeName> {
        let mut hosts: Vec<&NodeName> = self.named().collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts.into_iter()
    }

    /// Whether `node` must run a replica.
    #[must_use]
    pub fn is_hosted_by(&self, node: &NodeName) -> bool {
        self.named().any(|host| host == node)
    }

    fn named(&self) -> impl Iterator<Item = &NodeName> {
        let target = self.target.iter().flat_map(|target| target.voters.iter().chain(&target.learners));
        self.voters.iter().chain(&self.learners).chain(target).chain(&self.departing)
    }

    /// The replicas as they should be once the change is done.
    #[must_use]
    pub fn wanted(&self) -> WantedReplicas<'_> {
        let (voters, learners) =
            self.target.as_ref().map_or((&self.voters, &self.learners), |target| (&target.voters, &target.learners));
        WantedReplicas { voters, learners }
    }

    /// Whether the change in progress reduces the number of voters. All that it keeps must be alive.
    #[must_use]
    pub fn is_shrinking(&self) -> bool {
        self.wanted().voters.len() < self.voters.len()
    }

    /// The nodes that the change adds.
    pub fn incoming(&self) -> impl Iterator<Item = &NodeName> {
        let WantedReplicas { voters, learners } = self.wanted();
        voters.iter().chain(learners).filter(|node| !self.voters.contains(node) && !self.learners.contains(node))
    }
}
