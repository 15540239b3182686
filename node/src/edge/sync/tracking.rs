//! Tracks users: their manual statuses for their own clients, and what rooms show of them.

use super::driver::HomeSync;
use crate::{
    base::limits::GRACE_USERS_PER_REQUEST,
    wire::{call, request::HomeError, user_state::UserSnapshot},
};
use rollcall_presence::UserId;

impl HomeSync {
    /// Reads and applies the states of `users`, who belong to one partition. Their home sends later changes.
    pub(crate) async fn track(&self, users: &[UserId]) -> Result<Vec<UserSnapshot>, HomeError> {
        let mut snapshots = Vec::with_capacity(users.len());
        for users in users.chunks(GRACE_USERS_PER_REQUEST) {
            for state in
                self.homes.request(&users[0], call::track(self.registry.instance().clone(), users.to_vec())).await?
            {
                snapshots.push(state.snapshot.clone());
                self.registry.set_user_state(state);
            }
        }
        Ok(snapshots)
    }
}
