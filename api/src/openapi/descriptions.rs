//! The description of each route in the OpenAPI document.

use super::{
    operation::{ResponseBody, RouteDescription, call, page},
    schema::{constant, named, pattern, string},
    shapes::count,
};
use crate::{
    context::request::{BYTES, Permission},
    http::problem::Code,
};
use utoipa::openapi::path::ParameterIn;

use Permission::{Admin, Monitor, Own, Service, Token};
use ResponseBody::{Json, Nothing, Other};

const DELETED: &str = "Deleted, or did not exist.";
const SESSION_ENDED: &str = "Fails with `unknown_session` if the session has ended. Open a new session in that case.";

pub(crate) fn users_by_status() -> RouteDescription {
    call(Service, "presence", "listUsersByStatus", "List users who are online, away or dnd")
        .text(
            "The order is unspecified. A user whose status does not change during pagination is listed exactly \
             once. A page may be short or empty. The list ends only when `next` is null.",
        )
        .query(
            "status",
            pattern(
                "^(online|away|dnd)(,(online|away|dnd))*$",
                3,
                1_000,
                "A comma-separated list of online, away and dnd. The default is all three.",
            ),
        )
        .paginated()
        .responses(200, "A page of presences.", Json("PresencePage"))
}

pub(crate) fn delete_user() -> RouteDescription {
    call(Service, "settings", "deleteUser", "Delete a user")
        .text(
            "Revokes the user's tokens for good, removes the user from the contacts of their own contacts, and deletes all of the \
             user's data. Their sessions and groups end, and watchers receive the presence of a never-seen user. Blocks against the ID \
             stay. After a 503, repeat the request.",
        )
        .flag("revoke", "false keeps the user's tokens valid. The default is true.")
        .without_body()
        .idempotent()
        .responses(204, "The user is deleted.", Nothing)
}

pub(crate) fn presence() -> RouteDescription {
    call(Token, "presence", "getPresence", "Get a user's presence")
        .text("If the caller is not allowed to see the user, the response is that of a never-seen user.")
        .responses(200, "The presence.", Json("Presence"))
}

pub(crate) fn query() -> RouteDescription {
    call(Token, "presence", "queryPresences", "Get the presences of multiple users")
        .text("Users that the caller is not allowed to see are returned as never-seen users.")
        .body("PresenceQuery", true)
        .responses(200, "The presences, in request order.", Json("Presences"))
}

pub(crate) fn history() -> RouteDescription {
    let time = |text| super::schema::integer(0, crate::http::json_object::INTEGER_MAX, text);
    call(Own, "presence", "getHistory", "List a user's presence history, newest first")
        .text("Includes changes that were hidden from other users.")
        .query("from", time("The start of the time range (inclusive), in Unix milliseconds."))
        .query("to", time("The end of the time range (exclusive), in Unix milliseconds."))
        .paginated()
        .responses(200, "A page of changes.", Json("History"))
}

pub(crate) fn sessions() -> RouteDescription {
    call(Own, "sessions", "listSessions", "List a user's live sessions").responses(
        200,
        "The sessions.",
        Json("Sessions"),
    )
}

pub(crate) fn open_session() -> RouteDescription {
    call(Own, "sessions", "openSession", "Open an HTTP session")
        .text(
            "Heartbeats keep the session alive. Use it for devices without a WebSocket, or to set a session \
             status such as \"in a call\". Send an `Idempotency-Key` to make retries safe. Without one, a retry \
             opens a second session.",
        )
        .body("OpenSession", false)
        .idempotent()
        .fails_with(Code::LimitExceeded)
        .links_to(&["heartbeat", "endSession"])
        .response_with_headers(201, "The session is open.", Json("OpenedSession"), &["Location"])
}

pub(crate) fn heartbeat() -> RouteDescription {
    call(Own, "sessions", "heartbeat", "Send a session heartbeat")
        .text(SESSION_ENDED)
        .body("Heartbeat", false)
        .idempotent()
        .fails_with(Code::UnknownSession)
        .responses(204, "The heartbeat was accepted.", Nothing)
}

