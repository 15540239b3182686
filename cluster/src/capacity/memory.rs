//! Measures the memory of this process against its limits.

use crate::{
    limits::{
        MEMORY_EXHAUSTED_PERCENT, MEMORY_FULL_PERCENT, MEMORY_HIGH_PERCENT, MEMORY_SAMPLE_MS, RESIDENT_MIN_PERCENT,
    },
    pressure::Pressure,
};
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::{
    fs::File,
    os::unix::fs::FileExt as _,
    time::{Duration, Instant},
};

/// The usage of the limit that is closest to being reached. Both numbers are 0 without a limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryUsage {
    /// What counts against the limit.
    pub bytes: u64,
    /// The limit.
    pub limit_bytes: u64,
}

impl MemoryUsage {
    fn percent(self) -> u64 {
        (self.bytes * 100).checked_div(self.limit_bytes).unwrap_or(0)
    }

    /// The threshold that it has reached.
    #[must_use]
    pub fn pressure(self) -> Pressure {
        match self.percent() {
            MEMORY_EXHAUSTED_PERCENT.. => Pressure::Exhausted,
            MEMORY_FULL_PERCENT.. => Pressure::Full,
            MEMORY_HIGH_PERCENT.. => Pressure::High,
            _ => Pressure::Normal,
        }
    }

    /// The most memory that resident users may take. It falls from half of the limit as the node gets full.
    pub(crate) fn resident_ceiling(self) -> Option<u64> {
        let (left, span) =
            (MEMORY_FULL_PERCENT.saturating_sub(self.percent()), MEMORY_FULL_PERCENT - MEMORY_HIGH_PERCENT);
        (left <= span)
            .then(|| self.limit_bytes / 100 * (RESIDENT_MIN_PERCENT + (50 - RESIDENT_MIN_PERCENT) * left / span))
    }
}

pub(super) struct MemoryMeter {
    /// It stays open, because a flood of connections may take all file descriptors.
    statm: File,
    limit_bytes: u64,
    data_limit_bytes: u64,
    last: Mutex<Option<(Instant, MemoryUsage)>>,
}

impl MemoryMeter {
    /// `None` without a limit, or without Linux's `/proc`.
    pub(super) fn new(limit_bytes: u64) -> Option<Self> {
        let statm = (limit_bytes > 0).then(|| File::open("/proc/self/statm"))?;
        let statm = statm
            .inspect_err(
                |error| tracing::warn!(%error, "cannot read /proc/self/statm, so limits.memory_bytes is not enforced"),
            )
            .ok()?;
        Some(Self {
            statm,
            limit_bytes,
            data_limit_bytes: getrlimit(Resource::Data).current.unwrap_or(0),
            last: Mutex::default(),
        })
    }

    pub(super) fn usage(&self) -> MemoryUsage {
        let mut last = self.last.lock();
        last.take_if(|(at, _)| at.elapsed() >= Duration::from_millis(MEMORY_SAMPLE_MS));
        last.get_or_insert_with(|| (Instant::now(), self.measure().unwrap_or_default())).1
    }

    fn measure(&self) -> Option<MemoryUsage> {
        let mut text = [0; 160];
        let length = self.statm.read_at(&mut text, 0).ok()?;
        let pages =
            str::from_utf8(&text[..length]).ok()?.split_ascii_whitespace().map_while(|pages| pages.parse::<u64>().ok());
        let sizes: Vec<u64> = pages.map(|pages| pages * rustix::param::page_size() as u64).collect();
        let [_, resident, shared, _, _, data, ..] = sizes[..] else { return None };
        let mapped = MemoryUsage { bytes: data, limit_bytes: self.data_limit_bytes };
        let anonymous = MemoryUsage { bytes: resident.saturating_sub(shared), limit_bytes: self.limit_bytes };
        Some(if mapped.percent() > anonymous.percent() { mapped } else { anonymous })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_evicted_before_growth_is_rejected() {
        let at = |bytes| MemoryUsage { bytes, limit_bytes: 1_000 };
        assert_eq!(
            [799, 800, 899, 900, 970].map(|bytes| (at(bytes).pressure(), at(bytes).resident_ceiling())),
            [
                (Pressure::Normal, None),
                (Pressure::High, Some(500)),
                (Pressure::High, Some(140)),
                (Pressure::Full, Some(100)),
                (Pressure::Exhausted, Some(100))
            ]
        );
    }
}
