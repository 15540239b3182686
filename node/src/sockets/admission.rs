//! Decides whether this node accepts connections. It accepts none while it starts, is cut off from the cluster, or is being drained.

use crate::bounds::RETRY_AFTER_MS;
use rollcall_api::service::ServiceError;
use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

/// Whether requests and connections are accepted.
#[derive(Debug, Default)]
pub struct Admission {
    starting: AtomicBool,
    isolated: AtomicBool,
    draining: AtomicBool,
    /// Whether a load balancer probes this node's readiness.
    is_watched: AtomicBool,
    notice_ms: AtomicU64,
}

impl Admission {
    /// Sets whether the node is starting. It serves nothing until it has found the homes of its partitions: a replica that is behind
    /// would respond with old data, and another node can respond sooner.
    pub fn set_starting(&self, is: bool) {
        self.starting.store(is, Ordering::Release);
    }

    /// Sets whether the node is cut off from the cluster.
    pub fn set_isolated(&self, is: bool) {
        self.isolated.store(is, Ordering::Release);
    }

    /// Sets whether the node is being drained.
    pub fn set_draining(&self, is: bool) {
        self.draining.store(is, Ordering::Release);
    }

    /// Sets how long load balancers may take to notice that this node is not ready anymore.
    pub fn set_notice_ms(&self, notice_ms: u64) {
        self.notice_ms.store(notice_ms, Ordering::Release);
    }

    /// Records that a load balancer has probed this node's readiness.
    pub fn set_watched(&self) {
        self.is_watched.store(true, Ordering::Release);
    }

    /// How long this node goes on as before once it is not ready anymore. No time if no one watches it.
    pub fn notice(&self) -> Duration {
        let notice_ms =
            if self.is_watched.load(Ordering::Acquire) { self.notice_ms.load(Ordering::Acquire) } else { 0 };
        Duration::from_millis(notice_ms)
    }

    /// Admits a request.
    ///
    /// # Errors
    /// `Unavailable` while the node is starting.
    pub fn ask(&self) -> Result<(), ServiceError> {
        if self.starting.load(Ordering::Acquire) {
            return Err(ServiceError::Unavailable { why: "this node is starting", after_ms: RETRY_AFTER_MS });
        }
        Ok(())
    }

    /// Admits a connection.
    ///
    /// # Errors
    /// `Unavailable` while the node is starting, cut off, or being drained.
    pub fn enter(&self) -> Result<(), ServiceError> {
        self.ask()?;
        let refused = |why| Err(ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS });
        if self.isolated.load(Ordering::Acquire) {
            return refused("this node is isolated from the cluster; connect to another node");
        }
        if self.draining.load(Ordering::Acquire) {
            return refused("this node is draining; connect to another node");
        }
        Ok(())
    }
}
