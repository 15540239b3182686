//! Maintains the rooms of this node: changes that were missed, members of lost connections, and users who turned invisible.

use crate::{
    messages::room::{KnownRoom, RoomReply, RoomRequest},
    node::Node,
    sockets::rooms::room::LocalMember,
};
use futures::future::join_all;
use rollcall_presence::PartitionId;
use std::{collections::BTreeSet, sync::Arc};

impl Node {
    /// Shows or hides the members of connections whose users have turned visible or invisible. Call it often.
    pub(crate) fn apply_visibility_changes(self: &Arc<Self>) {
        for number in self.sockets.rooms().take_visibility_changes() {
            let Some(outbox) = self.sockets.outbox(number) else { continue };
            let node = self.clone();
            tokio::spawn(async move {
                let (node, outbox, rooms) = (&node, &outbox, node.sockets.rooms().of_connection(number));
                let showing = rooms.iter().map(|room| async move {
                    let _changing = room.lock_member(number).await;
                    let is_hidden = outbox.is_invisible();
                    let differs = |local: &LocalMember| {
                        local.outbox.is_some() && local.entry.is_some() && local.is_hidden != is_hidden
                    };
                    let wanted = room.local(number).filter(differs)?.hidden(is_hidden);
                    Some(node.show_again(&room.id, number, wanted).await)
                });
                if join_all(showing).await.iter().any(Option::is_some) {
                    // One of them may have failed, and the user may have turned again meanwhile.
                    node.sockets.rooms().visibility_changed(number);
                }
            });
        }
    }

    /// Maintains the rooms of this node. Call it every [`ROOMS_LOOK_MS`](crate::bounds::ROOMS_LOOK_MS).
    pub(crate) fn look_after_rooms(self: &Arc<Self>) {
        let mut behind: BTreeSet<PartitionId> = BTreeSet::new();
        let mut empty: BTreeSet<PartitionId> = BTreeSet::new();
        for (room, work) in self.sockets.rooms().check() {
            if work.is_behind {
                behind.insert(room.partition);
            }
            if work.is_empty {
                empty.insert(room.partition);
            }
            if work.has_unsent_count {
                let (node, id) = (self.clone(), room.id.clone());
                // Connection 0 does not exist: only the count is reported. If that fails, the next check repeats it.
                tokio::spawn(async move { drop(node.report_until_heard(&id, 0, None).await) });
            }
            for number in work.expired {
                let (node, room) = (self.clone(), room.clone());
                tokio::spawn(async move { node.take_out(&room, number).await });
            }
        }
        for partition in behind {
            if self.sockets.rooms().begin_asking(partition) {
                let node = self.clone();
                tokio::spawn(async move {
                    node.ask_what_was_missed(partition).await;
                    node.sockets.rooms().end_asking(partition);
                });
            }
        }
        for partition in empty {
            let node = self.clone();
            tokio::spawn(async move { node.forget_empty_rooms(partition).await });
        }
        for id in self.sockets.rooms().take_unknown() {
            let (instance, partition) = (self.sockets.instance().clone(), self.sockets.rooms().partition_of(&id));
            let (node, request) = (self.clone(), RoomRequest::Forget { instance, rooms: vec![id] });
            tokio::spawn(async move { drop(node.homes.ask_room(partition, request).await) });
        }
    }

    /// Fetches the missed updates of a partition's rooms from their home.
    async fn ask_what_was_missed(&self, partition: PartitionId) {
        let rooms = self.sockets.rooms();
        let mut behind = rooms.behind(partition);
        while !behind.is_empty() {
            let known: Vec<KnownRoom> = behind.iter().map(|room| room.begin_catch_up()).collect();
            let request = RoomRequest::CatchUp { instance: self.sockets.instance().clone(), rooms: known };
            let Ok(RoomReply::Missed(news)) = self.homes.ask_room(partition, request).await else {
                behind.iter().for_each(|room| room.set_behind()); // the next check retries
                return;
            };
            let answered = news.len().max(1).min(behind.len());
            let rest = behind.split_off(answered);
            behind.iter().zip(news).for_each(|(room, news)| room.catch_up(news));
            behind = rest;
        }
    }

    /// Drops the rooms of a partition that no one here is in, and notifies the home.
    async fn forget_empty_rooms(&self, partition: PartitionId) {
        let rooms = self.sockets.rooms();
        let _announcing = rooms.announcing(partition).await;
        let empty = rooms.take_empty(partition);
        if !empty.is_empty() {
            let request = RoomRequest::Forget { instance: self.sockets.instance().clone(), rooms: empty };
            // If this request is lost, the home keeps sending updates. The next one makes this node repeat the request.
            let _ = self.homes.ask_room(partition, request).await;
        }
    }
}
