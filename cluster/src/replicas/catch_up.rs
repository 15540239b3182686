//! Makes a follower apply entries as fast as it accepts them.
//!
//! Appending is much faster than applying, and a leader sees only what was appended. Without this backpressure it would transfer leadership
//! to a replica that serves nothing until it has applied its backlog, all of which openraft reads into memory at once.

use super::proposer::Group;
use crate::{
    base::limits::{APPLY_WAIT_MS, RAFT_LAG_ENTRIES, UNAPPLIED_ENTRIES_MAX},
    protocol::types::TypeConfig,
    raft::log::SharedLog,
};
use openraft::{async_runtime::watch::WatchReceiver, raft::AppendEntriesRequest};
use std::time::Duration;
use tokio::time::timeout;

/// Whether `append` may be passed to the group. It first waits until enough of the earlier ones are applied. It is rejected if that takes
/// longer than [`APPLY_WAIT_MS`], and the leader repeats it.
pub(super) async fn admit(group: &Group, log: &SharedLog, append: &AppendEntriesRequest<TypeConfig>) -> bool {
    let (goal, mut metrics) = (must_have_applied(append, log.committed()), group.metrics());
    let applied = async {
        while metrics.borrow_watched().last_applied.map(|id| id.index) < goal {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    };
    timeout(Duration::from_millis(APPLY_WAIT_MS), applied).await.is_ok()
}

/// The index that a follower which has `committed` applies before it takes `append`. Heartbeats never wait.
fn must_have_applied(append: &AppendEntriesRequest<TypeConfig>, committed: Option<u64>) -> Option<u64> {
    let unapplied_max = if is_far_behind(append) { 0 } else { UNAPPLIED_ENTRIES_MAX };
    committed.filter(|_| !append.entries.is_empty())?.checked_sub(unapplied_max)
}

pub(super) fn is_far_behind(append: &AppendEntriesRequest<TypeConfig>) -> bool {
    append
        .entries
        .last()
        .zip(append.leader_commit)
        .is_some_and(|(last, committed)| last.log_id.index + RAFT_LAG_ENTRIES < committed.index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::types::{CommittedLeader, LogId, RaftEntry, Vote};
    use openraft::entry::RaftEntry as _;

    #[test]
    fn a_follower_that_keeps_up_with_appends_may_leave_few_entries_unapplied() {
        let id = |index| LogId::new(CommittedLeader { term: 1 }, index);
        let goal = |entry: Option<u64>, leader_commit| {
            let entries = Vec::from_iter(entry.map(|index| RaftEntry::new_blank(id(index))));
            let (vote, leader_commit) = (Vote::new_committed(1, 1), Some(id(leader_commit)));
            let append = AppendEntriesRequest { vote, prev_log_id: Some(id(1_000)), entries, leader_commit };
            must_have_applied(&append, Some(1_000))
        };
        assert_eq!(goal(Some(1_001), 1_000), Some(1_000 - UNAPPLIED_ENTRIES_MAX));
        assert_eq!(goal(Some(1_001), 5_000), Some(1_000), "one that catches up applies all of them");
        assert_eq!(goal(None, 5_000), None);
    }
}
