//! Shares the pressure on memory and disks between nodes.
//!
//! The reports are not part of the placement, because a node with a full disk may be unable to commit anything.

use super::{
    call::{Call, Caller, Received, call_member},
    local_node::LocalNode,
};
use crate::base::{limits::PRESSURE_INTERVAL_MS, pressure::Pressure, time::ticks::aligned_interval};
use futures::future::join_all;
use rollcall_presence::message_codec;
use std::{sync::Arc, time::Duration};

/// The pressure on the sender. It is sent more often than a health probe, and only while there is any.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PressureReport {
    pub pressure: Pressure,
}
message_codec!(PressureReport { pressure });

impl Call for PressureReport {
    const TAG: u8 = 5;
    type Reply = Received;
    type Server = LocalNode;

    async fn handle(self, node: &LocalNode, caller: Caller<'_>) -> Option<Received> {
        node.replica_set.context().capacity.record(&caller.member()?.name, self.pressure);
        Some(Received)
    }
}

/// Runs until it is aborted.
pub(super) async fn share_pressure(local: Arc<LocalNode>) {
    let (replicas, interval) = (&local.replica_set, Duration::from_millis(PRESSURE_INTERVAL_MS));
    let (capacity, mut ticks, mut before) =
        (&replicas.context().capacity, aligned_interval(interval), Pressure::Normal);
    loop {
        let placement = local.current_placement();
        let own = capacity.own(before);
        capacity.record(local.me(), own);
        replicas.context().resident.set_limit(capacity.resident_bytes());
        for (partition, assignment) in replicas.partitions().iter().zip(&placement.partitions) {
            *partition.pressure.lock() = (own, capacity.of_majority(&assignment.voters));
        }
        if own.max(before) > Pressure::Normal {
            let others = placement.members.keys().filter(|node| *node != local.me());
            let report = PressureReport { pressure: own };
            join_all(others.map(|node| call_member(local.link(), node, &report, interval))).await;
        }
        before = own;
        ticks.tick().await;
    }
}
