//! One start of a node until its end. The node can die at a chosen moment, its disk can stall, and its machine can be suspended.

use super::{disk::SimDisk, lock};
use rollcall_cluster::{BatchPhase, MachineClock};
use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;

/// A moment at which a node can die.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashPoint {
    /// Before this part of a batch of the node's writer.
    Batch(BatchPhase),
    /// After applying entries, before anything learns of their outcome.
    Publish,
}

/// One start of a node until its end.
pub(crate) struct Incarnation {
    pub(crate) number: u64,
    pub(crate) alive: AtomicBool,
    pub(crate) disk: Arc<SimDisk>,
    pub(crate) dir: PathBuf,
    /// The moment at which it dies, how many times that moment must still come, and whether the power is cut.
    pub(crate) crash_plan: Mutex<Option<(CrashPoint, u64, bool)>>,
    /// The time until which its disk stalls, in microseconds.
    pub(crate) stalled_until: AtomicU64,
    /// The machine's monotonic clock.
    pub(crate) clock: &'static MachineClock,
    pub(crate) asleep: AtomicBool,
}

impl Incarnation {
    pub(crate) fn is_alive(&self) -> bool {
        self.alive.load(Ordering::SeqCst)
    }

    pub(crate) fn crash_plan(&self, moment: CrashPoint, after: u64, power: bool) {
        *lock(&self.crash_plan) = Some((moment, after, power));
    }

    pub(crate) fn stall(&self, until: u64) {
        self.stalled_until.store(until, Ordering::SeqCst);
    }

    /// Suspends the machine or resumes it. Clients must not use the node meanwhile.
    pub(crate) fn suspend(&self, is: bool) {
        self.asleep.store(is, Ordering::SeqCst);
        self.clock.set_suspended(is);
    }

    /// Waits until the machine is not suspended.
    pub(crate) async fn awake(&self) {
        while self.asleep.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Whether it died at its chosen moment.
    pub(crate) fn crashed_as_planned(&self) -> bool {
        matches!(*lock(&self.crash_plan), Some((_, 0, _)))
    }

    /// Whether the node must die now. The value says whether the power is cut.
    pub(crate) fn should_crash(&self, at: CrashPoint) -> Option<bool> {
        let mut crash_plan = lock(&self.crash_plan);
        let (moment, left, power) = crash_plan.as_mut()?;
        if *moment != at {
            return None;
        }
        *left = left.saturating_sub(1);
        (*left == 0).then_some(*power)
    }
}
