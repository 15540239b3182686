//! What applies to all watched users of a partition, and can change without an update from its home.

use super::{group_lease::GroupLease, stale_flag::StaleFlag};
use rollcall_presence::{PartitionId, Visibility};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

/// On a cache line of its own, because every delivery reads it.
#[derive(Debug)]
#[repr(align(64))]
pub(crate) struct PartitionStatus {
    pub(crate) partition: PartitionId,
    pub(super) stale_flag: StaleFlag,
    pub(crate) lease: Arc<GroupLease>,
    is_public: AtomicBool,
}

impl PartitionStatus {
    pub(super) fn new(partition: PartitionId, lease: GroupLease) -> Arc<Self> {
        Arc::new(Self { partition, stale_flag: StaleFlag::default(), lease: Arc::new(lease), is_public: false.into() })
    }

    /// The effective `presence.visibility`. It is the stricter one until that is known.
    pub(super) fn visibility(&self) -> Visibility {
        if self.is_public.load(SeqCst) { Visibility::Everyone } else { Visibility::Contacts }
    }

    /// Returns whether it has changed.
    pub(super) fn set_visibility(&self, visibility: Visibility) -> bool {
        let is_public = visibility == Visibility::Everyone;
        self.is_public.swap(is_public, SeqCst) != is_public
    }
}
