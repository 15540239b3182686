//! Evens out the clients' sockets. The node that gets the request gives every node its share, and each closes its own sockets.
//! The load balancer decides where they reconnect. Nothing is stored, so a restart ends a node's part.

use super::{report::Report, reporter::Reporter};
use crate::{
    base::limits::{REPORT_DEADLINE_MS, RETRY_AFTER_MS, TICK_MS},
    edge::{
        node::{Node, moved::MovedSession},
        sync::fence,
    },
    wire::{announcement::HeldSession, peer::PeerRequest, rebalance::RebalanceShare},
};
use futures::future::join_all;
use rollcall_api::{
    service::{GoodbyeReason, ServiceError},
    warnings::WarningCode,
    wire::{ClusterStatus, NodeState},
};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{MemberState, NodeInstance, NodeName, Placement};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The pace of the whole cluster, because all clients may go to one new node. It is a quarter of a drain's: nothing waits for a rebalance.
const SOCKETS_PER_S: u64 = 500;
/// How far above the mean a node may stay. Moving so few clients is not worth their reconnects.
const TOLERANCE_PERCENT: u64 = 10;
/// The shortest grace period in which a client can reconnect, ms: a few round trips on a mobile network.
const GRACE_MIN_MS: u64 = 1_000;
/// The prefixes of the settings that decide whether a client can resume on another node.
const ADMISSION_SETTINGS: [&str; 3] = ["auth.", "http.allowed_origins", "presence.grace_ms"];

/// The sockets of each node that accepts clients, without gateways.
type SocketCounts = BTreeMap<NodeName, u64>;

/// Starts a rebalance of the cluster that has this `status`. Returns how many sockets are yet to be closed.
pub(crate) async fn start(reporter: &Reporter, status: &ClusterStatus) -> Result<u64, ServiceError> {
    let node = &*reporter.node;
    node.admission.admit_request()?;
    let counts = count_sockets(status)?;
    check_replicas(status, &node.homes.peers().placement())?;
    check_load(node, status, &counts)?;
    check_settings(node, status)?;
    let room = room(reporter, &counts).await?;
    let replies = join_all(shares(&counts, room).map(|(name, share)| send_share(node, name, share))).await;
    replies.into_iter().sum::<Option<u64>>().ok_or(ServiceError::Unavailable {
        why: "a node did not respond, so the rebalance may be partial; it is safe to retry",
        after_ms: RETRY_AFTER_MS,
    })
}

fn conflict(condition: &str) -> ServiceError {
    ServiceError::Conflict(format!("cannot rebalance while {condition}; check `rollcall status`, and retry later"))
}

fn count_sockets(status: &ClusterStatus) -> Result<SocketCounts, ServiceError> {
    let mut counts = SocketCounts::new();
    for member in &status.nodes {
        let state = match (member.state, member.connections, &member.gateways) {
            (NodeState::Up, Some(connections), Some(gateways)) => {
                counts.insert(member.name.clone(), connections.saturating_sub(gateways.len() as u64));
                continue;
            }
            (NodeState::Drained, ..) => continue,
            (NodeState::Joining, ..) => "joining",
            (NodeState::Draining, ..) => "draining",
            (NodeState::Removed, ..) => "being removed",
            (NodeState::Up | NodeState::Unreachable | NodeState::Unknown, ..) => "unreachable",
        };
        return Err(conflict(&format!("{} is {state}", member.name)));
    }
    Ok(counts)
}

fn check_replicas(status: &ClusterStatus, placement: &Placement) -> Result<(), ServiceError> {
    if !status.healthy {
        return Err(conflict("a Raft group has no leader"));
    }
    let lacks_replica = placement.partitions.iter().any(|of| of.voters.len() < usize::from(status.ring.replication));
    if lacks_replica || warned(status, WarningCode::ReplicaLagging).next().is_some() {
        return Err(conflict("a replica is missing or behind"));
    }
    Ok(())
}

fn check_load(node: &Node, status: &ClusterStatus, counts: &SocketCounts) -> Result<(), ServiceError> {
    if is_overloaded(node) || warned(status, WarningCode::Overloaded).next().is_some() {
        return Err(conflict("the cluster is overloaded, or many clients are reconnecting"));
    }
    // For a node above the mean, a rebalance is the remedy.
    let would_gain = |name: &&NodeName| counts.get(*name).is_some_and(|count| *count < mean(counts));
    match warned(status, WarningCode::MemoryNearlyFull).find(would_gain) {
        Some(name) => Err(conflict(&format!("{name} is low on memory"))),
        None => Ok(()),
    }
}

