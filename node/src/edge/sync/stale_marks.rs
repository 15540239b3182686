//! Sweeps over the connections after a partition's staleness or the visibility has changed, so that each is sent the presences concerned.
//!
//! The sweep is paced: millions of deliveries at once would starve Raft, which would then lose further homes. On a saturated node, even
//! the share of one tick can outlast a heartbeat's timeout, so it must not hold up a worker.

use crate::{
    base::limits::{STALE_STEPS_PER_FRAME, STALE_STEPS_PER_PRESENCE, STALE_STEPS_PER_TICK},
    edge::{outboxes::outbox::Outbox, registry::connections::ConnectionRegistry},
};
use parking_lot::Mutex;
use rollcall_cluster::off_worker;
use rollcall_presence::PartitionId;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

#[derive(Default)]
pub(super) struct StaleMarks {
    /// Outside the lock, so that setting a flag never waits for the sweep.
    has_changed: AtomicBool,
    sweep: Mutex<Sweep>,
}

impl StaleMarks {
    /// Sets a partition's flag. A sweep in progress goes on for a full circle, so repeated changes starve no connection.
    /// Calls for one partition must not overlap.
    pub(super) fn set(&self, registry: &ConnectionRegistry, partition: PartitionId, stale: bool) {
        if registry.subjects().set_stale(partition, stale) {
            self.request_sweep();
        }
    }

    pub(super) fn request_sweep(&self) {
        self.has_changed.store(true, Ordering::Release);
    }

    pub(super) fn tick(&self, registry: &ConnectionRegistry) {
        self.advance(registry, STALE_STEPS_PER_TICK);
    }

    fn advance(&self, registry: &ConnectionRegistry, steps: usize) {
        let mut sweep = self.sweep.lock();
        if self.has_changed.swap(false, Ordering::AcqRel) {
            sweep.partitions_left = registry.subjects().partitions();
        }
        if sweep.partitions_left > 0 || !sweep.taken.is_empty() {
            off_worker(|| sweep.advance(registry, steps));
        }
    }
}

/// Connections are taken by the partition of their own user, in a circle.
#[derive(Default)]
struct Sweep {
    taken: Vec<Arc<Outbox>>,
    next: u16,
    partitions_left: u16,
}

impl Sweep {
    fn advance(&mut self, registry: &ConnectionRegistry, mut steps: usize) {
        while steps > 0 {
            if let Some(outbox) = self.taken.pop() {
                let (scanned, marked) = outbox.mark_outdated();
                let sending = marked * STALE_STEPS_PER_PRESENCE + marked.min(1) * STALE_STEPS_PER_FRAME;
                steps = steps.saturating_sub(1 + scanned + sending);
            } else if self.partitions_left > 0 {
                let connections = registry.of_partition(PartitionId(self.next)).connections;
                self.taken.extend(connections.into_iter().map(|connection| connection.outbox));
                self.next = (self.next + 1) % registry.subjects().partitions();
                self.partitions_left -= 1;
            } else {
                return;
            }
        }
    }
}

#[cfg(test)]
#[path = "stale_marks_tests.rs"]
mod tests;
