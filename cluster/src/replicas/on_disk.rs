//! What was on disk of each group when the node started. It is kept until the group's replica is opened.

use crate::{
    protocol::wire::StoredVote,
    storage::{
        checks::LogSummary,
        metadata::{LogMetadata, StateHeader},
    },
};
use rollcall_presence::PartitionId;
use std::collections::BTreeMap;

/// What the disk holds of a replica.
#[derive(Default)]
pub(crate) struct OnDisk {
    pub(crate) state: StateHeader,
    pub(crate) log: LogMetadata,
    pub(crate) log_summary: LogSummary,
}

/// What the startup check found on disk for each group.
#[derive(Default)]
pub(crate) struct StoredGroups {
    pub(crate) states: BTreeMap<PartitionId, StateHeader>,
    pub(crate) logs: BTreeMap<PartitionId, LogMetadata>,
    pub(crate) log_summaries: BTreeMap<PartitionId, LogSummary>,
    /// The last votes of dropped replicas, from before this start or since.
    pub(crate) last_votes: BTreeMap<PartitionId, StoredVote>,
}

impl StoredGroups {
    /// Takes the stored data of one group. For a group that is new here, that is only the vote of an earlier replica.
    pub(crate) fn take(&mut self, id: PartitionId) -> OnDisk {
        let mut log = self.logs.remove(&id).unwrap_or_default();
        log.vote = log.vote.or(self.last_votes.get(&id).copied());
        OnDisk {
            state: self.states.remove(&id).unwrap_or_default(),
            log,
            log_summary: self.log_summaries.remove(&id).unwrap_or_default(),
        }
    }

    /// The groups of which there is a replica on disk.
    pub(crate) fn held(&self) -> Vec<PartitionId> {
        self.logs.keys().copied().collect()
    }
}