fn check_settings(node: &Node, status: &ClusterStatus) -> Result<(), ServiceError> {
    if node.presence.grace_ms < GRACE_MIN_MS {
        return Err(ServiceError::Conflict(format!(
            "cannot rebalance: the grace period is too short for a resume, so moved users would go offline; set \
             presence.grace_ms to at least {GRACE_MIN_MS}"
        )));
    }
    // The detail of these warnings begins with the name of the setting.
    let difference = status.warnings.iter().find(|warning| {
        warning.code == WarningCode::KeysDiffer.name()
            || (warning.code == WarningCode::SettingsDiffer.name()
                && ADMISSION_SETTINGS.iter().any(|name| warning.detail.starts_with(name)))
    });
    difference.map_or(Ok(()), |it| Err(ServiceError::Conflict(format!("cannot rebalance while {}", it.detail))))
}

/// How many sockets the nodes below the mean can take until the first is full. A balancer that prefers the emptiest node would send every
/// further client to that one.
async fn room(reporter: &Reporter, counts: &SocketCounts) -> Result<u64, ServiceError> {
    let (reports, mut level) = (reporter.collect(Report::default()).await, mean(counts));
    for (name, count) in counts {
        let report = reports.get(name).ok_or_else(|| conflict(&format!("{name} is unreachable")))?;
        level = level.min(count + report.free_sockets);
    }
    Ok(counts.values().map(|count| level.saturating_sub(*count)).sum())
}

/// The nodes that have a warning.
fn warned(status: &ClusterStatus, code: WarningCode) -> impl Iterator<Item = &NodeName> {
    status.warnings.iter().filter(move |warning| warning.code == code.name()).flat_map(|warning| &warning.nodes)
}

/// Whether any node was overloaded recently, or lost many sockets at once: that pauses the grace periods on all of them.
fn is_overloaded(node: &Node) -> bool {
    node.grace.remaining(node.clock.monotonic_ms()).overload > 0
}

fn mean(counts: &SocketCounts) -> u64 {
    counts.values().sum::<u64>().div_ceil(counts.len().max(1) as u64)
}

/// Divides the pace and the `room` in proportion to each node's surplus, so that they finish together.
fn shares(counts: &SocketCounts, room: u64) -> impl Iterator<Item = (&NodeName, RebalanceShare)> {
    let (total, nodes, mean) = (counts.values().sum::<u64>(), counts.len() as u64, mean(counts));
    let surplus =
        move |count: &u64| if count * nodes * 100 > total * (100 + TOLERANCE_PERCENT) { count - mean } else { 0 };
    let moving = counts.values().map(surplus).sum::<u64>().max(1);
    counts.iter().map(move |(name, count)| {
        let per_tick = (surplus(count) * SOCKETS_PER_S * TICK_MS).div_ceil(moving * 1_000);
        let staying = surplus(count) - surplus(count) * room.min(moving) / moving;
        (name, RebalanceShare { mean: mean + staying, per_tick })
    })
}

/// Returns `None` if a node that should close sockets does not respond.
async fn send_share(node: &Node, to: &NodeName, share: RebalanceShare) -> Option<u64> {
    let peers = node.homes.peers();
    if *to == peers.this().node {
        return Some(accept_share(node, share));
    }
    match peers.request(to, &share, Duration::from_millis(REPORT_DEADLINE_MS)).await {
        Ok(moving) => Some(moving),
        Err(_) => (share.per_tick == 0).then_some(0),
    }
}

impl PeerRequest for RebalanceShare {
    /// How many sockets the node has yet to close.
    type Reply = u64;
    type Server = Node;

    async fn serve(self, node: &Node, _: &NodeInstance) -> Option<u64> {
        Some(accept_share(node, self))
    }
}

