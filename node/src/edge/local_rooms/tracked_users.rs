//! The users whose sessions are in rooms on this node, or observe them, each with the latest snapshot from its home.

use crate::wire::user_state::UserSnapshot;
use parking_lot::Mutex;
use rollcall_presence::{PartitionId, RoomId, UserId, partition_of};
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};
use tokio::sync::Notify;

/// A member: its room, and the number of its connection.
type MemberKey = (RoomId, u64);

#[derive(Debug, Default)]
struct TrackedUser {
    revision: u64,
    snapshot: Option<UserSnapshot>,
    members: Vec<MemberKey>,
}

#[derive(Debug)]
pub(crate) struct TrackedUsers {
    partitions: Vec<Mutex<HashMap<UserId, TrackedUser>>>,
    /// Users whose members may differ from their snapshots.
    changed: Mutex<BTreeSet<UserId>>,
    /// Signals that a snapshot has replaced a different one.
    replaced: Notify,
    /// Users whose homes have sent a change since the last round of reads. They may have orphans here.
    updated: Mutex<HashSet<UserId>>,
}

/// Keeps a user tracked for one member.
#[derive(Debug)]
pub(crate) struct Tracking {
    table: Arc<TrackedUsers>,
    user: UserId,
    member: MemberKey,
}

impl TrackedUsers {
    pub(crate) fn new(partitions: u16) -> Arc<Self> {
        let partitions = (0..partitions.max(1)).map(|_| Mutex::default()).collect();
        Arc::new(Self { partitions, changed: Mutex::default(), replaced: Notify::new(), updated: Mutex::default() })
    }

    fn of(&self, user: &UserId) -> &Mutex<HashMap<UserId, TrackedUser>> {
        &self.partitions[usize::from(partition_of(user, self.partitions.len() as u16).0)]
    }

    pub(crate) fn add(self: &Arc<Self>, user: &UserId, member: MemberKey) -> Tracking {
        self.of(user).lock().entry(user.clone()).or_default().members.push(member.clone());
        Tracking { table: self.clone(), user: user.clone(), member }
    }

    /// Stores the snapshot of a tracked user, unless a newer one is known.
    pub(crate) fn set(&self, user: &UserId, snapshot: UserSnapshot, revision: u64) {
        if let Some(tracked) = self.of(user).lock().get_mut(user).filter(|tracked| revision >= tracked.revision) {
            if tracked.snapshot.as_ref() != Some(&snapshot) {
                self.mark_changed(user);
                if tracked.snapshot.is_some() {
                    self.replaced.notify_one();
                }
            }
            (tracked.snapshot, tracked.revision) = (Some(snapshot), revision);
        }
    }

    /// Waits until a snapshot has replaced a different one.
    pub(crate) async fn until_replaced(&self) {
        self.replaced.notified().await;
    }

    pub(crate) fn get(&self, user: &UserId) -> Option<UserSnapshot> {
        self.of(user).lock().get(user)?.snapshot.clone()
    }

    pub(crate) fn of_partition(&self, partition: PartitionId) -> Vec<UserId> {
        self.partitions[usize::from(partition.0)].lock().keys().cloned().collect()
    }

    pub(crate) fn mark_changed(&self, user: &UserId) {
        self.changed.lock().insert(user.clone());
    }

    /// The members of the users that were marked as changed since the last call.
    pub(crate) fn take_changed(&self) -> Vec<MemberKey> {
        let users = std::mem::take(&mut *self.changed.lock());
        users.iter().filter_map(|user| Some(self.of(user).lock().get(user)?.members.clone())).flatten().collect()
    }

    pub(crate) fn mark_updated(&self, user: &UserId) {
        self.updated.lock().insert(user.clone());
    }

    pub(crate) fn take_updated(&self, is_readable: impl Fn(&UserId) -> bool) -> HashSet<UserId> {
        self.updated.lock().extract_if(is_readable).collect()
    }
}

impl Drop for Tracking {
    fn drop(&mut self) {
        let mut users = self.table.of(&self.user).lock();
        let Some(TrackedUser { members, .. }) = users.get_mut(&self.user) else { return };
        if let Some(at) = members.iter().position(|member| *member == self.member) {
            members.swap_remove(at);
        }
        if members.is_empty() {
            users.remove(&self.user);
        }
    }
}
