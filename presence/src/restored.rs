//! A user restored from a backup, in parts that each fit into a command.
//!
//! A backup holds stored data only: no sessions and no idempotency keys. `apply` decides what a part does.

use crate::{
    UnixMs,
    codec::ExtendedFlag,
    dnd::{DndRules, QuietWindow},
    groups::UserGroups,
    history::HistoryEntry,
    id::UserId,
    last_session::LastSession,
    limits::{
        PROFILE_META_MAX_BYTES, PROFILE_NAME_MAX_BYTES, RESTORED_AHEAD_MAX_MS, RESTORED_HISTORY_MAX,
        RESTORED_VERSION_MAX, STATUS_META_MAX_BYTES, TEXT_MAX_BYTES,
    },
    record::{Privacy, Profile, Shown, StatusSetting, UserRecord},
    scheduled::ScheduledStatuses,
    status::ManualStatus,
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// How many skipped users a restore names: as many as an operator would repair one by one.
pub const SKIPPED_USERS_NAMED_MAX: usize = 100;

/// One part of a user, in the order of the backup. Nothing of the user is visible until the last part is applied. Without groups,
/// its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestorePart {
    /// The id of the backup. An interrupted restore can resume only with the same backup.
    pub backup: u64,
    /// The number of the part, from 0.
    pub part: u32,
    /// Whether to replace a user who exists already.
    pub overwrite: bool,
    /// The sequence of the oldest history entry in all parts.
    pub history_first: u64,
    /// The sequence after the newest history entry in all parts.
    pub history_next: u64,
    /// Some of the contacts, with the times they were added.
    pub contacts: Vec<(UserId, UnixMs)>,
    /// Some of the blocks, with the times they were added.
    pub blocks: Vec<(UserId, UnixMs)>,
    /// Some of the history, oldest first.
    pub history: Vec<HistoryEntry>,
    /// Some of the groups, and in one part their mark. Since protocol version 5.
    pub groups: UserGroups,
    /// Everything that is not a list or history. Only the last part has it.
    pub last: Option<Box<BackupRecord>>,
}

impl Encode for RestorePart {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { backup, part, overwrite, history_first, history_next, contacts, blocks, history, groups, last } =
            self;
        (backup, part, overwrite, history_first, history_next, contacts, blocks, history).encode(encoder)?;
        ExtendedFlag(last.is_some(), self.has_groups().then_some(groups)).encode(encoder)?;
        last.as_ref().map_or(Ok(()), |last| last.encode(encoder))
    }
}

impl<C> Decode<C> for RestorePart {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (backup, part, overwrite, history_first, history_next, contacts, blocks, history) =
            Decode::decode(decoder)?;
        let ExtendedFlag(is_last, groups) = ExtendedFlag::<UserGroups>::decode(decoder)?;
        let groups = groups.unwrap_or_default();
        let last = if is_last { Some(Decode::decode(decoder)?) } else { None };
        Ok(Self { backup, part, overwrite, history_first, history_next, contacts, blocks, history, groups, last })
    }
}

bincode::impl_borrow_decode!(RestorePart);

/// What a backup keeps of a user apart from lists and history. Without newer fields, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupRecord {
    /// The manual status.
    pub setting: StatusSetting,
    /// The privacy setting.
    pub privacy: Privacy,
    /// What viewers were shown.
    pub shown: Shown,
    /// The last stored contact of the sessions that were live; `None` when there were none.
    pub last_contact: Option<UnixMs>,
    /// The profile, if there was one.
    pub profile: Option<Profile>,
    /// The newer fields.
    pub extension: BackupExtension,
}

/// What backups keep since protocol version 8. Without scheduled statuses, its encoding is that version's.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupExtension {
    /// The snooze and the schedule.
    pub dnd: DndRules,
    /// A placeholder, until the home that restores the user fills it in.
    pub window: QuietWindow,
    /// See [`UserRecord::before_invisible`].
    pub before_invisible: Option<StatusSetting>,
    /// Whether the user ever had a session, if that is known and the history is incomplete.
    pub had_session: Option<bool>,
    /// The scheduled statuses.
    pub scheduled: ScheduledStatuses,
}

impl Encode for BackupExtension {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { dnd, window, before_invisible, had_session, scheduled } = self;
        let flag = ExtendedFlag(had_session.is_some(), (!scheduled.is_empty()).then_some(scheduled));
        (dnd, window, before_invisible, flag).encode(encoder)?;
        had_session.map_or(Ok(()), |had| had.encode(encoder))
    }
}

impl<C> Decode<C> for BackupExtension {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (dnd, window, before_invisible) = Decode::decode(decoder)?;
        let ExtendedFlag(is_known, scheduled) = ExtendedFlag::<ScheduledStatuses>::decode(decoder)?;
        let had_session = if is_known { Some(Decode::decode(decoder)?) } else { None };
        Ok(Self { dnd, window, before_invisible, had_session, scheduled: scheduled.unwrap_or_default() })
    }
}

bincode::impl_borrow_decode!(BackupExtension);

impl Encode for BackupRecord {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { setting, privacy, shown, last_contact, profile, extension } = self;
        let extension = (*extension != BackupExtension::default()).then_some(extension);
        (setting, privacy, shown, last_contact, ExtendedFlag(profile.is_some(), extension)).encode(encoder)?;
        profile.as_ref().map_or(Ok(()), |profile| profile.encode(encoder))
    }
}

impl<C> Decode<C> for BackupRecord {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (setting, privacy, shown, last_contact) = Decode::decode(decoder)?;
        let ExtendedFlag(has_profile, extension) = ExtendedFlag::<BackupExtension>::decode(decoder)?;
        let profile = if has_profile { Some(Decode::decode(decoder)?) } else { None };
        Ok(Self { setting, privacy, shown, last_contact, profile, extension: extension.unwrap_or_default() })
    }
}

