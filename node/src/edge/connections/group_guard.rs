//! Removes a connection from the rooms of a group that its user has left, and withholds their updates while it may have.
//!
//! The removal takes a task of its own: the connection's task is blocked while its client does not read, and is gone during the grace period.

use crate::{
    base::limits::ROOMS_CHECK_MS,
    edge::{
        local_rooms::events::{ExitCause, MemberKey},
        node::Node,
        outboxes::outbox::{Outbox, PendingList, RoomDeliveries},
    },
};
use futures::future::join_all;
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{GroupId, RoomId, UserId, Viewer};
use std::{collections::BTreeMap, future::poll_fn, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// The rooms that only a group permits, each with that group.
type Required = BTreeMap<RoomId, GroupId>;

/// A connection's handle on its task. Once this is dropped, the task ends with the last member that it guards.
pub(crate) struct GroupGuard {
    required: watch::Sender<Required>,
    /// The rooms whose updates wait until the user's home confirms the group. A room is not marked again before its updates are taken.
    withheld: BTreeMap<RoomId, Arc<dyn RoomDeliveries>>,
}

impl GroupGuard {
    /// Guards the connection with this number.
    pub(crate) fn start(node: &Arc<Node>, number: u64, user: &UserId, rooms: Vec<(RoomId, GroupId)>) -> Box<Self> {
        let (sender, required) = watch::channel(Required::from_iter(rooms));
        let listener = Outbox::new(Viewer { user: user.clone(), service: false });
        spawn_boxed(GuardTask { node: node.clone(), number, listener, required }.run());
        Box::new(Self { required: sender, withheld: BTreeMap::new() })
    }

    /// Replaces the rooms.
    pub(crate) fn require(&mut self, rooms: Vec<(RoomId, GroupId)>, outbox: &Outbox) {
        self.required.send_replace(Required::from_iter(rooms));
        self.review(outbox);
    }

    /// Whether the updates of `room` must wait for a [review](Self::review).
    pub(crate) fn withholds(&mut self, room: &Arc<dyn RoomDeliveries>, outbox: &Outbox) -> bool {
        let must_wait = self
            .required
            .borrow()
            .get(room.id())
            .is_some_and(|group| !outbox.viewer_lists(|lists| lists.may_receive_rooms_of(group)));
        if must_wait {
            self.withheld.insert(room.id().clone(), room.clone());
        }
        must_wait
    }

    /// Has the withheld rooms checked again, because the user's groups have changed or were confirmed.
    pub(crate) fn review(&mut self, outbox: &Outbox) {
        std::mem::take(&mut self.withheld).into_values().for_each(|room| outbox.mark_list(PendingList::Room(room)));
    }
}

struct GuardTask {
    node: Arc<Node>,
    number: u64,
    /// Receives the user's lists, and nothing else.
    listener: Arc<Outbox>,
    required: watch::Receiver<Required>,
}

impl GuardTask {
    async fn run(mut self) {
        let Node { registry, sync, homes, .. } = &*self.node;
        registry.add_listener(&self.listener);
        if sync.refresh_viewers(std::slice::from_ref(&self.listener)).await != Ok(true) {
            sync.announce_soon(homes.partition_of(&self.listener.viewer().user)); // the next announcement reads them
        }
        let mut is_connected = true;
        while is_connected || self.has_members() {
            let lacks_lists = self.listener.viewer_lists(|lists| lists.lists_revision().is_none());
            join_all(self.forbidden().into_iter().map(|room| self.remove_from(room))).await;
            tokio::select! {
                _ = poll_fn(|cx| self.listener.poll(cx, false)) => {}
                changed = self.required.changed(), if is_connected => is_connected = changed.is_ok(),
                () = sleep(Duration::from_millis(ROOMS_CHECK_MS)), if !is_connected || lacks_lists => {}
            }
        }
        registry.remove_listener(&self.listener);
    }

    fn has_members(&self) -> bool {
        let rooms = self.node.registry.rooms().rooms_of(self.number, |_| true);
        self.required.borrow().keys().any(|id| rooms.contains(id))
    }

    fn forbidden(&self) -> Vec<RoomId> {
        let groups = self.listener.viewer_lists(|lists| lists.lists_revision().map(|_| lists.groups().to_vec()));
        let (Some(groups), required) = (groups, self.required.borrow()) else { return Vec::new() };
        required.iter().filter(|(_, group)| !groups.contains(group)).map(|(id, _)| id.clone()).collect()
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
