//! When a user's last session ended, which decides when a guest expires. Invisible sessions count, so viewers never get it.

use crate::UnixMs;
use bincode::{Decode, Encode};

/// What is known of a user's last session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum LastSession {
    /// The user has a session, or none has ended since protocol version 8.
    Unknown,
    /// The user never had a session.
    Never,
    /// It ended at this time. For older and restored records, this is the time of the upgrade or the restore.
    EndedAt(UnixMs),
}

impl LastSession {
    /// When it ended, if that is known.
    #[must_use]
    pub fn ended_at(self) -> Option<UnixMs> {
        if let Self::EndedAt(at) = self { Some(at) } else { None }
    }

    /// Whether it ended at `cutoff` or earlier.
    #[must_use]
    pub fn has_ended_by(self, cutoff: UnixMs) -> bool {
        self.ended_at().is_some_and(|at| at <= cutoff)
    }
}
