//! Finds out whether a repair has declared this node lost.
//!
//! Survivors accept no link from a fenced node. But several fenced nodes may form a quorum of the old cluster among themselves. So a node
//! queries the other members by address before its groups start, and keeps querying those to which it has no link.

use super::{
    identify::{Identity, identify},
    local_node::LocalNode,
    removal::Removal,
};
use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        limits::{FENCE_CHECK_MS, FENCE_LINK_POLL_MS, FENCE_TIMEOUT_MS},
    },
    transport::interface::PeerLink,
};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{Member, Placement};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The members to which the node `raft_id` has no link.
fn unlinked_members<'a>(link: &dyn PeerLink, placement: &'a Placement, raft_id: u64) -> Vec<&'a Member> {
    let others = placement.members.iter().filter(|(_, member)| member.raft_id != raft_id);
    others.filter(|(name, member)| !link.reaches(name, member.raft_id)).map(|(_, member)| member).collect()
}

/// Decides when to check for a fence: as soon as a link drops, and then every [`FENCE_CHECK_MS`].
struct CheckSchedule {
    /// The Raft ids of the members that had no link at the last poll.
    unlinked: BTreeSet<u64>,
    checked_at: Instant,
}

impl CheckSchedule {
    /// Records which members have no link at `now`, and returns whether to check.
    fn poll(&mut self, unlinked: BTreeSet<u64>, now: Instant) -> bool {
        let has_dropped_link = !unlinked.is_subset(&self.unlinked);
        let is_due = has_dropped_link || now >= self.checked_at + Duration::from_millis(FENCE_CHECK_MS);
        self.unlinked = unlinked;
        if is_due {
            self.checked_at = now;
        }
        is_due
    }
}

/// Whether the node `raft_id` is fenced, according to the members without a link and the addresses in `join`. Waits up to `max_wait`.
pub(crate) async fn is_fenced(
    link: &dyn PeerLink,
    placement: &Placement,
    raft_id: u64,
    join: &[String],
    max_wait: Duration,
) -> bool {
    let mut addresses: BTreeSet<&String> =
        unlinked_members(link, placement, raft_id).into_iter().map(|member| &member.peer).collect();
    if addresses.is_empty() || injected::is_active(InjectedClusterBug::FenceNeverChecked) {
        return false;
    }
    // The survivors may have moved to other addresses.
    addresses.extend(join);
    let mut responses = FuturesUnordered::new();
    for address in addresses {
        responses.push(identify(link, address, raft_id));
    }
    let fenced = async {
        while let Some(response) = responses.next().await {
            if matches!(response, Ok(Identity::Running { is_caller_fenced: true, .. })) {
                return true;
            }
        }
        false
    };
    timeout(max_wait, fenced).await.unwrap_or(false)
}

/// Records this node's removal if a member reports that it is fenced.
pub(super) struct FenceMonitor {
    pub(super) node: Arc<LocalNode>,
    pub(super) removal: Arc<Removal>,
    /// The addresses in `cluster.join`.
    pub(super) join: Vec<String>,
}

impl FenceMonitor {
    /// Checks for a fence until the task is aborted.
    pub(super) async fn run(self) {
        let mut schedule = CheckSchedule { unlinked: self.unlinked_ids(), checked_at: Instant::now() };
        while !self.removal.is_removed() {
            sleep(Duration::from_millis(FENCE_LINK_POLL_MS)).await;
            if !schedule.poll(self.unlinked_ids(), Instant::now()) {
                continue;
            }
            let (placement, max_wait) = (self.node.current_placement(), Duration::from_millis(FENCE_TIMEOUT_MS));
            if is_fenced(self.node.link(), &placement, self.node.this_node.raft_id, &self.join, max_wait).await {
                self.removal.record();
            }
        }
    }

    fn unlinked_ids(&self) -> BTreeSet<u64> {
        let placement = self.node.current_placement();
        let unlinked = unlinked_members(self.node.link(), &placement, self.node.this_node.raft_id);
        unlinked.into_iter().map(|member| member.raft_id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_link_triggers_one_immediate_fence_check() {
        let start = Instant::now();
        let mut schedule = CheckSchedule { unlinked: BTreeSet::new(), checked_at: start };
        let mut poll =
            |ids: &[u64], ms| schedule.poll(ids.iter().copied().collect(), start + Duration::from_millis(ms));
        assert!(poll(&[1], 50), "a link dropped");
        assert!(!poll(&[1], 100), "it is still down");
        assert!(poll(&[1, 2], 150), "another link dropped");
        assert!(!poll(&[2], 200), "a link came back");
        assert!(poll(&[2], 150 + FENCE_CHECK_MS), "the interval has passed");
    }
}
