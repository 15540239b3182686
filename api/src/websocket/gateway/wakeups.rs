//! Collects the streams that have something to send, so that the gateway's task looks at no others.

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
};

/// The woken streams of one gateway, each at most once.
#[derive(Default)]
pub(super) struct Wakeups {
    queue: Mutex<VecDeque<Arc<StreamWaker>>>,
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

    /// The number of woken streams. If there is none, the next one wakes the task.
    pub(super) fn poll_count(&self, cx: &Context<'_>) -> usize {
        self.task.register(cx.waker());
        self.queue.lock().len()
    }

    pub(super) fn pop(&self) -> Option<i64> {
        let waker = self.queue.lock().pop_front()?;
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
            queue.push_back(self);
            if queue.len() == 1 {
                wakeups.task.wake();
            }
        }
    }
}
