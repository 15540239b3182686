//! The work for the writer, and the queue in which it waits.
//!
//! Work on one group's log keeps its order, but votes may overtake the work of other groups. Each batch takes a limited amount. Applied
//! rows gather, and go with a batch that is written anyway. They wait at most [`LAZY_MAX_MS`].

use crate::{
    limits::{
        BATCH_APPEND_MAX_BYTES, BATCH_STATE_MAX_BYTES, BULK_RETRY_MS, LAZY_GATHER_BYTES, LAZY_GATHER_MS,
        LAZY_MAX_BYTES, LAZY_MAX_MS,
    },
    raft::wire::{StoredLogId, StoredVote},
    store::{disk::ChangedRow, metadata::StateHeader},
};
use parking_lot::{Condvar, Mutex, MutexGuard};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, oneshot},
    time::Instant,
};

/// Called once the work is durable. Dropped without a call if the writer ends before.
pub(crate) type Done = Box<dyn FnOnce() + Send>;

/// A [`Done`], and a receiver that waits for it.
pub(crate) fn completion() -> (Done, oneshot::Receiver<()>) {
    let (done, wait) = oneshot::channel();
    // It does not matter if the receiver was dropped.
    let done = move || {
        let _ = done.send(());
    };
    (Box::new(done), wait)
}

/// A row to set, or to remove if there is no value.
pub(crate) type Change = (Vec<u8>, Option<Vec<u8>>);

/// A log entry in its stored form.
#[derive(Debug, Clone)]
pub(crate) struct SealedEntry {
    /// Its term and index.
    pub id: StoredLogId,
    /// Its envelope.
    pub sealed: Vec<u8>,
}

/// What happens to the last vote of a replica that is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastVote {
    /// It stays for the next replica of the partition: this node must not vote again for a leader that it has
    /// abandoned.
    Keep,
    /// It is removed: no other node is left that could rely on it.
    Discard,
}

/// Work on a group's log, or on metadata rows.
pub(crate) enum LogWork {
    /// Store a vote.
    Vote(PartitionId, StoredVote, Done),
    /// Append entries.
    Append {
        /// The partition of the log.
        partition: PartitionId,
        /// The entries.
        entries: Vec<SealedEntry>,
        /// The reserved room in the queue.
        permit: Option<OwnedSemaphorePermit>,
        /// Called when the entries are durable.
        done: Done,
    },
    /// Remove the entries after this one, or all.
    Truncate(PartitionId, Option<StoredLogId>, Done),
    /// Purge the entries up to this one, once the state is durable that far. This keeps its order with appends: after a
    /// snapshot was installed, there is a gap before the next entry, which is only valid because of the purge. The rows
    /// are removed later, as bulk work.
    Purge(PartitionId, StoredLogId),
    /// Drop a replica. No replica owns its rows afterwards; the caller removes them.
    DropReplica(PartitionId, LastVote, Done),
    /// Mark a replica as being on probation, or remove the mark. This keeps its order with appends, so that no entry is
    /// on disk without the mark.
    Probation(PartitionId, bool, Done),
    /// Set a metadata row.
    PutMetadata(Vec<u8>, Vec<u8>, Done),
}

impl LogWork {
    fn partition(&self) -> Option<PartitionId> {
        match self {
            Self::Vote(p, ..)
            | Self::Append { partition: p, .. }
            | Self::Truncate(p, ..)
            | Self::Purge(p, _)
            | Self::DropReplica(p, ..)
            | Self::Probation(p, ..) => Some(*p),
            Self::PutMetadata(..) => None,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(|e| e.sealed.len()).sum(),
            _ => 0,
        }
    }
}

/// The rows that an entry changed, and the new header. They take effect on disk together.
pub(crate) struct StateWork {
    /// The partition of the state.
    pub partition: PartitionId,
    /// The rows.
    pub rows: Vec<ChangedRow>,
    /// The header. Only the last one of a batch is encoded.
    pub header: StateHeader,
    /// The size of the rows.
    pub bytes: usize,
    /// The reserved room in the overlay.
    pub permit: Option<OwnedSemaphorePermit>,
    /// Called when the rows are durable.
    pub done: Done,
}

/// Work that is not urgent.
pub(crate) enum BulkWork {
    /// Write rows of a snapshot that is being installed. One chunk has at most half of a batch's bulk work.
    Rows(Vec<Change>, Done),
    /// Remove all rows of `from..to`.
    DeleteRange(Vec<u8>, Vec<u8>, Done),
}

/// What the next batch does about bulk work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BulkTurn {
    /// It takes queued bulk work, if there is any.
    Admitted,
    /// The writer has bulk work to continue, so the batch is due even if the queue is empty.
    Unfinished,
    /// It takes none, because the disk is behind. The batch is due after [`BULK_RETRY_MS`] at the latest, so that the writer checks again.
    Deferred,
}

