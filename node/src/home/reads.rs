//! What the reads of a home have in common: the effective settings, the check of a token, and its half of each visibility decision.

use super::effective_settings::EffectiveSettings;
use crate::{home::replica::Replica, wire::error::HomeError};
use parking_lot::RwLock;
use rollcall_cluster::{NotHosted, ReadError, Subject, View};
use rollcall_presence::{
    GroupId, Intent, ListKind, PublicPresence, Rejection, UserId, UserRecord, Viewer,
    profile_claim::MissingClaims,
    restrictions::UserToken,
    visibility::{Visibility, shares_group, subject_allows},
};
use std::sync::Arc;

impl From<NotHosted> for HomeError {
    fn from(_: NotHosted) -> Self {
        Self::NoHome
    }
}

impl From<ReadError> for HomeError {
    fn from(error: ReadError) -> Self {
        tracing::error!(%error, "store read failed");
        Self::Storage
    }
}

/// The reads of one partition.
pub(crate) struct Reads {
    replica: Arc<Replica>,
    pub(super) effective: RwLock<EffectiveSettings>,
}

impl Reads {
    pub(crate) fn new(replica: Arc<Replica>, effective: EffectiveSettings) -> Self {
        Self { replica, effective: RwLock::new(effective) }
    }

    /// Rejects a token that is revoked, or whose user is banned.
    pub(crate) fn check_token(&self, token: &UserToken) -> Result<(), HomeError> {
        let restrictions = self.replica.group.read(|view| view.restrictions(&token.user))??;
        Ok(restrictions.check(token, self.replica.clock.unix_ms()).map_err(Rejection::Denied)?)
    }

    /// Whether `intent` is a token's claim that would leave the user's profile as it is.
    pub(super) fn repeats_profile(&self, user: &UserId, intent: &Intent) -> Result<bool, HomeError> {
        let none = MissingClaims::default();
        let Intent::ClaimProfile(claim, missing) = intent else { return Ok(false) };
        let missing = missing.as_ref().unwrap_or(&none);
        self.replica.group.read(|view| {
            let (record, mark) = (view.resident_record(user)?, view.user_groups(user)?.mark);
            let now = self.replica.clock.unix_ms();
            Ok(claim.applied_to(missing, view.profile(user)?, record.as_deref(), mark, now).is_none())
        })?
    }

    /// The subject's half of the decision: whether the subject allows the viewer apart from groups. A rejection takes the same reads as an
    /// unknown user. Only where the result is yes without them, the blocks are left out: most users have none.
    fn allows(&self, viewer: &Viewer, subject: &Subject<'_>) -> Result<bool, ReadError> {
        let visibility = self.visibility();
        if subject_allows(visibility, subject.id(), viewer, false, true) {
            return Ok(true); // no list binds this viewer
        }
        let is_open = visibility == Visibility::Everyone;
        if (is_open || subject.has_in_last_contacts(&viewer.user)?) && subject.has_no_blocks() {
            return Ok(true);
        }
        let is_listed = is_open || subject.lists(ListKind::Contacts, &viewer.user)?;
        Ok(subject_allows(visibility, subject.id(), viewer, is_listed, subject.lists(ListKind::Blocks, &viewer.user)?))
    }

    /// With `groups`, the subject's half of the decision where only a shared group could permit the view. Every rejection reads both lists.
    pub(crate) fn allows_by(
        &self,
        viewer: &Viewer,
        groups: Option<&[GroupId]>,
        subject: &Subject<'_>,
    ) -> Result<bool, ReadError> {
        let Some(groups) = groups else { return self.allows(viewer, subject) };
        let is_shared = shares_group(&subject.groups()?, groups);
        let is_blocked = subject.lists(ListKind::Blocks, &viewer.user)?;
        Ok(subject_allows(Visibility::Contacts, subject.id(), viewer, is_shared, is_blocked))
    }

    pub(crate) fn visibility(&self) -> Visibility {
        self.effective.read().visibility.unwrap_or(Visibility::Contacts)
    }

    pub(crate) fn knows_visibility(&self) -> bool {
        self.effective.read().visibility.is_some()
    }

    pub(crate) fn history_max(&self) -> u32 {
        self.effective.read().history_max
    }

    pub(crate) fn history_age_ms(&self) -> u64 {
        self.effective.read().history_age_ms
    }
}

/// What viewers are shown of a user with this record.
pub(crate) fn public_presence(user: &UserId, record: Option<&UserRecord>) -> PublicPresence {
    record.map_or_else(|| PublicPresence::never_seen(user.clone()), |record| PublicPresence::of(user, record))
}

/// Which of `others` the user blocks. Most users block no one.
pub(crate) fn blocked(view: &View<'_>, user: &UserId, others: &[UserId]) -> Result<Vec<bool>, ReadError> {
    if view.resident_record(user)?.is_none_or(|record| record.blocks == 0) {
        return Ok(vec![false; others.len()]);
    }
    others.iter().map(|other| view.is_listed(user, ListKind::Blocks, other)).collect()
}
