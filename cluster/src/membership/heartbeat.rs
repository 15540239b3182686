//! Heartbeats to the placement leader, and what follows from its responses.
//!
//! A node sends one every half second, however many partitions there are.

use super::{
    Confirmed, Controller, QuorumContact,
    message::{Heartbeat, HeartbeatResponse, JoinRejection, MembershipRequest, MembershipResponse},
};
use crate::base::limits::{HEARTBEAT_INTERVAL_MS, HEARTBEAT_TIMEOUT_MS, QUORUM_CONTACT_MS};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::Placement;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

impl Controller {
    /// Sends heartbeats until the task is aborted.
    pub(crate) async fn send_heartbeats(self: Arc<Self>) {
        let mut role = self.context.replica_set.placement_role_watch();
        loop {
            let begun = Instant::now();
            self.send_heartbeat().await;
            self.context.replica_set.partitions().iter().for_each(|partition| partition.check_time());
            self.expire_confirmation();
            let rest = Duration::from_millis(HEARTBEAT_INTERVAL_MS).saturating_sub(begun.elapsed());
            tokio::select! {
                () = tokio::time::sleep(rest) => {}
                // A new placement leader gets a heartbeat from every node at once.
                _ = role.changed() => {}
                () = self.heartbeat_now.notified() => {}
            }
        }
    }

    async fn send_heartbeat(&self) {
        let placement = self.current_placement();
        if !placement.members.contains_key(self.me()) {
            return;
        }
        let (own_clock, mut sent_at) = (self.context.cluster_time.local(), Instant::now());
        let heartbeat = Heartbeat {
            generation: self.context.this_node.generation,
            unix_ms: (self.context.wall_clock)(),
            epoch: placement.epoch,
            leads: self.led_partitions().into_iter().map(|partition| partition.0).collect(),
        };
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let request = MembershipRequest::Heartbeat(heartbeat.clone());
        let mut response = timeout(max_wait, self.request_leader(&request, max_wait)).await.ok().and_then(Result::ok);
        if response.is_none() && placement.members.len() > 2 {
            sent_at = Instant::now();
            response = self.relay_heartbeat(&placement, heartbeat).await;
        }
        match response {
            Some(MembershipResponse::HeartbeatResponse(ack)) => {
                // Alone, the median clock is this node's own.
                let is_known = placement.members.len() > 1 || self.context.cluster_time.is_steady(own_clock);
                if is_known && ack.median_unix_ms > 0 {
                    self.context.cluster_time.sample(own_clock, sent_at, ack.median_unix_ms);
                }
                self.confirm(sent_at, ack);
            }
            // A removed node gets no more entries of the placement group, so it may learn of its removal only here.
            Some(MembershipResponse::Rejected(JoinRejection::Removed)) => {
                self.record_removal();
            }
            _ => {}
        }
    }

    /// Sends the heartbeat through the other members, in case only the link to the placement leader is cut. It goes to all of them in
    /// parallel, and the first response counts.
    async fn relay_heartbeat(&self, placement: &Placement, heartbeat: Heartbeat) -> Option<MembershipResponse> {
        let (name, raft_id) = (self.me().clone(), self.context.this_node.raft_id);
        let request = MembershipRequest::Relayed { name, raft_id, heartbeat }.sealed();
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let others = placement.members.keys().filter(|other| *other != self.me());
        let mut pending: FuturesUnordered<_> =
            others.map(|other| self.context.link.control(other, request.clone(), max_wait)).collect();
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
        if self.is_removed() {
            return;
        }
        let confirmed = Confirmed { sent_at, epoch: ack.epoch };
        self.reconciler.fence.lock().confirmed(confirmed);
        self.confirmed.send_replace(Some(confirmed));
        self.update_quorum_contact(|quorum_contact| {
            (quorum_contact.confirmed, quorum_contact.last_confirmed) = (true, Some(sent_at))
        });
    }

    /// Waits until the local placement is as new as this call, as its leader confirms; `false` when that took longer than `max_wait`.
    pub(crate) async fn catch_up(&self, max_wait: Duration) -> bool {
        let (sent_at, mut confirmed, mut placement) = (Instant::now(), self.confirmed.subscribe(), self.placement());
        self.heartbeat_now.notify_one();
        let caught_up = async {
            let since = |confirmed: &Option<Confirmed>| confirmed.is_some_and(|confirmed| confirmed.sent_at >= sent_at);
            let epoch = confirmed.wait_for(since).await.ok()?.map(|confirmed| confirmed.epoch)?;
            placement.wait_for(|placement| placement.epoch >= epoch).await.ok().map(drop)
        };
        timeout(max_wait, caught_up).await.is_ok_and(|caught_up| caught_up.is_some())
    }

    /// Clears the confirmed state once the last confirmation is too old.
    fn expire_confirmation(&self) {
        let now = *self.quorum_contact.borrow();
        let is_fresh = now.last_confirmed.is_some_and(|at| at.elapsed() < Duration::from_millis(QUORUM_CONTACT_MS));
        if now.confirmed && !is_fresh {
            self.update_quorum_contact(|quorum_contact| quorum_contact.confirmed = false);
        }
    }

    /// Records that this node is cut off.
    pub(crate) fn mark_isolated(&self) {
        self.update_quorum_contact(|quorum_contact| {
            (quorum_contact.confirmed, quorum_contact.reaches_majority) = (false, false)
        });
    }

    /// Changes the quorum contact. Watchers wake only when the verdict changes, not each time that it is repeated.
    pub(crate) fn update_quorum_contact(&self, change: impl FnOnce(&mut QuorumContact)) {
        let verdict = |quorum_contact: &QuorumContact| (quorum_contact.confirmed, quorum_contact.reaches_majority);
        self.quorum_contact.send_if_modified(|known| {
            let before = verdict(known);
            change(known);
            verdict(known) != before
        });
    }
}
