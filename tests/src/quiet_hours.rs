//! Schedules of quiet hours that start and end at given times.

use crate::clients::token::now_ms;
use serde_json::{Value, json};

/// A minute in milliseconds, the resolution of a schedule.
pub const MINUTE_MS: u64 = 60_000;

/// The start of the current minute, in Unix milliseconds.
#[must_use]
pub fn this_minute() -> u64 {
    now_ms() / MINUTE_MS * MINUTE_MS
}

/// A schedule in UTC whose periods repeat daily. Each is given by one of its starts and ends, in Unix milliseconds.
#[must_use]
pub fn daily_schedule(periods: &[(u64, u64)]) -> Value {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let time = |at: u64| format!("{:02}:{:02}", at / MINUTE_MS / 60 % 24, at / MINUTE_MS % 60);
    let periods = periods.iter().map(|(from, to)| json!({"days": days, "from": time(*from), "to": time(*to)}));
    json!({"time_zone": "UTC", "periods": Vec::from_iter(periods)})
}
