//! The messages that wait to be sent on a lane: a bounded queue that the lane's connection empties.
//!
//! Messages that are ready at once leave in one batch. A full queue or a closed lane rejects new messages. They leave in order, except that
//! bulk messages go last. Those that nobody awaits anymore are not sent.

use super::{
    frame::LaneMessage,
    limits::{BATCH_MAX_BYTES, MESSAGE_MAX_BYTES, QUEUE_MAX_BYTES},
};
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc, task::Waker};
use tokio::time::Instant;

/// Why a message was not queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushError {
    Full,
    Closed,
    /// It is longer than the longest allowed message.
    TooLong,
}

/// Which messages leave first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Everything but large appends.
    Normal,
    /// Leaves when nothing else waits.
    Bulk,
}

/// The position of a queued message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(Priority, u64);

#[derive(Debug, Default)]
struct Queue {
    /// Each with the time at which it expires, if any.
    messages: BTreeMap<Ticket, (LaneMessage, Option<Instant>)>,
    max_messages: usize,
    tickets: u64,
    bytes: usize,
    closed: bool,
    abort_reason: Option<&'static str>,
    waker: Option<Waker>,
}

impl Queue {
    fn push(
        &mut self,
        message: LaneMessage,
        priority: Priority,
        expires: Option<Instant>,
    ) -> Result<Ticket, PushError> {
        if message.body.len() > MESSAGE_MAX_BYTES {
            return Err(PushError::TooLong);
        }
        if self.closed {
            return Err(PushError::Closed);
        }
        if self.messages.len() >= self.max_messages || self.bytes + message.len() > QUEUE_MAX_BYTES {
            return Err(PushError::Full);
        }
        self.bytes += message.len();
        self.tickets += 1;
        let ticket = Ticket(priority, self.tickets);
        self.messages.insert(ticket, (message, expires));
        Ok(ticket)
    }
}

/// The queue of a lane.
#[derive(Debug)]
pub(crate) struct LaneOutbox(Mutex<Queue>);

