//! Group commit: collects the queued work of all groups into one batch and makes it durable.
//!
//! Callers are notified only after the batch is synced and its number is handed to the watermark.

use super::{
    disk::{Batch, Disk, remove},
    key,
    ledger::{Described, LastVoteRow, ProbationRow, generation},
    round_clock::RoundClock,
    watermark::Marker,
    work::{BulkWork, Done, LastVote, LogWork, RoundWork, SealedEntry, StateWork, WorkQueue},
    writer::Position,
};
use crate::{
    limits::{ROUND_SPACING_MS, VALUE_MAX_BYTES},
    planted::{self, PlantedClusterFault},
    raft::wire::StoredLogId,
};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::OwnedSemaphorePermit;

/// The state that only the writer uses.
pub(super) struct Rounds {
    disk: Arc<dyn Disk>,
    marker: Marker,
    position: Position,
    /// Up to which entry each log is to be purged.
    purges: BTreeMap<PartitionId, StoredLogId>,
    /// The ranges being removed, for example the old rows after a snapshot was installed.
    sweeps: VecDeque<(Vec<u8>, Vec<u8>, Done)>,
}

/// A batch that is being put together.
#[derive(Default)]
pub(super) struct WriterRound {
    batch: Batch,
    touched: BTreeSet<PartitionId>,
    /// The first entry that this batch appends, by partition. It is not on disk yet.
    appended: BTreeMap<PartitionId, u64>,
    done: Vec<Done>,
    room: Vec<OwnedSemaphorePermit>,
}

impl WriterRound {
    pub(super) fn is_empty(&self) -> bool {
        self.batch.is_empty()
    }

    pub(super) fn answer(self) {
        drop(self.room);
        for done in self.done {
            done();
        }
    }
}

impl Rounds {
    pub(super) fn new(disk: Arc<dyn Disk>, marker: Marker, position: Position) -> Self {
        Self { disk, marker, position, purges: BTreeMap::new(), sweeps: VecDeque::new() }
    }

    pub(super) fn run(&mut self, queue: &WorkQueue, clock: &RoundClock) -> io::Result<()> {
        let mut next = Instant::now();
        while let Some(taken) = queue.take(self.has_bulk(), next) {
            next = Instant::now() + Duration::from_millis(ROUND_SPACING_MS);
            clock.begin();
            let mut round = self.gather(taken)?;
            self.write(&mut round)?;
            clock.end();
            round.answer();
        }
        Ok(())
    }

    pub(super) fn has_bulk(&self) -> bool {
        !self.sweeps.is_empty() || self.purges.iter().any(|(p, upto)| self.may_purge(*p, *upto))
    }

    fn may_purge(&self, partition: PartitionId, upto: StoredLogId) -> bool {
        self.position.applied.get(&partition).is_some_and(|applied| applied.index >= upto.index)
    }

    /// Collects the work of one batch. The batch is empty when there is nothing to write.
    pub(super) fn gather(&mut self, taken: RoundWork) -> io::Result<WriterRound> {
        let mut round = WriterRound::default();
        for work in taken.log {
            self.log(&mut round, work)?;
        }
        for (partition, committed) in taken.committed {
            let log = self.position.logs.entry(partition).or_default();
            // Record only entries that this log has. The next start could not apply others.
            if log.last.is_some_and(|last| committed.index <= last.index) && log.committed < Some(committed) {
                log.committed = Some(committed);
                round.touched.insert(partition);
            }
        }
        // Bulk work comes before state work: a purge may only rely on state that earlier batches made durable.
        self.bulk(&mut round, taken.bulk)?;
        self.states(&mut round, taken.state);
        for partition in std::mem::take(&mut round.touched) {
            let sealed = self.position.logs.entry(partition).or_default().sealed();
            self.describe(&mut round.batch, key::log_ledger(partition), sealed);
        }
        if !round.batch.is_empty() {
            self.position.round.number += 1;
            round.batch.set(key::ROUND.to_vec(), Some(self.position.round.sealed()));
        }
        Ok(round)
    }

    fn write(&self, round: &mut WriterRound) -> io::Result<()> {
        if round.batch.is_empty() {
            return Ok(());
        }
        self.apply(round)?;
        self.make_durable()?;
        self.mark()
    }

    pub(super) fn apply(&self, round: &mut WriterRound) -> io::Result<()> {
        self.disk.apply(std::mem::take(&mut round.batch))
    }

