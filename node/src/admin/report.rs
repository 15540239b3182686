//! What a node reports about itself, for the status of the whole cluster and for metrics.

use super::{
    node_details::{self, NodeDetails},
    open_files, replica_lag,
    reporter::Reporter,
};
use crate::{
    edge::node::Node,
    home::{
        RoomCounts,
        raft_group::{self, Proposals},
    },
    wire::peer::PeerRequest,
};
use futures::future::{OptionFuture, join, join_all};
use rollcall_api::{
    stats::{NodeStats, SnapshotStats},
    warnings::{Warning, WarningCode},
    wire::GracePause,
};
use rollcall_cluster::{Role, SnapshotCounts};
use rollcall_presence::{NodeInstance, NodeName, PartitionId, Placement, message_codec};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// Requests the parts of a node's report that are set, and `free_sockets`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Report {
    /// Its load and its partitions. For that, it confirms each of its leases.
    pub partitions: bool,
    pub warnings: bool,
    /// For these, it measures its data directory.
    pub details: bool,
}
message_codec!(Report { partitions, warnings, details });

/// What a node reports about itself. The parts that were not requested are empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeReport {
    /// How long it has run.
    pub uptime_s: u64,
    /// Sessions of the users that it is the home of.
    pub sessions: u64,
    pub connections: u64,
    pub user_actors: u64,
    /// How many partitions it is the home of.
    pub partitions_led: u32,
    /// How many partitions it has a replica of.
    pub partitions_held: u32,
    /// Its resident memory.
    pub rss_bytes: Option<u64>,
    /// The partitions that it is the home of.
    pub led: Vec<LeaderReport>,
    /// The last entry applied by each of its replicas.
    pub applied: Vec<(PartitionId, u64)>,
    /// How many more sockets it accepts.
    pub free_sockets: u64,
    pub warnings: Vec<ReportedWarning>,
    pub details: Option<NodeDetails>,
}
message_codec!(NodeReport {
    uptime_s,
    sessions,
    connections,
    user_actors,
    partitions_led,
    partitions_held,
    rss_bytes,
    led,
    applied,
    free_sockets,
    warnings,
    details
});

/// A partition, as its home reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderReport {
    /// The partition.
    pub id: PartitionId,
    pub term: u64,
    /// The last committed entry.
    pub committed: Option<u64>,
    /// How many users it has.
    pub users: u64,
    /// How many of them have a live session.
    pub online: u64,
    /// The members of the group, each with the last entry that is known to be on its disk.
    pub matched: Vec<(NodeName, Option<u64>)>,
}
message_codec!(LeaderReport { id, term, committed, users, online, matched });

/// A warning of a node, with the fields that it has in the cluster status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedWarning {
    /// The kind of warning.
    pub code: String,
    /// What is wrong and what to do.
    pub detail: String,
    /// The affected nodes.
    pub nodes: Vec<NodeName>,
}
message_codec!(ReportedWarning { code, detail, nodes });

impl PeerRequest for Report {
    type Reply = NodeReport;
    type Server = Reporter;

    async fn serve(self, reporter: &Reporter, _: &NodeInstance) -> Option<NodeReport> {
        let node = &*reporter.node;
        // Together, because each may wait for half of the deadline: for a quorum, and for a disk that hangs.
        let partitions = OptionFuture::from(self.partitions.then(|| of(node, reporter.started)));
        let details = OptionFuture::from(self.details.then(|| node_details::of(node, reporter.sources.get())));
        let (partitions, details) = join(partitions, details).await;
        Some(NodeReport {
            free_sockets: node.registry.free_sockets() as u64,
            warnings: if self.warnings { warnings(node) } else { Vec::new() },
            details,
            ..partitions.unwrap_or_default()
        })
    }
}

/// Whether any live node that responds in time has this warning.
pub(super) async fn any_node_warns(reporter: &Reporter, code: WarningCode) -> bool {
    let reports = reporter.collect(Report { warnings: true, ..Report::default() }).await;
    reports.values().flat_map(|report| &report.warnings).any(|warning| warning.code == code.name())
}

/// The reports of several nodes.
pub(crate) type Reports = BTreeMap<NodeName, NodeReport>;

