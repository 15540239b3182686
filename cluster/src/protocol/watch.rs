//! A watch channel for openraft, with one list of waiting tasks.
//!
//! tokio's channel is made for many receivers: it has eight such lists, and each change locks all of them. A group changes about a dozen
//! channels for each entry, and most have one waiting receiver or none. That took 6 % of the CPU time of a durable change.

use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use parking_lot::{RwLock, RwLockReadGuard};
use std::sync::{
    Arc,
    atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst},
};
use tokio::{sync::Notify, task::coop::cooperative};

/// The kind of channel.
#[derive(Debug)]
pub struct SmallWatch;

struct Channel<T> {
    value: RwLock<T>,
    /// Counts the changes. It rises only while the value is locked for writing, so a reader of the value sees the matching count.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    changed: Notify,
}

/// Changes the value.
pub struct Sender<T>(Arc<Channel<T>>);

/// Reads the value, and waits for its changes.
pub struct Receiver<T> {
    channel: Arc<Channel<T>>,
    seen: u64,
}

impl Watch for SmallWatch {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: Send + Sync>(first: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender(Arc::new(Channel {
            value: RwLock::new(first),
            version: AtomicU64::new(0),
            senders: AtomicUsize::new(1),
            receivers: AtomicUsize::new(0),
            changed: Notify::new(),
        }));
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: Send + Sync> WatchSender<SmallWatch, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        // The old value is dropped after the lock is released.
        self.send_if_modified(|held| {
            std::mem::swap(held, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write();
        if !modify(&mut value) {
            return false;
        }
        self.0.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.changed.notify_waiters();
        true
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver::new(&self.0, self.0.version.load(SeqCst))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, SeqCst);
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.changed.notify_waiters();
        }
    }
}

impl<T> Receiver<T> {
    fn new(channel: &Arc<Channel<T>>, seen: u64) -> Self {
        channel.receivers.fetch_add(1, SeqCst);
        Self { channel: Arc::clone(channel), seen }
    }

    async fn next_change(&mut self) -> Result<(), RecvError> {
        loop {
            // In this order, no change is missed: neither one after the check, nor the last one before the end.
            let notified = self.channel.changed.notified();
            let has_ended = self.channel.senders.load(SeqCst) == 0;
            let version = self.channel.version.load(SeqCst);
            if std::mem::replace(&mut self.seen, version) != version {
                return Ok(());
            }
            if has_ended {
                return Err(RecvError(()));
            }
            notified.await;
        }
    }
}

impl<T: Send + Sync> WatchReceiver<SmallWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        // A task that always finds a change must still let others have their turn, as with tokio's channel.
        cooperative(self.next_change()).await
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.channel.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.channel.value.read();
        self.seen = self.channel.version.load(SeqCst);
        value
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self::new(&self.channel, self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.channel.receivers.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::runtime::GroupRuntime;
    use std::time::Duration;
    use tokio::time::timeout;

    const DEADLINE: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn it_passes_the_tests_of_openraft() {
        type Suite = openraft::testing::runtime::Suite<GroupRuntime>;
        let all = async {
            Suite::test_watch_init_value().await;
            Suite::test_watch_overwrite_init_value().await;
            Suite::test_watch_send_error_no_receiver().await;
            Suite::test_watch_send_if_modified().await;
            Suite::test_watch_wait_until_ge().await;
            Suite::test_watch_wait_until().await;
            Suite::test_watch_changed_marks_as_seen().await;
            Suite::test_watch_borrow_and_update_marks_seen().await;
            Suite::test_watch_changed_returns_immediately_when_unseen().await;
            Suite::test_watch_multiple_borrow_then_changed().await;
            Suite::test_watch_wait_loop_pattern().await;
            Suite::test_watch_multiple_receivers().await;
            Suite::test_watch_subscribe().await;
            Suite::test_watch_send_if_different().await;
            Suite::test_watch_send_if_greater().await;
        };
        timeout(DEADLINE, all).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_receiver_is_notified_when_the_last_sender_is_dropped() {
        let (first, mut receiver) = SmallWatch::channel(0);
        let second = first.clone();
        let waiting = tokio::spawn(async move { receiver.changed().await.is_err() });
        drop(first);
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished(), "one sender is left");
        drop(second);
        assert!(timeout(DEADLINE, waiting).await.unwrap().unwrap());
    }

    #[tokio::test]
    async fn the_last_change_is_delivered_before_the_channel_closes() {
        let (sender, mut receiver) = SmallWatch::channel(0);
        sender.send(1).unwrap();
        drop(sender);
        assert!(receiver.changed().await.is_ok());
        assert!(receiver.changed().await.is_err());
    }

    /// Each side waits for the other, so one lost wake-up stops both.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_change_is_missed_between_threads() {
        let ((request, mut asked), (response, mut answered)) = (SmallWatch::channel(0), SmallWatch::channel(0));
        tokio::spawn(async move {
            while asked.changed().await.is_ok() {
                response.send(*asked.borrow_watched()).unwrap();
            }
        });
        for n in 1..=10_000 {
            request.send(n).unwrap();
            assert_eq!(timeout(DEADLINE, answered.wait_until_ge(&n)).await.unwrap().unwrap(), n);
        }
    }
}
