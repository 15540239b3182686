//! Collects the streams that have something to send, so that the gateway's task looks at no others.

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};
use tokio::time::Instant;

/// The woken streams of one gateway, each at most once.
#[derive(Default)]
pub(super) struct Wakeups {
    /// Each with the time of its wake-up.
    queue: Mutex<VecDeque<(Arc<StreamWaker>, Instant)>>,
    task: AtomicWaker,
}

struct StreamWaker {
    number: i64,
    is_queued: AtomicBool,
    wakeups: std::sync::Weak<Wakeups>,
}

impl Wakeups {
    pub(super) fn waker(self: &Arc<Self>, number: i64) -> Waker {
        Arc::new(StreamWaker { number, is_queued: AtomicBool::new(false), wakeups: Arc::downgrade(self) }).into()
    }

    /// The number of woken streams, and since when the first has waited. If there is none, the next one wakes the task.
    pub(super) fn poll_woken(&self, cx: &Context<'_>) -> Poll<(usize, Instant)> {
        self.task.register(cx.waker());
        let queue = self.queue.lock();
        queue.front().map_or(Poll::Pending, |(_, since)| Poll::Ready((queue.len(), *since)))
    }

    pub(super) fn pop(&self) -> Option<i64> {
        let (waker, _) = self.queue.lock().pop_front()?;
        waker.is_queued.swap(false, Ordering::AcqRel);
        Some(waker.number)
    }
}

impl Wake for StreamWaker {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel)
            && let Some(wakeups) = self.wakeups.upgrade()
        {
            let mut queue = wakeups.queue.lock();
            queue.push_back((self, Instant::now()));
            if queue.len() == 1 {
                wakeups.task.wake();
            }
        }
    }
}
