//! This node's statistics for the last 15 minutes, with a point every five seconds.

use crate::{
    home::{commit_latency::CommitPercentiles, group},
    messages::peer::RecentPoint,
    node::Node,
    report,
};
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::MissedTickBehavior;

/// The time between two points, ms.
pub(crate) const SAMPLE_INTERVAL_MS: u64 = 5_000;
/// 15 minutes of them.
const POINTS_MAX: usize = 180;

/// The points, oldest first.
#[derive(Debug, Default)]
pub struct RecentPoints(Mutex<VecDeque<RecentPoint>>);

impl RecentPoints {
    /// All points, oldest first.
    #[must_use]
    pub fn all(&self) -> Vec<RecentPoint> {
        self.0.lock().iter().cloned().collect()
    }

    fn add(&self, point: RecentPoint) {
        let mut points = self.0.lock();
        if points.len() == POINTS_MAX {
            points.pop_front();
        }
        points.push_back(point);
    }
}

/// What counters showed when the last point was taken.
#[derive(Debug, Clone, Copy, Default)]
struct CounterValues {
    changes: u64,
    deliveries: u64,
    cpu_ms: Option<u64>,
}

/// Samples a point every five seconds, for as long as the node runs.
pub(crate) async fn run(node: Arc<Node>) {
    let mut ticks = tokio::time::interval(Duration::from_millis(SAMPLE_INTERVAL_MS));
    // After a pause of this process the next point is due in five seconds, not at once several times.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    let (mut before, mut taken_at) = (CounterValues { cpu_ms: cpu_ms(), ..CounterValues::default() }, Instant::now());
    loop {
        ticks.tick().await;
        // A partition whose data breaks a read is dealt with by its home. For a plot no node ends.
        let read = std::panic::catch_unwind(AssertUnwindSafe(|| report::stats(&node, taken_at)));
        let Ok(stats) = read else { continue };
        let now = CounterValues { changes: stats.commits, deliveries: node.registry.delivered(), cpu_ms: cpu_ms() };
        let took_ms = u64::try_from(taken_at.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
        let CommitPercentiles { p50_us, p99_us } = group::COMMIT_LATENCY.take();
        let busy_ms = now.cpu_ms.zip(before.cpu_ms).map(|(now, before)| now.saturating_sub(before));
        node.recent.add(RecentPoint {
            at: node.clock.unix_ms(),
            changes: now.changes.saturating_sub(before.changes),
            deliveries: now.deliveries.saturating_sub(before.deliveries),
            connections: node.registry.count() as u64,
            sessions: stats.sessions,
            commit_p50_us: p50_us,
            commit_p99_us: p99_us,
            cpu_permille: busy_ms.map(|busy_ms| busy_ms * 1_000 / took_ms),
            rss_bytes: stats.rss_bytes,
        });
        (before, taken_at) = (now, Instant::now());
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

    #[test]
    fn the_oldest_point_gives_way() {
        let points = RecentPoints::default();
        (0..200).for_each(|at| points.add(RecentPoint { at, ..RecentPoint::default() }));
        let all = points.all();
        assert_eq!((all.len(), all[0].at, all[179].at), (180, 20, 199));
    }

    #[test]
    fn this_process_has_used_some_time() {
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_millis(30) {}
        assert!(cpu_ms().is_some_and(|ms| ms >= 10));
    }
}
