//! The results of a benchmark, as text and as JSON. Both contain only what was measured.

use super::stats::BenchStats;
use crate::latency::Latency;
use serde::Serialize;
use std::{
    fmt::{self, Write as _},
    time::Duration,
};

/// The count, throughput and latency of one kind of operation.
#[derive(Debug, Serialize)]
pub(super) struct OperationStats {
    count: u64,
    pub(super) per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
    worst_ms: f64,
}

impl OperationStats {
    pub(super) fn of(latency: &Latency, time: Duration) -> Self {
        let [p50_ms, p99_ms, worst_ms] = [50.0, 99.0, 100.0].map(|percent| latency.percentile_ms(percent));
        let count = latency.count();
        Self { count, per_s: count as f64 / time.as_secs_f64().max(f64::EPSILON), p50_ms, p99_ms, worst_ms }
    }
}

impl fmt::Display for OperationStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { per_s, p50_ms, p99_ms, worst_ms, .. } = self;
        write!(f, "throughput {per_s:.0}/s; latency p50 {p50_ms:.1} ms, p99 {p99_ms:.1} ms, max {worst_ms:.1} ms")
    }
}

/// The results of a WebSocket workload.
#[derive(Debug, Serialize)]
pub(super) struct FriendsReport {
    pub(super) people: usize,
    pub(super) friends_each: f64,
    pub(super) connected_per_s: f64,
    /// The increase in the resident memory of all nodes, per connected user.
    pub(super) bytes_each: f64,
    /// Only if the workload changes statuses.
    #[serde(flatten)]
    pub(super) changed: Option<ChangesReport>,
}

/// The results of the status changes.
#[derive(Debug, Serialize)]
pub(super) struct ChangesReport {
    acknowledged: OperationStats,
    refused: u64,
    notifications: OperationStats,
    /// Notifications superseded by a later change of the same user. No other statistic includes them.
    covered: u64,
    /// How many frames carried the notifications.
    frames: u64,
    /// Whether all friends hold the latest acknowledged states at the end.
    pub(super) complete: bool,
}

impl ChangesReport {
    pub(super) fn of(stats: &BenchStats, time: Duration, complete: bool) -> Self {
        let [acknowledged, notifications] = stats.map_latencies(|latency| OperationStats::of(latency, time));
        let (refused, covered, frames) = (stats.rejected(), stats.superseded(), stats.frames());
        Self { acknowledged, refused, notifications, covered, frames, complete }
    }
}

impl fmt::Display for FriendsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { people, friends_each, connected_per_s, bytes_each, changed } = self;
        let kib = bytes_each / 1_024.0;
        writeln!(f, "users          {people}, {friends_each} friends each, {connected_per_s:.0} connections/s")?;
        writeln!(f, "memory         {kib:.1} KiB per connected user (increase in resident memory of all nodes)")?;
        let Some(changed) = changed else { return Ok(()) };
        let ChangesReport { acknowledged, refused, notifications, covered, frames, complete } = changed;
        let mut end = String::from("all users received the latest acknowledged state");
        if !complete {
            end = String::from("FAILED: some users did not receive the latest acknowledged state");
            if notifications.count == 0 {
                end.push_str(" (--explicit-watches requires presence.visibility = \"everyone\")");
            }
        }
        writeln!(f, "changes        {} acknowledged, {refused} rejected; {acknowledged}", acknowledged.count)?;
        writeln!(f, "notifications  {} received, {covered} superseded; {notifications}", notifications.count)?;
        let per_frame = notifications.count as f64 / (*frames).max(1) as f64;
        writeln!(f, "frames         {frames}, {per_frame:.1} notifications per frame")?;
        writeln!(f, "result         {end}")
    }
}

/// The results of an HTTP workload.
#[derive(Debug, Serialize)]
pub(super) struct RequestsReport {
    pub(super) connections: usize,
    pub(super) answered: OperationStats,
    pub(super) refused: u64,
}

impl fmt::Display for RequestsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { connections, answered, refused } = self;
        writeln!(f, "connections    {connections}, one request in flight on each")?;
        writeln!(f, "requests       {} succeeded, {refused} failed; {answered}", answered.count)
    }
}

/// The results of one step in the setup of a population.
#[derive(Debug, Serialize)]
pub(super) struct StepReport {
    pub(super) seconds: f64,
    /// Sessions, contacts or history entries per second.
    pub(super) items_per_s: f64,
    pub(super) answered: OperationStats,
    /// Attempts that failed and were retried.
    pub(super) refused: u64,
}

/// The results of an HTTP workload with a population. A step that was skipped is left out.
#[derive(Debug, Default, Serialize)]
pub(super) struct PopulationReport {
    pub(super) users: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sessions: Option<StepReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) contacts: Option<StepReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) history: Option<StepReport>,
    #[serde(flatten)]
    pub(super) requests: Option<RequestsReport>,
}

impl fmt::Display for PopulationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "users          {}", self.users)?;
        for (name, step) in [("sessions", &self.sessions), ("contacts", &self.contacts), ("history", &self.history)] {
            let Some(StepReport { seconds, items_per_s, answered, refused }) = step else { continue };
            write!(f, "{name:<15}{items_per_s:.0}/s for {seconds:.1} s; ")?;
            writeln!(f, "{} requests, {refused} retries; {answered}", answered.count)?;
        }
        self.requests.as_ref().map_or(Ok(()), |requests| write!(f, "{requests}"))
    }
}

/// The report as a line of JSON, or as text.
pub(super) fn render(report: &(impl fmt::Display + Serialize), json: bool) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail, and neither can serializing numbers.
    let _ = if json {
        writeln!(text, "{}", serde_json::to_string(report).unwrap_or_default())
    } else {
        write!(text, "{report}")
    };
    text
}
