//! Probes every peer at a fixed rate. A probe measures the round trip, and carries this node's health report and sync position.
//!
//! The position thus reaches also the members with which this node exchanges no Raft messages.

use super::{
    call::{Call, Caller, Received, call_member},
    local_node::LocalNode,
};
use crate::{
    base::{
        group_ids::PLACEMENT,
        limits::{CATCHING_UP_MS, CLOCK_SKEW_MAX_MS, HEALTH_PROBE_INTERVAL, HEALTH_PROBE_TIMEOUT},
        time::{ticks::aligned_interval, wall_clock::WallClock},
    },
    health::{
        detector::{Detector, LocalHealth},
        report::HealthReport,
    },
    protocol::messages::SyncPosition,
    raft::gate::Gate,
    transport::interface::LinkError,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::{NodeName, Placement, message_codec};
use std::sync::Arc;
use tokio::time::Instant;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Probe {
    pub health: HealthReport,
    pub position: SyncPosition,
}
message_codec!(Probe { health, position });

/// Records what peers report in their probes.
pub(crate) struct ProbeServer {
    pub(super) gate: Arc<Gate>,
    pub(super) health: Arc<Mutex<Detector>>,
}

impl Call for Probe {
    const TAG: u8 = 4;
    type Reply = Received;
    type Server = ProbeServer;

    async fn handle(self, server: &ProbeServer, caller: Caller<'_>) -> Option<Received> {
        let from = caller.member()?;
        server.gate.state().observe(from.raft_id, self.position, Instant::now());
        server.health.lock().record_report(from.name.clone(), from.generation, self.health, Instant::now());
        Some(Received)
    }
}

/// Feeds the slow-node detector.
pub(super) struct HealthProber {
    pub(super) node: Arc<LocalNode>,
    pub(super) health: Arc<Mutex<Detector>>,
    pub(super) wall_clock: WallClock,
}

impl HealthProber {
    /// Runs until it is aborted. A probe does not wait for the previous one, so a stall counts in proportion to its length.
    pub(super) async fn run(self) {
        let (mut ticks, mut probes) = (aligned_interval(HEALTH_PROBE_INTERVAL), FuturesUnordered::new());
        loop {
            tokio::select! {
                Some(()) = probes.next() => continue,
                _ = ticks.tick() => {}
            }
            let placement = self.node.current_placement();
            let context = self.node.replica_set.context();
            let position = context.gate.sync_position(context.writer.synced_batch());
            let request = Arc::new(Probe { health: self.update_health(&placement), position });
            // A peer without a link is absent, not slow.
            for name in placement.members.keys() {
                if name != self.node.me() && !request.health.unreachable.contains(name) {
                    probes.push(self.probe(name.clone(), request.clone()));
                }
            }
        }
    }

    async fn probe(&self, peer: NodeName, request: Arc<Probe>) {
        let sent_at = Instant::now();
        let response = call_member(self.node.link(), &peer, &*request, HEALTH_PROBE_TIMEOUT).await;
        if !matches!(response, Err(LinkError::Unreachable(_))) {
            self.health.lock().record_round_trip(peer, sent_at.elapsed(), Instant::now());
        }
    }

    fn update_health(&self, placement: &Placement) -> HealthReport {
        let replicas = &self.node.replica_set;
        let syncs = replicas.context().writer.sync_times();
        let peers = placement.members.iter().filter(|(name, _)| *name != self.node.me());
        let unreachable = peers.filter(|(name, member)| !self.node.link().reaches(name, member.raft_id));
        let local = LocalHealth {
            members: placement.members.values().filter(|member| member.keeps_replicas()).count(),
            longest_sync: syncs.take_longest(),
            sync_p99: syncs.p99(),
            catching_up: replicas.nodes_behind(CATCHING_UP_MS).into_iter().collect(),
            leads: replicas.replicas().iter().any(|(id, replica)| *id != PLACEMENT && replica.is_leader()),
            has_wrong_clock: self.node.unix_ms().abs_diff((self.wall_clock)()) > CLOCK_SKEW_MAX_MS,
            unreachable: unreachable.map(|(name, _)| name.clone()).collect(),
            unchecked: replicas.partitions().iter().filter(|it| it.is_unchecked()).map(|it| it.id()).collect(),
        };
        let mut health = self.health.lock();
        health.retain_peers(|name| placement.members.contains_key(name));
        health.update(local, Instant::now())
    }
}
