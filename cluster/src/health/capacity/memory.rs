//! Measures the memory of this process against its limits.

use super::system::{Cgroup, SystemLimits};
use crate::base::{
    limits::{
        MEMORY_EXHAUSTED_PERCENT, MEMORY_FULL_PERCENT, MEMORY_HIGH_PERCENT, MEMORY_LIMITS_MS, MEMORY_SAMPLE_MS,
        MEMORY_SHEDDING_MIN_PERCENT, MEMORY_SHEDDING_MS, RESIDENT_MIN_PERCENT,
    },
    pressure::Pressure,
};
use parking_lot::Mutex;
use std::{
    cmp::Reverse,
    fs::File,
    io,
    os::unix::fs::FileExt as _,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

/// The usage of the limit that is closest to being reached. Both numbers are 0 without a limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryUsage {
    /// What counts against the limit.
    pub bytes: u64,
    pub limit_bytes: u64,
    /// The part that closing stalled readers may be about to free.
    shedding_bytes: u64,
}

fn pressure_at(percent: u64) -> Pressure {
    match percent {
        MEMORY_EXHAUSTED_PERCENT.. => Pressure::Exhausted,
        MEMORY_FULL_PERCENT.. => Pressure::Full,
        MEMORY_HIGH_PERCENT.. => Pressure::High,
        _ => Pressure::Normal,
    }
}

impl MemoryUsage {
    fn new(bytes: u64, limit_bytes: u64) -> Self {
        Self { bytes, limit_bytes, shedding_bytes: 0 }
    }

    fn percent(self) -> u64 {
        (self.bytes * 100).checked_div(self.limit_bytes).unwrap_or(0)
    }

    /// The threshold that it has reached.
    pub fn pressure(self) -> Pressure {
        match pressure_at(self.percent()) {
            Pressure::Full => {
                let rest = Self::new(self.bytes.saturating_sub(self.shedding_bytes), self.limit_bytes);
                pressure_at(rest.percent()).max(Pressure::High)
            }
            other => other,
        }
    }

    /// The most memory that resident users may take. It falls from half of the limit as the node gets full.
    pub(super) fn resident_ceiling(self) -> Option<u64> {
        let (left, span) =
            (MEMORY_FULL_PERCENT.saturating_sub(self.percent()), MEMORY_FULL_PERCENT - MEMORY_HIGH_PERCENT);
        (left <= span)
            .then(|| self.limit_bytes / 100 * (RESIDENT_MIN_PERCENT + (50 - RESIDENT_MIN_PERCENT) * left / span))
    }
}

pub(super) struct MemoryMeter {
    /// It stays open, because a flood of connections may take all file descriptors. `None` without a limit, or without Linux's `/proc`.
    statm: Option<File>,
    configured_bytes: Option<u64>,
    system: Mutex<SystemLimits>,
    /// The usage of the cgroup's limit at the last measurement; 0 if closing readers would not help.
    cgroup_percent: AtomicU64,
    cgroup_full_since: Mutex<Option<Instant>>,
    last: Mutex<Option<(Instant, MemoryUsage)>>,
}

impl MemoryMeter {
    /// Follows the system's limits until it is dropped. That takes a thread, because a cgroup's statistics can be slow to read.
    pub(super) fn start(configured_bytes: Option<u64>) -> io::Result<Arc<Self>> {
        let statm = (configured_bytes != Some(0)).then(|| File::open("/proc/self/statm"));
        if let Some(Err(error)) = &statm {
            tracing::warn!(%error, "cannot read /proc/self/statm, so limits.memory_bytes is not enforced");
        }
        let meter = Arc::new(Self {
            statm: statm.and_then(Result::ok),
            configured_bytes: configured_bytes.filter(|bytes| *bytes > 0),
            system: Mutex::new(SystemLimits::read(None)),
            cgroup_percent: AtomicU64::new(0),
            cgroup_full_since: Mutex::default(),
            last: Mutex::default(),
        });
        let (weak, mut last) = (Arc::downgrade(&meter), meter.system.lock().cgroup);
        thread::Builder::new().name("memory-limits".into()).spawn(move || {
            loop {
                thread::sleep(Duration::from_millis(MEMORY_LIMITS_MS[usize::from(last.is_none())]));
                let Some(meter) = weak.upgrade() else { return };
                let limits = SystemLimits::read(last);
                last = limits.cgroup;
                *meter.system.lock() = limits;
            }
        })?;
        Ok(meter)
    }

