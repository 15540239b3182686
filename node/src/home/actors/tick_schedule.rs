//! Decides which ticks reach the actor of a partition's leader. With nothing due, it gets only those that its housekeeping needs.

use crate::base::limits::TICK_MS;
use rollcall_presence::UnixMs;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The time between the ticks of an idle leader, ms. Reports of last-seen times keep their pace with a quarter of all ticks, and session
/// timers would take a much longer gap for a pause of the process.
const IDLE_TICK_MS: u64 = 4 * TICK_MS;
/// The due time of an actor that needs every tick.
pub(super) const ALWAYS: UnixMs = 0;

#[derive(Default)]
pub(crate) struct TickSchedule {
    due_at: AtomicU64,
    /// By the monotonic clock.
    next_idle_tick: AtomicU64,
}

impl TickSchedule {
    /// The actor needs every tick from this time on.
    pub(super) fn set_due(&self, at: UnixMs) {
        self.due_at.store(at, Relaxed);
    }

    /// If so, no session has a timer.
    pub(crate) fn is_idle(&self) -> bool {
        self.due_at.load(Relaxed) != ALWAYS
    }

    /// Lets the next tick through.
    pub(crate) fn request_tick(&self) {
        self.next_idle_tick.store(0, Relaxed);
    }

    /// Whether the actor needs this tick.
    pub(crate) fn admit(&self, unix_ms: UnixMs, monotonic_ms: u64) -> bool {
        let next = (monotonic_ms + 1).next_multiple_of(IDLE_TICK_MS);
        self.next_idle_tick.swap(next, Relaxed) <= monotonic_ms || self.due_at.load(Relaxed) <= unix_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_leader_skips_ticks_until_something_is_due() {
        let schedule = TickSchedule::default();
        let admit = |tick: &u64| schedule.admit(tick * TICK_MS, tick * TICK_MS);
        schedule.set_due(10 * TICK_MS);
        assert_eq!(Vec::from_iter((0..6).filter(admit)), [0, 4]);
        schedule.request_tick();
        assert_eq!(Vec::from_iter((6..12).filter(admit)), [6, 8, 10, 11]);
    }
}
