//! A partition in memory, to which the real rules are applied.

use crate::{
    home::subscriptions::{
        rows::{ReadForViewer, UserRows},
        views::{lists_revision, update_after},
    },
    wire::{subscription::ViewStamp, user_view::UserUpdate},
};
use rollcall_cluster::ReadError;
use rollcall_presence::{
    ChangedRow, Command, GatewayId, GroupId, HistoryEntry, Intent, KeyTable, Ledger, ListKind, Outcome,
    PROTOCOL_VERSION, Policy, Profile, Relations, RestorePart, RestoreProgress, UnixMs, UserGroups, UserId, UserRecord,
    apply, deletion::DeletionMark, edits::Edits, gateway::Lease, restrictions::Restrictions, visibility::Relation,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

const NOW: UnixMs = 1_000_000;

#[derive(Debug, Clone, Default)]
struct StoredUser {
    record: Option<UserRecord>,
    lists: BTreeSet<(ListKind, UserId)>,
    groups: UserGroups,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Store {
    ledger: Ledger,
    users: BTreeMap<UserId, StoredUser>,
}

impl Store {
    /// Applies a log entry, and returns the update for each user that it has changed.
    pub(super) fn commit(&mut self, commands: Vec<(UserId, Intent)>) -> Vec<UserUpdate> {
        let mut outcomes = Vec::from_iter(commands.into_iter().map(|(user, intent)| self.apply(user, intent)));
        outcomes.retain(|outcome| outcome.record_changed || outcome.deleted || !outcome.rows.is_empty());
        let update = |user: &UserId| {
            let of_user = Vec::from_iter(outcomes.iter().filter(|outcome| outcome.user == *user));
            update_after(self, &of_user, self.user(user).record.as_ref()).unwrap()
        };
        BTreeSet::from_iter(outcomes.iter().map(|outcome| &outcome.user)).into_iter().map(update).collect()
    }

    fn apply(&mut self, user: UserId, intent: Intent) -> Outcome {
        let stored = self.users.entry(user.clone()).or_default();
        let (command, mut record) = (Command { user, term: 1, at: NOW, key: None, intent }, stored.record.clone());
        let outcome =
            apply(&mut self.ledger, 1, &Policy::default(), &mut record, &mut KeyTable::default(), stored, &command);
        if outcome.deleted {
            *stored = StoredUser::default();
        }
        stored.record = record;
        for row in &outcome.rows {
            match row {
                ChangedRow::Listed { list, other, added: Some(_) } => drop(stored.lists.insert((*list, other.clone()))),
                ChangedRow::Listed { list, other, added: None } => drop(stored.lists.remove(&(*list, other.clone()))),
                ChangedRow::Groups(groups) => stored.groups = UserGroups::clone(groups),
                _ => {}
            }
        }
        outcome
    }

    fn user(&self, user: &UserId) -> StoredUser {
        self.users.get(user).cloned().unwrap_or_default()
    }

    fn has(&self, user: &UserId, list: ListKind, other: &UserId) -> bool {
        self.user(user).added_at(list, other).is_some()
    }

    pub(super) fn version(&self, user: &UserId) -> u64 {
        self.user(user).record.map_or(0, |record| record.shown.version)
    }

    pub(super) fn lists_revision(&self, user: &UserId) -> u64 {
        lists_revision(self.user(user).record.as_ref())
    }

    /// The manual's rule, for the subject's lists in this state and the viewer's lists in `of_viewer`.
    pub(super) fn permits(&self, subject: &UserId, viewer: &UserId, of_viewer: &Self) -> bool {
        let is_blocked =
            self.has(subject, ListKind::Blocks, viewer) || of_viewer.has(viewer, ListKind::Blocks, subject);
        let (own, others) = (self.user(subject).groups, of_viewer.user(viewer).groups);
        let shares_group = own.ids().any(|group| others.added_at(group).is_some());
        !is_blocked && (shares_group || self.has(subject, ListKind::Contacts, viewer))
    }
}

impl UserRows for Store {
    fn revision(&self) -> u64 {
        self.ledger.revision
    }

    fn record(&self, user: &UserId) -> Result<Option<Arc<UserRecord>>, ReadError> {
        Ok(self.user(user).record.map(Arc::new))
    }

    /// Every other revision has none, as if the users were on disk.
    fn stamps(&self, users: &[&UserId]) -> Vec<Option<ViewStamp>> {
        let stamp =
            |record: UserRecord| ViewStamp { version: record.shown.version, lists_revision: record.revisions.lists };
        users
            .iter()
            .map(|user| self.user(user).record.filter(|_| self.revision().is_multiple_of(2)).map(stamp))
            .collect()
    }

    fn groups(&self, user: &UserId) -> Result<Vec<GroupId>, ReadError> {
        Ok(self.user(user).groups.ids().cloned().collect())
    }

    fn list(&self, user: &UserId, list: ListKind) -> Result<Vec<UserId>, ReadError> {
        Ok(self.user(user).listed(list))
    }

    fn is_listed(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<bool, ReadError> {
        Ok(self.has(user, list, other))
    }

    fn read_for(&self, viewer: &UserId, user: &UserId, _: bool) -> Result<ReadForViewer, ReadError> {
        let [is_contact, is_blocked] = [ListKind::Contacts, ListKind::Blocks].map(|list| self.has(user, list, viewer));
        Ok(ReadForViewer { record: self.record(user)?, relation: Relation { is_contact, is_blocked }, groups: None })
    }
}

impl Relations for StoredUser {
    fn protocol_version(&self) -> u16 {
        PROTOCOL_VERSION
    }

    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs> {
        self.lists.contains(&(list, other.clone())).then_some(NOW)
    }

    fn listed(&self, list: ListKind) -> Vec<UserId> {
        self.lists.iter().filter(|(of, _)| *of == list).map(|(_, other)| other.clone()).collect()
    }

    fn groups(&self) -> UserGroups {
        self.groups.clone()
    }

    fn history_at(&self, _: u64) -> Option<UnixMs> {
        Some(NOW)
    }

    fn history(&self, _: u64) -> Option<HistoryEntry> {
        None
    }

    fn ahead_until(&self) -> UnixMs {
        0
    }

    fn restrictions(&self) -> Restrictions {
        Restrictions::default()
    }

    fn deletion(&self) -> Option<DeletionMark> {
        None
    }

    fn edits(&self) -> Edits {
        Edits::default()
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        None
    }

    fn part(&self, _: u32) -> Option<RestorePart> {
        None
    }

    fn restored_from(&self) -> Option<u64> {
        None
    }

    fn profile(&self) -> Option<Profile> {
        None
    }

    fn lease(&self, _: GatewayId) -> Option<Lease> {
        None
    }
}
