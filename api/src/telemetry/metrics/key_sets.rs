//! The metrics of the identity providers' key sets.

use crate::model::stats::KeySetStats;
use prometheus_client::{
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};
use std::fmt;

pub(super) fn encode(sets: &[KeySetStats], encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let help = "Usable keys in the key set of an identity provider";
    let mut keys = encoder.encode_descriptor("rollcall_key_set_keys", help, None, MetricType::Gauge)?;
    for set in sets {
        ConstGauge::new(set.keys).encode(keys.encode_family(&[("issuer", set.issuer.as_str())])?)?;
    }
    let help = "Time for which every fetch of a key set has failed";
    let mut failing = encoder.encode_descriptor("rollcall_key_set_failing_seconds", help, None, MetricType::Gauge)?;
    for set in sets {
        ConstGauge::new(set.failing_s).encode(failing.encode_family(&[("issuer", set.issuer.as_str())])?)?;
    }
    let help = "Fetches of a key set, by result";
    let mut fetches = encoder.encode_descriptor("rollcall_key_set_fetches", help, None, MetricType::Counter)?;
    for set in sets {
        for (result, count) in [("ok", set.succeeded), ("error", set.failed)] {
            let labels = [("issuer", set.issuer.as_str()), ("result", result)];
            ConstCounter::new(count).encode(fetches.encode_family(&labels)?)?;
        }
    }
    Ok(())
}
