//! Posts each change of a public presence to the receivers in the settings. Source: See docs/reference/webhooks.md.
//!
//! The home of each partition posts the changes of its own users. The partition's group stores how far a receiver
//! is, so that the next home goes on from there. Each change is posted at least once.
//!
//! `attempt`, `rejections` and `backoff` are pure and know nothing of presences.

mod attempt;
mod backoff;
mod http;
mod monitor;
mod receiver;
mod registration;
mod rejections;
mod reset;
mod sender;
mod signature;

use crate::{
    messages::change_feed::{ChangesReply, ChangesRequest},
    node::Node,
};
use futures::future::join_all;
use receiver::Receiver;
use registration::Registration;
use reset::ResetSender;
use rollcall_api::stats::WebhookStats;
use rollcall_cluster::spawn_supervised;
use rollcall_config::Webhook;
use rollcall_presence::{
    PartitionId,
    webhook::{PROTOCOL_WITH_WEBHOOK_STATE, WebhookUpdate},
};
use sender::PartitionSender;
pub(crate) use signature::SecretError;
use signature::Secrets;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

/// The partition that schedules the resets of all partitions.
const FIRST: PartitionId = PartitionId(0);
/// How often a waiting task checks whether it has work.
const TICK: Duration = Duration::from_secs(1);
/// Requests to other partitions that one task has in flight, well below the limit of a peer link.
const UPDATE_CONCURRENCY: usize = 64;

/// Why webhooks cannot be sent.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// A secret cannot be used.
    #[error("webhook {name}: {source}")]
    Secret {
        /// The webhook.
        name: String,
        /// The cause.
        source: SecretError,
    },
    /// The system has no CA certificates, or TLS cannot be initialized.
    #[error("cannot start webhook delivery: {0}")]
    Client(String),
}

impl WebhookError {
    /// Whether the settings or the files that they name are wrong.
    #[must_use]
    pub fn is_configuration(&self) -> bool {
        match self {
            Self::Secret { source: SecretError::Malformed(_), .. } => true,
            Self::Secret { source: SecretError::Unreadable { source, .. }, .. } => {
                source.kind() == std::io::ErrorKind::NotFound
            }
            Self::Client(_) => false,
        }
    }
}

/// All receivers of a node.
#[derive(Default)]
pub struct Webhooks {
    receivers: Vec<Arc<Receiver>>,
}

/// The current secrets of a webhook, for comparison with other nodes. `None` if the file cannot be used.
pub(crate) fn secrets_of(webhook: &Webhook) -> Option<Vec<Vec<u8>>> {
    Secrets::read(&webhook.secret_file).ok().map(Secrets::into_sorted)
}

/// Checks that the secrets of all webhooks can be read.
///
/// # Errors
/// [`WebhookError`].
pub(crate) fn check(webhooks: &[Webhook]) -> Result<(), WebhookError> {
    for webhook in webhooks {
        let secrets = Secrets::read(&webhook.secret_file);
        secrets.map_err(|source| WebhookError::Secret { name: webhook.name.clone(), source })?;
    }
    Ok(())
}

/// Whether every member can store the state of webhooks.
fn stores_state(node: &Node) -> bool {
    node.homes.peers().protocol_version() >= PROTOCOL_WITH_WEBHOOK_STATE
}

/// Stores an update in a partition, wherever its home is. Returns the number of its pending reset or 0, and `None` on failure.
async fn update(node: &Node, partition: PartitionId, webhook: &str, update: WebhookUpdate) -> Option<u64> {
    match node.homes.request_changes(partition, ChangesRequest::UpdateWebhook { webhook: webhook.into(), update }).await
    {
        Ok(ChangesReply::At(reset)) => Some(reset),
        _ => None,
    }
}

impl Webhooks {
    /// The receivers in the settings.
    ///
    /// # Errors
    /// [`WebhookError`].
    pub fn new(webhooks: &[Webhook]) -> Result<Self, WebhookError> {
        check(webhooks)?;
        let receivers = webhooks.iter().map(|settings| Receiver::new(settings).map(Arc::new));
        Ok(Self { receivers: receivers.collect::<Result<_, _>>()? })
    }

    /// Registers the webhooks and starts to post. Call it before clients are admitted, so that no change precedes the registration. The
    /// tasks run until they are aborted.
    pub(crate) async fn start(&self, node: &Arc<Node>) -> Vec<JoinHandle<()>> {
        let mut tasks = Vec::new();
        let registrations = self.receivers.iter().map(|receiver| Registration::start(node, &receiver.settings.name));
        for (receiver, registration) in self.receivers.iter().zip(join_all(registrations).await) {
            let resets = ResetSender::new(node, receiver, registration.is_new_cluster);
            tasks.push(spawn_supervised("resetting a webhook", move || resets.clone().run()));
            tasks.push(spawn_supervised("registering a webhook", move || registration.clone().run()));
            for home in node.homes.partitions() {
                let (node, home, receiver) = (node.clone(), home.clone(), receiver.clone());
                let run = move || PartitionSender::run(node.clone(), home.clone(), receiver.clone());
                tasks.push(spawn_supervised("posting to a webhook", run));
            }
        }
        let (node, receivers) = (node.clone(), self.receivers.clone());
        tasks.push(spawn_supervised("monitoring webhooks", move || monitor::run(node.clone(), receivers.clone())));
        tasks
    }

    /// The metrics of each webhook by its name, including those that only other nodes have.
    pub(crate) fn stats(&self, node: &Node) -> BTreeMap<String, WebhookStats> {
        monitor::metrics(node, &self.receivers)
    }
}
