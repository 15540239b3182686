//! Posts the events of one partition's rooms to one receiver, while this node is their home.
//!
//! The events are in the partition's outbox for the webhook, and leave it once the receiver has accepted them. Rejected events simply stay
//! there, so the next home finds them without a stored list.

use super::{
    attempt::Item,
    context::Context,
    delivery::{Delivery, Key, READ_AHEAD_ITEMS},
    rejections::Rejections,
    sender::Sender,
    stream::Stream,
};
use crate::home::partition::HomePartition;
use rollcall_api::rooms::room_change_json;
use rollcall_presence::{
    limits::RESTORED_VERSION_GAP,
    occupancy::{NamedRooms, OCCUPANTS_PER_UPDATE, Occupancy, OccupancyUpdate, Occupant, RoomEvent, UNDELIVERED_MAX},
    webhook::{WebhookState, WebhookUpdate},
};
use std::sync::Arc;
use tokio::sync::watch;

/// After how many revisions of the partition the progress is stored. It only serves to notice the jump of a recovery or repair.
const PROGRESS_STEP: u64 = 1 << 20;

/// The events as items, oldest first.
fn items(events: impl IntoIterator<Item = (Occupant, RoomEvent)>) -> Vec<Item<Occupant>> {
    let item =
        |(key, event): (Occupant, RoomEvent)| Item { json: room_change_json(&key, event), key, version: event.version };
    let mut items: Vec<_> = events.into_iter().map(item).collect();
    items.sort_by_key(|item| item.version);
    items
}

impl Key for Occupant {
    const EVENT: &str = "room.changed";
    const FIELD: &str = "changes";

    fn current_items(stream: &Stream, home: &HomePartition, keys: &[Self]) -> Option<Vec<Item<Self>>> {
        let mut events = Vec::new();
        for key in keys {
            events.extend(home.webhooks.room_event(&stream.name, key).ok()?.map(|event| (key.clone(), event)));
        }
        Some(items(events))
    }
}

/// How far the listing that follows a reset has come.
#[derive(Debug, PartialEq, Eq)]
enum ListingPhase {
    /// The occupants after this one have no event yet.
    Enqueuing(Option<Occupant>),
    /// The home may not have recorded everyone yet.
    Recording,
    /// The listing is done once a pass over the outbox has delivered everything.
    Delivering,
}

/// What is posted of one partition's rooms to one receiver.
pub(super) struct RoomSender {
    home: Arc<HomePartition>,
    stream: Arc<Stream>,
    rooms: NamedRooms,
    delivery: Delivery<Occupant>,
    changes: watch::Receiver<()>,
    /// The current pass over the outbox continues after this occupant.
    cursor: Option<Occupant>,
    /// The version of the latest event when that pass began.
    pass_version: u64,
    /// The number of the request, and its progress.
    listing: Option<(u64, ListingPhase)>,
}

impl Sender for RoomSender {
    type Key = Occupant;

    fn load(context: &Arc<Context>, home: &Arc<HomePartition>, stream: &Arc<Stream>) -> Option<Self> {
        Some(Self {
            home: home.clone(),
            stream: stream.clone(),
            rooms: stream.receiver.settings.rooms.iter().collect(),
            delivery: Delivery::new(context, home, stream, Rejections::load([]))?,
            changes: home.webhooks.occupancy_changes(),
            cursor: None,
            pass_version: 0,
            listing: None,
        })
    }

    fn delivery(&mut self) -> &mut Delivery<Occupant> {
        &mut self.delivery
    }

    async fn maintain(&mut self, state: &WebhookState) -> Option<bool> {
        self.changes.mark_unchanged();
        let occupancy = self.home.webhooks.occupancy().ok()?;
        // The settings of the home decide. If every node could set its own, a rolling change would reset the receiver again and again.
        let stored = occupancy.subscriptions.get(self.name()).filter(|stored| stored.rooms == self.rooms);
        let Some(undelivered) = stored.map(|stored| stored.undelivered) else {
            let update = OccupancyUpdate::Subscribe { webhook: self.name().into(), rooms: self.rooms.clone() };
            return self.home.webhooks.update_occupancy(update).await.then_some(true);
        };
        let (revision, progress) =
            (self.home.change_feed.revision().ok()?, self.home.webhooks.webhook_progress(self.name()).ok()??);
        if state.reports.pending().is_some() {
            return Some(false);
        }
        if revision.saturating_sub(progress) >= RESTORED_VERSION_GAP {
            self.home.webhooks.update_webhook(self.name(), WebhookUpdate::RequireReset).await.then_some(())?;
        } else if revision.saturating_sub(progress) >= PROGRESS_STEP {
            self.home.webhooks.save_progress(self.name(), revision).await.then_some(())?;
        } else if state.is_paused && undelivered > UNDELIVERED_MAX / 2 {
            // The coming reset replaces these events. A full outbox would require the next one at the first exit.
            let events = self.home.webhooks.room_events(self.name(), None, OCCUPANTS_PER_UPDATE).ok()?;
            self.acknowledge(events.into_iter().map(|(occupant, event)| (occupant, event.version)).collect()).await?;
        } else {
            return Some(false);
        }
        Some(true)
    }