pub(crate) fn end_session() -> RouteDescription {
    call(Own, "sessions", "endSession", "End a session")
        .text("If the session belongs to a WebSocket, the server closes the connection with the reason `revoked`.")
        .without_body()
        .idempotent()
        .responses(204, DELETED, Nothing)
}

pub(crate) fn status() -> RouteDescription {
    call(Own, "settings", "getStatus", "Get a user's manual status").responses(
        200,
        "The manual status and the resulting presence.",
        Json("Status"),
    )
}

pub(crate) fn put_status() -> RouteDescription {
    call(Own, "settings", "putStatus", "Set a user's manual status")
        .text("The manual status persists across reconnects and restarts until it expires or is replaced.")
        .body("StatusWish", true)
        .idempotent()
        .responses(200, "The new manual status and the resulting presence.", Json("Status"))
}

pub(crate) fn clear_status() -> RouteDescription {
    call(Own, "settings", "clearStatus", "Clear a user's manual status")
        .text(
            "Resets the manual status to `online` (automatic) and clears its text and meta. While the user is \
             banned, it also deletes their scheduled statuses.",
        )
        .without_body()
        .idempotent()
        .responses(200, "The new manual status and the resulting presence.", Json("Status"))
}

pub(crate) fn privacy() -> RouteDescription {
    call(Own, "settings", "getPrivacy", "Get a user's privacy settings").responses(
        200,
        "The privacy settings.",
        Json("Privacy"),
    )
}

pub(crate) fn put_privacy() -> RouteDescription {
    call(Own, "settings", "putPrivacy", "Set who can see a user's last-seen time and devices")
        .body("PrivacyWish", false)
        .idempotent()
        .responses(200, "The new privacy settings.", Json("Privacy"))
}

pub(crate) fn profile() -> RouteDescription {
    call(Token, "settings", "getProfile", "Get a user's profile")
        .text("The profile is empty if the caller is not allowed to see the user's presence.")
        .responses(200, "The profile.", Json("Profile"))
}

pub(crate) fn query_profiles() -> RouteDescription {
    call(Token, "settings", "queryProfiles", "Get the profiles of multiple users")
        .text("A profile is empty if the caller is not allowed to see the user's presence.")
        .body("ProfileQuery", true)
        .responses(200, "The profiles, in request order.", Json("Profiles"))
}

pub(crate) fn put_profile() -> RouteDescription {
    call(Own, "settings", "putProfile", "Set a user's profile").text("A user's own token can set `meta.picture` only to a `data:` URL, the stored value, or a URL from `presence.picture_origins`.").body("ProfileWish", false).idempotent().responses(
        200,
        "The new profile.",
        Json("Profile"),
    )
}

pub(crate) fn delete_profile() -> RouteDescription {
    call(Own, "settings", "deleteProfile", "Clear a user's profile")
        .without_body()
        .idempotent()
        .responses(204, DELETED, Nothing)
}

pub(crate) fn contacts() -> RouteDescription {
    call(Own, "settings", "listContacts", "List a user's contacts, who are allowed to see the user")
        .paginated()
        .responses(200, "A page of contacts.", Json("Contacts"))
}

pub(crate) fn change_contacts() -> RouteDescription {
    bulk_update("changeContacts", "Add and remove contacts in bulk")
}

fn bulk_update(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary)
        .text("The request is atomic: either all changes are applied or none.")
        .body("ListChanges", false)
        .idempotent()
        .fails_with(Code::LimitExceeded)
        .responses(200, "The new size of the list.", Json("Total"))
}

fn add_to_list(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary)
        .text("A user cannot be added to their own list.")
        .without_body()
        .idempotent()
        .fails_with(Code::LimitExceeded)
        .responses(204, "The other user is in the list.", Nothing)
}

fn remove_from_list(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary).without_body().idempotent().responses(204, DELETED, Nothing)
}

pub(crate) fn add_contact() -> RouteDescription {
    add_to_list("addContact", "Add a contact, allowing them to see this user")
}

