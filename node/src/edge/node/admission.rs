//! Decides whether this node accepts connections. It accepts none while it starts, awaits an upgrade, is cut off from the cluster, is
//! being drained, or stops.

use crate::base::limits::RETRY_AFTER_MS;
use rollcall_api::service::ServiceError;
use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

/// Why a node with data of an old protocol version serves no client.
pub(crate) const AWAITS_UPGRADE: &str =
    "the cluster is being upgraded, and this node waits for a quorum that runs its release";

/// Whether requests and connections are accepted.
#[derive(Debug, Default)]
pub struct Admission {
    starting: AtomicBool,
    awaits_upgrade: AtomicBool,
    isolated: AtomicBool,
    draining: AtomicBool,
    stopping: AtomicBool,
    /// Whether a load balancer probes this node's readiness.
    is_probed: AtomicBool,
    drain_delay_ms: AtomicU64,
}

impl Admission {
    /// Sets whether the node is starting. It serves nothing until it has found the homes of its partitions: a replica that is behind
    /// would respond with old data, and another node can respond sooner.
    pub fn set_starting(&self, is: bool) {
        self.starting.store(is, Ordering::Release);
    }

    /// Sets whether the node's data has a protocol version that is too old to serve with.
    pub(crate) fn set_awaits_upgrade(&self, is: bool) {
        self.awaits_upgrade.store(is, Ordering::Release);
    }

    pub(crate) fn awaits_upgrade(&self) -> bool {
        self.awaits_upgrade.load(Ordering::Acquire)
    }

    /// Sets whether the node is cut off from the cluster.
    pub fn set_isolated(&self, is: bool) {
        self.isolated.store(is, Ordering::Release);
    }

    /// Sets whether the node is being drained.
    pub fn set_draining(&self, is: bool) {
        self.draining.store(is, Ordering::Release);
    }

    /// Notes that the node stops, and has begun to close its connections.
    pub fn set_stopping(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Whether [`set_stopping`](Self::set_stopping) was called.
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Sets how long load balancers may take to notice that this node is not ready anymore.
    pub fn set_drain_delay_ms(&self, drain_delay_ms: u64) {
        self.drain_delay_ms.store(drain_delay_ms, Ordering::Release);
    }

    /// Records that a load balancer has probed this node's readiness.
    pub fn set_probed(&self) {
        self.is_probed.store(true, Ordering::Release);
    }

    /// How long this node goes on as before once it is not ready anymore. No time if no one watches it.
    pub fn drain_delay(&self) -> Duration {
        let drain_delay_ms =
            if self.is_probed.load(Ordering::Acquire) { self.drain_delay_ms.load(Ordering::Acquire) } else { 0 };
        Duration::from_millis(drain_delay_ms)
    }

    /// Admits a request.
    ///
    /// # Errors
    /// `Unavailable` while the node is starting, or awaits an upgrade.
    pub fn admit_request(&self) -> Result<(), ServiceError> {
        if self.awaits_upgrade() {
            return Err(ServiceError::Unavailable { why: AWAITS_UPGRADE, after_ms: RETRY_AFTER_MS });
        }
        if self.starting.load(Ordering::Acquire) {
            return Err(ServiceError::Unavailable { why: "this node is starting", after_ms: RETRY_AFTER_MS });
        }
        Ok(())
    }

    /// Admits a connection.
    ///
    /// # Errors
    /// `Unavailable` while the node is starting, cut off, being drained, or stopping.
    pub fn admit_connection(&self) -> Result<(), ServiceError> {
        self.admit_request()?;
        let rejected = |reason| Err(ServiceError::Unavailable { why: reason, after_ms: RETRY_AFTER_MS });
        if self.isolated.load(Ordering::Acquire) {
            return rejected("this node is isolated from the cluster; connect to another node");
        }
        if self.draining.load(Ordering::Acquire) || self.is_stopping() {
            return rejected("this node is draining; connect to another node");
        }
        Ok(())
    }
}
