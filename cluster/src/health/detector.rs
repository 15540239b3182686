//! Combines this node's measurements with the reports of its peers.
//!
//! Peers only name suspects. Each node counts the reports about itself and announces the verdict, so no two leaders disagree about it.

use super::{
    hold::Hold,
    outlier::LatencySeries,
    report::{HealthReport, HealthStats, NodeHealth, SlowCause},
};
use crate::base::{
    limits::{HEALTH_PROBE_INTERVAL, HEALTH_WINDOW},
    samples::percentile,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// What a node has measured about itself since the last update.
#[derive(Debug, Default)]
pub(crate) struct LocalHealth {
    /// The members that count toward a majority.
    pub members: usize,
    pub longest_sync: Option<Duration>,
    pub sync_p99: Option<Duration>,
    pub catching_up: Vec<NodeName>,
    pub has_wrong_clock: bool,
    pub unreachable: Vec<NodeName>,
    pub unchecked: Vec<PartitionId>,
    /// Whether it leads any partition.
    pub leads: bool,
}

#[derive(Debug, Default)]
struct PeerHealth {
    generation: u64,
    round_trips: LatencySeries,
    report: Option<(Instant, HealthReport)>,
}

/// One node's view of the health of all.
#[derive(Debug)]
pub(crate) struct Detector {
    me: NodeName,
    generation: u64,
    /// The setting `cluster.slow_ms`.
    floor: Duration,
    peers: BTreeMap<NodeName, PeerHealth>,
    syncs: LatencySeries,
    hold: Hold,
    own: HealthReport,
}

impl Detector {
    pub(crate) fn new(me: NodeName, generation: u64, floor: Duration) -> Self {
        let (peers, syncs, hold, own) = Default::default();
        Self { me, generation, floor, peers, syncs, hold, own }
    }

    pub(crate) fn record_round_trip(&mut self, peer: NodeName, latency: Duration, now: Instant) {
        self.peers.entry(peer).or_default().round_trips.samples.push(latency, now);
    }

    /// A peer that has restarted starts over.
    pub(crate) fn record_report(&mut self, peer: NodeName, generation: u64, report: HealthReport, now: Instant) {
        let peer = self.peers.entry(peer).or_default();
        if peer.report.is_some() && peer.generation != generation {
            peer.round_trips = LatencySeries::default();
        }
        (peer.generation, peer.report) = (generation, Some((now, report)));
    }

    pub(crate) fn retain_peers(&mut self, is_member: impl Fn(&NodeName) -> bool) {
        self.peers.retain(|name, _| is_member(name));
    }

    /// Called once per probe interval. Returns the report for the peers.
    pub(crate) fn update(&mut self, local: LocalHealth, now: Instant) -> HealthReport {
        let suspects = self.suspects(now);
        let disk = self.slow_syncs(local.longest_sync, now).map(|latency| (SlowCause::Disk, latency));
        let responses = self.slow_responses(local.members, now).map(|latency| (SlowCause::Responses, latency));
        // A leader is exempt: client load can make it lag, and must not cause transfers.
        let is_behind = !local.leads && !self.floor.is_zero() && self.is_catching_up(&self.me, now);
        self.hold.set_behind(is_behind, now);
        self.own = HealthReport {
            health: NodeHealth {
                // A process that is paused also measures long syncs.
                slowness: self.hold.update(responses.or(disk), now),
                peer_rtt: percentile(self.round_trips().map(|(_, median)| median), 50),
                sync_p99: local.sync_p99,
            },
            sync_latency: self.syncs.latency(),
            suspects,
            catching_up: local.catching_up,
            has_wrong_clock: local.has_wrong_clock,
            unreachable: local.unreachable,
            unchecked: local.unchecked,
        };
        self.own.clone()
    }

    fn suspects(&mut self, now: Instant) -> Vec<(NodeName, u64, Duration)> {
        self.peers.values_mut().for_each(|peer| peer.round_trips.samples.expire(HEALTH_WINDOW, now));
        let latencies: Vec<_> = self.peers.values().map(|peer| peer.round_trips.latency()).collect();
        let suspects = self.peers.iter_mut().enumerate().filter_map(|(at, (name, peer))| {
            let others = latencies[..at].iter().chain(&latencies[at + 1..]).flatten().copied();
            let latency = peer.round_trips.compare(percentile(others, 50), self.floor, now)?;
            Some((name.clone(), peer.generation, latency))
        });
        suspects.collect()
    }

    /// This node's latency, if a majority of the members suspects it.
    fn slow_responses(&self, members: usize, now: Instant) -> Option<Duration> {
        let suspects = self.peer_reports(now).flat_map(|(_, report)| &report.suspects);
        let about_me = suspects.filter(|(name, generation, _)| *name == self.me && *generation == self.generation);
        let latencies: Vec<Duration> = about_me.map(|(.., latency)| *latency).collect();
        percentile(latencies.iter().copied(), 50).filter(|_| latencies.len() * 2 > members && !self.floor.is_zero())
    }

    /// This node's sync latency, if it stands out from a majority of the nodes that write.
    fn slow_syncs(&mut self, longest: Option<Duration>, now: Instant) -> Option<Duration> {
        // Samples are weighted by time. Otherwise the many fast syncs between two stalls would hide them.
        if let Some(longest) = longest {
            for _ in 0..=longest.min(HEALTH_WINDOW).as_millis() / HEALTH_PROBE_INTERVAL.as_millis() {
                self.syncs.samples.push(longest, now);
            }
        }
        self.syncs.samples.expire(HEALTH_WINDOW, now);
        let mut others: Vec<Duration> = self.peer_reports(now).filter_map(|(_, report)| report.sync_latency).collect();
        others.sort_unstable();
        self.syncs.compare(others.get(others.len().div_ceil(2)).copied(), self.floor, now)
    }

    fn round_trips(&self) -> impl Iterator<Item = (&NodeName, Duration)> {
        self.peers.iter().filter_map(|(name, peer)| Some((name, peer.round_trips.samples.percentile(50)?)))
    }

    fn peer_reports(&self, now: Instant) -> impl Iterator<Item = (&NodeName, &HealthReport)> {
        self.peers.iter().filter_map(move |(name, peer)| {
            let (at, report) = peer.report.as_ref()?;
            (now - *at <= HEALTH_WINDOW).then_some((name, report))
        })
    }

    fn reports(&self, now: Instant) -> impl Iterator<Item = (&NodeName, &HealthReport)> {
        self.peer_reports(now).chain([(&self.me, &self.own)])
    }

    /// The last report of `node`, however old: silence is no sign of recovery.
    pub(crate) fn last_report(&self, node: &NodeName) -> Option<&HealthReport> {
        if *node == self.me { Some(&self.own) } else { self.peers.get(node)?.report.as_ref().map(|(_, report)| report) }
    }

    /// Whether any leader reports that `node` is catching up.
    pub(crate) fn is_catching_up(&self, node: &NodeName, now: Instant) -> bool {
        self.reports(now).any(|(_, report)| report.catching_up.contains(node))
    }

    pub(crate) fn stats(&self, now: Instant) -> HealthStats {
        HealthStats {
            nodes: self.reports(now).map(|(name, report)| (name.clone(), report.health)).collect(),
            round_trips: self.round_trips().map(|(name, median)| (name.clone(), median)).collect(),
        }
    }
}
