//! Writes the user's history, and drops old entries.
//!
//! There is one entry for each change of the manual status, and for each change of the aggregate session state: connected or not,
//! scheduled statuses, do not disturb, session status, activity, devices.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    command::{EndCause, HISTORY_AGE_NEVER, Intent, Policy},
    gateway::StreamCommand,
    history::{HistoryEntry, Reason},
    id::Device,
    limits::{HISTORY_DROP_WITH_ENTRY, history_trim_due},
    outcome::ChangedRow,
    protocol::PROTOCOL_WITH_CAUSES,
    public,
    record::UserRecord,
    status::TrueStatus,
};
use alloc::{boxed::Box, vec::Vec};
use core::ops::Range;

impl<R: Relations> Transaction<'_, R> {
    /// Writes a history entry if the manual status or the aggregate session state changed.
    pub(super) fn record_change(&mut self, was: &UserRecord, intent: &Intent) {
        if matches!(intent, Intent::Restore(..)) {
            return; // a restore writes its own entries
        }
        let reason = if was.setting == self.record.setting {
            aggregate_change(was, &self.record, intent)
        } else {
            Some(match intent {
                Intent::ClearStatus => Reason::StatusCleared,
                Intent::Stream(_, command) if **command == StreamCommand::ClearStatus => Reason::StatusCleared,
                Intent::ExpireStatus { .. } => Reason::StatusExpired,
                _ => Reason::StatusSet,
            })
        };
        if let Some(reason) = reason {
            self.append_history(reason);
        }
    }

    /// Writes a history entry with the record's current status.
    pub(super) fn append_history(&mut self, reason: Reason) {
        let status = public::true_status(&self.record);
        let UserRecord { setting, scheduled, .. } = &self.record;
        let text: Option<Box<str>> = match status {
            TrueStatus::Offline => {
                scheduled.offline_text().or(setting.text.as_deref().filter(|_| setting.show_offline))
            }
            _ => public::text(&self.record),
        }
        .map(Into::into);
        let seq = self.record.history_next;
        self.record.history_next += 1;
        let entries = self.record.history_first..self.record.history_next;
        if let Some(batch) = history_trim_due(&entries, self.policy.history_max, self.relations.protocol_version()) {
            let first = entries.end.saturating_sub(self.policy.history_max.into()).max(entries.start);
            self.drop_history_before(self.first_kept(first..seq, batch * HISTORY_DROP_WITH_ENTRY));
        }
        // `settle` sets the version once it knows whether the presence changed.
        self.first_new_seq.get_or_insert(seq);
        let end = self.last_end.take().filter(|_| self.relations.protocol_version() >= PROTOCOL_WITH_CAUSES);
        let entry = HistoryEntry { seq, version: 0, at: self.now, status, text, reason, end, gap: None };
        self.rows.push(ChangedRow::History(entry));
    }

    /// The first of these history entries that has not expired.
    pub(super) fn first_kept(&self, entries: Range<u64>, at_most: u64) -> u64 {
        first_kept(self.relations, self.policy, self.now, entries, at_most)
    }

    /// Drops the history entries before `first`.
    pub(super) fn drop_history_before(&mut self, first: u64) {
        let from = self.record.history_first;
        if first > from {
            self.rows.push(ChangedRow::HistoryDropped { from, first });
            self.record.history_first = first;
        }
    }
}

/// How the aggregate session state changed. By precedence: connect or disconnect, scheduled statuses, do not disturb, session status,
/// activity, devices.
fn aggregate_change(was: &UserRecord, is: &UserRecord, intent: &Intent) -> Option<Reason> {
    let devices = |r: &UserRecord| -> Vec<Device> { public::devices(r) };
    let session_status_changed =
        public::dnd_session(was).map(|s| &s.session_status) != public::dnd_session(is).map(|s| &s.session_status);
    let (before, after) = (&was.scheduled, &is.scheduled);
    match (was.sessions.is_empty(), is.sessions.is_empty()) {
        (true, true) => (before.offline_text() != after.offline_text()).then_some(Reason::ScheduledStatus),
        (true, false) => Some(Reason::Connected),
        (false, true) => Some(match intent.end_cause() {
            EndCause::Closed => Reason::Disconnected,
            EndCause::Expired => Reason::Expired,
            EndCause::NodeLost => Reason::NodeLost,
        }),
        (false, false) if (before.status(), before.text()) != (after.status(), after.text()) => {
            Some(Reason::ScheduledStatus)
        }
        (false, false) if was.is_dnd_active() != is.is_dnd_active() => Some(Reason::DndChanged),
        (false, false) if session_status_changed => Some(Reason::SessionStatus),
        (false, false) => match (public::any_active(was), public::any_active(is)) {
            (true, false) => Some(Reason::Idle),
            (false, true) => Some(Reason::Active),
            _ => (devices(was) != devices(is)).then_some(Reason::DeviceChanged),
        },
    }
}

/// Returns the first of these `entries` to keep at `now`, looking at no more than `at_most` of them. Entries are in order
/// of time, so everything after a kept entry is younger.
fn first_kept(relations: &impl Relations, policy: &Policy, now: UnixMs, entries: Range<u64>, at_most: u64) -> u64 {
    if policy.history_age_ms == HISTORY_AGE_NEVER {
        return entries.start;
    }
    let is_expired =
        |seq: &u64| relations.history_at(*seq).is_some_and(|at| at.saturating_add(policy.history_age_ms) <= now);
    let looked_at = entries.start..entries.end.min(entries.start.saturating_add(at_most));
    looked_at.take_while(is_expired).last().map_or(entries.start, |expired| expired + 1)
}