pub(crate) fn remove_contact() -> RouteDescription {
    remove_from_list("removeContact", "Remove a contact")
}

pub(crate) fn blocks() -> RouteDescription {
    call(Own, "settings", "listBlocks", "List the users that this user blocks").paginated().responses(
        200,
        "A page of blocked users.",
        Json("Blocks"),
    )
}

pub(crate) fn change_blocks() -> RouteDescription {
    bulk_update("changeBlocks", "Block and unblock users in bulk")
}

pub(crate) fn add_block() -> RouteDescription {
    add_to_list("addBlock", "Block a user, hiding both users from each other")
}

pub(crate) fn remove_block() -> RouteDescription {
    remove_from_list("removeBlock", "Unblock a user")
}

/// Adds the handshake of a WebSocket.
pub(super) fn websocket(description: RouteDescription) -> RouteDescription {
    // `openapi-python-client` does not support constants as header schemas.
    let literal = |literal: &str| {
        pattern(&format!("^{literal}$"), literal.len(), literal.len(), "Part of every WebSocket handshake.")
    };
    description
        .required_parameter(ParameterIn::Header, "Connection", literal("Upgrade"))
        .required_parameter(ParameterIn::Header, "Upgrade", literal("websocket"))
        .required_parameter(ParameterIn::Header, "Sec-WebSocket-Version", literal("13"))
        .required_parameter(
            ParameterIn::Header,
            "Sec-WebSocket-Key",
            pattern("^[A-Za-z0-9+/]{21}[AQgw]==$", 24, 24, "16 random bytes in base64."),
        )
        .response_with_headers(
            101,
            "The connection is open.",
            Nothing,
            &["Upgrade", "Connection", "Sec-WebSocket-Accept", "Sec-WebSocket-Protocol"],
        )
}

pub(crate) fn connect() -> RouteDescription {
    connection(websocket(call(Own, "presence", "connect", "Connect a WebSocket")))
        .text(
            "Opens a session and streams presence changes. Each text frame holds one JSON object: the server \
             sends `ServerFrame`, and the client sends `ClientFrame`.\n\nBrowsers cannot set headers on a \
             WebSocket, so they authenticate by offering the subprotocols `rollcall.v1` and `bearer.<JWT>`. If \
             such a request is rejected, the server still completes the upgrade, sends one `error` frame, and \
             closes with 4000 plus the HTTP status.\n\nClose codes: 4000 `drain`, 4001 `token_expired`, 4002 \
             `replaced`, 4003 `revoked`, 4004 `slow`, 4005 `shutdown`, 4006 `isolated`, 1008 after ten \
             consecutive malformed frames, 1009 for a frame over 128 KiB.",
        )
        .query("resume", string("The resume token of the session to continue. An unknown token opens a new session."))
}

/// Adds the parameters of both transports.
pub(super) fn connection(route: RouteDescription) -> RouteDescription {
    route
        .query("device", named("Device"))
        .query("activity", named("Activity"))
        .query("watch", named("FirstWatch"))
        .flag("session", "false connects as an observer, without a session. The default is true.")
        .flag(
            "setting",
            "true sends the user's manual status after the welcome and after every change. The default is false.",
        )
        .query(
            "previous",
            pattern(
                "^[A-Za-z0-9_-]{1,64}$",
                1,
                64,
                "The session of the lost connection. If it was ended through the API in the last ten minutes, none \
                 opens, and the socket closes with `revoked`.",
            ),
        )
        .flag("displace", "true closes the user's oldest idle WebSocket at the session limit. The default is false.")
        .query(
            "ping_ms",
            count("Requests fewer pings: the interval in milliseconds. `welcome` has the effective value."),
        )
        .fails_with(Code::LimitExceeded)
}

