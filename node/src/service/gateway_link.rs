//! What the streams of one gateway connection share: its epoch, its entry in the status, and the room members that outlive it.

use crate::{
    limits::RETRY_AFTER_MS,
    messages::{call, request::HomeError},
    node::Node,
    subscriptions::rooms::room::LocalRoom,
};
use parking_lot::Mutex;
use rollcall_api::service::ServiceError;
use rollcall_presence::{
    CommandReply, GatewayId, Intent, PartitionId, Rejection, UserId,
    gateway::{Lease, StreamCommand, StreamRef},
};
use std::sync::Arc;

pub(super) const REPLACED: ServiceError = ServiceError::Unavailable {
    why: "this gateway connection was replaced, or its grace period has ended",
    after_ms: RETRY_AFTER_MS,
};

impl Node {
    /// The lease of a gateway in the partition that decides its epoch.
    pub(super) async fn lease(&self, gateway: GatewayId) -> Result<Option<Lease>, HomeError> {
        self.homes.request_partition(PartitionId(0), call::lease(gateway)).await
    }
}

/// One connection of a gateway.
pub(super) struct GatewayLink {
    pub(super) node: Arc<Node>,
    pub(super) gateway: GatewayId,
    pub(super) epoch: u32,
    /// The members of the streams that were open when the connection ended.
    pub(super) members: Mutex<Vec<(Arc<LocalRoom>, u64)>>,
}

impl GatewayLink {
    pub(super) fn stream(&self, number: i64) -> StreamRef {
        StreamRef { gateway: self.gateway, epoch: self.epoch, number }
    }

    pub(super) async fn write(&self, user: &UserId, intent: Intent) -> Result<CommandReply, ServiceError> {
        match self.node.homes.request(user, call::write(user.clone(), intent, None)).await {
            Err(HomeError::Rejected(Rejection::OldAttachment)) => Err(REPLACED),
            reply => Ok(reply?),
        }
    }

    fn count_streams(&self, change: i64) {
        if let Some(report) = self.node.gateways.lock().get_mut(&(self.gateway, self.epoch)) {
            report.streams = report.streams.saturating_add_signed(change);
        }
    }
}

impl Drop for GatewayLink {
    fn drop(&mut self) {
        let members = std::mem::take(self.members.get_mut());
        if !members.is_empty()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(self.node.clone().release_members(self.gateway, self.epoch, members));
        }
    }
}

/// Ties a connection to its gateway.
pub(super) struct StreamLink {
    gateway: Arc<GatewayLink>,
    number: i64,
}

impl StreamLink {
    pub(super) fn new(gateway: Arc<GatewayLink>, number: i64) -> Self {
        gateway.count_streams(1);
        Self { gateway, number }
    }

    pub(super) fn at(&self) -> StreamRef {
        self.gateway.stream(self.number)
    }

    pub(super) async fn write(&self, user: &UserId, command: StreamCommand) -> Result<CommandReply, ServiceError> {
        self.gateway.write(user, Intent::Stream(self.at(), Box::new(command))).await
    }

    /// Takes over the room members of the stream's connection, if that ends because the gateway's has.
    pub(super) fn hold_members_if_disconnected(self, user: &UserId, connection: u64) {
        let GatewayLink { node, gateway, epoch, members } = &*self.gateway;
        if !node.gateways.lock().contains_key(&(*gateway, *epoch)) {
            members.lock().extend(node.hold_members(user, connection).into_iter().map(|room| (room, connection)));
        }
    }
}

impl Drop for StreamLink {
    fn drop(&mut self) {
        self.gateway.count_streams(-1);
    }
}
