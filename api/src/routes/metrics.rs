//! Serves the metrics of the node to Prometheus.

use crate::{
    context::{api::Api, request::HandlerResult},
    http::problem::{Code, Problem},
};
use axum::{extract::State, response::IntoResponse};
use http::{HeaderValue, header};

/// `GET /metrics`
pub(crate) async fn metrics(State(api): State<Api>) -> HandlerResult {
    const TEXT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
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
