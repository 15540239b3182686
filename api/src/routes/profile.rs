//! Reads and sets a user's profile: durable metadata that is separate from the presence.

use crate::{
    api::Api,
    http::request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    openapi::refs,
    wire::raw,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{CommandReply, Intent, Profile, limits};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A user's profile.
#[derive(Serialize, ToSchema)]
#[schema(as = Profile)]
pub(crate) struct ProfileJson<'a> {
    /// The display name.
    name: Option<&'a str>,
    #[schema(value_type = refs::Meta)]
    meta: &'a RawValue,
}

fn respond(profile: &Profile) -> HandlerResult {
    json(StatusCode::OK, &ProfileJson { name: profile.name.as_deref(), meta: raw(profile.meta.as_json()) })
}

/// `GET /v1/users/{user}/profile`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Token).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(1)?;
    respond(&call.service().profile(&call.viewer(), call.group_scope(), &user).await?)
}

/// `PUT /v1/users/{user}/profile`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let user = call.user()?;
    let mut body = call.members()?;
    let profile = Profile {
        name: body.single_line("name", limits::PROFILE_NAME_MAX_BYTES)?,
        meta: body.meta("meta", limits::PROFILE_META_MAX_BYTES)?,
    };
    body.finish()?;
    let key = call.key()?;
    call.charge_write(0)?;
    match call.service().write(&user, Intent::PutProfile(profile), key).await? {
        CommandReply::Profile(profile) => respond(&profile),
        other => Err(unexpected(&other)),
    }
}

/// `DELETE /v1/users/{user}/profile`
pub(crate) async fn delete(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.expect_empty()?;
    let key = call.key()?;
    call.charge_write(0)?;
    call.service().write(&user, Intent::DeleteProfile, key).await?;
    no_content()
}
