//! Bans users, and revokes their tokens. [`token_check`](crate::auth::token_check) enforces both.

use super::cursor;
use crate::{
    admission::bulk::Work,
    auth::claims::{PLAUSIBLE_S, VALID_AFTER_EXP_S},
    base::clock::now_ms,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    },
    http::{json_object::INTEGER_MAX, problem::Problem},
    model::refs,
    service::Page,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{
    CommandReply, Intent, UnixMs, UserId,
    limits::{EXPIRES_IN_MAX_S, PAGE_MAX, REVOCATION_AHEAD_MAX_MS},
    restrictions::{FOREVER, RestrictionChange},
};
use serde::Serialize;
use utoipa::ToSchema;

/// Whether a user is banned.
#[derive(Serialize, ToSchema)]
pub(crate) struct Ban {
    /// True while the ban lasts.
    banned: bool,
    /// When it ends, in Unix milliseconds. Null if there is none, or if it lasts until it is lifted.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    expires_at: Option<UnixMs>,
}

impl Ban {
    pub(super) fn until(until: Option<UnixMs>) -> Self {
        Self { banned: until.is_some(), expires_at: until.filter(|until| *until != FOREVER) }
    }
}

/// A user who is banned.
#[derive(Serialize, ToSchema)]
struct BannedUser {
    #[schema(value_type = refs::UserId)]
    user: UserId,
    /// When the ban ends, in Unix milliseconds. Null if it lasts until it is lifted.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    expires_at: Option<UnixMs>,
}

/// A page of bans, sorted by user ID in byte order.
#[derive(Serialize, ToSchema)]
pub(crate) struct Bans {
    bans: Vec<BannedUser>,
    /// The cursor of the next page, or null at the end.
    next: Option<String>,
}

fn respond(until: Option<UnixMs>) -> HandlerResult {
    json(StatusCode::OK, &Ban::until(until))
}

fn audit(call: &Call, name: &str, value: Option<u64>) {
    if let (Some(entry), Some(value)) = (call.audit(), value) {
        entry.add_parameter(name, value);
    }
}

/// `GET /v1/bans`
pub(crate) async fn list(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Erasure).await?;
    let query = call.query(&["limit", "cursor"])?;
    let (after, limit) = (query.get("cursor").map(cursor::to_ban).transpose()?, query.limit()?);
    call.charge(0)?;
    let Page { items, next } = call.bulk(Work::read(PAGE_MAX), call.service().bans(after, limit)).await?;
    call.charge_results(items.len());
    let bans =
        items.into_iter().map(|(user, until)| BannedUser { user, expires_at: Ban::until(Some(until)).expires_at });
    json(StatusCode::OK, &Bans { bans: bans.collect(), next: next.as_ref().map(cursor::after_ban) })
}

/// `GET /v1/users/{user}/ban`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Erasure).await?;
    let user = call.user()?;
    call.query(&[])?;
    respond(call.service().banned_until(&user).await?)
}

/// `PUT /v1/users/{user}/ban`
pub(crate) async fn put(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let (user, mut body) = (call.user()?, call.members()?);
    let expires_in_s = body.integer("expires_in_s", 1, EXPIRES_IN_MAX_S)?;
    body.finish()?;
    audit(&call, "expires_in_s", expires_in_s);
    match call
        .service()
        .write(call.caller(), &user, Intent::Restrict(RestrictionChange::Ban(expires_in_s)), call.key()?)
        .await?
    {
        CommandReply::Restrictions(restrictions) => respond(restrictions.banned_until),
        other => Err(unexpected(&other)),
    }
}

/// `DELETE /v1/users/{user}/ban`
pub(crate) async fn delete(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let user = call.user()?;
    call.expect_empty()?;
    call.service().write(call.caller(), &user, Intent::Restrict(RestrictionChange::Unban), call.key()?).await?;
    no_content()
}

/// `POST /v1/users/{user}/revoke-tokens`
pub(crate) async fn revoke_tokens(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let (user, mut body) = (call.user()?, call.members()?);
    let keep_s = body.integer("keep_s", 1, EXPIRES_IN_MAX_S)?;
    let issued_before = body.integer("issued_before", 0, INTEGER_MAX)?;
    body.finish()?;
    if issued_before > Some(now_ms() + REVOCATION_AHEAD_MAX_MS) {
        return Err(Problem::invalid("issued_before", "must be at most 300 s ahead; it is in Unix milliseconds"));
    }
    if issued_before.is_some_and(|cutoff| PLAUSIBLE_S.contains(&(cutoff as f64))) {
        // It would sign the user off, and revoke nothing.
        return Err(Problem::invalid("issued_before", "is in seconds, but must be in milliseconds"));
    }
    audit(&call, "keep_s", keep_s);
    audit(&call, "issued_before", issued_before);
    // Callers pass the lifetime of their tokens, which may be issued until the cutoff, and are accepted a little longer.
    let ahead_s = issued_before.map_or(0, |cutoff| cutoff.saturating_sub(now_ms()).div_ceil(1_000));
    let keep_s = keep_s.map_or(FOREVER, |keep_s| ahead_s + keep_s + VALID_AFTER_EXP_S);
    let intent = Intent::Restrict(RestrictionChange::Revoke { issued_before, keep_s });
    call.service().write(call.caller(), &user, intent, call.key()?).await?;
    no_content()
}
