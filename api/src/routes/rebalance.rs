//! `POST /v1/cluster/rebalance`

use crate::context::{
    api::Api,
    request::{Call, HandlerResult, Permission, json},
};
use axum::extract::{Request, State};
use http::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

/// A rebalance that has started.
#[derive(Serialize, ToSchema)]
pub(crate) struct Rebalancing {
    /// How many connections are yet to be closed.
    moving: u64,
}

pub(crate) async fn start(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Admin).await?;
    call.expect_empty()?;
    call.charge(0)?;
    json(StatusCode::ACCEPTED, &Rebalancing { moving: call.service().rebalance().await? })
}