/// Starts this node's part, unless it is running. Returns how many sockets it has yet to close.
fn accept_share(node: &Node, share: RebalanceShare) -> u64 {
    let mut surplus = node.surplus.lock();
    let sockets = if share.per_tick > 0 { node.registry.client_sockets() } else { Vec::new() };
    surplus.begin(share, sockets, nodes_up(node), node.clock.monotonic_ms());
    if surplus.remaining() > 0 {
        surplus.postpone(|number| node.registry.session(number).is_none());
        tracing::info!(connections = surplus.remaining(), "rebalancing; moving clients to other nodes");
    }
    surplus.remaining() as u64
}

fn nodes_up(node: &Node) -> usize {
    node.homes.peers().placement().members.values().filter(|member| member.state == MemberState::Up).count()
}

/// Closes the next sockets, or gives up if their clients might be unable to resume.
pub(crate) fn tick(node: &Arc<Node>) {
    let Some(mut surplus) = node.surplus.try_lock().filter(|surplus| surplus.remaining() > 0) else { return };
    let is_degraded = nodes_up(node) < surplus.nodes_up() || !*node.homes.peers().links().reaches_majority().borrow();
    let causes = [
        (is_degraded, "the cluster is degraded"),
        (is_overloaded(node), "the cluster is overloaded"),
        (surplus.moved.have_failed(), "moved clients did not resume: check that they can connect to every node"),
    ];
    if let Some((_, cause)) = causes.into_iter().find(|(applies, _)| *applies) {
        tracing::warn!(
            remaining = surplus.remaining(),
            "stopped rebalancing because {cause}; run `rollcall rebalance` again later"
        );
        return surplus.end();
    }
    // The batches already spread the reconnects, so clients need not wait long.
    let after_ms = || rand::random_range(0..TICK_MS);
    let closed_at_ms = node.clock.monotonic_ms();
    for number in surplus.next_batch(node.registry.count(), closed_at_ms) {
        if let Some(outbox) = node.registry.outbox(number) {
            if let Some(held) = node.registry.session(number).filter(|_| surplus.remaining() > 0) {
                let user = outbox.viewer().user.clone();
                surplus.moved.awaited.insert(number, MovedSession { user, held, closed_at_ms });
            }
            outbox.goodbye(GoodbyeReason::Drain, after_ms());
        }
    }
    if surplus.remaining() == 0 {
        tracing::info!("finished rebalancing");
    } else if surplus.check.as_ref().is_none_or(|check| check.is_finished()) {
        surplus.check = Some(spawn_boxed(check_resumes(node.clone(), surplus.moved.awaited.clone())));
    }
}

/// Asks the homes which of the `awaited` sessions have a new connection.
async fn check_resumes(node: Arc<Node>, awaited: BTreeMap<u64, MovedSession>) {
    // A session that has ended counts as superseded too, and only such a one does so for the highest attachment.
    let highest = Vec::from_iter(awaited.values().map(|it| HeldSession { attachment: u32::MAX, ..it.held.clone() }));
    let mut queries = Vec::new();
    for ((number, moved), highest) in awaited.iter().zip(&highest) {
        queries.extend([((*number, false), &moved.user, &moved.held), ((*number, true), &moved.user, highest)]);
    }
    let superseded = BTreeSet::from_iter(fence::superseded(&node.homes, queries).await);
    let resumed = superseded.iter().map(|(number, _)| *number).filter(|number| !superseded.contains(&(*number, true)));
    node.surplus.lock().moved.update(resumed, node.clock.monotonic_ms());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn per_second(sockets: &[u64]) -> Vec<u64> {
        let counts = sockets.iter().zip(1..).map(|(count, n)| (NodeName::new(&format!("n{n}")).unwrap(), *count));
        shares(&counts.collect(), u64::MAX).map(|(_, share)| share.per_tick * 1_000 / TICK_MS).collect()
    }

    #[test]
    fn the_nodes_share_one_pace() {
        assert_eq!(per_second(&[9_000, 0, 0]), [500, 0, 0]);
        assert_eq!(per_second(&[5_400, 3_600, 0]), [400, 100, 0]);
    }

    #[test]
    fn nodes_near_the_mean_keep_their_sockets() {
        assert_eq!(per_second(&[111, 110, 79]), [500, 0, 0]);
        for even in [&[][..], &[7], &[0, 0, 0], &[1, 0, 0], &[2, 2, 1]] {
            assert_eq!(per_second(even), vec![0; even.len()], "{even:?}");
        }
    }
}
