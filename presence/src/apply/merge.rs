//! Decides what a restore makes of a user: the backup's data, combined with what this cluster has.
//!
//! A merge keeps all that was written or removed here. An overwrite keeps only what hides the user and is newer than the backup.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    command::ListKind,
    dnd::QuietWindow,
    edits::{Edits, Removal},
    groups::UserGroups,
    history::HistoryEntry,
    id::UserId,
    limits::PROFILE_META_MAX_BYTES,
    meta::Meta,
    origin::Parts,
    record::{Audience, Profile},
    restored::{BackupRecord, RestoreOutcome, RestorePart, RestoreTerms},
    status::ManualStatus,
};
use alloc::{collections::BTreeMap, vec::Vec};

pub(super) type List = BTreeMap<UserId, UnixMs>;

/// The data that a restore stores.
pub(super) struct RestoredUser {
    pub(super) record: BackupRecord,
    pub(super) contacts: List,
    pub(super) blocks: List,
    pub(super) groups: UserGroups,
    /// The entries of this cluster that follow those of the backup.
    pub(super) own_history: Vec<HistoryEntry>,
}

impl RestoredUser {
    /// The user as in the backup.
    pub(super) fn of(record: &BackupRecord, parts: &[&RestorePart]) -> Self {
        let groups = || parts.iter().map(|part| &part.groups);
        let list: BTreeMap<_, _> = groups().flat_map(|groups| groups.list.clone()).collect();
        Self {
            record: record.clone(),
            contacts: parts.iter().flat_map(|part| part.contacts.clone()).collect(),
            blocks: parts.iter().flat_map(|part| part.blocks.clone()).collect(),
            groups: UserGroups {
                list: list.into_iter().collect(),
                mark: groups().find_map(|groups| groups.mark),
                expiring: groups().flat_map(|groups| groups.expiring.clone()).collect(),
                removed: groups().flat_map(|groups| groups.removed.clone()).collect(),
            },
            own_history: Vec::new(),
        }
    }
}

