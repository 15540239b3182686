//! Runs the spacing against models of disks, in virtual time.

use super::*;

const MS: Duration = Duration::from_millis(1);
const FAST_SYNC: Duration = Duration::from_micros(250);

struct Writer {
    spacing: BatchSpacing,
    origin: Instant,
    /// The end of the last batch.
    now: Instant,
}

struct Outcome {
    syncs: usize,
    /// From the arrival of each append to the end of its batch, sorted.
    latencies: Vec<Duration>,
}

impl Outcome {
    fn percentile(&self, percent: usize) -> Duration {
        self.latencies[(self.latencies.len() - 1) * percent / 100]
    }
}

impl Writer {
    fn new() -> Self {
        let now = Instant::now();
        Self { spacing: BatchSpacing::new(now), origin: now, now }
    }

    /// Writes evenly spaced appends. `sync` returns the duration of a batch from the time of its start.
    fn run(&mut self, per_s: u32, seconds: u32, mut sync: impl FnMut(Duration) -> Duration) -> Outcome {
        let (start, mut next) = (self.now, self.now);
        let mut arrivals = (0..per_s * seconds).map(|n| start + Duration::from_secs(1) * n / per_s).peekable();
        let mut outcome = Outcome { syncs: 0, latencies: Vec::new() };
        while let Some(first) = arrivals.peek() {
            let began = self.now.max(next).max(*first);
            self.now = began + sync(began - self.origin);
            let batch = Vec::from_iter(std::iter::from_fn(|| arrivals.next_if(|at| *at <= began)));
            next = self.spacing.record(began, self.now, batch.len(), false);
            outcome.latencies.extend(batch.iter().map(|at| self.now - *at));
            outcome.syncs += 1;
        }
        outcome.latencies.sort();
        outcome
    }
}

/// A fast disk that allows 700 syncs per second, accounted in periods of `period_ms`.
fn disk_with_quota(period_ms: u32) -> impl FnMut(Duration) -> Duration {
    let (mut period, mut used) = (0, 0);
    move |at| {
        let current = at.as_millis() as u32 / period_ms;
        (period, used) = (current, if current == period { used + 1 } else { 1 });
        if used > period_ms * 7 / 10 { MS * period_ms * (period + 1) - at + FAST_SYNC } else { FAST_SYNC }
    }
}

/// The same with a token bucket of one second, which blocks for 100 ms when it is empty.
fn disk_with_bucket() -> impl FnMut(Duration) -> Duration {
    let (mut tokens, mut last) = (700.0_f64, Duration::ZERO);
    move |at| {
        (tokens, last) = ((tokens + 700.0 * (at - last).as_secs_f64()).min(700.0) - 1.0, at);
        if tokens < 0.0 { MS * 100 } else { FAST_SYNC }
    }
}

#[test]
fn an_append_does_not_wait_while_the_disk_keeps_up() {
    assert_eq!(Writer::new().run(3_000, 2, |_| FAST_SYNC).percentile(100), FAST_SYNC);
    assert_eq!(Writer::new().run(700, 2, |_| MS).percentile(100), MS);
}

#[test]
fn the_rate_at_which_batches_are_spaced_follows_the_sync_time() {
    for (per_s, sync) in [(8_000, FAST_SYNC), (2_000, MS)] {
        let mut writer = Writer::new();
        writer.run(per_s, 1, |_| sync);
        assert!(writer.run(per_s, 1, |_| sync).syncs <= 501, "{per_s}/s");
    }
}

#[test]
fn the_spacing_ends_with_the_load_even_if_the_disk_has_stalled_meanwhile() {
    let mut writer = Writer::new();
    writer.run(8_000, 60, |at| if at.as_millis() % 300 > 290 { STALL * 2 } else { FAST_SYNC });
    writer.run(1_000, 1, |_| FAST_SYNC);
    assert_eq!(writer.run(1_000, 1, |_| FAST_SYNC).percentile(99), FAST_SYNC);
}

#[test]
fn a_throttled_disk_rarely_stalls() {
    for per_s in [1_000, 2_000] {
        let disks: [Box<dyn FnMut(Duration) -> Duration>; 3] =
            [Box::new(disk_with_quota(100)), Box::new(disk_with_quota(1_000)), Box::new(disk_with_bucket())];
        for (n, disk) in disks.into_iter().enumerate() {
            let p99 = Writer::new().run(per_s, 300, disk).percentile(99);
            assert!(p99 <= MS * 3, "disk {n} at {per_s}/s: {p99:?}");
        }
    }
}

#[test]
fn the_spacing_ends_after_the_throttling_and_after_an_outage() {
    let mut writer = Writer::new();
    writer.run(1_000, 60, disk_with_quota(100));
    writer.run(1_000, 40, |_| FAST_SYNC);
    writer.run(1, 1, |_| MS * 20_000);
    writer.run(1_000, 200, |_| FAST_SYNC);
    assert_eq!(writer.run(1_000, 1, |_| FAST_SYNC).percentile(99), FAST_SYNC);
}

#[test]
fn occasional_stalls_do_not_space_batches() {
    let outcome = Writer::new().run(1_000, 120, |at| if at.as_millis() % 10_000 < 3 { STALL * 4 } else { FAST_SYNC });
    assert_eq!(outcome.percentile(99), FAST_SYNC);
}

#[test]
fn bulk_work_is_spaced_without_any_load() {
    let now = Instant::now();
    let mut spacing = BatchSpacing::new(now);
    assert_eq!(spacing.record(now, now + FAST_SYNC, 0, true), now + Duration::from_millis(BATCH_SPACING_MS));
}