/// The work that one batch takes.
#[derive(Default)]
pub(crate) struct BatchWork {
    /// Work on logs.
    pub log: Vec<LogWork>,
    /// The last committed entries.
    pub committed: BTreeMap<PartitionId, StoredLogId>,
    /// Work on states.
    pub state: Vec<StateWork>,
    /// One piece of bulk work.
    pub bulk: Option<BulkWork>,
    /// Whether the writer's unfinished bulk work must wait too.
    pub defers_bulk: bool,
}

impl BatchWork {
    /// Whether there is nothing to do but to check again whether bulk work is admitted.
    pub(crate) fn is_deferral(&self) -> bool {
        self.defers_bulk && self.log.is_empty() && self.committed.is_empty() && self.state.is_empty()
    }
}

#[derive(Default)]
struct WaitingWork {
    log: VecDeque<LogWork>,
    committed: BTreeMap<PartitionId, StoredLogId>,
    state: VecDeque<StateWork>,
    state_bytes: usize,
    state_since: Option<Instant>,
    state_wanted: bool,
    bulk: VecDeque<BulkWork>,
    closing: bool,
    dead: bool,
}

/// The queue of work for the writer.
#[derive(Default)]
pub(crate) struct WorkQueue {
    waiting: Mutex<WaitingWork>,
    wake: Condvar,
    wake_task: Notify,
    died: tokio::sync::watch::Sender<bool>,
}

impl WorkQueue {
    fn put(&self, put: impl FnOnce(&mut WaitingWork)) {
        let mut waiting = self.waiting.lock();
        if !waiting.dead {
            let had_state = waiting.state_since.is_some();
            put(&mut waiting);
            // Further applied rows do not change when the next batch is due. A wake-up for each would cost a context switch.
            if waiting.is_urgent() || !waiting.bulk.is_empty() || !had_state {
                drop(waiting);
                self.wake.notify_one();
                self.wake_task.notify_one();
            }
        }
    }

    /// Adds work on a log.
    pub(crate) fn log(&self, work: LogWork) {
        self.put(|w| w.log.push_back(work));
    }

    /// Queues the removal of a replica that is no longer used. Changes of its state that still wait are not written.
    pub(crate) fn drop_replica(&self, partition: PartitionId, vote: LastVote, done: Done) {
        self.put(|w| {
            w.committed.remove(&partition);
            w.state.retain(|work| work.partition != partition);
            w.state_bytes = w.state.iter().map(|work| work.bytes).sum();
            if w.state.is_empty() {
                (w.state_since, w.state_wanted) = (None, false);
            }
            w.log.push_back(LogWork::DropReplica(partition, vote, done));
        });
    }

    /// Adds applied rows.
    pub(crate) fn state(&self, work: StateWork) {
        self.put(|w| {
            w.state_bytes += work.bytes;
            w.state_since.get_or_insert_with(Instant::now);
            w.state.push_back(work);
        });
    }

    /// Signals the writer to write the applied rows now.
    pub(crate) fn flush_state(&self) {
        self.put(|w| w.state_wanted = !w.state.is_empty());
    }

    /// Adds bulk work.
    pub(crate) fn bulk(&self, work: BulkWork) {
        self.put(|w| w.bulk.push_back(work));
    }

    /// Records the last committed entry. It is written with the next applied rows at the latest, and starts no batch.
    pub(crate) fn committed(&self, partition: PartitionId, committed: StoredLogId) {
        self.waiting.lock().committed.insert(partition, committed);
    }

    /// Lets the writer finish the queued work and end.
    pub(crate) fn close(&self) {
        self.put(|w| w.closing = true);
    }

    /// Drops all work, present and future, because the writer has failed.
    pub(crate) fn kill(&self) {
        let mut waiting = self.waiting.lock();
        *waiting = WaitingWork { dead: true, ..WaitingWork::default() };
        self.died.send_replace(true);
    }

    /// Whether the writer has failed.
    #[must_use]
    pub(crate) fn is_dead(&self) -> bool {
        self.waiting.lock().dead
    }

    /// Returns when the writer has failed. For callers that wait for its work.
    pub(crate) async fn died(&self) {
        // The sender lives as long as this queue, so waiting cannot fail.
        let _ = self.died.subscribe().wait_for(|died| *died).await;
    }

    /// Waits until a batch is due and `not_before` has passed, and takes its work; `None` once the queue is closed and empty. Blocks.
    pub(crate) fn take(&self, bulk: BulkTurn, not_before: std::time::Instant) -> Option<BatchWork> {
        let (mut waiting, since) = (self.waiting.lock(), Instant::now());
        while let Some(wait_time) = waiting.wait_time(bulk, since) {
            match wait_time {
                Wait::For(left) => drop(self.wake.wait_for(&mut waiting, left)),
                Wait::Forever => self.wake.wait(&mut waiting),
            }
        }
        let early = not_before.saturating_duration_since(std::time::Instant::now());
        if !early.is_zero() {
            // Without the lock, because more work comes meanwhile.
            MutexGuard::unlocked(&mut waiting, || std::thread::sleep(early));
        }
        waiting.next(bulk)
    }

