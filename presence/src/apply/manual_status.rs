//! Sets and expires the manual status, and keeps the text that viewers still see of an invisible user.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    id::ScheduledStatusId,
    outcome::{CommandReply, Rejection},
    protocol::PROTOCOL_WITH_BANNED_TEXT_REMOVAL,
    public::PublicPresence,
    record::StatusSetting,
    scheduled::ScheduledStatuses,
    status::ManualStatus,
    status_write::StatusWrite,
};
use alloc::boxed::Box;

impl<R: Relations> Transaction<'_, R> {
    /// Also dismisses the running scheduled statuses that `dismiss` names, or else all. Not into or out of invisibility: viewers would
    /// notice that an offline text disappears.
    fn choose_manual_status(&mut self, setting: StatusSetting, dismiss: Option<&[ScheduledStatusId]>) -> CommandReply {
        let is_visible = ![setting.status, self.record.setting.status].contains(&ManualStatus::Invisible);
        let reply = self.set_manual_status(setting);
        if is_visible {
            self.record.scheduled.dismiss(dismiss, self.home_time);
            if dismiss.is_some() && self.record.setting.text.is_some() {
                self.record.scheduled.override_texts(self.home_time);
            }
        }
        reply
    }

    pub(super) fn put_manual_status(&mut self, write: StatusWrite) -> Result<CommandReply, Rejection> {
        let StatusWrite { status, text, meta, expires_in_s, show_offline, dismiss, clear_offline_text, replaces } =
            write;
        if replaces.is_some_and(|expected| expected != self.record.setting.fingerprint()) {
            return Err(Rejection::StatusChanged);
        }
        let expires_at = expires_in_s.map(|s| self.now.saturating_add(s.saturating_mul(1_000)));
        let setting = StatusSetting { status, text, meta, expires_at, show_offline };
        let reply = self.choose_manual_status(setting, dismiss.as_deref());
        if clear_offline_text {
            self.record.before_invisible = None;
        }
        Ok(reply)
    }

    /// Of a banned user, no text may remain or appear later, so their scheduled statuses are deleted too.
    pub(super) fn clear_manual_status(&mut self) -> CommandReply {
        if !self.record.scheduled.is_empty()
            && self.relations.protocol_version() >= PROTOCOL_WITH_BANNED_TEXT_REMOVAL
            && self.relations.restrictions().at(self.now).banned_until.is_some()
        {
            self.record.scheduled = ScheduledStatuses::default();
        }
        self.choose_manual_status(StatusSetting::automatic(), None)
    }

    fn set_manual_status(&mut self, setting: StatusSetting) -> CommandReply {
        self.record.scheduled.end_text_overrides();
        let is_invisible = setting.status == ManualStatus::Invisible;
        self.record.before_invisible = self.record.offline_setting().filter(|_| is_invisible).cloned().map(Box::new);
        self.record.setting = setting.clone();
        // `build_outcome` fills in the real presence later.
        CommandReply::Status { setting, presence: PublicPresence::never_seen(self.user.clone()) }
    }

    /// Has no effect on a status that was set in the meantime.
    pub(super) fn expire_status(&mut self, expires_at: UnixMs) -> CommandReply {
        if self.record.setting.expires_at == Some(expires_at) {
            return self.set_manual_status(StatusSetting::automatic());
        }
        self.record.before_invisible.take_if(|setting| setting.expires_at == Some(expires_at));
        CommandReply::Done
    }
}
