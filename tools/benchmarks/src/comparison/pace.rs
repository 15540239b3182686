//! Drives connections of a reference as `rollcall bench` drives those of Rollcall: one request in flight on each. With a rate, each time
//! counts from when the request was due, also if the answer before came too late.

use hdrhistogram::Histogram;
use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// A connection that makes one change after the other.
pub(super) trait Changer: Send + 'static {
    /// Makes a change that was due at this moment, and waits for the answer.
    fn change(&mut self, due: Instant) -> impl Future<Output = io::Result<()>> + Send;
}

/// The times of answers, in microseconds.
pub(crate) struct Times {
    times: Histogram<u64>,
}

impl Times {
    pub(super) fn new() -> Self {
        Self { times: Histogram::new_with_bounds(1, 60_000_000, 3).expect("a histogram") }
    }

    pub(super) fn record(&mut self, time: Duration) {
        self.times.saturating_record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1));
    }

    pub(super) fn count(&self) -> f64 {
        self.times.len() as f64
    }

    pub(super) fn percentile_ms(&self, percent: f64) -> f64 {
        self.times.value_at_percentile(percent) as f64 / 1_000.0
    }
}

/// Has all connections make changes for some time: `per_s` over all, or as fast as they are answered if it is 0.
pub(super) async fn drive<C: Changer>(connections: Vec<C>, per_s: usize, time: Duration) -> Times {
    let (begun, count) = (Instant::now(), connections.len());
    let times = Arc::new(Mutex::new(Times::new()));
    let mut running = JoinSet::new();
    for (at, mut connection) in connections.into_iter().enumerate() {
        let times = times.clone();
        running.spawn(async move {
            for number in 0_u32.. {
                let mut due = Instant::now();
                if per_s > 0 {
                    let pause = Duration::from_secs_f64(1.0 / per_s as f64);
                    due = begun + pause.mul_f64(at as f64) + pause.mul_f64(count as f64) * number;
                    sleep_until(due.min(begun + time)).await;
                }
                if due.max(Instant::now()) >= begun + time {
                    return;
                }
                connection.change(due).await.expect("an answer");
                times.lock().expect("no panic").record(due.elapsed());
            }
        });
    }
    while let Some(ended) = running.join_next().await {
        ended.expect("no panic");
    }
    let times = Arc::into_inner(times).expect("all connections have ended");
    times.into_inner().expect("no panic")
}
