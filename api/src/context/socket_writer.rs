//! Sends the changes of presences and rooms on many connections, from a few tasks.
//!
//! A change fans out to all watchers of a user at once. Waking a task for each of them, with its timers and its read, costs as much as
//! the write itself. So an idle connection is parked, and a socket writer writes to its socket. The connection's own
//! task is woken only for what the writer cannot send without blocking.
//!
//! While a writer is behind, more changes accumulate on each connection and go out in one frame. Its connections then also
//! [pause](super::backpressure) after each frame.

use super::backpressure::{BacklogListener, Backpressure};
use crate::base::backlog::BacklogDetector;
use parking_lot::Mutex;
use std::{
    cmp::Ordering,
    collections::BinaryHeap,
    fmt::Debug,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};
use tokio::{
    runtime::Handle,
    sync::Notify,
    task::{JoinHandle, yield_now},
    time::{Instant, timeout_at},
};

/// How many connections a writer serves before it yields to other tasks. A larger number would let fewer changes accumulate per frame,
/// which lowers the throughput of a saturated node. With a smaller one, a fan-out would wait more often in a busy run queue.
const YIELD_EVERY: usize = 4;

/// A connection that a socket writer serves.
pub(crate) trait Flush: Debug + Send + Sync {
    /// Sends the pending deliveries. Within the flush interval, returns its end instead; the writer must retry then.
    fn flush(&self) -> Option<Instant>;
}

/// The socket writers of a node. They start with the first connection, and stop when this is dropped.
#[derive(Debug)]
pub(crate) struct SocketWriters {
    runtime: Option<Handle>,
    all: OnceLock<Vec<SocketWriter>>,
    next: AtomicUsize,
    pub(super) listener: BacklogListener,
}

#[derive(Debug)]
struct SocketWriter {
    queue: Arc<WriteQueue>,
    task: JoinHandle<()>,
}

impl SocketWriters {
    /// The writers will run in the current runtime, if there is one, and not in that of the connections. There they yield to the tasks
    /// that publish changes, and so fill larger frames under load.
    pub(crate) fn new() -> Self {
        let (all, next, listener) = Default::default();
        Self { runtime: Handle::try_current().ok(), all, next, listener }
    }

    /// The queue of the writer that is assigned to a new connection. Call it within a Tokio runtime.
    pub(crate) fn queue(&self) -> Arc<WriteQueue> {
        let all = self.all.get_or_init(|| {
            let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
            let begin = |_| {
                let backpressure = Arc::new(Backpressure::new(self.listener.clone()));
                let queue = Arc::new(WriteQueue { backpressure, ..WriteQueue::default() });
                SocketWriter { task: runtime.spawn(queue.clone().run()), queue }
            };
            (0..runtime.metrics().num_workers()).map(begin).collect()
        });
        let next = self.next.fetch_add(1, Relaxed);
        all[next % all.len()].queue.clone()
    }
}

impl Drop for SocketWriter {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The connections that wait for one writer. Each is queued at most once.
#[derive(Debug, Default)]
pub(crate) struct WriteQueue {
    waiting: Mutex<Waiting>,
    notify: Notify,
    pub(crate) backpressure: Arc<Backpressure>,
}

#[derive(Debug, Default)]
struct Waiting {
    connections: Vec<Arc<dyn Flush>>,
    /// When the first of them was queued.
    since: Option<Instant>,
}

impl WriteQueue {
    /// Queues `connection` for the writer.
    pub(crate) fn push(&self, connection: Arc<dyn Flush>) {
        let is_first = {
            let mut waiting = self.waiting.lock();
            waiting.since.get_or_insert_with(Instant::now);
            waiting.connections.push(connection);
            waiting.connections.len() == 1
        };
        if is_first {
            self.notify.notify_one();
        }
    }

    /// The writer's main loop.
    async fn run(self: Arc<Self>) {
        let mut connections = Vec::new();
        let mut delayed = BinaryHeap::<DelayedConnection>::new();
        let (mut served, mut backlog) = (0, BacklogDetector::default());
        loop {
            match delayed.peek() {
                Some(first) => drop(timeout_at(first.until, self.notify.notified()).await),
                None => self.notify.notified().await,
            }
            let queued_at = {
                let mut waiting = self.waiting.lock();
                std::mem::swap(&mut connections, &mut waiting.connections);
                waiting.since.take()
            };
            let now = Instant::now();
            let since = delayed.peek().map_or(now, |first| first.until).min(queued_at.unwrap_or(now));
            self.backpressure.set_behind(backlog.is_behind(since));
            while delayed.peek().is_some_and(|first| first.until <= now) {
                connections.extend(delayed.pop().map(|due| due.connection));
            }
            for connection in connections.drain(..) {
                served += 1;
                if served % YIELD_EVERY == 0 {
                    yield_now().await;
                    self.backpressure.set_behind(backlog.is_behind(since));
                }
                if let Some(until) = connection.flush() {
                    delayed.push(DelayedConnection { until, connection });
                }
            }
        }
    }
}

/// A connection that has more to send but is within its flush interval. The earliest deadline compares as greatest.
#[derive(Debug)]
struct DelayedConnection {
    until: Instant,
    connection: Arc<dyn Flush>,
}

impl Ord for DelayedConnection {
    fn cmp(&self, other: &Self) -> Ordering {
        other.until.cmp(&self.until)
    }
}

impl PartialOrd for DelayedConnection {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DelayedConnection {
    fn eq(&self, other: &Self) -> bool {
        self.until == other.until
    }
}

impl Eq for DelayedConnection {}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_config::Presence;
    use std::time::Duration;
    use tokio::time::{advance, sleep};

    #[derive(Debug)]
    struct Idle;

    impl Flush for Idle {
        fn flush(&self) -> Option<Instant> {
            None
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connections_pause_only_while_their_writer_is_behind() {
        let (queue, interval) = (Arc::<WriteQueue>::default(), Duration::from_millis(Presence::default().flush_ms));
        // The writer runs only when the test polls it.
        let mut writer = std::pin::pin!(queue.clone().run());
        let mut pauses_after = async |delay| {
            queue.push(Arc::new(Idle));
            advance(delay).await;
            assert!(futures::poll!(&mut writer).is_pending());
            queue.backpressure.should_pause(interval)
        };
        assert!(!pauses_after(Duration::from_millis(1)).await);
        assert!(queue.backpressure.should_pause(interval * 2), "a longer interval always applies");
        assert!(pauses_after(interval).await);
        assert!(pauses_after(Duration::ZERO).await, "one short delay does not end it");
        sleep(Duration::from_secs(1)).await;
        assert!(!pauses_after(Duration::ZERO).await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_listener_is_called_only_while_a_writer_is_behind() {
        let (writers, calls) = (SocketWriters::new(), Arc::new(AtomicUsize::new(0)));
        let counter = calls.clone();
        writers.listener.0.get_or_init(|| Box::new(move || _ = counter.fetch_add(1, Relaxed)));
        let queue = writers.queue();
        for (delay, is_called) in [(Duration::ZERO, false), (Duration::from_millis(20), true)] {
            queue.push(Arc::new(Idle));
            advance(delay).await;
            sleep(Duration::from_millis(1)).await;
            assert_eq!(calls.load(Relaxed) > 0, is_called);
        }
    }
}
