//! New connections of clients and gateways.

use super::NodeService;
use crate::edge::{connections::opening, gateways};
use async_trait::async_trait;
use rollcall_api::{
    admission::gate::Priority,
    service::{ConnectRequest, ConnectService, ConnectedGateway, Connection, GatewayRequest, ServiceError, Welcome},
};
use std::time::Duration;

#[async_trait]
impl ConnectService for NodeService {
    async fn connect(&self, request: ConnectRequest) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        opening::connect(&self.node, request, Duration::ZERO).await
    }

    async fn connect_after(
        &self,
        request: ConnectRequest,
        queued: Duration,
    ) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        opening::connect(&self.node, request, queued).await
    }

    async fn connect_gateway(&self, request: GatewayRequest) -> Result<ConnectedGateway, ServiceError> {
        gateways::connect(&self.node, request).await
    }

    fn has_resume_backlog(&self) -> bool {
        self.node.gate.has_resume_backlog()
    }

    fn reject_handshake(&self) -> ServiceError {
        // Its token was not checked, so it alone must not pause the grace periods.
        self.node.gate.reject(if self.has_resume_backlog() { Priority::Resume } else { Priority::NewSession })
    }
}
