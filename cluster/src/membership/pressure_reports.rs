//! Shares the pressure on memory and disks between nodes.
//!
//! The reports are not part of the placement, because a node with a full disk may be unable to commit anything.

use super::{local_node::LocalNode, message::MembershipRequest};
use crate::base::{limits::PRESSURE_INTERVAL_MS, pressure::Pressure, time::ticks::aligned_interval};
use futures::future::join_all;
use std::{sync::Arc, time::Duration};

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
            join_all(
                others.map(|node| local.link().control(node, MembershipRequest::Pressure(own).sealed(), interval)),
            )
            .await;
        }
        before = own;
        ticks.tick().await;
    }
}
