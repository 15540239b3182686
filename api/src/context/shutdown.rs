//! Tracks the phase between a node's decision to stop and the closing of its port. Load balancers keep sending requests until they
//! notice that the node is not ready, so these requests must still be served.

use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the node is about to stop, and whether a load balancer checks its readiness.
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    announced: AtomicBool,
    /// Whether `/readyz` was ever requested.
    is_watched: AtomicBool,
}

impl Shutdown {
    /// Announces that the node will stop. Returns whether `/readyz` was ever requested.
    pub(crate) fn announce(&self) -> bool {
        self.announced.store(true, Ordering::Relaxed);
        self.is_watched.load(Ordering::Relaxed)
    }

    /// Records a request of `/readyz`.
    pub(crate) fn watch(&self) {
        self.is_watched.store(true, Ordering::Relaxed);
    }

    /// Whether the node is about to stop.
    pub(crate) fn is_announced(&self) -> bool {
        self.announced.load(Ordering::Relaxed)
    }
}
