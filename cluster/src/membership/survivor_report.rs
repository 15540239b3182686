//! What a survivor reports about its replicas during a repair. Creating a report changes nothing.

use crate::{protocol::wire::StoredLogId, replicas::replica::Replica};
use rollcall_presence::{NodeName, PartitionId, Placement, message_codec};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SurvivorReport {
    /// The placement as applied there.
    pub placement: Placement,
    /// The members that it knows to be running.
    pub reaches: Vec<NodeName>,
    /// Its replicas that hold data, including that of the placement group.
    pub replicas: BTreeMap<PartitionId, ReplicaState>,
}
message_codec!(SurvivorReport { placement, reaches, replicas });

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReplicaState {
    /// The term of its vote.
    pub term: u64,
    pub applied: Option<StoredLogId>,
    /// The last entry of each term after `applied`, in order.
    pub tail: Vec<StoredLogId>,
    /// The voters of its effective membership: two sets during a change.
    pub voters: Vec<BTreeSet<u64>>,
    /// The voters of its committed membership. They campaign, too, while the entry that demotes them is uncommitted.
    pub committed_voters: BTreeSet<u64>,
    /// Whether it considers itself the leader.
    pub leads: bool,
    /// Whether it has finished its initial copy, and so takes part in elections.
    pub complete: bool,
    pub revision: u64,
    pub users: u64,
}
message_codec!(ReplicaState { term, applied, tail, voters, committed_voters, leads, complete, revision, users });

impl ReplicaState {
    /// Reads the state of `replica`.
    ///
    /// # Errors
    /// When its log cannot be read.
    pub(crate) fn of(replica: &Replica) -> std::io::Result<Self> {
        let (header, metrics) = (replica.state().header(), replica.metrics());
        Ok(Self {
            term: metrics.current_term,
            applied: header.applied,
            tail: replica.log().term_ends(header.applied.map_or(0, |id| id.index + 1))?,
            voters: metrics.membership_config.membership().get_joint_config().clone(),
            committed_voters: metrics.committed_membership_config.voter_ids().collect(),
            leads: replica.is_leader(),
            complete: replica.is_participating(),
            revision: header.ledger.revision,
            users: header.ledger.users,
        })
    }

    pub(crate) fn last(&self) -> Option<StoredLogId> {
        self.tail.last().copied().max(self.applied)
    }

    /// Whether it holds the committed entry `id`.
    pub(crate) fn holds(&self, id: StoredLogId) -> bool {
        self.applied >= Some(id)
            || self.tail.iter().find(|end| end.index >= id.index).is_some_and(|end| end.term == id.term)
    }
}
