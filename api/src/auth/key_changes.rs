//! Notifies open connections when the signing keys are replaced, because a connection outlives the check of its token.
//!
//! A poll costs one atomic load. A connection registers its waker once and is woken only by a change, so idle connections cost
//! nothing. No change is missed between two polls, nor before the first one.

use std::{
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};
use tokio::sync::{Notify, futures::OwnedNotified};

/// Counts how often a node's keys were replaced.
#[derive(Debug, Default)]
pub(crate) struct KeyChanges {
    count: AtomicU64,
    notifier: Arc<Notify>,
}

impl KeyChanges {
    /// Reports a change and wakes all listeners.
    pub(crate) fn notify(&self) {
        self.count.fetch_add(1, Ordering::AcqRel);
        self.notifier.notify_waiters();
    }

    /// Creates a listener. Its first poll is ready at once, because the keys may have changed since the connection's token was
    /// checked.
    pub(crate) fn subscribe(self: &Arc<Self>) -> KeyChangeListener {
        KeyChangeListener { changes: self.clone(), seen: None, waiting: None }
    }
}

/// The listener of one connection.
#[derive(Debug)]
pub(crate) struct KeyChangeListener {
    changes: Arc<KeyChanges>,
    seen: Option<u64>,
    /// Holds the waker of the connection's task. The waker stays valid for the life of the task.
    waiting: Option<Pin<Box<OwnedNotified>>>,
}

impl KeyChangeListener {
    /// Ready once after one or more changes.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.waiting.is_none() {
            let mut waiting = Box::pin(self.changes.notifier.clone().notified_owned());
            // The waker is registered before the count is read, so that a later change wakes the task.
            if waiting.as_mut().poll(cx).is_pending() {
                self.waiting = Some(waiting);
            }
        }
        let count = self.changes.count.load(Ordering::Acquire);
        if self.seen == Some(count) {
            return Poll::Pending;
        }
        self.seen = Some(count);
        self.waiting = None;
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    #[tokio::test]
    async fn every_listener_is_woken_by_a_change_and_by_nothing_else() {
        let changes = Arc::new(KeyChanges::default());
        let mut listener = changes.subscribe();
        let waiting = tokio::spawn(async move {
            poll_fn(|cx| listener.poll(cx)).await;
            poll_fn(|cx| listener.poll(cx)).await;
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        changes.notify();
        waiting.await.unwrap();
    }

    #[tokio::test]
    async fn a_change_before_the_first_poll_is_not_missed() {
        let changes = Arc::new(KeyChanges::default());
        let mut listener = changes.subscribe();
        changes.notify();
        poll_fn(|cx| listener.poll(cx)).await;
        assert!(futures::poll!(poll_fn(|cx| listener.poll(cx))).is_pending());
        changes.notify();
        assert!(futures::poll!(poll_fn(|cx| listener.poll(cx))).is_ready());
    }
}