pub(crate) fn events() -> RouteDescription {
    let user = "[A-Za-z0-9._~:@+|=-]{1,128}";
    let users = format!("^(?!\\.{{1,2}}$)(?!me$){user}$");
    call(Token, "presence", "events", "Stream presence changes as Server-Sent Events")
        .text(
            "The events are `snapshot` and `presence` with `Presences`, `unwatched` with `{\"users\":[…]}`, and \
             `goodbye` with `Goodbye`. A stream for contacts or named users starts with a complete snapshot, \
             which replaces what the client holds. A comment line is sent every 15 s.\n\nAn `EventSource` reconnects \
             automatically after a `goodbye`, but not after a status other than 200. In that case, open a new \
             one: after `Retry-After` for 429 and 503, or with a new token for 401.\n\n`watch=all` is the change \
             feed for backends and requires the `service` scope. It starts with an empty snapshot, and its event \
             IDs are valid on every node for one day. After a `reset` event, discard your state: the server then \
             sends every user who is not offline or shows a text.",
        )
        .query("watch", named("StreamWatch"))
        .query("from", constant("start"))
        .query(
            "users",
            pattern(&users, 1, 65_000, "Up to 500 comma-separated user IDs. Cannot be combined with `watch`."),
        )
        .parameter(
            ParameterIn::Header,
            "Last-Event-ID",
            string("The ID of the last event received. Only the change feed resumes from it."),
        )
        .fails_with(Code::LimitExceeded)
        .responses(200, "A stream of events.", Other("text/event-stream"))
}

pub(crate) fn room_members() -> RouteDescription {
    call(Service, "rooms", "listMembers", "List the members of a room")
        .text("An empty room has a total of 0. Counted members are included in the total but not in the list.")
        .flag("invisible", "Whether to include invisible members in the list and the total. The default is false.")
        .paginated()
        .responses(200, "A page of members, ordered by member ID.", Json("MemberPage"))
}

pub(crate) fn rooms() -> RouteDescription {
    call(Service, "rooms", "listRooms", "List non-empty rooms, approximately largest first").paginated().responses(
        200,
        "A page of rooms.",
        Json("RoomPage"),
    )
}

pub(crate) fn query_rooms() -> RouteDescription {
    call(Service, "rooms", "queryRooms", "Get the sizes of multiple rooms").body("RoomQuery", true).responses(
        200,
        "The sizes, in request order.",
        Json("RoomTotals"),
    )
}

pub(crate) fn remove_from_room() -> RouteDescription {
    call(Service, "rooms", "removeFromRoom", "Remove a user from a room")
        .text("Removes all of the user's connections from the room. The user can join again if their token allows it.")
        .without_body()
        .responses(204, "The user was removed, or was not in the room.", Nothing)
}

pub(crate) fn cluster_status() -> RouteDescription {
    call(Monitor, "cluster", "clusterStatus", "Get the cluster status").responses(
        200,
        "The status, as far as this node can confirm it.",
        Json("ClusterStatus"),
    )
}

pub(crate) fn cluster_stats() -> RouteDescription {
    call(Monitor, "cluster", "clusterFigures", "Get node statistics for the last 15 minutes").responses(
        200,
        "One point every five seconds, oldest first. A node's points remain after it has died or restarted.",
        Json("ClusterFigures"),
    )
}

pub(crate) fn cluster_events() -> RouteDescription {
    call(Monitor, "cluster", "clusterEvents", "List recent cluster events")
        .text(
            "The cluster keeps its last 1,000 events. The node responds from its own copy, even without a quorum, so \
             an isolated node may lack the newest ones.",
        )
        .limited("The maximum number of events.")
        .responses(200, "The events, newest first.", Json("ClusterEvents"))
}

pub(crate) fn cluster_top() -> RouteDescription {
    call(Admin, "cluster", "clusterTop", "List the largest sources of load")
        .text("Covers the last minute on all nodes that respond in time.")
        .responses(200, "The heaviest callers, users and rooms.", Json("ClusterTop"))
}

pub(crate) fn locate() -> RouteDescription {
    call(Admin, "cluster", "locateUser", "Find the nodes that store a user").responses(
        200,
        "The partition and its nodes.",
        Json("Located"),
    )
}

