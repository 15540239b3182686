//! The description of each route in the document, in the order of the contract.

use super::{
    operation::{Carries, RouteDescription, call, page},
    schema::{exactly, named, pattern, string},
};
use crate::{
    http::request::{BYTES, Need},
    problem::Code,
};
use utoipa::openapi::path::ParameterIn;

use Carries::{Json, Nothing, Other};
use Need::{Admin, Own, Service, Token};

const GONE: &str = "It is gone. This is also the answer if it did not exist.";
const SESSION_GONE: &str = "If the session has ended, the answer is `unknown_session`. Open a new one then.";

pub(crate) fn users_by_status() -> RouteDescription {
    call(Service, "presence", "listUsersByStatus", "List the users that are online, away or dnd")
        .text(
            "The order is not specified. A user that keeps the status while you read the pages is listed exactly \
             once. A page may be short or empty before the end. The list ends when `next` is null.",
        )
        .query(
            "status",
            pattern(
                "^(online|away|dnd)(,(online|away|dnd))*$",
                3,
                1_000,
                "Statuses with commas between: online, away or dnd. All three if not given.",
            ),
        )
        .paged()
        .answers(200, "A page of presences.", Json("PresencePage"))
}

pub(crate) fn delete_user() -> RouteDescription {
    call(Service, "settings", "deleteUser", "Delete a user")
        .text(
            "Deletes all data of the user and ends the user's sessions. Others see the user as one that was never \
             online. The user's id stays in the lists of others.",
        )
        .bare()
        .keyed()
        .answers(204, "The user is deleted.", Nothing)
}

pub(crate) fn presence() -> RouteDescription {
    call(Token, "presence", "getPresence", "Get a user's presence")
        .text("A user that the token may not see looks like one that was never online.")
        .answers(200, "The presence.", Json("Presence"))
}

pub(crate) fn query() -> RouteDescription {
    call(Token, "presence", "queryPresences", "Get the presences of many users")
        .text("Users that the token may not see look like users that were never online.")
        .body("PresenceQuery", true)
        .answers(200, "The presences in the order of the request.", Json("Presences"))
}

pub(crate) fn history() -> RouteDescription {
    let time = |text| super::schema::integer(0, crate::http::json_object::INTEGER_MAX, text);
    call(Own, "presence", "getHistory", "List the changes of a user's presence, the newest first")
        .text("Includes changes that others could not see.")
        .query("from", time("The time of the oldest change, in Unix milliseconds."))
        .query("to", time("The time before which the changes happened, in Unix milliseconds."))
        .paged()
        .answers(200, "A page of changes.", Json("History"))
}

pub(crate) fn sessions() -> RouteDescription {
    call(Own, "sessions", "listSessions", "List a user's live sessions").answers(200, "The sessions.", Json("Sessions"))
}

pub(crate) fn open_session() -> RouteDescription {
    call(Own, "sessions", "openSession", "Open a session that heartbeats keep alive")
        .text(
            "Use it for devices without a WebSocket, and for a status that your app knows, such as \"in a call\". \
             Send an `Idempotency-Key` if you repeat the request. Otherwise it opens another session.",
        )
        .body("OpenSession", false)
        .keyed()
        .refuses(Code::LimitExceeded)
        .leads_to(&["heartbeat", "endSession"])
        .answers_with(201, "The session is open.", Json("OpenedSession"), &["Location"])
}

pub(crate) fn heartbeat() -> RouteDescription {
    call(Own, "sessions", "heartbeat", "Keep a session alive")
        .text(SESSION_GONE)
        .body("Heartbeat", false)
        .keyed()
        .refuses(Code::UnknownSession)
        .answers(204, "The session lives on.", Nothing)
}

pub(crate) fn end_session() -> RouteDescription {
    call(Own, "sessions", "endSession", "End a session")
        .text("If the session belongs to a WebSocket, the server closes the connection with the reason `revoked`.")
        .bare()
        .keyed()
        .answers(204, GONE, Nothing)
}

pub(crate) fn status() -> RouteDescription {
    call(Own, "settings", "getStatus", "Get the status that a user has set").answers(
        200,
        "The setting and the presence.",
        Json("Status"),
    )
}

