//! New connections of clients and gateways.

use super::{
    connection::{ConnectRequest, Connection, Welcome},
    error::ServiceError,
    gateway::{ConnectedGateway, GatewayRequest},
};
use async_trait::async_trait;
use std::time::Duration;

/// New connections of clients and gateways.
#[async_trait]
pub trait ConnectService: Send + Sync {
    /// Registers a connection. Its session is durable when this returns.
    ///
    /// # Errors
    /// `LimitExceeded`, `Unavailable`.
    async fn connect(&self, request: ConnectRequest) -> Result<(Welcome, Box<dyn Connection>), ServiceError>;

    /// The same for a client that has been `queued` in front of the service. Dropping the future leaves nothing half open.
    async fn connect_after(
        &self,
        request: ConnectRequest,
        _queued: Duration,
    ) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        self.connect(request).await
    }

    /// Registers a gateway, or resumes one. This needs the homes of a majority of the partitions.
    async fn connect_gateway(&self, request: GatewayRequest) -> Result<ConnectedGateway, ServiceError>;

    /// Whether so many resumes wait in [`Self::connect_after`] that further handshakes should wait for one of those calls to end.
    fn has_resume_backlog(&self) -> bool {
        false
    }

    /// The error, with its retry delay, for a handshake that can wait no longer behind that backlog.
    fn reject_handshake(&self) -> ServiceError {
        ServiceError::Unavailable { why: "too many connections are being opened", after_ms: 1_000 }
    }
}