    /// `limits.memory_bytes`, or its default if that is unset or 0.
    pub(super) fn limit_bytes(&self) -> u64 {
        self.configured_bytes.unwrap_or_else(|| self.system.lock().smallest())
    }

    pub(super) fn socket_pressure(&self) -> Pressure {
        pressure_at(self.cgroup_percent.load(Relaxed))
    }

    pub(super) fn usage(&self) -> MemoryUsage {
        let Some(statm) = &self.statm else { return MemoryUsage::default() };
        let mut last = self.last.lock();
        last.take_if(|(at, _)| at.elapsed() >= Duration::from_millis(MEMORY_SAMPLE_MS));
        last.get_or_insert_with(|| (Instant::now(), self.measure(statm).unwrap_or_default())).1
    }

    fn measure(&self, statm: &File) -> Option<MemoryUsage> {
        let mut text = [0; 160];
        let length = statm.read_at(&mut text, 0).ok()?;
        let pages =
            str::from_utf8(&text[..length]).ok()?.split_ascii_whitespace().map_while(|pages| pages.parse::<u64>().ok());
        let sizes: Vec<u64> = pages.map(|pages| pages * rustix::param::page_size() as u64).collect();
        let [_, resident, shared, _, _, data, ..] = sizes[..] else { return None };
        let (anonymous, system) = (resident.saturating_sub(shared), *self.system.lock());
        let usages = [
            MemoryUsage::new(data, system.data.unwrap_or(0)),
            MemoryUsage::new(anonymous, self.configured_bytes.unwrap_or(system.machine)),
            self.measure_cgroup(system.cgroup, anonymous),
        ];
        let limited = usages.into_iter().filter(|usage| usage.limit_bytes > 0);
        limited.max_by_key(|usage| (usage.pressure(), usage.percent(), Reverse(usage.limit_bytes)))
    }

    fn measure_cgroup(&self, cgroup: Option<Cgroup>, anonymous: u64) -> MemoryUsage {
        let Cgroup { limit, sockets, kernel } = cgroup.unwrap_or_default();
        let mut usage = MemoryUsage::new(anonymous + sockets + kernel, limit);
        let may_help = usage.percent() >= MEMORY_FULL_PERCENT || sockets >= limit / 100 * MEMORY_SHEDDING_MIN_PERCENT;
        self.cgroup_percent.store(if may_help { usage.percent() } else { 0 }, Relaxed);
        let mut full_since = self.cgroup_full_since.lock();
        if usage.percent() < MEMORY_FULL_PERCENT {
            *full_since = None;
        } else if full_since.get_or_insert_with(Instant::now).elapsed() < Duration::from_millis(MEMORY_SHEDDING_MS) {
            usage.shedding_bytes = sockets;
        }
        usage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_buffers_that_are_being_freed_reject_nothing_below_the_last_threshold() {
        let at = |(bytes, shedding_bytes)| MemoryUsage { bytes, limit_bytes: 1_000, shedding_bytes }.pressure();
        assert_eq!([(950, 600), (950, 50), (970, 600)].map(at), [Pressure::High, Pressure::Full, Pressure::Exhausted]);
    }

    #[test]
    fn users_are_evicted_before_growth_is_rejected() {
        let at = |bytes| MemoryUsage::new(bytes, 1_000);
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
