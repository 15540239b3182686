//! What stays of a deleted user for good: when that was, and the cutoff for the user's tokens. It is stored without the id.

use crate::{
    UnixMs,
    restrictions::{FOREVER, Restrictions, Revocation},
};
use bincode::{Decode, Encode};

/// What a deletion leaves behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    /// No mark: guests have temporary ids, whose marks would pile up.
    OfGuest,
    KeepingTokens,
    RevokingTokens,
}

/// The mark of a deletion. It is stored under the [digest](crate::ring::UserDigest) of the id, and is part of backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct DeletionMark {
    /// When the user was last deleted. An older backup does not bring the user back.
    pub deleted_at: UnixMs,
    /// Tokens that were issued earlier are revoked.
    pub issued_before: Option<UnixMs>,
}

impl DeletionMark {
    /// The later of each time.
    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self {
            deleted_at: self.deleted_at.max(other.deleted_at),
            issued_before: self.issued_before.max(other.issued_before),
        }
    }

    /// The restrictions that it imposes.
    #[must_use]
    pub fn restrictions(self) -> Restrictions {
        let revocation = self.issued_before.map(|issued_before| Revocation { issued_before, until: FOREVER });
        Restrictions { banned_until: None, revocation }
    }
}
