//! What a partition stores about a webhook in addition to its progress, and the updates that change it.
//!
//! A receiver forgets all presences on a reset, so a reset has three durable steps. A partition that needs one pauses and reports it to
//! partition 0. One node sends the reset. Then every partition lists its users again. Each step is a [`RequestCounter`] counter, so a
//! request that arrives while the step runs is not lost.

use crate::{UnixMs, id::UserId, limits::RESTORED_VERSION_GAP};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

/// Maximum rejected users per webhook and partition. With the longest ids, their list still fits into one command.
pub const REJECTED_USERS_MAX: usize = 1_000;

/// Counts the requests for a step, and up to which one they are done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct RequestCounter {
    made: u64,
    done: u64,
}

impl RequestCounter {
    /// The number of the latest request, unless it is done.
    #[must_use]
    pub fn pending(self) -> Option<u64> {
        (self.made > self.done).then_some(self.made)
    }

    fn finish(&mut self, request: u64) {
        self.done = self.done.max(request.min(self.made));
    }
}

/// The state of a webhook in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct WebhookState {
    /// Since when the receiver has lacked a change.
    pub behind_since: Option<UnixMs>,
    /// Whether the partition sends nothing until the next reset.
    pub is_paused: bool,
    /// Resets that this partition has to report to partition 0.
    pub reports: RequestCounter,
    /// Resets to send. Only those of partition 0 count.
    pub resets: RequestCounter,
    /// Listings of all users who are not offline or show a text, or of all occupants of rooms.
    pub listings: RequestCounter,
    /// Events to send that mark the end of all listings. Only room webhooks have them, and only those of partition 0 count.
    pub syncs: RequestCounter,
}

/// A user whose presence the receiver rejects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RejectedUser {
    /// The user.
    pub user: UserId,
    /// Since when the receiver has lacked the user's presence.
    pub since: UnixMs,
}

/// A change to what a partition stores about a webhook. Any update registers an unknown webhook. Tags are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum WebhookUpdate {
    /// Registers the webhook unless it is known.
    Register {
        /// Whether it starts with a reset and all changes, instead of the changes from now on.
        is_new_cluster: bool,
    },
    /// Everything up to `revision` was delivered, except for the rejected users.
    SaveProgress {
        /// The revision.
        revision: u64,
        /// Replaces the rejected users; `None` leaves them.
        rejected: Option<Vec<RejectedUser>>,
    },
    /// Replaces [`WebhookState::behind_since`].
    SetBehind(Option<UnixMs>),
    /// Pauses the partition, because only a reset can bring the receiver up to date.
    RequireReset,
    /// Partition 0 has scheduled the reset.
    FinishReport {
        /// The request that is done.
        request: u64,
        /// The reset replaces the changes up to this revision.
        revision: u64,
    },
    /// Schedules a reset.
    ScheduleReset,
    /// The receiver has accepted this reset, and every partition has scheduled its listing.
    FinishReset(u64),
    /// The receiver has accepted a reset. Resumes the partition with a listing.
    ScheduleListing,
    /// This listing was delivered.
    FinishListing(u64),
    /// Schedules the event that follows the listings of all partitions.
    ScheduleSync,
    /// The receiver has accepted that event.
    FinishSync(u64),
    /// Stores the prefix of the users that are sent. Replacing another prefix requires a reset.
    SetUsers(Box<str>),
    /// Registers the webhook unless it is known. It starts with a reset and the users' current presences.
    RegisterWithReset,
}

impl WebhookUpdate {
    /// Applies the update in a partition that is at `revision`, and returns the new progress. `progress` is `None` for an unknown
    /// webhook.
    pub fn apply(&self, state: &mut WebhookState, progress: Option<u64>, revision: u64) -> u64 {
        let progress = progress.unwrap_or_else(|| self.register(state, revision));
        match *self {
            Self::Register { .. } | Self::RegisterWithReset | Self::SetUsers(_) => {}
            Self::SaveProgress { revision, .. } => return progress.max(revision),
            Self::SetBehind(since) => state.behind_since = since,
            Self::RequireReset => state.require_reset(),
            Self::FinishReport { request, revision } => {
                state.reports.finish(request);
                return progress.max(revision);
            }
            Self::ScheduleReset => state.resets.made += 1,
            Self::FinishReset(request) => state.resets.finish(request),
            Self::ScheduleListing => {
                state.listings.made += 1;
                state.is_paused = false;
            }
            Self::FinishListing(request) => state.listings.finish(request),
            Self::ScheduleSync => state.syncs.made += 1,
            Self::FinishSync(request) => state.syncs.finish(request),
        }
        progress
    }

    /// Initializes an unknown webhook, and returns its progress.
    fn register(&self, state: &mut WebhookState, revision: u64) -> u64 {
        if matches!(self, Self::Register { is_new_cluster: true }) {
            state.is_paused = true;
            state.resets.made = 1;
            return 0;
        }
        // With such a revision, the partition was restored or recovered. The webhook may be an old one whose progress was lost.
        if *self == Self::RegisterWithReset || revision >= RESTORED_VERSION_GAP {
            state.require_reset();
        }
        revision
    }
}

impl WebhookState {
    /// Whether the partition has delivered everything that the latest reset requires.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        !self.is_paused && self.reports.pending().is_none() && self.listings.pending().is_none()
    }

    fn require_reset(&mut self) {
        self.reports.made += 1;
        self.is_paused = true;
    }
}