pub(crate) fn put_status() -> RouteDescription {
    call(Own, "settings", "putStatus", "Set a user's status")
        .text("The status stays after reconnects and restarts, until it expires or is replaced.")
        .body("StatusWish", true)
        .keyed()
        .answers(200, "The new setting and the presence.", Json("Status"))
}

pub(crate) fn clear_status() -> RouteDescription {
    call(Own, "settings", "clearStatus", "Clear a user's status")
        .text("The status becomes `online`, without text and meta.")
        .bare()
        .keyed()
        .answers(200, "The new setting and the presence.", Json("Status"))
}

pub(crate) fn privacy() -> RouteDescription {
    call(Own, "settings", "getPrivacy", "Get a user's privacy setting").answers(200, "The setting.", Json("Privacy"))
}

pub(crate) fn put_privacy() -> RouteDescription {
    call(Own, "settings", "putPrivacy", "Set which users see last-seen times and devices")
        .body("PrivacyWish", false)
        .keyed()
        .answers(200, "The new setting.", Json("Privacy"))
}

pub(crate) fn profile() -> RouteDescription {
    call(Token, "settings", "getProfile", "Get a user's profile")
        .text("The profile is empty if the token may not see the user's presence.")
        .answers(200, "The profile.", Json("Profile"))
}

pub(crate) fn put_profile() -> RouteDescription {
    call(Own, "settings", "putProfile", "Set a user's profile").body("ProfileWish", false).keyed().answers(
        200,
        "The new profile.",
        Json("Profile"),
    )
}

pub(crate) fn delete_profile() -> RouteDescription {
    call(Own, "settings", "deleteProfile", "Clear a user's profile").bare().keyed().answers(204, GONE, Nothing)
}

pub(crate) fn contacts() -> RouteDescription {
    call(Own, "settings", "listContacts", "List the users that may see this user").paged().answers(
        200,
        "A page of contacts.",
        Json("Contacts"),
    )
}

pub(crate) fn change_contacts() -> RouteDescription {
    change("changeContacts", "Add and remove many contacts")
}

fn change(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary)
        .text("Either all changes are made or none.")
        .body("ListChanges", false)
        .keyed()
        .refuses(Code::LimitExceeded)
        .answers(200, "The new size of the list.", Json("Total"))
}

fn add(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary)
        .text("The user's own id is refused.")
        .bare()
        .keyed()
        .refuses(Code::LimitExceeded)
        .answers(204, "The other user is in the list.", Nothing)
}

fn take_out(id: &'static str, summary: &'static str) -> RouteDescription {
    call(Own, "settings", id, summary).bare().keyed().answers(204, GONE, Nothing)
}

pub(crate) fn add_contact() -> RouteDescription {
    add("addContact", "Let another user see this user")
}

pub(crate) fn remove_contact() -> RouteDescription {
    take_out("removeContact", "Remove a contact")
}

pub(crate) fn blocks() -> RouteDescription {
    call(Own, "settings", "listBlocks", "List the users that this user blocks").paged().answers(
        200,
        "A page of blocked users.",
        Json("Blocks"),
    )
}

pub(crate) fn change_blocks() -> RouteDescription {
    change("changeBlocks", "Block and unblock many users")
}

pub(crate) fn add_block() -> RouteDescription {
    add("addBlock", "Block a user, so that neither sees the other")
}

pub(crate) fn remove_block() -> RouteDescription {
    take_out("removeBlock", "Unblock a user")
}

