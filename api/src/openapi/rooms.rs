//! The schemas of rooms: their frames, and what backends read.

use super::{
    frames::{answered, asked},
    schema::{
        Shape, answer, boolean, exactly, list, list_of_at_most, meta_or_null, named, named_as, named_or_null, pattern,
        request, string_or_null,
    },
    shapes::{at, count, next},
};
use rollcall_presence::limits;

/// A room id. `query` is a path of its own.
pub(super) const ROOM: &str = "^(?!(?:\\.|\\.\\.|query)$)[A-Za-z0-9._~:@+|=-]{1,128}$";

fn room_id() -> Shape {
    let text = "A room's id: 1 to 128 of the characters A-Z a-z 0-9 . _ ~ : @ + - | = but not ., .. or query.";
    super::schema::example("chat-42", pattern(ROOM, 1, limits::USER_ID_MAX_BYTES, text))
}

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = of_members();
    all.extend(for_backends());
    all.extend(from_server());
    all.extend(from_client());
    all
}

fn of_members() -> Vec<(&'static str, Shape)> {
    vec![
        ("RoomId", room_id()),
        ("MemberId", super::schema::string("A member's id for as long as it stays. It is not the session's id.")),
        (
            "Member",
            answer(
                "A session in a room.",
                [
                    ("member", named("MemberId")),
                    ("user", named("UserId")),
                    ("device", named("Device")),
                    ("state", named_as("Meta", "The member's own data, such as typing or a cursor.")),
                    ("since", at("When it joined")),
                ],
            ),
        ),
        (
            "MemberState",
            answer(
                "The new state of a member.",
                [("member", named("MemberId")), ("state", named_as("Meta", "The whole new state."))],
            ),
        ),
    ]
}

fn for_backends() -> Vec<(&'static str, Shape)> {
    let total = || count("How many sessions are in the room. Group by user to count people.");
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
            answer(
                "A page of the members that are listed.",
                [
                    ("room", named("RoomId")),
                    ("total", total()),
                    ("members", list(named("Member"))),
                    ("next", next()),
                    ("stale", stale()),
                ],
            ),
        ),
        (
            "RoomTotal",
            answer("A room and its size.", [("room", named("RoomId")), ("total", total()), ("stale", stale())]),
        ),
        (
            "RoomPage",
            answer("A page of rooms.", [("rooms", list(named("RoomTotal"))), ("next", next()), ("stale", any_stale)]),
        ),
        (
            "RoomQuery",
            request(
                "The rooms whose sizes to return.",
                &["rooms"],
                [("rooms", list_of_at_most(limits::QUERY_MAX_IDS, named("RoomId")))],
            ),
        ),
        ("RoomTotals", answer("Rooms in the order of the request.", [("rooms", list(named("RoomTotal")))])),
    ]
}

fn from_server() -> Vec<(&'static str, Shape)> {
    let total = || count("How many sessions are in the room, those that are only counted included.");
    vec![
        (
            "MembersFrame",
            answer(
                "All listed members of a room. It replaces the list that the client has.",
                [
                    ("type", exactly("members")),
                    ("id", answered()),
                    ("room", named("RoomId")),
                    ("me", string_or_null("The connection's own member, or null if it is not listed.")),
                    ("members", list(named("Member"))),
                    ("total", total()),
                    ("more", boolean("Whether another frame of this list follows.")),
                ],
            ),
        ),
        (
            "RoomFrame",
            answer(
                "What has changed in a room since the last frame about it.",
                [
                    ("type", exactly("room")),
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
            answer(
                "The connection is out of a room: a service removed the user, or the new token lacks the room.",
                [("type", exactly("removed")), ("room", named("RoomId"))],
            ),
        ),
    ]
}

fn from_client() -> Vec<(&'static str, Shape)> {
    let state = || meta_or_null(limits::ROOM_STATE_MAX_BYTES);
    let listed = named_or_null("ListedFlag", "Whether others see the member. Otherwise it is only counted.");
    vec![
        (
            "JoinFrame",
            request(
                "Joins a room, or replaces state and listed. The answer is a `members` frame. The token's claim `rooms` \
                 must have the room.",
                &["type", "room"],
                [
                    ("type", exactly("join")),
                    ("id", asked()),
                    ("room", named("RoomId")),
                    ("state", state()),
                    ("listed", listed),
                ],
            ),
        ),
        (
            "StateFrame",
            request(
                "Replaces the own state in a room.",
                &["type", "room"],
                [("type", exactly("state")), ("id", asked()), ("room", named("RoomId")), ("state", state())],
            ),
        ),
        (
            "LeaveFrame",
            request(
                "Leaves a room.",
                &["type", "room"],
                [("type", exactly("leave")), ("id", asked()), ("room", named("RoomId"))],
            ),
        ),
        ("ListedFlag", boolean("true shows the member to all, false only counts it.")),
    ]
}
