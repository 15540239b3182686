//! The WebSocket frames of `GET /v1/connect`. OpenAPI cannot attach frames to a call, so they are schemas only.
//!
//! `ServerFrame` and `ClientFrame` are unions: the `type` of a frame says which schema it has.

use super::{
    schema::{
        Shape, boolean, constant, examples, frame_id, integer, list_of_at_most, map, meta_or_null, named, named_as,
        one_of, request, response, string, tagged, text_or_null,
    },
    shapes::status_fields,
};
use crate::http::json_object::INTEGER_MAX;
use rollcall_presence::limits;
use serde_json::json;

/// The frames that the server sends, by their `type`.
pub(super) const FROM_SERVER: [(&str, &str); 17] = [
    ("welcome", "WelcomeFrame"),
    ("snapshot", "SnapshotFrame"),
    ("presence", "PresenceFrame"),
    ("unwatched", "UnwatchedFrame"),
    ("contacts", "ContactsFrame"),
    ("setting", "SettingFrame"),
    ("dnd", "DndFrame"),
    ("members", "MembersFrame"),
    ("room", "RoomFrame"),
    ("removed", "RemovedFrame"),
    ("roster", "RosterFrame"),
    ("group", "GroupFrame"),
    ("unfollowed", "UnfollowedFrame"),
    ("ok", "OkFrame"),
    ("pong", "PongFrame"),
    ("error", "ErrorFrame"),
    ("goodbye", "Goodbye"),
];
/// The frames that a client sends, by their `type`.
const FROM_CLIENT: [(&str, &str); 13] = [
    ("watch", "WatchFrame"),
    ("unwatch", "UnwatchFrame"),
    ("track_contacts", "TrackContactsFrame"),
    ("activity", "ActivityFrame"),
    ("status", "StatusFrame"),
    ("clear_status", "ClearStatusFrame"),
    ("join", "JoinFrame"),
    ("state", "StateFrame"),
    ("leave", "LeaveFrame"),
    ("follow", "FollowFrame"),
    ("unfollow", "UnfollowFrame"),
    ("token", "TokenFrame"),
    ("ping", "PingFrame"),
];

/// The frames of both directions.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = vec![
        ("ServerFrame", tagged("A text frame from the server. Clients must ignore unknown types.", &FROM_SERVER)),
        ("ClientFrame", tagged("A text frame from the client.", &FROM_CLIENT)),
        ("KnownVersions", map(integer(0, INTEGER_MAX, "Known versions, keyed by user ID."), "Versions by user id.")),
    ];
    all.extend(presence_frames());
    all.extend(connection_frames());
    all.extend(watch_frames());
    all.extend(user_frames());
    all
}

pub(super) fn response_id() -> Shape {
    frame_id("The ID of the client frame that this frame responds to.")
}

pub(super) fn request_id() -> Shape {
    frame_id("A frame with an ID receives exactly one response, with the same ID.")
}

fn presence_frames() -> Vec<(&'static str, Shape)> {
    let presences = || list_of_at_most(limits::WATCH_FRAME_MAX_IDS, named("Presence"));
    vec![
        (
            "SnapshotFrame",
            super::schema::with_optional(
                response(
                    "The current presences of newly watched users. Show the `unconfirmed` ones as stale until they are sent.",
                    [
                        ("type", constant("snapshot")),
                        ("id", response_id()),
                        ("presences", presences()),
                        ("more", boolean("Whether more frames of this snapshot follow.")),
                    ],
                ),
                "unconfirmed",
                list_of_at_most(limits::WATCH_FRAME_MAX_IDS, named("UserId")),
            ),
        ),
        (
            "PresenceFrame",
            response(
                "Presence changes of watched users, with at most one entry per user.",
                [("type", constant("presence")), ("presences", presences())],
            ),
        ),
    ]
}

fn connection_frames() -> Vec<(&'static str, Shape)> {
    vec![
        ("OkFrame", response("The request succeeded.", [("type", constant("ok")), ("id", response_id())])),
        ("PongFrame", response("The response to a ping.", [("type", constant("pong")), ("id", response_id())])),
        (
            "Goodbye",
            super::schema::with_optional(
                response(
                    "The last frame before the server closes the connection.",
                    [
                        ("type", constant("goodbye")),
                        ("reason", named("GoodbyeReason")),
                        ("reconnect", boolean("Whether the client should reconnect.")),
                        ("after_ms", integer(0, INTEGER_MAX, "Milliseconds to wait before reconnecting.")),
                    ],
                ),
                "displaced",
                boolean("Present with `replaced` if a new session took the place of this idle one."),
            ),
        ),
    ]
}

