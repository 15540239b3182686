//! Stores and reads a user's ban and revoked tokens.

use super::{read_error::ReadError, rows::Rows};
use crate::storage::key::{self, UserRowKind};
use rollcall_presence::{UserId, restrictions::Restrictions};

impl Rows {
    pub(super) fn restrictions(&self, user: &UserId) -> Result<Restrictions, ReadError> {
        Ok(self.get(&key::user_row(user, UserRowKind::Restrictions))?.unwrap_or_default())
    }

    pub(super) fn store_restrictions(&mut self, user: &UserId, restrictions: Restrictions) -> Result<(), ReadError> {
        let key = key::user_row(user, UserRowKind::Restrictions);
        if restrictions == Restrictions::default() { self.remove(&key) } else { self.set(&key, &restrictions) }
    }
}
