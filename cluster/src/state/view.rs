//! Reads a partition's state from one consistent view.

use super::{
    partition_state::State,
    read_error::ReadError,
    resident::user::USED,
    rows::Source,
    step::DeletedUser,
    subject::{self, Subject, Viewed},
};
use crate::{
    base::off_worker::off_worker,
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{
    GatewayId, GroupId, HistoryEntry, KeyTable, Ledger, ListKind, Profile, PublicPresence, RequestKey, SessionId,
    UnixMs, UserGroups, UserId, UserRecord,
    deletion::DeletionMark,
    gateway::Lease,
    idempotency::KeyLookup,
    occupancy::{Occupancy, Occupant, RoomEvent},
    restrictions::Restrictions,
    ring::UserDigest,
    visibility::Relation,
    webhook::{RejectedUser, WebhookState},
};
use std::sync::Arc;

/// The result of a search for users whose presence has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedUsers {
    /// Their presences as they are now, each with the revision of its last change.
    pub presences: Vec<(u64, PublicPresence)>,
    /// The last user that was scanned.
    pub last: Option<UserId>,
    /// Whether there are no users after that one.
    pub is_end: bool,
}

/// One consistent view. No entry is applied while it is held, so hold it briefly.
pub struct View<'a> {
    pub(super) state: &'a State,
}

impl<'a> View<'a> {
    pub(super) fn new(state: &'a State) -> Self {
        Self { state }
    }

    /// The counters of the partition.
    pub fn ledger(&self) -> Ledger {
        self.state.ledger
    }

