//! The user's own manual status and do not disturb, as a connection is sent them. Only the latest state waits for a slow client.

use rollcall_presence::{StatusSetting, dnd::DndRules};
use std::sync::Arc;

/// What a connection knows of its user's manual status.
#[derive(Debug, Default)]
pub(super) struct OwnManualStatus {
    /// The latest status, and the revision at which it was read; `None` until the home has responded.
    latest: Option<(u64, Arc<StatusSetting>)>,
    /// Whether the client has not been sent it yet.
    is_new: bool,
    /// `None` unless the user has a snooze or a schedule.
    dnd: Option<Box<DndRules>>,
    is_dnd_new: bool,
}

impl OwnManualStatus {
    /// Whether there is something to send.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new || self.is_dnd_new
    }

    /// Takes out a change of the snooze or the schedule.
    pub(crate) fn take_dnd(&mut self) -> Option<Box<DndRules>> {
        std::mem::take(&mut self.is_dnd_new).then(|| self.dnd.clone().unwrap_or_default())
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
        if dnd != self.dnd.as_deref() {
            (self.dnd, self.is_dnd_new) = (dnd.cloned().map(Box::new), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::outboxes::{
        outbox::{Outbox, OutboxItem},
        outbox_tests::user,
    };
    use rollcall_api::service::Delivery;
    use rollcall_presence::Viewer;
    use std::task::{Context, Poll, Waker};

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
