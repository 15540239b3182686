//! Scheduled statuses: entries that a calendar or a phone system sets for a span of time.
//!
//! Whether an entry is running is stored, so a presence depends on no clock. The home's timer commits each start and end.

use crate::{
    UnixMs,
    codec::ExtendedFlag,
    id::ScheduledStatusId,
    limits::{EXPIRES_IN_MAX_S, SCHEDULED_META_MAX_BYTES, SCHEDULED_STATUSES_MAX, TEXT_MAX_BYTES},
    meta::Meta,
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use serde::{Deserialize, Serialize};

/// The status of an entry. A stronger one compares as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScheduledStatusKind {
    /// The entry has only a text.
    Online = 0,
    /// Away.
    Away = 1,
    /// Do not disturb.
    Dnd = 2,
}

/// What an entry shows, and until when. Without `meta`, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduledContent {
    /// Its id, which the caller chooses.
    pub id: ScheduledStatusId,
    /// The status.
    pub status: ScheduledStatusKind,
    /// Free text, at most 512 bytes.
    pub text: Option<Box<str>>,
    /// Its end.
    pub ends_at: UnixMs,
    /// Whether the text is also shown while the user is offline.
    pub show_offline: bool,
    /// What it adds to the public `meta` while its text is shown.
    pub meta: Meta,
}

impl Encode for ScheduledContent {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { id, status, text, ends_at, show_offline, meta } = self;
        (id, status, text, ends_at, ExtendedFlag(*show_offline, (!meta.is_empty()).then_some(meta))).encode(encoder)
    }
}

impl<C> Decode<C> for ScheduledContent {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (id, status, text, ends_at, ExtendedFlag(show_offline, meta)) = Decode::decode(decoder)?;
        Ok(Self { id, status, text, ends_at, show_offline, meta: meta.unwrap_or_else(Meta::empty) })
    }
}

bincode::impl_borrow_decode!(ScheduledContent);

/// The progress of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Phase {
    /// Its start has not been committed.
    Waiting = 0,
    /// It counts for the presence.
    Running = 1,
    /// The manual status was written while it ran. It is kept, so that a calendar's next sync does not bring it back.
    Dismissed = 2,
    /// Like `Running`, but the text of the manual status wins over its own. Since protocol version 10.
    TextOverridden = 3,
}

impl Phase {
    fn is_running(self) -> bool {
        matches!(self, Self::Running | Self::TextOverridden)
    }
}

/// An entry.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduledStatus {
    /// What it shows.
    pub content: ScheduledContent,
    /// Its start.
    pub starts_at: UnixMs,
    /// Its progress.
    pub phase: Phase,
}

impl ScheduledStatus {
    pub(crate) fn key(&self) -> (UnixMs, &ScheduledStatusId) {
        (self.starts_at, &self.content.id)
    }

    /// Whether it applies at `now`, even if its start or end is not committed yet.
    fn applies_at(&self, now: UnixMs) -> bool {
        let has_started = self.phase.is_running() || (self.phase == Phase::Waiting && self.starts_at <= now);
        has_started && now < self.content.ends_at
    }
}

/// Why the times of an entry are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum InvalidEnd {
    /// It is not in the future.
    #[error("ends_at: must be in the future, in Unix milliseconds")]
    Past,
    /// It is more than a year ahead.
    #[error("ends_at: must be at most 365 days ahead, in Unix milliseconds")]
    TooLate,
    /// It is not after the start.
    #[error("ends_at: must be after starts_at, which defaults to that of the replaced entry")]
    BeforeStart,
}

/// Why an entry cannot be set.
pub(crate) enum PutError {
    End(InvalidEnd),
    /// The user has too many.
    Full,
}

/// A user's entries, by start and then by id. Without any, it allocates nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[allow(clippy::box_collection, reason = "every resident record has one, and most are empty")]
pub struct ScheduledStatuses(Option<Box<Vec<ScheduledStatus>>>);

