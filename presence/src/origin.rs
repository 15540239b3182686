//! How a user came to be in this cluster, and which parts were written since. A restore decides by that what it replaces.

use crate::UnixMs;
use bincode::{Decode, Encode};

/// A set of the parts of a user that a restore takes as a whole, from the backup or from this cluster. The bits are on disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Parts(u8);

impl Parts {
    pub(crate) const STATUS: Self = Self(1);
    pub(crate) const LAST_SEEN_AUDIENCE: Self = Self(2);
    pub(crate) const DEVICES_AUDIENCE: Self = Self(4);
    pub(crate) const PROFILE: Self = Self(8);
    pub(crate) const SNOOZE: Self = Self(16);
    pub(crate) const QUIET_HOURS: Self = Self(32);
    pub(crate) const SCHEDULED_STATUSES: Self = Self(64);

    pub(crate) fn only_if(self, condition: bool) -> Self {
        if condition { self } else { Self::default() }
    }

    pub(crate) fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self.with(other) == self
    }
}

/// How a user came to be in this cluster. It is part of each record that was first stored under protocol version 11 or later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Origin {
    /// When the record was first stored.
    pub stored_at: UnixMs,
    /// What was written since.
    pub written: Parts,
    /// When the backup was taken that has last restored the user.
    pub restored_as_of: Option<UnixMs>,
}

impl Origin {
    /// Whether the user's data is from a backup that was taken at `time` or earlier.
    #[must_use]
    pub fn was_restored_as_of(self, time: UnixMs) -> bool {
        self.restored_as_of.is_some_and(|taken_at| taken_at <= time)
    }
}
