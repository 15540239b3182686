//! Lets a service see users as a viewer does, and explains the result.

use crate::{
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json},
    },
    http::{
        json_object::ObjectMembers,
        problem::{Code, Problem},
    },
    model::{refs, wire::PresenceJson},
    service::{Explanation, GroupScope, ServiceError, VisibilityReason},
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{GroupId, UserId, Viewer};
use serde::Serialize;
use utoipa::ToSchema;

/// What a viewer sees of a user, and why.
#[derive(Serialize, ToSchema)]
#[schema(as = Visibility)]
pub(crate) struct VisibilityJson<'a> {
    /// Whether the viewer may see the user's presence and profile.
    visible: bool,
    reason: VisibilityReason,
    /// The groups that they share, sorted.
    #[schema(value_type = Vec<refs::GroupId>)]
    groups: Vec<GroupId>,
    /// Whether the user is invisible, and so looks offline even to those who may see them.
    invisible: bool,
    presence: PresenceJson<'a>,
}

fn scope_of(groups: Option<Vec<GroupId>>) -> GroupScope {
    groups.map_or(GroupScope::All, |mut groups| {
        groups.sort_unstable();
        GroupScope::Only(groups.into())
    })
}

/// The viewer of a query, and the groups that count: those of `as` and `groups`, or else the caller's.
pub(super) fn acting_viewer(call: &Call, body: &mut ObjectMembers<'_>) -> Result<(Viewer, GroupScope), Problem> {
    if !call.identity().service && body.has("as") {
        return Err(Problem::new(Code::Forbidden, "insufficient scope: `as` requires `service`"));
    }
    match (body.id("as", UserId::new)?, body.ids("groups", "must be an array of group ids as strings", GroupId::new)?) {
        (Some(user), groups) => Ok((Viewer { user, service: false }, scope_of(groups))),
        (None, Some(_)) => Err(Problem::invalid("groups", "requires `as`")),
        (None, None) => Ok((call.viewer(), call.group_scope().clone())),
    }
}

/// `GET /v1/users/{user}/visibility/{viewer}`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    use VisibilityReason::{Contact, Everyone, Group, Own};
    let call = Call::read(api, request, Permission::Service).await?;
    let (user, viewer) = (call.user()?, Viewer { user: call.named_viewer()?, service: false });
    let query = call.query(&["groups"])?;
    let groups = query.get("groups").map(|list| match list {
        "" => Ok(Vec::new()),
        _ => list.split(',').map(GroupId::new).collect(),
    });
    let scope = scope_of(groups.transpose().map_err(|e| query.invalid("groups", e))?);
    let Explanation { reason, groups, is_invisible } = call.service().explain(&user, &viewer.user, &scope).await?;
    let seen =
        call.service().presences(call.caller(), &viewer, &scope, &[user]).await?.pop().ok_or(ServiceError::Internal)?;
    let visible = matches!(reason, Own | Everyone | Contact | Group);
    let presence = PresenceJson::new(&seen.presence, seen.stale);
    json(StatusCode::OK, &VisibilityJson { visible, reason, groups, invisible: is_invisible, presence })
}
