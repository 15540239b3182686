//! The reads that a home serves from its store: manual statuses, lists, history, presences, and its half of each visibility decision.

use super::{
    effective_settings::EffectiveSettings,
    rosters::members::read_members,
    sessions::activity::{self, Connectivity},
    term::ListChanges,
};
use crate::{
    home::{actors::mailbox::Mailbox, replica::Replica},
    wire::{
        activity::ActivityReport,
        group_members::MembersRequest,
        request::{CheckedUser, Grant, HomeError, HomeReply, HomeRequest, Permission},
    },
};
use parking_lot::RwLock;
use rollcall_cluster::{NotHosted, ReadError, Subject, View, Viewed};
use rollcall_presence::{
    ChangedRow, GroupId, Intent, ListKind, Outcome, PublicPresence, Rejection, UserId, UserRecord, Viewer,
    limits::CONTACTS_MAX,
    limits::history_trim_batch,
    profile_claim::MissingClaims,
    restrictions::UserToken,
    visibility::{Visibility, shares_group, subject_allows, viewer_allows},
};
use std::{collections::BTreeMap, sync::Arc};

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
    mailbox: Arc<Mailbox>,
    pub(super) effective: RwLock<EffectiveSettings>,
}

impl Reads {
    pub(crate) fn new(replica: Arc<Replica>, mailbox: Arc<Mailbox>, effective: EffectiveSettings) -> Self {
        Self { replica, mailbox, effective: RwLock::new(effective) }
    }

    /// Serves a read immediately, if this node holds the lease. `None` for other requests, and where the lease must be confirmed first, or
    /// the partition's actor must respond.
    #[must_use]
    pub(crate) fn read_now(&self, request: &HomeRequest) -> Option<Result<HomeReply, HomeError>> {
        if let HomeRequest::WithToken(with) = request {
            return self.read_now(&with.request).map(|reply| self.check_token(&with.token).and(reply));
        }
        if !is_read(request)
            || self.replica.is_suspended()
            || self.lacks_visibility_for(request)
            || !self.replica.group.is_confirmed()
        {
            return None;
        }
        // The watch is sent before the read, so that the node gets every change that is applied after the read.
        if let HomeRequest::Subscribe { instance, subjects, .. } = request
            && !self.mailbox.try_watch(instance, subjects.clone())
        {
            return None;
        }
        Some(self.read_as(request, false))
    }

    /// Serves a read at the home. If the lease cannot be confirmed, presences are marked as stale, and other reads are rejected.
    pub(super) async fn read(&self, request: HomeRequest) -> Result<HomeReply, HomeError> {
        let stale = self.replica.confirm_lease().await.is_err();
        if stale && !may_be_stale(&request) {
            return Err(HomeError::NoHome);
        }
        if let HomeRequest::Subscribe { instance, subjects, .. } = &request {
            self.mailbox.watch(instance, subjects).await?;
        }
        self.read_as(&request, stale)
    }

    /// Serves a read from the local replica while no home can be reached. The response is marked as stale.
    ///
    /// # Errors
    /// `NoHome` for reads that must not be stale, and where there is no replica.
    pub(crate) fn read_stale(&self, request: &HomeRequest) -> Result<HomeReply, HomeError> {
        if let HomeRequest::WithToken(with) = request {
            self.check_token(&with.token)?;
        }
        let request = request.inner();
        if !may_be_stale(request) || self.lacks_visibility_for(request) {
            return Err(HomeError::NoHome);
        }
        self.read_as(request, true)
    }

    /// Rejects a token that is revoked, or whose user is banned.
    pub(super) fn check_token(&self, token: &UserToken) -> Result<(), HomeError> {
        let restrictions = self.replica.group.read(|view| view.restrictions(&token.user))??;
        Ok(restrictions.check(token, self.replica.clock.unix_ms()).map_err(Rejection::Denied)?)
    }

    /// The records of `users`. They are not loaded into memory: most recipients of a push are offline.
    pub(super) fn records(&self, users: &[UserId]) -> Result<Vec<UserRecord>, HomeError> {
        let read = |view: &View<'_>, user| Ok(view.record(user)?.unwrap_or_else(UserRecord::unknown));
        self.replica.group.read(|view| view.batch(|| users.iter().map(|user| read(view, user)).collect()))?
    }

