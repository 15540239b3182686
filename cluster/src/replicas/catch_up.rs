//! Makes a follower that catches up apply entries as fast as it accepts them.
//!
//! Appending is much faster than applying, and a leader sees only what was appended. Without this backpressure it would transfer leadership
//! to a replica that serves nothing until it has applied its backlog, all of which openraft reads into memory at once.

use super::proposer::Group;
use crate::{
    base::limits::{APPLY_WAIT_MS, RAFT_LAG_ENTRIES},
    protocol::types::TypeConfig,
    raft::log::SharedLog,
};
use openraft::{async_runtime::watch::WatchReceiver, raft::AppendEntriesRequest};
use std::time::Duration;
use tokio::time::timeout;

/// Whether `append` may be passed to the group. An append that ends far before the commit index first waits until the earlier ones are
/// applied. It is rejected if that takes longer than [`APPLY_WAIT_MS`], and the leader repeats it.
pub(super) async fn admit(group: &Group, log: &SharedLog, append: &AppendEntriesRequest<TypeConfig>) -> bool {
    if !is_far_behind(append) {
        return true;
    }
    let (goal, mut metrics) = (log.committed(), group.metrics());
    let applied = async {
        while metrics.borrow_watched().last_applied.map(|id| id.index) < goal {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    };
    timeout(Duration::from_millis(APPLY_WAIT_MS), applied).await.is_ok()
}

pub(super) fn is_far_behind(append: &AppendEntriesRequest<TypeConfig>) -> bool {
    append
        .entries
        .last()
        .zip(append.leader_commit)
        .is_some_and(|(last, committed)| last.log_id.index + RAFT_LAG_ENTRIES < committed.index)
}