fn ids() -> Shape {
    list_of_at_most(limits::WATCH_FRAME_MAX_IDS, named("UserId"))
}

fn watch() -> Shape {
    const CONTACTS: &str = "Watches the user's contacts on a connection with watch=none. An `unwatched` frame lists the users in this \
     object who are no longer contacts.";
    let users = one_of("The users to watch, as a list or with known versions.", [ids(), named("KnownVersions")]);
    let more = boolean("Whether another frame of known contacts follows. Only the last frame may have an `id`.");
    let frame = request(
        "Watches either `users` or `contacts`. The response is a snapshot, which omits users whose current \
         version the client already has.",
        &["type"],
        [
            ("type", constant("watch")),
            ("id", request_id()),
            ("users", users),
            ("contacts", named_as("KnownVersions", CONTACTS)),
            ("more", more),
        ],
    );
    let samples = [
        json!({"type": "watch", "id": 1, "users": ["bob"]}),
        json!({"type": "watch", "id": 1, "users": {"bob": 1041}}),
        json!({"type": "watch", "id": 1, "contacts": {"bob": 1041}, "more": false}),
    ];
    examples(samples, frame)
}

fn activity() -> Shape {
    let frame = request(
        "Updates this connection's session. Requires `state`, `status` or `meta`.",
        &["type"],
        [
            ("type", constant("activity")),
            ("id", request_id()),
            ("state", named("Activity")),
            ("status", named_as("SessionStatus", "Replaces the session's status and text.")),
            ("text", text_or_null(limits::TEXT_MAX_BYTES)),
            ("meta", meta_or_null(limits::SESSION_META_MAX_BYTES)),
        ],
    );
    let samples = [
        json!({"type": "activity", "id": 1, "state": "idle"}),
        json!({"type": "activity", "id": 1, "status": "dnd", "text": "in a call"}),
    ];
    examples(samples, frame)
}

fn watch_frames() -> Vec<(&'static str, Shape)> {
    vec![
        ("WatchFrame", watch()),
        (
            "TrackContactsFrame",
            request(
                "Requests a `contacts` frame for each change of the contact list, while the contacts are watched.",
                &["type"],
                [("type", constant("track_contacts")), ("id", request_id())],
            ),
        ),
        (
            "UnwatchFrame",
            request(
                "Stops watching users.",
                &["type", "users"],
                [("type", constant("unwatch")), ("id", request_id()), ("users", ids())],
            ),
        ),
    ]
}

fn user_frames() -> Vec<(&'static str, Shape)> {
    let [status, text, meta, expires_in_s, show_offline, clear_offline_text, dismiss] = status_fields();
    vec![
        ("ActivityFrame", activity()),
        (
            "StatusFrame",
            request(
                "Sets the user's manual status, like `PUT /v1/users/{user}/status`.",
                &["type", "status"],
                [
                    ("type", constant("status")),
                    ("id", request_id()),
                    status,
                    text,
                    meta,
                    expires_in_s,
                    show_offline,
                    clear_offline_text,
                    dismiss,
                    (
                        "settings_seen",
                        integer(
                            1,
                            u32::MAX.into(),
                            "The number of `setting` frames received. If the client has missed a change from elsewhere, the write fails with `unavailable`, unless it turns the user invisible.",
                        ),
                    ),
                ],
            ),
        ),
        (
            "ClearStatusFrame",
            request(
                "Clears the user's manual status, like `DELETE /v1/users/{user}/status`.",
                &["type"],
                [("type", constant("clear_status")), ("id", request_id())],
            ),
        ),
        (
            "TokenFrame",
            request(
                "Replaces the connection's token before it expires.",
                &["type", "token"],
                [("type", constant("token")), ("id", request_id()), ("token", string("A new JWT for the same user."))],
            ),
        ),
        (
            "PingFrame",
            request(
                "Checks that the connection is alive.",
                &["type"],
                [("type", constant("ping")), ("id", request_id())],
            ),
        ),
    ]
}
