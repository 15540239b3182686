//! Finds out whether the new replicas of a group vote yet.
//!
//! A replica that starts empty is on [probation](crate::replicas::probation), and does not vote. If a group counted on its vote and lost
//! its leader at that moment, it could be left without a leader permanently. The leader cannot tell from its log whether a probation is
//! over, so it sends a probe: a replica on probation does not respond to vote requests.

use super::Controller;
use crate::{limits::VOTE_PROBE_TIMEOUT_MS, raft::messages::RaftRequest, replicas::proposer::Group};
use futures::future::join_all;
use openraft::{async_runtime::watch::WatchReceiver, raft::VoteRequest};
use rollcall_presence::{NodeName, PartitionId};
use std::time::Duration;
use tokio::time::timeout;

impl Controller {
    /// Whether all of `newcomers`, given by name and Raft id, vote in the group that this node leads. Does not change their state.
    pub(crate) async fn all_vote(&self, id: PartitionId, group: &Group, newcomers: &[(NodeName, u64)]) -> bool {
        let probes = newcomers.iter().map(|(name, raft_id)| async move {
            // The request repeats the vote that this node has already. It changes nothing; only whether a response comes matters.
            let vote = group.metrics().borrow_watched().vote;
            let request = VoteRequest::new(vote, None);
            let probes = self.context.link.request(name, id, RaftRequest::PreVote(request));
            let result = timeout(Duration::from_millis(VOTE_PROBE_TIMEOUT_MS), probes).await;
            self.context.link.reaches(name, *raft_id) && matches!(result, Ok(Ok(_)))
        });
        join_all(probes).await.into_iter().all(|votes| votes)
    }
}
