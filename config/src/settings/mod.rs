//! Declares every setting once: description, type, default, constraint and rationale.
//!
//! A section's declaration creates its struct, its defaults and its rows in the [table](crate::table::table). The reference page and the
//! example file are generated from these rows, so the `///` texts of fields in a `section!` appear there.

mod auth;
mod cluster;
mod limits;
mod listeners;
mod log;
mod node;
mod presence;
pub(crate) mod section;
mod webhooks;

pub use auth::{Algorithm, Auth, AuthKey, AuthProvider, Scope};
pub use cluster::Cluster;
pub use limits::Limits;
pub use listeners::{Http, Peer};
pub use log::{Log, LogFormat};
pub use node::Node;
pub use presence::{Presence, Retention};
pub(crate) use webhooks::WEBHOOKS;
pub use webhooks::{Webhook, WebhookEvents};

use serde::{Deserialize, Serialize};

/// All settings of a node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Node identity and storage.
    pub node: Node,
    /// The client listener.
    pub http: Http,
    /// The listener for other nodes.
    pub peer: Peer,
    /// Token verification.
    pub auth: Auth,
    /// Session timing and visibility.
    pub presence: Presence,
    /// Cluster membership and replication.
    pub cluster: Cluster,
    /// Resource and rate limits.
    pub limits: Limits,
    /// The expiry of guests.
    pub retention: Retention,
    /// Logging.
    pub log: Log,
    /// Endpoints that receive presence changes.
    pub webhooks: Vec<Webhook>,
}
