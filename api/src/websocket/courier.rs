//! Sends changed presences on many connections, from a few tasks.
//!
//! A change fans out to all watchers of a user at once. Waking a task for each of them, with its timers and its read, costs as much as
//! the write itself. So an idle connection is [parked](super::line), and a socket writer writes to its socket. The connection's own
//! task is woken only for what the writer cannot send without blocking.
//!
//! While a writer is behind, more changes accumulate on each connection and go out in one frame.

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

/// How many connections a writer serves before it yields to other tasks: about a third of a millisecond, and well below the
/// number of reads and writes that tokio lets a task do at a time.
const SERVED_AT_ONCE: usize = 32;

/// A connection that a socket writer serves.
pub(super) trait Served: Debug + Send + Sync {
    /// Sends the pending deliveries. Within the flush interval, returns its end instead; the writer must retry then.
    fn serve(&self) -> Option<Instant>;
}

/// The socket writers of a node. They start with the first connection, and stop when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Couriers {
    all: OnceLock<Vec<Courier>>,
    next: AtomicUsize,
}

#[derive(Debug)]
struct Courier {
    calls: Arc<Calls>,
    task: JoinHandle<()>,
}

impl Couriers {
    /// The queue of the writer that is assigned to a new connection. Call it within a Tokio runtime.
    pub(super) fn calls(&self) -> Arc<Calls> {
        let begin = |_| {
            let calls = Arc::<Calls>::default();
            Courier { task: tokio::spawn(calls.clone().answer()), calls }
        };
        let all = self.all.get_or_init(|| (0..Handle::current().metrics().num_workers()).map(begin).collect());
        let next = self.next.fetch_add(1, Relaxed);
        all[next % all.len()].calls.clone()
    }
}

impl Drop for Courier {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The connections that wait for one writer. Each is queued at most once.
#[derive(Debug, Default)]
pub(super) struct Calls {
    lines: Mutex<Vec<Arc<dyn Served>>>,
    came: Notify,
}

impl Calls {
    /// Queues `line` for the writer.
    pub(super) fn push(&self, line: Arc<dyn Served>) {
        let is_first = {
            let mut lines = self.lines.lock();
            lines.push(line);
            lines.len() == 1
        };
        if is_first {
            self.came.notify_one();
        }
    }

    /// The writer's main loop.
    async fn answer(self: Arc<Self>) {
        let mut lines = Vec::new();
        let mut resting = BinaryHeap::<RestingLine>::new();
        let mut served = 0;
        loop {
            match resting.peek() {
                Some(first) => drop(timeout_at(first.until, self.came.notified()).await),
                None => self.came.notified().await,
            }
            std::mem::swap(&mut lines, &mut self.lines.lock());
            let now = Instant::now();
            while resting.peek().is_some_and(|first| first.until <= now) {
                lines.extend(resting.pop().map(|rested| rested.line));
            }
            for line in lines.drain(..) {
                served += 1;
                if served % SERVED_AT_ONCE == 0 {
                    yield_now().await;
                }
                if let Some(until) = line.serve() {
                    resting.push(RestingLine { until, line });
                }
            }
        }
    }
}

/// A connection that has more to send but is within its flush interval. The earliest deadline compares as greatest.
#[derive(Debug)]
struct RestingLine {
    until: Instant,
    line: Arc<dyn Served>,
}

impl Ord for RestingLine {
    fn cmp(&self, other: &Self) -> Ordering {
        other.until.cmp(&self.until)
    }
}

impl PartialOrd for RestingLine {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for RestingLine {
    fn eq(&self, other: &Self) -> bool {
        self.until == other.until
    }
}

impl Eq for RestingLine {}