pub(crate) fn drain() -> RouteDescription {
    call(Admin, "cluster", "drainNode", "Drain a node")
        .text(
            "Moves leadership and sessions to other nodes. The node reports `drained` when this is complete. The \
             request is idempotent.",
        )
        .without_body()
        .fails_with(Code::NotFound)
        .fails_with(Code::Conflict)
        .responses(202, "The node is draining.", Json("Begun"))
}

pub(crate) fn undrain() -> RouteDescription {
    call(Admin, "cluster", "undrainNode", "Cancel the drain of a node")
        .text(
            "The node accepts leadership, replicas and clients again, without a restart. Nothing changes if it is \
             not draining or drained. The request is rejected with 409 if the node is being removed.",
        )
        .without_body()
        .fails_with(Code::NotFound)
        .fails_with(Code::Conflict)
        .responses(202, "The node is not draining anymore.", Json("Begun"))
}

pub(crate) fn remove() -> RouteDescription {
    call(Admin, "cluster", "removeNode", "Remove a node from the cluster")
        .text(
            "The node's replicas are rebuilt on other nodes first. The request is rejected if the node has the only \
         replica of a partition.",
        )
        .without_body()
        .fails_with(Code::NotFound)
        .fails_with(Code::Conflict)
        .responses(202, "The node is being removed.", Json("Begun"))
}

pub(crate) fn set_replication() -> RouteDescription {
    call(Admin, "cluster", "setReplication", "Change the replication factor")
        .text(
            "Replicas are added or dropped while the cluster serves. The request is safe to retry. It is rejected \
             with 409 if fewer nodes are up than replicas are requested.",
        )
        .body("ReplicationRequest", true)
        .fails_with(Code::Conflict)
        .responses(202, "The new factor is stored.", Json("Begun"))
}

pub(crate) fn rebalance() -> RouteDescription {
    call(Admin, "cluster", "rebalanceConnections", "Rebalance connections")
        .text(
            "Each node that is over 10% above the mean gradually closes its surplus connections with `drain`, so \
             that they resume elsewhere. Gateways stay. The request is safe to retry. It is rejected with 409 while \
             the cluster is degraded or overloaded, while the keys or origins of the nodes differ, and if the grace \
             period is under a second. It stops if the moved sessions do not resume.",
        )
        .without_body()
        .fails_with(Code::Conflict)
        .responses(202, "The connections are being moved.", Json("Rebalancing"))
}

pub(crate) fn finalize() -> RouteDescription {
    call(Admin, "cluster", "finalizeUpgrade", "Finalize an upgrade")
        .text(
            "Raises a cluster with `cluster.auto_finalize = false` to the new protocol version. Nodes cannot go back \
             to the previous release afterward. The request is safe to retry. It is rejected with 409 if a member is \
             down or runs an older release.",
        )
        .without_body()
        .fails_with(Code::Conflict)
        .responses(200, "The upgrade is finalized.", Json("Finalized"))
}

pub(crate) fn repair() -> RouteDescription {
    call(Admin, "cluster", "repairCluster", "Repair the groups that lost their quorum")
        .text(
            "Fences the lost nodes and restarts each group without a quorum from its most advanced surviving \
             replica. Writes stored only on lost nodes are lost. Each request performs one step: repeat it until \
             `state` is `done`, as `rollcall repair` does. It is rejected with 409 if a lost node is unknown or \
             still responds, or if a survivor is unreachable.",
        )
        .body("RepairRequest", true)
        .fails_with(Code::Conflict)
        .responses(200, "The work that remained before this step.", Json("RepairStatus"))
}

pub(crate) fn backup() -> RouteDescription {
    call(Admin, "cluster", "backup", "Download a backup of all users")
        .text(
            "`rollcall backup` writes this stream to a file. A backup is a sequence of checksummed items followed \
             by an end marker. Without the marker, it is incomplete. A node runs one backup at a time.",
        )
        .fails_with(Code::Conflict)
        .responses(200, "The backup.", Other(BYTES))
}