    pub(super) fn mark(&self) -> io::Result<()> {
        self.marker.raise(self.position.round.number)
    }

    pub(super) fn make_durable(&self) -> io::Result<()> {
        self.disk.flush()?;
        if planted::is(PlantedClusterFault::NoSyncData) {
            return Ok(());
        }
        self.disk.sync()
    }

    fn describe(&mut self, batch: &mut Batch, key: Vec<u8>, sealed: Vec<u8>) {
        let digest = &mut self.position.round.digest;
        digest.add(&key, &sealed);
        if let Some(old) = self.position.described.insert(key.clone(), sealed.clone()) {
            digest.take(&key, &old);
        }
        batch.set(key, Some(sealed));
    }

    fn undescribe(&mut self, batch: &mut Batch, key: Vec<u8>) {
        if let Some(old) = self.position.described.remove(&key) {
            self.position.round.digest.take(&key, &old);
            batch.set(key, None);
        }
    }

    fn log(&mut self, round: &mut WriterRound, work: LogWork) -> io::Result<()> {
        let done = match work {
            LogWork::Vote(partition, vote, done) => {
                self.position.logs.entry(partition).or_default().vote = Some(vote);
                round.touched.insert(partition);
                done
            }
            LogWork::Append { partition, entries, room, done } => {
                self.append(round, partition, entries);
                round.room.extend(room);
                done
            }
            LogWork::Truncate(partition, after, done) => {
                self.truncate(round, partition, after)?;
                done
            }
            LogWork::Purge(partition, upto) => {
                self.give_up(round, partition, upto);
                return Ok(());
            }
            LogWork::Forget(partition, vote, done) => {
                self.forget(round, partition, vote);
                done
            }
            LogWork::Probation(partition, is, done) => {
                let key = key::probation(partition);
                if is {
                    let generation = generation(&self.position.described);
                    self.describe(&mut round.batch, key, ProbationRow { generation }.sealed());
                } else {
                    self.undescribe(&mut round.batch, key);
                }
                done
            }
            LogWork::Describe(key, sealed, done) => {
                let before = generation(&self.position.described);
                self.describe(&mut round.batch, key, sealed);
                self.renew_probations(&mut round.batch, before);
                done
            }
        };
        round.done.push(done);
        Ok(())
    }

    /// When a new start writes its identity, renews the probation rows of the previous start in the same batch. So they stay valid even if
    /// the start fails right after.
    fn renew_probations(&mut self, batch: &mut Batch, before: u64) {
        let generation = generation(&self.position.described);
        if generation == before {
            return;
        }
        let old = ProbationRow { generation: before }.sealed();
        let rows = self.position.described.iter().filter(|(key, sealed)| key::is_probation(key) && **sealed == old);
        let keys: Vec<Vec<u8>> = rows.map(|(key, _)| key.clone()).collect();
        for key in keys {
            self.describe(batch, key, ProbationRow { generation }.sealed());
        }
    }

    /// Removes the replica's metadata rows. Its other rows then belong to no replica; the caller removes them.
    fn forget(&mut self, round: &mut WriterRound, partition: PartitionId, last_vote: LastVote) {
        let vote = self.position.logs.remove(&partition).and_then(|log| log.vote);
        self.position.applied.remove(&partition);
        self.purges.remove(&partition);
        round.touched.remove(&partition);
        for key in [key::log_ledger(partition), key::state_header(partition), key::probation(partition)] {
            self.undescribe(&mut round.batch, key);
        }
        match (last_vote, vote) {
            (LastVote::Goes, _) => self.undescribe(&mut round.batch, key::last_vote(partition)),
            (LastVote::Stays, Some(vote)) => {
                self.describe(&mut round.batch, key::last_vote(partition), LastVoteRow { vote }.sealed());
            }
            (LastVote::Stays, None) => {} // an earlier vote may be stored; it stays
        }
    }

    fn append(&mut self, round: &mut WriterRound, partition: PartitionId, entries: Vec<SealedEntry>) {
        let log = self.position.logs.entry(partition).or_default();
        if let Some(first) = entries.first() {
            round.appended.entry(partition).or_insert(first.id.index);
        }
        for entry in entries {
            for (piece, value) in (0..).zip(entry.sealed.chunks(VALUE_MAX_BYTES)) {
                let key = key::log(partition, entry.id.index, piece);
                log.digest.add(&key, value);
                round.batch.share((key.into(), Some(value.into())));
            }
            log.last = Some(entry.id);
        }
        round.touched.insert(partition);
    }

