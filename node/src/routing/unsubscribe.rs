//! Tells homes which users this node no longer watches and which sessions it has seen, in one message for each node.
//!
//! An unsubscribe must reach the home before a later subscribe of the same user. It is queued before the user can be watched again, and
//! every subscribe first sends what is queued.

use super::{batches, homes::Homes};
use crate::{
    base::limits::SUBJECTS_PER_REQUEST,
    wire::{
        batch::{HomeMessage, PartitionMessage},
        message::PeerMessage,
    },
};
use rollcall_cluster::Role;
use rollcall_presence::{GroupId, PartitionId, UserId};

impl Homes {
    /// Queues an unsubscribe. Call it while no new watch of `user` can be added, and [`flush_unsubscribes`](Self::flush_unsubscribes)
    /// afterward, without an await in between.
    pub fn queue_unsubscribe(&self, user: &UserId) {
        self.unsubscribes.lock().push((self.partition_of(user), user.clone()));
    }

    /// Tells the home of `partition` that this node no longer follows `group`. Call it while the group cannot be followed again.
    pub(crate) fn unsubscribe_group(&self, partition: PartitionId, group: &GroupId) {
        let message = HomeMessage::UnsubscribeGroup { instance: self.peers().this().clone(), group: group.clone() };
        self.send_all(std::iter::once(PartitionMessage { partition, message }));
    }

    /// Sends the home of `user` a message. It is lost if the home cannot be reached.
    pub fn send(&self, user: &UserId, message: HomeMessage) {
        self.send_all(std::iter::once(PartitionMessage { partition: self.partition_of(user), message }));
    }

    /// Queues messages until the next tick.
    pub(crate) fn queue(&self, messages: impl IntoIterator<Item = PartitionMessage>) {
        self.queued.lock().extend(messages);
    }

    /// Sends everything that is queued.
    pub(crate) fn flush_queues(&self) {
        let queued = std::mem::take(&mut *self.queued.lock());
        self.send_with_unsubscribes(queued);
    }

    pub fn flush_unsubscribes(&self) {
        self.send_with_unsubscribes([]);
    }

    /// Sends the queued unsubscribes, and `others` in the same messages. They are lost if a home cannot be reached.
    pub(crate) fn send_with_unsubscribes(&self, others: impl IntoIterator<Item = PartitionMessage>) {
        // Held until they are sent, so that a subscribe that finds the queue empty cannot overtake them.
        let mut queued = self.unsubscribes.lock();
        let mut users = std::mem::take(&mut *queued);
        users.sort_by_key(|(partition, _)| *partition);
        let by_partition = users.chunk_by(|one, other| one.0 == other.0).flat_map(|of| of.chunks(SUBJECTS_PER_REQUEST));
        self.send_all(by_partition.map(|of| self.unsubscribe(of)).chain(others));
    }

    /// The message for users of one partition.
    fn unsubscribe(&self, users: &[(PartitionId, UserId)]) -> PartitionMessage {
        let (instance, subjects) = (self.peers().this().clone(), users.iter().map(|(_, user)| user.clone()).collect());
        PartitionMessage { partition: users[0].0, message: HomeMessage::Unsubscribe { instance, subjects } }
    }

    fn send_all(&self, messages: impl Iterator<Item = PartitionMessage>) {
        let mut remote = Vec::new();
        for item in messages {
            let Some(home) = self.partition(item.partition) else { continue };
            match home.role() {
                Role::Leader { .. } => home.handle_message(item.message),
                Role::Follower { leader: Some(node) } if node != self.peers().this().node => {
                    batches::add(&mut remote, node, item);
                }
                Role::Follower { .. } => {} // the next home learns it from this node's announcement
            }
        }
        for batch in remote {
            self.peers().send(&batch.node, &PeerMessage::ToHomes(batch.items));
        }
    }
}
