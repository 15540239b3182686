//! Reads, sets and clears the manual status.

use crate::{
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, unexpected},
    },
    http::{
        json_object::{ObjectMembers, check_id_count},
        problem::Problem,
    },
    model::{
        refs,
        wire::{PresenceJson, raw},
    },
    service::VisiblePresence,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{
    CommandReply, Intent, ManualStatus, PublicPresence, ScheduledStatusId, StatusSetting, StatusWrite, UnixMs, limits,
};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The user's manual status.
#[derive(Serialize, ToSchema)]
#[schema(as = StatusSetting)]
pub(crate) struct ManualStatusJson<'a> {
    #[schema(value_type = refs::ManualStatus)]
    status: ManualStatus,
    /// Shown while the user is not offline, or with `show_offline`.
    text: Option<&'a str>,
    /// Shown while the user is not offline, or with `show_offline`.
    #[schema(value_type = refs::Meta)]
    meta: &'a RawValue,
    /// When the manual status expires, in Unix milliseconds.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    expires_at: Option<UnixMs>,
    /// Whether `text` and `meta` stay in the presence while the user is offline.
    show_offline: bool,
}

impl<'a> From<&'a StatusSetting> for ManualStatusJson<'a> {
    fn from(setting: &'a StatusSetting) -> Self {
        let StatusSetting { status, text, meta, expires_at, show_offline } = setting;
        Self {
            status: *status,
            text: text.as_deref(),
            meta: raw(meta.as_json()),
            expires_at: *expires_at,
            show_offline: *show_offline,
        }
    }
}

/// The user's manual status, and the presence that others see.
#[derive(Serialize, ToSchema)]
#[schema(as = Status)]
pub(crate) struct StatusJson<'a> {
    setting: ManualStatusJson<'a>,
    presence: PresenceJson<'a>,
}

/// Reads the members of a status body or frame as an intent to set the status.
pub(crate) fn read_status(members: &mut ObjectMembers<'_>) -> Result<Intent, Problem> {
    const STATUSES: &str = "must be \"online\", \"away\", \"dnd\" or \"invisible\"";
    let status = members.keyword("status", STATUSES)?.ok_or_else(|| Problem::invalid("status", "is required"))?;
    let text = members.single_line("text", limits::TEXT_MAX_BYTES)?;
    let meta = members.meta("meta", limits::STATUS_META_MAX_BYTES)?;
    let expires_in_s = members.integer("expires_in_s", 1, limits::EXPIRES_IN_MAX_S)?;
    let show_offline = members.keyword("show_offline", "must be true or false")?.unwrap_or(false);
    // Turning invisible dismisses nothing.
    let dismiss = read_dismiss(members)?.filter(|_| status != ManualStatus::Invisible);
    let clear_offline_text = members.keyword("clear_offline_text", "must be true or false")?.unwrap_or(false);
    let write = StatusWrite::new(status, text, meta, expires_in_s);
    Ok(Intent::PutStatus(StatusWrite { show_offline, dismiss, clear_offline_text, ..write }))
}

/// Duplicates count once.
fn read_dismiss(members: &mut ObjectMembers<'_>) -> Result<Option<Vec<ScheduledStatusId>>, Problem> {
    let rule = "must be an array of scheduled status ids as strings";
    let Some(mut ids) = members.ids("dismiss", rule, ScheduledStatusId::new)? else { return Ok(None) };
    ids.sort_unstable();
    ids.dedup();
    check_id_count("dismiss", ids.len(), limits::SCHEDULED_STATUSES_MAX as usize)?;
    Ok(Some(ids))
}

fn respond(setting: &StatusSetting, presence: &PublicPresence, stale: bool) -> HandlerResult {
    json(StatusCode::OK, &StatusJson { setting: setting.into(), presence: PresenceJson::new(presence, stale) })
}

async fn write(call: &Call, intent: Intent) -> HandlerResult {
    let key = call.key()?;
    let user = call.user()?;
    call.charge_write(0)?;
    match call.service().write(call.caller(), &user, intent, key).await? {
        CommandReply::Status { setting, presence } => respond(&setting, &presence, false),
        other => Err(unexpected(&other)),
    }
}

/// `PUT /v1/users/{user}/status`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let mut body = call.members()?;
    let intent = read_status(&mut body)?;
    body.finish()?;
    tracing::trace!(target: "rollcall::path", hop = "put");
    write(&call, intent).await
}

/// `DELETE /v1/users/{user}/status`
pub(crate) async fn clear(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    call.expect_empty()?;
    write(&call, Intent::ClearStatus).await
}

/// `GET /v1/users/{user}/status`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(0)?;
    let (setting, VisiblePresence { presence, stale }) = call.service().status(call.caller(), &user).await?;
    respond(&setting, &presence, stale)
}
