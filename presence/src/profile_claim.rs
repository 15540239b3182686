//! The parts of a profile that a token claims, and when they replace the stored ones.

use crate::{
    UnixMs,
    groups::GroupMark,
    limits::{ISSUED_AHEAD_MAX_S, PROFILE_META_MAX_BYTES},
    meta::Meta,
    record::{Profile, UserRecord},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

/// The claims of a token that belong in its user's profile.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ProfileClaim {
    /// The name, if the token has one.
    pub name: Option<Box<str>>,
    /// The members of the profile's `meta` that it has.
    pub meta: Meta,
    /// The token's `iat`.
    pub issued_at_s: u64,
}

/// The parts of a profile that a token removes, because it lacks their claims.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct MissingClaims {
    /// Whether it removes the name.
    pub name: bool,
    /// The keys of the profile's `meta`, each as a JSON string.
    pub keys: Vec<Box<str>>,
}

impl ProfileClaim {
    /// The profile after this claim; `None` if it stays. The group `mark` is all that a deletion leaves of a user.
    #[must_use]
    pub fn applied_to(
        &self,
        missing: &MissingClaims,
        stored: Option<Profile>,
        record: Option<&UserRecord>,
        mark: Option<GroupMark>,
        now: UnixMs,
    ) -> Option<Profile> {
        let deleted_s = mark.filter(|mark| mark.is_deletion).map_or(0, |mark| mark.at_s);
        let latest_s = now / 1_000 + ISSUED_AHEAD_MAX_S;
        // A mark from a wrong clock must not block tokens until that time.
        let set_s = record.map(|record| record.profile_mark_s).filter(|set_s| *set_s <= latest_s).unwrap_or(0);
        if self.issued_at_s <= deleted_s.max(set_s) || self.issued_at_s > latest_s {
            return None;
        }
        let stored = stored.unwrap_or_else(Profile::empty);
        let mut meta = stored.meta.clone();
        let is_kept = |(key, _): &(&str, &str)| missing.keys.iter().all(|other| **other != **key);
        if !meta.members().iter().all(is_kept) {
            meta = Meta::from_members(meta.members().into_iter().filter(is_kept), PROFILE_META_MAX_BYTES)?;
        }
        for member in self.meta.members() {
            let members = meta.members();
            if !members.contains(&member)
                && let Some(extended) = Meta::from_members(members.into_iter().chain([member]), PROFILE_META_MAX_BYTES)
            {
                meta = extended;
            }
        }
        let name = self.name.clone().or_else(|| stored.name.clone().filter(|_| !missing.name));
        Some(Profile { name, meta }).filter(|new| *new != stored)
    }
}
