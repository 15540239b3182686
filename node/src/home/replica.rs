//! This node's replica of a partition, as every feature of a home uses it: the Raft group, the role, the lease and the clock.

use super::{raft_group::RaftGroup, rooms::Moment};
use crate::{base::limits::CONFIRM_MS, time::clock::Clock, wire::error::HomeError};
use rollcall_cluster::Role;
use rollcall_presence::{PartitionId, UserId, UserRecord};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// The local replica of a partition. It exists on every node, and its reads fail where the partition is not hosted.
pub struct Replica {
    pub(super) group: Arc<dyn RaftGroup>,
    pub(crate) clock: Arc<dyn Clock>,
    role: watch::Receiver<Role>,
    is_suspended: AtomicBool,
}

impl Replica {
    pub(super) fn new(group: Arc<dyn RaftGroup>, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { role: group.role(), group, clock, is_suspended: AtomicBool::new(false) })
    }

    pub fn id(&self) -> PartitionId {
        self.group.id()
    }

    pub fn group(&self) -> &Arc<dyn RaftGroup> {
        &self.group
    }

    /// The role of this node in the partition.
    pub fn role(&self) -> Role {
        self.role.borrow().clone()
    }

    /// The term of this home; `None` if another node is the home.
    pub(super) fn term(&self) -> Option<u64> {
        match *self.role.borrow() {
            Role::Leader { term } => Some(term),
            Role::Follower { .. } => None,
        }
    }

    /// Announces changes of the role.
    pub fn role_changes(&self) -> watch::Receiver<Role> {
        self.role.clone()
    }

    pub(super) fn now(&self) -> Moment {
        Moment { unix_ms: self.clock.unix_ms(), monotonic_ms: self.clock.monotonic_ms() }
    }

    /// Whether the partition's actor failed too often to be restarted immediately. A suspended partition has no home.
    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Acquire)
    }

    /// Confirms that this home holds its lease: a read from now on reflects every acknowledged write.
    ///
    /// # Errors
    /// `NoHome` when it does not hold the lease, or cannot confirm it in time. A home that is cut off could wait for a majority forever.
    pub async fn confirm_lease(&self) -> Result<(), HomeError> {
        if self.is_suspended() {
            return Err(HomeError::NoHome);
        }
        if self.group.is_confirmed() {
            return Ok(());
        }
        let confirming = tokio::time::timeout(Duration::from_millis(CONFIRM_MS), self.group.confirm());
        confirming.await.ok().and_then(Result::ok).map(|_| ()).ok_or(HomeError::NoHome)
    }

    pub(super) fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.store(is_suspended, Ordering::Release);
    }

    /// The user's record, or that of an unknown user.
    pub(crate) fn record(&self, user: &UserId) -> Result<Arc<UserRecord>, HomeError> {
        Ok(self.group.read(|view| view.resident_record(user))??.unwrap_or_else(|| Arc::new(UserRecord::unknown())))
    }
}
