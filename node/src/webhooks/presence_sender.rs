//! Posts the changes of one partition's users to one receiver, while this node is their home.
//!
//! Every attempt reads the latest states again. The progress moves past a change only once it is accepted or its user is on the list of
//! rejected users, and both are stored by one command.

use super::{
    attempt::{Item, Plan},
    context::Context,
    delivery::{Delivery, Key, READ_AHEAD_ITEMS},
    partitions::TICK,
    rejections::Rejections,
    sender::Sender,
    stream::{Stream, stream_name},
};
use crate::{
    home::partition::HomePartition,
    routing::changes::{ChangesFollower, PartitionEvent},
    wire::change_feed::ChangedPresence,
};
use rollcall_api::wire::EncodedPresence;
use rollcall_config::WebhookEvents;
use rollcall_presence::{
    UserId,
    webhook::{RejectedUser, WebhookState, WebhookUpdate},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// How often the group stores how far the receiver is. After a failover, the changes since then are posted again.
const SAVE_INTERVAL: Duration = Duration::from_secs(15);

/// The presences that the receiver wants, oldest first.
fn items(stream: &Stream, presences: &[ChangedPresence]) -> Vec<Item<UserId>> {
    let prefix = stream.receiver.settings.users.as_deref().unwrap_or_default();
    let wanted = presences.iter().filter(|changed| changed.presence.user.starts_with(prefix));
    let encoded = wanted.map(|changed| (EncodedPresence::new(&changed.presence, false), changed.revision));
    let mut items: Vec<_> =
        encoded.map(|(one, revision)| Item { key: one.user, version: revision, json: one.json }).collect();
    items.sort_by_key(|item| item.version);
    items
}

impl Key for UserId {
    const EVENT: &str = "presence.changed";
    const FIELD: &str = "presences";

    fn current_items(stream: &Stream, home: &HomePartition, keys: &[Self]) -> Option<Vec<Item<Self>>> {
        Some(items(stream, &home.change_feed.current_presences(keys).ok()?))
    }
}

/// The listing that follows a reset.
struct Listing {
    request: u64,
    follower: ChangesFollower,
}

/// Changes that were read together.
struct Batch {
    presences: BTreeMap<UserId, ChangedPresence>,
    /// The position after them.
    follower: ChangesFollower,
    /// The revision up to which they are complete; `None` in the middle of a list.
    up_to: Option<u64>,
}

/// What is posted of one partition's users to one receiver.
pub(super) struct PresenceSender {
    context: Arc<Context>,
    home: Arc<HomePartition>,
    stream: Arc<Stream>,
    /// The revision up to which everything is delivered or rejected.
    progress: u64,
    saved: (u64, Instant),
    follower: ChangesFollower,
    listing: Option<Listing>,
    delivery: Delivery<UserId>,
    /// The `users` setting as the partition has stored it.
    stored_users: Option<Box<str>>,
}

impl Sender for PresenceSender {
    type Key = UserId;

    fn load(context: &Arc<Context>, home: &Arc<HomePartition>, stream: &Arc<Stream>) -> Option<Self> {
        let name = &stream.name;
        let progress = home.webhooks.webhook_progress(name).ok()??;
        let rejected = home.group().read(|view| view.rejected_users(name)).ok()?.ok()?;
        let rejections = Rejections::load(rejected.into_iter().map(|RejectedUser { user, since }| (user, since)));
        Some(Self {
            context: context.clone(),
            home: home.clone(),
            stream: stream.clone(),
            progress,
            saved: (progress, Instant::now()),
            follower: ChangesFollower::after(home.id(), progress),
            listing: None,
            stored_users: home.group().read(|view| view.webhook_users(name)).ok()?.ok()?,
            delivery: Delivery::new(context, home, stream, rejections)?,
        })
    }

    fn delivery(&mut self) -> &mut Delivery<UserId> {
        &mut self.delivery
    }

    async fn maintain(&mut self, _: &WebhookState) -> Option<bool> {
        // The settings of the home decide, as for rooms.
        let users = self.stream.receiver.settings.users.as_deref().unwrap_or_default();
        if self.stored_users.as_deref() == Some(users) {
            return Some(false);
        }
        self.stored_users = Some(users.into());
        self.home.webhooks.update_webhook(self.name(), WebhookUpdate::SetUsers(users.into())).await.then_some(true)
    }

    fn skip_to(&mut self, revision: u64) {
        self.progress = revision;
        self.follower = ChangesFollower::after(self.home.id(), revision);
        self.delivery.forget_attempts();
    }

    async fn send(&mut self, listing: Option<u64>, resets: &watch::Receiver<()>) -> Option<bool> {
        if let Some(request) = listing
            && self.listing.as_ref().is_none_or(|listing| listing.request != request)
        {
            self.delivery.log.renew_ids(&*self.context.clock).await;
            self.skip_to(self.progress);
            self.listing = Some(Listing { request, follower: ChangesFollower::from_start(self.home.id()) });
        }
        self.delivery.retry_rejected().await;
        self.save().await;
        let revision = self.home.change_feed.revision().ok()?;
        let Some(plan) = self.delivery.plan(revision) else { return Some(false) };
        self.send_next(plan, revision, resets.clone()).await;
        self.save().await;
        Some(true)
    }
}

impl PresenceSender {
    fn name(&self) -> &str {
        &self.stream.name
    }

    /// Waits for the next batch and posts it. A reset ends the wait.
    async fn send_next(&mut self, plan: Plan, revision: u64, mut resets: watch::Receiver<()>) {
        let batch = tokio::select! {
            biased;
            _ = resets.changed() => return,
            batch = self.read(revision) => batch,
        };
        let Some(Batch { presences, follower, up_to }) = batch else {
            self.require_reset().await;
            return;
        };
        // Newer versions follow the listing as changes.
        let is_wanted = |changed: &ChangedPresence| self.listing.is_none() || changed.revision <= self.progress;
        let presences: Vec<_> = presences.into_values().filter(is_wanted).collect();
        if !self.delivery.deliver(items(&self.stream, &presences), plan, revision).await {
            return;
        }
        self.delivery.forget_attempts();
        match (&mut self.listing, up_to) {
            (Some(listing), None) => listing.follower = follower,
            (Some(listing), Some(_)) => {
                listing.follower = follower;
                let finished = WebhookUpdate::FinishListing(listing.request);
                // The rejected users must be stored first. After a failure, the listing is repeated.
                if !(self.save().await && self.home.webhooks.update_webhook(self.name(), finished).await) {
                    sleep(TICK).await;
                }
                self.listing = None;
            }
            (None, _) => {
                (self.follower, self.progress) = (follower, up_to.unwrap_or(self.progress));
                self.delivery.behind_since = self.delivery.behind_since.filter(|_| up_to.is_none());
            }
        }
    }

    /// Reads one page of changes, or several up to `revision` for a retry. `None` if the partition does not know what has changed.
    async fn read(&self, revision: u64) -> Option<Batch> {
        let mut follower = self.listing.as_ref().map_or(&self.follower, |listing| &listing.follower).clone();
        let mut presences = BTreeMap::new();
        loop {
            let (page, up_to) = match follower.poll(&self.context.homes).await {
                Some(PartitionEvent::Changed { presences, up_to }) => (presences, up_to),
                Some(PartitionEvent::Unknown) => return None,
                None => continue,
            };
            let is_end = up_to.is_some_and(|up_to| page.is_empty() || up_to >= revision || self.listing.is_some());
            presences.extend(page.into_iter().map(|changed| (changed.presence.user.clone(), changed)));
            if !self.delivery.is_stalled() || is_end || presences.len() >= READ_AHEAD_ITEMS {
                return Some(Batch { presences, follower, up_to });
            }
        }
    }

    async fn require_reset(&mut self) {
        self.delivery.fall_behind();
        // A receiver of both kinds of events gets both resets.
        let settings = &self.stream.receiver.settings;
        for events in
            [WebhookEvents::Rooms, WebhookEvents::Presence].into_iter().filter(|it| settings.events.contains(it))
        {
            if !self
                .home
                .webhooks
                .update_webhook(&stream_name(&settings.name, events), WebhookUpdate::RequireReset)
                .await
            {
                return sleep(TICK).await;
            }
        }
    }

    /// Stores the progress now and then, and at once when the rejected users have changed. Returns `false` if that failed.
    async fn save(&mut self) -> bool {
        let (revision, (saved, saved_at)) = (self.progress, self.saved);
        let is_saved = if self.delivery.rejections.is_dirty {
            let rejected =
                self.delivery.rejections.iter().map(|(user, since)| RejectedUser { user: user.clone(), since });
            let update = WebhookUpdate::SaveProgress { revision, rejected: Some(rejected.collect()) };
            self.home.webhooks.update_webhook(self.name(), update).await
        } else if revision != saved && saved_at.elapsed() >= SAVE_INTERVAL {
            self.home.webhooks.save_progress(self.name(), revision).await
        } else {
            return true;
        };
        if is_saved {
            (self.saved, self.delivery.rejections.is_dirty) = ((revision, Instant::now()), false);
        }
        is_saved
    }
}