pub(crate) fn confirm_backup() -> RouteDescription {
    call(Admin, "cluster", "confirmBackup", "Confirm that a backup is stored")
        .text(
            "Sets `last_backup_at` in the cluster status to the current time. A download alone does not, because the \
             client may fail to store it. The request is safe to retry. It fails with 503 without a quorum.",
        )
        .without_body()
        .fails_with(Code::Conflict)
        .responses(204, "The time is recorded.", Nothing)
}

pub(crate) fn restore() -> RouteDescription {
    let taken_at =
        "When the backup was started, in Unix milliseconds. The default is the latest time in each user's data.";
    call(Admin, "cluster", "restore", "Restore users from a backup")
        .text(
            "`rollcall restore` validates a backup file and sends it to this endpoint. The body contains complete \
             user items in their original order, and no other items. The request is safe to retry.",
        )
        .flag("overwrite", "true overwrites existing users. The default is false.")
        .flag("revive", "true also restores users who were deleted after the backup. The default is false.")
        .query("taken_at", super::schema::integer(0, crate::http::json_object::INTEGER_MAX, taken_at))
        .bytes_body()
        .idempotent()
        .responses(200, "The users were restored.", Json("RestoreCounts"))
}

pub(crate) fn complete_restore() -> RouteDescription {
    call(Admin, "cluster", "completeRestore", "Admit clients after a restore")
        .text(
            "Permanently ends the wait of a cluster that was created with `cluster.await_restore`. In any other \
             cluster it only clears the warning `restore_not_awaited`. The request is safe to retry.",
        )
        .without_body()
        .responses(204, "The cluster admits clients.", Nothing)
}

pub(crate) fn liveness() -> RouteDescription {
    page("lives", "Liveness check").responses(200, "The process is running.", Json("Health"))
}

pub(crate) fn readiness() -> RouteDescription {
    page("ready", "Readiness check")
        .query(
            "synced",
            string("With `true`, the node is ready only once its replicas have caught up after its start."),
        )
        .fails_with(Code::Unavailable)
        .responses(200, "The node is ready.", Json("Health"))
}

pub(crate) fn metrics() -> RouteDescription {
    call(Monitor, "pages", "metrics", "Get Prometheus metrics")
        .text("On `http.ops_listen`, it needs no token.")
        .responses(200, "The metrics in text format 0.0.4.", Other("text/plain"))
}

pub(crate) fn document() -> RouteDescription {
    page("document", "Get this OpenAPI document").responses(200, "The document.", Json("Document"))
}

pub(crate) fn docs() -> RouteDescription {
    page("docs", "Open the API documentation page").responses(200, "The page.", Other("text/html"))
}

pub(crate) fn docs_file() -> RouteDescription {
    file(page("docsFile", "Get an asset of the documentation page"))
}

pub(crate) fn dashboard() -> RouteDescription {
    page("dashboard", "Open the cluster dashboard")
        .text("The page prompts for a token before it shows any data.")
        .responses(200, "The page.", Other("text/html"))
}

pub(crate) fn dashboard_file() -> RouteDescription {
    file(page("dashboardFile", "Get an asset of the dashboard"))
}

pub(crate) fn playground() -> RouteDescription {
    page("playground", "Open the playground")
        .text("The page takes its tokens from the link that `rollcall playground` prints.")
        .responses(200, "The page.", Other("text/html"))
}

pub(crate) fn playground_file() -> RouteDescription {
    file(page("playgroundFile", "Get an asset of the playground"))
}

pub(crate) fn browser_client() -> RouteDescription {
    page("browserClient", "Get the browser client and its custom elements")
        .text("Pages of any origin may load it.")
        .responses(200, "An ES module, with an `ETag`.", Other("text/javascript"))
        .responses(304, "`If-None-Match` has the current `ETag`.", Nothing)
}

pub(crate) fn translation() -> RouteDescription {
    file(page("translation", "Get a translation of the elements' labels").text("Pages of any origin may load it."))
}

fn file(description: RouteDescription) -> RouteDescription {
    description.fails_with(Code::NotFound).responses(200, "The file.", Other("text/javascript"))
}
