//! Detects that a task is behind, from how long its work waits for it.
//!
//! Holding work back batches it, which saves system calls and adds latency. That pays only while there is a backlog. A task's delay
//! includes its wait for a worker, so it also shows a node that is busy with other work.

use std::time::Duration;
use tokio::time::Instant;

/// A task is behind if work waited longer than this for it: half of the default flush interval. From there on, a pause adds little to the
/// latency.
const DELAY_MAX: Duration = Duration::from_millis(10);
/// How long a task counts as behind after such a delay: five default flush intervals. The pauses shorten the delay, and must not end
/// because of that alone.
const BEHIND_FOR: Duration = Duration::from_millis(100);

/// The last long delay of one task.
#[derive(Debug, Default)]
pub(crate) struct BacklogDetector {
    delayed_at: Option<Instant>,
}

impl BacklogDetector {
    /// Records that the task is handling work that has waited since `since`, and returns whether the task is behind.
    pub(crate) fn is_behind(&mut self, since: Instant) -> bool {
        let now = Instant::now();
        if now.duration_since(since) > DELAY_MAX {
            self.delayed_at = Some(now);
        }
        self.delayed_at.is_some_and(|at| now.duration_since(at) < BEHIND_FOR)
    }
}
