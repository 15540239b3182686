//! Posts changes of public presences, and of who is in rooms, to the receivers in the settings. See docs/reference/webhooks.md.
//!
//! The home of each partition posts the changes of its own users and rooms. The partition's group stores what a receiver lacks, so that
//! the next home goes on from there. Each change is posted at least once.
//!
//! `attempt`, `rejections` and `backoff` are pure, and independent of the kind of events.

mod attempt;
mod backoff;
mod context;
mod delivery;
mod error;
mod http;
mod monitor;
mod partitions;
mod presence_sender;
mod receiver;
mod registration;
mod rejections;
mod reset;
mod room_sender;
mod sender;
mod signature;
mod stream;

use crate::routing::homes::Homes;
pub(crate) use context::Context;
pub use error::WebhookError;
use futures::{FutureExt as _, future::join_all};
use presence_sender::PresenceSender;
pub use receiver::InProcessReceiver;
use receiver::Receiver;
use registration::Registration;
use reset::ResetSender;
use rollcall_api::stats::WebhookStats;
use rollcall_cluster::spawn_supervised;
use rollcall_config::{Webhook, WebhookEvents};
use rollcall_presence::UnixMs;
use room_sender::RoomSender;
use signature::Secrets;
use std::{collections::BTreeMap, sync::Arc};
use stream::Stream;
use tokio::task::JoinHandle;

/// All receivers of a node.
#[derive(Default)]
pub struct Webhooks {
    streams: Vec<Arc<Stream>>,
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

impl Webhooks {
    /// The receivers in the settings.
    ///
    /// # Errors
    /// [`WebhookError`].
    pub fn new(webhooks: &[Webhook]) -> Result<Self, WebhookError> {
        check(webhooks)?;
        let mut streams = Vec::new();
        for settings in webhooks {
            streams.extend(Stream::all_of(&Arc::new(Receiver::new(settings)?)));
        }
        Ok(Self { streams })
    }

    /// One webhook whose receiver runs in this process, for a simulation. Its URL and secret are not used.
    #[must_use]
    pub fn in_process(settings: &Webhook, receiver: InProcessReceiver) -> Self {
        Self { streams: Stream::all_of(&Arc::new(Receiver::in_process(settings, receiver))) }
    }

    /// Registers the webhooks and starts to post. The tasks run until they are aborted.
    pub(crate) async fn start(&self, context: &Arc<Context>) -> Vec<JoinHandle<()>> {
        let mut tasks = Vec::new();
        let registrations = self.streams.iter().map(|stream| Registration::start(context, stream));
        for (stream, registration) in self.streams.iter().zip(join_all(registrations).await) {
            let resets = ResetSender::new(context, stream, registration.is_new_cluster);
            tasks.push(spawn_supervised("resetting a webhook", move || resets.clone().run()));
            tasks.push(spawn_supervised("registering a webhook", move || registration.clone().run()));
            for home in context.homes.partitions() {
                let (context, home, stream) = (context.clone(), home.clone(), stream.clone());
                let run = move || {
                    let (context, home, stream) = (context.clone(), home.clone(), stream.clone());
                    match stream.events {
                        WebhookEvents::Presence => sender::run::<PresenceSender>(context, home, stream).boxed(),
                        WebhookEvents::Rooms => sender::run::<RoomSender>(context, home, stream).boxed(),
                    }
                };
                tasks.push(spawn_supervised("posting to a webhook", run));
            }
        }
        let (context, streams) = (context.clone(), self.streams.clone());
        tasks.push(spawn_supervised("monitoring webhooks", move || monitor::run(context.clone(), streams.clone())));
        tasks
    }

    /// The metrics of each webhook by its name, including those that only other nodes have.
    pub(crate) fn stats(&self, homes: &Homes, now: UnixMs) -> BTreeMap<String, WebhookStats> {
        monitor::metrics(homes, now, &self.streams)
    }
}