impl LaneOutbox {
    #[must_use]
    pub(crate) fn new(max_messages: usize) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Queue { max_messages, ..Queue::default() })))
    }

    /// Queues a message, and wakes the connection's task.
    pub(crate) fn push(&self, message: LaneMessage, priority: Priority) -> Result<Ticket, PushError> {
        self.change(|queue| queue.push(message, priority, None))
    }

    /// Queues a message from the connection's own task, which needs no wake-up. The message is dropped if it still waits at `expires`.
    pub(crate) fn push_local(&self, message: LaneMessage, expires: Option<Instant>) -> Result<(), PushError> {
        self.0.lock().push(message, Priority::Normal, expires).map(drop)
    }

    /// Drops a message unless it has left.
    pub(crate) fn cancel(&self, ticket: Ticket) {
        let mut queue = self.0.lock();
        if let Some((message, _)) = queue.messages.remove(&ticket) {
            queue.bytes -= message.len();
        }
    }

    /// Accepts no more messages. Those that wait are still sent.
    pub(crate) fn finish(&self) {
        self.change(|queue| queue.closed = true);
    }

    /// Accepts no more messages, and drops those that wait.
    pub(crate) fn abort(&self) {
        self.abort_because("closed locally");
    }

    /// Like [`abort`](Self::abort), with a reason for the log. The first reason counts.
    pub(crate) fn abort_because(&self, reason: &'static str) {
        self.change(|queue| {
            queue.abort_reason.get_or_insert(reason);
            queue.closed = true;
            queue.messages.clear();
            queue.bytes = 0;
        });
    }

    /// Wakes `waker` at the next change. Fails with the reason if the lane was aborted.
    pub(crate) fn register(&self, waker: &Waker) -> Result<(), &'static str> {
        let mut queue = self.0.lock();
        queue.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        queue.abort_reason.map_or(Ok(()), Err)
    }

    /// Takes the messages for one write, which may be none. Returns `None` once the queue is closed and empty.
    pub(crate) fn take_batch(&self) -> Option<Vec<LaneMessage>> {
        let queue = &mut *self.0.lock();
        let (mut batch, mut bytes) = (Vec::with_capacity(queue.messages.len().min(64)), 0);
        while let Some(first) = queue.messages.first_entry() {
            // The receiver decrypts whole TLS records, so a heartbeat must not share one with bulk data.
            if bytes > 0 && (first.key().0 == Priority::Bulk || bytes + first.get().0.len() > BATCH_MAX_BYTES) {
                break;
            }
            let (message, expires) = first.remove();
            queue.bytes -= message.len();
            if expires.is_none_or(|at| at > Instant::now()) {
                bytes += message.len();
                batch.push(message);
            }
        }
        (!batch.is_empty() || !queue.closed).then_some(batch)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Queue) -> T) -> T {
        let mut queue = self.0.lock();
        let changed = change(&mut queue);
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::frame::FrameKind;

    fn message(id: u64, bytes: usize) -> LaneMessage {
        LaneMessage::new(FrameKind::Request, id, vec![0; bytes])
    }

    fn next_ids(outbox: &LaneOutbox) -> Option<Vec<u64>> {
        outbox.take_batch().map(|batch| batch.iter().map(|message| message.id).collect())
    }

    #[test]
    fn ready_messages_are_sent_in_one_batch_up_to_its_size_limit() {
        let outbox = LaneOutbox::new(100);
        for (id, bytes) in (1..).zip([10, 10, BATCH_MAX_BYTES - 70, 10, BATCH_MAX_BYTES * 2, 1]) {
            outbox.push(message(id, bytes), Priority::Normal).unwrap();
        }
        for expected in [vec![1, 2, 3], vec![4], vec![5], vec![6], vec![]] {
            assert_eq!(next_ids(&outbox), Some(expected));
        }
    }

    #[test]
    fn a_full_queue_rejects_messages_until_it_is_read() {
        let outbox = LaneOutbox::new(2);
        let pushed = [1, 2, 3].map(|id| outbox.push_local(message(id, 1), None));
        assert_eq!(pushed, [Ok(()), Ok(()), Err(PushError::Full)]);
        assert_eq!(next_ids(&outbox), Some(vec![1, 2]));
        outbox.push_local(message(4, 1), None).unwrap();
        let outbox = LaneOutbox::new(100);
        let fitting = (0..100).take_while(|id| outbox.push_local(message(*id, MESSAGE_MAX_BYTES), None).is_ok());
        assert_eq!(fitting.count(), QUEUE_MAX_BYTES / MESSAGE_MAX_BYTES);
        assert_eq!(outbox.push_local(message(1, MESSAGE_MAX_BYTES + 1), None), Err(PushError::TooLong));
    }

    #[test]
    fn a_finished_queue_is_drained_and_an_aborted_one_is_not() {
        let [finished, aborted] = [(); 2].map(|()| LaneOutbox::new(10));
        for outbox in [&finished, &aborted] {
            outbox.push_local(message(1, 1), None).unwrap();
        }
        finished.finish();
        assert_eq!(finished.push_local(message(2, 1), None), Err(PushError::Closed));
        assert_eq!([(); 2].map(|()| next_ids(&finished)), [Some(vec![1]), None]);
        aborted.abort_because("a reason");
        assert_eq!((next_ids(&aborted), aborted.register(Waker::noop())), (None, Err("a reason")));
    }

    #[test]
    fn bulk_messages_are_sent_last_and_canceled_or_expired_ones_never() {
        let outbox = LaneOutbox::new(10);
        outbox.push(message(1, 1), Priority::Bulk).unwrap();
        outbox.cancel(outbox.push(message(2, 1), Priority::Normal).unwrap());
        outbox.push_local(message(3, 1), Some(Instant::now())).unwrap();
        outbox.push_local(message(4, 1), None).unwrap();
        for expected in [4, 1] {
            assert_eq!(next_ids(&outbox), Some(vec![expected]));
        }
        assert_eq!(outbox.0.lock().bytes, 0);
    }
}
