//! The counters of one route. They are looked up when the router is built, so that a request needs no lookup.

use crate::base::latency::{LatencyCounts, LatencyHistogram};
use http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use std::{sync::Arc, time::Duration};

/// The classes of HTTP statuses.
pub(crate) const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// The counters of a route. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Meter(Arc<MeterInner>);

#[derive(Debug)]
struct MeterInner {
    route: (&'static str, &'static str),
    responses: [Counter; CLASSES.len()],
    latency: LatencyHistogram,
}

impl Meter {
    /// Creates a meter that counts into `responses`, with one counter for each of [`CLASSES`], and into `latency`.
    pub(crate) fn new(
        route: (&'static str, &'static str),
        responses: [Counter; CLASSES.len()],
        latency: LatencyHistogram,
    ) -> Self {
        Self(Arc::new(MeterInner { route, responses, latency }))
    }

    /// The method and the path template.
    pub(crate) fn route(&self) -> (&'static str, &'static str) {
        self.0.route
    }

    /// Counts a response with this status. `elapsed` is the time since its request arrived.
    pub(crate) fn record(&self, status: StatusCode, elapsed: Duration) {
        self.0.latency.record(elapsed);
        let class = usize::from(status.as_u16() / 100).saturating_sub(1);
        if let Some(counter) = self.0.responses.get(class) {
            counter.inc();
        }
    }

    /// The number of responses with status 5xx.
    pub(super) fn server_errors(&self) -> u64 {
        let [.., server_errors] = &self.0.responses;
        server_errors.get()
    }

    /// The response times so far.
    pub(super) fn latencies(&self) -> LatencyCounts {
        self.0.latency.counts()
    }
}
