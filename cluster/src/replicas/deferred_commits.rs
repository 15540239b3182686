//! Lets a busy follower apply several entries at once.
//!
//! Each append notifies a follower that the entry before it is committed. To apply that one alone wakes two tasks of the group, and finds
//! nothing in the CPU caches. No caller waits for a follower's rows, and the entries are on its disk anyway. So under load the group learns
//! of commits only with the first append after [`COMMIT_DEFER_MS`], or with the next heartbeat.

use crate::{
    base::limits::COMMIT_DEFER_MS,
    protocol::types::{LogId, TypeConfig, Vote},
};
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The last commit index that was passed to a follower's group.
#[derive(Debug, Default)]
pub(super) struct DeferredCommits(Mutex<Option<LastCommit>>);

#[derive(Debug)]
struct LastCommit {
    by: Vote,
    committed: Option<LogId>,
    at: Instant,
}

impl DeferredCommits {
    /// If `append` has entries, replaces its commit index with the one that its leader sent a moment ago. That index is still committed, so
    /// this is safe.
    pub(super) fn defer(&self, append: &mut AppendEntriesRequest<TypeConfig>) {
        let (mut last, now) = (self.0.lock(), Instant::now());
        match last.as_ref().filter(|previous| previous.by == append.vote) {
            Some(previous) if append.leader_commit <= previous.committed => {}
            Some(previous)
                if !append.entries.is_empty() && now < previous.at + Duration::from_millis(COMMIT_DEFER_MS) =>
            {
                append.leader_commit = previous.committed;
            }
            _ => *last = Some(LastCommit { by: append.vote, committed: append.leader_commit, at: now }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::types::{CommittedLeader, RaftEntry};
    use openraft::entry::RaftEntry as _;
    use tokio::time::advance;

    /// The commit index that the group sees when the leader of `term` reports `committed` with this number of entries.
    fn previous(held: &DeferredCommits, term: u64, committed: u64, entries: u64) -> u64 {
        let id = |index| LogId::new(CommittedLeader { term }, index);
        let mut append = AppendEntriesRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: Some(id(committed)),
            entries: (1..=entries).map(|n| RaftEntry::new_blank(id(committed + n))).collect(),
            leader_commit: Some(id(committed)),
        };
        held.defer(&mut append);
        append.leader_commit.unwrap().index
    }

    #[tokio::test(start_paused = true)]
    async fn commits_wait_only_for_a_moment() {
        let held = DeferredCommits::default();
        assert_eq!(previous(&held, 1, 5, 1), 5, "the first one is told at once");
        advance(Duration::from_millis(COMMIT_DEFER_MS - 1)).await;
        assert_eq!(previous(&held, 1, 6, 1), 5);
        advance(Duration::from_millis(1)).await;
        assert_eq!(previous(&held, 1, 7, 1), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_and_a_new_leader_do_not_wait() {
        let held = DeferredCommits::default();
        previous(&held, 1, 5, 1);
        assert_eq!(previous(&held, 1, 6, 0), 6);
        assert_eq!(previous(&held, 2, 7, 1), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_never_sends_a_higher_commit_index_than_it_was_given() {
        let held = DeferredCommits::default();
        previous(&held, 1, 9, 0);
        assert_eq!(previous(&held, 1, 5, 1), 5);
    }
}
