//! Finds the rows that the sweep has to drop or correct.

use super::{read_error::ReadError, step::DeletedUser, stored_record::StoredRecord, view::View};
use crate::{
    base::limits::{DELETION_RETENTION_MS, LIST_ENTRIES_PER_SCAN},
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{KeyTable, ListKind, UnixMs, UserId, UserRecord, edits::Edits, limits::history_trim_batch};

/// The result of a search for expired rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expired {
    /// Users with rows that have expired, or whose time is ahead of the partition's time.
    pub users: Vec<UserId>,
    /// The same for ids without a record, such as those of deleted users.
    pub remains: Vec<UserId>,
    /// Whether a tombstone has expired. A sweep of any user drops some.
    pub has_tombstones: bool,
    /// Whether any of the users has a time that is ahead.
    pub is_ahead: bool,
    /// The last user that was scanned.
    pub last: Option<UserId>,
    /// Whether there are no users after that one.
    pub is_end: bool,
}

impl View<'_> {
    /// Searches up to `limit` users after `after`, in byte order, for rows that [`DropExpired`](rollcall_presence::Intent::DropExpired)
    /// would drop or correct at `now`. Stops earlier if it has to read long lists.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub fn expired(
        &self,
        after: Option<&UserId>,
        limit: usize,
        now: UnixMs,
        history_age_ms: u64,
        history_max: u32,
    ) -> Result<Expired, ReadError> {
        let rows = &self.state.rows;
        let users = rows.users(after, limit)?;
        let has_tombstones = self.has_expired_tombstone(now)?;
        let mut found =
            Expired { has_tombstones, last: after.cloned(), is_end: users.len() < limit, ..Expired::default() };
        // Compare with the partition's time, which was corrected. This node's clock may be wrong again.
        let time = self.ledger().now;
        let (may_be_ahead, mut listed) = (self.ahead_until() > time, 0);
        for (user, stored) in users {
            if listed >= LIST_ENTRIES_PER_SCAN {
                return Ok(Expired { is_end: false, ..found });
            }
            let entries =
                stored.record.as_ref().map_or(0, |record| record.history_next.saturating_sub(record.history_first));
            let keys = || rows.get_long::<KeyTable>(&key::user_row(&user, UserRowKind::Keys));
            let is_ahead = may_be_ahead && self.is_ahead(&user, &stored, time, &mut listed)?;
            found.is_ahead |= is_ahead;
            if is_ahead
                || entries >= u64::from(history_max) + u64::from(history_trim_batch(history_max))
                || rows.oldest_time(&user, &stored)?.is_some_and(|at| at.saturating_add(history_age_ms) <= now)
                || keys()?.is_some_and(|keys| keys.has_expired(now))
                || rows.restrictions(&user).map(|all| all.at(now) != all)?
                || (stored.record.is_none() && self.has_expired_remains(&user, now)?)
            {
                let due = if stored.record.is_some() { &mut found.users } else { &mut found.remains };
                due.push(user.clone());
            }
            found.last = Some(user);
        }
        Ok(found)
    }

    /// Whether the group mark or the edits of an id without a record have expired.
    fn has_expired_remains(&self, user: &UserId, now: UnixMs) -> Result<bool, ReadError> {
        let edits: Option<Edits> = self.state.rows.get_long(&key::user_row(user, UserRowKind::Edits))?;
        Ok(self.user_groups(user)?.has_expired(now) || edits.is_some_and(|edits| edits.has_expired(now)))
    }

    /// Whether any row of the user has a time after `now`. Adds the number of list entries that were read to `listed`.
    fn is_ahead(
        &self,
        user: &UserId,
        stored: &StoredRecord,
        now: UnixMs,
        listed: &mut usize,
    ) -> Result<bool, ReadError> {
        let is_ahead = |record: &UserRecord| {
            let latest = record.shown.since.max(record.shown.last_seen).max(record.last_session.ended_at());
            let latest = latest.max(record.dnd.as_ref().map(|dnd| dnd.updated_at)).max(record.scheduled.last_start());
            let latest = latest.max(record.origin.map(|origin| origin.stored_at));
            latest > Some(now) || record.sessions.iter().any(|s| s.opened_at.max(s.last_contact) > now)
        };
        if stored.record.as_deref().is_some_and(is_ahead) {
            return Ok(true);
        }
        if self.state.rows.history(user, stored, 0..UnixMs::MAX, u64::MAX, 1)?.iter().any(|newest| newest.at > now) {
            return Ok(true);
        }
        let keys: Option<KeyTable> = self.state.rows.get_long(&key::user_row(user, UserRowKind::Keys))?;
        if keys.is_some_and(|keys| keys.is_ahead(now)) {
            return Ok(true);
        }
        for list in [ListKind::Contacts, ListKind::Blocks] {
            let others = self.state.rows.list(user, stored.record.as_deref(), list, None, usize::MAX)?;
            *listed += others.len();
            if others.iter().any(|(_, added)| *added > now) {
                return Ok(true);
            }
        }
        let groups = self.user_groups(user)?;
        *listed += groups.list.len();
        Ok(groups.is_ahead(now) || self.state.rows.restrictions(user)?.is_ahead(now))
    }

    fn has_expired_tombstone(&self, now: UnixMs) -> Result<bool, ReadError> {
        let (rows, prefix) = (&self.state.rows, key::deleted_rows());
        let Some((_, oldest)) = rows.scan(&prefix, &key::after(&prefix)).next().transpose()? else { return Ok(false) };
        Ok(rows.decode::<DeletedUser>(&oldest)?.at.saturating_add(DELETION_RETENTION_MS) <= now)
    }
}