impl<R: Relations> Transaction<'_, R> {
    /// Adds to `user` what an overwrite keeps.
    pub(super) fn keep_protections(&mut self, user: &mut RestoredUser, terms: RestoreTerms) {
        let (origin, edits) = (self.record.origin, self.relations.edits());
        let is_newer = |part| {
            origin.is_none_or(|origin| {
                origin.written.with(edits.written).contains(part) || origin.restored_as_of > Some(terms.taken_at)
            })
        };
        let privacy = self.record.privacy;
        let hiding = [
            (Parts::STATUS, self.record.setting.status == ManualStatus::Invisible),
            (Parts::LAST_SEEN_AUDIENCE, privacy.last_seen == Audience::Nobody),
            (Parts::DEVICES_AUDIENCE, privacy.devices == Audience::Nobody),
        ];
        let kept = hiding.into_iter().map(|(part, hides)| part.only_if(hides && is_newer(part)));
        let kept = kept.fold(Parts::default(), Parts::with);
        self.keep_parts(&mut user.record, kept);
        // What came from a newer backup must also outlast a repetition, which no longer knows that backup's time.
        self.record.origin.iter_mut().for_each(|origin| origin.written = origin.written.with(kept));
        user.blocks.extend(self.own_list(ListKind::Blocks).into_iter().filter(|(_, added)| *added >= terms.taken_at));
        user.contacts.retain(|other, _| {
            !edits.has(Removal::DeletedContact(other)) || self.relations.added_at(ListKind::Contacts, other).is_some()
        });
    }

    /// Adds to `user` what was written here, and takes away what was removed here.
    pub(super) fn merge(&self, user: &mut RestoredUser, terms: RestoreTerms) -> RestoreOutcome {
        let edits = self.relations.edits();
        let written = self.record.origin.map_or(edits.written, |origin| origin.written.with(edits.written));
        self.keep_parts(&mut user.record, written);
        if !written.contains(Parts::PROFILE) && self.record.origin.is_some_and(|it| it.restored_as_of.is_none()) {
            user.record.profile = with_claimed(user.record.profile.take(), self.relations.profile());
        }
        let fits = [
            self.merge_blocks(&mut user.blocks, &edits),
            self.merge_contacts(&mut user.contacts, &edits),
            self.merge_groups(&mut user.groups, &edits, terms.groups_max),
        ];
        if let Some(origin) = self.record.origin {
            let entries =
                (self.record.history_first..self.record.history_next).filter_map(|seq| self.relations.history(seq));
            // Older entries came from an earlier backup, and this one has them too.
            user.own_history = entries.filter(|entry| entry.at >= origin.stored_at).collect();
        }
        match (fits.contains(&false), self.is_known) {
            (true, _) => RestoreOutcome::MergedOverLimit,
            (false, true) => RestoreOutcome::Merged,
            (false, false) => RestoreOutcome::Accepted,
        }
    }

    /// Replaces these parts of the backup's `record` with this cluster's.
    fn keep_parts(&self, record: &mut BackupRecord, parts: Parts) {
        let (own, extension) = (&self.record, &mut record.extension);
        let rules = own.dnd_rules().cloned().unwrap_or_default();
        if parts.contains(Parts::STATUS) {
            (record.setting, extension.before_invisible) =
                (own.setting.clone(), own.before_invisible.as_deref().cloned());
        }
        if parts.contains(Parts::LAST_SEEN_AUDIENCE) {
            record.privacy.last_seen = own.privacy.last_seen;
        }
        if parts.contains(Parts::DEVICES_AUDIENCE) {
            record.privacy.devices = own.privacy.devices;
        }
        if parts.contains(Parts::PROFILE) {
            record.profile = self.relations.profile();
        }
        if parts.contains(Parts::SNOOZE) {
            extension.dnd.snooze.clone_from(&rules.snooze);
        }
        if parts.contains(Parts::QUIET_HOURS) {
            let span = own.dnd.as_ref().map_or(0..0, |dnd| dnd.window.clone());
            extension.window = QuietWindow { schedule_digest: rules.schedule_digest(), span };
            (extension.dnd.schedule, extension.dnd.dismissed_at) = (rules.schedule, rules.dismissed_at);
        }
        if parts.contains(Parts::SCHEDULED_STATUSES) {
            extension.scheduled = own.scheduled.clone();
        }
    }

    /// Returns whether the result is within the limit. No block is dropped for it.
    fn merge_blocks(&self, blocks: &mut List, edits: &Edits) -> bool {
        blocks.retain(|other, _| !edits.has(Removal::Listed(ListKind::Blocks, other)));
        let max = blocks.len().max(self.policy.blocks_max as usize);
        blocks.extend(self.own_list(ListKind::Blocks));
        blocks.len() <= max
    }

    /// Returns whether all contacts fit.
    fn merge_contacts(&self, contacts: &mut List, edits: &Edits) -> bool {
        let mut backed_up = core::mem::replace(contacts, self.own_list(ListKind::Contacts));
        backed_up.retain(|other, _| {
            !edits.has(Removal::Listed(ListKind::Contacts, other)) && !edits.has(Removal::DeletedContact(other))
        });
        unite(contacts, backed_up, self.policy.contacts_max, edits)
    }

    /// Returns whether all groups fit.
    fn merge_groups(&self, groups: &mut UserGroups, edits: &Edits, max: u32) -> bool {
        let own = self.relations.groups();
        let mut list: BTreeMap<_, _> = own.list.iter().cloned().collect();
        if let Some(claim) = edits.claim {
            // The claim gets the effect that it would have had after the restore.
            list.retain(|group, added| {
                *added > claim.applied_at
                    || groups.added_at(group).is_some()
                    || groups.may_add(group, claim.issued_at_s, self.now)
            });
            if claim.is_complete && groups.mark.is_none_or(|mark| claim.issued_at_s >= mark.at_s) {
                groups.list.clear();
            }
        }
        let backed_up = groups.list.drain(..).filter(|(group, _)| !edits.has(Removal::Group(group))).collect();
        let all_fit = unite(&mut list, backed_up, max, edits);
        groups.list = list.into_iter().collect();
        groups.expiring.retain(|group, _| own.added_at(group).is_none());
        groups.expiring.extend(own.expiring);
        all_fit
    }

    fn own_list(&self, list: ListKind) -> List {
        let with_time = |other: UserId| Some((other.clone(), self.relations.added_at(list, &other)?));
        self.relations.listed(list).into_iter().filter_map(with_time).collect()
    }
}

/// Adds the entries of a backup that fit within `max`, or within the backup's own size. Returns whether all did. If removals are missing
/// from `edits`, any entry might give access back, so none is added.
fn unite<K: Ord>(own: &mut BTreeMap<K, UnixMs>, mut backed_up: BTreeMap<K, UnixMs>, max: u32, edits: &Edits) -> bool {
    let room = if edits.is_incomplete { 0 } else { backed_up.len().max(max as usize).saturating_sub(own.len()) };
    backed_up.retain(|key, _| !own.contains_key(key));
    let all_fit = backed_up.len() <= room;
    own.extend(backed_up.into_iter().take(room));
    all_fit
}

/// The profile of a backup, updated with what tokens have claimed since.
fn with_claimed(backed_up: Option<Profile>, claimed: Option<Profile>) -> Option<Profile> {
    backed_up.into_iter().chain(claimed).reduce(|backed_up, claimed| {
        let members = backed_up.meta.members().into_iter().chain(claimed.meta.members());
        let meta = Meta::from_members(members, PROFILE_META_MAX_BYTES).filter(|_| !claimed.meta.is_empty());
        Profile { name: claimed.name.or(backed_up.name), meta: meta.unwrap_or(backed_up.meta) }
    })
}
