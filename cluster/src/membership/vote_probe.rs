//! Checks that the next voters of a group can form a quorum.
//!
//! A replica that starts empty is on [probation](crate::replicas::probation), and does not vote. If a group counted on its vote and lost
//! its leader at that moment, it could be left without a leader permanently. The leader cannot tell from its log whether a probation is
//! over, so it sends a probe: a replica on probation does not respond to vote requests.
//!
//! The planner counts a dead node as live until its lease expires, so the voters that it keeps are probed too. Raft uses a membership as soon
//! as it is appended: without a live majority, the group could neither commit nor undo it. A group that drops voters waits for all that
//! it keeps: if one of them has died, the planner cancels the change once its lease has expired, and drops that one instead.

use super::{
    local_node::{LocalNode, name_by_id},
    next_step::{DesiredGroup, ObservedGroup},
};
use crate::{
    base::limits::VOTE_PROBE_TIMEOUT_MS,
    protocol::messages::RaftRequest,
    replicas::{context::ReplicaContext, proposer::Group},
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use openraft::{async_runtime::watch::WatchReceiver, raft::VoteRequest};
use rollcall_presence::{Assignment, PartitionId};
use std::{collections::BTreeSet, future::ready, time::Duration};
use tokio::time::timeout;

/// Whether the group that this node leads may change to `voters`: all that gain a vote, and a majority, must respond now. If the
/// group shrinks, all must.
pub(super) async fn are_voters_ready(
    local: &LocalNode,
    id: PartitionId,
    group: &Group,
    voters: &BTreeSet<u64>,
    desired: &DesiredGroup,
    observed: &ObservedGroup,
) -> bool {
    // A half-done change depends on these voters already.
    if observed.configs.contains(voters) {
        return true;
    }
    // The group does not wait for a silent node that was a replica before.
    let is_new = |node: &u64| {
        !observed.configs.iter().any(|config| config.contains(node))
            && (observed.responsive.contains(node) || !desired.existing.contains(node))
    };
    let (new, kept): (Vec<u64>, Vec<u64>) = voters.iter().copied().filter(|node| *node != desired.me).partition(is_new);
    if join_all(new.iter().map(|node| votes(local, id, group, *node))).await.contains(&false) {
        return false;
    }
    let is_shrinking = local.current_placement().assignment(id).is_some_and(Assignment::is_shrinking);
    let needed = if is_shrinking { voters.len() } else { voters.len() / 2 + 1 };
    let missing = needed.saturating_sub(voters.len() - kept.len());
    let probes: FuturesUnordered<_> = kept.iter().map(|node| votes(local, id, group, *node)).collect();
    probes.filter(|votes| ready(*votes)).take(missing).count().await == missing
}

/// Whether the node `raft_id` votes in the group. Does not change its state.
async fn votes(local: &LocalNode, id: PartitionId, group: &Group, raft_id: u64) -> bool {
    let Some(name) = name_by_id(&local.current_placement(), raft_id) else { return false };
    // The request repeats the vote that this node has already. It changes nothing; only whether a response comes matters.
    let vote = group.metrics().borrow_watched().vote;
    let ReplicaContext { gate, writer, .. } = local.replica_set.context();
    let request = RaftRequest::PreVote(VoteRequest::new(vote, None)).at(gate.position(writer.synced_batch()));
    let probe = local.link().request(&name, id, request);
    let result = timeout(Duration::from_millis(VOTE_PROBE_TIMEOUT_MS), probe).await;
    local.link().reaches(&name, raft_id) && matches!(result, Ok(Ok(_)))
}
