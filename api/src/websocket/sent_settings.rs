//! Keeps a delayed status write from undoing a change that its client has not seen.
//!
//! A write with `settings_seen` fails here if a later `setting` frame has reported a change from elsewhere. Otherwise it names the status
//! that this connection knows, and fails at the commit if another one is stored by then. The connection's own writes are no conflict.

use crate::service::ServiceError;
use rollcall_presence::{CommandReply, Intent, ManualStatus, Meta, StatusSetting, StatusWrite};

/// Maximum own writes whose frames are awaited. The frame of an older one counts as a change from elsewhere, which costs a retry.
const UNREPORTED_MAX: usize = 64;

/// The fingerprint of the status that a write has stored.
pub(super) fn stored_status(reply: CommandReply) -> Result<u64, ServiceError> {
    match reply {
        CommandReply::Status { setting, .. } => Ok(setting.fingerprint()),
        _ => Err(ServiceError::Internal),
    }
}

/// The `setting` frames that were sent on a connection, numbered from 1. Statuses are kept as fingerprints.
#[derive(Default)]
pub(super) struct SentSettings {
    count: u32,
    /// The status in the last frame.
    latest: u64,
    /// Bit `n` is set if the user was invisible `n` frames before the last.
    invisible: u32,
    /// The last frame that reported a change from elsewhere.
    foreign: u32,
    /// The one before it, if it was sent during the current write. It may then turn out to report that write.
    previous_foreign: Option<u32>,
    /// The results of own writes that no frame has reported yet, oldest first.
    unreported: Vec<u64>,
}

impl SentSettings {
    pub(super) fn record(&mut self, setting: &StatusSetting) {
        (self.count, self.latest) = (self.count.saturating_add(1), setting.fingerprint());
        self.invisible = (self.invisible << 1) | u32::from(setting.status == ManualStatus::Invisible);
        if let Some(at) = self.unreported.iter().position(|own| *own == self.latest) {
            self.unreported.drain(..=at);
        } else {
            self.unreported.clear();
            self.previous_foreign = Some(std::mem::replace(&mut self.foreign, self.count));
        }
    }

    /// Prepares a write from a client that had received `seen` frames. Its result goes to [`complete`](Self::complete).
    pub(super) fn begin(&mut self, intent: &mut Intent, seen: Option<u64>) -> Result<(), ServiceError> {
        self.previous_foreign = None;
        let (Intent::PutStatus(write), Some(seen)) = (intent, seen) else { return Ok(()) };
        if self.count == 0 || self.turns_invisible(write, seen) {
            return Ok(());
        }
        if seen < u64::from(self.foreign) {
            return Err(ServiceError::StatusChanged);
        }
        write.replaces = Some(self.known());
        Ok(())
    }

    /// Takes the status that a write has [stored](stored_status), or its error.
    pub(super) fn complete(&mut self, result: &Result<u64, ServiceError>) {
        match (result, self.previous_foreign) {
            (Ok(stored), None) if *stored != self.known() => {
                self.unreported.drain(..self.unreported.len().saturating_sub(UNREPORTED_MAX - 1));
                self.unreported.push(*stored);
            }
            // The frame of this write has overtaken its response.
            (Ok(stored), Some(previous)) if *stored == self.latest => {
                self.foreign = previous;
            }
            // No frame follows a write that was undone before this node learned of it.
            (Err(ServiceError::StatusChanged), _) => self.unreported.clear(),
            _ => {}
        }
    }

    /// The current status, unless it was changed elsewhere.
    fn known(&self) -> u64 {
        self.unreported.last().copied().unwrap_or(self.latest)
    }

    /// Whether `write` hides the user, as opposed to editing an invisible status that the client has seen.
    fn turns_invisible(&self, write: &StatusWrite, seen: u64) -> bool {
        let missed = self.count.saturating_sub(u32::try_from(seen).unwrap_or(u32::MAX));
        let has_seen_invisible = self.invisible.unbounded_shr(missed) & 1 == 1;
        let plain = StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None);
        // An expiry would shorten an invisibility that the user has chosen since.
        let would_shorten =
            write.expires_in_s.is_some() && self.foreign > self.count - missed && self.invisible & 1 == 1;
        write.status == ManualStatus::Invisible && (!has_seen_invisible || *write == plain) && !would_shorten
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ManualStatus::{Away, Dnd, Invisible, Online};

