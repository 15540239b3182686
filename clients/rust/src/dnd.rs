//! Do not disturb: snoozes and quiet hours.

use crate::{Answer, Client};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// A user's snooze and quiet hours, at the time of the response or frame. A manual status of `dnd` is not part of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Dnd {
    /// Whether a snooze or a period is running.
    pub active: bool,
    /// When it stops being active, Unix ms. `None` if it is not active or never ends.
    pub until: Option<u64>,
    /// When the snooze ends, Unix ms.
    pub snooze_until: Option<u64>,
    /// The quiet hours.
    pub schedule: Option<DndSchedule>,
}

impl Dnd {
    pub(crate) fn from_frame(text: &str) -> Option<Box<Self>> {
        #[derive(Deserialize)]
        struct DndFrame {
            dnd: Box<Dnd>,
        }
        serde_json::from_str(text).ok().map(|frame: DndFrame| frame.dnd)
    }
}

/// Weekly quiet hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DndSchedule {
    /// An IANA name, such as `Europe/Berlin`.
    pub time_zone: String,
    /// 1 to 28 periods.
    pub periods: Vec<DndPeriod>,
}

impl DndSchedule {
    /// Creates a schedule. The server validates it.
    #[must_use]
    pub fn new(time_zone: &str, periods: Vec<DndPeriod>) -> Self {
        Self { time_zone: time_zone.to_owned(), periods }
    }
}

/// A period of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DndPeriod {
    /// The days on which it starts.
    pub days: Vec<Weekday>,
    /// The local time at which it starts, such as `22:00`.
    pub from: String,
    /// The local time at which it ends: on the next day, unless it is after `from`.
    pub to: String,
}

impl DndPeriod {
    /// Creates a period. The server validates it.
    #[must_use]
    pub fn new(days: &[Weekday], from: &str, to: &str) -> Self {
        Self { days: days.to_vec(), from: from.to_owned(), to: to.to_owned() }
    }
}

/// A day of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Weekday {
    /// Monday.
    Mon,
    /// Tuesday.
    Tue,
    /// Wednesday.
    Wed,
    /// Thursday.
    Thu,
    /// Friday.
    Fri,
    /// Saturday.
    Sat,
    /// Sunday.
    Sun,
}

impl Client {
    /// The snooze and the quiet hours of `user`. `me` refers to the token's user.
    pub fn dnd(&self, user: &str) -> Answer<'static, Dnd> {
        self.parse_dnd(self.get(&format!("/v1/users/{user}/dnd")))
    }

    /// Turns do not disturb on for at most a year. It replaces an earlier snooze, and leaves the manual status alone.
    pub fn snooze(&self, user: &str, expires_in_s: u32) -> Answer<'static, Dnd> {
        self.parse_dnd(self.put(&format!("/v1/users/{user}/dnd/snooze"), &json!({"expires_in_s": expires_in_s})))
    }

    /// Replaces the quiet hours of `user`.
    pub fn set_dnd_schedule(&self, user: &str, schedule: &DndSchedule) -> Answer<'static, Dnd> {
        self.parse_dnd(self.put(&format!("/v1/users/{user}/dnd/schedule"), schedule))
    }

    /// Deletes the quiet hours of `user`.
    pub fn delete_dnd_schedule(&self, user: &str) -> Answer<'static, Dnd> {
        self.parse_dnd(self.delete(&format!("/v1/users/{user}/dnd/schedule")))
    }

    /// Ends the snooze and the periods that are running. The next period applies again.
    pub fn end_dnd(&self, user: &str) -> Answer<'static, Dnd> {
        self.parse_dnd(self.delete(&format!("/v1/users/{user}/dnd")))
    }

    fn parse_dnd(&self, response: Answer<'static, String>) -> Answer<'static, Dnd> {
        let client = self.clone();
        Box::pin(async move { client.read(&response.await?) })
    }
}
