//! The requests to the home of rooms: the reports of nodes, and what backends read or remove.

use super::request::HomeRequest;
use crate::{
    home::{partition::HomePartition, rooms::PartitionRooms, term::IsGone},
    wire::{
        error::HomeError,
        leader_term::LeaderTerm,
        room::{RoomMember, RoomReply, RoomRequest, RoomSize},
    },
};
use rollcall_presence::{MemberId, NodeInstance, RoomId, UserId, message_codec};
use std::sync::Arc;

/// What a read of rooms has found, and whether members may be missing. `None` while the home does not know all members yet.
pub type RoomRead<T> = Option<(T, bool)>;

impl HomeRequest for RoomRequest {
    type Reply = RoomReply;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<RoomReply, HomeError> {
        home.confirm_lease().await?; // a home that is cut off may be outdated
        home.mailbox.ask_with_effects(|state, cx| state.serve_room(self, cx)).await
    }
}

/// Reads the rooms in the partition's actor. The result is fresh only if the home has the members of exactly the `live` nodes.
async fn read_rooms<T: Send + 'static>(
    home: &HomePartition,
    live: Vec<NodeInstance>,
    read: impl FnOnce(&PartitionRooms, IsGone<'_>) -> T + Send + 'static,
) -> Result<RoomRead<T>, HomeError> {
    home.confirm_lease().await?;
    let reading = home.mailbox.ask_with_effects(move |state, cx| {
        let (found, effects) = state.with_rooms(cx, |rooms, is_gone, _| rooms.is_ready().then(|| read(rooms, is_gone)));
        let is_complete = state.has_room_members_of(&live, cx) && !state.awaits_rejoins(cx);
        (found.map(|found| (found, !is_complete)), effects)
    });
    reading.await
}

/// A page of a room's listed members, in the order of their ids.
#[derive(Debug, Clone)]
pub struct ReadRoomMembers {
    pub room: RoomId,
    /// Only members after this one.
    pub after: Option<MemberId>,
    /// The most members to return.
    pub limit: u32,
    pub with_invisible: bool,
    /// The nodes that the sender considers live; empty if it cannot tell.
    pub live: Vec<NodeInstance>,
}
message_codec!(ReadRoomMembers { room, after, limit, with_invisible, live });

impl HomeRequest for ReadRoomMembers {
    /// The total, including members that are only counted, and each member with whether it is invisible.
    type Reply = RoomRead<(u64, Vec<(RoomMember, bool)>)>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let Self { room, after, limit, with_invisible, live } = self;
        let reading = read_rooms(home, live, move |rooms, is_gone| match with_invisible {
            true => rooms.page_with_invisible(&room, after.as_ref(), limit as usize, is_gone),
            false => {
                let members = rooms.page(&room, after.as_ref(), limit as usize);
                (rooms.total(&room), members.into_iter().map(|member| (member, false)).collect())
            }
        });
        reading.await
    }
}

/// A page of the partition's rooms, the largest first.
#[derive(Debug, Clone)]
pub struct ReadLargestRooms {
    /// Only rooms after this one in that order.
    pub after: Option<RoomSize>,
    /// The most rooms to return.
    pub limit: u32,
    /// As in [`ReadRoomMembers`].
    pub live: Vec<NodeInstance>,
}
message_codec!(ReadLargestRooms { after, limit, live });

impl HomeRequest for ReadLargestRooms {
    type Reply = RoomRead<Vec<RoomSize>>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let Self { after, limit, live } = self;
        read_rooms(home, live, move |rooms, _| rooms.largest(after.as_ref(), limit as usize)).await
    }
}

/// How many are in each of these rooms.
#[derive(Debug, Clone)]
pub struct ReadRoomTotals {
    pub rooms: Vec<RoomId>,
    /// Whether to return the first users of each room too.
    pub with_users: bool,
    /// As in [`ReadRoomMembers`].
    pub live: Vec<NodeInstance>,
}
message_codec!(ReadRoomTotals { rooms, with_users, live });

impl HomeRequest for ReadRoomTotals {
    /// In request order.
    type Reply = RoomRead<Vec<(u64, Vec<UserId>)>>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let Self { rooms: ids, with_users, live } = self;
        let reading = read_rooms(home, live, move |rooms, _| {
            let users = |id| if with_users { rooms.first_users(id) } else { Vec::new() };
            ids.iter().map(|id| (rooms.total(id), users(id))).collect()
        });
        reading.await
    }
}

/// Removes the members of a user that no live node holds. The others cannot rejoin anymore.
#[derive(Debug, Clone)]
pub struct EvictFromRoom {
    pub room: RoomId,
    pub user: UserId,
}
message_codec!(EvictFromRoom { room, user });

impl HomeRequest for EvictFromRoom {
    /// The home that has served it. `None` while it does not know all members yet; nothing has changed then.
    type Reply = Option<LeaderTerm>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Option<LeaderTerm>, HomeError> {
        home.confirm_lease().await?;
        let evicting = home.mailbox.ask_with_effects(move |state, cx| {
            state.with_rooms(cx, |rooms, is_gone, updates| rooms.evict(self.room, self.user, is_gone, cx.now, updates))
        });
        evicting.await
    }
}
