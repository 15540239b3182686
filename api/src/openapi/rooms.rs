//! The schemas of rooms: WebSocket frames and HTTP responses.

use super::{
    frames::{request_id, response_id},
    schema::{
        Shape, boolean, constant, list, list_of_at_most, meta_or_null, named, named_as, named_or_null, pattern,
        request, response, response_with_optional, string_or_null,
    },
    shapes::{count, next_cursor, timestamp},
};
use rollcall_presence::limits;

/// A room ID. `query` is reserved, because `/v1/rooms/query` is a route.
pub(super) const ROOM: &str = "^(?!(?:\\.|\\.\\.|query)$)[A-Za-z0-9._~:@+|=-]{1,128}$";

fn room_id() -> Shape {
    let text = "A room ID: 1 to 128 characters from A-Z a-z 0-9 . _ ~ : @ + - | =. The IDs `.`, `..` and `query` are reserved.";
    super::schema::example("chat-42", pattern(ROOM, 1, limits::USER_ID_MAX_BYTES, text))
}

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = member_schemas();
    all.extend(http_schemas());
    all.extend(server_frames());
    all.extend(client_frames());
    all
}

fn member_schemas() -> Vec<(&'static str, Shape)> {
    vec![
        ("RoomId", room_id()),
        (
            "MemberId",
            super::schema::string(
                "An opaque member ID that is stable while the member stays in the room. It is not a session ID.",
            ),
        ),
        (
            "Member",
            response_with_optional(
                "A session in a room.",
                [
                    ("member", named("MemberId")),
                    ("user", named("UserId")),
                    ("device", named("Device")),
                    (
                        "state",
                        named_as(
                            "Meta",
                            "Application data for this member, such as a typing indicator or a cursor position.",
                        ),
                    ),
                    ("since", timestamp("When the member joined")),
                ],
                [(
                    "invisible",
                    boolean("Whether the user is invisible. Present only in a read with `invisible=true`."),
                )],
            ),
        ),
        (
            "MemberState",
            response(
                "The new state of a member.",
                [("member", named("MemberId")), ("state", named_as("Meta", "The complete new state."))],
            ),
        ),
    ]
}

fn http_schemas() -> Vec<(&'static str, Shape)> {
    let total = || count("The number of sessions in the room. Group members by `user` to count users.");
    let stale = || {
        boolean(
            "True while members may be missing, such as during the grace period after a node was lost or restarted. \
             If false, no user within their grace period is missing.",
        )
    };
    let any_stale = boolean("True while rooms, or members of any room, may be missing.");
    vec![
        (
            "MemberPage",
            response(
                "A page of listed members.",
                [
                    ("room", named("RoomId")),
                    ("total", total()),
                    ("members", list(named("Member"))),
                    ("next", next_cursor()),
                    ("stale", stale()),
                ],
            ),
        ),
        (
            "RoomTotal",
            response("A room and its size.", [("room", named("RoomId")), ("total", total()), ("stale", stale())]),
        ),
        (
            "RoomPage",
            response(
                "A page of rooms.",
                [("rooms", list(named("RoomTotal"))), ("next", next_cursor()), ("stale", any_stale)],
            ),
        ),
        (
            "RoomQuery",
            request(
                "The rooms to look up.",
                &["rooms"],
                [("rooms", list_of_at_most(limits::QUERY_MAX_IDS, named("RoomId")))],
            ),
        ),
        ("RoomTotals", response("Rooms, in request order.", [("rooms", list(named("RoomTotal")))])),
    ]
}

fn server_frames() -> Vec<(&'static str, Shape)> {
    let total = || count("The number of sessions in the room, including counted members.");
    vec![
        (
            "MembersFrame",
            response(
                "All listed members of a room. Replaces the client's member list.",
                [
                    ("type", constant("members")),
                    ("id", response_id()),
                    ("room", named("RoomId")),
                    ("me", string_or_null("This connection's member ID, or null if it is not listed.")),
                    ("members", list(named("Member"))),
                    ("total", total()),
                    ("more", boolean("Whether more frames of this list follow.")),
                ],
            ),
        ),
        (
            "RoomFrame",
            response(
                "The changes in a room since its previous frame.",
                [
                    ("type", constant("room")),
                    ("room", named("RoomId")),
                    ("joined", list(named("Member"))),
                    ("changed", list(named("MemberState"))),
                    ("left", list(named("MemberId"))),
                    ("total", total()),
                ],
            ),
        ),
        (
            "RemovedFrame",
            response(
                "The connection was removed from a room, either by a service or because its new token does not \
                 allow the room.",
                [("type", constant("removed")), ("room", named("RoomId"))],
            ),
        ),
    ]
}

fn client_frames() -> Vec<(&'static str, Shape)> {
    let state = || meta_or_null(limits::ROOM_STATE_MAX_BYTES);
    let listed = named_or_null("ListedFlag", "Whether the member is listed. If false, it is only counted.");
    vec![
        (
            "JoinFrame",
            request(
                "Joins a room, or replaces `state` and `listed` if already joined. The response is a `members` \
                 frame. The token's `rooms` claim must allow the room.",
                &["type", "room"],
                [
                    ("type", constant("join")),
                    ("id", request_id()),
                    ("room", named("RoomId")),
                    ("state", state()),
                    ("listed", listed),
                ],
            ),
        ),
        (
            "StateFrame",
            request(
                "Replaces this member's state in a room. The server rejects the frame if `state` is omitted or null.",
                &["type", "room"],
                [("type", constant("state")), ("id", request_id()), ("room", named("RoomId")), ("state", state())],
            ),
        ),
        (
            "LeaveFrame",
            request(
                "Leaves a room.",
                &["type", "room"],
                [("type", constant("leave")), ("id", request_id()), ("room", named("RoomId"))],
            ),
        ),
        ("ListedFlag", boolean("true shows the member in the member list. false only counts it in the total.")),
    ]
}
