//! Keeps a node that has missed a removal from listing the member again.
//!
//! A member that the room's home has dropped is withheld from announcements until its user's home has confirmed that no removal is
//! stored. A member that was removed stays withheld until the tracking of its user expels it.

use super::driver::HomeSync;
use crate::{
    base::limits::{GRACE_USERS_PER_REQUEST, SUPERSEDED_WAIT_MS},
    edge::local_rooms::room::{LocalMember, ReportedMember},
    wire::{room::RoomRequest, user_state::UserSnapshot},
};
use futures::future::join_all;
use rollcall_api::service::ServiceError;
use rollcall_presence::{PartitionId, RoomId, UserId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;

impl HomeSync {
    /// The snapshots of those `users` whose homes respond soon.
    async fn read_users(&self, users: BTreeSet<UserId>) -> BTreeMap<UserId, UserSnapshot> {
        let mut by_partition: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for user in users {
            by_partition.entry(self.homes.partition_of(&user)).or_default().push(user);
        }
        let mut reads = Vec::new();
        for page in by_partition.values().flat_map(|users| users.chunks(GRACE_USERS_PER_REQUEST)) {
            reads.push(async move {
                let snapshots =
                    timeout(Duration::from_millis(SUPERSEDED_WAIT_MS), self.track(page)).await.ok()?.ok()?;
                Some(Vec::from_iter(page.iter().cloned().zip(snapshots)))
            });
        }
        join_all(reads).await.into_iter().flatten().flatten().collect()
    }

    /// Withholds or releases each of the `doubtful` members, given with whether it is missing from its room. Returns whether the home of
    /// any user has failed to respond. A member that is not known to be missing is released then, because a new home would drop it.
    pub(super) async fn withhold_removed(&self, doubtful: Vec<(&ReportedMember, bool)>) -> bool {
        let snapshots = self.read_users(doubtful.iter().map(|(member, _)| member.user.clone()).collect()).await;
        for (member, is_missing) in &doubtful {
            let may_stay =
                snapshots.get(&member.user).map_or(!is_missing, |it| it.may_stay(&member.session.id, &member.room.id));
            member.room.set_withheld(member.number, !may_stay);
        }
        doubtful.iter().any(|(member, _)| !snapshots.contains_key(&member.user))
    }

    /// Announces the rooms of a partition again if the home of any of these withheld users responds. Until then, their reads stay stale.
    pub(crate) async fn review_withheld(&self, partition: PartitionId, users: BTreeSet<UserId>) {
        if self.read_users(users).await.is_empty() {
            self.registry.rooms().node_losses.lock().dropped_at.insert(partition, self.clock.monotonic_ms());
            drop(self.homes.request_room(partition, RoomRequest::Incomplete).await);
        } else {
            self.announce_soon(partition);
        }
    }

    /// Fails if `member` was removed from `room` while this node was absent, or may have been. A state update would list it again.
    pub(crate) async fn check_not_removed(&self, room: &RoomId, member: &LocalMember) -> Result<(), ServiceError> {
        let is_unsure = member.is_withheld || self.may_have_been_absent();
        let Some(session) = member.session.as_ref().filter(|_| is_unsure) else {
            return Ok(());
        };
        let user = self.track(std::slice::from_ref(&member.user)).await?.pop().unwrap_or_default();
        if user.may_stay(&session.id, room) { Ok(()) } else { Err(ServiceError::NotInRoom) }
    }
}
