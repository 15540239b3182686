//! The presence service that the API calls. It passes every call to the homes of the users that it concerns.

mod backup;
mod bans;
mod cluster;
mod connect;
mod groups;
mod health;
mod polling;
mod presences;
mod rooms;
mod users;

use super::keys::certificates::CertificatesInUse;
use crate::{
    admin::{backups::create::BackupCreator, operations::Admin, status::ClusterView},
    edge::{node::Node, reads::presences::Reads},
    requests::table::RoutedRequest,
    webhooks::Webhooks,
};
use rollcall_api::service::{Caller, PresenceService, ServiceError};
use rollcall_presence::UserId;
use std::sync::Arc;

pub struct NodeService {
    node: Arc<Node>,
    view: ClusterView,
    admin: Arc<dyn Admin>,
    backups: BackupCreator,
    webhooks: Arc<Webhooks>,
    certificates: CertificatesInUse,
}

impl NodeService {
    /// The service of `node`. `view` serves an operator's requests, `admin` executes an operator's commands.
    #[must_use]
    pub fn new(node: Arc<Node>, view: ClusterView, admin: Arc<dyn Admin>) -> Self {
        Self {
            node,
            view,
            admin,
            backups: BackupCreator::default(),
            webhooks: Arc::default(),
            certificates: CertificatesInUse::default(),
        }
    }

    /// The same service, which also reports what is posted to the receivers of webhooks.
    #[must_use]
    pub fn with_webhooks(self, webhooks: Arc<Webhooks>) -> Self {
        Self { webhooks, ..self }
    }

    /// The same service, which also reports when the certificates expire.
    pub(crate) fn with_certificates(self, certificates: CertificatesInUse) -> Self {
        Self { certificates, ..self }
    }

    async fn request<R: RoutedRequest>(
        &self,
        caller: &Caller,
        user: &UserId,
        request: R,
    ) -> Result<R::Reply, ServiceError> {
        Reads::of(&self.node, caller).request(user, request).await
    }
}

impl PresenceService for NodeService {}
