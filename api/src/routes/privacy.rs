//! Reads and sets who may see a user's last-seen time and devices.

use crate::{
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, unexpected},
    },
    model::refs,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{Audience, CommandReply, Intent, Privacy};
use serde::Serialize;
use utoipa::ToSchema;

const AUDIENCES: &str = "must be \"contacts\" or \"nobody\"";

/// Who can see the details of the presence.
#[derive(Serialize, ToSchema)]
#[schema(as = Privacy)]
pub(crate) struct PrivacyJson {
    /// Who can see when this user was last online.
    #[schema(value_type = refs::Audience)]
    last_seen: Audience,
    /// Who can see this user's devices.
    #[schema(value_type = refs::Audience)]
    devices: Audience,
}

impl From<Privacy> for PrivacyJson {
    fn from(Privacy { last_seen, devices }: Privacy) -> Self {
        Self { last_seen, devices }
    }
}

fn respond(privacy: Privacy) -> HandlerResult {
    json(StatusCode::OK, &PrivacyJson::from(privacy))
}

/// `GET /v1/users/{user}/privacy`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(0)?;
    respond(call.service().privacy(call.caller(), &user).await?)
}

/// `PUT /v1/users/{user}/privacy`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let user = call.user()?;
    let mut body = call.members()?;
    let (last_seen, devices) = (body.keyword("last_seen", AUDIENCES)?, body.keyword("devices", AUDIENCES)?);
    body.finish()?;
    let key = call.key()?;
    call.charge_write(0)?;
    match call.service().write(call.caller(), &user, Intent::PutPrivacy { last_seen, devices }, key).await? {
        CommandReply::Privacy(privacy) => respond(privacy),
        other => Err(unexpected(&other)),
    }
}