    /// The user's record, if there is one. It is not loaded into memory, so this suits searches through many users.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn record(&self, user: &UserId) -> Result<Option<UserRecord>, ReadError> {
        if let Some((gateway, _)) = user.as_lease_holder() {
            return Ok(self.lease(gateway)?.as_ref().map(Lease::as_record));
        }
        Ok(self.state.rows.record_from(Source::Any, user)?.record.map(Arc::unwrap_or_clone))
    }

    /// The record of a user who is likely to be read again, if there is one. The user may be loaded into memory.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn resident_record(&self, user: &UserId) -> Result<Option<Arc<UserRecord>>, ReadError> {
        if user.as_lease_holder().is_some() {
            return Ok(self.record(user)?.map(Arc::new));
        }
        match self.state.rows.record_in_memory(user, USED) {
            Some(record) => Ok(Some(record)),
            None => Ok(self.state.rows.record(user)?.record),
        }
    }

    /// Whether a session of the user has a tombstone: it was revoked recently, and did not expire.
    ///
    /// # Errors
    /// When that cannot be read.
    pub fn is_revoked(&self, user: &UserId, session: &SessionId) -> Result<bool, ReadError> {
        let keys: Option<KeyTable> = self.state.rows.get_long(&key::user_row(user, UserRowKind::Keys))?;
        Ok(keys.is_some_and(|keys| keys.is_revoked(session)))
    }

    /// Like [`Self::is_revoked`], but ignores a tombstone that has expired at `now` and waits for the sweep.
    ///
    /// # Errors
    /// When that cannot be read.
    pub fn is_recently_revoked(&self, user: &UserId, session: &SessionId, now: UnixMs) -> Result<bool, ReadError> {
        let keys: Option<KeyTable> = self.state.rows.get_long(&key::user_row(user, UserRowKind::Keys))?;
        Ok(keys.is_some_and(|keys| keys.is_recently_revoked(session, now)))
    }

    /// Whether a write with this idempotency key would be executed, because the user has not had the key yet.
    ///
    /// # Errors
    /// When that cannot be read.
    pub fn is_new_key(&self, user: &UserId, key: &RequestKey, now: UnixMs) -> Result<bool, ReadError> {
        let keys: Option<KeyTable> = self.state.rows.get_long(&key::user_row(user, UserRowKind::Keys))?;
        Ok(keys.is_none_or(|keys| matches!(keys.look_up(key, now), KeyLookup::New)))
    }

    /// The first `limit` contacts of the user, in byte order.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn contacts(&self, user: &UserId, limit: usize) -> Result<Vec<UserId>, ReadError> {
        self.state.rows.contacts(user, limit)
    }

    /// Reads `user` on behalf of `viewer`, without revealing through timing what the result hides. `decide` returns what the viewer gets
    /// if it is permitted, and may be called twice.
    ///
    /// # Errors
    /// When the user cannot be read.
    pub fn as_viewer<T>(
        &self,
        viewer: &UserId,
        user: &UserId,
        decide: impl Fn(&Subject<'_>) -> Result<Option<T>, ReadError>,
    ) -> Result<Viewed<T>, ReadError> {
        subject::view(&self.state.rows, user, viewer == user, decide)
    }

    /// Where `viewer` stands on the lists of `user`, if they have exactly this revision. `was_seen` says that the user's presence has a
    /// version. This decodes nothing and reads no disk. `None` only means that [`as_viewer`](Self::as_viewer) must decide.
    pub fn relation_at(&self, viewer: &UserId, user: &UserId, lists_revision: u64, was_seen: bool) -> Option<Relation> {
        if viewer == user {
            return None;
        }
        subject::relation_at(&self.state.rows, viewer, user, lists_revision, was_seen)
    }

    /// For each of `users`, the version of the presence and the revision of the lists. This decodes nothing and reads no disk, so `None`
    /// only means that the record must be read. How long it takes depends on the users.
    pub fn stamps(&self, users: &[&UserId]) -> Vec<Option<(u64, u64)>> {
        self.state.rows.resident.read().stamps(users)
    }

    /// Prepares the CPU's cache for reading a few dozen `users` for `viewers`. It reads no disk, and leaves no trace.
    pub fn prefetch(&self, users: &[&UserId], viewers: &[&UserId]) {
        self.state.rows.resident.read().prefetch(users, viewers);
    }

    /// Runs `read`, which reads many users. If they may be on disk, this thread hands off its other tasks only once.
    pub fn batch<T>(&self, read: impl FnOnce() -> T) -> T {
        if self.state.rows.resident.read().covers(&[u8::MAX]) { read() } else { off_worker(read) }
    }

    /// When `other` was added to a list of `user`; `None` if not on it. How long this takes depends on the user.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn added_at(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<Option<UnixMs>, ReadError> {
        self.state.rows.added_at(user, list, other)
    }

    /// Whether `other` is on a list of `user`.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn is_listed(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<bool, ReadError> {
        self.state.rows.is_listed(Source::Any, user, list, other)
    }

    /// The user's groups, in byte order. For a user without groups only the record is needed.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn groups(&self, user: &UserId) -> Result<Arc<[GroupId]>, ReadError> {
        let has_groups = self.resident_record(user)?.is_some_and(|record| record.groups > 0);
        if has_groups { Ok(self.user_groups(user)?.ids().cloned().collect()) } else { Ok(Arc::default()) }
    }

    /// The user's groups with their times, and the mark.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn user_groups(&self, user: &UserId) -> Result<UserGroups, ReadError> {
        self.state.rows.user_groups(user)
    }

    /// The user's ban and revoked tokens, which may have expired.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn restrictions(&self, user: &UserId) -> Result<Restrictions, ReadError> {
        let (stored, mark) =
            (self.state.rows.restrictions(user)?, self.state.rows.deletion_mark(UserDigest::of(user))?);
        Ok(mark.map_or(stored, |mark| stored.stricter(mark.restrictions())))
    }

    /// The mark of the user's last deletion.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn deletion_mark(&self, user: UserDigest) -> Result<Option<DeletionMark>, ReadError> {
        self.state.rows.deletion_mark(user)
    }

    /// Up to `limit` stored users after `after`, in byte order.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn users(&self, after: Option<&UserId>, limit: usize) -> Result<Vec<UserId>, ReadError> {
        Ok(self.state.rows.users(after, limit)?.into_iter().map(|(user, _)| user).collect())
    }

    /// At most `limit` of this partition's members of `group`, after `after`, in byte order.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn group_members(
        &self,
        group: &GroupId,
        after: Option<&UserId>,
        limit: usize,
    ) -> Result<Vec<UserId>, ReadError> {
        self.state.rows.group_members(group, after, limit)
    }

    /// Whether some users may be unpacked, so that [`ConvertRows`](rollcall_presence::Intent::ConvertRows) has work to do.
    pub fn needs_conversion(&self) -> bool {
        !self.state.is_converted && self.state.ledger.users > 0
    }

    /// At most `limit` users on a list of `user`, after `after`, in byte order, each with the time it was added.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn list(
        &self,
        user: &UserId,
        list: ListKind,
        after: Option<&UserId>,
        limit: usize,
    ) -> Result<Vec<(UserId, UnixMs)>, ReadError> {
        let rows = &self.state.rows;
        rows.list(user, rows.record(user)?.record.as_deref(), list, after, limit)
    }

    /// At most `limit` entries of the user's history with `from` ≤ `at` < `to`, newest first. With `before_seq`, only entries before that
    /// one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn history(
        &self,
        user: &UserId,
        from: UnixMs,
        to: UnixMs,
        before_seq: Option<u64>,
        limit: usize,
    ) -> Result<Vec<HistoryEntry>, ReadError> {
        let rows = &self.state.rows;
        rows.history(user, &rows.record(user)?, from..to, before_seq.unwrap_or(u64::MAX), limit)
    }

    /// Rows may have times ahead of the partition's time, up to this one, because the partition's time was corrected. 0 if there are none.
    /// Each correction gives another value.
    pub fn ahead_until(&self) -> UnixMs {
        self.state.ahead_until()
    }

    /// The users after `after`, in byte order, whose presence has changed after the revision `since`. Scans up to `scan_limit` users.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn changed_users(
        &self,
        since: u64,
        after: Option<&UserId>,
        scan_limit: usize,
    ) -> Result<ChangedUsers, ReadError> {
        let users = self.state.rows.users(after, scan_limit)?;
        let changed = users.iter().filter_map(|(user, stored)| {
            let record = stored.record.as_ref().filter(|record| record.revisions.presence > since)?;
            Some((record.revisions.presence, PublicPresence::of(user, record)))
        });
        let last = users.last().map(|(user, _)| user).or(after).cloned();
        Ok(ChangedUsers { presences: changed.collect(), last, is_end: users.len() < scan_limit })
    }

    /// Up to `limit` users that were deleted after the revision `since`, each with the revision of the deletion. Only the deletions of the
    /// last day are known.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn deleted_users(&self, since: u64, limit: usize) -> Result<Vec<(u64, UserId)>, ReadError> {
        let (from, to) = (key::deleted(since.saturating_add(1)), key::after(&key::deleted_rows()));
        self.state.rows.scan(&from, &to).take(limit).map(|row| self.deletion(row?)).collect()
    }

    /// The same for the last `limit` deletions, newest first.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn last_deleted_users(&self, limit: usize) -> Result<Vec<(u64, UserId)>, ReadError> {
        let (from, to) = (key::deleted(1), key::after(&key::deleted_rows()));
        self.state.rows.scan_back(&from, &to).take(limit).map(|row| self.deletion(row?)).collect()
    }

    fn deletion(&self, (key, sealed): (Vec<u8>, Vec<u8>)) -> Result<(u64, UserId), ReadError> {
        Ok((key::deletion_of(&key).unwrap_or_default(), self.state.rows.decode::<DeletedUser>(&sealed)?.user))
    }

    /// The revision of the newest deletion whose record was dropped, or 0. A client that has only seen earlier revisions must start over.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn pruned_deletion(&self) -> Result<u64, ReadError> {
        Ok(self.state.rows.get(&key::pruned_deletion())?.unwrap_or_default())
    }

    /// The revision up to which everything was delivered to the receiver of a webhook; `None` if the webhook is new.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn progress(&self, webhook: &str) -> Result<Option<u64>, ReadError> {
        self.state.rows.get(&key::progress(webhook))
    }

    /// The state of a webhook.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn webhook_state(&self, webhook: &str) -> Result<WebhookState, ReadError> {
        Ok(self.state.rows.get(&key::webhook_state(webhook))?.unwrap_or_default())
    }

    /// The users that the receiver of a webhook rejects.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn rejected_users(&self, webhook: &str) -> Result<Vec<RejectedUser>, ReadError> {
        Ok(self.state.rows.get_long(&key::rejected_users(webhook))?.unwrap_or_default())
    }

    /// The names of all webhooks that were ever registered.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn webhooks(&self) -> Result<Vec<String>, ReadError> {
        super::webhooks::names(self.state)
    }

    /// The prefix of the users that a webhook is sent, once it is stored.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn webhook_users(&self, webhook: &str) -> Result<Option<Box<str>>, ReadError> {
        self.state.rows.get(&key::webhook_users(webhook))
    }

    /// The room webhooks and their counters.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn occupancy(&self) -> Result<Occupancy, ReadError> {
        self.state.rows.occupancy()
    }

    /// Up to `limit` occupants after `after` of the rooms that webhooks name.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn occupants(&self, after: Option<&Occupant>, limit: usize) -> Result<Vec<Occupant>, ReadError> {
        let rows = self.state.rows.by_occupant::<UnixMs>(&key::occupants(), after, limit)?;
        Ok(rows.into_iter().map(|(occupant, _)| occupant).collect())
    }

    /// Up to `limit` events in the outbox of a room webhook, for the occupants after `after`.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn room_events(
        &self,
        webhook: &str,
        after: Option<&Occupant>,
        limit: usize,
    ) -> Result<Vec<(Occupant, RoomEvent)>, ReadError> {
        self.state.rows.by_occupant(&key::room_events(webhook), after, limit)
    }

    /// The event of `occupant` in the outbox of a room webhook.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn room_event(&self, webhook: &str, occupant: &Occupant) -> Result<Option<RoomEvent>, ReadError> {
        self.state.rows.get(&key::with_occupant(&key::room_events(webhook), occupant))
    }

    /// The user's profile, if there is one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn profile(&self, user: &UserId) -> Result<Option<Profile>, ReadError> {
        self.state.rows.get_long(&key::user_row(user, UserRowKind::Profile))
    }

    /// The lease of a gateway, if it has one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn lease(&self, gateway: GatewayId) -> Result<Option<Lease>, ReadError> {
        self.state.rows.get(&key::lease(gateway))
    }

    /// The leases of all gateways.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn leases(&self) -> Result<Vec<Lease>, ReadError> {
        let (rows, from, to) = (&self.state.rows, key::leases(), key::after(&key::leases()));
        rows.scan(&from, &to).map(|row| rows.decode(&row?.1)).collect()
    }

    /// At most `limit` users after `after`, in byte order, that have a live session or a manual status that expires. A new home has to
    /// start timers for them.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn live_users(&self, after: Option<&UserId>, limit: usize) -> Result<Vec<UserId>, ReadError> {
        let prefix = key::live_rows();
        let from = after.map_or_else(|| prefix.clone(), |user| key::just_after(key::live(user)));
        let to = key::after(&prefix);
        self.state.rows.scan(&from, &to).take(limit).map(|row| parse_user_id(&row?.0[prefix.len()..])).collect()
    }
}

pub(super) fn parse_user_id(key: &[u8]) -> Result<UserId, ReadError> {
    let text = str::from_utf8(key).ok().and_then(|text| UserId::new(text).ok());
    text.ok_or_else(|| {
        ReadError::Disk(std::io::Error::new(std::io::ErrorKind::InvalidData, "invalid user id in a key"))
    })
}
