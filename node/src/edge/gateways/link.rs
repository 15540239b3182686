//! What the streams of one gateway connection share: its epoch, its entry in the status, and the room members that outlive it.

use crate::{
    base::limits::RETRY_AFTER_MS,
    edge::{node::Node, rooms::room::LocalRoom},
    wire::{call, request::HomeError},
};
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

/// One connection of a gateway.
pub(crate) struct GatewayLink {
    pub(crate) node: Arc<Node>,
    pub(crate) gateway: GatewayId,
    pub(crate) epoch: u32,
    /// The members of the streams that were open when the connection ended.
    pub(crate) members: Mutex<Vec<(Arc<LocalRoom>, u64)>>,
}

impl GatewayLink {
    pub(crate) fn stream(&self, number: i64) -> StreamRef {
        StreamRef { gateway: self.gateway, epoch: self.epoch, number }
    }

    pub(crate) async fn write(&self, user: &UserId, intent: Intent) -> Result<CommandReply, ServiceError> {
        match self.node.homes.request(user, call::write(user.clone(), intent, None)).await {
            Err(HomeError::Rejected(Rejection::OldAttachment)) => Err(REPLACED),
            reply => Ok(reply?),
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
            runtime.spawn(self.node.rooms.clone().release_members(self.gateway, self.epoch, members));
        }
    }
}

/// Ties a connection to its gateway.
pub(crate) struct StreamLink {
    gateway: Arc<GatewayLink>,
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

    /// Takes over the room members of the stream's connection, if that ends because the gateway's has.
    pub(crate) fn hold_members_if_disconnected(self, user: &UserId, connection: u64) {
        let GatewayLink { node, gateway, epoch, members } = &*self.gateway;
        if !node.gateways.is_connected(&(*gateway, *epoch)) {
            members.lock().extend(node.rooms.hold_members(user, connection).into_iter().map(|room| (room, connection)));
        }
    }
}

impl Drop for StreamLink {
    fn drop(&mut self) {
        self.gateway.count_streams(-1);
    }
}
