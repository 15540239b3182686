//! Rewrites the log of a stopped replica so that it restarts as the only voter of its group.
//!
//! This bypasses Raft, so it is safe only for a group without a quorum. The new entries are appended atomically, in a term above all
//! that the group has used. Entries that the replica had not applied yet are committed with them.

use super::{context::ReplicaContext, on_disk::OnDisk, replica::Replica};
use crate::{
    protocol::{
        types::{GroupMember, Membership, Proposal, RaftEntry},
        wire::{self, StoredLogId, StoredVote},
    },
    storage::work::{LogWork, SealedEntry, completion},
};
use openraft::{EntryPayload, entry::RaftEntry as _};
use std::collections::{BTreeMap, BTreeSet};

/// A request to restart a replica as the only voter.
pub(crate) struct ForcedRestart {
    /// The request is ignored if the replica has an entry of a later term. That makes repeated and late requests harmless.
    pub last_term_max: u64,
    /// The term of the new entries.
    pub term: u64,
    /// What the group applies before it serves again.
    pub first: Proposal,
}

impl ForcedRestart {
    /// Whether `replica` still needs the restart.
    pub(super) fn is_due(&self, replica: &Replica) -> bool {
        let last = replica.log().on_disk().0.last.max(replica.state().header().applied);
        last.is_none_or(|last| last.term <= self.last_term_max)
    }

    /// Appends the new entries to the log of `replica`, which has ended. Returns what the disk holds afterwards.
    ///
    /// # Errors
    /// With the reason, when the disk has failed.
    pub(super) async fn write(self, replica: &Replica, context: &ReplicaContext) -> Result<OnDisk, String> {
        const DISK_FAILED: &str = "the disk failed";
        let (partition, queue) = (replica.id(), context.writer.queue());
        queue.flush_state();
        tokio::select! {
            () = replica.state().wait_all_synced() => {}
            () = queue.died() => return Err(DISK_FAILED.into()),
        }
        let (state, (mut log, log_summary)) = (replica.state().header(), replica.log().on_disk());
        if let Some(applied) = state.applied.filter(|applied| log.last < Some(*applied)) {
            // The state came with a snapshot. The log continues where the state ends.
            queue.log(LogWork::Purge(partition, applied));
            (log.purged, log.last) = (Some(applied), Some(applied));
        }
        let nodes = BTreeMap::from([(context.raft_id, GroupMember { name: context.node.clone() })]);
        let alone = Membership::new(vec![BTreeSet::from([context.raft_id])], nodes).map_err(|e| e.to_string())?;
        let term = log.vote.map_or(self.term, |vote| self.term.max(vote.term + 1));
        let mut entries = Vec::new();
        for payload in [EntryPayload::Membership(alone), EntryPayload::Normal(self.first)] {
            let id = StoredLogId { term, index: log.last.map_or(0, |last| last.index + 1) };
            entries.push(SealedEntry { id, sealed: wire::seal_entry(&RaftEntry::new(id.into(), payload)) });
            log.last = Some(id);
        }
        let vote = StoredVote { term, node: context.raft_id, committed: false };
        log.vote = Some(vote);
        let (done, written) = completion();
        queue.log(LogWork::Vote(partition, vote, Box::new(|| {})));
        queue.log(LogWork::Probation(partition, false, Box::new(|| {})));
        queue.log(LogWork::Append { partition, entries, permit: None, done });
        written.await.map_err(|_| DISK_FAILED)?;
        Ok(OnDisk { state, log, log_summary })
    }
}