/// The report of `node`, which has run since `started`. It counts a partition as led only if its lease was confirmed just now.
async fn of(node: &Node, started: Instant) -> NodeReport {
    let mut report = NodeReport {
        uptime_s: started.elapsed().as_secs(),
        connections: node.registry.count() as u64,
        rss_bytes: resident_bytes(),
        ..NodeReport::default()
    };
    let homes = node.homes.partitions();
    let confirmed = join_all(homes.iter().map(|home| home.confirm_lease())).await;
    for (home, confirmed) in homes.iter().zip(confirmed) {
        report.user_actors += home.live_users();
        let Some(status) = home.group().status() else { continue };
        report.partitions_held += 1;
        if let Some(applied) = status.applied {
            report.applied.push((status.id, applied));
        }
        // While other partitions confirmed their leases, this one may have entered the term of another leader.
        if confirmed.is_ok() && matches!(home.role(), Role::Leader { term } if status.term <= term) {
            report.partitions_led += 1;
            report.sessions += home.group().read(|view| view.ledger().sessions).unwrap_or_default();
            report.led.push(LeaderReport {
                id: status.id,
                term: status.term,
                committed: status.committed,
                users: status.users,
                online: status.online,
                matched: status.replicas.into_iter().map(|replica| (replica.node, replica.matched)).collect(),
            });
        }
    }
    report
}

/// The current warnings of `node`, for another node.
fn warnings(node: &Node) -> Vec<ReportedWarning> {
    let warnings = node.warnings.list(&node.registry.instance().node).into_iter();
    warnings.map(|Warning { code, detail, nodes }| ReportedWarning { code, detail, nodes }).collect()
}

/// The metrics of `node`. Leaders are counted from `reports`, as in the cluster status. The cost does not depend on the number
/// of connections.
pub(crate) async fn all_stats(node: &Node, started: Instant, reports: &Reports) -> NodeStats {
    let rooms: Vec<RoomCounts> = join_all(node.homes.partitions().iter().map(|home| home.room_counts())).await;
    let peers = node.homes.peers();
    let placement = peers.placement();
    let others = || placement.members.keys().filter(|name| **name != peers.this().node);
    let led_here = reports.get(&peers.this().node).map_or(&[][..], |report| &report.led);
    let led: BTreeSet<PartitionId> = reports.values().flat_map(|report| &report.led).map(|led| led.id).collect();
    let replication = peers.links().replication_stats();
    let snapshots = |SnapshotCounts { completed, failed, bytes }| SnapshotStats { completed, failed, bytes };
    let in_grace = join_all(node.homes.partitions().iter().map(|home| home.sessions_in_grace())).await;
    let streams: Vec<u64> = node.gateways.reports().iter().map(|gateway| gateway.streams).collect();
    let (admission_waiting, admission_rejections) = node.gate.counts();
    let health = peers.links().health();
    let own_health = health.nodes.get(&peers.this().node).copied().unwrap_or_default();
    NodeStats {
        sessions_in_grace: in_grace.iter().sum::<usize>() as u64,
        grace_pause_ms: grace_pause(node).map_or(0, |pause| pause.remaining_ms),
        is_overloaded: node.gate.is_overloaded(),
        gateways: streams.len() as u64,
        gateway_streams: streams.iter().sum(),
        admission_waiting,
        admission_rejections,
        admission_isolated_partitions: node.gate.isolated_partitions(),
        partitions_led: led_here.len() as u64,
        partitions_under_replicated: led_here.iter().filter(|led| is_under_replicated(&placement, led.id)).count()
            as u64,
        partitions_leaderless: node.homes.partitions().len().saturating_sub(led.len()) as u64,
        warnings: node.warnings.list(&peers.this().node),
        last_backup_at: peers.links().event_summary().last_backup_at,
        peers: others().count() as u64,
        peers_up: others().filter(|name| peers.links().reaches(name)).count() as u64,
        open_files_max: Some(open_files::current_limit()),
        delivery_durations: node.registry.latency.histogram.counts(),
        commit_durations: raft_group::COMMIT_LATENCY.counts(),
        watches: node.registry.subjects().watcher_count(),
        rooms: rooms.iter().map(|counts| counts.rooms).sum(),
        room_members: rooms.iter().map(|counts| counts.members).sum(),
        resyncs: node.sync.full_announcements(),
        resumed_announcements: node.sync.resumed_announcements(),
        feed_scans: node.homes.partitions().iter().map(|home| home.change_feed.full_scans()).sum(),
        guests_deleted: node.homes.partitions().iter().map(|home| home.guests_deleted()).sum(),
        snapshots_sent: snapshots(replication.sent),
        snapshots_received: snapshots(replication.received),
        replica_lag: replica_lag::stats(peers),
        peer_rtt: health.round_trips,
        sync_p99: own_health.sync_p99,
        is_slow: own_health.slowness.is_some(),
        retained_log_bytes: replication.retained_log_bytes,
        unerased_age_s: replication
            .unerased_since
            .map_or(0, |since| node.clock.unix_ms().saturating_sub(since).div_ceil(1_000)),
        checkpoint_waits: replication.checkpoint_waits,
        checkpoint_wait_time: replication.checkpoint_wait_time,
        resident_bytes: replication.resident.bytes,
        resident_limit_bytes: replication.resident.limit_bytes,
        memory_bytes: peers.links().memory().bytes,
        memory_limit_bytes: peers.links().memory().limit_bytes,
        resident_users: replication.resident.users,
        loading_replicas: replication.resident.loading_replicas,
        evictions: replication.resident.evictions,
        state_disk_reads: replication.resident.disk_reads,
        ..stats(node, started)
    }
}

