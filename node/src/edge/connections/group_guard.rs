//! Removes a connection from the rooms of a group that its user has left.
//!
//! This takes a task of its own: the connection's task is blocked while its client does not read, and is gone during the grace period.

use crate::{
    base::limits::ROOMS_CHECK_MS,
    edge::{
        local_rooms::events::{ExitCause, MemberKey},
        node::Node,
        outboxes::outbox::Outbox,
    },
};
use futures::future::join_all;
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{GroupId, RoomId, UserId, Viewer};
use std::{future::poll_fn, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// The rooms that only a group permits, each with that group.
type Required = Vec<(RoomId, GroupId)>;

/// A connection's handle on its task. Once this is dropped, the task ends with the last member that it guards.
pub(crate) struct GroupGuard(watch::Sender<Required>);

impl GroupGuard {
    /// Guards the connection with this number.
    pub(crate) fn start(node: &Arc<Node>, number: u64, user: &UserId, rooms: Required) -> Self {
        let (sender, required) = watch::channel(rooms);
        let feed = Outbox::new(Viewer { user: user.clone(), service: false });
        spawn_boxed(GuardTask { node: node.clone(), number, feed, required }.run());
        Self(sender)
    }

    /// Replaces the rooms.
    pub(crate) fn require(&self, rooms: Required) {
        self.0.send_replace(rooms);
    }
}

struct GuardTask {
    node: Arc<Node>,
    number: u64,
    /// Receives the user's groups from the member feed, and nothing else.
    feed: Arc<Outbox>,
    required: watch::Receiver<Required>,
}

impl GuardTask {
    async fn run(mut self) {
        let mut is_connected = true;
        while is_connected || self.has_members() {
            self.node.rosters.directory.review(&self.feed, std::iter::empty());
            join_all(self.forbidden().into_iter().map(|room| self.remove_from(room))).await;
            tokio::select! {
                () = poll_fn(|cx| self.feed.poll_pending(cx, false)) => {}
                changed = self.required.changed(), if is_connected => is_connected = changed.is_ok(),
                () = sleep(Duration::from_millis(ROOMS_CHECK_MS)), if !is_connected => {}
            }
        }
        self.node.rosters.directory.release(&self.feed);
    }

    fn has_members(&self) -> bool {
        let rooms = self.node.registry.rooms().rooms_of(self.number, |_| true);
        self.required.borrow().iter().any(|(id, _)| rooms.contains(id))
    }

    fn forbidden(&self) -> Vec<RoomId> {
        let Some(own) = self.feed.own_member() else { return Vec::new() };
        let required = self.required.borrow();
        required.iter().filter(|(_, group)| !own.member.groups.contains(group)).map(|(id, _)| id.clone()).collect()
    }

    async fn remove_from(&self, id: RoomId) {
        let key = MemberKey(id, self.number);
        self.node.rooms.wait_for_requests(key.clone()).await;
        // The user may have regained the room meanwhile.
        if self.forbidden().contains(&key.0) {
            self.node.rooms.exit(key, ExitCause::Removed).await;
        }
    }
}
