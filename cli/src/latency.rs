//! The latency of requests and notifications.
//!
//! Owns a histogram of fixed size: times up to a minute, with three significant digits.

use hdrhistogram::Histogram;

/// The largest value, in µs. Larger ones are clamped to it.
const MAX_US: u64 = 60_000_000;
/// Significant digits kept of each value.
const DIGITS: u8 = 3;

/// The histogram. If it cannot be allocated, nothing is recorded.
#[derive(Debug)]
pub(crate) struct Latency(Option<Histogram<u64>>);

impl Default for Latency {
    fn default() -> Self {
        Self(Histogram::new_with_bounds(1, MAX_US, DIGITS).ok())
    }
}

impl Latency {
    pub(crate) fn record(&mut self, us: u64) {
        if let Some(histogram) = &mut self.0 {
            histogram.saturating_record(us.clamp(1, MAX_US));
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.as_ref().map_or(0, Histogram::len)
    }

    /// The latency in ms at the percentile `percent`.
    pub(crate) fn percentile_ms(&self, percent: f64) -> f64 {
        self.0.as_ref().map_or(0.0, |h| h.value_at_percentile(percent) as f64 / 1_000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_include_all_recorded_values() {
        let mut latency = Latency::default();
        for us in 1..=1_000 {
            latency.record(us * 1_000);
        }
        latency.record(u64::MAX);
        assert_eq!(latency.count(), 1_001);
        assert!((latency.percentile_ms(50.0) - 500.0).abs() < 2.0);
        assert!(latency.percentile_ms(100.0) >= 60_000.0);
    }
}
