//! The gateways that are connected to this node.

use crate::wire::gateway_report::GatewayReport;
use parking_lot::Mutex;
use rollcall_presence::GatewayId;
use std::collections::BTreeMap;

/// One connection of a gateway: its id and its epoch.
type Key = (GatewayId, u32);

#[derive(Default)]
pub(crate) struct Gateways(Mutex<BTreeMap<Key, GatewayReport>>);

impl Gateways {
    pub(crate) fn insert(&self, key: Key, report: GatewayReport) {
        self.0.lock().insert(key, report);
    }

    pub(crate) fn remove(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    pub(crate) fn count_streams(&self, key: &Key, change: i64) {
        if let Some(report) = self.0.lock().get_mut(key) {
            report.streams = report.streams.saturating_add_signed(change);
        }
    }

    pub(crate) fn is_connected(&self, key: &Key) -> bool {
        self.0.lock().contains_key(key)
    }

    pub(crate) fn reports(&self) -> Vec<GatewayReport> {
        self.0.lock().values().cloned().collect()
    }
}
