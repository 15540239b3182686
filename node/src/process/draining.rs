//! Sends clients to other nodes while this node is cut off from the cluster, is being drained, or stops.
//!
//! Clients are instructed to connect to another node, and reconnect with jitter. The only node of a cluster never sends its clients away.

use crate::{
    base::limits::{
        DRAIN_BATCH, DRAIN_BATCH_MS, DRAIN_WAIT_MS, ISOLATED_AFTER_MS, RECONNECT_JITTER_MS, STOP_DRAIN_MS, TICK_MS,
    },
    edge::{node::Node, outboxes::outbox::Outbox},
    routing::peers::PeerNodes,
};
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::Role;
use rollcall_presence::MemberState;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Sends clients to other nodes when this node has not reached a majority for too long, until it does again.
pub async fn watch_isolation(node: Arc<Node>, peers: Arc<PeerNodes>) {
    let mut reaches_majority = peers.links().reaches_majority();
    loop {
        if reaches_majority.wait_for(|reaches_majority| !*reaches_majority).await.is_err() {
            return;
        }
        let back = reaches_majority.wait_for(|reaches_majority| *reaches_majority);
        match timeout(Duration::from_millis(ISOLATED_AFTER_MS), back).await {
            Ok(Ok(_)) => continue,
            Ok(Err(_)) => return,
            Err(_) => {}
        }
        if peers.placement().members.len() <= 1 {
            // There is no other node to send clients to.
            if reaches_majority.wait_for(|reaches_majority| *reaches_majority).await.is_err() {
                return;
            }
            continue;
        }
        tracing::warn!(
            connections = node.registry.count(),
            "isolated from the cluster; disconnecting clients so that they reconnect to other nodes"
        );
        node.admission.set_isolated(true);
        node.registry.goodbye_all(GoodbyeReason::Isolated, || rand::random_range(0..RECONNECT_JITTER_MS));
        if reaches_majority.wait_for(|reaches_majority| *reaches_majority).await.is_err() {
            return;
        }
        tracing::info!("reconnected to the cluster");
        node.admission.set_isolated(false);
    }
}

/// Sends clients to other nodes while this node is being drained. They go in batches, once other nodes are the homes of its partitions.
pub async fn watch_drain(node: Arc<Node>, peers: Arc<PeerNodes>) {
    let mut placement = peers.links().placement();
    let this = peers.this().clone();
    let was_member = AtomicBool::new(false);
    let is_draining = move |placement: &Arc<rollcall_presence::Placement>| {
        let leaves = |m: &rollcall_presence::Member| {
            matches!(m.state, MemberState::Draining | MemberState::Drained | MemberState::Removing)
        };
        match placement.members.get(&this.node) {
            // Until this start is known, the state is that of the one before, which was drained when it stopped.
            Some(member) if member.generation != this.generation => false,
            Some(member) => {
                was_member.store(true, Ordering::Relaxed);
                placement.members.len() > 1 && leaves(member)
            }
            // The node was removed, and has not stopped yet.
            None => was_member.load(Ordering::Relaxed),
        }
    };
    loop {
        if placement.wait_for(&is_draining).await.is_err() {
            return;
        }
        // `/readyz` says so already. Until load balancers have noticed, they send new clients here.
        match timeout(node.admission.drain_delay(), placement.wait_for(|placement| !is_draining(placement))).await {
            Ok(Ok(_)) => continue, // the drain was canceled, or the node was only about to join
            Ok(Err(_)) => return,
            Err(_) => {}
        }
        tracing::info!(connections = node.registry.count(), "this node is draining; moving clients to other nodes");
        node.admission.set_draining(true);
        let moving = async {
            move_clients(&node).await;
            std::future::pending().await
        };
        // A drain that is canceled midway leaves the remaining clients connected.
        let has_ended = tokio::select! {
            biased;
            has_ended = async { placement.wait_for(|placement| !is_draining(placement)).await.is_ok() } => has_ended,
            never = moving => never,
        };
        if !has_ended {
            return;
        }
        tracing::info!("this node is no longer draining");
        node.admission.set_draining(false);
    }
}

/// Waits until other nodes lead the partitions of this node, and then closes its connections in batches.
async fn move_clients(node: &Node) {
    let leads_nothing = async {
        while node.homes.partitions().iter().any(|p| matches!(p.role(), Role::Leader { .. })) {
            sleep(Duration::from_millis(TICK_MS)).await;
        }
    };
    if timeout(Duration::from_millis(DRAIN_WAIT_MS), leads_nothing).await.is_err() {
        tracing::warn!("this node still leads partitions; moving its clients to other nodes anyway");
    }
    for batch in node.registry.outboxes().chunks(DRAIN_BATCH) {
        if node.admission.is_stopping() {
            break; // `drain_before_stop` closes the rest
        }
        close_batch(batch).await;
    }
}

/// Sends the clients of a stopping node to other nodes at the pace of a drain, or faster if that would take over [`STOP_DRAIN_MS`].
/// Does nothing if they are one batch at most, or have nowhere to go. The caller closes the connections that remain.
pub(super) async fn drain_before_stop(node: &Node) {
    if node.registry.count() <= DRAIN_BATCH || node.homes.peers().placement().members.len() <= 1 {
        return;
    }
    tracing::info!(connections = node.registry.count(), "moving clients to other nodes before stopping");
    node.admission.set_stopping();
    node.rooms.withdraw_counted_members().await;
    let outboxes = node.registry.outboxes();
    let closing = async {
        for batch in outboxes.chunks(stop_batch_size(outboxes.len())) {
            close_batch(batch).await;
        }
    };
    // The pauses between the batches take longer on a busy node.
    let _ = timeout(Duration::from_millis(STOP_DRAIN_MS), closing).await;
}

fn stop_batch_size(connections: usize) -> usize {
    connections.div_ceil((STOP_DRAIN_MS / DRAIN_BATCH_MS) as usize).max(DRAIN_BATCH)
}

/// Sends some clients to other nodes, and waits until the next batch is due.
async fn close_batch(batch: &[Arc<Outbox>]) {
    let after = || rand::random_range(0..RECONNECT_JITTER_MS);
    batch.iter().for_each(|outbox| outbox.goodbye(GoodbyeReason::Drain, after()));
    sleep(Duration::from_millis(DRAIN_BATCH_MS)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_only_when_the_pace_of_a_drain_would_miss_the_deadline() {
        assert_eq!([0, 201, 30_000].map(stop_batch_size), [DRAIN_BATCH; 3]);
        for connections in [30_001, 1_000_000_usize] {
            let batches = connections.div_ceil(stop_batch_size(connections)) as u64;
            assert!(batches * DRAIN_BATCH_MS <= STOP_DRAIN_MS, "{batches} batches for {connections}");
        }
    }
}
