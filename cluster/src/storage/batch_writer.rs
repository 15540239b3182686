//! Group commit: collects the queued log work of all groups into one batch and makes it durable.
//!
//! Callers are notified only after the batch is synced and its number is handed to the watermark.

use super::{
    batch_clock::BatchClock,
    batch_spacing::BatchSpacing,
    checkpoint_row::CheckpointRow,
    delete_pacer::DeletePacer,
    disk::{Batch, Disk},
    inbox::{BatchWork, BulkTurn},
    key,
    metadata::{BatchRow, LastVoteRow, LogMetadata, MetadataRow, ProbationRow, StoredIdentity, generation, identity},
    queue::{LogBacklog, WorkQueue},
    range_deletes::{RangeDeletes, remove},
    watermark::WatermarkWriter,
    work::{BulkWork, Done, LastVote, LogWork, SealedEntry},
};
use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        limits::{PURGE_AT_STOP_MS, VALUE_MAX_BYTES},
    },
    protocol::wire::StoredLogId,
};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::sync::OwnedSemaphorePermit;

/// What the writer continues from.
#[derive(Default)]
pub(crate) struct WriterState {
    pub last_batch: BatchRow,
    /// The metadata rows by key, in their stored form.
    pub metadata: BTreeMap<Vec<u8>, Vec<u8>>,
    pub logs: BTreeMap<PartitionId, LogMetadata>,
    /// The last entry that is durable in each state.
    pub applied: BTreeMap<PartitionId, StoredLogId>,
    /// The position of the state store at the start.
    pub checkpoint: CheckpointRow,
}

/// The state that only the writer uses.
pub(super) struct BatchWriter {
    disk: Arc<dyn Disk>,
    watermark: WatermarkWriter,
    position: WriterState,
    /// Up to which entry each log is to be purged.
    purges: BTreeMap<PartitionId, StoredLogId>,
    /// The log of the latest step. Logs take turns, so that busy ones cannot hold up an erasure in another.
    last_purged: Option<PartitionId>,
    range_deletes: RangeDeletes,
    pacer: DeletePacer,
}

/// A batch that is being put together.
#[derive(Default)]
pub(super) struct PendingBatch {
    batch: Batch,
    touched: BTreeSet<PartitionId>,
    changes_logs: bool,
    /// The first entry that this batch appends, by partition. It is not on disk yet.
    appended: BTreeMap<PartitionId, u64>,
    done: Vec<Done>,
    permits: Vec<OwnedSemaphorePermit>,
}

impl PendingBatch {
    pub(super) fn is_empty(&self) -> bool {
        self.batch.is_empty()
    }

    pub(super) fn acknowledge(self) {
        drop(self.permits);
        for done in self.done {
            done();
        }
    }
}

impl BatchWriter {
    pub(super) fn new(disk: Arc<dyn Disk>, watermark: WatermarkWriter, position: WriterState) -> Self {
        let (purges, range_deletes, pacer) = Default::default();
        Self { disk, watermark, position, purges, last_purged: None, range_deletes, pacer }
    }

    pub(super) fn run(&mut self, queue: &WorkQueue, clock: &BatchClock) -> io::Result<()> {
        let mut next = Instant::now();
        let mut spacing = BatchSpacing::new(next);
        while let Some(taken) = queue.logs.take(self.bulk_turn(), next) {
            if taken.defers_bulk && taken.work.log.is_empty() {
                continue;
            }
            let (began, appends) = (Instant::now(), taken.work.log.len());
            let has_bulk = !taken.defers_bulk && (taken.bulk.is_some() || self.has_deletions());
            clock.begin();
            let mut pending = self.collect(taken)?;
            self.write(&mut pending, clock)?;
            clock.end();
            next = spacing.record(began, Instant::now(), appends, has_bulk || clock.is_short_of_cpu());
            pending.acknowledge();
        }
        // No commit waits anymore, and a compaction after the stop would copy the rows that are left.
        let deadline = Instant::now() + Duration::from_millis(PURGE_AT_STOP_MS);
        while self.has_deletions() && !queue.is_dead() && Instant::now() < deadline {
            self.pacer.hurry();
            let mut pending = self.collect(BatchWork::default())?;
            self.write(&mut pending, clock)?;
            pending.acknowledge();
        }
        Ok(())
    }

