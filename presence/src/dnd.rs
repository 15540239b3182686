//! Do not disturb: a user's snooze and quiet hours.
//!
//! This crate knows no time zones. The home converts the schedule into a [`QuietWindow`] and commits that, so replicas with different
//! zone data agree.

use crate::{
    UnixMs, codec,
    limits::{DND_PERIODS_MAX, TIME_ZONE_MAX_BYTES},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};
use core::ops::Range;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

/// The times of a [`Period`] are below this.
pub const MINUTES_PER_DAY: u16 = 24 * 60;

/// A day of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are self-explanatory")]
pub enum Weekday {
    Mon = 0,
    Tue = 1,
    Wed = 2,
    Thu = 3,
    Fri = 4,
    Sat = 5,
    Sun = 6,
}

impl Weekday {
    /// All days, from Monday.
    pub const ALL: [Self; 7] = [Self::Mon, Self::Tue, Self::Wed, Self::Thu, Self::Fri, Self::Sat, Self::Sun];
}

/// A weekly recurring period, in local time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Period {
    /// The days on which it starts.
    pub days: Vec<Weekday>,
    /// Its start, in minutes since midnight.
    pub from: u16,
    /// Its end, which is on the next day unless it is after `from`.
    pub to: u16,
}

/// A user's quiet hours.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Schedule {
    /// An IANA name, or a [fixed offset](fixed_offset_s).
    pub time_zone: Box<str>,
    /// The periods, which may overlap.
    pub periods: Vec<Period>,
}

/// The seconds by which a time zone of the form `±HH:MM` is ahead of UTC.
#[must_use]
pub fn fixed_offset_s(time_zone: &str) -> Option<i32> {
    let [sign @ (b'+' | b'-'), h1, h2, b':', m1, m2] = *time_zone.as_bytes() else { return None };
    let number = |tens: u8, ones: u8| Some(char::from(tens).to_digit(10)? * 10 + char::from(ones).to_digit(10)?);
    let (hours @ ..24, minutes @ ..60) = (number(h1, h2)?, number(m1, m2)?) else { return None };
    let seconds = (hours * 3_600 + minutes * 60).cast_signed();
    Some(if sign == b'+' { seconds } else { -seconds })
}

impl Schedule {
    /// Whether it is within the limits. The zone may still be unknown.
    pub(crate) fn is_well_formed(&self) -> bool {
        let is_valid = |period: &Period| {
            (1..=Weekday::ALL.len()).contains(&period.days.len()) && period.from.max(period.to) < MINUTES_PER_DAY
        };
        self.time_zone.len() <= TIME_ZONE_MAX_BYTES
            && self.time_zone.bytes().all(|byte| byte.is_ascii_graphic())
            && (1..=DND_PERIODS_MAX).contains(&self.periods.len())
            && self.periods.iter().all(is_valid)
    }
}

/// What a user has requested. With zone data, it determines for any time whether do not disturb is active.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DndRules {
    /// The last snooze. It may have ended.
    pub snooze: Option<Range<UnixMs>>,
    /// The quiet hours.
    pub schedule: Option<Schedule>,
    /// The user has ended the periods that started by this time.
    pub dismissed_at: Option<UnixMs>,
}

impl DndRules {
    /// The end of the snooze, if that is after `now`.
    #[must_use]
    pub fn snooze_until(&self, now: UnixMs) -> Option<UnixMs> {
        self.snooze.as_ref().map(|snooze| snooze.end).filter(|end| *end > now)
    }

    /// A hash of everything that a [`QuietWindow`] depends on. It is stored in the log, so it must not change.
    #[must_use]
    pub fn schedule_digest(&self) -> u64 {
        SipHasher13::new().hash(&codec::encode(&(&self.schedule, self.dismissed_at)))
    }
}

/// A user's request. Tags on disk are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum DndChange {
    /// Replaces the snooze.
    Snooze {
        /// Its length.
        expires_in_s: u64,
    },
    /// Replaces the schedule. Its running periods apply at once.
    PutSchedule(Schedule),
    /// Removes the schedule.
    DeleteSchedule,
    /// Ends the snooze and the running periods.
    End,
}

/// The running or next stretch of quiet hours, as a home has computed it. The default is a placeholder that has no effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct QuietWindow {
    /// The [digest](DndRules::schedule_digest) of the rules that the home has read. Another command may have changed them since.
    pub schedule_digest: u64,
    /// Its start and end. If it is empty, it only says when to compute the next one.
    pub span: Range<UnixMs>,
}

/// What is stored for a user with a snooze or a schedule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct StoredDnd {
    /// The snooze and the schedule.
    pub rules: DndRules,
    /// The span of the last [`QuietWindow`]. It becomes outdated while the user has no session.
    pub window: Range<UnixMs>,
    /// Whether it counts for the status. It never does without a session.
    pub is_active: bool,
    /// When any of this was last set. A time correction uses it to find what a wrong clock has produced.
    pub updated_at: UnixMs,
}

impl StoredDnd {
    /// When the home must commit the next window, if the user has a session.
    #[must_use]
    pub fn next_transition(&self) -> UnixMs {
        match &self.rules.snooze {
            Some(snooze) => snooze.end,
            None if self.is_active => self.window.end,
            None => self.window.start,
        }
    }
}
