//! Replaces a set of a user's scheduled statuses in one write.
//!
//! A calendar's sync repeats every few minutes, so an entry that cannot be stored is skipped, and the same input changes nothing.

use crate::{
    UnixMs,
    limits::{SCHEDULED_STATUSES_MAX, SHORTENED_END_MIN_MS},
    scheduled::{InvalidEnd, ScheduledContent, ScheduledStatus, ScheduledStatuses, latest_end},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

/// The entries that replace those whose id starts with `prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Calendar {
    /// Selects the entries to replace.
    pub prefix: Box<str>,
    /// Each with its start, which defaults to that of the replaced entry, or else to now. Their ids are distinct, and have the prefix.
    pub entries: Vec<(ScheduledContent, Option<UnixMs>)>,
}

/// Why an entry was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum SkipReason {
    /// Its end is invalid.
    #[error(transparent)]
    End(InvalidEnd),
    /// It starts after the latest possible end.
    #[error("starts_at: must be less than 365 days ahead, in Unix milliseconds")]
    LateStart,
    /// The entries without the prefix and those that start earlier have reached the limit.
    #[error("a user can have at most {SCHEDULED_STATUSES_MAX} scheduled statuses, including those without the prefix")]
    TooMany,
}

/// The result of a [`Calendar`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SyncedCalendar {
    /// All entries of the user that have not ended.
    pub scheduled: ScheduledStatuses,
    /// The positions of the skipped entries in the calendar.
    pub skipped: Vec<(usize, SkipReason)>,
}

impl Calendar {
    /// Applies it to a user's entries.
    pub fn apply_to(&self, stored: &mut ScheduledStatuses, now: UnixMs) -> SyncedCalendar {
        let (mut valid, mut skipped) = (Vec::new(), Vec::new());
        for (at, (content, starts_at)) in self.entries.iter().enumerate() {
            match prepare(stored, content.clone(), *starts_at, now) {
                Ok(entry) => valid.push((at, entry)),
                Err(reason) => skipped.push((at, reason)),
            }
        }
        valid.sort_by(|(_, a), (_, b)| a.key().cmp(&b.key()));
        stored.retain(|entry| !entry.content.id.starts_with(&*self.prefix));
        for (at, entry) in valid {
            if stored.current(now).count() < SCHEDULED_STATUSES_MAX as usize {
                stored.insert(entry, now);
            } else {
                skipped.push((at, SkipReason::TooMany));
            }
        }
        let mut scheduled = stored.clone();
        scheduled.advance(now);
        SyncedCalendar { scheduled, skipped }
    }
}

/// Like a single write, but shortens an end that is too far ahead.
fn prepare(
    stored: &ScheduledStatuses,
    mut content: ScheduledContent,
    starts_at: Option<UnixMs>,
    now: UnixMs,
) -> Result<ScheduledStatus, SkipReason> {
    let (start, latest) = (starts_at.unwrap_or(0), latest_end(now));
    if start >= latest {
        return Err(SkipReason::LateStart);
    }
    if content.ends_at > latest {
        // Otherwise every sync would move it.
        let is_far = |end: &UnixMs| *end > start.max(now.saturating_add(SHORTENED_END_MIN_MS)) && *end <= latest;
        let kept = stored.find(&content.id, now).map(|entry| entry.content.ends_at).filter(is_far);
        content.ends_at = kept.unwrap_or(latest);
    }
    stored.prepare(content, starts_at, now).map_err(SkipReason::End)
}
