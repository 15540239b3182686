//! The status of the whole cluster for an operator, as far as this node can confirm it.
//!
//! Members and moves come from the committed placement. Everything else comes from the reports of the live nodes: what no node reported
//! in time is `null`. A partition has a leader only if that node has just confirmed its lease.

use super::{
    disk_space::{self, DiskUsage},
    node_details::ClusterDetails,
    open_files, replica_lag,
    report::{self, LeaderReport, Report, ReportedWarning, Reports},
    reporter::Reporter,
};
use crate::{edge::node::Node, routing::homes::Homes, wire::gateway_report::GatewayReport};
use futures::future::join3;
use rollcall_api::{
    release,
    stats::NodeStats,
    warnings::{Warning, WarningCode},
    wire::{ClusterStatus, GatewayStatus, Located, MoveStatus, NodeState, NodeStatus, PartitionStatus, RingStatus},
};
use rollcall_cluster::Role;
use rollcall_presence::{IncomingReplica, Member, MemberState, NodeName, PartitionId, Placement, UserId};
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Mutex;

/// How long the status waits for a leadership transfer: a few round trips to a distant node.
const TRANSFER_WAIT: Duration = Duration::from_secs(1);

/// Builds the responses for an operator.
pub struct ClusterView {
    cluster_id: String,
    http: String,
    peer: String,
    data_dir: Option<PathBuf>,
    pub(crate) reporter: Arc<Reporter>,
    /// The reports for the latest request of `/metrics`, and when they were requested.
    scraped: Mutex<Option<(Instant, Reports)>>,
    /// The log index that each replica must reach to have caught up. `None` once all have.
    catch_up: Mutex<Option<BTreeMap<PartitionId, u64>>>,
}

impl ClusterView {
    /// The view of a node that listens for clients on `http` and for other nodes on `peer`.
    #[must_use]
    pub fn new(reporter: Arc<Reporter>, cluster_id: String, http: String, peer: String) -> Self {
        Self {
            cluster_id,
            http,
            peer,
            data_dir: None,
            reporter,
            scraped: Mutex::default(),
            catch_up: Mutex::new(Some(BTreeMap::new())),
        }
    }

    /// The view of a node that keeps its data in `directory`.
    #[must_use]
    pub fn with_data_dir(self, directory: PathBuf) -> Self {
        Self { data_dir: Some(directory), ..self }
    }

    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The partition of a user and its nodes. There is no leader in the response while this node cannot confirm its own lease, or cannot
    /// reach a majority.
    pub(crate) async fn locate(&self, node: &Node, user: &UserId) -> Located {
        let partition = node.homes.partition_of(user);
        let home = node.homes.partition(partition);
        let leader = match home.map(|home| (home, home.role())) {
            Some((home, Role::Leader { .. })) => {
                home.confirm_lease().await.ok().map(|()| node.registry.instance().node.clone())
            }
            Some((_, Role::Follower { leader })) => {
                leader.filter(|_| *node.homes.peers().links().reaches_majority().borrow())
            }
            None => None,
        };
        let replicas = replicas(&node.homes, &node.homes.peers().placement(), partition, None);
        Located { user: user.clone(), partition, leader, replicas }
    }

    /// The statistics of this node for its metrics.
    pub(crate) async fn stats(&self, node: &Node) -> NodeStats {
        let usage = disk_space::usage(self.data_dir.clone());
        let (usage, open_files, reports) = join3(usage, open_files::count(), self.shared_reports()).await;
        let DiskUsage { store_bytes, database_bytes, disk } = usage;
        let stats = report::all_stats(node, self.reporter.started, &reports).await;
        NodeStats {
            store_bytes,
            database_bytes,
            disk,
            open_files,
            frames_sent: self.reporter.batches_sent.lock().clone(),
            ..stats
        }
    }

    /// Reports that are newer than this call. Concurrent scrapes share one set of requests to the peers.
    async fn shared_reports(&self) -> Reports {
        let called_at = Instant::now();
        let mut scraped = self.scraped.lock().await;
        match &*scraped {
            Some((requested_at, reports)) if *requested_at > called_at => reports.clone(),
            _ => scraped.insert((Instant::now(), self.reports().await)).1.clone(),
        }
    }

