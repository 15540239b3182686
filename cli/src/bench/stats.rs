//! Counts the acknowledgments and notifications of a benchmark, and records their latency.
//!
//! Owns the counters that all users of a run share. One clock is enough, because changes are sent and received in this
//! process. Each friend counts each change once: as received, or as superseded by a later one that was received.

use crate::latency::Latency;
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

/// The counters of one run.
pub(super) struct BenchStats {
    started: Instant,
    acknowledged: Mutex<Latency>,
    seen: Mutex<Latency>,
    superseded: AtomicU64,
    rejected: AtomicU64,
    /// All frames with presences.
    received: AtomicU64,
    /// Frames that carried a notification.
    frames: AtomicU64,
    /// For each user, the number of the last acknowledged change.
    latest: Vec<AtomicU64>,
}

/// Identifies a change, and is sent as its status text: the user's sequence number, and the send time or scheduled time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ChangeMarker {
    pub(super) number: u64,
    pub(super) sent_us: u64,
}

impl ChangeMarker {
    pub(super) fn text(self) -> String {
        format!("{}:{}", self.number, self.sent_us)
    }

    pub(super) fn read(text: &str) -> Option<Self> {
        let (number, sent_us) = text.split_once(':')?;
        Some(Self { number: number.parse().ok()?, sent_us: sent_us.parse().ok()? })
    }
}

impl BenchStats {
    pub(super) fn new(users: usize) -> Self {
        Self {
            started: Instant::now(),
            acknowledged: Mutex::default(),
            seen: Mutex::default(),
            superseded: AtomicU64::new(0),
            rejected: AtomicU64::new(0),
            received: AtomicU64::new(0),
            frames: AtomicU64::new(0),
            latest: (0..users).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// A moment on the clock of [`now_us`](Self::now_us).
    pub(super) fn us_at(&self, moment: Instant) -> u64 {
        u64::try_from(moment.saturating_duration_since(self.started).as_micros()).unwrap_or(u64::MAX)
    }

    /// Counts an acknowledged change of `user`.
    pub(super) fn record_ack(&self, user: usize, mark: ChangeMarker) {
        self.acknowledged.lock().record(self.now_us().saturating_sub(mark.sent_us));
        self.latest[user].store(mark.number, Ordering::Relaxed);
    }

    /// Counts a rejected change, which is counted nowhere else.
    pub(super) fn record_rejection(&self) {
        self.rejected.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a notification: a friend that knew change number `held` receives `mark`.
    pub(super) fn record_notification(&self, held: u64, mark: ChangeMarker) {
        self.seen.lock().record(self.now_us().saturating_sub(mark.sent_us));
        self.superseded.fetch_add(mark.number.saturating_sub(held + 1), Ordering::Relaxed);
    }

    /// Counts a frame with presences. `has_notification` says whether a notification was among them.
    pub(super) fn record_frame(&self, has_notification: bool) {
        self.received.fetch_add(1, Ordering::Relaxed);
        self.frames.fetch_add(u64::from(has_notification), Ordering::Relaxed);
    }

    pub(super) fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    pub(super) fn frames(&self) -> u64 {
        self.frames.load(Ordering::Relaxed)
    }

    pub(super) fn latest(&self, user: usize) -> u64 {
        self.latest[user].load(Ordering::Relaxed)
    }

    pub(super) fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }

    pub(super) fn superseded(&self) -> u64 {
        self.superseded.load(Ordering::Relaxed)
    }

    /// Applies `read` to the latencies of acknowledgments and of notifications.
    pub(super) fn map_latencies<T>(&self, read: impl Fn(&Latency) -> T) -> [T; 2] {
        [read(&self.acknowledged.lock()), read(&self.seen.lock())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_marker_round_trips_and_other_text_is_not_parsed_as_one() {
        let mark = ChangeMarker { number: 7, sent_us: 123 };
        assert_eq!(ChangeMarker::read(&mark.text()), Some(mark));
        for other in ["", "7", "7:", "a:1", "in a call: back at 5"] {
            assert_eq!(ChangeMarker::read(other), None, "{other}");
        }
    }

    #[test]
    fn superseded_changes_are_counted_once() {
        let tally = BenchStats::new(1);
        tally.record_notification(0, ChangeMarker { number: 1, sent_us: 0 });
        tally.record_notification(1, ChangeMarker { number: 4, sent_us: 0 });
        assert_eq!((tally.superseded(), tally.map_latencies(Latency::count)[1]), (2, 2));
    }
}
