//! Where the work of one writer waits. The writer may be a thread or a task.

use super::work::BulkWork;
use crate::base::limits::BULK_RETRY_MS;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{collections::VecDeque, time::Duration};
use tokio::{sync::Notify, time::Instant};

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

impl BulkTurn {
    pub(super) fn new(is_admitted: bool, is_unfinished: bool) -> Self {
        match (is_admitted, is_unfinished) {
            (false, _) => Self::Deferred,
            (true, true) => Self::Unfinished,
            (true, false) => Self::Admitted,
        }
    }
}

/// A writer's work, apart from bulk work.
pub(super) trait Backlog: Default {
    /// How long the next batch can wait; `None` if there is no work.
    fn due_in(&self) -> Option<Duration>;
    /// Splits off the work of one batch.
    fn take(&mut self) -> Self;
}

/// The work that one batch takes.
#[derive(Default)]
pub(super) struct BatchWork<B> {
    pub work: B,
    /// One piece of bulk work.
    pub bulk: Option<BulkWork>,
    /// Whether the writer's unfinished bulk work must wait too.
    pub defers_bulk: bool,
}

#[derive(Default)]
struct Waiting<B> {
    backlog: B,
    bulk: VecDeque<BulkWork>,
    is_closing: bool,
    is_dead: bool,
}

impl<B: Backlog> Waiting<B> {
    /// How long the next batch can wait; `None` if indefinitely. The writer has waited `since` then.
    fn due_in(&self, bulk: BulkTurn, since: Instant) -> Option<Duration> {
        let for_bulk = match bulk {
            _ if self.is_closing => Some(Duration::ZERO),
            BulkTurn::Admitted if self.bulk.is_empty() => None,
            BulkTurn::Admitted | BulkTurn::Unfinished => Some(Duration::ZERO),
            BulkTurn::Deferred => Some(Duration::from_millis(BULK_RETRY_MS).saturating_sub(since.elapsed())),
        };
        self.backlog.due_in().into_iter().chain(for_bulk).min()
    }

    fn take(&mut self, bulk: BulkTurn) -> Option<BatchWork<B>> {
        let due_in = self.backlog.due_in();
        if self.is_closing && due_in.is_none() && self.bulk.is_empty() {
            return None;
        }
        let defers_bulk = bulk == BulkTurn::Deferred && !self.is_closing;
        Some(BatchWork {
            work: if defers_bulk && due_in != Some(Duration::ZERO) { B::default() } else { self.backlog.take() },
            bulk: if defers_bulk { None } else { self.bulk.pop_front() },
            defers_bulk,
        })
    }
}

/// The queue of one writer.
#[derive(Default)]
pub(super) struct Inbox<B> {
    waiting: Mutex<Waiting<B>>,
    wake: Condvar,
    wake_task: Notify,
}

impl<B: Backlog> Inbox<B> {
    /// `change` returns whether the next batch may be due earlier. Otherwise the writer is not woken, which saves a context switch.
    fn change(&self, change: impl FnOnce(&mut Waiting<B>) -> bool) {
        let mut waiting = self.waiting.lock();
        if !waiting.is_dead && change(&mut waiting) {
            drop(waiting);
            self.wake.notify_one();
            self.wake_task.notify_one();
        }
    }

    /// Changes the backlog.
    pub(super) fn put(&self, put: impl FnOnce(&mut B)) {
        self.change(|Waiting { backlog, .. }| {
            let is_due = |backlog: &B| backlog.due_in().map(|left| left.is_zero());
            let before = is_due(backlog);
            put(backlog);
            is_due(backlog) != before
        });
    }

    pub(super) fn put_bulk(&self, work: BulkWork) {
        self.change(|waiting| {
            waiting.bulk.push_back(work);
            true
        });
    }

    /// Lets the writer finish the queued work and end.
    pub(super) fn close(&self) {
        self.change(|waiting| !std::mem::replace(&mut waiting.is_closing, true));
    }

    /// Drops all work, present and future, and ends the writer.
    pub(super) fn kill(&self) {
        self.change(|waiting| {
            *waiting = Waiting { is_dead: true, is_closing: true, ..Waiting::default() };
            true
        });
    }

    /// Waits until a batch is due and `not_before` has passed, and takes its work; `None` once the queue is closed and empty. Blocks.
    pub(super) fn take(&self, bulk: BulkTurn, not_before: std::time::Instant) -> Option<BatchWork<B>> {
        let (mut waiting, since) = (self.waiting.lock(), Instant::now());
        loop {
            match waiting.due_in(bulk, since) {
                Some(Duration::ZERO) => break,
                Some(left) => drop(self.wake.wait_for(&mut waiting, left)),
                None => self.wake.wait(&mut waiting),
            }
        }
        let early = not_before.saturating_duration_since(std::time::Instant::now());
        if !early.is_zero() {
            // Without the lock, because more work comes meanwhile.
            MutexGuard::unlocked(&mut waiting, || std::thread::sleep(early));
        }
        waiting.take(bulk)
    }

    /// Like [`take`](Self::take), for a writer that is a task of the async runtime.
    pub(super) async fn next(&self, bulk: BulkTurn) -> Option<BatchWork<B>> {
        let since = Instant::now();
        loop {
            let due_in = self.waiting.lock().due_in(bulk, since);
            match due_in {
                Some(Duration::ZERO) => return self.waiting.lock().take(bulk),
                Some(left) => drop(tokio::time::timeout(left, self.wake_task.notified()).await),
                None => self.wake_task.notified().await,
            }
        }
    }
}
