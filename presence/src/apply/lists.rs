//! Changes a user's contacts or blocks atomically.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    command::{ListChanges, ListKind},
    edits::Removal,
    id::UserId,
    outcome::{Capacity, ChangedRow, CommandReply, Rejection},
};
use alloc::{collections::BTreeSet, vec::Vec};

impl<R: Relations> Transaction<'_, R> {
    pub(super) fn change_list(&mut self, changes: &ListChanges) -> Result<CommandReply, Rejection> {
        let list = changes.list;
        let add: BTreeSet<&UserId> = changes.add.iter().collect();
        let remove: BTreeSet<&UserId> = changes.remove.iter().filter(|r| !add.contains(r)).collect();
        let added: Vec<&UserId> =
            add.into_iter().filter(|o| self.relations.added_at(list, o).is_none() && **o != *self.user).collect();
        let removed: Vec<&UserId> =
            remove.iter().copied().filter(|o| self.relations.added_at(list, o).is_some()).collect();
        let (what, max, total) = match list {
            ListKind::Contacts => (Capacity::Contacts, self.policy.contacts_max, &mut self.record.contacts),
            ListKind::Blocks => (Capacity::Blocks, self.policy.blocks_max, &mut self.record.blocks),
        };
        let after = u64::from(*total) + added.len() as u64 - (removed.len() as u64).min(u64::from(*total));
        if !added.is_empty() && after > u64::from(max) {
            return Err(Rejection::LimitExceeded { what, max });
        }
        *total = u32::try_from(after).unwrap_or(u32::MAX);
        let total = *total;
        let now = self.now;
        let row = |other: &UserId, added| ChangedRow::Listed { list, other: other.clone(), added };
        self.rows.extend(removed.into_iter().map(|o| row(o, None)));
        self.rows.extend(added.into_iter().map(|o| row(o, Some(now))));
        self.record_removals(remove.into_iter().map(|other| Removal::Listed(list, other)));
        Ok(CommandReply::Total(total))
    }

    /// Removes a deleted contact, unless the id was added after the backup that is being restored.
    pub(super) fn remove_deleted(&mut self, contact: &UserId, backed_up_at: Option<UnixMs>) -> CommandReply {
        let added = self.relations.added_at(ListKind::Contacts, contact);
        if added.is_some_and(|added| backed_up_at.is_none_or(|at| added <= at)) {
            self.record.contacts = self.record.contacts.saturating_sub(1);
            self.rows.push(ChangedRow::Listed { list: ListKind::Contacts, other: contact.clone(), added: None });
        }
        // A row for an id without a record would keep part of the deleted user's list. Only a restore may yet bring that user.
        if self.is_known || backed_up_at.is_some() {
            self.record_removals([Removal::DeletedContact(contact)].into_iter());
        }
        CommandReply::Done
    }
}