impl ScheduledStatuses {
    /// All stored entries. Some may have ended.
    #[must_use]
    pub fn entries(&self) -> &[ScheduledStatus] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries().is_empty()
    }

    /// The running entries, from the one that started last.
    fn running(&self) -> impl Iterator<Item = &ScheduledContent> {
        self.entries().iter().rev().filter(|entry| entry.phase.is_running()).map(|entry| &entry.content)
    }

    /// The strongest status of the running entries.
    #[must_use]
    pub fn status(&self) -> ScheduledStatusKind {
        self.running().map(|entry| entry.status).max().unwrap_or(ScheduledStatusKind::Online)
    }

    /// The entry whose text a user with a session shows.
    pub(crate) fn shown(&self) -> Option<&ScheduledContent> {
        let candidates = self.entries().iter().filter(|entry| entry.phase == Phase::Running);
        candidates.map(|entry| &entry.content).rfind(|entry| entry.text.is_some())
    }

    /// The entry whose text a user shows while offline.
    pub(crate) fn shown_offline(&self) -> Option<&ScheduledContent> {
        self.running().find(|entry| entry.show_offline && entry.text.is_some())
    }

    /// The text for a user with a session, unless that of the manual status wins.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        self.shown()?.text.as_deref()
    }

    /// The text for a user who is shown as offline.
    #[must_use]
    pub fn offline_text(&self) -> Option<&str> {
        self.shown_offline()?.text.as_deref()
    }

    /// Whether a `dnd` entry applies at `now`. This does not wait for the home's timer.
    #[must_use]
    pub fn is_dnd_at(&self, now: UnixMs) -> bool {
        self.entries().iter().any(|entry| entry.content.status == ScheduledStatusKind::Dnd && entry.applies_at(now))
    }

    /// When the next entry starts or ends.
    #[must_use]
    pub fn next_transition(&self) -> Option<UnixMs> {
        let next = |it: &ScheduledStatus| if it.phase == Phase::Waiting { it.starts_at } else { it.content.ends_at };
        self.entries().iter().map(next).min()
    }

    /// The latest start that has been reached. A time correction uses it to find what a wrong clock has started.
    #[must_use]
    pub fn last_start(&self) -> Option<UnixMs> {
        self.entries().iter().filter(|entry| entry.phase != Phase::Waiting).map(|entry| entry.starts_at).max()
    }

    /// Whether they are within the limits, and in order.
    pub(crate) fn is_well_formed(&self) -> bool {
        let entries = self.entries();
        let is_valid = |entry: &ScheduledStatus| {
            entry.starts_at < entry.content.ends_at
                && entry.content.text.as_ref().is_none_or(|text| text.len() <= TEXT_MAX_BYTES)
                && entry.content.meta.as_json().len() <= SCHEDULED_META_MAX_BYTES
                && entries.iter().filter(|other| other.content.id == entry.content.id).count() == 1
        };
        entries.len() <= SCHEDULED_STATUSES_MAX as usize
            && entries.is_sorted_by_key(ScheduledStatus::key)
            && entries.iter().all(is_valid)
    }

    /// Keeps the entries for which `keep` is true. It may change them.
    pub(crate) fn retain(&mut self, keep: impl FnMut(&mut ScheduledStatus) -> bool) {
        if let Some(entries) = &mut self.0 {
            entries.retain_mut(keep);
        }
        self.0.take_if(|entries| entries.is_empty());
    }

    fn entries_mut(&mut self) -> impl Iterator<Item = &mut ScheduledStatus> {
        self.0.iter_mut().flat_map(|entries| entries.iter_mut())
    }

    /// Starts the entries whose time has come, and erases those that have ended.
    pub fn advance(&mut self, now: UnixMs) {
        self.retain(|entry| {
            if entry.phase == Phase::Waiting && entry.applies_at(now) {
                entry.phase = Phase::Running;
            }
            now < entry.content.ends_at
        });
    }

    /// Lets entries that have started after `now` wait again.
    pub(crate) fn rewind(&mut self, now: UnixMs) {
        for entry in self.entries_mut().filter(|entry| entry.starts_at > now) {
            entry.phase = Phase::Waiting;
        }
    }

    /// Dismisses the entries that have started by `now`: those with these ids, or else all.
    pub(crate) fn dismiss(&mut self, ids: Option<&[ScheduledStatusId]>, now: UnixMs) {
        for entry in self.entries_mut().filter(|entry| entry.phase.is_running() || entry.starts_at <= now) {
            if ids.is_none_or(|ids| ids.contains(&entry.content.id)) {
                entry.phase = Phase::Dismissed;
            }
        }
    }

    /// Lets the text of the manual status win over those of the entries that are running at `now`.
    pub(crate) fn override_texts(&mut self, now: UnixMs) {
        for entry in self.entries_mut().filter(|entry| entry.phase.is_running() || entry.applies_at(now)) {
            entry.phase = Phase::TextOverridden;
        }
    }

    /// Lets the texts of all running entries win again.
    pub fn end_text_overrides(&mut self) {
        for entry in self.entries_mut().filter(|entry| entry.phase == Phase::TextOverridden) {
            entry.phase = Phase::Running;
        }
    }

    pub(crate) fn remove(&mut self, id: &ScheduledStatusId) {
        self.retain(|entry| entry.content.id != *id);
    }

    /// The entries that have not ended by `now`.
    pub(crate) fn current(&self, now: UnixMs) -> impl Iterator<Item = &ScheduledStatus> {
        self.entries().iter().filter(move |entry| now < entry.content.ends_at)
    }

    /// The entry with this id, unless it has ended by `now`.
    pub(crate) fn find(&self, id: &ScheduledStatusId, now: UnixMs) -> Option<&ScheduledStatus> {
        self.current(now).find(|entry| entry.content.id == *id)
    }

    /// The entry that a write of `content` would store. It keeps the phase of the replaced entry if both have the same start.
    pub(crate) fn prepare(
        &self,
        content: ScheduledContent,
        starts_at: Option<UnixMs>,
        now: UnixMs,
    ) -> Result<ScheduledStatus, InvalidEnd> {
        let replaced = self.find(&content.id, now);
        let starts_at = starts_at.or(replaced.map(|entry| entry.starts_at)).unwrap_or(now);
        for (is_invalid, reason) in [
            (content.ends_at <= now, InvalidEnd::Past),
            (content.ends_at > latest_end(now), InvalidEnd::TooLate),
            (content.ends_at <= starts_at, InvalidEnd::BeforeStart),
        ] {
            if is_invalid {
                return Err(reason);
            }
        }
        let phase = match replaced.filter(|entry| entry.starts_at == starts_at && entry.phase != Phase::Waiting) {
            Some(entry) => entry.phase,
            None if starts_at <= now => Phase::Running,
            None => Phase::Waiting,
        };
        Ok(ScheduledStatus { content, starts_at, phase })
    }

    /// Stores `entry` in place of the one with its id. The caller has checked the limit.
    pub(crate) fn insert(&mut self, entry: ScheduledStatus, now: UnixMs) {
        self.remove(&entry.content.id);
        // Otherwise the ended entries are left to the timer, which waits while the clock may be wrong.
        if self.entries().len() >= SCHEDULED_STATUSES_MAX as usize {
            self.retain(|entry| now < entry.content.ends_at);
        }
        let entries = self.0.get_or_insert_default();
        entries.insert(entries.partition_point(|other| other.key() < entry.key()), entry);
    }

    /// Adds an entry, or replaces the one with its id. On `Err`, nothing has changed.
    pub(crate) fn put(
        &mut self,
        content: &ScheduledContent,
        starts_at: Option<UnixMs>,
        now: UnixMs,
    ) -> Result<ScheduledStatus, PutError> {
        let entry = self.prepare(content.clone(), starts_at, now).map_err(PutError::End)?;
        if self.find(&content.id, now).is_none() && self.current(now).count() >= SCHEDULED_STATUSES_MAX as usize {
            return Err(PutError::Full);
        }
        self.insert(entry.clone(), now);
        Ok(entry)
    }
}

/// The latest end of an entry that is written at `now`.
pub(crate) fn latest_end(now: UnixMs) -> UnixMs {
    now.saturating_add(EXPIRES_IN_MAX_S * 1_000)
}
