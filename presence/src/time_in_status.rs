//! Sums up how long a user had each status, from the history.
//!
//! An entry's status lasts until the next entry. Time for which that would be a guess is unknown.

use crate::{
    UnixMs,
    history::{HistoryEntry, Reason},
    status::TrueStatus,
};
use core::ops::Range;

/// The milliseconds that a user has spent in each status. They add up to the requested span.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are named after the statuses")]
pub struct TimeInStatus {
    pub online: u64,
    pub away: u64,
    pub dnd: u64,
    pub invisible: u64,
    pub offline: u64,
    pub unknown: u64,
}

/// Computes a [`TimeInStatus`] from history entries, newest first.
#[derive(Debug, Clone)]
pub struct StatusTally {
    time: TimeInStatus,
    /// The part of the span that has passed, and that no entry has covered yet.
    rest: Range<UnixMs>,
    /// Whether the entry that was added last is that of a restore that recorded no gap.
    precedes_restore: bool,
}

impl StatusTally {
    /// A tally in which all of `span` is unknown.
    #[must_use]
    pub fn new(span: Range<UnixMs>, now: UnixMs) -> Self {
        let time = TimeInStatus { unknown: span.end.saturating_sub(span.start), ..TimeInStatus::default() };
        Self { time, rest: span.start..span.end.min(now), precedes_restore: false }
    }

    /// Adds the next older entry. Begin with the first one after the span, if there is any: it may be that of a restore.
    pub fn add(&mut self, entry: &HistoryEntry) {
        let start = entry.at.max(self.rest.start).min(self.rest.end);
        let gap = entry.gap.as_ref().map_or(0, |gap| gap.end.min(self.rest.end).saturating_sub(gap.start.max(start)));
        let known = if self.precedes_restore { 0 } else { self.rest.end - start - gap };
        self.time.unknown -= known;
        *match entry.status {
            TrueStatus::Online => &mut self.time.online,
            TrueStatus::Away => &mut self.time.away,
            TrueStatus::Dnd => &mut self.time.dnd,
            TrueStatus::Invisible => &mut self.time.invisible,
            TrueStatus::Offline => &mut self.time.offline,
        } += known;
        self.rest.end = start;
        // Before protocol version 11, the entry of a restore had no cause. Before 10, that of a lost node had none either.
        self.precedes_restore = entry.reason == Reason::NodeLost && entry.end.is_none();
    }

    /// Whether older entries cannot change the result.
    pub fn is_complete(&self) -> bool {
        self.rest.is_empty()
    }

    /// The result for the entries that were added.
    pub fn time(&self) -> TimeInStatus {
        self.time
    }
}