    const MISSED: Result<Option<u64>, ServiceError> = Err(ServiceError::StatusChanged);

    fn setting(status: ManualStatus) -> StatusSetting {
        StatusSetting { status, ..StatusSetting::automatic() }
    }

    fn sent(frames: &[ManualStatus]) -> SentSettings {
        let mut sent = SentSettings::default();
        frames.iter().for_each(|status| sent.record(&setting(*status)));
        sent
    }

    /// Begins a write with a text, and returns its condition.
    fn begin(sent: &mut SentSettings, status: ManualStatus, seen: u64) -> Result<Option<u64>, ServiceError> {
        let mut intent = Intent::PutStatus(StatusWrite::new(status, Some("text".into()), Meta::empty(), None));
        sent.begin(&mut intent, Some(seen))?;
        let Intent::PutStatus(write) = intent else { unreachable!() };
        Ok(write.replaces)
    }

    fn commit(sent: &mut SentSettings, status: ManualStatus) {
        sent.complete(&Ok(setting(status).fingerprint()));
    }

    fn replacing(status: ManualStatus) -> Result<Option<u64>, ServiceError> {
        Ok(Some(setting(status).fingerprint()))
    }

    #[test]
    fn a_missed_change_fails_a_write_even_if_it_was_undone() {
        let mut sent = sent(&[Invisible, Dnd, Invisible]);
        assert_eq!([1, 2, 3].map(|seen| begin(&mut sent, Away, seen)), [MISSED, MISSED, replacing(Invisible)]);
    }

    #[test]
    fn an_own_write_is_no_conflict_whenever_its_frame_is_sent() {
        for frame_at in 0..3 {
            let mut sent = sent(&[Online]);
            assert_eq!(begin(&mut sent, Dnd, 1), replacing(Online));
            if frame_at == 0 {
                sent.record(&setting(Dnd));
            }
            commit(&mut sent, Dnd);
            if frame_at == 1 {
                sent.record(&setting(Dnd));
            }
            assert_eq!(begin(&mut sent, Away, 1), replacing(Dnd), "{frame_at}");
        }
    }

    #[test]
    fn an_own_write_does_not_hide_a_change_that_came_before_or_after_it() {
        for (frames, seen) in [([Away, Dnd], 2), ([Dnd, Away], 3)] {
            let mut sent = sent(&[Online]);
            assert!(begin(&mut sent, Dnd, 1).is_ok());
            frames.iter().for_each(|status| sent.record(&setting(*status)));
            commit(&mut sent, Dnd);
            assert_eq!([seen - 1, seen].map(|seen| begin(&mut sent, Online, seen)), [MISSED, replacing(frames[1])]);
        }
    }

    #[test]
    fn a_retry_does_not_wait_for_the_frame_of_a_write_that_was_undone() {
        let mut sent = sent(&[Online]);
        assert!(begin(&mut sent, Dnd, 1).is_ok());
        commit(&mut sent, Dnd);
        assert_eq!(begin(&mut sent, Away, 1), replacing(Dnd));
        sent.complete(&Err(ServiceError::StatusChanged));
        assert_eq!(begin(&mut sent, Away, 1), replacing(Online));
    }

    #[test]
    fn a_late_invisible_with_an_expiry_does_not_shorten_a_newer_one() {
        for (newer, expected) in [(Invisible, Err(ServiceError::StatusChanged)), (Dnd, Ok(()))] {
            let mut timed = Intent::PutStatus(StatusWrite::new(Invisible, None, Meta::empty(), Some(60)));
            assert_eq!(sent(&[Online, newer]).begin(&mut timed, Some(1)), expected);
        }
    }

    #[test]
    fn turning_invisible_is_exempt_but_an_edit_while_invisible_is_not() {
        assert_eq!(begin(&mut sent(&[Online, Invisible]), Invisible, 1), Ok(None));
        let mut sent = sent(&[Invisible, Online]);
        assert_eq!(begin(&mut sent, Invisible, 1), MISSED);
        let mut plain = Intent::PutStatus(StatusWrite::new(Invisible, None, Meta::empty(), None));
        assert_eq!(sent.begin(&mut plain, Some(1)), Ok(()));
    }
}
