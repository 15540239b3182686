//! The user's own manual status and do not disturb, as a connection is sent them. Only the latest state waits for a slow client.

use crate::time::quiet_hours;
use rollcall_api::service::Delivery;
use rollcall_presence::{StatusSetting, UnixMs, dnd::DndRules};
use std::sync::Arc;

/// The snooze and the schedule that a client knows, and the latest ones.
#[derive(Debug, Default)]
pub(crate) struct OwnDnd {
    sent: DndRules,
    latest: DndRules,
}

impl OwnDnd {
    /// `None` if both mean the same by now, as when the home has only dropped a snooze that is over.
    pub(super) fn delivery(self, now: UnixMs) -> Option<Delivery> {
        let latest = quiet_hours::state(self.latest, now);
        (latest != quiet_hours::state(self.sent, now)).then(|| Delivery::Dnd(Box::new(latest)))
    }
}

/// What a connection knows of its user's manual status.
#[derive(Debug, Default)]
pub(super) struct OwnManualStatus {
    /// The latest status, and the revision at which it was read; `None` until the home has responded.
    latest: Option<(u64, Arc<StatusSetting>)>,
    /// Whether the client has not been sent it yet.
    is_new: bool,
    /// `None` until the user has a snooze or a schedule.
    dnd: Option<Box<OwnDnd>>,
}

impl OwnManualStatus {
    /// Whether there is something to send.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new || self.dnd.as_ref().is_some_and(|dnd| dnd.sent != dnd.latest)
    }

    /// Takes out a change of the snooze or the schedule.
    pub(crate) fn take_dnd(&mut self) -> Option<Box<OwnDnd>> {
        let dnd = self.dnd.as_mut().filter(|dnd| dnd.sent != dnd.latest)?;
        let sent = std::mem::replace(&mut dnd.sent, dnd.latest.clone());
        Some(Box::new(OwnDnd { sent, latest: dnd.latest.clone() }))
    }

    /// Takes out the status that the client has not been sent yet.
    pub(crate) fn take(&mut self) -> Option<Arc<StatusSetting>> {
        std::mem::take(&mut self.is_new).then(|| self.latest.as_ref().map(|(_, setting)| setting.clone())).flatten()
    }

    /// Applies the status as it was at `revision`, unless a newer one is known.
    pub(crate) fn set(&mut self, setting: StatusSetting, dnd: Option<&DndRules>, revision: u64) {
        let has_changed = match &self.latest {
            Some((known, _)) if revision < *known => return, // a late message
            Some((_, latest)) => **latest != setting,
            None => true,
        };
        self.is_new |= has_changed;
        self.latest = Some((revision, Arc::new(setting)));
        if dnd.is_some() || self.dnd.is_some() {
            self.dnd.get_or_insert_default().latest = dnd.cloned().unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::connections::{
        outbox::{Outbox, OutboxItem},
        outbox_tests::user,
    };
    use rollcall_presence::Viewer;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn a_snooze_is_sent_when_it_is_set_or_ended_but_not_when_it_runs_out() {
        let mut own = OwnManualStatus::default();
        let mut sent = |until: Option<UnixMs>, revision, now| {
            let rules = until.map(|until| DndRules { snooze: Some(0..until), ..DndRules::default() });
            own.set(StatusSetting::automatic(), rules.as_ref(), revision);
            let Delivery::Dnd(state) = own.take_dnd()?.delivery(now)? else { panic!("another delivery") };
            Some(state.is_active)
        };
        assert_eq!(sent(Some(5), 1, 10), None, "over before the connection began");
        assert_eq!(sent(Some(20), 2, 10), Some(true));
        assert_eq!(sent(Some(20), 3, 11), None, "repeated");
        assert_eq!(sent(None, 1, 11), None, "a late message");
        assert_eq!(sent(None, 4, 12), Some(false));
        assert_eq!(sent(Some(20), 5, 13), Some(true));
        assert_eq!(sent(None, 6, 20), None, "run out");
    }

    #[test]
    fn a_slow_reader_gets_the_latest_setting_once_and_a_late_message_changes_nothing() {
        let outbox = Outbox::new(Viewer { user: user("alice"), service: false });
        let setting = |text: &str| StatusSetting { text: Some(text.into()), ..StatusSetting::automatic() };
        let sent = || match outbox.poll(&Context::from_waker(Waker::noop()), true) {
            Poll::Ready(OutboxItem::Delivery(Delivery::ManualStatus(sent))) => sent.text.clone(),
            _ => None,
        };
        outbox.set_manual_status(setting("unasked"), None, 1);
        assert_eq!(sent(), None);
        outbox.follow_manual_status();
        for (text, revision) in [("first", 1), ("second", 2), ("third", 3), ("late", 2)] {
            outbox.set_manual_status(setting(text), None, revision);
        }
        assert_eq!((sent().as_deref(), sent()), (Some("third"), None));
        outbox.set_manual_status(setting("third"), None, 4);
        assert_eq!(sent(), None, "a home that repeats it causes no update");
    }
}
