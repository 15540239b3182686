//! Heartbeats to the placement leader, and what follows from its responses.
//!
//! A node sends one every half second, however many partitions there are.

use super::{
    fence::EpochFence,
    leader_client::LeaderClient,
    local_node::LocalNode,
    message::{Heartbeat, HeartbeatResponse, JoinRejection, MembershipRequest, MembershipResponse},
    quorum_contact::{Confirmed, Contact},
    removal::Removal,
};
use crate::base::{
    limits::{HEARTBEAT_INTERVAL_MS, HEARTBEAT_TIMEOUT_MS},
    time::wall_clock::WallClock,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::Placement;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// Renews this node's lease.
pub(super) struct HeartbeatSender {
    pub(super) node: Arc<LocalNode>,
    pub(super) contact: Arc<Contact>,
    pub(super) removal: Arc<Removal>,
    pub(super) client: Arc<LeaderClient>,
    pub(super) fence: Arc<Mutex<EpochFence>>,
    pub(super) wall_clock: WallClock,
}

impl HeartbeatSender {
    /// Sends heartbeats until the task is aborted.
    pub(super) async fn run(self) {
        let mut role = self.node.replica_set.placement_role_watch();
        loop {
            let begun = Instant::now();
            self.send_heartbeat().await;
            self.node.replica_set.partitions().iter().for_each(|partition| partition.check_time());
            self.contact.expire_confirmation();
            let rest = Duration::from_millis(HEARTBEAT_INTERVAL_MS).saturating_sub(begun.elapsed());
            tokio::select! {
                () = tokio::time::sleep(rest) => {}
                // A new placement leader gets a heartbeat from every node at once.
                _ = role.changed() => {}
                () = self.contact.heartbeat_requested() => {}
            }
        }
    }

    async fn send_heartbeat(&self) {
        let placement = self.node.current_placement();
        if !placement.members.contains_key(self.node.me()) {
            return;
        }
        let (own_clock, mut sent_at) = (self.node.cluster_time().local(), Instant::now());
        let heartbeat = Heartbeat {
            generation: self.node.this_node.generation,
            unix_ms: (self.wall_clock)(),
            epoch: placement.epoch,
            leads: self.node.led_partitions().into_iter().map(|partition| partition.0).collect(),
        };
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let request = MembershipRequest::Heartbeat(heartbeat.clone());
        let mut response =
            timeout(max_wait, self.client.request_leader(&request, max_wait)).await.ok().and_then(Result::ok);
        if response.is_none() && placement.members.len() > 2 {
            sent_at = Instant::now();
            response = self.relay_heartbeat(&placement, heartbeat).await;
        }
        match response {
            Some(MembershipResponse::HeartbeatResponse(ack)) => {
                // Alone, the median clock is this node's own.
                let is_known = placement.members.len() > 1 || self.node.cluster_time().is_steady(own_clock);
                if is_known && ack.median_unix_ms > 0 {
                    self.node.cluster_time().sample(own_clock, sent_at, ack.median_unix_ms);
                }
                self.confirm(sent_at, ack);
            }
            // A removed node gets no more entries of the placement group, so it may learn of its removal only here.
            Some(MembershipResponse::Rejected(JoinRejection::Removed)) => {
                self.removal.record();
            }
            _ => {}
        }
    }

    /// Sends the heartbeat through the other members, in case only the link to the placement leader is cut. It goes to all of them in
    /// parallel, and the first response counts.
    async fn relay_heartbeat(&self, placement: &Placement, heartbeat: Heartbeat) -> Option<MembershipResponse> {
        let (name, raft_id) = (self.node.me().clone(), self.node.this_node.raft_id);
        let request = MembershipRequest::Relayed { name, raft_id, heartbeat }.sealed();
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let others = placement.members.keys().filter(|other| *other != self.node.me());
        let mut pending: FuturesUnordered<_> =
            others.map(|other| self.node.link().control(other, request.clone(), max_wait)).collect();
        while let Some(response) = pending.next().await {
            let response = response.ok().and_then(|response| MembershipResponse::opened(&response));
            if let Some(
                response @ (MembershipResponse::HeartbeatResponse(_)
                | MembershipResponse::Rejected(JoinRejection::Removed)),
            ) = response
            {
                return Some(response);
            }
        }
        None
    }

    fn confirm(&self, sent_at: Instant, ack: HeartbeatResponse) {
        if self.removal.is_removed() {
            return;
        }
        let confirmed = Confirmed { sent_at, epoch: ack.epoch };
        self.fence.lock().confirmed(confirmed);
        self.contact.confirm(confirmed);
    }
}