/// The pause of grace periods that lasts longest.
pub(crate) fn grace_pause(node: &Node) -> Option<GracePause> {
    let left = node.grace.remaining(node.clock.monotonic_ms());
    let all = [(left.start, "start"), (left.outage, "majority_lost"), (left.overload, "overload")];
    let (remaining_ms, cause) = all.into_iter().max().filter(|(ms, _)| *ms > 0)?;
    Some(GracePause { cause: cause.into(), remaining_ms })
}

/// The statistics that are cheap to collect.
pub(crate) fn stats(node: &Node, started: Instant) -> NodeStats {
    let peers = node.homes.peers();
    // A leader without a majority keeps its role until it learns of a newer term.
    let reaches_majority = *peers.links().reaches_majority().borrow();
    let mut stats = NodeStats {
        node: node.registry.instance().node.to_string(),
        uptime_s: started.elapsed().as_secs(),
        rss_bytes: resident_bytes(),
        ..NodeStats::default()
    };
    for home in node.homes.partitions() {
        stats.user_actors += home.live_users();
        let Proposals { proposed, committed } = home.group().proposals();
        stats.proposals += proposed;
        stats.commits += committed;
        let Ok(ledger) = home.group().read(|view| view.ledger()) else { continue };
        stats.partitions_held += 1;
        if reaches_majority && matches!(home.role(), Role::Leader { .. }) && !home.is_suspended() {
            stats.sessions += ledger.sessions;
            stats.online += ledger.online;
            stats.users += home.users_by_status();
        }
    }
    stats
}

/// Whether a partition has fewer voters on live nodes than it should. Nodes that are down do not lower that number.
fn is_under_replicated(placement: &Placement, partition: PartitionId) -> bool {
    let wanted = placement.voters_among(placement.members.len());
    let is_live = |node: &NodeName| placement.members.get(node).is_some_and(|member| !member.is_down());
    let voters = placement.assignment(partition).map(|at| at.voters.iter().filter(|node| is_live(node)).count());
    voters.is_some_and(|live| live < wanted)
}

/// Resident memory of this process, bytes.
fn resident_bytes() -> Option<u64> {
    parse_resident(&std::fs::read_to_string("/proc/self/statm").ok()?, rustix::param::page_size())
}

/// The second field of `statm` counts pages. They have 16 or 64 KiB on many ARM servers.
fn parse_resident(statm: &str, page_bytes: usize) -> Option<u64> {
    let pages: u64 = statm.split_ascii_whitespace().nth(1)?.parse().ok()?;
    Some(pages * page_bytes as u64)
}

#[cfg(test)]
mod tests {
    #[test]
    fn resident_memory_is_counted_in_the_pages_of_the_system() {
        assert_eq!(super::parse_resident("900 16 4 1 0 70 0\n", 65_536), Some(1 << 20));
    }
}
