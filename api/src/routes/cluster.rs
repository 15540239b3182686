//! The endpoints for operators: reading and changing the cluster, backup and restore.

use crate::{
    admission::bulk::Work,
    context::{
        api::Api,
        request::{BYTES, Call, HandlerResult, Permission, json, no_content},
    },
    http::json_object::INTEGER_MAX,
    http::{problem::Problem, stall::StallLimit},
    service::RestoreOptions,
    telemetry::audit,
};
use axum::{
    Extension,
    body::Body,
    extract::{Request, State},
    response::IntoResponse,
};
use futures::StreamExt;
use http::{Method, StatusCode, header};
use rollcall_presence::{NodeName, limits::MEMBERS_MAX};
use serde::Serialize;
use std::convert::Infallible;
use std::time::Duration;
use utoipa::ToSchema;

/// How long the client of a backup may accept no data. Its buffers hold megabytes, so a slow reader looks stalled for minutes at a time.
/// The limit only has to free the connection: a stalled backup does not block the next one.
const BACKUP_STALL_LIMIT: StallLimit = StallLimit(Duration::from_secs(86_400));

#[derive(Serialize)]
struct EmptyObject {}

/// The result of finalizing an upgrade.
#[derive(Serialize, ToSchema)]
pub(crate) struct Finalized {
    /// The protocol version in effect.
    protocol: u16,
}

/// `GET /v1/cluster/status`
pub(crate) async fn status(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Monitor).await?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().cluster_status().await)
}

/// `GET /v1/cluster/figures`
pub(crate) async fn stats(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Monitor).await?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().cluster_stats().await)
}

/// `GET /v1/cluster/events`
pub(crate) async fn events(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Monitor).await?;
    let limit = call.query(&["limit"])?.limit()?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().cluster_events(limit)?)
}

/// `GET /v1/cluster/top`
pub(crate) async fn top(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Admin).await?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().cluster_top().await?)
}

/// `GET /v1/cluster/locate/{user}`
pub(crate) async fn locate(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Admin).await?;
    let user = call.located_user()?;
    call.query(&[])?;
    call.charge(0)?;
    json(StatusCode::OK, &call.service().locate(&user).await)
}

/// `POST /v1/cluster/nodes/{name}/drain`
pub(crate) async fn drain(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    let node = call.node(NodeName::new)?;
    call.expect_empty()?;
    call.charge(0)?;
    call.service().drain(&node).await?;
    json(StatusCode::ACCEPTED, &EmptyObject {})
}

/// `DELETE /v1/cluster/nodes/{name}/drain`
pub(crate) async fn undrain(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    let node = call.node(NodeName::new)?;
    call.expect_empty()?;
    call.charge(0)?;
    call.service().undrain(&node).await?;
    json(StatusCode::ACCEPTED, &EmptyObject {})
}

/// `DELETE /v1/cluster/nodes/{name}`
pub(crate) async fn remove(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    let node = call.node(NodeName::new)?;
    call.expect_empty()?;
    call.charge(0)?;
    call.service().remove(&node).await?;
    json(StatusCode::ACCEPTED, &EmptyObject {})
}

/// `PUT /v1/cluster/replication`
pub(crate) async fn set_replication(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    let mut body = call.members()?;
    let replication = body.integer("replication", 3, 5);
    body.finish()?;
    let replication = match replication {
        Ok(Some(3)) => 3,
        Ok(Some(5)) => 5,
        _ => return Err(Problem::invalid("replication", "must be 3 or 5")),
    };
    if let Some(entry) = call.audit() {
        entry.add_parameter("replication", replication);
    }
    call.charge(0)?;
    call.service().set_replication(replication).await?;
    json(StatusCode::ACCEPTED, &EmptyObject {})
}

/// `POST /v1/cluster/finalize`
pub(crate) async fn finalize(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    call.expect_empty()?;
    call.charge(0)?;
    json(StatusCode::OK, &Finalized { protocol: call.service().finalize().await? })
}

/// `POST /v1/cluster/repair`
pub(crate) async fn repair(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    let mut body = call.members()?;
    let lost = body.nodes("lost")?.unwrap_or_default();
    let dry_run = body.keyword("dry_run", "must be true or false")?.unwrap_or(false);
    body.finish()?;
    if !(1..=MEMBERS_MAX).contains(&lost.len()) {
        return Err(Problem::invalid("lost", format_args!("must name 1 to {MEMBERS_MAX} nodes")));
    }
    if let Some(entry) = call.audit() {
        entry.add_parameter("lost", Vec::from_iter(lost.iter().map(NodeName::as_str)).join(","));
        entry.add_parameter("dry_run", dry_run);
    }
    call.charge(0)?;
    json(StatusCode::OK, &call.service().repair(&lost, dry_run).await?)
}

/// `GET /v1/cluster/backup`
pub(crate) async fn backup(State(api): State<Api>, request: Request) -> HandlerResult {
    let head = request.method() == Method::HEAD;
    let call = Call::read(api, request, Permission::Admin).await?;
    call.query(&[])?;
    call.charge(0)?;
    let body = if head {
        Body::empty()
    } else {
        let chunks = call.service().backup().await?;
        Body::from_stream(audit::track_backup(call.audit().cloned(), chunks).map(Ok::<_, Infallible>))
    };
    Ok(([(header::CONTENT_TYPE, BYTES)], Extension(BACKUP_STALL_LIMIT), body).into_response())
}

/// `POST /v1/cluster/backup/confirm`
pub(crate) async fn confirm_backup(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    call.expect_empty()?;
    call.charge(0)?;
    call.service().confirm_backup().await?;
    no_content()
}

/// `POST /v1/cluster/restore/complete`
pub(crate) async fn complete_restore(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    call.expect_empty()?;
    call.charge(0)?;
    call.service().complete_restore().await?;
    no_content()
}

/// `POST /v1/cluster/restore`
pub(crate) async fn restore(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write_bytes(api, request, Permission::Admin).await?;
    let query = call.query(&["overwrite", "revive", "taken_at"])?;
    let taken_at = query.integer("taken_at", 0, INTEGER_MAX)?;
    let options = RestoreOptions { overwrite: query.flag("overwrite")?, revives: query.flag("revive")?, taken_at };
    call.charge(0)?;
    let counts = call.bulk(Work::MANY_USERS, call.service().restore(call.body().clone(), options, call.key()?)).await?;
    call.charge_results((counts.restored + counts.left_alone) as usize);
    if let Some(entry) = call.audit() {
        entry.set_restored(counts.restored);
    }
    json(StatusCode::OK, &counts)
}
