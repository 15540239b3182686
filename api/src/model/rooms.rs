//! Rooms and their members, as the service reports them.

use super::{refs, wire::raw};
use rollcall_presence::{
    Device, MemberId, Meta, RoomId, UnixMs, UserId,
    occupancy::{Occupant, RoomEvent},
};
use serde::Serialize;
use serde_json::value::RawValue;
use std::sync::Arc;
use utoipa::ToSchema;

/// The settings with which a session joins a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomEntry {
    /// The member's own state.
    pub state: Meta,
    /// Whether the others see the member in the list. If not, the member is only counted.
    pub is_listed: bool,
}

/// A session in a room.
#[derive(Serialize, ToSchema)]
#[schema(as = Member)]
pub(crate) struct MemberJson<'a> {
    #[schema(value_type = refs::MemberId)]
    member: &'a MemberId,
    #[schema(value_type = refs::UserId)]
    user: &'a UserId,
    #[schema(value_type = refs::Device)]
    device: &'a Device,
    /// Application data for this member, such as a typing indicator or a cursor position.
    #[schema(value_type = refs::Meta)]
    state: &'a RawValue,
    /// When the member joined, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    since: UnixMs,
    /// Whether the user is invisible. Present only in a read with `invisible=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    invisible: Option<bool>,
}

/// A listed member that is encoded once for all connections of this node.
#[derive(Debug, PartialEq, Eq)]
pub struct EncodedMember {
    /// Its id.
    pub member: MemberId,
    pub state: Meta,
    /// The compact JSON object.
    pub json: Box<str>,
}

impl EncodedMember {
    /// Encodes a member.
    #[must_use]
    pub fn new(member: &MemberId, user: &UserId, device: &Device, state: &Meta, since: UnixMs) -> Self {
        Self::with_invisible(member, user, device, state, since, None)
    }

    /// Encodes a member, with the field `invisible` unless that is `None`.
    #[must_use]
    pub fn with_invisible(
        member: &MemberId,
        user: &UserId,
        device: &Device,
        state: &Meta,
        since: UnixMs,
        invisible: Option<bool>,
    ) -> Self {
        let json = MemberJson { member, user, device, state: raw(state.as_json()), since, invisible };
        // A struct of strings, numbers and parsed JSON always serializes.
        let json = serde_json::to_string(&json).unwrap_or_default().into_boxed_str();
        Self { member: member.clone(), state: state.clone(), json }
    }
}

/// The listed members of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomList {
    pub room: RoomId,
    /// The connection's own member, if it is listed.
    pub me: Option<MemberId>,
    /// The members, including the connection's own.
    pub members: Vec<Arc<EncodedMember>>,
    /// The number of members, including those that are not listed.
    pub total: u64,
}

/// The changes in a room since the last delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomChanges {
    pub room: RoomId,
    pub joined: Vec<Arc<EncodedMember>>,
    /// The members whose state changed.
    pub changed: Vec<Arc<EncodedMember>>,
    pub left: Vec<MemberId>,
    /// The number of members now, including those that are not listed.
    pub total: u64,
}

/// A page of a room's listed members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberPage {
    /// The number of members in the room, including those that are not listed.
    pub total: u64,
    pub members: Vec<Arc<EncodedMember>>,
    /// The last member of this page, after which the next one starts; `None` on the last page.
    pub next: Option<MemberId>,
    /// Whether members may be missing.
    pub stale: bool,
}

/// A room and its size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = RoomTotal)]
pub struct RoomSummary {
    /// The room.
    #[schema(value_type = refs::RoomId)]
    pub room: RoomId,
    /// The number of sessions in the room. Group members by `user` to count users.
    pub total: u64,
    /// True while members may be missing, such as during the grace period after a node was lost or restarted. If false,
    /// no user within their grace period is missing.
    pub stale: bool,
    /// The first 20 distinct users among the listed members. Present only in a query with `"users":true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<refs::UserId>>, nullable = false)]
    pub users: Option<Vec<UserId>>,
}

/// A page of all occupied rooms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomPage {
    /// The rooms, the largest first.
    pub rooms: Vec<RoomSummary>,
    /// The last room of this page, after which the next one starts; `None` on the last page.
    pub next: Option<RoomTotal>,
    /// Whether rooms, or members of any room, may be missing.
    pub stale: bool,
}

/// The number of members in a room. Larger rooms compare as greater.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoomTotal {
    /// The number of members, including those that are not listed.
    pub total: u64,
    pub room: RoomId,
}

#[derive(Serialize)]
struct RoomChangeJson<'a> {
    room: &'a RoomId,
    user: &'a UserId,
    present: bool,
    users: u32,
    at: UnixMs,
    version: u64,
}

/// Encodes an element of `changes` in the webhook event `room.changed`.
#[must_use]
pub fn room_change_json(Occupant { room, user }: &Occupant, event: RoomEvent) -> Box<str> {
    let RoomEvent { is_present: present, users, at, version } = event;
    // A struct of strings and numbers always serializes.
    serde_json::to_string(&RoomChangeJson { room, user, present, users, at, version }).unwrap_or_default().into()
}
