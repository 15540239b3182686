//! Reads and changes a user's snooze and quiet hours.

use crate::{
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json},
    },
    http::{json_object::ObjectMembers, problem::Problem},
    model::refs,
    service::DndState,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{
    UnixMs,
    dnd::{DndChange, Period, Schedule, Weekday},
    limits::{DND_PERIODS_MAX, EXPIRES_IN_MAX_S},
};
use serde::Serialize;
use utoipa::ToSchema;

/// A user's snooze and quiet hours.
#[derive(Serialize, ToSchema)]
#[schema(as = Dnd)]
pub(crate) struct DndJson<'a> {
    /// Whether the snooze or a period is running.
    active: bool,
    /// When neither is running anymore, in Unix milliseconds. Null if it is not active, or never ends.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    until: Option<UnixMs>,
    /// The end of the running snooze, in Unix milliseconds.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    snooze_until: Option<UnixMs>,
    /// Null if the user has no quiet hours.
    schedule: Option<DndSchedule<'a>>,
}

/// A user's quiet hours.
#[derive(Serialize, ToSchema)]
struct DndSchedule<'a> {
    /// An IANA time zone.
    #[schema(examples("Europe/Berlin"))]
    time_zone: &'a str,
    periods: Vec<DndPeriod<'a>>,
}

/// A weekly recurring period, in local time.
#[derive(Serialize, ToSchema)]
struct DndPeriod<'a> {
    /// The days on which it starts.
    #[schema(value_type = Vec<refs::Weekday>)]
    days: &'a [Weekday],
    /// Its start, as HH:MM.
    #[schema(examples("22:00"))]
    from: String,
    /// Its end, which is on the next day unless it is after `from`.
    #[schema(examples("07:00"))]
    to: String,
}

impl<'a> From<&'a DndState> for DndJson<'a> {
    fn from(state: &'a DndState) -> Self {
        let time = |minutes: u16| format!("{:02}:{:02}", minutes / 60, minutes % 60);
        let period = |Period { days, from, to }: &'a Period| DndPeriod { days, from: time(*from), to: time(*to) };
        let schedule = state.schedule.as_ref().map(|Schedule { time_zone, periods }| DndSchedule {
            time_zone,
            periods: periods.iter().map(period).collect(),
        });
        Self { active: state.is_active, until: state.until, snooze_until: state.snooze_until, schedule }
    }
}

/// The minutes since midnight of `HH:MM`.
fn parse_time(text: &str) -> Option<u16> {
    let number = |digits: &str, limit| {
        let is_padded = digits.len() == 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse::<u16>().ok().filter(|number| is_padded && *number < limit)
    };
    let (hours, minutes) = text.split_once(':')?;
    Some(number(hours, 24)? * 60 + number(minutes, 60)?)
}

fn read_period(json: &str) -> Result<Period, Problem> {
    const DAYS: &str = r#"must be an array with one or more of "mon", "tue", "wed", "thu", "fri", "sat" and "sun""#;
    const TIME: &str = r#"must be a time from "00:00" to "23:59"; a period until midnight ends at "00:00""#;
    let mut members = ObjectMembers::parse(json.as_bytes(), "periods")?;
    let mut days: Vec<Weekday> = Vec::new();
    for day in members.keyword::<Vec<_>>("days", DAYS)?.unwrap_or_default() {
        if !days.contains(&day) {
            days.push(day);
        }
    }
    if days.is_empty() {
        return Err(Problem::invalid("days", DAYS));
    }
    let mut time =
        |name| members.text(name)?.as_deref().and_then(parse_time).ok_or_else(|| Problem::invalid(name, TIME));
    let period = Period { days, from: time("from")?, to: time("to")? };
    members.finish()?;
    Ok(period)
}

fn read_schedule(mut body: ObjectMembers<'_>, has_time_zone: impl Fn(&str) -> bool) -> Result<Schedule, Problem> {
    const ZONE: &str =
        r#"must be the exact name of an IANA time zone, such as "Europe/Berlin", or an offset such as "+05:30""#;
    let time_zone = body.text("time_zone")?.filter(|name| has_time_zone(name));
    let time_zone = time_zone.ok_or_else(|| Problem::invalid("time_zone", ZONE))?.into();
    let periods = body.elements("periods", DND_PERIODS_MAX)?;
    if periods.is_empty() {
        return Err(Problem::invalid("periods", "must not be empty; use DELETE to remove the schedule"));
    }
    body.finish()?;
    let periods = periods.iter().enumerate().map(|(at, period)| {
        read_period(period.get())
            .map_err(|problem| Problem::new(problem.code, format!("{} (at periods[{at}])", problem.detail)))
    });
    Ok(Schedule { time_zone, periods: periods.collect::<Result<_, _>>()? })
}

async fn write(call: &Call, change: DndChange) -> HandlerResult {
    let (user, key) = (call.user()?, call.key()?);
    call.charge_write(0)?;
    json(StatusCode::OK, &DndJson::from(&call.service().change_dnd(call.caller(), &user, change, key).await?))
}

/// `GET /v1/users/{user}/dnd`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &DndJson::from(&call.service().dnd(call.caller(), &user).await?))
}

/// `DELETE /v1/users/{user}/dnd`
pub(crate) async fn end(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    call.expect_empty()?;
    write(&call, DndChange::End).await
}

/// `PUT /v1/users/{user}/dnd/snooze`
pub(crate) async fn snooze(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let mut body = call.members()?;
    let expires_in_s = body.integer("expires_in_s", 1, EXPIRES_IN_MAX_S)?;
    body.finish()?;
    let expires_in_s = expires_in_s.ok_or_else(|| Problem::invalid("expires_in_s", "is required"))?;
    write(&call, DndChange::Snooze { expires_in_s }).await
}

/// `PUT /v1/users/{user}/dnd/schedule`
pub(crate) async fn put_schedule(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let schedule = read_schedule(call.members()?, |name| call.service().has_time_zone(name))?;
    write(&call, DndChange::PutSchedule(schedule)).await
}

/// `DELETE /v1/users/{user}/dnd/schedule`
pub(crate) async fn delete_schedule(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    call.expect_empty()?;
    write(&call, DndChange::DeleteSchedule).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_two_digits_each_for_the_hour_and_the_minute() {
        assert_eq!(["00:00", "07:05", "23:59"].map(parse_time), [0, 425, 1_439].map(Some));
        for text in ["", "7:00", "+7:00", "07:0", "24:00", "12:60", "12:00:00", "1200", "é:00"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }

    #[test]
    fn days_keep_their_order_and_count_once() {
        let period = read_period(r#"{"days":["sun","mon","sun"],"from":"22:00","to":"07:00"}"#).unwrap();
        assert_eq!(period.days, [Weekday::Sun, Weekday::Mon]);
    }
}