    fn truncate(
        &mut self,
        round: &mut WriterRound,
        partition: PartitionId,
        after: Option<StoredLogId>,
    ) -> io::Result<()> {
        let log = self.position.logs.entry(partition).or_default();
        let first = after.map_or(0, |id| id.index + 1);
        for row in self.disk.scan(&key::log(partition, first, 0), &key::log(partition, u64::MAX, u16::MAX)) {
            let (key, value) = row?;
            log.digest.take(&key, &value);
            round.batch.set(key.to_vec(), None);
        }
        // Truncating must not move the end of the log forward.
        log.last = log.last.min(after.max(log.purged));
        round.touched.insert(partition);
        Ok(())
    }

    /// Purges the entries up to `upto` from the log once the state is durable that far. Their rows are removed later,
    /// bit by bit.
    fn give_up(&mut self, round: &mut WriterRound, partition: PartitionId, upto: StoredLogId) {
        let target = self.purges.entry(partition).or_insert(upto);
        *target = (*target).max(upto);
        if self.may_purge(partition, upto) {
            let log = self.position.logs.entry(partition).or_default();
            log.purged = log.purged.max(Some(upto));
            log.last = log.last.max(log.purged);
            round.touched.insert(partition);
        }
    }

    /// Adds applied rows. A batch takes effect as a whole, so it needs only the last value of each row and header.
    fn states(&mut self, round: &mut WriterRound, steps: Vec<StateWork>) {
        let (mut rows, mut headers) = (BTreeMap::new(), BTreeMap::new());
        for work in steps {
            rows.extend(work.rows);
            if let Some(applied) = work.header.applied {
                self.position.applied.insert(work.partition, applied);
            }
            headers.insert(work.partition, work.header);
            round.room.extend(work.room);
            round.done.push(work.done);
        }
        rows.into_iter().for_each(|row| round.batch.share(row));
        for (partition, header) in headers {
            self.describe(&mut round.batch, key::state_header(partition), header.sealed());
        }
    }

    fn bulk(&mut self, round: &mut WriterRound, work: Option<BulkWork>) -> io::Result<()> {
        match work {
            Some(BulkWork::Rows(rows, done)) => {
                for (key, value) in rows {
                    round.batch.set(key, value);
                }
                round.done.push(done);
                return Ok(());
            }
            Some(BulkWork::Sweep(from, to, done)) => self.sweeps.push_back((from, to, done)),
            None => {}
        }
        let next = self.purges.iter().find(|(p, upto)| self.may_purge(**p, **upto)).map(|(p, upto)| (*p, *upto));
        match next {
            Some((partition, upto)) => self.purge(round, partition, upto),
            None => self.sweep(round),
        }
    }

    /// Removes as many rows as one batch may, and continues in the next batch.
    fn purge(&mut self, round: &mut WriterRound, partition: PartitionId, upto: StoredLogId) -> io::Result<()> {
        let log = self.position.logs.entry(partition).or_default();
        log.purged = log.purged.max(Some(upto));
        log.last = log.last.max(log.purged);
        let (from, to) = (key::log(partition, log.first, 0), key::log(partition, upto.index + 1, 0));
        let mut digest = log.digest;
        let next = remove(&*self.disk, &mut round.batch, &from, &to, |key, value| digest.take(key, value))?;
        log.digest = digest;
        match next.as_deref().and_then(key::log_index) {
            Some(index) => log.first = index,
            None => match round.appended.get(&partition).filter(|first| **first <= upto.index) {
                // Entries that this batch appends are not on disk yet. The next batch removes them.
                Some(first) => log.first = *first,
                None => {
                    log.first = upto.index + 1;
                    self.purges.remove(&partition);
                }
            },
        }
        round.touched.insert(partition);
        Ok(())
    }

    fn sweep(&mut self, round: &mut WriterRound) -> io::Result<()> {
        if let Some((from, to, done)) = self.sweeps.pop_front() {
            match remove(&*self.disk, &mut round.batch, &from, &to, |_, _| {})? {
                Some(next) => self.sweeps.push_front((next, to, done)),
                None => round.done.push(done),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "rounds_tests.rs"]
mod tests;
