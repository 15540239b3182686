//! The recorder that all clients of a live run share to write its history.

use super::{Fault, Guarantees, History, Life, Micros, OpKind, Record, RequestOutcome, Sign};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// How many foreign answers are kept. A few tell what is wrong.
const FOREIGN_MAX: usize = 100;

#[derive(Debug)]
struct Inner {
    begun: Instant,
    /// The same moment by the wall clock.
    begun_at: SystemTime,
    history: Mutex<History>,
    /// The names of the nodes by their addresses.
    names: Mutex<BTreeMap<String, String>>,
    acknowledged: AtomicUsize,
    foreign: Mutex<Vec<String>>,
}

/// Writes a history. Clones write to the same one. Times count from its creation.
#[derive(Debug, Clone)]
pub struct Recorder(Arc<Inner>);

/// Identifies a fault until its end is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultId(usize);

impl Recorder {
    /// Creates a recorder with an empty history. `addresses` has the name of each node and its `host:port` for clients.
    #[must_use]
    pub fn new(mut guarantees: Guarantees, addresses: &[(String, String)]) -> Self {
        if guarantees.nodes.is_empty() {
            guarantees.nodes = addresses.iter().map(|(name, _)| name.clone()).collect();
        }
        let names = addresses.iter().map(|(name, address)| (address.clone(), name.clone())).collect();
        Self(Arc::new(Inner {
            begun: Instant::now(),
            begun_at: SystemTime::now(),
            history: Mutex::new(History::new(guarantees)),
            names: Mutex::new(names),
            acknowledged: AtomicUsize::new(0),
            foreign: Mutex::default(),
        }))
    }

    /// The time since the start of the run in microseconds.
    #[must_use]
    pub fn now(&self) -> Micros {
        Micros::try_from(self.0.begun.elapsed().as_micros()).unwrap_or(Micros::MAX)
    }

    /// Converts a wall-clock time to a time of the run. `None` if it is before the start.
    #[must_use]
    pub fn moment(&self, unix_ms: u64) -> Option<Micros> {
        let since = (UNIX_EPOCH + Duration::from_millis(unix_ms)).duration_since(self.0.begun_at).ok()?;
        Micros::try_from(since.as_micros()).ok()
    }

    /// The name of the node at `address`, or the address itself if the node is unknown.
    #[must_use]
    pub fn name_of(&self, address: &str) -> String {
        let names = self.0.names.lock().unwrap_or_else(PoisonError::into_inner);
        names.get(address).cloned().unwrap_or_else(|| address.to_owned())
    }

    /// Adds the name of another node.
    pub fn name(&self, name: &str, address: &str) {
        let mut names = self.0.names.lock().unwrap_or_else(PoisonError::into_inner);
        names.insert(address.to_owned(), name.to_owned());
    }

    /// Adds a record.
    pub fn push(&self, record: Record) {
        if matches!(&record, Record::Op(op) if op.kind == OpKind::SetStatus && op.outcome == RequestOutcome::Ok) {
            self.0.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        self.lock().push(record);
    }

    /// How many changes of status were acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        self.0.acknowledged.load(Ordering::Relaxed)
    }

    /// Notes a response that the API does not allow while nodes come and go. It is not part of the history.
    pub(super) fn record_foreign(&self, answer: String) {
        let mut foreign = self.0.foreign.lock().unwrap_or_else(PoisonError::into_inner);
        if foreign.len() < FOREIGN_MAX {
            foreign.push(answer);
        }
    }

    /// The first of these answers.
    pub(crate) fn foreign(&self) -> Vec<String> {
        self.0.foreign.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Calls `look` with the history so far.
    pub fn look<T>(&self, look: impl FnOnce(&History) -> T) -> T {
        look(&self.lock())
    }

    /// Records a sign of life for an HTTP session, or its end.
    pub fn session(&self, user: &str, sign: Sign, node: &str) {
        let lasts_us = self.lock().guarantees.ttl_us;
        self.life(user, sign, node, lasts_us);
    }

    /// Records a sign of life for a connection, or its end.
    pub fn connection(&self, user: &str, sign: Sign, node: &str) {
        let lasts_us = self.lock().guarantees.grace_us;
        self.life(user, sign, node, lasts_us);
    }

    fn life(&self, user: &str, sign: Sign, node: &str, lasts_us: Micros) {
        let mut history = self.lock();
        let life = Life { user: user.into(), at: self.now(), sign, lasts_us, node: node.into() };
        history.push(Record::Life(life));
    }

    /// Records that a fault has taken effect on `nodes`.
    #[must_use]
    pub fn fault_begins(&self, kind: &str, nodes: &[&str]) -> FaultId {
        let nodes = nodes.iter().map(|&n| n.to_owned()).collect();
        let mut history = self.lock();
        let fault = Fault { kind: kind.into(), nodes, start: self.now(), end: None };
        // Faults bypass the limit on records. They are few, and a run without one of them could not be checked.
        history.faults.push(fault);
        FaultId(history.faults.len() - 1)
    }

    /// Records that the end of a fault begins.
    pub fn fault_ends(&self, fault: FaultId) {
        let mut history = self.lock();
        let now = self.now();
        if let Some(fault) = history.faults.get_mut(fault.0) {
            fault.end = Some(now);
        }
    }

    /// Records that no client writes any more, and that all watchers had time to learn of every change.
    pub fn quiet(&self) {
        let at = self.now();
        self.push(Record::Quiet { at });
    }

    /// A copy of the history so far.
    #[must_use]
    pub fn history(&self) -> History {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