    fn read_as(&self, request: &HomeRequest, stale: bool) -> Result<HomeReply, HomeError> {
        match request {
            HomeRequest::Presences { viewer, groups, subjects } => {
                self.presences(&viewer.user, subjects, stale, |subject| {
                    self.allows_by(viewer, groups.as_deref(), subject)
                })
            }
            HomeRequest::Subscribe { viewer, subjects, .. } => self.grants(viewer, subjects, stale),
            HomeRequest::Status(user) => {
                let record = self.replica.record(user)?;
                let presence = PublicPresence::of(user, &record);
                Ok(HomeReply::Status { setting: record.setting.clone(), presence, stale })
            }
            HomeRequest::Profile { viewer, groups, user } => {
                self.profile(&viewer.user, user, |subject| self.allows_by(viewer, groups.as_deref(), subject))
            }
            HomeRequest::Activity(users) => {
                let report = |record: &UserRecord| ActivityReport {
                    stale: true,
                    ..activity::report(record, self.replica.clock.unix_ms(), Connectivity::stored)
                };
                Ok(HomeReply::Activity(self.records(users)?.iter().map(report).collect()))
            }
            HomeRequest::Members(request) => read_members(&self.replica, request),
            HomeRequest::History { user, from, to, before, limit } => {
                // Entries that are too old are not shown, even if they are still on the disk.
                let too_old_before =
                    self.replica.clock.unix_ms().saturating_add(1).saturating_sub(self.history_age_ms());
                let from = (*from).max(too_old_before);
                let history_max = self.effective.read().history_max;
                let read = |view: &View<'_>| -> Result<_, ReadError> {
                    let mut entries = view.history(user, from, *to, *before, *limit as usize)?;
                    if history_trim_batch(history_max) > 1 {
                        // Neither are those that wait for the next trim.
                        let next = view.record(user)?.map_or(0, |record| record.history_next);
                        entries.retain(|entry| entry.seq >= next.saturating_sub(history_max.into()));
                    }
                    Ok(entries)
                };
                Ok(HomeReply::History(self.replica.group.read(read)??))
            }
            other => Ok(self.replica.group.read(|view| read_own_data(view, other, stale))??),
        }
    }

    fn grants(&self, viewer: &Viewer, subjects: &[UserId], stale: bool) -> Result<HomeReply, HomeError> {
        let (grants, revision) = self.replica.group.read(|view| {
            let grants: Result<Vec<Grant>, ReadError> = subjects
                .iter()
                .map(|subject| {
                    let (allowed, record) = self.check_watch(view, viewer, subject)?;
                    Ok(Grant { allowed, presence: public_presence(subject, record.as_deref()) })
                })
                .collect();
            (grants, view.ledger().revision)
        })?;
        Ok(HomeReply::Subscribed { grants: grants?, revision, stale })
    }

    /// The presences `of` these users, as far as `allows` permits them.
    fn presences(
        &self,
        viewer: &UserId,
        of: &[UserId],
        stale: bool,
        allows: impl Fn(&Subject<'_>) -> Result<bool, ReadError>,
    ) -> Result<HomeReply, HomeError> {
        // Each user is read only once. Otherwise a query that repeats a user would multiply any difference in time.
        let mut records = BTreeMap::new();
        self.replica.group.read(|view| {
            for user in of {
                if !records.contains_key(user) {
                    let viewed = view.as_viewer(viewer, user, |subject| Ok(allows(subject)?.then_some(())))?;
                    records.insert(user, viewed.permitted.and(viewed.record));
                }
            }
            Ok::<_, ReadError>(())
        })??;
        let presences = of.iter().map(|user| public_presence(user, records[user].as_deref())).collect();
        Ok(HomeReply::Presences { presences, stale })
    }

    fn profile(
        &self,
        viewer: &UserId,
        user: &UserId,
        allows: impl Fn(&Subject<'_>) -> Result<bool, ReadError>,
    ) -> Result<HomeReply, HomeError> {
        let read = |subject: &Subject<'_>| allows(subject)?.then(|| subject.profile()).transpose();
        Ok(HomeReply::Profile(self.replica.group.read(|view| view.as_viewer(viewer, user, read))??.permitted.flatten()))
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
    fn allows_by(&self, viewer: &Viewer, groups: Option<&[GroupId]>, subject: &Subject<'_>) -> Result<bool, ReadError> {
        let Some(groups) = groups else { return self.allows(viewer, subject) };
        let is_shared = shares_group(&subject.groups()?, groups);
        let is_blocked = subject.lists(ListKind::Blocks, &viewer.user)?;
        Ok(subject_allows(Visibility::Contacts, subject.id(), viewer, is_shared, is_blocked))
    }

    /// Whether `user` [allows](Self::allows) the viewer, and the user's record.
    pub(super) fn check_watch(
        &self,
        view: &View<'_>,
        viewer: &Viewer,
        user: &UserId,
    ) -> Result<(bool, Option<Arc<UserRecord>>), ReadError> {
        let Viewed { permitted, record } =
            view.as_viewer(&viewer.user, user, |subject| Ok(self.allows(viewer, subject)?.then_some(())))?;
        Ok((permitted.is_some(), record))
    }

    /// The user's contacts, and which of them the user blocks.
    pub(super) fn contacts(&self, user: &UserId) -> Result<HomeReply, HomeError> {
        let (contacts, revision) = self.replica.group.read(|view| {
            let listed = view.contacts(user, CONTACTS_READ_MAX)?;
            let blocked = blocked(view, user, &listed)?;
            let contacts = listed.into_iter().zip(blocked).map(|(user, blocked)| CheckedUser { user, blocked });
            Ok::<_, ReadError>((contacts.collect(), view.ledger().revision))
        })??;
        Ok(HomeReply::Contacts { contacts, revision })
    }

    pub(crate) fn visibility(&self) -> Visibility {
        self.effective.read().visibility.unwrap_or(Visibility::Contacts)
    }

    pub(crate) fn knows_visibility(&self) -> bool {
        self.effective.read().visibility.is_some()
    }

    pub(super) fn history_age_ms(&self) -> u64 {
        self.effective.read().history_age_ms
    }

    /// Whether `request` depends on a visibility that is not known yet. Guessing would leak a presence, or hide a public one.
    pub(super) fn lacks_visibility_for(&self, request: &HomeRequest) -> bool {
        match request {
            HomeRequest::Presences { viewer, groups: None, .. }
            | HomeRequest::Subscribe { viewer, .. }
            | HomeRequest::Profile { viewer, groups: None, .. } => !viewer.service && !self.knows_visibility(),
            _ => false,
        }
    }
}

/// The most contacts read at once. No realistic setting allows a user that many.
const CONTACTS_READ_MAX: usize = 20 * CONTACTS_MAX as usize;

/// Whether the request is served from the store alone.
fn is_read(request: &HomeRequest) -> bool {
    (may_be_stale(request) && !matches!(request, HomeRequest::Activity(_)))
        || matches!(
            request,
            HomeRequest::Privacy(_)
                | HomeRequest::Profile { .. }
                | HomeRequest::List { .. }
                | HomeRequest::History { .. }
                | HomeRequest::Members(_)
        )
}

/// Whether a replica may serve the request without the home. Such a response is marked as stale.
#[must_use]
pub fn may_be_stale(request: &HomeRequest) -> bool {
    let request = request.inner();
    if let HomeRequest::Members(request) = request {
        return matches!(**request, MembersRequest::WouldChange { .. } | MembersRequest::ClaimEffect { .. });
    }
    matches!(
        request,
        HomeRequest::Presences { .. }
            | HomeRequest::Status(_)
            | HomeRequest::Subscribe { .. }
            | HomeRequest::CheckBlocks { .. }
            | HomeRequest::CheckViewer { .. }
            | HomeRequest::Restrictions(_)
            | HomeRequest::Activity(_)
    )
}

/// What viewers are shown of a user with this record.
pub(super) fn public_presence(user: &UserId, record: Option<&UserRecord>) -> PublicPresence {
    record.map_or_else(|| PublicPresence::never_seen(user.clone()), |record| PublicPresence::of(user, record))
}

/// Which of `others` the user blocks. Most users block no one.
fn blocked(view: &View<'_>, user: &UserId, others: &[UserId]) -> Result<Vec<bool>, ReadError> {
    if view.resident_record(user)?.is_none_or(|record| record.blocks == 0) {
        return Ok(vec![false; others.len()]);
    }
    others.iter().map(|other| view.is_listed(user, ListKind::Blocks, other)).collect()
}

/// The current state of the list entries that `outcome` has changed.
pub(super) fn list_changes(view: &View<'_>, outcome: &Outcome) -> Result<ListChanges, ReadError> {
    let is_on = |list, other| view.is_listed(&outcome.user, list, other);
    let viewer = Viewer { user: outcome.user.clone(), service: false };
    let mut changes = ListChanges { revision: view.ledger().revision, ..ListChanges::default() };
    for row in &outcome.rows {
        let ChangedRow::Listed { list, other, .. } = row else { continue };
        let user = other.clone();
        match list {
            ListKind::Contacts if is_on(ListKind::Contacts, other)? => {
                changes.added.push(CheckedUser { user, blocked: is_on(ListKind::Blocks, other)? });
            }
            ListKind::Contacts => changes.removed.push(user),
            ListKind::Blocks => {
                let allowed = viewer_allows(other, &viewer, is_on(ListKind::Blocks, other)?);
                changes.subjects.push(Permission { user, allowed });
            }
        }
    }
    Ok(changes)
}

/// Reads that concern only the user's own settings and lists.
fn read_own_data(view: &View<'_>, request: &HomeRequest, stale: bool) -> Result<HomeReply, ReadError> {
    Ok(match request {
        HomeRequest::CheckBlocks { viewer, subjects } => {
            let blocked = blocked(view, viewer, subjects)?;
            HomeReply::BlocksChecked { blocked, revision: view.ledger().revision, stale }
        }
        HomeRequest::CheckViewer { viewer, subjects } => {
            let (blocked, groups) = (blocked(view, viewer, subjects)?, view.groups(viewer)?.to_vec());
            HomeReply::ViewerChecked { blocked, groups, revision: view.ledger().revision, stale }
        }
        HomeRequest::Privacy(user) => {
            HomeReply::Privacy(view.resident_record(user)?.map(|record| record.privacy).unwrap_or_default())
        }
        HomeRequest::List { user, list, after, limit } => {
            HomeReply::List(view.list(user, *list, after.as_ref(), *limit as usize)?)
        }
        HomeRequest::Restrictions(users) => {
            let all = view.batch(|| users.iter().map(|user| view.restrictions(user)).collect::<Result<_, _>>());
            HomeReply::Restrictions(all?, stale)
        }
        HomeRequest::Lease(gateway) => HomeReply::Lease(view.lease(*gateway)?),
        _ => HomeReply::Done,
    })
}
