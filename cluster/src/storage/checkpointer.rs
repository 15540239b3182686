//! Writes checkpoints: the only code that changes the state store of a running node.
//!
//! A checkpoint commits rows and their headers together, syncs them, and has the log store record that. Only then are callers notified,
//! and only then may a log be purged. Snapshot installs, replica drops and recoveries take the same steps.

use super::{
    batch_clock::BatchClock,
    checkpoint_row::CheckpointRow,
    disk::{Batch, Disk},
    inbox::{BatchWork, BulkTurn},
    key,
    metadata::{MetadataRow, StateHeader},
    queue::{StateBacklog, WorkQueue},
    range_deletes::RangeDeletes,
    work::{BulkWork, Done, LogWork, completion},
};
use crate::base::{
    injected::{self, InjectedClusterBug},
    limits::BATCH_BULK_MAX_BYTES,
};
use rollcall_presence::PartitionId;
use std::{collections::BTreeMap, io, sync::Arc, time::Instant};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// The writer of the state store.
pub(super) struct Checkpointer {
    disk: Arc<dyn Disk>,
    position: CheckpointRow,
    range_deletes: RangeDeletes,
}

/// A checkpoint that is being written.
#[derive(Default)]
pub(super) struct PendingCheckpoint {
    batch: Batch,
    headers: BTreeMap<PartitionId, StateHeader>,
    done: Vec<Done>,
    permits: Vec<OwnedSemaphorePermit>,
}

impl PendingCheckpoint {
    pub(super) fn is_empty(&self) -> bool {
        self.batch.is_empty()
    }

    pub(super) fn acknowledge(self) {
        self.done.into_iter().for_each(|done| done());
        drop(self.permits);
    }
}

impl Checkpointer {
    pub(super) fn new(disk: Arc<dyn Disk>, position: CheckpointRow) -> Self {
        Self { disk, position, range_deletes: RangeDeletes::default() }
    }

    /// Writes checkpoints until the queue is closed and empty. Blocks.
    pub(super) fn run(&mut self, queue: &WorkQueue, clock: &BatchClock) -> io::Result<()> {
        while let Some(taken) = queue.states.take(self.bulk_turn(), Instant::now()) {
            clock.begin();
            let mut pending = self.collect(taken, queue)?;
            if !pending.is_empty() {
                self.apply(&mut pending)?;
                self.make_durable()?;
                if self.record(&mut pending, queue).blocking_recv().is_err() {
                    break; // the log's writer has failed, and reports that
                }
            }
            clock.end();
            pending.acknowledge();
        }
        Ok(())
    }

    pub(super) fn bulk_turn(&self) -> BulkTurn {
        BulkTurn::new(self.disk.admits_bulk(), !self.range_deletes.is_empty())
    }

    /// Collects the rows of one checkpoint.
    pub(super) fn collect(
        &mut self,
        taken: BatchWork<StateBacklog>,
        queue: &WorkQueue,
    ) -> io::Result<PendingCheckpoint> {
        let mut pending = PendingCheckpoint::default();
        taken.work.drops.into_iter().for_each(|work| queue.log(work));
        match taken.bulk {
            Some(BulkWork::Rows(rows, done)) => {
                rows.into_iter().for_each(|(key, value)| pending.batch.set(key, value));
                pending.done.push(done);
            }
            Some(BulkWork::DeleteRange(from, to, done)) => self.range_deletes.push(from, to, done),
            None => {}
        }
        if !taken.defers_bulk && pending.is_empty() {
            pending.done.extend(self.range_deletes.step(&*self.disk, &mut pending.batch, BATCH_BULK_MAX_BYTES)?);
            if !pending.is_empty() {
                // These rows are of a replica that was dropped or replaced. A later deletion of one of its users would miss them.
                queue.require_erasure();
            }
        }
        for step in taken.work.steps {
            step.rows.into_iter().for_each(|row| pending.batch.push(row));
            pending.headers.insert(step.partition, step.header);
            pending.permits.extend(step.permit);
            pending.done.push(step.done);
        }
        for (partition, header) in &pending.headers {
            pending.batch.set(key::state_header(*partition), Some(header.sealed()));
        }
        Ok(pending)
    }

    pub(super) fn apply(&mut self, pending: &mut PendingCheckpoint) -> io::Result<()> {
        if injected::is_active(InjectedClusterBug::PurgeBeforeCheckpoint) {
            self.disk.sync()?; // the previous checkpoint becomes durable only now
        }
        self.position.advance(&mut pending.batch);
        self.disk.apply(std::mem::take(&mut pending.batch))
    }

    pub(super) fn make_durable(&self) -> io::Result<()> {
        self.disk.flush()?;
        if injected::is_active(InjectedClusterBug::PurgeBeforeCheckpoint) { Ok(()) } else { self.disk.sync() }
    }

    /// Has the log store record the checkpoint. The receiver completes when that is durable.
    pub(super) fn record(&self, pending: &mut PendingCheckpoint, queue: &WorkQueue) -> oneshot::Receiver<()> {
        let (done, recorded) = completion();
        queue.log(LogWork::Checkpoint(self.position, std::mem::take(&mut pending.headers), done));
        recorded
    }
}
