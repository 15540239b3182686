//! Runs the writer as a task of the async runtime instead of a thread, with a pause before each part of a batch.
//!
//! This is for simulated disks, which never block. A whole cluster then runs on one thread, and a crash can come between any two parts of a
//! batch.

use super::{round_clock::RoundClock, rounds::Rounds, work::WorkQueue};
use crate::options::{DiskPace, RoundPart};
use std::io;
use tokio::time::sleep;

impl Rounds {
    /// Writes batches until `queue` is closed and empty.
    ///
    /// # Errors
    /// When the disk fails, or `pace` simulates a failure.
    pub(super) async fn run_paced(&mut self, queue: &WorkQueue, clock: &RoundClock, pace: &DiskPace) -> io::Result<()> {
        while let Some(taken) = queue.next(self.has_bulk()).await {
            clock.begin();
            let mut round = self.gather(taken)?;
            if !round.is_empty() {
                sleep(pace(RoundPart::Apply)?).await;
                self.apply(&mut round)?;
                sleep(pace(RoundPart::Sync)?).await;
                self.make_durable()?;
                sleep(pace(RoundPart::Mark)?).await;
                self.mark()?;
                sleep(pace(RoundPart::Answer)?).await;
            }
            clock.end();
            round.answer();
        }
        Ok(())
    }
}
