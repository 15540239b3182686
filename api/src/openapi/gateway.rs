//! The description of `GET /v1/gateway`, and its frames.

use super::{
    descriptions::websocket,
    frames::{request_id, response_id},
    operation::{RouteDescription, call},
    schema::{
        Shape, boolean, constant, list, list_of_at_most, named, request, response, string, string_enum, tagged,
        with_optional,
    },
    shapes::count,
};
use crate::context::request::Permission;
use crate::http::problem::Code;
use rollcall_presence::limits::GATEWAY_FRAME_MAX_ENTRIES;

pub(crate) fn connect() -> RouteDescription {
    websocket(call(Permission::Service, "presence", "connectGateway", "Connect a gateway"))
.text("One WebSocket carries a stream for each of many users. The server sends `GatewayServerFrame`, and the gateway \
             sends `GatewayFrame`, each of at most 1 MiB. Authentication and close codes are those of `/v1/connect`.")
.query("name", named("NodeName"))
.query("resume", string("The resume token of the gateway to continue. An unknown token starts a new one."))
}

const FROM_GATEWAY: [(&str, &str); 6] = [
    ("open", "OpenFrame"),
    ("send", "SendFrame"),
    ("close", "CloseFrame"),
    ("synced", "SyncedFrame"),
    ("token", "TokenFrame"),
    ("ping", "PingFrame"),
];

const FROM_SERVER: [(&str, &str); 8] = [
    ("welcome", "GatewayWelcomeFrame"),
    ("opened", "OpenedFrame"),
    ("deliver", "DeliverFrame"),
    ("closed", "ClosedFrame"),
    ("ok", "OkFrame"),
    ("pong", "PongFrame"),
    ("error", "ErrorFrame"),
    ("goodbye", "Goodbye"),
];

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let codes = Vec::from_iter(Code::ALL.map(Code::name).into_iter().chain(["revoked"]));
    let mut all = vec![
        ("GatewayFrame", tagged("A text frame from a gateway.", &FROM_GATEWAY)),
        ("GatewayServerFrame", tagged("A text frame to a gateway, which must ignore unknown types.", &FROM_SERVER)),
        ("StreamId", count("A number that the gateway chooses, and never reuses for another user.")),
        (
            "ClosedReason",
            string_enum("Why a stream has ended. After `error`, open it again.", &["revoked", "unknown", "error"]),
        ),
        ("FailedStreamCode", string_enum("An error code. After `revoked`, do not open the stream again.", &codes)),
    ];
    all.extend(from_gateway());
    all.extend(from_server());
    all
}

fn entries(name: &str) -> Shape {
    list_of_at_most(GATEWAY_FRAME_MAX_ENTRIES, named(name))
}

fn from_gateway() -> [(&'static str, Shape); 6] {
    let stream = [
        ("stream", named("StreamId")),
        ("user", named("UserId")),
        ("device", named("Device")),
        ("activity", named("Activity")),
        ("watch", named("FirstWatch")),
        ("setting", boolean("Whether the stream is sent the user's manual status.")),
        ("rooms", list(string("A room or a pattern, as in a token's `rooms` claim."))),
    ];
    let open = [("type", constant("open")), ("id", request_id()), ("streams", entries("StreamToOpen"))];
    let inner = [("stream", named("StreamId")), ("frame", named("ClientFrame"))];
    let send = [("type", constant("send")), ("id", request_id()), ("frames", entries("StreamFrame"))];
    let grace = boolean("Whether the sessions end only after the grace period.");
    let close = [("type", constant("close")), ("id", request_id()), ("streams", entries("StreamId")), ("grace", grace)];
    let synced = [("type", constant("synced")), ("id", request_id())];
    [
        ("StreamToOpen", request("A stream and its user.", &["stream", "user"], stream)),
        ("OpenFrame", request("Opens streams. At most four may be unanswered.", &["type", "streams"], open)),
        ("StreamFrame", request("A frame of a stream's user.", &["stream", "frame"], inner)),
        ("SendFrame", request("Sends frames on streams.", &["type", "frames"], send)),
        ("CloseFrame", request("Closes streams and ends their sessions.", &["type", "streams"], close)),
        ("SyncedFrame", request("Ends what was not named again after a resume.", &["type"], synced)),
    ]
}

fn from_server() -> [(&'static str, Shape); 6] {
    let welcome = [
        ("type", constant("welcome")),
        ("gateway", string("The gateway's ID.")),
        ("resumed", boolean("Whether the sessions of an earlier connection were kept.")),
        ("node", named("NodeName")),
        ("ping_ms", count("The server's ping interval, in milliseconds.")),
        ("resume", string("The token that resumes this gateway.")),
        ("now", count("The node's time, in Unix milliseconds.")),
        ("protocol", count("The protocol version in effect.")),
    ];
    let failed =
        [("stream", named("StreamId")), ("code", named("FailedStreamCode")), ("detail", string("An explanation."))];
    let banned = boolean("Present with `forbidden` if the user is banned. Do not retry.");
    let opened = [
        ("type", constant("opened")),
        ("id", response_id()),
        ("new", entries("StreamId")),
        ("failed", entries("FailedStream")),
    ];
    let inner = [("to", entries("StreamId")), ("frame", named("ServerFrame"))];
    let deliver = [("type", constant("deliver")), ("frames", entries("DeliveredFrame"))];
    let closed = [("type", constant("closed")), ("streams", entries("StreamId")), ("reason", named("ClosedReason"))];
    [
        ("GatewayWelcomeFrame", response("The first frame to a gateway.", welcome)),
        ("FailedStream", with_optional(response("A stream that could not be opened.", failed), "banned", banned)),
        ("OpenedFrame", response("The response to `open`. The streams in `new` have a new session.", opened)),
        ("DeliveredFrame", response("A frame for one or more streams.", inner)),
        ("DeliverFrame", response("Frames for streams, in order per stream.", deliver)),
        ("ClosedFrame", response("The last frame of streams that the server has ended.", closed)),
    ]
}
