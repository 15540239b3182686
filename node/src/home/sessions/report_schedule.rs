//! Spreads the reports of last-seen times over their interval.
//!
//! The session table is cut into slices, whose turns are evenly spaced within a pass. The table never shrinks, and growth only moves a turn
//! forward, so two turns of a slice are never further apart than one pass.

use super::table::Slot;
use crate::base::limits::{LAST_SEEN_INTERVAL_MS, LAST_SEEN_SLICE, TICK_MS};
use std::ops::Range;

/// The duration of a pass, ms. The rest of the interval allows for late ticks.
const PASS_MS: u64 = LAST_SEEN_INTERVAL_MS - 5 * TICK_MS;
/// How many times the usual number of slices one tick may take, to catch up after a stall.
const CATCH_UP_FACTOR: u64 = 4;

/// The progress of the current pass over the session table.
#[derive(Debug)]
pub(super) struct ReportSchedule {
    /// When the pass began, ms of the monotonic clock.
    began_ms: u64,
    /// The slices that it has covered.
    done: u64,
    /// Whether the last tick left slices that were due.
    pub(super) is_behind: bool,
}

impl ReportSchedule {
    pub(crate) fn new(now_ms: u64) -> Self {
        Self { began_ms: now_ms, done: 0, is_behind: false }
    }

    /// The slots whose turn has come, in a table that ends at `end`. Call it on every tick.
    pub(super) fn due(&mut self, end: Slot, now_ms: u64) -> Range<Slot> {
        let slices = u64::from(end.div_ceil(LAST_SEEN_SLICE));
        let elapsed_ms = now_ms.saturating_sub(self.began_ms).min(PASS_MS);
        let max = self.done + (slices * CATCH_UP_FACTOR * TICK_MS).div_ceil(PASS_MS);
        let wanted = slices * elapsed_ms / PASS_MS;
        let (from, to) = (self.done, wanted.clamp(self.done, max));
        (self.done, self.is_behind) = (to, to < wanted);
        if to == slices && elapsed_ms == PASS_MS {
            *self = Self::new(now_ms);
        }
        let slot = |slice: u64| (slice * u64::from(LAST_SEEN_SLICE)).min(u64::from(end)) as Slot;
        slot(from)..slot(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slot_of_a_growing_table_has_a_turn_within_each_interval() {
        let (mut schedule, mut turns) = (ReportSchedule::new(0), Vec::new());
        for now_ms in (0..6 * LAST_SEEN_INTERVAL_MS).step_by(TICK_MS as usize) {
            turns.resize((now_ms as usize / 2).min(20_000), now_ms);
            schedule.due(turns.len() as Slot, now_ms).for_each(|slot| turns[slot as usize] = now_ms);
            assert!(turns.iter().all(|at| now_ms - at < LAST_SEEN_INTERVAL_MS), "at {now_ms} ms");
        }
    }

    #[test]
    fn a_stall_is_not_followed_by_a_burst() {
        let (mut schedule, end) = (ReportSchedule::new(0), 1_000_000);
        let mut covered = 0;
        let is_complete = (0..LAST_SEEN_INTERVAL_MS / TICK_MS / 4).any(|tick| {
            let due = schedule.due(end, 60_000 + tick * TICK_MS);
            assert!(due.start == covered && due.len() <= end as usize / 20, "{due:?}");
            covered = due.end;
            assert_eq!(schedule.is_behind, covered < end);
            covered == end
        });
        assert!(is_complete);
    }
}
