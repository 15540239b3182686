//! The schemas of string enums. Each has a name, so that generated clients have one type for it.

use super::schema::{Shape, string_enum};
use crate::{http::problem::Code, service::GoodbyeReason};

const REASONS: [&str; 13] = [
    "connected",
    "disconnected",
    "expired",
    "node_lost",
    "idle",
    "active",
    "status_set",
    "status_cleared",
    "status_expired",
    "device_changed",
    "session_status",
    "dnd_changed",
    "scheduled_status",
];

const CAUSES: [&str; 12] = [
    "closed",
    "connection_lost",
    "ping_timeout",
    "token_expired",
    "slow",
    "protocol_error",
    "heartbeat_timeout",
    "revoked",
    "displaced",
    "gateway_lost",
    "node_lost",
    "restored",
];

/// The schemas of this file.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = statuses();
    all.extend(others());
    all
}

fn statuses() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "PresenceStatus",
            string_enum("The status that others see. dnd means do not disturb.", &["online", "away", "dnd", "offline"]),
        ),
        (
            "ManualStatus",
            string_enum(
                "A user's manual status. `online` means automatic: the presence follows the user's sessions.",
                &["online", "away", "dnd", "invisible"],
            ),
        ),
        (
            "SessionStatus",
            string_enum(
                "A session status. `online` means that the session has no status of its own.",
                &["online", "dnd"],
            ),
        ),
        (
            "HistoryStatus",
            string_enum(
                "The actual status at that time, including `invisible`. Only the user and services can read it.",
                &["online", "away", "dnd", "offline", "invisible"],
            ),
        ),
    ]
}

fn others() -> Vec<(&'static str, Shape)> {
    vec![
        ("Activity", string_enum("Whether the device is in use.", &["active", "idle"])),
        (
            "SessionKind",
            string_enum(
                "How the session is kept alive: by heartbeats, a WebSocket or a gateway.",
                &["http", "websocket", "gateway"],
            ),
        ),
        (
            "Audience",
            string_enum(
                "`contacts` shows the field to every user who can see the presence. `nobody` hides it.",
                &["contacts", "nobody"],
            ),
        ),
        ("HistoryReason", string_enum("Why the presence changed.", &REASONS)),
        ("HistoryCause", string_enum("Why a session ended.", &CAUSES)),
        ("ProblemCode", string_enum("The error code.", &Code::ALL.map(Code::name))),
        (
            "GoodbyeReason",
            string_enum(
                "Why the server closes the connection. The close codes are 4000 to 4006 in this order.",
                &GoodbyeReason::ALL.map(GoodbyeReason::name),
            ),
        ),
        ("MoveState", string_enum("The progress of a new replica.", &["waiting", "joining", "catching_up"])),
        ("Flag", string_enum("A boolean query parameter.", &["true", "false"])),
        (
            "StreamWatch",
            string_enum(
                "Which users to stream when `users` is not given. `all` is the change feed and requires the `service` \
             scope.",
                &["contacts", "all"],
            ),
        ),
        (
            "FirstWatch",
            string_enum("Whether a connection watches the user's contacts from the start.", &["contacts", "none"]),
        ),
    ]
}
