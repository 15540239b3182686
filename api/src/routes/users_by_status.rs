//! Lists the users that are shown with a status, in the whole cluster.

use super::cursor;
use crate::{
    admission::bulk::Work,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json},
    },
    http::{problem::Problem, query::Query},
    model::wire::{PresenceJson, PresencePage},
    service::{Page, StatusQuery},
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::Status;

/// The requested statuses. Defaults to all but `offline`.
fn statuses(query: &Query) -> Result<Vec<Status>, Problem> {
    let Some(words) = query.get("status") else { return Ok(vec![Status::Online, Status::Away, Status::Dnd]) };
    let statuses = words.split(',').map(|word| match word {
        "online" => Ok(Status::Online),
        "away" => Ok(Status::Away),
        "dnd" => Ok(Status::Dnd),
        "offline" => Err(query.invalid("status", "cannot be offline: offline users are not listed")),
        _ => Err(query.invalid("status", "must be a comma-separated list of online, away or dnd")),
    });
    statuses.collect()
}

/// `GET /v1/users`
pub(crate) async fn list(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Service).await?;
    let query = call.query(&["status", "limit", "cursor"])?;
    let after = query.get("cursor").map(cursor::to_position).transpose()?;
    let wanted = StatusQuery { statuses: statuses(&query)?, limit: query.limit()?, after };
    call.charge(0)?;
    let Page { items, next } = call.bulk(Work::read(wanted.limit), call.service().users_by_status(wanted)).await?;
    call.charge_results(items.len());
    let presences = items.iter().map(|presence| PresenceJson::new(presence, false)).collect();
    json(StatusCode::OK, &PresencePage { presences, next: next.as_ref().map(cursor::after_position) })
}
