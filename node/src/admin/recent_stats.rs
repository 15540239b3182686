//! Fills and serves the history of statistics: takes a point of this node every five seconds, and collects those of the other nodes.
//!
//! All nodes take their points at multiples of five seconds on the cluster's clock, so that points with the same time can be summed.

use super::{
    report,
    reporter::Reporter,
    stats_history::{HistoryPoint, HistoryRequest, PointsByNode, SAMPLE_INTERVAL_MS, WINDOW_MS},
};
use crate::{base::limits::REPORT_DEADLINE_MS, home::raft_group::COMMIT_LATENCY, wire::peer::PeerRequest};
use futures::StreamExt;
use rollcall_api::{
    LatencyCounts,
    wire::{ClusterFigures, FigurePoint, NodeFigures, StatusCounts},
};
use rollcall_cluster::aligned_sleep;
use rollcall_presence::{NodeInstance, NodeName, UnixMs};
use std::{
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How late a point may be taken, ms. A node that was paused for longer may not know yet that others have taken over its partitions, and
/// their users would be counted twice.
const LATE_MAX_MS: u64 = 1_000;
/// The age at which a point is served, ms. Those of the other nodes have arrived by then, so the latest sum is complete.
const SETTLED_MS: u64 = LATE_MAX_MS + REPORT_DEADLINE_MS;

/// What counters showed when the last point was taken.
struct CounterValues {
    changes: u64,
    deliveries: u64,
    commits: LatencyCounts,
    cpu_ms: Option<u64>,
    taken_at: Instant,
}

/// Takes and collects points, for as long as the node runs.
pub(crate) async fn run(reporter: Arc<Reporter>) {
    let node = &reporter.node;
    let commits = LatencyCounts::default();
    let mut before = CounterValues { changes: 0, deliveries: 0, commits, cpu_ms: cpu_ms(), taken_at: Instant::now() };
    loop {
        aligned_sleep(Duration::from_millis(LATE_MAX_MS)).await;
        collect(&reporter, |_| true).await;
        let now = node.clock.unix_ms();
        let due = (now + 1).next_multiple_of(SAMPLE_INTERVAL_MS);
        sleep(Duration::from_millis(due - now)).await;
        if node.clock.unix_ms().abs_diff(due) <= LATE_MAX_MS
            && let Some(point) = take_point(&reporter, due, &mut before)
        {
            reporter.history.merge([(node.homes.peers().this().node.clone(), vec![point])].into(), due);
        }
    }
}

fn take_point(reporter: &Reporter, at: UnixMs, before: &mut CounterValues) -> Option<HistoryPoint> {
    let node = &reporter.node;
    // The home of a partition handles data that breaks a read. It must not stop the node here.
    let stats = std::panic::catch_unwind(AssertUnwindSafe(|| report::stats(node, before.taken_at))).ok()?;
    let (changes, deliveries) = (stats.commits, node.registry.delivered.presences());
    let now = CounterValues {
        changes,
        deliveries,
        commits: COMMIT_LATENCY.counts(),
        cpu_ms: cpu_ms(),
        taken_at: Instant::now(),
    };
    let took_ms = u64::try_from(before.taken_at.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
    let commits = now.commits.since(&before.commits);
    let busy_ms = now.cpu_ms.zip(before.cpu_ms).map(|(now, before)| now.saturating_sub(before));
    let (changes, deliveries) =
        (now.changes.saturating_sub(before.changes), now.deliveries.saturating_sub(before.deliveries));
    *before = now;
    let requests = reporter.sources.get().map(|sources| sources.requests.take());
    Some(HistoryPoint {
        at,
        changes,
        deliveries,
        connections: node.registry.count() as u64,
        sessions: stats.sessions,
        commit_p50_us: commits.percentile_us(50),
        commit_p99_us: commits.percentile_us(99),
        cpu_permille: busy_ms.map(|busy_ms| busy_ms * 1_000 / took_ms),
        rss_bytes: stats.rss_bytes,
        online: stats.online,
        requests: requests.map(|stats| stats.requests),
        errors: requests.map(|stats| stats.errors),
        request_p99_us: requests.and_then(|stats| stats.p99_us),
        by_status: [stats.users.online, stats.users.away, stats.users.dnd],
    })
}

impl PeerRequest for HistoryRequest {
    type Reply = PointsByNode;
    type Server = Reporter;

    async fn serve(self, reporter: &Reporter, _: &NodeInstance) -> Option<PointsByNode> {
        Some(reporter.history.respond(&reporter.node.homes.peers().this().node, self))
    }
}

/// Adds the points of the reachable members that are `wanted` and respond in time.
async fn collect(reporter: &Reporter, wanted: impl Fn(&NodeName) -> bool) {
    let node = &reporter.node;
    let peers = node.homes.peers();
    let placement = peers.placement();
    let others = placement.members.keys().filter(|name| **name != peers.this().node && peers.links().reaches(name));
    let (history, now) = (&reporter.history, node.clock.unix_ms());
    let request = |name: &NodeName| (name.clone(), history.request_for(name, now));
    let mut replies = peers.request_reports(others.filter(|name| wanted(name)).map(request));
    while let Some((peer, points)) = replies.next().await {
        history.merge(points, node.clock.unix_ms());
        history.set_collected(&peer, now);
    }
}

/// The last 15 minutes of all members, and of former members that have points in that time. This waits for other nodes only until it has
/// their history, just after a start.
pub(crate) async fn of_cluster(reporter: &Reporter) -> ClusterFigures {
    let node = &reporter.node;
    collect(reporter, |peer| !reporter.history.has_collected(peer)).await;
    let (peers, until) = (node.homes.peers(), node.clock.unix_ms().saturating_sub(SETTLED_MS));
    let mut nodes = reporter.history.between(until.saturating_sub(WINDOW_MS), until, None);
    for name in peers.placement().members.keys().chain([&peers.this().node]) {
        nodes.entry(name.clone()).or_default();
    }
    let nodes =
        nodes.into_iter().map(|(name, points)| NodeFigures { name, points: points.iter().map(to_wire).collect() });
    ClusterFigures { every_ms: SAMPLE_INTERVAL_MS, nodes: nodes.collect() }
}

fn to_wire(point: &HistoryPoint) -> FigurePoint {
    let ms = |us: Option<u64>| us.map(|us| us as f64 / 1_000.0);
    let [online, away, dnd] = point.by_status;
    FigurePoint {
        at: point.at,
        changes: point.changes,
        deliveries: point.deliveries,
        connections: point.connections,
        sessions: point.sessions,
        commit_p50_ms: ms(point.commit_p50_us),
        commit_p99_ms: ms(point.commit_p99_us),
        cpu_percent: point.cpu_permille.map(|permille| permille as f64 / 10.0),
        rss_bytes: point.rss_bytes,
        online: Some(point.online),
        requests: point.requests,
        errors: point.errors,
        request_p99_ms: ms(point.request_p99_us),
        by_status: StatusCounts { online, away, dnd },
    }
}

/// The CPU time that this process has used, ms. Source: `/proc/self/stat`, fields 14 and 15, in hundredths of a second.
fn cpu_ms() -> Option<u64> {
    const TICK_MS: u64 = 10;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The second field is the process's name in brackets, and may contain spaces.
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace().skip(11);
    let mut ticks = || fields.next()?.parse::<u64>().ok();
    Some((ticks()? + ticks()?) * TICK_MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::time::{ClockId, clock_gettime};

    #[test]
    fn this_process_reports_nonzero_cpu_time() {
        if !cfg!(target_os = "linux") {
            return rollcall_testkit::skip::not_run("needs /proc");
        }
        while Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap() < Duration::from_millis(40) {}
        assert!(cpu_ms().is_some_and(|ms| ms >= 10));
    }
}
