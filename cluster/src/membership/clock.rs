//! Checks the wall clocks of nodes by their heartbeats, and computes the median time.
//!
//! The rule, for any number of nodes: the clocks are sorted, and the median is right as long as fewer than half are wrong. An even number
//! of clocks has two in the middle. While those two differ, it is unknown which one is right: neither corrects the time, and neither counts
//! as wrong. So of two nodes neither corrects the other. Of three nodes with one down, a wrong clock corrects nothing.

use crate::base::{
    limits::{CLOCK_SKEW_MAX_MS, CLOCK_SKEW_SAMPLES},
    time::cluster_time::JUMP_MS,
};

/// This node's clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalClocks {
    /// The wall clock, which may be set.
    pub(crate) unix_ms: u64,
    /// The monotonic clock.
    pub(crate) now_ms: u64,
}

impl LocalClocks {
    /// Measures a clock that shows `unix_ms` now.
    pub(crate) fn measure(self, unix_ms: u64) -> ClockOffset {
        ClockOffset {
            ahead_ms: signed_diff(unix_ms, self.unix_ms),
            local_offset_ms: signed_diff(self.unix_ms, self.now_ms),
        }
    }
}

/// A node's clock, measured against this node's.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClockOffset {
    /// How far it is ahead of this node's wall clock.
    pub(crate) ahead_ms: i64,
    /// This node's wall clock against its monotonic one. It changes when the wall clock is set, or when the machine was suspended.
    local_offset_ms: i64,
}

fn signed_diff(a: u64, b: u64) -> i64 {
    i64::try_from(i128::from(a) - i128::from(b)).unwrap_or(i64::MAX)
}

/// The two middle values of a set of clocks, each given by how far it is `ahead` of this node's. For an odd count they are the same.
pub(super) fn middle_pair(ahead: &mut [i64]) -> Option<(i64, i64)> {
    ahead.sort_unstable();
    Some((*ahead.get(ahead.len().checked_sub(1)? / 2)?, *ahead.get(ahead.len() / 2)?))
}

/// Whether a clock that is `ahead_ms` of this node's is far from the median of `all`, which includes it.
pub(crate) fn is_outlier(ahead_ms: i64, all: impl Iterator<Item = ClockOffset>) -> bool {
    let mut ahead: Vec<i64> = all.map(|clock| clock.ahead_ms).collect();
    middle_pair(&mut ahead)
        .is_some_and(|(earlier, later)| ahead_ms.abs_diff(ahead_ms.clamp(earlier, later)) > CLOCK_SKEW_MAX_MS)
}

/// The median time; `None` unless the clocks of a majority of all `members` are known, and while the two in the middle differ. Clocks that
/// were measured before this node's own clock was set do not count.
pub(crate) fn median(clocks: impl Iterator<Item = ClockOffset>, members: usize, local: LocalClocks) -> Option<u64> {
    let local_offset_ms = signed_diff(local.unix_ms, local.now_ms);
    let same = clocks.filter(|clock| clock.local_offset_ms.abs_diff(local_offset_ms) <= JUMP_MS);
    let mut ahead: Vec<i64> = same.map(|clock| clock.ahead_ms).collect();
    let (earlier, later) = middle_pair(&mut ahead).filter(|_| ahead.len() * 2 > members)?;
    (later.abs_diff(earlier) <= CLOCK_SKEW_MAX_MS).then(|| local.unix_ms.saturating_add_signed(later))
}

/// The verdict about a node's clock.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ClockVerdict {
    /// Whether the clock counts as wrong.
    pub(crate) is_skewed: bool,
    /// Heartbeats in a row that contradict `is_skewed`.
    contradictions: u8,
    /// Heartbeats so far, up to the number that a verdict needs.
    samples: u8,
}

impl ClockVerdict {
    /// Records a heartbeat, whose clock was `far` from the median or not. A single heartbeat changes nothing, since it may have been
    /// delayed.
    pub(crate) fn observe(&mut self, far: bool) {
        self.samples = self.samples.saturating_add(1).min(CLOCK_SKEW_SAMPLES);
        self.contradictions = if far == self.is_skewed { 0 } else { self.contradictions + 1 };
        if self.contradictions >= CLOCK_SKEW_SAMPLES {
            (self.is_skewed, self.contradictions) = (far, 0);
        }
    }

    /// Starts counting heartbeats again, because one more clock may have moved the median.
    pub(crate) fn reset_samples(&mut self) {
        self.samples = 0;
    }

    /// Whether there were enough heartbeats for a verdict, and the last one agrees with it.
    pub(crate) fn is_known(self) -> bool {
        self.samples >= CLOCK_SKEW_SAMPLES && self.contradictions == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: u64 = 1_000_000;
    const WRONG: u64 = RIGHT + 3_600_000;

    /// What the median clock shows if the known clocks of `members` members are `shown`.
    fn of(shown: &[u64], members: usize) -> Option<u64> {
        let local = LocalClocks { unix_ms: RIGHT, now_ms: 10 };
        median(shown.iter().map(|shown| local.measure(*shown)), members, local)
    }

    #[test]
    fn the_median_clock_requires_a_majority() {
        assert_eq!((of(&[], 0), of(&[RIGHT], 1)), (None, Some(RIGHT)));
        assert_eq!((of(&[RIGHT], 2), of(&[RIGHT, RIGHT, RIGHT], 6)), (None, None));
        assert_eq!(of(&[WRONG, RIGHT, RIGHT + 9], 3), Some(RIGHT + 9));
    }

    #[test]
    fn a_minority_of_wrong_clocks_is_outvoted_and_a_tie_gives_no_median() {
        const BEHIND: u64 = 1;
        for members in 1..=5 {
            for heard in members / 2 + 1..=members {
                for wrong in 0..=heard / 2 {
                    let is_known = wrong * 2 < heard;
                    for off in [BEHIND, WRONG] {
                        let shown: Vec<u64> = (0..heard).map(|n| if n < wrong { off } else { RIGHT }).collect();
                        assert_eq!(of(&shown, members), is_known.then_some(RIGHT), "{shown:?} of {members}");
                        let local = LocalClocks { unix_ms: RIGHT, now_ms: 10 };
                        let all = || shown.iter().map(|shown| local.measure(*shown));
                        assert!(!is_outlier(0, all()), "a right one may lead: {shown:?}");
                        let far = is_outlier(local.measure(off).ahead_ms, all());
                        assert!(wrong == 0 || far == is_known, "{shown:?}");
                    }
                }
            }
        }
        assert_eq!(of(&[BEHIND, WRONG, RIGHT, RIGHT], 5), Some(RIGHT), "wrong in both directions");
        assert_eq!(of(&[RIGHT, RIGHT + 9], 2), Some(RIGHT + 9), "time is put back by it");
    }

    #[test]
    fn measurements_taken_before_the_local_clock_was_set_are_ignored() {
        let before = LocalClocks { unix_ms: WRONG, now_ms: 10 };
        let measured = [WRONG, RIGHT, RIGHT].map(|shown| before.measure(shown));
        assert_eq!(median(measured.into_iter(), 3, before), Some(RIGHT));
        // This node's clock is right again, but the old measurements would make the others look an hour behind.
        let after = LocalClocks { unix_ms: RIGHT + 10, now_ms: 20 };
        assert_eq!(median(measured.into_iter(), 3, after), None);
        let anew = [after.measure(RIGHT + 10), after.measure(RIGHT + 11), measured[2]];
        assert_eq!(median(anew.into_iter(), 3, after), Some(RIGHT + 11));
    }
}
