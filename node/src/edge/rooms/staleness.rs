//! Decides whether reads of rooms are stale, that is, whether a user in their grace period may be missing.
//!
//! A read is fresh if the room's home has the members of every live node, and no session of a lost node is in its grace period. Only the
//! users' homes know the latter, so they confirm it after this node starts and after each loss of a node. They do not know whether a
//! resumed session has joined its rooms again, so each loss also takes a whole grace period.

use super::Rooms;
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{GRACE_CHECK_MS, ROOM_REJOIN_MS},
    },
    requests::connections::RemainingGrace,
    time::grace_clock::Holder,
};
use futures::future::try_join_all;
use rollcall_cluster::aligned_sleep;
use rollcall_presence::NodeInstance;
use std::{sync::Arc, time::Duration};

impl Rooms {
    /// The nodes whose members a fresh read must include. `None` if every read is stale.
    pub(crate) fn nodes_for_fresh_read(&self) -> Option<Vec<NodeInstance>> {
        let live = self.observe_live_nodes();
        let is_settled =
            self.node_losses.lock().is_settled() || injected_bugs::is_active(InjectedBug::NodeLossesIgnored);
        // An unreachable node may be dead, although it has not been declared so yet.
        (is_settled && self.homes.peers().reachable() == live).then_some(live)
    }

    fn observe_live_nodes(&self) -> Vec<NodeInstance> {
        let mut losses = self.node_losses.lock();
        let live = self.homes.peers().live();
        let (placement, now) = (self.homes.peers().placement(), self.clock.monotonic_ms());
        // Another node may have been lost just before this one started. The sessions of a single node cannot resume before their homes
        // have seen the loss.
        let has_peers = placement.members.len() > 1;
        let remaining =
            |since| (self.grace_ms + ROOM_REJOIN_MS).saturating_sub(self.grace.elapsed(since, Holder::Current, now));
        losses.observe(&live, has_peers, now, remaining);
        live
    }

    /// Follows the loss of nodes until their grace periods are over. Never returns.
    pub(crate) async fn track_node_losses(self: Arc<Self>) {
        let mut own_deaths = self.own_deaths();
        loop {
            let (live, now) = (self.observe_live_nodes(), self.clock.monotonic_ms());
            let is_due = self.node_losses.lock().needs_confirmation(now);
            if is_due && let Some(remaining_ms) = self.remaining_grace(&live).await {
                self.node_losses.lock().confirm(now, remaining_ms, self.clock.monotonic_ms());
            }
            let latest = self.own_deaths();
            if std::mem::replace(&mut own_deaths, latest) != latest && !latest.1 {
                // Homes drop the members of a dead node. Their rooms stay stale until it announces them again.
                self.homes.partitions().iter().for_each(|home| self.registry.flag_unconfirmed(home.id()));
            }
            aligned_sleep(Duration::from_millis(GRACE_CHECK_MS / 2)).await;
        }
    }

    /// How often this node was declared dead, and whether it is now.
    fn own_deaths(&self) -> (u64, bool) {
        let peers = self.homes.peers();
        let is_down = peers.placement().members.get(&peers.this().node).is_some_and(|member| member.is_down());
        (peers.links().deaths(), is_down)
    }

    /// The longest remaining grace period of a lost node's session, ms. `None` if a home does not know it.
    async fn remaining_grace(&self, live: &[NodeInstance]) -> Option<u64> {
        let requests = self.homes.partitions().iter().map(|home| async move {
            self.homes
                .request_partition(home.id(), RemainingGrace { live: live.to_vec() })
                .await
                .ok()
                .flatten()
                .ok_or(())
        });
        try_join_all(requests).await.ok()?.into_iter().max()
    }
}
