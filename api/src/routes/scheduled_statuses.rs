//! Lists, sets and deletes a user's scheduled statuses.

use crate::{
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    },
    http::{json_object::INTEGER_MAX, problem::Problem},
    model::refs,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{
    CommandReply, Intent, UnixMs,
    limits::TEXT_MAX_BYTES,
    scheduled::{Phase, ScheduledContent, ScheduledStatus, ScheduledStatusKind, ScheduledStatuses},
};
use serde::Serialize;
use std::ops::Range;
use utoipa::ToSchema;

/// The years 2001 to 2286 in Unix seconds. Read as milliseconds, such a start is in 1970, and would show the entry at once.
const UNIX_SECONDS: Range<u64> = 1_000_000_000..10_000_000_000;

/// A status for a span of time.
#[derive(Serialize, ToSchema)]
#[schema(as = ScheduledStatus)]
pub(crate) struct ScheduledStatusJson<'a> {
    #[schema(value_type = refs::ScheduledStatusId)]
    id: &'a str,
    #[schema(value_type = refs::ScheduledStatusKind)]
    status: ScheduledStatusKind,
    /// Shown while the entry runs, unless a manual text was written with `dismiss` since it started.
    #[schema(examples("In a meeting"))]
    text: Option<&'a str>,
    /// Its start, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    starts_at: UnixMs,
    /// Its end, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    ends_at: UnixMs,
    /// Whether `text` is also shown while the user is offline.
    show_offline: bool,
    /// Whether a write of the manual status has dismissed it. It has no effect then.
    dismissed: bool,
}

impl<'a> From<&'a ScheduledStatus> for ScheduledStatusJson<'a> {
    fn from(ScheduledStatus { content, starts_at, phase }: &'a ScheduledStatus) -> Self {
        Self {
            id: &content.id,
            status: content.status,
            text: content.text.as_deref(),
            starts_at: *starts_at,
            ends_at: content.ends_at,
            show_offline: content.show_offline,
            dismissed: *phase == Phase::Dismissed,
        }
    }
}

pub(super) fn listed(scheduled: &ScheduledStatuses) -> Vec<ScheduledStatusJson<'_>> {
    scheduled.entries().iter().map(Into::into).collect()
}

/// The scheduled statuses of a user that have not ended.
#[derive(Serialize, ToSchema)]
#[schema(as = ScheduledStatuses)]
pub(crate) struct ScheduledStatusList<'a> {
    /// Ordered by start.
    scheduled_statuses: Vec<ScheduledStatusJson<'a>>,
}

/// `GET /v1/users/{user}/scheduled-statuses`
pub(crate) async fn list(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(0)?;
    let scheduled = call.service().private_data(call.caller(), &user).await?.scheduled;
    json(StatusCode::OK, &ScheduledStatusList { scheduled_statuses: listed(&scheduled) })
}

async fn write(call: &Call, intent: Intent) -> Result<CommandReply, Problem> {
    let (user, key) = (call.user()?, call.key()?);
    call.charge_write(0)?;
    Ok(call.service().write(call.caller(), &user, intent, key).await?)
}

/// `PUT /v1/users/{user}/scheduled-statuses/{id}`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let (id, mut body) = (call.scheduled_status()?, call.members()?);
    let status = body.keyword("status", r#"must be "online", "away" or "dnd""#)?;
    let text = body.single_line("text", TEXT_MAX_BYTES)?;
    let mut time = |name| {
        let rule = || Problem::invalid(name, "must be an integer in Unix milliseconds, not seconds or a string");
        let time = body.integer(name, 0, INTEGER_MAX).map_err(|_| rule())?;
        if time.is_some_and(|time| UNIX_SECONDS.contains(&time)) { Err(rule()) } else { Ok(time) }
    };
    let (starts_at, ends_at) = (time("starts_at")?, time("ends_at")?);
    let show_offline = body.keyword("show_offline", "must be true or false")?.unwrap_or(false);
    body.finish()?;
    let status = status.ok_or_else(|| Problem::invalid("status", "is required"))?;
    let ends_at = ends_at.ok_or_else(|| Problem::invalid("ends_at", "is required"))?;
    let content = Box::new(ScheduledContent { id, status, text, ends_at, show_offline });
    match write(&call, Intent::PutScheduledStatus { content, starts_at }).await? {
        CommandReply::ScheduledStatus(entry) => json(StatusCode::OK, &ScheduledStatusJson::from(&*entry)),
        other => Err(unexpected(&other)),
    }
}

/// `DELETE /v1/users/{user}/scheduled-statuses/{id}`
pub(crate) async fn delete(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    call.expect_empty()?;
    write(&call, Intent::DeleteScheduledStatus(call.scheduled_status()?)).await?;
    no_content()
}
