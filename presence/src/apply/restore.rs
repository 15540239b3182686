//! Restores a user from a backup, part by part.
//!
//! Parts are stored until the last one arrives, and then take effect atomically. Duplicate parts are ignored. Unless `overwrite` is set,
//! the backup is [merged](super::merge) into a user who came after it was taken, and any other existing user stays unchanged. Afterwards
//! the partition's time and versions are above the restored ones.

use super::{
    Relations, RestoreFloor, Transaction,
    merge::{List, RestoredUser},
};
use crate::{
    UnixMs,
    command::ListKind,
    history::{Cause, HistoryEntry, Reason, SessionEnd},
    id::Device,
    outcome::ChangedRow,
    protocol::{PROTOCOL_WITH_RESTORE_SOURCE, PROTOCOL_WITH_VERSION_FLOOR},
    public,
    record::{StatusSetting, UserRecord},
    restored::{BackupRecord, RestoreOutcome, RestorePart, RestoreProgress, RestoreTerms},
    status::Status,
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

impl<R: Relations> Transaction<'_, R> {
    /// Accepts the next part. Earlier parts are only stored; the last one applies them all.
    pub(super) fn restore(&mut self, part: &RestorePart, terms: Option<RestoreTerms>) -> RestoreOutcome {
        let begun = self.relations.restoring();
        let mark = begun.filter(|mark| mark.backup == part.backup);
        if mark.is_some_and(|mark| part.part < mark.next) {
            return RestoreOutcome::Accepted;
        }
        if part.part != mark.map_or(0, |mark| mark.next) {
            return self.skip_part(part, terms);
        }
        if self.is_deleted_since(terms) || (self.is_known && !part.overwrite && !self.came_after(terms)) {
            // The user may also have been created while the parts arrived.
            self.discard_parts(begun);
            return self.skip_part(part, terms);
        }
        let Some(kept) = &part.last else {
            self.discard_parts(begun.filter(|_| mark.is_none()));
            let next = RestoreProgress { backup: part.backup, next: part.part.saturating_add(1) };
            self.rows.push(ChangedRow::Part { part: part.part, kept: Some(Box::new(part.clone())) });
            self.rows.push(ChangedRow::Restoring(Some(next)));
            return RestoreOutcome::Accepted;
        };
        let before: Vec<RestorePart> = (0..part.part).filter_map(|part| self.relations.part(part)).collect();
        let parts: Vec<&RestorePart> = before.iter().chain([part]).collect();
        self.discard_parts(begun);
        let mut user = RestoredUser::of(kept, &parts);
        let outcome = match terms {
            Some(terms) if part.overwrite => {
                self.keep_protections(&mut user, terms);
                RestoreOutcome::Accepted
            }
            Some(terms) => self.merge(&mut user, terms),
            None => RestoreOutcome::Accepted,
        };
        // Whether viewers may see the backup's last contact depends on the status then.
        self.restore_user(user, kept.last_seen(), &parts, terms.map(|terms| terms.taken_at));
        self.restore_last_session(kept, &parts);
        self.record_source(part.backup, terms);
        outcome
    }

    fn is_deleted_since(&self, terms: Option<RestoreTerms>) -> bool {
        let Some((terms, mark)) = terms.zip(self.relations.deletion()) else { return false };
        let is_revived = self.record.origin.is_some_and(|origin| origin.was_restored_as_of(mark.deleted_at));
        mark.deleted_at >= terms.taken_at && !terms.revives && !is_revived
    }

    /// Whether this cluster first stored the user after the backup was taken, and from no backup that is as new.
    fn came_after(&self, terms: Option<RestoreTerms>) -> bool {
        terms.zip(self.record.origin).is_some_and(|(RestoreTerms { taken_at, .. }, origin)| {
            origin.stored_at > taken_at && origin.restored_as_of < Some(taken_at)
        })
    }

    /// The outcome of a part that is not applied.
    fn skip_part(&self, part: &RestorePart, terms: Option<RestoreTerms>) -> RestoreOutcome {
        let is_repeat = part.last.is_some()
            && !part.overwrite
            && self.relations.protocol_version() >= PROTOCOL_WITH_RESTORE_SOURCE
            && self.relations.restored_from() == Some(part.backup);
        if is_repeat {
            RestoreOutcome::RestoredEarlier
        } else if self.is_deleted_since(terms) {
            RestoreOutcome::Deleted
        } else {
            RestoreOutcome::Skipped
        }
    }

    fn restore_user(
        &mut self,
        user: RestoredUser,
        seen: Option<UnixMs>,
        parts: &[&RestorePart],
        taken_at: Option<UnixMs>,
    ) {
        let RestoredUser { record: kept, contacts, blocks, groups, own_history } = user;
        let latest = parts.iter().map(|part| part.latest()).max().unwrap_or_default();
        let version = parts.iter().map(|part| part.version()).max().unwrap_or_default();
        self.restore_floor = Some(RestoreFloor { version, latest });
        self.now = self.now.max(latest);
        self.restore_list(ListKind::Contacts, contacts);
        self.restore_list(ListKind::Blocks, blocks);
        self.restore_groups(groups);
        let is_continued = self.restore_history(parts, own_history, taken_at);
        let status = |record: &UserRecord| (public::true_status(record), record.setting.clone());
        let before = status(&self.record);
        let is_expired = self.restore_record(&kept, seen);
        if is_continued {
            if status(&self.record) != before {
                self.append_history(Reason::StatusSet);
            }
        } else if !self.record.sessions.is_empty() {
            // Live sessions continue under the restored manual status.
            self.append_history(Reason::StatusSet);
        } else {
            if kept.last_contact.is_some() {
                self.last_end =
                    taken_at.map(|_| SessionEnd { device: Device::unknown(), cause: Some(Cause::Restored) });
                self.append_history(Reason::NodeLost);
            }
            if is_expired {
                self.append_history(Reason::StatusExpired);
            }
        }
    }

    /// Stores which backup restored the user. A user without any data gets no record, so no deletion would remove that row.
    fn record_source(&mut self, backup: u64, terms: Option<RestoreTerms>) {
        let has_record = self.is_known || self.needs_new_version || self.record != UserRecord::unknown();
        if has_record && self.relations.protocol_version() >= PROTOCOL_WITH_RESTORE_SOURCE {
            self.rows.push(ChangedRow::RestoredFrom { backup, is_new_user: !self.is_known });
        }
        if let Some(terms) = terms.filter(|_| has_record) {
            if !self.is_known {
                self.ensure_origin();
            }
            self.record.origin.iter_mut().for_each(|origin| origin.restored_as_of = Some(terms.taken_at));
        }
    }

    /// Removes the stored parts.
    fn discard_parts(&mut self, mark: Option<RestoreProgress>) {
        if let Some(mark) = mark {
            self.rows.extend((0..mark.next).map(|part| ChangedRow::Part { part, kept: None }));
            self.rows.push(ChangedRow::Restoring(None));
        }
    }

    /// Replaces a list with the given users.
    fn restore_list(&mut self, list: ListKind, mut given: List) {
        given.remove(self.user);
        let gone = self.relations.listed(list).into_iter().filter(|other| !given.contains_key(other));
        self.rows.extend(gone.map(|other| ChangedRow::Listed { list, other, added: None }));
        let count = u32::try_from(given.len()).unwrap_or(u32::MAX);
        for (other, added) in given {
            if self.relations.added_at(list, &other) != Some(added) {
                self.rows.push(ChangedRow::Listed { list, other, added: Some(added) });
            }
        }
        match list {
            ListKind::Contacts => self.record.contacts = count,
            ListKind::Blocks => self.record.blocks = count,
        }
    }

    /// Replaces the history with the backup's entries, each once, followed by this cluster's `own`. Returns whether it has any of those.
    fn restore_history(
        &mut self,
        parts: &[&RestorePart],
        mut own: Vec<HistoryEntry>,
        taken_at: Option<UnixMs>,
    ) -> bool {
        self.drop_history_before(self.record.history_next);
        let range = parts.last().map_or(0..0, |last| last.history_first..last.history_next);
        let mut entries = BTreeMap::new();
        for entry in parts.iter().flat_map(|part| &part.history).filter(|entry| range.contains(&entry.seq)) {
            entries.entry(entry.seq).or_insert_with(|| entry.clone());
        }
        let mut entries = Vec::from_iter(entries.into_values());
        if let Some((newest, taken_at)) = entries.last_mut().zip(taken_at) {
            // The backup has some of them if the user was created here while it ran.
            let known = own.iter().rposition(|entry| (entry.at, entry.version) == (newest.at, newest.version));
            own.drain(..known.map_or(0, |position| position + 1));
            own.iter_mut().for_each(|entry| entry.at = entry.at.max(newest.at));
            let start = newest.gap.as_ref().map_or(taken_at, |earlier| earlier.start);
            newest.gap = Some(start..own.first().map_or(self.now, |first| first.at));
        }
        (self.record.history_first, self.record.history_next) = (range.start, range.end + own.len() as u64);
        entries.extend(own.into_iter().zip(range.end..).map(|(entry, seq)| HistoryEntry { seq, ..entry }));
        self.rows.extend(entries.into_iter().map(ChangedRow::History));
        self.record.history_next > range.end
    }

    /// Restores everything but lists and history. Returns whether the manual status has expired meanwhile.
    fn restore_record(&mut self, kept: &BackupRecord, seen: Option<UnixMs>) -> bool {
        let shown = &mut self.record.shown;
        self.needs_new_version = kept.shown.version > shown.version
            && (shown.version == 0 || self.relations.protocol_version() >= PROTOCOL_WITH_VERSION_FLOOR);
        if shown.since.is_none() {
            // The sessions ended with their cluster. The user went offline at their last known contact.
            shown.since = if kept.shown.status == Status::Offline { kept.shown.since } else { seen };
        }
        shown.last_seen = shown.last_seen.max(seen);
        self.record.privacy = kept.privacy;
        self.set_profile(kept.profile.clone(), self.now / 1_000);
        let is_expired = kept.setting.expires_at.is_some_and(|at| at <= self.now);
        self.record.setting = if is_expired { StatusSetting::automatic() } else { kept.setting.clone() };
        let is_current = |setting: &StatusSetting| !is_expired && setting.expires_at.is_none_or(|at| at > self.now);
        self.record.before_invisible = kept.extension.before_invisible.clone().filter(is_current).map(Box::new);
        self.set_dnd(kept.extension.dnd.clone(), &kept.extension.window);
        self.record.scheduled = kept.extension.scheduled.clone();
        if is_expired {
            self.record.scheduled.end_text_overrides();
        }
        self.advance_scheduled();
        is_expired
    }
}
