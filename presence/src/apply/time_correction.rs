//! Corrects a user's stored timestamps that a wrong clock had put in the future.
//!
//! It runs when a command touches the user after the partition's time was corrected. Nothing else about the user changes. If a status with
//! an expiry time was set while time was ahead, it still lasts as long as intended, counted from now.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    command::{Intent, ListKind},
    history::HistoryEntry,
    last_session::LastSession,
    outcome::ChangedRow,
    protocol::PROTOCOL_WITH_RECORDED_REWINDS,
    record::UserRecord,
    status::TrueStatus,
};
use alloc::vec::Vec;

impl<R: Relations> Transaction<'_, R> {
    /// Clamps future timestamps to now. Lists are long, so they are checked only if the command changes them or cleans up the whole user.
    pub(super) fn clamp_future_times(&mut self, intent: &Intent) {
        let now = self.now;
        if !self.is_known || self.relations.ahead_until() <= now {
            return;
        }
        let record = &mut self.record;
        let clamp = |at: &mut UnixMs| *at = now.min(*at);
        record.shown.since.iter_mut().chain(&mut record.shown.last_seen).for_each(clamp);
        record.origin.iter_mut().for_each(|origin| clamp(&mut origin.stored_at));
        record.profile_mark_s = record.profile_mark_s.min(now / 1_000);
        if let LastSession::EndedAt(at) = &mut record.last_session {
            clamp(at);
        }
        for session in &mut record.sessions {
            clamp(&mut session.opened_at);
            clamp(&mut session.last_contact);
        }
        self.clamp_dnd_times();
        let ahead = self.entries_ahead();
        // Finds when the manual status was set. Its history entry may have been dropped since. If all retained entries are in the future,
        // the oldest one is used instead: otherwise the status would last until real time catches up.
        let oldest = ahead.last().filter(|entry| entry.seq == self.record.history_first);
        let set = ahead.iter().find(|entry| entry.reason.is_manual_status_change()).or(oldest);
        if let (Some(set), Some(expires_at)) = (set, &mut self.record.setting.expires_at) {
            *expires_at = expires_at.saturating_sub(set.at - now);
        }
        if let Some(before) = &mut self.record.before_invisible {
            let mut earlier = ahead.iter().filter(|entry| entry.reason.is_manual_status_change()).skip(1);
            if let Some(set) = earlier.find(|entry| entry.status != TrueStatus::Invisible && entry.text == before.text)
            {
                before.expires_at = before.expires_at.map(|at| at.saturating_sub(set.at - now));
            }
        }
        self.rows
            .extend(ahead.into_iter().map(|entry| ChangedRow::HistoryTimeCorrected(HistoryEntry { at: now, ..entry })));
        match intent {
            Intent::DropExpired | Intent::DropRemains => {
                [ListKind::Contacts, ListKind::Blocks].into_iter().for_each(|l| self.clamp_list_times(l))
            }
            Intent::ChangeList(changes) => self.clamp_list_times(changes.list),
            _ => {}
        }
        // An entry that waits again can change the status, which the history must show.
        if self.relations.protocol_version() < PROTOCOL_WITH_RECORDED_REWINDS {
            self.record.scheduled.rewind(now);
        }
        self.corrected = Some(self.record.clone());
        self.record.scheduled.rewind(now);
    }

    /// Undoes the correction, because a rejected command must not change anything.
    pub(super) fn undo_time_correction(&mut self, before: Option<&UserRecord>) {
        if self.corrected.take().is_some() {
            self.record = before.cloned().unwrap_or_else(UserRecord::unknown);
            self.rows.clear();
        }
    }

    /// The history entries that were written while time was ahead, newest first. They are the last ones, because time only rises between
    /// corrections.
    fn entries_ahead(&self) -> Vec<HistoryEntry> {
        let kept = (self.record.history_first..self.record.history_next).rev();
        kept.map_while(|seq| self.relations.history(seq).filter(|entry| entry.at > self.now)).collect()
    }

    fn clamp_list_times(&mut self, list: ListKind) {
        for other in self.relations.listed(list) {
            if self.relations.added_at(list, &other).is_some_and(|added| added > self.now) {
                self.rows.push(ChangedRow::ListTimeCorrected { list, other, added: self.now });
            }
        }
    }
}
