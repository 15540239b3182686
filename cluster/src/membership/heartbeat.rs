//! Heartbeats to the placement leader, and what follows from its responses.
//!
//! A node sends one every half second, however many partitions there are.

use super::{
    call::{Call, Caller, call_member},
    fence::EpochFence,
    leader_client::LeaderClient,
    leader_service::{LeaderCall, LeaderService},
    leases::{Heartbeat, HeartbeatResponse},
    local_node::LocalNode,
    quorum_contact::{Confirmed, Contact},
    removal::Removal,
};
use crate::{
    base::{
        limits::{HEARTBEAT_INTERVAL_MS, HEARTBEAT_TIMEOUT_MS},
        time::wall_clock::WallClock,
    },
    replicas::proposer::ProposeError,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::Placement;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

const MAX_WAIT: Duration = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);

impl Call for Heartbeat {
    const TAG: u8 = 2;
    /// `None` if the node is no longer a member.
    type Reply = Result<Option<HeartbeatResponse>, ProposeError>;
    type Server = LeaderService;

    async fn handle(self, server: &LeaderService, caller: Caller<'_>) -> Option<Self::Reply> {
        let is_from_origin = caller.member()?.name == self.name;
        let handling = async {
            // The sender may not reach the placement leader. A heartbeat is forwarded at most once.
            match server.node.placement_leader().filter(|leader| is_from_origin && leader != server.node.me()) {
                Some(leader) => {
                    let reply = call_member(server.node.link(), &leader, &self, MAX_WAIT).await;
                    reply.unwrap_or(Err(ProposeError::NotLeader { leader: Some(leader) }))
                }
                None => server.decide_here(self).await,
            }
        };
        Some(server.limited(handling).await)
    }
}

impl LeaderCall for Heartbeat {
    async fn decide(self, service: &LeaderService) -> Self::Reply {
        service.leader.renew_lease(&self).await
    }
}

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
            name: self.node.me().clone(),
            raft_id: self.node.this_node.raft_id,
            generation: self.node.this_node.generation,
            unix_ms: (self.wall_clock)(),
            leads: self.node.led_partitions().into_iter().map(|partition| partition.0).collect(),
        };
        let mut response =
            timeout(MAX_WAIT, self.client.request_leader(&heartbeat, MAX_WAIT)).await.ok().and_then(Result::ok);
        if response.is_none() && placement.members.len() > 2 {
            sent_at = Instant::now();
            response = self.relay_heartbeat(&placement, &heartbeat).await;
        }
        match response {
            Some(Some(ack)) => {
                // Alone, the median clock is this node's own.
                let is_known = placement.members.len() > 1 || self.node.cluster_time().is_steady(own_clock);
                if is_known && let Some(median_unix_ms) = ack.median_unix_ms {
                    self.node.cluster_time().sample(own_clock, sent_at, median_unix_ms);
                }
                self.confirm(sent_at, ack);
            }
            // A removed node gets no more entries of the placement group, so it may learn of its removal only here.
            Some(None) => {
                self.removal.record();
            }
            None => {}
        }
    }

    /// Sends the heartbeat through the other members, in case only the link to the placement leader is cut. It goes to all of them in
    /// parallel, and the first response counts.
    async fn relay_heartbeat(&self, placement: &Placement, heartbeat: &Heartbeat) -> Option<Option<HeartbeatResponse>> {
        let others = placement.members.keys().filter(|other| *other != self.node.me());
        let mut pending: FuturesUnordered<_> =
            others.map(|other| call_member(self.node.link(), other, heartbeat, MAX_WAIT)).collect();
        while let Some(reply) = pending.next().await {
            if let Ok(Ok(response)) = reply {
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
