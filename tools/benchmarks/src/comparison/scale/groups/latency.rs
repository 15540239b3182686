//! Changes statuses at a fixed rate, and measures the time from when each was due until a sampled client had it.

use super::{
    super::{
        super::{Plan, pace::Times},
        cluster::time_until,
    },
    clients::Clients,
    workload::Workload,
};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A prime, so that consecutive changes come from users who are far apart.
const WRITER_STRIDE: usize = 104_729;
/// A change that has not arrived this long after the last write is missing.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the latencies, and the number of deliveries that never arrived.
pub(super) async fn measure(plan: &Plan, clients: &Clients, workload: Workload) -> (Times, usize) {
    let rate = f64::from(plan.scale.groups.group_changes_per_s);
    let changes = (plan.time.as_secs_f64() * rate) as usize;
    let writer = |change: usize| change * WRITER_STRIDE % workload.connected();
    let sample = clients.sample();
    let viewers = |change| sample.iter().filter(move |viewer| workload.sees(**viewer, writer(change)));
    let mut pending: Vec<(usize, usize)> =
        (0..changes).flat_map(|change| viewers(change).map(move |viewer| (change, *viewer))).collect();

    clients.start_parsing();
    let started = Instant::now();
    let due = |change: usize| started + Duration::from_secs_f64(change as f64 / rate);
    for change in 0..changes {
        sleep_until(due(change)).await;
        clients.send(writer(change), format!(r#"{{"type":"status","status":"dnd","text":"{change}"}}"#));
    }
    // Evaluating takes CPU time, so it waits until the last change should have arrived.
    sleep_until(due(changes) + super::REST).await;
    let mut times = Times::new();
    let have_arrived = async || {
        pending.retain(|&(change, viewer)| {
            // A later change by the same user supersedes this one.
            let arrived = clients.first_arrival(viewer, |seen| seen >= change && writer(seen) == writer(change));
            arrived.inspect(|at| times.record(*at - due(change))).is_none()
        });
        pending.is_empty()
    };
    time_until(Instant::now(), ARRIVAL_TIMEOUT, have_arrived).await;
    (times, pending.len())
}