    /// Whether the next batch may include bulk work, and whether some is unfinished.
    pub(super) fn bulk_turn(&self) -> BulkTurn {
        let is_unfinished = self.has_deletions();
        BulkTurn::new(self.disk.admits_bulk() && (!is_unfinished || self.may_delete()), is_unfinished)
    }

    fn has_deletions(&self) -> bool {
        self.next_purge().is_some() || !self.range_deletes.is_empty()
    }

    fn may_delete(&self) -> bool {
        self.pacer.allows_step(self.disk.is_checkpointing())
    }

    fn next_purge(&self) -> Option<(PartitionId, StoredLogId)> {
        let mut due = self.purges.iter().map(|(p, upto)| (*p, *upto)).filter(|(p, upto)| self.may_purge(*p, *upto));
        due.clone().find(|(p, _)| Some(*p) > self.last_purged).or_else(|| due.next())
    }

    fn may_purge(&self, partition: PartitionId, upto: StoredLogId) -> bool {
        self.position.applied.get(&partition).is_some_and(|applied| applied.index >= upto.index)
    }

    /// Collects the work of one batch. The batch is empty when there is nothing to write.
    pub(super) fn collect(&mut self, taken: BatchWork<LogBacklog>) -> io::Result<PendingBatch> {
        let mut pending = PendingBatch::default();
        for work in taken.work.log {
            self.log(&mut pending, work)?;
        }
        for (partition, committed) in taken.work.committed {
            let log = self.position.logs.entry(partition).or_default();
            // Record only entries that this log has. The next start could not apply others.
            if log.last.is_some_and(|last| committed.index <= last.index) && log.committed < Some(committed) {
                log.committed = Some(committed);
                pending.touched.insert(partition);
            }
        }
        if !taken.defers_bulk {
            self.bulk(&mut pending, taken.bulk)?;
        }
        if !self.has_deletions() {
            self.pacer.reset();
        }
        pending.changes_logs = !pending.touched.is_empty();
        for partition in std::mem::take(&mut pending.touched) {
            let sealed = self.position.logs.entry(partition).or_default().sealed();
            self.put_metadata(&mut pending.batch, key::log_metadata(partition), sealed);
        }
        if !pending.batch.is_empty() {
            if self.position.last_batch.number == 0 {
                // Without this row, the next start would assume the single-store layout.
                self.put_metadata(&mut pending.batch, key::CHECKPOINT.to_vec(), self.position.checkpoint.sealed());
            }
            self.position.last_batch.number += 1;
            pending.batch.set(key::LAST_BATCH.to_vec(), Some(self.position.last_batch.sealed()));
        }
        Ok(pending)
    }

    fn write(&self, pending: &mut PendingBatch, clock: &BatchClock) -> io::Result<()> {
        if pending.batch.is_empty() {
            return Ok(());
        }
        self.apply(pending)?;
        let began = Instant::now();
        self.make_durable()?;
        clock.syncs.record(began.into());
        self.publish_synced(pending, clock);
        self.raise_watermark()
    }

    /// Other batches do not count. Peers store this number, so two idle nodes would otherwise keep each other writing.
    pub(super) fn publish_synced(&self, pending: &PendingBatch, clock: &BatchClock) {
        if pending.changes_logs {
            clock.synced.store(self.position.last_batch.number, Ordering::Release);
        }
    }

    pub(super) fn apply(&self, pending: &mut PendingBatch) -> io::Result<()> {
        self.disk.apply(std::mem::take(&mut pending.batch))
    }

    pub(super) fn raise_watermark(&self) -> io::Result<()> {
        self.watermark.raise(self.position.last_batch.number)
    }

    pub(super) fn make_durable(&self) -> io::Result<()> {
        self.disk.flush()?;
        if injected::is_active(InjectedClusterBug::NoSyncData) {
            return Ok(());
        }
        self.disk.sync()
    }

    fn put_metadata(&mut self, batch: &mut Batch, key: Vec<u8>, sealed: Vec<u8>) {
        let digest = &mut self.position.last_batch.digest;
        digest.add(&key, &sealed);
        if let Some(old) = self.position.metadata.insert(key.clone(), sealed.clone()) {
            digest.remove(&key, &old);
        }
        batch.set(key, Some(sealed));
    }

