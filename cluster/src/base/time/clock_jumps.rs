//! Notices that this machine may have been suspended: its other clocks then jump against the monotonic one.
//!
//! Leases are timed by the monotonic clock, which stops while a machine is suspended. Afterwards a lease seems to run although other nodes
//! no longer wait for it. Only the machine's other clocks show the gap; after a migration that may be the wall clock alone, once it is set.
//! Every reading after a jump reflects it.

use super::{instant::MachineClock, wall_clock::WallClock};
use crate::base::limits::CLOCK_JUMP_MS;
use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// A reading of the monotonic clock. Two readings are comparable only if no clock jumped between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClockReading {
    jumps: u64,
    monotonic_ms: i64,
}

impl ClockReading {
    /// Whether it is certain that less than `limit_ms` has passed since `earlier`.
    pub(crate) fn is_within(self, earlier: Self, limit_ms: u64) -> bool {
        self.jumps == earlier.jumps && self.monotonic_ms < earlier.monotonic_ms.saturating_add_unsigned(limit_ms)
    }
}

/// Counts the jumps of a machine's clocks.
pub(crate) struct ClockJumps {
    /// The other clocks, ms since any time, each with how far it was ahead of the monotonic one at the last check.
    clocks: Vec<(WallClock, AtomicI64)>,
    started: Instant,
    machine: Option<&'static MachineClock>,
    count: AtomicU64,
}

impl ClockJumps {
    /// Watches `clocks` against the monotonic clock: that of a simulated machine, or of this one.
    pub(crate) fn new(clocks: Vec<WallClock>, machine: Option<&'static MachineClock>) -> Arc<Self> {
        let clocks = clocks.into_iter().map(|clock| (clock, AtomicI64::new(0))).collect();
        let jumps = Self { clocks, started: Instant::now(), machine, count: AtomicU64::new(0) };
        jumps.now();
        Arc::new(jumps)
    }

    /// The clock by which groups are timed, if this machine is simulated.
    pub(crate) fn machine(&self) -> Option<&'static MachineClock> {
        self.machine
    }

    fn monotonic_ms(&self) -> i64 {
        let behind = self.machine.map_or(Duration::ZERO, MachineClock::lag);
        i64::try_from(self.started.elapsed().saturating_sub(behind).as_millis()).unwrap_or(i64::MAX)
    }

    /// Reads the monotonic clock and checks the others for a jump. A little drift does not count as a jump. A false one only costs a round
    /// trip.
    pub(crate) fn now(&self) -> ClockReading {
        let now_ms = self.monotonic_ms();
        for (clock, ahead_ms) in &self.clocks {
            let ahead_now = i64::try_from(clock()).unwrap_or(i64::MAX).saturating_sub(now_ms);
            // The count goes up before the new value is stored, so a caller that checks at the same time either counts the jump too or
            // finds it counted.
            if ahead_now.abs_diff(ahead_ms.load(Ordering::SeqCst)) > CLOCK_JUMP_MS {
                self.count.fetch_add(1, Ordering::SeqCst);
            }
            ahead_ms.store(ahead_now, Ordering::SeqCst);
        }
        ClockReading { jumps: self.count.load(Ordering::SeqCst), monotonic_ms: now_ms }
    }
}

/// A clock that keeps running while this machine is suspended, ms since its boot. Without one only the wall clock can show a jump.
#[cfg(target_os = "linux")]
pub(crate) fn since_boot() -> Option<WallClock> {
    Some(Arc::new(|| {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        u64::try_from(now.tv_sec).unwrap_or(0) * 1_000 + u64::try_from(now.tv_nsec).unwrap_or(0) / 1_000_000
    }))
}

/// This system has no such clock.
#[cfg(not(target_os = "linux"))]
pub(crate) fn since_boot() -> Option<WallClock> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_advances_while_the_monotonic_clock_is_stopped_counts_as_a_jump() {
        let machine: &'static MachineClock = Box::leak(Box::default());
        machine.set_suspended(true);
        let times: [Arc<AtomicU64>; 2] = [1_700_000_000_000, 7].map(|ms| Arc::new(AtomicU64::new(ms)));
        let clock = |time: &Arc<AtomicU64>| -> WallClock {
            let time = Arc::clone(time);
            Arc::new(move || time.load(Ordering::SeqCst))
        };
        let jumps = ClockJumps::new(times.iter().map(clock).collect(), Some(machine));
        for time in &times {
            let before = jumps.now().jumps;
            time.fetch_add(CLOCK_JUMP_MS / 2, Ordering::SeqCst);
            assert_eq!(jumps.now().jumps, before, "it is a little fast");
            time.fetch_add(CLOCK_JUMP_MS + 1, Ordering::SeqCst);
            assert_eq!((jumps.now().jumps, jumps.now().jumps), (before + 1, before + 1), "one leap is one");
        }
        let before = jumps.now().jumps;
        times[0].fetch_sub(3_600_000, Ordering::SeqCst);
        assert!(jumps.now().jumps > before, "that it was set back may hide one");
    }
}
