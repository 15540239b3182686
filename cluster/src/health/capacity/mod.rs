//! The pressure on this node's memory and disk, and what its peers have reported of theirs.

mod memory;
mod system;

pub use memory::MemoryUsage;

use crate::{
    base::{
        limits::{DISK_CHECK_MS, DISK_LOW_BYTES, PRESSURE_VALID_MS},
        pressure::Pressure,
    },
    storage::{
        disk::Disk,
        reserve::{self, DiskState},
    },
};
use memory::MemoryMeter;
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{
        Arc, Weak,
        mpsc::{self, RecvTimeoutError},
    },
    time::Duration,
};
use tokio::time::Instant;

/// The capacity of a node. By default it has no limits.
#[derive(Default)]
pub(crate) struct Capacity {
    memory: Option<Arc<MemoryMeter>>,
    /// `limits.resident_bytes`.
    resident_bytes: Option<u64>,
    disk: Arc<Mutex<DiskState>>,
    /// Dropping it ends the thread that checks the disk.
    running: Mutex<Option<mpsc::Sender<()>>>,
    /// The nodes under pressure, this one included.
    reports: Mutex<BTreeMap<NodeName, (Pressure, Instant)>>,
}

impl Capacity {
    /// Starts to measure. The disk gets a thread, because it may hang.
    pub(crate) fn start(
        memory_bytes: Option<u64>,
        resident_bytes: Option<u64>,
        store: PathBuf,
        states: Weak<dyn Disk>,
    ) -> io::Result<Self> {
        let check = move || reserve::maintain(&store, states.upgrade().map(|disk| disk.reclaim()).unwrap_or_default());
        let ((running, stopped), disk) = (mpsc::channel(), Arc::new(Mutex::new(check()?)));
        let shared = Arc::clone(&disk);
        std::thread::Builder::new().name("disk-space".into()).spawn(move || {
            let pause =
                || Duration::from_millis(DISK_CHECK_MS[usize::from(shared.lock().available_bytes >= DISK_LOW_BYTES)]);
            while stopped.recv_timeout(pause()) == Err(RecvTimeoutError::Timeout) {
                if let Ok(state) = check() {
                    *shared.lock() = state;
                }
            }
        })?;
        Ok(Self {
            memory: Some(MemoryMeter::start(memory_bytes)?),
            resident_bytes,
            disk,
            running: Mutex::new(Some(running)),
            reports: Mutex::default(),
        })
    }

    pub(crate) fn unmeasured(resident_bytes: Option<u64>) -> Self {
        Self { resident_bytes, ..Self::default() }
    }

    pub(crate) fn stop(&self) {
        self.running.lock().take();
    }

    pub(crate) fn memory(&self) -> MemoryUsage {
        self.memory.as_deref().map(MemoryMeter::usage).unwrap_or_default()
    }

    pub(crate) fn socket_pressure(&self) -> Pressure {
        self.memory.as_deref().map(MemoryMeter::socket_pressure).unwrap_or_default()
    }

    /// The current budget for resident users.
    pub(crate) fn resident_bytes(&self) -> u64 {
        let budget = self.resident_bytes.or_else(|| Some(self.memory.as_ref()?.limit_bytes() / 2));
        budget.into_iter().chain(self.memory().resident_ceiling()).min().unwrap_or(u64::MAX)
    }

    pub(crate) fn disk(&self) -> DiskState {
        *self.disk.lock()
    }

    /// The pressure that this node reports after it has reported `before`. It is `High` only on the way back from `Full`, and `Exhausted`
    /// only for the disk: eviction makes room in memory for whatever is replicated.
    pub(crate) fn own(&self, before: Pressure) -> Pressure {
        let memory = match self.memory().pressure() {
            Pressure::High => before.min(Pressure::High),
            other => other.min(Pressure::Full),
        };
        memory.max(self.disk().pressure)
    }

    pub(crate) fn record(&self, node: &NodeName, pressure: Pressure) {
        let mut reports = self.reports.lock();
        reports.retain(|other, (_, at)| other != node && at.elapsed() < Duration::from_millis(PRESSURE_VALID_MS));
        reports.extend((pressure != Pressure::Normal).then(|| (node.clone(), (pressure, Instant::now()))));
    }

    pub(crate) fn of(&self, node: &NodeName) -> Pressure {
        self.reports.lock().get(node).map(|(pressure, _)| *pressure).unwrap_or_default()
    }

    pub(crate) fn of_majority(&self, voters: &[NodeName]) -> Pressure {
        if self.reports.lock().is_empty() {
            Pressure::Normal
        } else {
            Pressure::of_majority(voters.iter().map(|node| self.of(node)))
        }
    }
}
