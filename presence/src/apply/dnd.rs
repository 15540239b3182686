//! Starts and ends do not disturb.
//!
//! Any command can start it, from the stored snooze and window. Only the user's request, a new window or the end of the last session
//! ends it: after a downtime, the stored window may be over while a later period is running.

use super::{Relations, Transaction};
use crate::{
    dnd::{DndChange, DndRules, QuietWindow, StoredDnd},
    outcome::CommandReply,
};
use alloc::boxed::Box;

impl<R: Relations> Transaction<'_, R> {
    pub(super) fn change_dnd(&mut self, change: &DndChange, window: &QuietWindow) -> CommandReply {
        let mut rules = self.record.dnd_rules().cloned().unwrap_or_default();
        match change {
            DndChange::Snooze { expires_in_s } => {
                rules.snooze = Some(self.now..self.now.saturating_add(expires_in_s.saturating_mul(1_000)));
            }
            DndChange::PutSchedule(schedule) => (rules.schedule, rules.dismissed_at) = (Some(schedule.clone()), None),
            DndChange::DeleteSchedule => (rules.schedule, rules.dismissed_at) = (None, None),
            DndChange::End => (rules.snooze, rules.dismissed_at) = (None, rules.schedule.is_some().then_some(self.now)),
        }
        self.set_dnd(rules.clone(), window);
        CommandReply::Dnd(Box::new(rules), self.now)
    }

    /// Stores the next window, unless the schedule has changed or the last session has ended since the home computed it.
    pub(super) fn advance_dnd(&mut self, window: &QuietWindow) -> CommandReply {
        if !self.record.sessions.is_empty()
            && let Some(rules) =
                self.record.dnd_rules().filter(|rules| rules.schedule_digest() == window.schedule_digest)
        {
            self.set_dnd(rules.clone(), window);
        }
        CommandReply::Done
    }

    /// Without a matching window, the next one is due after the snooze, or at once.
    pub(super) fn set_dnd(&mut self, mut rules: DndRules, window: &QuietWindow) {
        let now = self.now;
        rules.snooze.take_if(|snooze| snooze.end <= now);
        let mut window = if window.schedule_digest == rules.schedule_digest() { window.span.clone() } else { 0..0 };
        if window.end <= now {
            window.start = window.end; // the home's clock is behind, and would otherwise find the start due on every tick
        }
        let has_rules = rules.snooze.is_some() || rules.schedule.is_some();
        self.record.dnd = has_rules.then(|| Box::new(StoredDnd { rules, window, is_active: false, updated_at: now }));
        self.update_dnd();
    }

    /// Starts it if its time has come, and ends it with the last session.
    pub(super) fn update_dnd(&mut self) {
        let Some(dnd) = &mut self.record.dnd else { return };
        let is_due = dnd.rules.snooze_until(self.now).is_some() || dnd.window.contains(&self.now);
        let is_active = !self.record.sessions.is_empty() && (dnd.is_active || is_due);
        if is_active != dnd.is_active {
            (dnd.is_active, dnd.updated_at) = (is_active, self.now);
        }
    }

    /// After a time correction, a snooze lasts as long as intended, and the home computes the window again.
    pub(super) fn clamp_dnd_times(&mut self) {
        let now = self.now;
        let Some(dnd) = self.record.dnd.as_mut().filter(|dnd| dnd.updated_at > now) else { return };
        if let Some(snooze) = dnd.rules.snooze.as_mut().filter(|snooze| snooze.start > now) {
            *snooze = now..snooze.end.saturating_sub(snooze.start - now);
        }
        dnd.rules.dismissed_at = dnd.rules.dismissed_at.min(Some(now));
        (dnd.window, dnd.updated_at) = (0..0, now);
    }
}
