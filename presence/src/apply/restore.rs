//! Restores a user from a backup, part by part.
//!
//! Parts are stored until the last one arrives, and then take effect atomically. Duplicate parts are ignored. An existing user stays
//! unchanged unless `overwrite` is set. Afterwards the partition's time and versions are above the restored ones.

use super::{Relations, RestoreFloor, Transaction};
use crate::{
    UnixMs,
    command::ListKind,
    history::{HistoryEntry, Reason},
    id::UserId,
    outcome::{ChangedRow, CommandReply, Rejection},
    protocol::{PROTOCOL_WITH_RESTORE_SOURCE, PROTOCOL_WITH_VERSION_FLOOR},
    record::{StatusSetting, UserRecord},
    restored::{BackupRecord, RestoreOutcome, RestorePart, RestoreProgress},
    status::Status,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

impl<R: Relations> Transaction<'_, R> {
    /// Accepts the next part. Earlier parts are only stored; the last one applies them all.
    pub(super) fn restore(&mut self, part: &RestorePart) -> Result<CommandReply, Rejection> {
        let begun = self.relations.restoring();
        let mark = begun.filter(|mark| mark.backup == part.backup);
        if mark.is_some_and(|mark| part.part < mark.next) {
            return Ok(CommandReply::Restored(RestoreOutcome::Accepted));
        }
        if part.part != mark.map_or(0, |mark| mark.next) {
            return Ok(self.skip_part(part));
        }
        if self.is_known && !part.overwrite {
            // The user may also have been created while the parts arrived.
            self.discard_parts(begun);
            return Ok(self.skip_part(part));
        }
        let Some(kept) = &part.last else {
            self.discard_parts(begun.filter(|_| mark.is_none()));
            let next = RestoreProgress { backup: part.backup, next: part.part.saturating_add(1) };
            self.rows.push(ChangedRow::Part { part: part.part, kept: Some(Box::new(part.clone())) });
            self.rows.push(ChangedRow::Restoring(Some(next)));
            return Ok(CommandReply::Restored(RestoreOutcome::Accepted));
        };
        let before: Vec<RestorePart> = (0..part.part).filter_map(|part| self.relations.part(part)).collect();
        let parts: Vec<&RestorePart> = before.iter().chain([part]).collect();
        self.discard_parts(begun);
        let latest = parts.iter().map(|part| part.latest()).max().unwrap_or_default();
        let version = parts.iter().map(|part| part.version()).max().unwrap_or_default();
        self.restore_floor = Some(RestoreFloor { version, latest });
        self.now = self.now.max(latest);
        self.drop_history_before(self.record.history_next);
        (self.record.history_first, self.record.history_next) = (part.history_first, part.history_next);
        self.restore_list(ListKind::Contacts, parts.iter().flat_map(|part| &part.contacts));
        self.restore_list(ListKind::Blocks, parts.iter().flat_map(|part| &part.blocks));
        self.restore_groups(&parts);
        self.restore_history(parts.iter().flat_map(|part| &part.history));
        self.restore_record(kept);
        self.restore_last_session(kept, &parts);
        self.record_source(part.backup);
        Ok(CommandReply::Restored(RestoreOutcome::Accepted))
    }

    /// The reply to a part that is not applied. Only that of a user's last part is reported.
    fn skip_part(&self, part: &RestorePart) -> CommandReply {
        let is_repeat = part.last.is_some()
            && !part.overwrite
            && self.relations.protocol_version() >= PROTOCOL_WITH_RESTORE_SOURCE
            && self.relations.restored_from() == Some(part.backup);
        CommandReply::Restored(if is_repeat { RestoreOutcome::RestoredEarlier } else { RestoreOutcome::Skipped })
    }

    /// Stores which backup restored the user. A user without any data gets no record, so no deletion would remove that row.
    fn record_source(&mut self, backup: u64) {
        let has_record = self.is_known || self.needs_new_version || self.record != UserRecord::unknown();
        if has_record && self.relations.protocol_version() >= PROTOCOL_WITH_RESTORE_SOURCE {
            self.rows.push(ChangedRow::RestoredFrom { backup, is_new_user: !self.is_known });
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
    fn restore_list<'a>(&mut self, list: ListKind, given: impl Iterator<Item = &'a (UserId, UnixMs)>) {
        let given = given.filter(|(other, _)| other != self.user);
        let given: BTreeMap<&UserId, UnixMs> = given.map(|(other, added)| (other, *added)).collect();
        let gone = self.relations.listed(list).into_iter().filter(|other| !given.contains_key(other));
        self.rows.extend(gone.map(|other| ChangedRow::Listed { list, other, added: None }));
        let count = u32::try_from(given.len()).unwrap_or(u32::MAX);
        for (other, added) in given {
            if self.relations.added_at(list, other) != Some(added) {
                self.rows.push(ChangedRow::Listed { list, other: other.clone(), added: Some(added) });
            }
        }
        match list {
            ListKind::Contacts => self.record.contacts = count,
            ListKind::Blocks => self.record.blocks = count,
        }
    }

    /// Adds the history entries whose sequence is in the restored range, each once.
    fn restore_history<'a>(&mut self, entries: impl Iterator<Item = &'a HistoryEntry>) {
        let range = self.record.history_first..self.record.history_next;
        let mut taken = BTreeSet::new();
        for entry in entries.filter(|entry| range.contains(&entry.seq)) {
            if taken.insert(entry.seq) {
                self.rows.push(ChangedRow::History(entry.clone()));
            }
        }
    }

    /// Restores everything but lists and history, and writes history entries for what the restore itself changes.
    fn restore_record(&mut self, kept: &BackupRecord) {
        let shown = &mut self.record.shown;
        let seen = kept.last_seen();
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
        if !self.record.sessions.is_empty() {
            // Live sessions continue under the restored manual status.
            self.append_history(Reason::StatusSet);
            return;
        }
        if kept.last_contact.is_some() {
            self.append_history(Reason::NodeLost);
        }
        if is_expired {
            self.append_history(Reason::StatusExpired);
        }
    }
}
