//! Health checks: whether the process is alive, and whether it can serve requests. They need no token.

use crate::{
    context::{
        api::Api,
        request::{HandlerResult, json},
    },
    http::problem::{Code, Problem},
};
use axum::extract::State;
use http::{StatusCode, Uri};
use serde::Serialize;

#[derive(Serialize)]
struct Health {
    status: &'static str,
}

const OK: Health = Health { status: "ok" };

/// `GET /healthz`
pub(crate) async fn live() -> HandlerResult {
    json(StatusCode::OK, &OK)
}

/// `GET /readyz`
pub(crate) async fn ready(State(api): State<Api>, uri: Uri) -> HandlerResult {
    api.shutdown().watch();
    if api.shutdown().is_announced() {
        return Err(Problem::new(Code::Unavailable, "this node is shutting down"));
    }
    api.service().ready().await.map_err(|why| Problem::new(Code::Unavailable, why))?;
    // Other parameters are ignored, because load balancers add their own.
    let wants_synced = uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "synced=true"));
    if wants_synced && !api.service().has_caught_up().await {
        return Err(Problem::new(Code::Unavailable, "the replicas on this node have not caught up yet"));
    }
    json(StatusCode::OK, &OK)
}
