//! The state of the [reconciler](super::reconciler): the running task of each group, and the epoch fence.

use super::fence::EpochFence;
use parking_lot::Mutex;
use rollcall_presence::PartitionId;
use std::collections::BTreeMap;
use tokio::task::AbortHandle;

/// The tasks of the groups that have something to do.
#[derive(Default)]
pub(crate) struct Reconciler {
    pub(super) busy: Mutex<BTreeMap<PartitionId, AbortHandle>>,
    pub(crate) fence: Mutex<EpochFence>,
}

impl Reconciler {
    pub(crate) fn stop(&self) {
        for task in std::mem::take(&mut *self.busy.lock()).into_values() {
            task.abort();
        }
    }
}

/// Lets the next task of a group begin, however the current one ends.
pub(super) struct BusyGuard<'a>(pub(super) &'a Reconciler, pub(super) PartitionId);

impl Drop for BusyGuard<'_> {
    fn drop(&mut self) {
        self.0.busy.lock().remove(&self.1);
    }
}