bincode::impl_borrow_decode!(BackupRecord);

impl BackupRecord {
    /// What a backup keeps of `record`.
    #[must_use]
    pub fn of(record: &UserRecord, profile: Option<Profile>) -> Self {
        Self {
            setting: record.setting.clone(),
            privacy: record.privacy,
            shown: record.shown,
            last_contact: record.sessions.iter().map(|s| s.last_contact).max(),
            profile,
            extension: BackupExtension {
                dnd: record.dnd_rules().cloned().unwrap_or_default(),
                window: QuietWindow::default(),
                before_invisible: record.before_invisible.as_deref().cloned(),
                had_session: (record.history_first > 0 && record.last_session != LastSession::Unknown)
                    .then_some(record.last_session != LastSession::Never),
                scheduled: record.scheduled.clone(),
            },
        }
    }

    /// The manual status, and the one that viewers still see of an invisible user.
    pub fn settings(&self) -> impl Iterator<Item = &StatusSetting> {
        [&self.setting].into_iter().chain(&self.extension.before_invisible)
    }

    /// The last contact that viewers may see. Activity while the user was invisible stays hidden.
    #[must_use]
    pub fn last_seen(&self) -> Option<UnixMs> {
        let last_contact = self.last_contact.filter(|_| self.setting.status != ManualStatus::Invisible);
        self.shown.last_seen.max(last_contact)
    }
}

/// How a backup is restored. Commands have this since protocol version 11.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RestoreTerms {
    /// When the backup was started.
    pub taken_at: UnixMs,
    /// Whether the user is restored even if deleted since then.
    pub revives: bool,
    /// Maximum groups per user.
    pub groups_max: u32,
}

/// The progress of a user's restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RestoreProgress {
    /// The id of the backup.
    pub backup: u64,
    /// The number of the next part.
    pub next: u32,
}

/// What happened to a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum RestoreOutcome {
    /// The part is stored, by this attempt or an earlier one.
    Accepted = 0,
    /// The part was not applied: the user existed already, or the part came out of order.
    Skipped = 1,
    /// The last part was not applied, because the same backup has restored the user before. Since protocol version 8.
    RestoredEarlier = 2,
    /// The part was not applied, because the user was deleted after the backup.
    Deleted = 3,
    /// The backup was merged into a user who had come to this cluster first.
    Merged = 4,
    /// The same, but the user now has more blocks than the limit, or lacks contacts or groups of the backup.
    MergedOverLimit = 5,
}

impl RestoreOutcome {
    /// Whether the part has taken effect.
    #[must_use]
    pub fn is_applied(self) -> bool {
        matches!(self, Self::Accepted | Self::Merged | Self::MergedOverLimit)
    }
}

impl RestorePart {
    /// Whether this part has groups or their mark.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        self.groups != UserGroups::default()
    }

    /// The highest version in this part.
    #[must_use]
    pub fn version(&self) -> u64 {
        let shown = self.last.as_ref().map_or(0, |kept| kept.shown.version);
        self.history.iter().map(|entry| entry.version).fold(shown, u64::max)
    }

    /// The latest time of any event in this part.
    #[must_use]
    pub fn latest(&self) -> UnixMs {
        let listed = self.contacts.iter().chain(&self.blocks).map(|(_, added)| *added);
        let listed = listed.chain(self.groups.times());
        let shown = self.last.iter().flat_map(|kept| [kept.shown.since, kept.shown.last_seen, kept.last_contact]);
        listed.chain(self.history.iter().map(|entry| entry.at)).chain(shown.flatten()).max().unwrap_or(0)
    }

    /// Why this part must be rejected, or `None` if it is valid. `now` is the wall clock of the node that proposes it.
    /// This check limits how far a restore can move its partition's time and revision.
    #[must_use]
    pub fn validation_error(&self, now: UnixMs) -> Option<&'static str> {
        if self.version() > RESTORED_VERSION_MAX || self.history_next > RESTORED_VERSION_MAX {
            return Some("a version or sequence number is out of range");
        }
        let sequences = self.history_first..self.history_next;
        if self.history_first > self.history_next
            || self.history_next - self.history_first > RESTORED_HISTORY_MAX
            || !self.history.iter().all(|entry| sequences.contains(&entry.seq))
        {
            return Some("the history has too many entries, or entries outside its sequence range");
        }
        if self.latest() > now.saturating_add(RESTORED_AHEAD_MAX_MS) {
            return Some("a timestamp is more than a day ahead of this cluster's clock");
        }
        let too_long = |text: &Option<Box<str>>, max: usize| text.as_ref().is_some_and(|t| t.len() > max);
        if self.history.iter().any(|entry| too_long(&entry.text, TEXT_MAX_BYTES)) {
            return Some("a status text in the history is too long");
        }
        let kept = self.last.as_ref()?;
        let profile = kept.profile.as_ref();
        if kept.extension.dnd.schedule.as_ref().is_some_and(|schedule| !schedule.is_well_formed()) {
            return Some("the schedule of quiet hours is malformed");
        }
        if !kept.extension.scheduled.is_well_formed() {
            return Some("the scheduled statuses are malformed");
        }
        if kept.settings().any(|s| too_long(&s.text, TEXT_MAX_BYTES) || s.meta.as_json().len() > STATUS_META_MAX_BYTES)
            || profile.is_some_and(|p| too_long(&p.name, PROFILE_NAME_MAX_BYTES))
            || profile.is_some_and(|p| p.meta.as_json().len() > PROFILE_META_MAX_BYTES)
        {
            return Some("the text, name or meta of the status or profile is too long");
        }
        None
    }
}
