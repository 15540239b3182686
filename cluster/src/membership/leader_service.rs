//! Decides the calls that only the placement leader may decide, from peers and from this node.

use super::{
    address_book::AddressBook, call::Call, local_node::LocalNode, placement_leader::PlacementLeader,
    placement_writer::PlacementWriter,
};
use crate::replicas::proposer::ProposeError;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A call that only the placement leader decides.
pub(super) trait LeaderCall: Call + Clone {
    /// The reply of a node that leads the placement, as far as it knows.
    fn decide(self, service: &LeaderService) -> impl Future<Output = Self::Reply> + Send;
}

/// The parts with which the placement leader decides.
pub(crate) struct LeaderService {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) leader: Arc<PlacementLeader>,
    /// Limits the requests of peers that wait at once.
    pub(super) request_permits: Semaphore,
}

impl LeaderService {
    /// Runs a handler that may wait, unless too many do so already.
    pub(super) async fn limited<T>(
        &self,
        handling: impl Future<Output = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        let _permit = self.request_permits.try_acquire().map_err(|_| ProposeError::Busy)?;
        handling.await
    }

    /// Decides a request if this node leads the placement.
    pub(super) async fn decide_here<T>(
        &self,
        request: impl LeaderCall<Reply = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        if !self.node.leads_placement() {
            return Err(ProposeError::NotLeader { leader: self.node.placement_leader() });
        }
        request.decide(self).await
    }
}
