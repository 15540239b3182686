//! Stores and reads what outlasts a user's deletion: a ban, revoked tokens, and the deletion mark.

use super::{read_error::ReadError, rows::Rows};
use crate::storage::key::{self, UserRowKind};
use rollcall_presence::{UserId, deletion::DeletionMark, restrictions::Restrictions, ring::UserDigest};

impl Rows {
    pub(super) fn restrictions(&self, user: &UserId) -> Result<Restrictions, ReadError> {
        Ok(self.get(&key::user_row(user, UserRowKind::Restrictions))?.unwrap_or_default())
    }

    pub(super) fn store_restrictions(&mut self, user: &UserId, restrictions: Restrictions) -> Result<(), ReadError> {
        let key = key::user_row(user, UserRowKind::Restrictions);
        if restrictions == Restrictions::default() { self.remove(&key) } else { self.set(&key, &restrictions) }
    }

    pub(super) fn deletion_mark(&self, user: UserDigest) -> Result<Option<DeletionMark>, ReadError> {
        self.get(&key::deletion_mark(user))
    }

    /// Merges marks from a backup into the stored ones.
    pub(super) fn restore_deletion_marks(&mut self, marks: &[(UserDigest, DeletionMark)]) -> Result<(), ReadError> {
        for &(user, mark) in marks {
            let merged = self.deletion_mark(user)?.map_or(mark, |stored| stored.merged(mark));
            self.set(&key::deletion_mark(user), &merged)?;
        }
        Ok(())
    }
}