    /// Whether every replica of this node has once applied what its leader had committed when this node asked.
    pub(crate) async fn has_caught_up(&self, node: &Node) -> bool {
        if self.catch_up.lock().await.is_none() {
            return true;
        }
        let (reports, mut state) = (self.shared_reports().await, self.catch_up.lock().await);
        let Some(targets) = &mut *state else { return true };
        let (placement, this) = (node.homes.peers().placement(), &node.homes.peers().this().node);
        let assigned = node
            .homes
            .partitions()
            .iter()
            .filter(|home| placement.replicas_of(home.id()).any(|replica| replica == this));
        let behind = assigned.filter(|home| {
            // The target stays, because under load a follower is always a few entries behind.
            if let Some(committed) = led(&reports, home.id()).and_then(|(_, report)| report.committed) {
                targets.entry(home.id()).or_insert(committed);
            }
            targets
                .get(&home.id())
                .is_none_or(|target| home.group().status().and_then(|status| status.applied) < Some(*target))
        });
        if behind.count() == 0 {
            *state = None;
        }
        state.is_none()
    }

    /// A number that distinguishes this cluster from others.
    pub(crate) fn cluster_hash(&self) -> u64 {
        let hash = Sha256::digest(self.cluster_id.as_bytes());
        hash.iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// The status of the whole cluster.
    pub(crate) async fn status(&self, node: &Node) -> ClusterStatus {
        let homes = &node.homes;
        let placement = homes.peers().placement();
        let has_placement_leader = homes.peers().links().has_placement_leader();
        let mut reports = self.reports_after_transfers(homes).await;
        let details = reports.iter_mut().filter_map(|(name, report)| Some((name.clone(), report.details.take()?)));
        let details = ClusterDetails(details.collect());
        let mut warnings = merged_warnings(&reports, &details);
        let nodes = self.nodes(node, &placement, has_placement_leader, &reports, &details);
        // Without a quorum, a dead node cannot be declared so. Its replicas are missing, not catching up.
        for unknown in nodes.iter().filter(|node| node.state == NodeState::Unknown) {
            replica_lag::drop_warning(&mut warnings, &unknown.name);
        }
        let partitions: Vec<PartitionStatus> =
            homes.partitions().iter().map(|home| partition_status(homes, &placement, home.id(), &reports)).collect();
        let up = nodes.iter().filter(|n| !matches!(n.state, NodeState::Unreachable | NodeState::Unknown)).count();
        let replication = if placement.is_bootstrapped() { placement.voters_wanted() } else { 1 };
        let moves = placement.incoming().filter_map(|incoming| move_status(incoming, &reports)).collect();
        ClusterStatus {
            cluster_id: self.cluster_id.clone(),
            last_backup_at: homes.peers().links().event_summary().last_backup_at,
            version: release::current().version.into(),
            protocol: homes.peers().protocol_version(),
            healthy: has_placement_leader && partitions.iter().all(|p| p.healthy),
            nodes_up: if has_placement_leader { u32::try_from(up).ok() } else { None },
            nodes_total: u32::try_from(placement.members.len().max(1)).unwrap_or(u32::MAX),
            ring: RingStatus {
                partitions: u16::try_from(partitions.len()).unwrap_or(u16::MAX),
                replication: u8::try_from(replication).unwrap_or(u8::MAX),
                epoch: placement.epoch.max(1),
            },
            nodes,
            partitions,
            moves,
            grace_pause: report::grace_pause(node),
            webhooks: details.webhooks(),
            warnings,
        }
    }

    fn nodes(
        &self,
        node: &Node,
        placement: &Placement,
        has_placement_leader: bool,
        reports: &Reports,
        details: &ClusterDetails,
    ) -> Vec<NodeStatus> {
        let this = &node.registry.instance().node;
        let is_removed = node.homes.peers().links().is_removed() && !placement.members.contains_key(this);
        let events = node.homes.peers().links().event_summary();
        let health = node.homes.peers().links().health();
        let status = |name: &NodeName, member: Option<&Member>| {
            let report = reports.get(name);
            let state = match member {
                Some(member) => state(member, has_placement_leader, report.is_some()),
                None if is_removed => NodeState::Removed,
                None => NodeState::Up, // a cluster of one node
            };
            // Leaders do not measure a node that was declared dead.
            let is_measured = report.is_some() && member.is_none_or(|member| !member.is_down());
            let leaders = reports.iter().filter(|(_, report)| report.partitions_led > 0).map(|(name, _)| name);
            let lag = details.replica_lag(name, leaders).filter(|_| is_measured);
            let is_missing = matches!(state, NodeState::Unreachable | NodeState::Unknown);
            let own = name == this;
            let health = health.nodes.get(name).filter(|_| report.is_some());
            let member_field = |of: fn(&Member) -> &String, own_value: &str| {
                if own { Some(own_value.to_owned()) } else { member.map(|member| of(member).clone()) }
            };
            let release = member.filter(|_| !own).map_or(release::current(), Member::release);
            NodeStatus {
                name: name.clone(),
                zone: placement.zones.get(name).cloned(),
                state,
                down_since: events.down_since.get(name).copied().filter(|_| is_missing),
                http: member_field(|m| &m.http, &self.http),
                peer: member_field(|m| &m.peer, &self.peer),
                version: Some(release.version.into()),
                build: release.commit.map(Into::into),
                protocol: release.protocol,
                uptime_s: report.map(|r| r.uptime_s),
                sessions: report.map(|r| r.sessions),
                connections: report.map(|r| r.connections),
                gateways: details.get(name).map(|d| gateway_statuses(&d.gateways)),
                user_actors: report.map(|r| r.user_actors),
                partitions_led: report.map(|r| r.partitions_led),
                partitions_held: report.map(|r| r.partitions_held),
                rss_bytes: report.and_then(|r| r.rss_bytes),
                store_bytes: details.get(name).and_then(|d| d.store_bytes),
                disk_available_bytes: details.get(name).and_then(|d| d.disk_available_bytes),
                disk_size_bytes: details.get(name).and_then(|d| d.disk_size_bytes),
                unerased_since: details.get(name).and_then(|d| d.unerased_since),
                replica_lag_ms: lag.map(|lag| lag.behind_ms),
                replica_lag_entries: lag.map(|lag| lag.entries),
                peer_rtt_ms: health.and_then(|health| health.peer_rtt).map(ceil_ms),
                sync_p99_ms: health.and_then(|health| health.sync_p99).map(ceil_ms),
            }
        };
        if placement.members.is_empty() {
            return vec![status(this, None)];
        }
        let removed = is_removed.then(|| status(this, None));
        placement.members.iter().map(|(name, member)| status(name, Some(member))).chain(removed).collect()
    }

    /// The reports without warnings and details.
    async fn reports(&self) -> Reports {
        self.reporter.collect(Report { partitions: true, ..Report::default() }).await
    }

    /// The full reports. During a leadership transfer, neither node reports that it leads. So if all members respond but a partition has
    /// no leader, this asks again before the cluster is called unhealthy.
    async fn reports_after_transfers(&self, homes: &Homes) -> Reports {
        let (began, members) = (tokio::time::Instant::now(), homes.peers().placement().members.len());
        let mut reports = self.reporter.collect(Report { partitions: true, warnings: true, details: true }).await;
        while reports.len() == members
            && began.elapsed() < TRANSFER_WAIT
            && homes.partitions().iter().any(|home| led(&reports, home.id()).is_none())
        {
            tokio::time::sleep(TRANSFER_WAIT / 10).await;
            for (node, mut later) in self.reports().await {
                later.led.retain(|partition| led(&reports, partition.id).is_none());
                reports.entry(node).and_modify(|report| report.led.append(&mut later.led));
            }
        }
        reports
    }
}

fn merged_warnings(reports: &Reports, details: &ClusterDetails) -> Vec<Warning> {
    let reported = reports.values().flat_map(|report| &report.warnings).cloned();
    let warnings = reported
        .filter(|warning| warning.code != WarningCode::ReplicaLagging.name())
        .map(|ReportedWarning { code, detail, nodes }| Warning { code, detail, nodes });
    let lagging = details.0.values().flat_map(|details| &details.lagging).cloned();
    Warning::merge(warnings.chain(replica_lag::warnings(lagging)))
}

fn ceil_ms(time: Duration) -> u64 {
    u64::try_from(time.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX)
}

fn gateway_statuses(reports: &[GatewayReport]) -> Vec<GatewayStatus> {
    let status = |GatewayReport { name, streams, since }| GatewayStatus { name, streams, since };
    let mut gateways: Vec<_> = reports.iter().cloned().map(status).collect();
    gateways.sort();
    gateways
}

/// The state of a member, as this node sees it.
fn state(member: &Member, has_placement_leader: bool, reported: bool) -> NodeState {
    if !has_placement_leader && !reported {
        return NodeState::Unknown; // its last known state may be long outdated
    }
    match member.state {
        MemberState::Down(_) => NodeState::Unreachable,
        _ if !reported => NodeState::Unreachable,
        MemberState::Joining => NodeState::Joining,
        MemberState::Up => NodeState::Up,
        MemberState::Draining => NodeState::Draining,
        MemberState::Drained => NodeState::Drained,
        MemberState::Removing => NodeState::Removed,
    }
}

/// The leader of a partition, with its report. If two nodes claim to lead, the one with the newer term counts.
fn led(reports: &Reports, partition: PartitionId) -> Option<(&NodeName, &LeaderReport)> {
    let all = reports.iter().flat_map(|(node, report)| report.led.iter().map(move |led| (node, led)));
    all.filter(|(_, led)| led.id == partition).max_by_key(|(_, led)| led.term)
}

/// The nodes with replicas of a partition: as its leader reports them, else as the placement has them, else as the local replica knows
/// them.
fn replicas(homes: &Homes, placement: &Placement, partition: PartitionId, led: Option<&LeaderReport>) -> Vec<NodeName> {
    if let Some(led) = led {
        return led.matched.iter().map(|(node, _)| node.clone()).collect();
    }
    let placed: Vec<NodeName> = placement.replicas_of(partition).cloned().collect();
    if !placed.is_empty() {
        return placed;
    }
    let report = homes.partition(partition).and_then(|home| home.group().status());
    report.into_iter().flat_map(|report| report.replicas).map(|replica| replica.node).collect()
}

fn partition_status(homes: &Homes, placement: &Placement, id: PartitionId, reports: &Reports) -> PartitionStatus {
    let leads = led(reports, id);
    let (leader, report) = (leads.map(|(node, _)| node.clone()), leads.map(|(_, report)| report));
    let replicas = replicas(homes, placement, id, report);
    let applied_at = |node: &NodeName| {
        let applied = &reports.get(node)?.applied;
        applied.iter().find(|(of, _)| *of == id).map(|(_, index)| *index)
    };
    PartitionStatus {
        id,
        healthy: leader.is_some(),
        leader,
        term: report.map(|r| r.term),
        applied: replicas.iter().map(|node| (node.to_string(), applied_at(node))).collect(),
        replicas,
        committed: report.and_then(|r| r.committed),
        users: report.map(|r| r.users),
        online: report.map(|r| r.online),
    }
}

/// A replica that is being moved, with the share of the log that it has received according to the leader.
fn move_status(incoming: IncomingReplica, reports: &Reports) -> Option<MoveStatus> {
    let IncomingReplica { partition, from, to } = incoming;
    let report = led(reports, partition).map(|(_, report)| report);
    let matched = report.and_then(|r| r.matched.iter().find(|(node, _)| *node == to)).and_then(|(_, matched)| *matched);
    let committed = report.and_then(|r| r.committed).unwrap_or_default();
    let percent = matched.map_or(0, |matched| (matched.min(committed) * 100).checked_div(committed).unwrap_or(100));
    let state = match percent {
        0 => "waiting",
        100 => "joining",
        _ => "catching_up",
    };
    let done_percent = u8::try_from(percent).unwrap_or(100);
    Some(MoveStatus { partition, from: from?, to, state: state.into(), done_percent })
}
