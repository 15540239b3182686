//! Timers for periodic background work, aligned so that they wake the process together.
//!
//! Waking a thread costs an idle node more than most of these tasks do. Timers with phases of their own would each pay that cost.

use std::{sync::OnceLock, time::Duration};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until},
};

/// The distance between the shared wake-up times: the shortest period of any background task with default settings.
const GRID: Duration = Duration::from_millis(100);

/// The first shared wake-up time: the time of the first call. A single-threaded runtime has its own, because it may run on a paused clock,
/// and its timing must not depend on other runtimes in the process.
fn origin() -> Instant {
    static OF_PROCESS: OnceLock<Instant> = OnceLock::new();
    thread_local!(static OF_THREAD: Instant = Instant::now());
    if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::CurrentThread) {
        OF_THREAD.with(|origin| *origin)
    } else {
        *OF_PROCESS.get_or_init(Instant::now)
    }
}

/// The last shared wake-up time at or before `at`. A time before the origin stays as it is.
fn round_down(at: Instant) -> Instant {
    let past_ns = at.saturating_duration_since(origin()).as_nanos() % GRID.as_nanos();
    at - Duration::from_nanos(u64::try_from(past_ns).unwrap_or(0))
}

/// An interval that ticks immediately, and then at shared wake-up times if `period` is a multiple of 100 ms. Missed ticks are skipped.
#[must_use]
pub fn aligned_interval(period: Duration) -> Interval {
    let mut ticks = interval_at(round_down(Instant::now()), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Sleeps until the shared wake-up time that is nearest to the end of `duration`, which may be up to 50 ms earlier or later.
pub async fn aligned_sleep(duration: Duration) {
    sleep_until(round_down(Instant::now() + duration + GRID / 2)).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep};

    #[tokio::test(start_paused = true)]
    async fn timers_that_start_at_different_times_fire_together() {
        let mut ticks = aligned_interval(GRID * 5);
        ticks.tick().await;
        sleep(GRID / 4).await;
        let sleeping = tokio::spawn(async {
            aligned_sleep(GRID * 10).await;
            Instant::now()
        });
        tokio::task::yield_now().await;
        // A late tick does not shift the following ones.
        advance(GRID * 7).await;
        ticks.tick().await;
        ticks.tick().await;
        assert_eq!(Instant::now(), sleeping.await.unwrap());
    }
}
