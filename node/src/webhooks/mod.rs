//! Posts each change of a public presence to the receivers in the settings. Source: contract, section 13.
//!
//! The home of each partition posts the changes of its own users. The partition's group stores how far a receiver
//! is, so that the next home goes on from there. Each change is posted at least once.

mod retry;
mod sender;
mod signature;

use crate::node::Node;
use parking_lot::Mutex;
use rollcall_api::figures::WebhookFigures;
use rollcall_cluster::spawn_restarted;
use rollcall_config::Webhook;
use rollcall_presence::PartitionId;
use sender::PartitionSender;
pub(crate) use signature::SecretError;
use signature::Secrets;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::{Semaphore, watch},
    task::JoinHandle,
    time::Instant,
};

/// How long a receiver may take to answer. Contract, section 13.
const ANSWER_MAX: Duration = Duration::from_secs(15);
/// Requests to one receiver at a time, from one node. Its partitions take turns.
const AT_ONCE: usize = 4;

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
    /// The system has no certificate authorities, or TLS cannot be spoken.
    #[error("webhooks cannot be sent: {0}")]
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

/// What was posted to a receiver since the start.
#[derive(Debug, Default)]
struct Deliveries {
    sent: u64,
    failed: u64,
    /// Since when the receiver has not taken the changes of a partition, for each that it lacks some of.
    behind_since: BTreeMap<PartitionId, Instant>,
}

/// One receiver.
struct Receiver {
    settings: Webhook,
    client: reqwest::Client,
    permits: Semaphore,
    deliveries: Mutex<Deliveries>,
    /// How many requests it has taken. Senders that wait to try again watch it.
    taken: watch::Sender<u64>,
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

/// An HTTP client that follows no redirects and believes the system's authorities.
fn client(is_tls: bool) -> Result<reqwest::Client, WebhookError> {
    let failed = |error: &dyn std::fmt::Display| WebhookError::Client(error.to_string());
    let mut builder = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(ANSWER_MAX)
        .user_agent("rollcall");
    if is_tls {
        for certificate in rustls_native_certs::load_native_certs().certs {
            builder =
                builder.add_root_certificate(reqwest::Certificate::from_der(&certificate).map_err(|e| failed(&e))?);
        }
    }
    builder.build().map_err(|e| failed(&e))
}

impl Webhooks {
    /// The receivers in the settings.
    ///
    /// # Errors
    /// [`WebhookError`].
    pub fn new(webhooks: &[Webhook]) -> Result<Self, WebhookError> {
        check(webhooks)?;
        let receivers = webhooks.iter().map(|settings| {
            let client = client(settings.url.starts_with("https"))?;
            let (permits, deliveries, taken) = (Semaphore::new(AT_ONCE), Mutex::default(), watch::Sender::default());
            Ok(Arc::new(Receiver { settings: settings.clone(), client, permits, deliveries, taken }))
        });
        Ok(Self { receivers: receivers.collect::<Result<_, _>>()? })
    }

    /// Starts to post. The tasks run until they are aborted.
    pub(crate) fn begin(&self, node: &Arc<Node>) -> Vec<JoinHandle<()>> {
        let mut tasks = Vec::new();
        for receiver in &self.receivers {
            for home in node.homes.partitions() {
                let (node, home, receiver) = (node.clone(), home.clone(), receiver.clone());
                let run = move || PartitionSender::new(&node, &home, &receiver).run();
                tasks.push(spawn_restarted("posting to a webhook", run));
            }
        }
        tasks
    }

    /// What was sent to each receiver, by its name.
    pub(crate) fn figures(&self) -> BTreeMap<String, WebhookFigures> {
        let figures = |receiver: &Arc<Receiver>| {
            let deliveries = receiver.deliveries.lock();
            let behind_s = deliveries.behind_since.values().min().map(|since| since.elapsed().as_secs());
            WebhookFigures { sent: deliveries.sent, failed: deliveries.failed, behind_s }
        };
        self.receivers.iter().map(|receiver| (receiver.settings.name.clone(), figures(receiver))).collect()
    }
}
