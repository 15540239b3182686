//! Stores and reads group membership: one long value per user, and the partition's index of members by group.

use super::{read_error::ReadError, rows::Rows, view::parse_user_id};
use crate::storage::key::{self, UserRowKind};
use rollcall_presence::{GroupId, UserGroups, UserId};

impl Rows {
    /// The user's groups and mark, from the rows.
    pub(super) fn user_groups(&self, user: &UserId) -> Result<UserGroups, ReadError> {
        Ok(self.get_long(&key::user_row(user, UserRowKind::Groups))?.unwrap_or_default())
    }

    /// Replaces the user's groups and mark. The index is left to [`index_member`](Self::index_member).
    pub(super) fn store_user_groups(&mut self, user: &UserId, groups: &UserGroups) -> Result<(), ReadError> {
        self.set_long(&key::user_row(user, UserRowKind::Groups), (*groups != UserGroups::default()).then_some(groups))
    }

    /// Adds a new member to the index, or removes one.
    pub(super) fn index_member(&mut self, group: &GroupId, user: &UserId, is_member: bool) -> Result<(), ReadError> {
        let key = key::member(group, user);
        if is_member {
            self.set_new(&key, &());
            return Ok(());
        }
        self.remove(&key)
    }

    /// At most `limit` members of `group` after `after`, in byte order.
    pub(super) fn group_members(
        &self,
        group: &GroupId,
        after: Option<&UserId>,
        limit: usize,
    ) -> Result<Vec<UserId>, ReadError> {
        let prefix = key::member_rows(group);
        let from = after.map_or_else(|| prefix.clone(), |user| key::just_after(key::member(group, user)));
        let to = key::after(&prefix);
        self.scan(&from, &to).take(limit).map(|row| parse_user_id(&row?.0[prefix.len()..])).collect()
    }
}