pub(crate) fn connect() -> RouteDescription {
    // `openapi-python-client` takes no constants as headers.
    let word = |word: &str| pattern(&format!("^{word}$"), word.len(), word.len(), "Part of every WebSocket handshake.");
    call(Own, "presence", "connect", "Connect a WebSocket")
        .text(
            "Opens a session and sends presences as they change. Each text frame is a JSON object: the server sends \
             `ServerFrame`, the client sends `ClientFrame`.\n\n\
             A browser cannot set headers. It offers the subprotocols `rollcall.v1` and `bearer.<JWT>` instead. If \
             it is refused, the connection opens all the same, gets one `error` frame, and is closed with 4000 plus \
             the HTTP status.\n\n\
             Close codes: 4000 `drain`, 4001 `token_expired`, 4002 `replaced`, 4003 `revoked`, 4004 `slow`, 4005 \
             `shutdown`, 4006 `isolated`, 1008 after ten malformed frames, 1009 for a frame over 128 KiB.",
        )
        .requires(ParameterIn::Header, "Connection", word("Upgrade"))
        .requires(ParameterIn::Header, "Upgrade", word("websocket"))
        .requires(ParameterIn::Header, "Sec-WebSocket-Version", word("13"))
        .requires(
            ParameterIn::Header,
            "Sec-WebSocket-Key",
            pattern("^[A-Za-z0-9+/]{21}[AQgw]==$", 24, 24, "16 random bytes in base64."),
        )
        .query("device", named("Device"))
        .query("watch", named("FirstWatch"))
        .flag("session", "false connects without a session, to watch only. The default is true.")
        .flag("setting", "true sends the user's own status too, now and after every change. The default is false.")
        .query("resume", string("The token of the session to continue. An unknown token opens a new session."))
        .refuses(Code::LimitExceeded)
        .answers_with(
            101,
            "The connection is open.",
            Nothing,
            &["Upgrade", "Connection", "Sec-WebSocket-Accept", "Sec-WebSocket-Protocol"],
        )
}

pub(crate) fn events() -> RouteDescription {
    let user = "[A-Za-z0-9._~:@+|=-]{1,128}";
    let users = format!("^(?!\\.{{1,2}}$)(?!me$){user}$");
    call(Token, "presence", "events", "Follow presences with Server-Sent Events")
        .text(
            "The events are `snapshot` and `presence` with `Presences`, `unwatched` with `{\"users\":[…]}`, and \
             `goodbye` with `Goodbye`. The stream starts with a snapshot. After a `Last-Event-ID`, the snapshot has \
             only what is newer. A comment arrives every 15 s.\n\n\
             An `EventSource` reconnects by itself after a `goodbye`, but not after an answer other than 200. Open \
             a new one then: after 429 and 503 once `Retry-After` has passed, after 401 with a new token.\n\n\
             Backends follow everybody with `watch=all` and the scope `service`. That stream starts with an empty \
             snapshot, and its ids are good on every node for a day. After a `reset`, forget what you know: everybody \
             who is not offline follows.",
        )
        .query("watch", named("StreamWatch"))
        .query("from", exactly("start"))
        .query("users", pattern(&users, 1, 65_000, "Up to 500 user ids with commas between. Not together with watch."))
        .parameter(
            ParameterIn::Header,
            "Last-Event-ID",
            string("The id of the last event that arrived. With an unknown id, the snapshot is complete."),
        )
        .refuses(Code::LimitExceeded)
        .answers(200, "A stream of events.", Other("text/event-stream"))
}

pub(crate) fn room_members() -> RouteDescription {
    call(Service, "rooms", "listMembers", "List the members of a room")
        .text("A room that nobody is in has the total 0. Members that are only counted are not listed.")
        .paged()
        .answers(200, "A page of members, in the order of their ids.", Json("MemberPage"))
}

pub(crate) fn rooms() -> RouteDescription {
    call(Service, "rooms", "listRooms", "List the rooms that somebody is in, about the largest first").paged().answers(
        200,
        "A page of rooms.",
        Json("RoomPage"),
    )
}

pub(crate) fn query_rooms() -> RouteDescription {
    call(Service, "rooms", "queryRooms", "Get the sizes of many rooms").body("RoomQuery", true).answers(
        200,
        "The sizes in the order of the request.",
        Json("RoomTotals"),
    )
}

pub(crate) fn remove_from_room() -> RouteDescription {
    call(Service, "rooms", "removeFromRoom", "Remove a user from a room")
        .text("All connections of the user leave the room. With a fitting token, the user may join again.")
        .bare()
        .answers(204, "The user is out. This is also the answer if the user was not there.", Nothing)
}

pub(crate) fn cluster_status() -> RouteDescription {
    call(Admin, "cluster", "clusterStatus", "Get the state of the cluster").answers(
        200,
        "The state, as far as this node can confirm it.",
        Json("ClusterStatus"),
    )
}