    fn remove_metadata(&mut self, batch: &mut Batch, key: Vec<u8>) {
        if let Some(old) = self.position.metadata.remove(&key) {
            self.position.last_batch.digest.remove(&key, &old);
            batch.set(key, None);
        }
    }

    fn log(&mut self, pending: &mut PendingBatch, work: LogWork) -> io::Result<()> {
        let done = match work {
            LogWork::Vote(partition, vote, done) => {
                self.position.logs.entry(partition).or_default().vote = Some(vote);
                pending.touched.insert(partition);
                done
            }
            LogWork::Append { partition, entries, permit, done } => {
                self.append(pending, partition, entries);
                pending.permits.extend(permit);
                done
            }
            LogWork::Truncate(partition, after, done) => {
                self.truncate(pending, partition, after)?;
                done
            }
            LogWork::Purge(partition, upto) => {
                self.schedule_purge(pending, partition, upto);
                return Ok(());
            }
            LogWork::DropReplica(partition, vote, done) => {
                self.drop_replica(pending, partition, vote);
                done
            }
            LogWork::Probation(partition, is, done) => {
                let key = key::probation(partition);
                if is {
                    let generation = generation(&self.position.metadata);
                    self.put_metadata(&mut pending.batch, key, ProbationRow { generation }.sealed());
                } else {
                    self.remove_metadata(&mut pending.batch, key);
                }
                done
            }
            LogWork::Checkpoint(checkpoint, headers, done) => {
                self.put_metadata(&mut pending.batch, key::CHECKPOINT.to_vec(), checkpoint.sealed());
                for (partition, header) in headers {
                    self.position.applied.extend(header.applied.map(|applied| (partition, applied)));
                    self.put_metadata(&mut pending.batch, key::state_header(partition), header.sealed());
                }
                done
            }
            LogWork::PutMetadata(key, sealed, done) => {
                let before = identity(&self.position.metadata);
                self.put_metadata(&mut pending.batch, key, sealed);
                if let Some(before) = before {
                    self.raise_format(&mut pending.batch, before.format);
                    self.renew_probations(&mut pending.batch, before.generation);
                }
                done
            }
            LogWork::RaiseFormat(format, done) => {
                self.raise_format(&mut pending.batch, format);
                done
            }
        };
        pending.done.push(done);
        Ok(())
    }

    fn raise_format(&mut self, batch: &mut Batch, format: u8) {
        if let Some(identity) = identity(&self.position.metadata).filter(|identity| identity.format < format) {
            self.put_metadata(batch, key::IDENTITY.to_vec(), StoredIdentity { format, ..identity }.sealed());
        }
    }

    /// When a new start writes its identity, renews the probation rows of the previous start in the same batch. So they stay valid even if
    /// the start fails right after.
    fn renew_probations(&mut self, batch: &mut Batch, before: u64) {
        let generation = generation(&self.position.metadata);
        if generation == before {
            return;
        }
        let old = ProbationRow { generation: before }.sealed();
        let rows = self.position.metadata.iter().filter(|(key, sealed)| key::is_probation(key) && **sealed == old);
        let keys: Vec<Vec<u8>> = rows.map(|(key, _)| key.clone()).collect();
        for key in keys {
            self.put_metadata(batch, key, ProbationRow { generation }.sealed());
        }
    }

    /// Removes the replica's metadata rows. Its other rows then belong to no replica; the caller removes them.
    fn drop_replica(&mut self, pending: &mut PendingBatch, partition: PartitionId, last_vote: LastVote) {
        let vote = self.position.logs.remove(&partition).and_then(|log| log.vote);
        self.position.applied.remove(&partition);
        self.purges.remove(&partition);
        pending.touched.remove(&partition);
        for key in [key::log_metadata(partition), key::state_header(partition), key::probation(partition)] {
            self.remove_metadata(&mut pending.batch, key);
        }
        match (last_vote, vote) {
            (LastVote::Discard, _) => self.remove_metadata(&mut pending.batch, key::last_vote(partition)),
            (LastVote::Keep, Some(vote)) => {
                self.put_metadata(&mut pending.batch, key::last_vote(partition), LastVoteRow { vote }.sealed());
            }
            (LastVote::Keep, None) => {} // an earlier vote may be stored; it stays
        }
    }

