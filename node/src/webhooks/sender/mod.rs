//! Posts the changes of one partition's users to one receiver, while this node is their home.
//!
//! Every attempt reads the latest states again. The progress moves past a change only once it is accepted or its user is on the list of
//! rejected users, and both are stored by one command.

mod delivery;
mod version4;

use super::{
    FIRST, TICK,
    attempt::Response,
    backoff::Backoff,
    receiver::{Backlog, Receiver, RequestLog},
    rejections::Rejections,
    stores_state, update,
};
use crate::{
    home::partition::HomePartition,
    limits::SYNC_RETRY_MS,
    node::Node,
    routing::changes::{ChangesFollower, PartitionEvent},
};
use rollcall_cluster::Role;
use rollcall_presence::{
    PublicPresence, UnixMs, UserId,
    webhook::{REJECTED_USERS_MAX, RejectedUser, WebhookUpdate},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// How often the group stores how far the receiver is. After a failover, the changes since then are posted again.
const SAVE_INTERVAL: Duration = Duration::from_secs(15);
/// How many users a retry reads ahead. More than can be rejected, so that it finds one that the receiver accepts.
const READ_AHEAD_USERS: usize = REJECTED_USERS_MAX + 1;

/// The listing that follows a reset.
struct Listing {
    request: u64,
    follower: ChangesFollower,
}

/// Changes that were read together.
struct Batch {
    presences: BTreeMap<UserId, PublicPresence>,
    /// The position after them.
    follower: ChangesFollower,
    /// The revision up to which they are complete; `None` in the middle of a list.
    up_to: Option<u64>,
}

/// The last attempt, if it failed.
#[derive(Clone, Copy)]
struct Stall {
    response: Response,
    /// The revision of the partition at that time.
    revision: u64,
}

/// What is posted of one partition to one receiver.
pub(super) struct PartitionSender {
    node: Arc<Node>,
    home: Arc<HomePartition>,
    receiver: Arc<Receiver>,
    resets: watch::Receiver<()>,
    /// The revision up to which everything is delivered or rejected.
    progress: u64,
    saved: (u64, Instant),
    follower: ChangesFollower,
    listing: Option<Listing>,
    /// Since when the receiver has lacked a change, not counting rejected users.
    behind_since: Option<UnixMs>,
    backoff: Backoff,
    stall: Option<Stall>,
    /// The versions that the receiver accepted of a batch that failed later. The retry skips them.
    accepted: BTreeMap<UserId, u64>,
    /// The user who was accepted last.
    canary: Option<UserId>,
    rejections: Rejections<UserId>,
    log: RequestLog,
}

impl PartitionSender {
    /// Posts whenever this node is the home.
    pub(super) async fn run(node: Arc<Node>, home: Arc<HomePartition>, receiver: Arc<Receiver>) {
        let mut role = home.role_changes();
        loop {
            let Ok(led) = role.wait_for(|role| matches!(role, Role::Leader { .. })).await.map(|role| (*role).clone())
            else {
                return;
            };
            let sending = async {
                if let Some(mut sender) = Self::load(&node, &home, &receiver).await {
                    while sender.step().await.is_some() {}
                }
                sleep(TICK).await;
            };
            tokio::select! {
                () = sending => {}
                _ = role.wait_for(|role| *role != led) => {}
            }
            // The next home posts what is left.
            receiver.status.lock().backlogs.remove(&home.id());
            home.forget_reset(&receiver.settings.name);
        }
    }

    /// A sender that continues from what is stored. `None` until the webhook is registered and the lease is confirmed.
    async fn load(node: &Arc<Node>, home: &Arc<HomePartition>, receiver: &Arc<Receiver>) -> Option<Self> {
        home.confirm_lease().await.ok()?;
        let name = &receiver.settings.name;
        if !stores_state(node) && home.webhook_progress(name).ok()?.is_none() {
            let revision = home.revision().ok()?;
            home.save_progress(name, revision).await;
        }
        let progress = home.webhook_progress(name).ok()??;
        let rejected = home.group().read(|view| view.rejected_users(name)).ok()?.ok()?;
        Some(Self {
            node: node.clone(),
            home: home.clone(),
            receiver: receiver.clone(),
            resets: home.webhook_resets(),
            progress,
            saved: (progress, Instant::now()),
            follower: ChangesFollower::after(home.id(), progress),
            listing: None,
            behind_since: home.webhook_state(name).ok()?.behind_since,
            backoff: Backoff::default(),
            stall: None,
            accepted: BTreeMap::new(),
            canary: None,
            rejections: Rejections::load(rejected.into_iter().map(|RejectedUser { user, since }| (user, since))),
            log: RequestLog::default(),
        })
    }

    fn name(&self) -> &str {
        &self.receiver.settings.name
    }

    /// Does the next piece of work, or waits a little. `None` if the store cannot be read.
    async fn step(&mut self) -> Option<()> {
        self.resets.mark_unchanged();
        let state = self.home.webhook_state(self.name()).ok()?;
        if let Some(request) = state.reports.pending() {
            self.fall_behind();
            self.report_reset(request).await?;
        } else if state.is_paused {
            self.fall_behind();
            self.wait().await;
        } else if !stores_state(&self.node) && self.home.is_reset_requested(self.name()) {
            self.reset_under_version_4().await;
        } else {
            if let Some(request) = state.listings.pending()
                && self.listing.as_ref().is_none_or(|listing| listing.request != request)
            {
                self.log.renew_ids(&*self.node.clock).await;
                self.continue_after(self.progress);
                self.listing = Some(Listing { request, follower: ChangesFollower::from_start(self.home.id()) });
            }
            self.retry_rejected().await;
            self.save().await;
            self.send_next().await?;
            self.save().await;
        }
        self.publish_backlog();
        Some(())
    }

    async fn wait(&mut self) {
        let _ = timeout(TICK, self.resets.changed()).await;
    }

    /// Has the first partition schedule a reset, which replaces all changes so far.
    async fn report_reset(&mut self, request: u64) -> Option<()> {
        let revision = self.home.revision().ok()?;
        if update(&self.node, FIRST, self.name(), WebhookUpdate::ScheduleReset).await.is_some()
            && self.home.update_webhook(self.name(), WebhookUpdate::FinishReport { request, revision }).await
        {
            self.continue_after(revision);
        }
        // A restore requires a reset for every user. One report covers many.
        sleep(Duration::from_millis(SYNC_RETRY_MS)).await;
        Some(())
    }

    fn continue_after(&mut self, revision: u64) {
        self.progress = revision;
        self.follower = ChangesFollower::after(self.home.id(), revision);
        self.forget_attempts();
    }

    fn forget_attempts(&mut self) {
        (self.backoff, self.stall) = (Backoff::default(), None);
        self.accepted.clear();
    }

    /// Reads and posts the next batch, if an attempt is due.
    async fn send_next(&mut self) -> Option<()> {
        let revision = self.home.revision().ok()?;
        let Some(plan) = self.plan(revision) else {
            self.wait().await;
            return Some(());
        };
        let mut resets = self.resets.clone();
        let batch = tokio::select! {
            biased;
            _ = resets.changed() => return Some(()),
            batch = self.read(revision) => batch,
        };
        let Some(Batch { presences, follower, up_to }) = batch else {
            self.require_reset().await;
            return Some(());
        };
        // Newer versions follow the listing as changes.
        let is_wanted = |presence: &PublicPresence| self.listing.is_none() || presence.version <= self.progress;
        let presences: Vec<_> = presences.into_values().filter(is_wanted).collect();
        if let Some(response) = self.deliver(&presences, plan).await {
            self.stall = Some(Stall { response, revision });
            return Some(());
        }
        self.forget_attempts();
        match (&mut self.listing, up_to) {
            (Some(listing), None) => listing.follower = follower,
            (Some(listing), Some(_)) => {
                listing.follower = follower;
                let finished = WebhookUpdate::FinishListing(listing.request);
                // The rejected users must be stored first. After a failure, the listing is repeated.
                if !(self.save().await && self.home.update_webhook(self.name(), finished).await) {
                    sleep(TICK).await;
                }
                self.listing = None;
            }
            (None, _) => {
                (self.follower, self.progress) = (follower, up_to.unwrap_or(self.progress));
                self.behind_since = self.behind_since.filter(|_| up_to.is_none());
            }
        }
        Some(())
    }

    /// Reads one page of changes, or several up to `revision` for a retry. `None` if the partition does not know what has changed.
    async fn read(&self, revision: u64) -> Option<Batch> {
        let mut follower = self.listing.as_ref().map_or(&self.follower, |listing| &listing.follower).clone();
        let mut presences = BTreeMap::new();
        loop {
            let (page, up_to) = match follower.poll(&self.node.homes).await {
                Some(PartitionEvent::Changed { presences, up_to }) => (presences, up_to),
                Some(PartitionEvent::Unknown) => return None,
                None => continue,
            };
            let is_end = up_to.is_some_and(|up_to| page.is_empty() || up_to >= revision || self.listing.is_some());
            presences.extend(page.into_iter().map(|presence| (presence.user.clone(), presence)));
            if self.stall.is_none() || is_end || presences.len() >= READ_AHEAD_USERS {
                return Some(Batch { presences, follower, up_to });
            }
        }
    }

    async fn require_reset(&mut self) {
        self.fall_behind();
        if !stores_state(&self.node) {
            self.reset_under_version_4().await;
        } else if !self.home.update_webhook(self.name(), WebhookUpdate::RequireReset).await {
            sleep(TICK).await;
        }
    }

    /// Stores the progress now and then, and at once when the rejected users have changed. Returns `false` if that failed.
    async fn save(&mut self) -> bool {
        let (revision, (saved, saved_at)) = (self.progress, self.saved);
        let is_saved = if self.rejections.is_dirty {
            let rejected = self.rejections.iter().map(|(user, since)| RejectedUser { user: user.clone(), since });
            let update = WebhookUpdate::SaveProgress { revision, rejected: Some(rejected.collect()) };
            self.home.update_webhook(self.name(), update).await
        } else if revision != saved && saved_at.elapsed() >= SAVE_INTERVAL {
            self.home.save_progress(self.name(), revision).await
        } else {
            return true;
        };
        if is_saved {
            (self.saved, self.rejections.is_dirty) = ((revision, Instant::now()), false);
        }
        is_saved
    }

    /// Starts the lag unless it is running.
    fn fall_behind(&mut self) {
        self.behind_since.get_or_insert(self.node.clock.unix_ms());
        self.publish_backlog();
    }

    fn publish_backlog(&self) {
        let behind_since = self.rejections.iter().map(|(_, since)| since).chain(self.behind_since).min();
        let backlog = Backlog { behind_since, rejected_users: self.rejections.iter().len() };
        self.receiver.status.lock().backlogs.insert(self.home.id(), backlog);
    }
}
