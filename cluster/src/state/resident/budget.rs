//! The memory that the replicas of a node share: `limits.resident_bytes`.

use super::ids::IdTable;
use rollcall_presence::UserId;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
};

/// What a node holds in memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ResidentStats {
    /// The estimated memory of its users, indexes and ids.
    pub bytes: u64,
    /// The budget for that.
    pub limit_bytes: u64,
    /// The users in memory.
    pub users: u64,
    /// The replicas that are still being loaded.
    pub loading_replicas: u64,
    /// The users that were evicted since the start.
    pub evictions: u64,
    /// The reads of the state store since the start.
    pub disk_reads: u64,
}

/// The budget of a node. Users are hashed to partitions, so all replicas get the same share.
#[derive(Clone)]
pub(crate) struct ResidentBudget(pub(super) Arc<Shared>);

#[derive(Default)]
pub(super) struct Shared {
    /// It is lower while the node is short of memory.
    limit_bytes: AtomicUsize,
    pub(super) ids: IdTable,
    pub(super) replicas: AtomicUsize,
    pub(super) evictions: AtomicU64,
    pub(super) disk_reads: AtomicU64,
    pub(super) is_closed: AtomicBool,
}

impl Shared {
    /// The share of one replica, including the ids that it refers to.
    pub(super) fn gross_share(&self) -> usize {
        self.limit_bytes.load(Relaxed) / self.replicas.load(Relaxed).max(1)
    }

    /// The share of one replica in what the ids leave.
    pub(super) fn share(&self) -> usize {
        self.limit_bytes.load(Relaxed).saturating_sub(self.ids.bytes()) / self.replicas.load(Relaxed).max(1)
    }
}

impl From<u64> for ResidentBudget {
    fn from(bytes: u64) -> Self {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        Self(Arc::new(Shared { limit_bytes: bytes.into(), ..Shared::default() }))
    }
}

impl ResidentBudget {
    /// The statistics of the node, to which each replica adds its own.
    pub(crate) fn stats(&self) -> ResidentStats {
        ResidentStats {
            bytes: self.0.ids.bytes() as u64,
            limit_bytes: self.0.limit_bytes.load(Relaxed) as u64,
            evictions: self.0.evictions.load(Relaxed),
            disk_reads: self.0.disk_reads.load(Relaxed),
            ..ResidentStats::default()
        }
    }

    /// Notes that the node stops. Its replicas then need not release their ids one by one, which would take seconds.
    pub(crate) fn close(&self) {
        self.0.is_closed.store(true, Relaxed);
    }

    pub(crate) fn set_limit(&self, bytes: u64) {
        self.0.limit_bytes.store(usize::try_from(bytes).unwrap_or(usize::MAX), Relaxed);
    }

    pub(crate) fn interned_id(&self, user: &UserId) -> Option<UserId> {
        self.0.ids.get(user.as_bytes())
    }
}
