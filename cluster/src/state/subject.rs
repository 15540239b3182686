//! Reads a user on behalf of a viewer, so that the time taken reveals nothing that the response hides.
//!
//! Beyond the budget, a user in memory is read faster than one on disk, and that would give away users who exist or are invisible. So
//! memory serves only a permitted viewer, and only if the user is visibly online or was recently read by such a viewer. Every other
//! read goes to the disk, whether or not memory has the user.

use super::{
    read_error::ReadError,
    resident::user::{ResidentUser, VISIBLE, WAS_WATCHED, WATCHED},
    rows::{Rows, Source},
};
use crate::{
    base::off_worker::off_worker,
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{GroupId, ListKind, Profile, UserGroups, UserId, UserRecord, visibility::Relation};
use std::sync::Arc;

/// The reasons for which memory may serve a permitted viewer.
const SERVED_FROM_MEMORY: u8 = VISIBLE | WATCHED | WAS_WATCHED;

/// A user whom a viewer wants to see.
pub struct Subject<'a> {
    rows: &'a Rows,
    user: &'a UserId,
    source: Source,
    record: Option<Arc<UserRecord>>,
}

/// The result of reading a user for a viewer.
pub struct Viewed<T> {
    /// What the viewer gets; `None` if it is not permitted.
    pub permitted: Option<T>,
    /// The user's record, if there is one.
    pub record: Option<Arc<UserRecord>>,
}

impl Subject<'_> {
    pub fn id(&self) -> &UserId {
        self.user
    }

    /// Whether the user has been seen and blocks no one. For all others, the blocks must be read as for an unknown user.
    pub fn has_no_blocks(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.blocks == 0 && record.shown.version > 0)
    }

    /// Whether `other` is on a list of the user. This takes the same reads for every user.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn lists(&self, list: ListKind, other: &UserId) -> Result<bool, ReadError> {
        self.rows.is_listed(self.source, self.user, list, other)
    }

    /// A cheaper test than [`lists`](Self::lists), which finds all contacts of most users. `false` only means that it has to be called.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn has_in_last_contacts(&self, other: &UserId) -> Result<bool, ReadError> {
        if self.source == Source::Any {
            return self.lists(ListKind::Contacts, other);
        }
        let found = self
            .rows
            .read_last_chunk(self.source, self.user, ListKind::Contacts, |chunk| self.rows.decoded(chunk.find(other)));
        Ok(found?.is_some())
    }

    /// The user's groups, in byte order.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn groups(&self) -> Result<Vec<GroupId>, ReadError> {
        Ok(self.get::<UserGroups>(UserRowKind::Groups)?.unwrap_or_default().ids().cloned().collect())
    }

    /// The user's profile, if there is one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn profile(&self) -> Result<Option<Profile>, ReadError> {
        self.get(UserRowKind::Profile)
    }

    fn get<T: bincode::Decode<()>>(&self, kind: UserRowKind) -> Result<Option<T>, ReadError> {
        let pieces = self.rows.pieces_from(self.source, &key::user_row(self.user, kind))?;
        pieces.joined().map(|sealed| self.rows.decode(&sealed)).transpose()
    }
}

/// A shortcut for [`view`]. It succeeds only where that would read nothing but memory, and leaves the same trace.
///
/// So it serves a denial only if memory covers the user. Otherwise a fast denial would reveal that the user exists.
pub(super) fn relation_at(
    rows: &Rows,
    viewer: &UserId,
    user: &UserId,
    lists_revision: u64,
    was_seen: bool,
) -> Option<Relation> {
    let resident = rows.resident.read();
    let is_covered = resident.covers(user.as_bytes());
    if !is_covered && !was_seen {
        return None;
    }
    let found = resident.user(user.as_bytes());
    let relation = resident.relation_at(viewer, found, lists_revision)?;
    let Some(shown) = found.filter(|_| was_seen && relation.is_contact && !relation.is_blocked) else {
        return is_covered.then_some(relation);
    };
    (is_covered || shown.reasons() & SERVED_FROM_MEMORY != 0).then(|| {
        shown.add_reason(WATCHED);
        relation
    })
}

/// Calls `decide` with the user, once or twice. `is_own` says that the viewer is the user, whose reads must leave no trace.
pub(super) fn view<T>(
    rows: &Rows,
    user: &UserId,
    is_own: bool,
    decide: impl Fn(&Subject<'_>) -> Result<Option<T>, ReadError>,
) -> Result<Viewed<T>, ReadError> {
    let read = |source: Source| {
        let record = match (source == Source::Any).then(|| rows.record_in_memory(user, 0)).flatten() {
            None => rows.record_from(source, user)?.record,
            found => found,
        };
        let subject = Subject { rows, user, source, record };
        Ok::<_, ReadError>(Viewed { permitted: decide(&subject)?, record: subject.record })
    };
    if is_own {
        return read(Source::Any);
    }
    // The response then shows that the user exists.
    let is_shown = |viewed: &Viewed<T>| {
        viewed.permitted.is_some() && viewed.record.as_ref().is_some_and(|record| record.shown.version > 0)
    };
    let resident = rows.resident.read();
    let (is_covered, reasons) =
        (resident.covers(user.as_bytes()), resident.user(user.as_bytes()).map_or(0, ResidentUser::reasons));
    drop(resident);
    if is_covered || reasons & SERVED_FROM_MEMORY != 0 {
        let viewed = read(Source::Any)?;
        if reasons & WATCHED == 0
            && is_shown(&viewed)
            && let Some(resident) = rows.resident.read().user(user.as_bytes())
        {
            resident.add_reason(WATCHED);
        }
        if is_covered || is_shown(&viewed) {
            return Ok(viewed);
        }
    }
    off_worker(|| {
        let viewed = read(Source::Stored)?;
        if is_shown(&viewed) {
            rows.admit(user, WATCHED)?;
        }
        Ok(viewed)
    })
}
