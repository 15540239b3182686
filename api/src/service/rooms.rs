//! Rooms and their members.

use super::error::ServiceError;
use crate::model::rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal};
use async_trait::async_trait;
use rollcall_presence::{MemberId, RoomId, UserId};
use std::collections::BTreeSet;

/// Rooms and their members.
#[async_trait]
pub trait RoomService: Send + Sync {
    /// The users of a room's listed, visible members.
    async fn room_users(&self, room: &RoomId) -> Result<BTreeSet<UserId>, ServiceError>;

    /// One page of a room's listed members, in the order of their ids.
    ///
    /// # Errors
    /// `Unavailable` while the room's home does not respond, or does not know the members yet.
    async fn room_members(
        &self,
        room: &RoomId,
        after: Option<MemberId>,
        limit: usize,
        with_invisible: bool,
    ) -> Result<MemberPage, ServiceError>;

    /// One page of all rooms, the largest first.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn rooms(&self, after: Option<RoomTotal>, limit: usize) -> Result<RoomPage, ServiceError>;

    /// The number of members in each of these rooms.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn room_totals(&self, rooms: &[RoomId]) -> Result<Vec<RoomSummary>, ServiceError>;

    /// Removes all connections of a user from a room.
    ///
    /// # Errors
    /// `Unavailable`. Some connections may be removed then; it is safe to repeat the call.
    async fn remove_from_room(&self, room: &RoomId, user: &UserId) -> Result<(), ServiceError>;
}
