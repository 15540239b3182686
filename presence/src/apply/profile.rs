//! Changes a user's profile, and the mark that keeps older tokens from changing it back.

use super::{Relations, Transaction};
use crate::{
    outcome::{ChangedRow, CommandReply},
    profile_claim::{MissingClaims, ProfileClaim},
    protocol::PROTOCOL_WITH_PROFILE_CLAIMS,
    record::Profile,
};

impl<R: Relations> Transaction<'_, R> {
    /// Replaces or removes the profile, as decided in the second `at_s`.
    pub(super) fn set_profile(&mut self, profile: Option<Profile>, at_s: u64) -> CommandReply {
        if self.is_known || profile.is_some() {
            self.mark_profile(at_s);
        }
        if core::mem::replace(&mut self.record.has_profile, profile.is_some()) || profile.is_some() {
            self.rows.push(ChangedRow::Profile(profile.clone()));
        }
        profile.map_or(CommandReply::Done, CommandReply::Profile)
    }

    pub(super) fn claim_profile(&mut self, claim: &ProfileClaim, missing: &MissingClaims) -> CommandReply {
        let (stored, mark) = (self.relations.profile(), self.relations.groups().mark);
        if let Some(profile) = claim.applied_to(missing, stored, Some(&self.record), mark, self.now) {
            self.set_profile(Some(profile), claim.issued_at_s);
        }
        CommandReply::Done
    }

    pub(super) fn mark_profile(&mut self, at_s: u64) {
        if self.relations.protocol_version() >= PROTOCOL_WITH_PROFILE_CLAIMS {
            self.record.profile_mark_s = self.record.profile_mark_s.max(at_s);
        }
    }
}
