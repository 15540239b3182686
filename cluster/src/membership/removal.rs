//! Whether this node has learned that it is no longer a member.

use crate::storage::data_dir;
use std::path::PathBuf;
use tokio::sync::watch;

/// This node's removal from its cluster.
pub(crate) struct Removal {
    data_dir: PathBuf,
    removed: watch::Sender<bool>,
}

impl Removal {
    pub(super) fn new(data_dir: PathBuf) -> Self {
        Self { data_dir, removed: watch::Sender::new(false) }
    }

    pub(crate) fn is_removed(&self) -> bool {
        *self.removed.borrow()
    }

    /// Becomes `true` when this node learns that it is no longer a member.
    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.removed.subscribe()
    }

    /// Records that this node is no longer a member, also for its next start.
    pub(super) fn record(&self) {
        // It blocks for a moment, once in the life of a node that serves nothing anymore.
        if !self.is_removed()
            && let Err(error) = data_dir::mark_removed(&self.data_dir)
        {
            tracing::warn!(%error, "failed to record this node's removal on disk; the next startup checks with the cluster again");
        }
        self.removed.send_replace(true);
    }
}
