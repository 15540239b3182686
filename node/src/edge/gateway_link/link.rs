//! What the streams of one gateway connection share: its epoch, its entry in the status, and the room members that outlive it.

use super::{fence::Fence, partitions::Partitions};
use crate::{
    base::limits::RETRY_AFTER_MS,
    edge::{node::Node, rooms::handover::HeldMembers},
    requests::writes::Write,
    routing::majority,
    wire::error::HomeError,
};
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use rollcall_api::service::ServiceError;
use rollcall_presence::{
    CommandReply, GatewayId, Intent, Rejection, UserId,
    gateway::{StreamCommand, StreamRef},
};
use std::sync::Arc;

pub(crate) const REPLACED: ServiceError = ServiceError::Unavailable {
    why: "this gateway connection was replaced, or its grace period has ended",
    after_ms: RETRY_AFTER_MS,
};

pub(crate) struct GatewayLink {
    pub(crate) node: Arc<Node>,
    pub(crate) gateway: GatewayId,
    pub(crate) epoch: u32,
    pub(crate) fence: Fence,
    pub(crate) partitions: Partitions,
    /// The members of the streams that were open when the connection ended.
    pub(crate) members: Mutex<HeldMembers>,
}

impl GatewayLink {
    pub(crate) fn new(node: Arc<Node>, gateway: GatewayId, epoch: u32) -> Self {
        let (fence, partitions) =
            (Fence::new(node.homes.clone(), gateway, epoch), Partitions::new(node.homes.partitions().len()));
        Self { node, gateway, epoch, fence, partitions, members: Mutex::default() }
    }

    pub(crate) fn require_partition(&self, user: &UserId) -> Result<(), ServiceError> {
        if self.partitions.get(self.node.homes.partition_of(user)).is_available {
            Ok(())
        } else {
            Err(HomeError::NoHome.into())
        }
    }

    /// Checks that this connection may write to the partition of `user`.
    pub(crate) async fn admit_write(&self, user: &UserId) -> Result<(), ServiceError> {
        self.require_partition(user)?;
        self.fence.confirm().await
    }

    /// Has the partition of `user` checked, if it may be the cause of `error`.
    pub(crate) fn note_failure(&self, user: &UserId, error: &ServiceError) {
        if matches!(error, ServiceError::Unavailable { .. }) {
            self.partitions.failure(self.node.homes.partition_of(user)).notify_one();
        }
    }

    pub(crate) fn stream(&self, number: i64) -> StreamRef {
        StreamRef { gateway: self.gateway, epoch: self.epoch, number }
    }

    pub(crate) async fn write(&self, user: &UserId, intent: Intent) -> Result<CommandReply, ServiceError> {
        self.require_partition(user)?;
        let writing = self.node.homes.request(user, Write { user: user.clone(), intent, key: None });
        match self.fence.guard(Box::pin(writing)).await? {
            Err(HomeError::Rejected(Rejection::OldAttachment)) => Err(REPLACED),
            reply => reply.map_err(ServiceError::from).inspect_err(|error| self.note_failure(user, error)),
        }
    }

    fn count_streams(&self, change: i64) {
        self.node.gateways.count_streams(&(self.gateway, self.epoch), change);
    }
}

impl Drop for GatewayLink {
    fn drop(&mut self) {
        let members = std::mem::take(self.members.get_mut());
        if !members.is_empty()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(self.node.rooms.clone().release_members(self.gateway, self.epoch, members).boxed());
        }
    }
}

/// Ties a connection to its gateway.
pub(crate) struct StreamLink {
    pub(crate) gateway: Arc<GatewayLink>,
    number: i64,
}

impl StreamLink {
    pub(crate) fn new(gateway: Arc<GatewayLink>, number: i64) -> Self {
        gateway.count_streams(1);
        Self { gateway, number }
    }

    pub(crate) fn at(&self) -> StreamRef {
        self.gateway.stream(self.number)
    }

    pub(crate) async fn write(&self, user: &UserId, command: StreamCommand) -> Result<CommandReply, ServiceError> {
        self.gateway.write(user, Intent::Stream(self.at(), Box::new(command))).await
    }

    /// Checks that the stream may change rooms. Their partition may have missed a resume.
    pub(crate) fn confirm(&self) -> BoxFuture<'static, Result<(), ServiceError>> {
        let link = self.gateway.clone();
        Box::pin(async move { link.fence.confirm().await })
    }

    /// Whether a newer connection is known. A leave cannot fail, so it takes effect if that is uncertain.
    pub(crate) async fn is_replaced(&self) -> bool {
        let GatewayLink { node, gateway, epoch, fence, .. } = &*self.gateway;
        fence.confirm().await.is_err()
            && matches!(majority::lease(&node.homes, *gateway).await, Ok(Some(lease)) if lease.epoch > *epoch)
    }

    /// Takes over the room members of the stream's connection, if that ends because the gateway's has. Returns whether it does.
    pub(crate) fn hold_members_if_disconnected(self, user: &UserId, connection: u64) -> bool {
        let GatewayLink { node, gateway, epoch, members, .. } = &*self.gateway;
        let is_disconnected = !node.gateways.is_connected(&(*gateway, *epoch));
        if is_disconnected {
            node.rooms.hold_members(user, connection, &mut members.lock());
        }
        is_disconnected
    }
}

impl Drop for StreamLink {
    fn drop(&mut self) {
        self.gateway.count_streams(-1);
    }
}