    fn append(&mut self, pending: &mut PendingBatch, partition: PartitionId, entries: Vec<SealedEntry>) {
        let log = self.position.logs.entry(partition).or_default();
        if let Some(first) = entries.first() {
            pending.appended.entry(partition).or_insert(first.id.index);
        }
        for entry in entries {
            for (piece, value) in (0..).zip(entry.sealed.chunks(VALUE_MAX_BYTES)) {
                let key = key::log(partition, entry.id.index, piece);
                log.digest.add(&key, value);
                self.pacer.record_append(key.len() + value.len());
                pending.batch.push((key.into(), Some(value.into())));
            }
            log.last = Some(entry.id);
        }
        pending.touched.insert(partition);
    }

    fn truncate(
        &mut self,
        pending: &mut PendingBatch,
        partition: PartitionId,
        after: Option<StoredLogId>,
    ) -> io::Result<()> {
        let log = self.position.logs.entry(partition).or_default();
        let first = after.map_or(0, |id| id.index + 1);
        for row in self.disk.scan(&key::log(partition, first, 0), &key::log(partition, u64::MAX, u16::MAX)) {
            let (key, value) = row?;
            log.digest.remove(&key, &value);
            pending.batch.set(key.to_vec(), None);
        }
        // Truncating must not move the end of the log forward.
        log.last = log.last.min(after.max(log.purged));
        pending.touched.insert(partition);
        Ok(())
    }

    /// Purges the entries up to `upto` from the log once the state is durable that far. Their rows are removed later, incrementally.
    fn schedule_purge(&mut self, pending: &mut PendingBatch, partition: PartitionId, upto: StoredLogId) {
        let target = self.purges.entry(partition).or_insert(upto);
        *target = (*target).max(upto);
        if self.may_purge(partition, upto) {
            let log = self.position.logs.entry(partition).or_default();
            log.purged = log.purged.max(Some(upto));
            log.last = Some(upto.or_later(log.last));
            pending.touched.insert(partition);
        }
    }

    fn bulk(&mut self, pending: &mut PendingBatch, work: Option<BulkWork>) -> io::Result<()> {
        if let Some(BulkWork::DeleteRange(from, to, done)) = work {
            self.range_deletes.push(from, to, done);
        }
        // The turn was decided before the writer waited for this batch.
        if !self.has_deletions() || !self.may_delete() {
            return Ok(());
        }
        let max_bytes = self.pacer.take_step();
        match self.next_purge() {
            Some((partition, upto)) => self.purge(pending, partition, upto, max_bytes)?,
            None => pending.done.extend(self.range_deletes.step(&*self.disk, &mut pending.batch, max_bytes)?),
        }
        Ok(())
    }

    /// Removes rows of about `max_bytes`, and continues in the next batch.
    fn purge(
        &mut self,
        pending: &mut PendingBatch,
        partition: PartitionId,
        upto: StoredLogId,
        max_bytes: usize,
    ) -> io::Result<()> {
        self.last_purged = Some(partition);
        let log = self.position.logs.entry(partition).or_default();
        log.purged = log.purged.max(Some(upto));
        log.last = Some(upto.or_later(log.last));
        let (from, to) = (key::log(partition, log.first, 0), key::log(partition, upto.index + 1, 0));
        let mut digest = log.digest;
        let next =
            remove(&*self.disk, &mut pending.batch, &from, &to, max_bytes, |key, value| digest.remove(key, value))?;
        log.digest = digest;
        match next.as_deref().and_then(key::log_index) {
            Some(index) => log.first = index,
            None => match pending.appended.get(&partition).filter(|first| **first <= upto.index) {
                // Entries that this batch appends are not on disk yet. The next batch removes them.
                Some(first) => log.first = *first,
                None => {
                    log.first = upto.index + 1;
                    self.purges.remove(&partition);
                }
            },
        }
        pending.touched.insert(partition);
        Ok(())
    }
}

#[cfg(test)]
#[path = "batch_writer_tests.rs"]
mod tests;
