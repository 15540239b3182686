//! Applies changes of users to members in their grace period: invisibility, device privacy, ended sessions and deletion.
//!
//! Such a member has no connection that the user's home could notify. The holder polls the home instead: the node of the lost
//! connection, or the room's home if that node is gone. A poll reads the current state, so a failed one is simply repeated.

use crate::{
    home::Orphan,
    limits::{GRACE_CHECK_MS, GRACE_USERS_PER_REQUEST},
    messages::{call, grace::UserSnapshot},
    node::Node,
    subscriptions::rooms::room::LocalRoom,
};
use futures::future::join_all;
use rollcall_api::service::ServiceError;
use rollcall_cluster::aligned_sleep;
use rollcall_presence::{PartitionId, UserId};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

/// A member in its grace period.
enum GraceMember {
    /// Its connection to this node, which had this number, was lost.
    Lost(Arc<LocalRoom>, u64),
    /// Its node is gone, and this node is the home of its room.
    Orphan(Orphan),
}

type MembersByUser = HashMap<UserId, Vec<GraceMember>>;

impl Node {
    /// Keeps the members in their grace period up to date. Never returns.
    pub(crate) async fn poll_grace_members(self: Arc<Self>) {
        // One poll per partition at a time, so that an unavailable home delays only its own users.
        let mut polls: HashMap<PartitionId, JoinHandle<()>> = HashMap::new();
        loop {
            aligned_sleep(Duration::from_millis(GRACE_CHECK_MS)).await;
            polls.retain(|_, poll| !poll.is_finished());
            for (partition, members) in self.grace_members().await {
                polls.entry(partition).or_insert_with(|| tokio::spawn(self.clone().poll_users(partition, members)));
            }
        }
    }

    /// All members in their grace period that this node holds, by the partition of their user.
    async fn grace_members(&self) -> HashMap<PartitionId, MembersByUser> {
        let mut all: HashMap<PartitionId, MembersByUser> = HashMap::new();
        let mut add = |user: UserId, member: GraceMember| {
            all.entry(self.homes.partition_of(&user)).or_default().entry(user).or_default().push(member);
        };
        for (room, member) in self.registry.rooms().lost_members() {
            add(member.user, GraceMember::Lost(room, member.number));
        }
        let orphans = join_all(self.homes.partitions().iter().map(|home| home.room_orphans())).await;
        for orphan in orphans.into_iter().flatten() {
            add(orphan.user.clone(), GraceMember::Orphan(orphan));
        }
        all
    }

    async fn poll_users(self: Arc<Self>, partition: PartitionId, members: MembersByUser) {
        let users: Vec<UserId> = members.keys().cloned().collect();
        for users in users.chunks(GRACE_USERS_PER_REQUEST) {
            let reply = self.homes.request_partition(partition, call::user_snapshots(users.to_vec())).await;
            let Ok(snapshots) = reply else { return };
            for (user, snapshot) in users.iter().zip(snapshots) {
                self.update_members(&members[user], &snapshot);
            }
            tokio::task::yield_now().await;
        }
    }

    fn update_members(self: &Arc<Self>, members: &[GraceMember], user: &UserSnapshot) {
        for member in members {
            match member {
                GraceMember::Lost(room, number) => self.update_lost_member(room, *number, user),
                GraceMember::Orphan(orphan) => {
                    if let Some(home) = self.homes.partition(self.homes.partition_of_room(&orphan.room)) {
                        home.update_room_orphan(orphan.clone(), user.clone());
                    }
                }
            }
        }
    }

    fn update_lost_member(self: &Arc<Self>, room: &Arc<LocalRoom>, number: u64, user: &UserSnapshot) {
        // While another change is in progress, leave the member to the next poll.
        let Some(changing) = room.local(number).and_then(|local| local.changing.try_lock_owned().ok()) else { return };
        let Some(local) = room.local(number) else { return };
        let session = user.sessions.iter().find(|live| local.session.as_ref().is_some_and(|held| held.id == live.id));
        if session.is_some_and(|session| session.device == local.device) && user.is_invisible == local.is_hidden {
            return;
        }
        let wanted = session.map(|session| local.hidden(user.is_invisible).shown_with(session.device.clone()));
        let (node, room) = (self.clone(), room.clone());
        tokio::spawn(async move {
            let is_obsolete = match wanted {
                // The home rejects the member if a newer connection of the session has joined or left the room.
                Some(wanted) => node.republish(&room.id, number, wanted).await == Err(ServiceError::UnknownSession),
                None => true,
            };
            drop(changing);
            if is_obsolete {
                node.discard_member(&room, number).await;
            }
        });
    }
}
