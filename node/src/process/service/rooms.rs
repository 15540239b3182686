//! Rooms and their members.

use super::NodeService;
use rollcall_api::{
    rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::{RoomService, ServiceFuture},
};
use rollcall_presence::{MemberId, RoomId, UserId};
use std::collections::BTreeSet;

impl RoomService for NodeService {
    fn room_users<'a>(&'a self, room: &'a RoomId) -> ServiceFuture<'a, BTreeSet<UserId>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.rooms.room_users(room).await
        })
    }

    fn room_members<'a>(
        &'a self,
        room: &'a RoomId,
        after: Option<MemberId>,
        limit: usize,
        with_invisible: bool,
    ) -> ServiceFuture<'a, MemberPage> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.rooms.room_members(room, after, limit, with_invisible).await
        })
    }

    fn rooms(&self, after: Option<RoomTotal>, limit: usize) -> ServiceFuture<'_, RoomPage> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.rooms.largest_rooms(after, limit).await
        })
    }

    fn room_totals<'a>(&'a self, rooms: &'a [RoomId], with_users: bool) -> ServiceFuture<'a, Vec<RoomSummary>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.rooms.room_totals(rooms, with_users).await
        })
    }

    fn remove_from_room<'a>(&'a self, room: &'a RoomId, user: &'a UserId) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.rooms.remove_everywhere(room, user).await
        })
    }
}
