//! Changes a user's groups: by a service's call, a token's claim, a restore or the user's deletion.

use super::{Relations, Transaction};
use crate::{
    edits::{AppliedClaim, Removal},
    groups::{ActiveGroups, UserGroups},
    id::GroupId,
    outcome::{Capacity, ChangedRow, CommandReply, Rejection},
    protocol::{PROTOCOL_WITH_GROUP_TIMES, PROTOCOL_WITH_RESTRICTIONS},
};
use alloc::vec::Vec;

impl<R: Relations> Transaction<'_, R> {
    /// Executes a service's call. It moves the mark even if the list stays as it is.
    pub(super) fn change_groups(
        &mut self,
        add: &[GroupId],
        remove: &[GroupId],
        max: u32,
    ) -> Result<CommandReply, Rejection> {
        let stored = self.relations.groups();
        let groups = stored.ids().filter(|group| !remove.contains(group)).chain(add);
        let mut changed = stored.with_list(groups, self.now).marked(self.now / 1_000, false);
        if self.relations.protocol_version() >= PROTOCOL_WITH_GROUP_TIMES {
            changed.removed.extend(remove.iter().map(|group| (group.clone(), self.now)));
        }
        for group in add {
            changed.expiring.remove(group);
            changed.removed.remove(group);
        }
        self.store_groups_within(&stored, changed, max)?;
        self.record_removals(remove.iter().filter(|group| !add.contains(group)).map(Removal::Group));
        Ok(CommandReply::Done)
    }

    /// Executes a token's claim.
    pub(super) fn set_groups(
        &mut self,
        groups: &[GroupId],
        issued_at_s: u64,
        max: u32,
    ) -> Result<CommandReply, Rejection> {
        let stored = self.relations.groups();
        if let Some(changed) = stored.after_claim(groups, issued_at_s, self.now) {
            self.store_groups_within(&stored, changed, max)?;
            let claim = AppliedClaim { issued_at_s, applied_at: self.now, is_complete: true };
            self.change_edits(|edits| {
                edits.claim = Some(claim);
                stored.ids().filter(|group| !groups.contains(group)).for_each(|group| edits.add(Removal::Group(group)));
            });
        }
        Ok(CommandReply::Done)
    }

    /// Executes the claim of a token that names only the groups in use.
    pub(super) fn use_groups(&mut self, claim: &ActiveGroups, max: u32) -> Result<CommandReply, Rejection> {
        let stored = self.relations.groups();
        if let Some(changed) = stored.after_active_claim(claim, self.now) {
            let adds = changed.ids().any(|group| stored.added_at(group).is_none());
            self.store_groups_within(&stored, changed, max)?;
            if adds {
                let claim = AppliedClaim { issued_at_s: claim.issued_at_s, applied_at: self.now, is_complete: false };
                self.change_edits(|edits| edits.claim = Some(claim));
            }
        }
        Ok(CommandReply::Done)
    }

    /// Drops the expired mark of a user who has no record, and corrects times that are ahead.
    pub(super) fn drop_expired_groups(&mut self) {
        let stored = self.relations.groups();
        let is_expired = !self.is_known && stored.has_expired(self.now);
        self.store_groups(&stored, if is_expired { UserGroups::default() } else { stored.clone() });
    }

    /// Replaces the groups with restored ones. The higher of the two marks stays, and so do the removals of both.
    pub(super) fn restore_groups(&mut self, UserGroups { list, mark, expiring, removed }: UserGroups) {
        let stored = self.relations.groups();
        let mut restored = UserGroups { list, expiring, ..stored.clone() };
        for (group, at) in removed {
            let latest = restored.removed.entry(group).or_default();
            *latest = (*latest).max(at);
        }
        if let Some(mark) = mark {
            restored = restored.marked(mark.at_s, false);
        }
        self.store_groups(&stored, restored);
    }

    /// Ends all memberships of a user who is deleted, and leaves only a mark and the removals of the last seconds.
    pub(super) fn delete_groups(&mut self) -> CommandReply {
        let stored = self.relations.groups();
        self.rows.extend(stored.ids().map(|group| ChangedRow::Member { group: group.clone(), added: None }));
        let mut left = UserGroups { list: Vec::new(), ..stored }.marked(self.now / 1_000, true);
        if self.relations.protocol_version() >= PROTOCOL_WITH_RESTRICTIONS {
            // The tokens that added these groups have not moved the mark, and their clock may be ahead.
            left.removed.extend(left.expiring.keys().map(|group| (group.clone(), self.now)));
        }
        self.rows.push(ChangedRow::Groups(left.clamped(self.now).pruned()));
        CommandReply::Done
    }

    /// A user who is above a lowered limit can still leave groups.
    fn store_groups_within(
        &mut self,
        stored: &UserGroups,
        changed: UserGroups,
        max: u32,
    ) -> Result<CommandReply, Rejection> {
        if changed.list.len() > max as usize && changed.ids().any(|group| stored.added_at(group).is_none()) {
            return Err(Rejection::LimitExceeded { what: Capacity::Groups, max });
        }
        self.store_groups(stored, changed);
        Ok(CommandReply::Done)
    }

    fn store_groups(&mut self, stored: &UserGroups, changed: UserGroups) {
        let changed = changed.clamped(self.now).pruned();
        if changed == *stored {
            return;
        }
        if let Some(deletion) =
            stored.mark.filter(|mark| mark.is_deletion && (self.is_known || !changed.list.is_empty()))
        {
            self.mark_profile(deletion.at_s.min(self.now / 1_000)); // the group mark may be about to lose that time
        }
        let left = stored.ids().filter(|group| changed.added_at(group).is_none()).map(|group| (group, None));
        let joined = changed.list.iter().filter(|(group, _)| stored.added_at(group).is_none());
        let members = left.chain(joined.map(|(group, added)| (group, Some(*added))));
        self.rows.extend(members.map(|(group, added)| ChangedRow::Member { group: group.clone(), added }));
        self.record.groups = u32::try_from(changed.list.len()).unwrap_or(u32::MAX);
        self.rows.push(ChangedRow::Groups(changed));
    }
}