pub(crate) fn cluster_figures() -> RouteDescription {
    call(Admin, "cluster", "clusterFigures", "Get the last 15 minutes of each node").answers(
        200,
        "A point for every five seconds, oldest first. A node that does not answer has none.",
        Json("ClusterFigures"),
    )
}

pub(crate) fn locate() -> RouteDescription {
    call(Admin, "cluster", "locateUser", "Find the nodes that keep a user").answers(
        200,
        "The partition and its nodes.",
        Json("Located"),
    )
}

pub(crate) fn drain() -> RouteDescription {
    call(Admin, "cluster", "drainNode", "Move all work away from a node")
        .text(
            "The node reports `drained` when it has handed over its partitions and sessions. You can repeat the \
               request.",
        )
        .bare()
        .refuses(Code::NotFound)
        .refuses(Code::Conflict)
        .answers(202, "The node is being drained.", Json("Begun"))
}

pub(crate) fn remove() -> RouteDescription {
    call(Admin, "cluster", "removeNode", "Remove a node from the cluster")
        .text("Other nodes take over its replicas first. A node with the only replica of a partition is not removed.")
        .bare()
        .refuses(Code::NotFound)
        .refuses(Code::Conflict)
        .answers(202, "The node is being removed.", Json("Begun"))
}

pub(crate) fn repair() -> RouteDescription {
    call(Admin, "cluster", "repairCluster", "Repair the groups that lost their quorum")
        .text(
            "Fences the lost nodes and restarts each group without a quorum from its most advanced surviving replica. Writes that only \
             lost nodes stored are lost. Each request takes one step: repeat it until `state` is `done`, as `rollcall repair` does. It \
             is rejected with 409 if a lost node is unknown or still answers, or if a survivor is unreachable or runs an older version.",
        )
        .body("RepairRequest", true)
        .refuses(Code::Conflict)
        .answers(200, "What was left to do before this step.", Json("RepairStatus"))
}

pub(crate) fn backup() -> RouteDescription {
    call(Admin, "cluster", "backup", "Download a backup of all users")
        .text(
            "`rollcall backup` writes it to a file. A backup consists of items with checksums, and the last item \
             marks its end. Without that mark it is incomplete. A node makes one backup at a time.",
        )
        .answers(200, "The backup.", Other(BYTES))
}

pub(crate) fn restore() -> RouteDescription {
    call(Admin, "cluster", "restore", "Restore users from a backup")
        .text(
            "`rollcall restore` checks a file and sends it. The body holds complete items of a backup in their \
             order. You can repeat the request. It is refused while a node runs an older version.",
        )
        .flag("overwrite", "true replaces users that exist already. The default is false.")
        .bytes_body()
        .refuses(Code::Conflict)
        .answers(200, "The users are stored.", Json("RestoreCounts"))
}

pub(crate) fn lives() -> RouteDescription {
    page("lives", "Check that the process runs").answers(200, "The process runs.", Json("Health"))
}

pub(crate) fn ready() -> RouteDescription {
    page("ready", "Check that the node can serve requests").refuses(Code::Unavailable).answers(
        200,
        "The node is ready.",
        Json("Health"),
    )
}

pub(crate) fn metrics() -> RouteDescription {
    page("metrics", "Get metrics for Prometheus").answers(200, "The metrics in text format 0.0.4.", Other("text/plain"))
}

pub(crate) fn document() -> RouteDescription {
    page("document", "Get this document").answers(200, "The document.", Json("Document"))
}

pub(crate) fn docs() -> RouteDescription {
    page("docs", "Read this document as a page").answers(200, "The page.", Other("text/html"))
}

pub(crate) fn docs_file() -> RouteDescription {
    file(page("docsFile", "Get a file of that page"))
}

pub(crate) fn dashboard() -> RouteDescription {
    page("dashboard", "Open the dashboard of the cluster")
        .text("The page asks for a token before it shows data.")
        .answers(200, "The page.", Other("text/html"))
}

pub(crate) fn dashboard_file() -> RouteDescription {
    file(page("dashboardFile", "Get a file of the dashboard"))
}

fn file(said: RouteDescription) -> RouteDescription {
    said.refuses(Code::NotFound).answers(200, "The file.", Other("text/javascript"))
}
