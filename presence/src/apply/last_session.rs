//! Records when a user's last session ended. For older and restored records, the history tells whether there was one.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    history::{HistoryEntry, Reason},
    last_session::LastSession,
    limits::HISTORY_MAX_ENTRIES,
    outcome::CommandReply,
    protocol::PROTOCOL_WITH_GUESTS,
    record::UserRecord,
    restored::{BackupRecord, RestorePart},
    status::TrueStatus,
};

impl<R: Relations> Transaction<'_, R> {
    /// Has no effect while the user has a session. `None` means that there never was one.
    pub(super) fn set_last_session(&mut self, ended_at: Option<UnixMs>) {
        if self.record.sessions.is_empty() && self.relations.protocol_version() >= PROTOCOL_WITH_GUESTS {
            self.record.last_session = ended_at.map_or(LastSession::Never, LastSession::EndedAt);
        }
    }

    /// Lets a session that ended under an older protocol version count from the finalization of the upgrade.
    pub(super) fn backfill_last_session(&mut self, finalized_at: UnixMs) -> CommandReply {
        if self.is_known && self.record.lacks_last_session() {
            // A home may have learned of the finalization late.
            let ended_at = finalized_at.max(self.record.shown.since.unwrap_or_default()).min(self.now);
            self.set_last_session(self.has_had_session().then_some(ended_at));
        }
        CommandReply::Done
    }

    /// Lets a restored user's last session count from now, because the backup lacks the later ones.
    pub(super) fn restore_last_session(&mut self, kept: &BackupRecord, parts: &[&RestorePart]) {
        let is_in = |part: &&RestorePart| {
            (part.history_first > 0 && kept.shown.since.is_some()) || part.history.iter().any(shows_session)
        };
        let had_session = self.record.last_session.ended_at().is_some()
            || kept.last_contact.is_some()
            || kept.extension.had_session.unwrap_or_else(|| parts.iter().any(is_in));
        // An item with only a group mark must not make its user exist.
        if had_session || self.record != UserRecord::unknown() {
            self.set_last_session(had_session.then_some(self.now));
        }
    }

    /// The history tells, also of an invisible user. Where it is incomplete, any time that viewers were shown counts as a session.
    pub(super) fn has_had_session(&self) -> bool {
        let record = &self.record;
        if !record.lacks_last_session() {
            return record.last_session != LastSession::Never;
        }
        let first = record.history_first.max(record.history_next.saturating_sub(HISTORY_MAX_ENTRIES.into()));
        let mut entries = (first..record.history_next).rev().filter_map(|seq| self.relations.history(seq));
        (first > 0 && record.shown.since.is_some()) || entries.any(|entry| shows_session(&entry))
    }
}

fn shows_session(entry: &HistoryEntry) -> bool {
    entry.status != TrueStatus::Offline
        || !(entry.reason.is_manual_status_change() || entry.reason == Reason::ScheduledStatus)
}
