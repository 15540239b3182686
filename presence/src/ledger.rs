//! The counters of a partition: its revision, its time, its users.

use crate::{
    UnixMs,
    limits::{AHEAD_MAX_MS, RESTORED_VERSION_GAP, RESTORED_VERSION_MAX},
};
use bincode::{Decode, Encode};

/// Whether `time` is so far ahead of the `present` that it must be corrected.
#[must_use]
pub fn is_ahead(time: UnixMs, present: UnixMs) -> bool {
    time > present.saturating_add(AHEAD_MAX_MS)
}

/// A version above those that an earlier cluster has published by `now`: the microseconds since 2020. No partition commits that fast, so
/// one that started at an earlier floor is below this one. The limit, reached in 2091, keeps a wrong clock from exhausting the versions.
#[must_use]
pub fn version_floor(now: UnixMs) -> u64 {
    const YEAR_2020: UnixMs = 1_577_836_800_000;
    now.saturating_sub(YEAR_2020).saturating_mul(1_000).min(RESTORED_VERSION_MAX / 2)
}

/// The counters in the header of a partition's state. The revision never decreases. The time decreases only by a correction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct Ledger {
    /// Rises with every command that had an effect. No version of a presence is above it.
    pub revision: u64,
    /// The latest time at which a command was applied, since the last correction.
    pub now: UnixMs,
    /// Users with stored data.
    pub users: u64,
    /// Users with a live session.
    pub online: u64,
    /// Live sessions.
    pub sessions: u64,
}

impl Ledger {
    /// Moves the revision above all versions that lost replicas may have published. Clients ignore versions that are
    /// lower than the one they have.
    pub fn skip_revisions(&mut self, now: UnixMs) {
        self.revision = self.revision.saturating_add(RESTORED_VERSION_GAP).max(version_floor(now));
    }

    /// Sets the time back to the `present` if a wrong clock had moved it ahead. Returns the time it had reached, or
    /// `None` if there was nothing to correct. The revision does not change, so presence versions keep rising.
    pub fn correct(&mut self, present: UnixMs) -> Option<UnixMs> {
        let ahead = is_ahead(self.now, present).then_some(self.now)?;
        self.now = present;
        Some(ahead)
    }

    /// Moves the time forward to `at`, never back, and returns it.
    pub(crate) fn advance(&mut self, at: UnixMs) -> UnixMs {
        self.now = self.now.max(at);
        self.now
    }

    /// Moves the revision to `floor` and above a restored `version`, and the time to `latest` at least. The gap is added only to a version
    /// above the floor. Otherwise, two restores of one backup would reach the same revision.
    pub(crate) fn advance_past(&mut self, version: u64, floor: u64, latest: UnixMs) -> UnixMs {
        self.revision = self.revision.max(floor);
        if version > floor {
            self.revision = self.revision.max(version.saturating_add(RESTORED_VERSION_GAP));
        }
        self.advance(latest)
    }
}
