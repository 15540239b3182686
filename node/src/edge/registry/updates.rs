//! Applies the updates of homes to this node's connections, subjects and rooms.

use super::connections::ConnectionRegistry;
use crate::{
    edge::{
        local_rooms::events::{KnownUser, Loss},
        outboxes::subject::MissedEdits,
    },
    wire::{user_state::UserState, user_view::UserUpdate},
};
use rollcall_api::service::GoodbyeReason;
use rollcall_presence::{PartitionId, UnixMs, UserId};
use std::sync::Arc;

impl ConnectionRegistry {
    /// Applies a user's update to the user's own connections, rooms and watchers. Returns whether any connection watches the user.
    pub(crate) fn apply_user_update(
        &self,
        partition: PartitionId,
        mut update: UserUpdate,
    ) -> Result<bool, MissedEdits> {
        if let Some(state) = update.private.take() {
            self.rooms().tracked.mark_updated(&state.user);
            if update.view.lists_revision == 0 {
                self.set_room_user(*state); // the connections of a deleted user are closed instead
            } else {
                self.set_private_state(*state);
            }
        }
        if update.has_new_lists() {
            for outbox in self.outboxes_of(update.view.user()) {
                outbox.apply_own_update(&update, self.subjects().lease(partition));
            }
        }
        let Some(subject) = self.subjects().get(update.view.user()) else { return Ok(false) };
        subject.apply_update(&update, |viewer| self.outboxes_of(viewer)).map(|()| true)
    }

    /// Applies the private state of a user, and returns what rooms need of it.
    pub(crate) fn set_private_state(&self, state: UserState) -> KnownUser {
        for outbox in self.outboxes_of(&state.user) {
            outbox.set_manual_status(state.setting.clone(), state.dnd.as_deref(), state.revision);
        }
        self.set_room_user(state)
    }

    fn set_room_user(&self, UserState { user, revision, snapshot, .. }: UserState) -> KnownUser {
        self.rooms().tracked.set(&user, KnownUser { revision, snapshot: Arc::new(snapshot) })
    }

    /// Begins to time the delivery of a version that the home took up `at` that time.
    pub(crate) fn sample_delivery(&self, user: UserId, version: u64, at: UnixMs) {
        if let Some(outbox) = self.subjects().get(&user).and_then(|subject| subject.sample_watcher(version, at)) {
            self.latency.begin(&outbox, user, version, at);
        }
    }

    /// Closes the connection of an observer whose user was banned, unless its token is exempt.
    pub(crate) fn restrict_observer(&self, number: u64) {
        if self.is_observer(number) {
            self.close_connection(number, GoodbyeReason::Revoked);
        }
    }

    pub(crate) fn close_connection(&self, number: u64, reason: GoodbyeReason) {
        if let Some(outbox) = self.outbox(number) {
            outbox.goodbye(reason, 0);
        }
        if reason == GoodbyeReason::Revoked {
            // A client that does not read delays the goodbye. Its members must not wait for that.
            self.rooms().lose_connection(number, Loss::Revoked);
        }
    }
}
