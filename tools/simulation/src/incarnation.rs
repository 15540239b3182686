//! One start of a node until its end. The node can die at a chosen moment, its disk can stall, and it can be paused.

use super::{disk::SimDisk, lock, nodes::WholeNode};
use rollcall_cluster::{BatchPhase, Cluster, MachineClock};
use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::sleep};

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
    alive: watch::Sender<bool>,
    /// The log store and the state store.
    pub(crate) disks: [Arc<SimDisk>; 2],
    pub(crate) dir: PathBuf,
    /// The moment at which it dies, how many times that moment must still come, and whether the power is cut.
    crash_plan: Mutex<Option<(CrashPoint, u64, bool)>>,
    /// The time until which its disk stalls, in microseconds.
    pub(crate) stalled_until: AtomicU64,
    /// The machine's monotonic clock.
    pub(crate) clock: &'static MachineClock,
    pauses: Mutex<Pauses>,
    /// Set once a whole node has started.
    pub(crate) node: OnceLock<Arc<WholeNode>>,
}

/// Why a node does not run. Its tasks go on in the simulation, but its clocks stand still, and no disk, peer or client responds to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pause {
    /// The machine is suspended. Afterward its monotonic clock is behind.
    Machine,
    /// The process is stopped, as by SIGSTOP. Afterward its monotonic clock jumps.
    Process,
}

#[derive(Default)]
struct Pauses {
    /// The current pause, and when it began.
    current: Option<(Pause, u64)>,
    /// For how long the machine was suspended before, in microseconds.
    lag_us: u64,
}

impl Incarnation {
    pub(crate) fn new(number: u64, disks: [Arc<SimDisk>; 2], dir: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            number,
            alive: watch::Sender::new(true),
            disks,
            dir,
            crash_plan: Mutex::default(),
            stalled_until: AtomicU64::new(0),
            clock: Box::leak(Box::default()),
            pauses: Mutex::default(),
            node: OnceLock::new(),
        })
    }

    pub(crate) fn is_alive(&self) -> bool {
        *self.alive.borrow()
    }

    /// Marks it as dead. Returns whether it was alive.
    pub(crate) fn end(&self) -> bool {
        self.alive.send_replace(false)
    }

    /// Waits until it is dead.
    pub(crate) async fn ended(&self) {
        // The sender is a field, so it cannot be dropped meanwhile.
        let _ = self.alive.subscribe().wait_for(|is_alive| !is_alive).await;
    }

    /// Stops all layers of a dead node. They can no longer reach anything, but would use CPU time.
    pub(crate) async fn stop(&self, cluster: &Cluster) {
        match self.node.get() {
            Some(node) => node.core.stop().await,
            None => cluster.stop().await,
        }
    }

    pub(crate) fn crash_plan(&self, moment: CrashPoint, after: u64, power: bool) {
        *lock(&self.crash_plan) = Some((moment, after, power));
    }

    pub(crate) fn stall(&self, until: u64) {
        self.stalled_until.store(until, Ordering::SeqCst);
    }

    /// Begins a pause at `now`, or ends it.
    pub(crate) fn set_pause(&self, pause: Option<Pause>, now: u64) {
        let mut pauses = lock(&self.pauses);
        if let Some((Pause::Machine, since)) = std::mem::replace(&mut pauses.current, pause.map(|pause| (pause, now))) {
            pauses.lag_us += now - since;
        }
        self.clock.set_suspended(pause == Some(Pause::Machine));
    }

    pub(crate) fn is_asleep(&self) -> bool {
        lock(&self.pauses).current.is_some()
    }

    /// The latest time at which the node was not paused. Both times are in microseconds since the start of the run.
    pub(crate) fn awake_until(&self, now: u64) -> u64 {
        lock(&self.pauses).current.map_or(now, |(_, since)| since)
    }

    /// What the monotonic clock of a whole node shows at `now`.
    pub(crate) fn monotonic_us(&self, now: u64) -> u64 {
        self.awake_until(now) - lock(&self.pauses).lag_us
    }

    /// Waits until the node is not paused. Clients must not use it before.
    pub(crate) async fn awake(&self) {
        while self.is_asleep() {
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