    async fn send(&mut self, listing: Option<u64>, _resets: &watch::Receiver<()>) -> Option<bool> {
        let occupancy = self.home.webhooks.occupancy().ok()?;
        if let Some(request) = listing {
            self.continue_listing(request, occupancy.generation).await?;
        }
        let accepted = self.delivery.retry_rejected().await;
        self.acknowledge(accepted).await?;
        self.send_next(&occupancy).await
    }

    async fn changed(&mut self) {
        let _ = self.changes.changed().await;
    }
}

impl RoomSender {
    fn name(&self) -> &str {
        &self.stream.name
    }

    async fn continue_listing(&mut self, request: u64, generation: u64) -> Option<()> {
        let phase = match self.listing.take() {
            Some((current, phase)) if current == request => phase,
            _ => {
                self.delivery.start_over().await;
                ListingPhase::Enqueuing(None)
            }
        };
        let mut phase = match phase {
            ListingPhase::Enqueuing(after) => self.enqueue(after.as_ref()).await?,
            later => later,
        };
        if phase == ListingPhase::Recording && self.home.webhooks.has_recorded_everyone(generation).await {
            (phase, self.cursor) = (ListingPhase::Delivering, None);
        }
        self.listing = Some((request, phase));
        Some(())
    }

    /// Gives the next occupants after `after` an event.
    async fn enqueue(&self, after: Option<&Occupant>) -> Option<ListingPhase> {
        let mut occupants = self.home.webhooks.occupants(after).ok()?;
        let last = occupants.last().filter(|_| occupants.len() == OCCUPANTS_PER_UPDATE).cloned();
        occupants.retain(|occupant| self.rooms.contains(&occupant.room));
        if !occupants.is_empty() {
            let update = OccupancyUpdate::List { webhook: self.name().into(), occupants };
            self.home.webhooks.update_occupancy(update).await.then_some(())?;
        }
        Some(if last.is_some() { ListingPhase::Enqueuing(last) } else { ListingPhase::Recording })
    }

    /// Posts the next events, if an attempt is due. Returns whether there is more to do now.
    async fn send_next(&mut self, occupancy: &Occupancy) -> Option<bool> {
        let is_enqueuing = matches!(self.listing, Some((_, ListingPhase::Enqueuing(_))));
        let Some(plan) = self.delivery.plan(occupancy.version) else { return Some(is_enqueuing) };
        let limit = if self.delivery.is_stalled() { READ_AHEAD_ITEMS } else { OCCUPANTS_PER_UPDATE };
        let events = self.home.webhooks.room_events(self.name(), self.cursor.as_ref(), limit).ok()?;
        if !events.is_empty() {
            // A home that was replaced must not repeat old events after a reset.
            self.home.confirm_lease().await.ok()?;
        }
        let last = events.last().filter(|_| events.len() == limit).map(|(occupant, _)| occupant.clone());
        let (named, unnamed): (Vec<_>, Vec<_>) = events.into_iter().partition(|(of, _)| self.rooms.contains(&of.room));
        let is_delivered = self.delivery.deliver(items(named), plan, occupancy.version).await;
        let unnamed = unnamed.into_iter().map(|(occupant, event)| (occupant, event.version));
        let done = std::mem::take(&mut self.delivery.accepted).into_iter().chain(unnamed).collect();
        self.acknowledge(done).await?;
        if !is_delivered {
            return Some(is_enqueuing);
        }
        self.delivery.forget_attempts();
        if std::mem::replace(&mut self.cursor, last).is_none() {
            self.pass_version = occupancy.version;
        }
        if self.cursor.is_none() {
            self.finish_pass().await?;
        }
        // Events before the cursor may have arrived during this pass.
        Some(is_enqueuing || self.cursor.is_some() || self.pass_version != occupancy.version)
    }

    async fn finish_pass(&mut self) -> Option<()> {
        if let Some((request, ListingPhase::Delivering)) = self.listing
            && !self.has_rejected_entry()
        {
            self.home.webhooks.update_webhook(self.name(), WebhookUpdate::FinishListing(request)).await.then_some(())?;
            self.listing = None;
        }
        if self.listing.is_none() {
            self.delivery.behind_since = None;
        }
        Some(())
    }

    /// Whether the receiver rejects a user who is present. `room.synced` would tell it that this user is absent.
    fn has_rejected_entry(&self) -> bool {
        let is_exit = |of| {
            self.home.webhooks.room_event(self.name(), of).is_ok_and(|event| event.is_none_or(|it| !it.is_present))
        };
        !self.delivery.rejections.iter().all(|(occupant, _)| is_exit(occupant))
    }

    async fn acknowledge(&self, events: Vec<(Occupant, u64)>) -> Option<()> {
        for events in events.chunks(OCCUPANTS_PER_UPDATE) {
            let update = OccupancyUpdate::Acknowledge { webhook: self.name().into(), events: events.to_vec() };
            self.home.webhooks.update_occupancy(update).await.then_some(())?;
        }
        Some(())
    }
}