    /// Like [`take`](Self::take), for a writer that is a task of the async runtime.
    pub(crate) async fn next(&self, bulk: BulkTurn) -> Option<BatchWork> {
        let since = Instant::now();
        loop {
            let wait_time = {
                let mut waiting = self.waiting.lock();
                match waiting.wait_time(bulk, since) {
                    None => return waiting.next(bulk),
                    Some(wait_time) => wait_time,
                }
            };
            match wait_time {
                Wait::For(left) => drop(tokio::time::timeout(left, self.wake_task.notified()).await),
                Wait::Forever => self.wake_task.notified().await,
            }
        }
    }
}

/// How long to wait for more work before the next batch.
enum Wait {
    For(Duration),
    Forever,
}

impl WaitingWork {
    /// Whether some work other than bulk work must not wait.
    fn is_urgent(&self) -> bool {
        self.closing || self.state_wanted || !self.log.is_empty() || self.state_bytes >= LAZY_MAX_BYTES
    }

    /// Whether the next batch leaves the applied rows for a later one. Only a batch of appends does.
    fn is_gathering(&self) -> bool {
        let is_young = |since: Instant| since.elapsed() < Duration::from_millis(LAZY_GATHER_MS);
        let only_appends = !self.log.is_empty() && self.log.iter().all(|work| matches!(work, LogWork::Append { .. }));
        only_appends
            && !self.closing
            && !self.state_wanted
            && self.state_bytes < LAZY_GATHER_BYTES
            && self.state_since.is_some_and(is_young)
    }

    /// How long the next batch can wait; `None` when it is due. The writer has waited `since` then.
    fn wait_time(&self, bulk: BulkTurn, since: Instant) -> Option<Wait> {
        let left = |ms, since: Instant| Duration::from_millis(ms).saturating_sub(since.elapsed());
        let for_bulk = match bulk {
            BulkTurn::Admitted if self.bulk.is_empty() => None,
            BulkTurn::Admitted | BulkTurn::Unfinished => Some(Duration::ZERO),
            BulkTurn::Deferred => Some(left(BULK_RETRY_MS, since)),
        };
        let wait = self.state_since.map(|since| left(LAZY_MAX_MS, since)).into_iter().chain(for_bulk).min();
        let now = self.is_urgent() || wait.is_some_and(|left| left.is_zero());
        (!now).then(|| wait.map_or(Wait::Forever, Wait::For))
    }

    fn next(&mut self, bulk: BulkTurn) -> Option<BatchWork> {
        let empty = self.log.is_empty() && self.state.is_empty() && self.bulk.is_empty();
        (!(self.closing && empty)).then(|| self.take_batch(bulk == BulkTurn::Deferred && !self.closing))
    }

    fn take_batch(&mut self, defers_bulk: bool) -> BatchWork {
        let bulk = if defers_bulk { None } else { self.bulk.pop_front() };
        let mut taken = BatchWork { bulk, defers_bulk, ..BatchWork::default() };
        if !self.is_gathering() {
            taken.committed = std::mem::take(&mut self.committed);
            self.take_state(&mut taken.state);
        }
        self.take_log(&mut taken.log);
        taken
    }

    fn take_state(&mut self, taken: &mut Vec<StateWork>) {
        let mut bytes = 0;
        while bytes < BATCH_STATE_MAX_BYTES
            && let Some(work) = self.state.pop_front()
        {
            bytes += work.bytes;
            self.state_bytes -= work.bytes;
            taken.push(work);
        }
        if self.state.is_empty() {
            self.state_since = None;
            self.state_wanted = false;
        }
    }

    fn take_log(&mut self, taken: &mut Vec<LogWork>) {
        let mut bytes = 0;
        let mut appended = BTreeSet::new();
        while bytes < BATCH_APPEND_MAX_BYTES {
            // A truncation searches the disk for the entries to remove. If this batch appends to the same log, the truncation waits for the
            // next batch.
            match self.log.front() {
                Some(LogWork::Truncate(partition, ..)) if appended.contains(partition) => break,
                Some(LogWork::Append { partition, .. }) => {
                    appended.insert(*partition);
                }
                Some(_) => {}
                None => break,
            }
            if let Some(work) = self.log.pop_front() {
                bytes += work.bytes();
                taken.push(work);
            }
        }
        // Votes decide elections, so they overtake the work of other groups. They never overtake work of their own
        // group.
        let mut held = BTreeSet::new();
        let mut rest = VecDeque::with_capacity(self.log.len());
        for work in self.log.drain(..) {
            let free = work.partition().is_none_or(|p| !held.contains(&p));
            if free && matches!(work, LogWork::Vote(..)) {
                taken.push(work);
            } else {
                held.extend(work.partition());
                rest.push_back(work);
            }
        }
        self.log = rest;
    }
}

#[cfg(test)]
#[path = "work_tests.rs"]
mod tests;
