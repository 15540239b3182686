//! Group membership. Only a service changes it.

use super::cursor;
use crate::{
    admission::bulk::Work,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content},
    },
    http::{json_object::add_and_remove, problem::Problem, query::Query},
    model::{
        refs,
        wire::{PresenceJson, PresencePage},
    },
    service::{GroupPage, Page, StatusQuery},
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{GroupId, Status, UnixMs, UserId};
use serde::Serialize;
use utoipa::ToSchema;

/// A group that the user is a member of.
#[derive(Serialize, ToSchema)]
pub(super) struct UserGroup {
    #[schema(value_type = refs::GroupId)]
    pub(super) group: GroupId,
    /// When the user was added, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    pub(super) added: UnixMs,
}

/// A page of groups, sorted by group ID in byte order.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserGroups {
    groups: Vec<UserGroup>,
    /// The cursor of the next page, or null at the end.
    next: Option<String>,
}

async fn change(call: &Call, group: &GroupId, add: Vec<UserId>, remove: Vec<UserId>, work: Work) -> HandlerResult {
    call.charge_write(add.len() + remove.len())?;
    call.bulk(work, call.service().change_members(group, add, remove)).await?;
    no_content()
}

/// `PUT /v1/groups/{group}/members/{user}`
pub(crate) async fn add_member(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Service).await?;
    let (group, user) = (call.group()?, call.member()?);
    call.expect_empty()?;
    change(&call, &group, vec![user], Vec::new(), Work::INTERACTIVE).await
}

/// `DELETE /v1/groups/{group}/members/{user}`
pub(crate) async fn remove_member(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let (group, user) = (call.group()?, call.member()?);
    call.expect_empty()?;
    change(&call, &group, Vec::new(), vec![user], Work::INTERACTIVE).await
}

/// `POST /v1/groups/{group}/members`
pub(crate) async fn change_members(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let group = call.group()?;
    let (add, remove) = add_and_remove(call.members()?, None)?;
    if let Some(entry) = call.audit() {
        for (name, users) in [("add", &add), ("remove", &remove)].into_iter().filter(|(_, users)| !users.is_empty()) {
            entry.add_parameter(name, Vec::from_iter(users.iter().map(UserId::as_str)).join(","));
        }
    }
    if !add.is_empty() {
        call.service().admit_client()?; // a restore would skip the users that this creates
    }
    let is_single_removal = add.is_empty() && remove.len() == 1;
    let work = if is_single_removal { Work::INTERACTIVE } else { Work::write_each(add.len() + remove.len()) };
    change(&call, &group, add, remove, work).await
}

/// `DELETE /v1/groups/{group}`
pub(crate) async fn delete(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Erasure).await?;
    let group = call.group()?;
    call.expect_empty()?;
    call.charge_write(0)?;
    call.bulk(Work::MANY_USERS, call.service().delete_group(&group)).await?;
    no_content()
}

/// `GET /v1/groups/{group}`
pub(crate) async fn size(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Service).await?;
    let group = call.group()?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().group_size(&group).await?)
}

/// The requested statuses. Defaults to all.
fn statuses(query: &Query) -> Result<Vec<Status>, Problem> {
    let statuses = query.get("status").unwrap_or("online,away,dnd,offline").split(',').map(|word| match word {
        "online" => Ok(Status::Online),
        "away" => Ok(Status::Away),
        "dnd" => Ok(Status::Dnd),
        "offline" => Ok(Status::Offline),
        _ => Err(query.invalid("status", "must be a comma-separated list of online, away, dnd or offline")),
    });
    statuses.collect()
}

/// `GET /v1/groups/{group}/members`
pub(crate) async fn members(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Token).await?;
    let group = call.group()?;
    let query = call.query(&["status", "limit", "cursor"])?;
    let after = query.get("cursor").map(cursor::to_group_member).transpose()?;
    let wanted = StatusQuery { statuses: statuses(&query)?, limit: query.limit()?, after };
    call.charge(1)?;
    let GroupPage { presences, next, scanned } = call
        .bulk(
            Work::read(wanted.limit),
            call.service().group_members(call.caller(), &call.viewer(), call.group_scope(), &group, wanted),
        )
        .await?;
    call.charge_results(scanned);
    let presences = presences.iter().map(|seen| PresenceJson::new(&seen.presence, seen.stale)).collect();
    json(StatusCode::OK, &PresencePage { presences, next: next.as_ref().map(cursor::after_group_member) })
}

/// `GET /v1/users/{user}/groups`
pub(crate) async fn of_user(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    let query = call.query(&["limit", "cursor"])?;
    let (after, limit) = (query.get("cursor").map(cursor::to_group).transpose()?, query.limit()?);
    call.charge(1)?;
    let Page { items, next } =
        call.service().user_groups(call.caller(), &user, call.group_scope(), after, limit).await?;
    call.charge_results(items.len());
    let groups = items.into_iter().map(|(group, added)| UserGroup { group, added }).collect();
    json(StatusCode::OK, &UserGroups { groups, next: next.as_ref().map(cursor::after_group) })
}
