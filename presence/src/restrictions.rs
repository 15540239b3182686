//! A user's ban and revoked tokens, and whether they deny a token.

use crate::{UnixMs, id::UserId, limits::ISSUED_AHEAD_MAX_S};
use bincode::{Decode, Encode};

/// The end of a ban that lasts until it is lifted, or of a revocation that never ends.
pub const FOREVER: UnixMs = UnixMs::MAX;

/// A token whose scope is just `user`. No other can be denied.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UserToken {
    /// Its `sub`.
    pub user: UserId,
    /// Its `iat`, if it has a valid one.
    pub issued_at: Option<UnixMs>,
}

/// Why a valid token is denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Denial {
    /// Its user is banned.
    #[error("the user is banned")]
    Banned,
    /// It was issued before the cutoff.
    #[error("iat: the token was revoked; get a new one")]
    Revoked,
    /// There is a cutoff, and it has no `iat`.
    #[error(
        "iat: is missing or invalid; the user's earlier tokens were revoked, so a token must say when it was issued"
    )]
    Undated,
}

/// The revocation of a user's earlier tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Revocation {
    /// The cutoff.
    pub issued_before: UnixMs,
    /// When it ceases to apply.
    pub until: UnixMs,
}

/// What keeps a user out. It does not make the user exist, and outlasts a deletion. The default is not stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Restrictions {
    /// When the ban ends, which may be [`FOREVER`].
    pub banned_until: Option<UnixMs>,
    /// The revocation.
    pub revocation: Option<Revocation>,
}

/// A change of a user's restrictions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum RestrictionChange {
    /// Replaces the ban with one for this many seconds, or without an end.
    Ban(Option<u64>),
    /// Lifts the ban.
    Unban,
    /// Revokes tokens.
    Revoke {
        /// The cutoff. The default is the next full second.
        issued_before: Option<UnixMs>,
        /// For how long it applies. [`FOREVER`] never ends.
        keep_s: u64,
    },
    /// Adds the restrictions from a backup.
    Restore(Restrictions),
}

impl RestrictionChange {
    /// Revokes all tokens that were issued so far.
    pub const REVOKE_FOR_GOOD: Self = Self::Revoke { issued_before: None, keep_s: FOREVER };
}

impl Restrictions {
    /// Those that apply at `now`.
    #[must_use]
    pub fn at(self, now: UnixMs) -> Self {
        Self {
            banned_until: self.banned_until.filter(|until| now < *until),
            revocation: self.revocation.filter(|revocation| now < revocation.until),
        }
    }

    /// Decides on a token of the user.
    ///
    /// # Errors
    /// Why it is denied. A ban comes first, because a new token would not help.
    pub fn check(self, token: &UserToken, now: UnixMs) -> Result<(), Denial> {
        let Self { banned_until, revocation } = self.at(now);
        match (banned_until, revocation, token.issued_at) {
            (Some(_), ..) => Err(Denial::Banned),
            (_, Some(_), None) => Err(Denial::Undated),
            (_, Some(revocation), Some(issued_at)) if issued_at < revocation.issued_before => Err(Denial::Revoked),
            _ => Ok(()),
        }
    }

    /// Whether a wrong clock has put the cutoff into the future, where it would deny new tokens too.
    #[must_use]
    pub fn is_ahead(self, now: UnixMs) -> bool {
        self.revocation.is_some_and(|revocation| revocation.issued_before / 1_000 > now / 1_000 + ISSUED_AHEAD_MAX_S)
    }

    /// Drops what has expired, and corrects a cutoff that is ahead.
    pub(crate) fn pruned(mut self, now: UnixMs) -> Self {
        if self.is_ahead(now) {
            self.revocation = self.revocation.map(|ahead| Revocation { issued_before: next_second(now), ..ahead });
        }
        self.at(now)
    }

    /// The result of a change at `now`.
    pub(crate) fn after(self, change: RestrictionChange, now: UnixMs) -> Self {
        let current = self.pruned(now);
        let after_s = |seconds: u64| now.saturating_add(seconds.saturating_mul(1_000));
        match change {
            RestrictionChange::Ban(seconds) => Self { banned_until: Some(seconds.map_or(FOREVER, after_s)), ..current },
            RestrictionChange::Unban => Self { banned_until: None, ..current },
            RestrictionChange::Revoke { issued_before, keep_s } => {
                let issued_before = issued_before.unwrap_or(next_second(now));
                let revocation = Some(Revocation { issued_before, until: after_s(keep_s) });
                current.stricter(Self { banned_until: None, revocation }.pruned(now))
            }
            RestrictionChange::Restore(restored) => current.stricter(restored.pruned(now)),
        }
    }

    /// The restrictions of both.
    #[must_use]
    pub fn stricter(self, other: Self) -> Self {
        let revocation = self.revocation.into_iter().chain(other.revocation).reduce(|one, other| Revocation {
            issued_before: one.issued_before.max(other.issued_before),
            until: one.until.max(other.until),
        });
        Self { banned_until: self.banned_until.max(other.banned_until), revocation }
    }
}

fn next_second(now: UnixMs) -> UnixMs {
    (now / 1_000 + 1).saturating_mul(1_000)
}
