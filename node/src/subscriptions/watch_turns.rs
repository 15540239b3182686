//! Limits how many connections subscribe to their users at once. The others wait in order.
//!
//! A subscribe reads each watched user on a worker thread, often from the disk. If thousands of reconnecting clients did so at once, the
//! tasks of the Raft groups would wait for seconds behind them, and lose their leaders.

use crate::limits::{WATCH_TURN_MS, WATCH_TURNS_PER_WORKER};
use std::{pin::pin, time::Duration};
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};

/// The turns of this node.
#[derive(Debug)]
pub struct WatchTurns(Semaphore);

impl WatchTurns {
    /// As many turns as suit the current runtime.
    pub(crate) fn new() -> Self {
        Self(Semaphore::new(WATCH_TURNS_PER_WORKER * Handle::current().metrics().num_workers()))
    }

    /// Runs `work` when its turn has come. Work that takes long gives up its turn and continues, so that an unreachable home cannot block
    /// all turns. The caller must poll this without interruption.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let (turn, mut work) = (self.0.acquire().await, pin!(work));
        if let Ok(result) = timeout(Duration::from_millis(WATCH_TURN_MS), &mut work).await {
            return result;
        }
        drop(turn);
        work.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    /// When each of `count` pieces of work starts, in ms of virtual time, if all arrive at once and take `work_ms`.
    async fn starts(count: usize, work_ms: u64) -> Vec<u128> {
        let (turns, began) = (WatchTurns::new(), Instant::now());
        let work = || async {
            let started = began.elapsed().as_millis();
            sleep(Duration::from_millis(work_ms)).await;
            started
        };
        join_all((0..count).map(|_| turns.run(work()))).await
    }

    #[tokio::test(start_paused = true)]
    async fn work_beyond_the_limit_waits_until_a_turn_ends() {
        for (work_ms, wait_ms) in [(10, 10), (10 * WATCH_TURN_MS, WATCH_TURN_MS)] {
            let expected = [vec![0; WATCH_TURNS_PER_WORKER], vec![u128::from(wait_ms)]].concat();
            assert_eq!(starts(WATCH_TURNS_PER_WORKER + 1, work_ms).await, expected);
        }
    }
}
