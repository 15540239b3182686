//! Passes work to the two writers, and decides what each batch takes.
//!
//! Work on one group's log keeps its order, but votes may overtake the work of other groups. Applied rows gather for a checkpoint.

use super::{
    erasure::pending::PendingErasure,
    inbox::{Backlog, Inbox},
    key,
    work::{BulkWork, Done, LastVote, LogWork, StateWork},
};
use crate::{
    base::{
        group_ids::PLACEMENT,
        limits::{BATCH_APPEND_MAX_BYTES, STATE_CHECKPOINT_BYTES, STATE_CHECKPOINT_MS},
    },
    protocol::wire::StoredLogId,
};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// The queues of both writers.
#[derive(Default)]
pub(crate) struct WorkQueue {
    pub(super) logs: Inbox<LogBacklog>,
    pub(super) states: Inbox<StateBacklog>,
    died: watch::Sender<bool>,
    pending_erasure: PendingErasure,
}

impl WorkQueue {
    /// Adds work on a log.
    pub(crate) fn log(&self, work: LogWork) {
        self.logs.put(|backlog| backlog.log.push_back(work));
    }

    /// Queues the removal of a replica that is no longer used. Changes of its state that still wait are not written.
    pub(crate) fn drop_replica(&self, partition: PartitionId, vote: LastVote, done: Done) {
        self.logs.put(|backlog| {
            backlog.committed.remove(&partition);
        });
        self.states.put(|backlog| {
            backlog.steps.retain(|work| work.partition != partition);
            backlog.bytes = backlog.steps.iter().map(|work| work.bytes).sum();
            backlog.drops.push(LogWork::DropReplica(partition, vote, done));
        });
    }

    /// Adds applied rows. Those of the placement do not gather: they are rare, and a start needs them to find its peers.
    pub(crate) fn state(&self, work: StateWork) {
        self.states.put(|backlog| {
            backlog.bytes += work.bytes;
            backlog.is_wanted |= work.partition == PLACEMENT;
            backlog.since.get_or_insert_with(Instant::now);
            backlog.steps.push_back(work);
        });
    }

    /// Has the files erased later, because rows with deleted data are being removed.
    pub(crate) fn require_erasure(&self) {
        self.pending_erasure.add(|row| self.log(row));
    }

    pub(crate) fn pending_erasure(&self) -> &PendingErasure {
        &self.pending_erasure
    }

    /// Requests a checkpoint of the applied rows now.
    pub(crate) fn flush_state(&self) {
        self.states.put(|backlog| backlog.is_wanted = !backlog.steps.is_empty());
    }

    /// Adds bulk work.
    pub(crate) fn bulk(&self, work: BulkWork) {
        match &work {
            BulkWork::DeleteRange(from, ..) if from.starts_with(key::LOGS) => self.logs.put_bulk(work),
            _ => self.states.put_bulk(work),
        }
    }

    /// Records the last committed entry. It is written with the next checkpoint at the latest, and starts no batch.
    pub(crate) fn committed(&self, partition: PartitionId, committed: StoredLogId) {
        self.logs.put(|backlog| {
            backlog.committed.insert(partition, committed);
        });
    }

    /// Drops all work, present and future, because a writer has failed. Returns whether this is the first failure.
    pub(super) fn kill(&self) -> bool {
        let was_dead = self.died.send_replace(true);
        self.logs.kill();
        self.states.kill();
        !was_dead
    }

    /// Whether a writer has failed.
    pub(crate) fn is_dead(&self) -> bool {
        *self.died.borrow()
    }

    /// Returns when a writer has failed. For callers that wait for its work.
    pub(crate) async fn died(&self) {
        // The sender lives as long as this queue, so waiting cannot fail.
        let _ = self.died.subscribe().wait_for(|died| *died).await;
    }
}

/// Work for the log store.
#[derive(Default)]
pub(super) struct LogBacklog {
    pub log: VecDeque<LogWork>,
    /// The last committed entries.
    pub committed: BTreeMap<PartitionId, StoredLogId>,
}

impl Backlog for LogBacklog {
    fn due_in(&self) -> Option<Duration> {
        (!self.log.is_empty()).then_some(Duration::ZERO)
    }

    fn take(&mut self) -> Self {
        let mut log = Vec::new();
        self.take_log(&mut log);
        // Clients wait for a batch of appends, so it stays small.
        let only_appends = log.iter().all(|work| matches!(work, LogWork::Append { .. }));
        Self {
            log: log.into(),
            committed: if only_appends { BTreeMap::new() } else { std::mem::take(&mut self.committed) },
        }
    }
}

impl LogBacklog {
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

/// Work for the state store.
#[derive(Default)]
pub(super) struct StateBacklog {
    pub steps: VecDeque<StateWork>,
    /// Removals of replicas. They pass through here, so that no running checkpoint records a replica after its removal.
    pub drops: Vec<LogWork>,
    bytes: usize,
    since: Option<Instant>,
    is_wanted: bool,
}

impl Backlog for StateBacklog {
    fn due_in(&self) -> Option<Duration> {
        if self.is_wanted || !self.drops.is_empty() || self.bytes >= STATE_CHECKPOINT_BYTES {
            return Some(Duration::ZERO);
        }
        self.since.map(|since| Duration::from_millis(STATE_CHECKPOINT_MS).saturating_sub(since.elapsed()))
    }

    fn take(&mut self) -> Self {
        let mut taken = Self { drops: std::mem::take(&mut self.drops), ..Self::default() };
        while taken.bytes < STATE_CHECKPOINT_BYTES
            && let Some(work) = self.steps.pop_front()
        {
            taken.bytes += work.bytes;
            taken.steps.push_back(work);
        }
        self.bytes -= taken.bytes;
        if self.steps.is_empty() {
            (self.since, self.is_wanted) = (None, false);
        }
        taken
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;
