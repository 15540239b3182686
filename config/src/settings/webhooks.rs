//! The settings of webhooks.

use super::section::SettingRow;
use crate::constraint::Constraint;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// An endpoint that receives changes of public presences, or of who is in rooms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// Identifies the webhook's delivery progress. A new name starts with the changes made after it is added.
    pub name: String,
    /// The URL to post to.
    pub url: String,
    /// The file with the signing secret: `whsec_` followed by base64. During rotation it holds both secrets, one per line.
    pub secret_file: PathBuf,
    /// Limits presence events to user ids with this prefix.
    #[serde(default)]
    pub users: Option<String>,
    /// The kinds of events that it receives.
    #[serde(default = "presence_events")]
    pub events: Vec<WebhookEvents>,
    /// The rooms that it receives room events for: ids and patterns.
    #[serde(default)]
    pub rooms: Vec<String>,
    /// A PEM file with more certificates to trust for its URL.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
}

/// A kind of webhook events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WebhookEvents {
    /// Changes of public presences.
    Presence,
    /// Users who enter or leave rooms.
    Rooms,
}

fn presence_events() -> Vec<WebhookEvents> {
    vec![WebhookEvents::Presence]
}

/// The one row of the webhooks, which have no section.
pub(crate) const WEBHOOKS: &[SettingRow] = &[SettingRow {
    section: "webhooks",
    key: "webhooks",
    what: "Endpoints that receive changes of public presences or of who is in rooms, signed according to Standard Webhooks 1.0.",
    constraint: Constraint::Webhooks,
    reason: "Lets a backend react to changes without holding a connection. Configure the same webhooks on every node",
}];
