//! The accepted cluster keys. Besides the current one there are others while the key is being rotated, or if its file can be read in two
//! ways.

use super::handshake::ClusterKey;
use parking_lot::RwLock;
use std::sync::Arc;

/// The accepted cluster keys, at least one. This node authenticates with the first one that the other node accepts.
pub(crate) struct ClusterKeys(RwLock<Arc<[ClusterKey]>>);

impl ClusterKeys {
    /// Accepts these keys.
    #[must_use]
    pub(crate) fn new(keys: &[Vec<u8>]) -> Self {
        Self(RwLock::new(Self::of(keys)))
    }

    fn of(keys: &[Vec<u8>]) -> Arc<[ClusterKey]> {
        keys.iter().map(|key| ClusterKey::new(key)).collect()
    }

    /// Replaces all accepted keys. Open links stay open.
    pub(crate) fn replace(&self, keys: &[Vec<u8>]) {
        *self.0.write() = Self::of(keys);
    }

    /// All accepted keys in their order.
    pub(crate) fn all(&self) -> Arc<[ClusterKey]> {
        Arc::clone(&self.0.read())
    }
}
