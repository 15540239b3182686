//! The gateways that are connected to this node, and the lookup of a gateway's lease.

use crate::{
    routing::homes::Homes,
    wire::{call, request::HomeError, stats::GatewayReport},
};
use parking_lot::Mutex;
use rollcall_presence::{GatewayId, PartitionId, gateway::Lease};
use std::collections::BTreeMap;

/// One connection of a gateway: its id and its epoch.
type Key = (GatewayId, u32);

/// The connected gateways.
#[derive(Default)]
pub(crate) struct Gateways(Mutex<BTreeMap<Key, GatewayReport>>);

impl Gateways {
    pub(super) fn insert(&self, key: Key, report: GatewayReport) {
        self.0.lock().insert(key, report);
    }

    pub(super) fn remove(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    pub(super) fn count_streams(&self, key: &Key, change: i64) {
        if let Some(report) = self.0.lock().get_mut(key) {
            report.streams = report.streams.saturating_add_signed(change);
        }
    }

    pub(super) fn is_connected(&self, key: &Key) -> bool {
        self.0.lock().contains_key(key)
    }

    pub(crate) fn reports(&self) -> Vec<GatewayReport> {
        self.0.lock().values().cloned().collect()
    }
}

/// The lease of a gateway in the partition that decides its epoch.
pub(crate) async fn lease(homes: &Homes, gateway: GatewayId) -> Result<Option<Lease>, HomeError> {
    homes.request_partition(PartitionId(0), call::lease(gateway)).await
}
