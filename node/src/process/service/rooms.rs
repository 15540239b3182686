//! Rooms and their members.

use super::NodeService;
use async_trait::async_trait;
use rollcall_api::{
    rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::{RoomService, ServiceError},
};
use rollcall_presence::{MemberId, RoomId, UserId};
use std::collections::BTreeSet;

#[async_trait]
impl RoomService for NodeService {
    async fn room_users(&self, room: &RoomId) -> Result<BTreeSet<UserId>, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.rooms.room_users(room).await
    }

    async fn room_members(
        &self,
        room: &RoomId,
        after: Option<MemberId>,
        limit: usize,
        with_invisible: bool,
    ) -> Result<MemberPage, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.rooms.room_members(room, after, limit, with_invisible).await
    }

    async fn rooms(&self, after: Option<RoomTotal>, limit: usize) -> Result<RoomPage, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.rooms.largest_rooms(after, limit).await
    }

    async fn room_totals(&self, rooms: &[RoomId]) -> Result<Vec<RoomSummary>, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.rooms.room_totals(rooms).await
    }

    async fn remove_from_room(&self, room: &RoomId, user: &UserId) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        self.node.rooms.remove_everywhere(room, user).await
    }
}
