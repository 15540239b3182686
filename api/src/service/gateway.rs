//! The interface of a gateway: one connection that carries the streams of many users.

use super::{
    connection::{Connection, Disconnect, GoodbyeReason, StreamRequest},
    error::{ServiceError, ServiceFuture},
};
use futures::future::BoxFuture;
use rollcall_presence::{CommandReply, GatewayId, NodeName, PartitionId, UnixMs, UserId, gateway::StreamCommand};
use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

#[derive(Debug, Clone)]
pub struct GatewayRequest {
    /// The `sub` of its token.
    pub subject: UserId,
    /// A label for operators.
    pub name: Option<NodeName>,
    /// The resume token of an earlier connection.
    pub resume: Option<String>,
}

/// A gateway that the service has accepted.
pub struct ConnectedGateway {
    pub gateway: GatewayId,
    /// Its label.
    pub name: Option<NodeName>,
    /// Whether it has the sessions of an earlier connection.
    pub resumed: bool,
    /// The token that resumes it.
    pub resume: String,
    /// The node that serves it.
    pub node: NodeName,
    /// The streams of earlier connections that still have a session. The caller must open or end each of them.
    pub kept: Vec<(i64, UserId)>,
    /// The time since the first resume that no [`GatewayStreams::mark_synced`] has followed.
    pub unsynced_for: Option<Duration>,
    /// Keeps its sessions alive.
    pub lease: Box<dyn GatewayLease>,
    /// Opens and closes its streams.
    pub streams: Arc<dyn GatewayStreams>,
}

/// Keeps the sessions of a gateway alive. Dropping it starts their grace period. It must end before the connections of the streams do.
pub trait GatewayLease: Send {
    /// Ready when the server closes the connection, with the delay before a reconnect, ms.
    fn poll_goodbye(&mut self, cx: &mut Context<'_>) -> Poll<(GoodbyeReason, u64)>;

    /// Ready when a partition has become available, with what it adds to [`ConnectedGateway::kept`].
    fn poll_partition(&mut self, cx: &mut Context<'_>) -> Poll<Vec<(i64, UserId)>>;

    /// Like [`Connection::record_contact`], for all streams.
    fn record_contact(&mut self, at: UnixMs);

    /// Like [`Connection::close`], for all sessions.
    fn close(self: Box<Self>, ending: Disconnect) -> BoxFuture<'static, ()>;
}

/// The streams of a gateway's connection. Every call fails with `Unavailable` once a newer connection has replaced it.
pub trait GatewayStreams: Send + Sync {
    /// Checks that the node has memory for a stream. One that `is_reopened` has a session already.
    ///
    /// # Errors
    /// `Unavailable`. Nothing has changed.
    fn admit(&self, is_reopened: bool) -> Result<(), ServiceError>;

    /// The partition of `user`. Concurrent writes to one partition share log entries.
    fn partition_of(&self, user: &UserId) -> PartitionId;

    /// Checks, without waiting, that the partition of `user` is available to this connection.
    ///
    /// # Errors
    /// `Unavailable`. [`GatewayLease::poll_partition`] reports when that ends.
    fn check_partition(&self, user: &UserId) -> Result<(), ServiceError>;

    /// Opens a stream, and says whether its session is new. The end of the returned connection does not end that session.
    fn open(
        self: Arc<Self>,
        number: i64,
        request: StreamRequest,
    ) -> ServiceFuture<'static, (Box<dyn Connection>, bool)>;

    /// Executes a write for a stream, which need not be open on this connection.
    fn execute<'a>(&'a self, number: i64, user: &'a UserId, command: StreamCommand) -> ServiceFuture<'a, CommandReply>;

    /// Records that the gateway has named everything again, which ends the other room members of its earlier connections.
    fn mark_synced(&self) -> ServiceFuture<'_, ()>;
}
