//! Tracks users: their manual statuses for their own clients, and what rooms show of them.

use super::driver::HomeSync;
use crate::{
    base::limits::GRACE_USERS_PER_REQUEST, edge::local_rooms::events::KnownUser, requests::watches::Track,
    wire::error::HomeError,
};
use rollcall_presence::UserId;

impl HomeSync {
    /// Reads and applies the states of `users`, who belong to one partition. Their home sends later changes.
    pub(crate) async fn track(&self, users: &[UserId]) -> Result<Vec<KnownUser>, HomeError> {
        let mut known = Vec::with_capacity(users.len());
        for users in users.chunks(GRACE_USERS_PER_REQUEST) {
            let states = self
                .homes
                .request(&users[0], Track { instance: self.registry.instance().clone(), users: users.to_vec() });
            known.extend(states.await?.into_iter().map(|state| self.registry.set_user_state(state)));
        }
        Ok(known)
    }
}
