//! Serves the metrics of the node to Prometheus.

use crate::{
    auth,
    context::{api::Api, request::HandlerResult},
    http::{
        extensions::FromOpsListener,
        problem::{Code, Problem},
    },
};
use axum::{
    extract::{Request, State},
    response::IntoResponse,
};
use http::{HeaderValue, header};

/// `GET /metrics`
pub(crate) async fn metrics(State(api): State<Api>, request: Request) -> HandlerResult {
    const TEXT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    const DETAIL: &str = "insufficient scope: /metrics requires `monitor` or `admin`, except on http.ops_listen";
    let (parts, _) = request.into_parts();
    // The numbers of sessions and connections include invisible users.
    if parts.extensions.get::<FromOpsListener>().is_none()
        && !auth::authenticate(&api.options().keys, &parts.headers).await?.monitor
    {
        return Err(Problem::new(Code::Forbidden, DETAIL));
    }
    let mut stats = api.service().stats().await;
    stats.admission_waiting += api.admission().waiting();
    stats.admission_rejections += api.admission().deferred();
    stats.admission_abandoned = api.admission().abandoned();
    api.metrics().bulk_waiting.set(i64::try_from(api.bulk().waiting()).unwrap_or(i64::MAX));
    stats.key_sets = api.options().keys.key_set_stats();
    let text = api.metrics().encode(stats, api.options().connections.open()).map_err(|error| {
        tracing::error!(%error, "cannot encode the metrics");
        Problem::new(Code::Internal, "internal error")
    })?;
    Ok(([(header::CONTENT_TYPE, TEXT)], text).into_response())
}
