//! Stops a node. First load balancers get time to notice, and leadership is transferred. Then clients are sent a goodbye, in batches if
//! there are many, and requests in flight are completed. The actors, the groups and the store end last.

use super::RunningNode;
use crate::process::draining::drain_before_stop;
use futures::future::join_all;
use std::time::Duration;
use tokio::{task::JoinHandle, time::sleep};

/// How often the listeners' tasks are checked, ms.
const LISTENER_CHECK_MS: u64 = 3_000;

impl RunningNode {
    /// Returns when a part of the API has ended by itself, which should never happen.
    pub(crate) async fn listener_exited(&self) {
        while !self.serving.iter().any(JoinHandle::is_finished) {
            sleep(Duration::from_millis(LISTENER_CHECK_MS)).await;
        }
        tracing::error!("an HTTP listener exited unexpectedly; stopping");
    }

    /// Reports that the node is no longer ready, and returns when load balancers had time to notice. The node serves as usual in the
    /// meantime.
    pub(crate) async fn wait_shutdown_delay(&self) {
        if self.api.announce_shutdown() && !self.shutdown_delay.is_zero() {
            tracing::info!(
                for_ms = self.shutdown_delay.as_millis(),
                "shutdown requested; failing /readyz first so that load balancers can react"
            );
            sleep(self.shutdown_delay).await;
        }
    }

    /// Stops the node: transfers leadership, disconnects clients, and then ends actors, groups and the store.
    pub async fn stop(self) {
        self.stop_with(std::future::pending::<()>()).await;
    }

    /// Like [`stop`](Self::stop), but once `hurry` is ready, all remaining connections are closed at once.
    pub async fn stop_with(self, hurry: impl Future) {
        tracing::info!("stopping");
        let _ = self.api.announce_shutdown();
        self.core.transfer_leadership().await;
        tokio::select! {
            biased;
            _ = hurry => {}
            () = drain_before_stop(self.node()) => {}
        }
        self.stopping.send_replace(true);
        self.core.shut_down(join_all(self.serving)).await;
    }
}
