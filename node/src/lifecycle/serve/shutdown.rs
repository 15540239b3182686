//! Stops a node. First load balancers get time to notice, and leadership is transferred. Then requests in flight are completed, and
//! clients are sent a goodbye. The actors, the groups and the store end last.

use super::RunningNode;
use crate::{
    lifecycle::last_seen_file,
    limits::{RECONNECT_JITTER_MS, TICK_MS},
    token,
};
use futures::future::join_all;
use rollcall_api::service::GoodbyeReason;
use std::time::Duration;
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

/// How long clients may take to leave after they were notified that the node stops, ms.
const LEAVE_MS: u64 = 3_000;
/// How long a stopping node tries to transfer its partitions, ms. A leadership transfer takes milliseconds, and clients wait for it.
const LEADERSHIP_TRANSFER_MS: u64 = 5_000;
/// How long a stopping node still responds to other nodes that it is no longer the home, ms. If the link ended at once, a write that
/// another node has just sent would have an unknown outcome. The others learn the new leader within a few heartbeats.
const LINGER_MS: u64 = 500;

impl RunningNode {
    /// Returns when a part of the API has ended by itself, which should never happen.
    pub(crate) async fn listener_exited(&self) {
        while !self.serving.iter().any(JoinHandle::is_finished) {
            sleep(Duration::from_millis(LEAVE_MS)).await;
        }
        tracing::error!("an HTTP listener exited unexpectedly; stopping");
    }

    /// Reports that the node is no longer ready, and returns when load balancers had time to notice. The node serves as usual in the
    /// meantime.
    pub(crate) async fn wait_shutdown_delay(&self) {
        if self.api.announce_shutdown() && !self.shutdown_delay.is_zero() {
            tracing::info!(
                for_ms = self.shutdown_delay.as_millis(),
                "shutdown requested; failing /readyz first so that load balancers can react"
            );
            sleep(self.shutdown_delay).await;
        }
    }

    /// Stops the node: transfers leadership, disconnects clients, and then ends actors, groups and the store.
    pub async fn stop(self) {
        tracing::info!("stopping");
        let _ = self.api.announce_shutdown();
        if !self.cluster.leave(Duration::from_millis(LEADERSHIP_TRANSFER_MS)).await {
            tracing::warn!("this node still leads partitions; other nodes will elect new leaders");
        }
        self.stopping.send_replace(true);
        // If there are other nodes, clients can go there at once. Otherwise they must wait until this node is back.
        let is_alone = self.cluster.placement().borrow().members.len() <= 1;
        let reason = if is_alone { GoodbyeReason::Shutdown } else { GoodbyeReason::Drain };
        self.node.withdraw_counted_members().await;
        self.node.registry.goodbye_all(reason, token::jitter(RECONNECT_JITTER_MS));
        let left = async {
            while !self.node.registry.have_all_ended() {
                sleep(Duration::from_millis(TICK_MS)).await;
            }
        };
        if timeout(Duration::from_millis(LEAVE_MS), left).await.is_err() {
            tracing::warn!(
                connections = self.node.registry.count(),
                "closing connections that did not disconnect in time"
            );
        }
        // No time limit here, since the API has its own. Requests in flight still need the actors.
        let linger = sleep(Duration::from_millis(if is_alone { 0 } else { LINGER_MS }));
        tokio::join!(join_all(self.serving), linger);
        if let Err(error) = last_seen_file::write(&self.seen_file, &self.node.homes) {
            tracing::warn!(%error, "cannot write the last-heard file; last_seen may be less accurate");
        }
        self.assembled.stop();
        self.tasks.iter().for_each(JoinHandle::abort);
        self.cluster.stop().await;
    }
}
