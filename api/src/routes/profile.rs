//! Reads and sets a user's profile: durable metadata that is separate from the presence.

use super::{picture, presence::queried_users, visibility::acting_viewer};
use crate::{
    admission::bulk::Work,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    },
    http::problem::Problem,
    model::{refs, wire::raw},
    service::GroupScope,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{CommandReply, Intent, Profile, RoomId, UserId, Viewer, limits};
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

impl<'a> From<&'a Profile> for ProfileJson<'a> {
    fn from(profile: &'a Profile) -> Self {
        Self { name: profile.name.as_deref(), meta: raw(profile.meta.as_json()) }
    }
}

/// A user's profile, with the user's ID.
#[derive(Serialize, ToSchema)]
struct UserProfile<'a> {
    #[schema(value_type = refs::UserId)]
    user: &'a str,
    /// The display name.
    name: Option<&'a str>,
    #[schema(value_type = refs::Meta)]
    meta: &'a RawValue,
}

/// Profiles in request order, including duplicates.
#[derive(Serialize, ToSchema)]
pub(crate) struct Profiles<'a> {
    profiles: Vec<UserProfile<'a>>,
}

fn respond(profile: &Profile) -> HandlerResult {
    json(StatusCode::OK, &ProfileJson::from(profile))
}

/// `GET /v1/users/{user}/profile`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Token).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(1)?;
    let mut profiles = call.service().profiles(call.caller(), &call.viewer(), call.group_scope(), &[user]).await?;
    respond(&profiles.pop().unwrap_or_else(Profile::empty))
}

/// `POST /v1/profiles/query`
pub(crate) async fn query(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Token).await?;
    let mut body = call.members()?;
    let (viewer, scope) = acting_viewer(&call, &mut body)?;
    let room = body.id("room", RoomId::new)?;
    let users = queried_users(&call, body)?;
    let mut seen =
        call.bulk(Work::read(users.len()), call.service().profiles(call.caller(), &viewer, &scope, &users)).await?;
    if let Some(room) = room.filter(|_| call.api().options().presence.room_profiles)
        && may_join(&call, &room).await?
    {
        show_members(&call, &room, &users, &mut seen).await?;
    }
    let profiles = users.iter().zip(&seen).map(|(user, Profile { name, meta })| UserProfile {
        user,
        name: name.as_deref(),
        meta: raw(meta.as_json()),
    });
    json(StatusCode::OK, &Profiles { profiles: profiles.collect() })
}

async fn may_join(call: &Call, room: &RoomId) -> Result<bool, Problem> {
    let identity = call.identity();
    if identity.may_join(room) {
        return Ok(true);
    }
    let Some(group) = identity.group_for_room(room) else { return Ok(false) };
    let scope = GroupScope::Only([group].into());
    Ok(!call.service().user_groups(call.caller(), &identity.user, &scope, None, 1).await?.items.is_empty())
}

/// Fills in the name and the picture of those `users` who are in `room`, and whose profile the viewer has not `seen`.
async fn show_members(call: &Call, room: &RoomId, users: &[UserId], seen: &mut [Profile]) -> Result<(), Problem> {
    let (members, empty) = (call.service().room_users(room).await?, Profile::empty());
    let (users, hidden): (Vec<_>, Vec<_>) =
        users.iter().cloned().zip(seen).filter(|(user, seen)| members.contains(user) && **seen == empty).unzip();
    let service = Viewer { service: true, ..call.viewer() };
    for (hidden, whole) in
        hidden.into_iter().zip(call.service().profiles(call.caller(), &service, &GroupScope::All, &users).await?)
    {
        *hidden = whole.shown_in_rooms();
    }
    Ok(())
}

async fn admit_write(api: Api, request: Request) -> Result<Call, Problem> {
    let permission = if api.options().presence.users_edit_profiles { Permission::Own } else { Permission::Service };
    Call::write(api, request, permission).await
}

/// Rejects a picture that the caller may not choose, unless the profile has it already.
async fn check_picture(call: &Call, user: &UserId, wanted: &Profile) -> Result<(), Problem> {
    if call.identity().service {
        return Ok(());
    }
    let wanted = picture::of(&wanted.meta).ok_or_else(picture::not_permitted)?;
    if picture::is_permitted(&wanted, &call.api().options().presence.picture_origins) {
        return Ok(());
    }
    let users = std::slice::from_ref(user);
    let stored = call.service().profiles(call.caller(), &call.viewer(), call.group_scope(), users).await?.pop();
    let is_stored = stored.and_then(|profile| picture::of(&profile.meta)) == Some(wanted);
    if is_stored { Ok(()) } else { Err(picture::not_permitted()) }
}

/// `PUT /v1/users/{user}/profile`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = admit_write(api, request).await?;
    let user = call.user()?;
    let mut body = call.members()?;
    let profile = Profile {
        name: body.single_line("name", limits::PROFILE_NAME_MAX_BYTES)?,
        meta: body.meta("meta", limits::PROFILE_META_MAX_BYTES)?,
    };
    body.finish()?;
    let key = call.key()?;
    call.charge_write(0)?;
    check_picture(&call, &user, &profile).await?;
    // An import of profiles consists of these calls.
    let work = if call.identity().service { Work::write(0) } else { Work::INTERACTIVE };
    match call.bulk(work, call.service().write(call.caller(), &user, Intent::PutProfile(profile), key)).await? {
        CommandReply::Profile(profile) => respond(&profile),
        other => Err(unexpected(&other)),
    }
}

/// `DELETE /v1/users/{user}/profile`
pub(crate) async fn delete(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = admit_write(api, request).await?;
    let user = call.user()?;
    call.expect_empty()?;
    let key = call.key()?;
    call.charge_write(0)?;
    call.service().write(call.caller(), &user, Intent::DeleteProfile, key).await?;
    no_content()
}
