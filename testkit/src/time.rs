//! Clocks and waits that work in real time, and in the virtual time of `#[tokio::test(start_paused = true)]`.
//!
//! Virtual time advances only while all tasks wait, so a slow machine makes no timeout expire. A loop that never sleeps stops it.

use rollcall_cluster::WallClock;
use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::{Instant, sleep};

/// Longer than any wait should take, even on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Whether the clock of the current runtime is paused. tokio has no function for that.
pub(crate) fn is_virtual() -> bool {
    let before = Instant::now();
    std::thread::sleep(Duration::from_micros(10));
    before.elapsed().is_zero()
}

/// The machine's wall clock. In virtual time, it starts there and follows that.
pub fn wall_clock() -> WallClock {
    let real_ms = || UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    if !is_virtual() {
        return Arc::new(real_ms);
    }
    let (began_ms, began) = (real_ms(), Instant::now());
    Arc::new(move || began_ms + began.elapsed().as_millis() as u64)
}

/// Waits until `condition` holds.
///
/// # Panics
/// After [`DEADLINE`].
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        sleep(Duration::from_millis(5)).await;
    }
}
