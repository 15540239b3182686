//! The counters of one route. They are looked up when the router is built, so that a request needs no lookup.

use http::StatusCode;
use prometheus_client::metrics::{counter::Counter, histogram::Histogram};
use std::{sync::Arc, time::Duration};

/// The classes of HTTP statuses.
pub(crate) const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// The counters of a route. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Meter(Arc<MeterInner>);

#[derive(Debug)]
struct MeterInner {
    responses: [Counter; CLASSES.len()],
    duration_s: Histogram,
}

impl Meter {
    /// Creates a meter that counts into `responses`, with one counter for each of [`CLASSES`], and into `duration_s`.
    pub(crate) fn new(responses: [Counter; CLASSES.len()], duration_s: Histogram) -> Self {
        Self(Arc::new(MeterInner { responses, duration_s }))
    }

    /// Counts a response with this status. `elapsed` is the time since its request arrived.
    pub(crate) fn record(&self, status: StatusCode, elapsed: Duration) {
        let class = usize::from(status.as_u16() / 100).saturating_sub(1);
        if let Some(counter) = self.0.responses.get(class) {
            counter.inc();
        }
        self.0.duration_s.observe(elapsed.as_secs_f64());
    }
}
