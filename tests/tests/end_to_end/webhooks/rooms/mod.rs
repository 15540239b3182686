//! Room webhooks: a backend learns who joins and leaves, with no false exit and no lost exit. The receiver verifies every signature.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

mod configuration;
mod delivery;
mod events;
mod failures;
mod gateways;
mod resets;

use super::delivery::PATIENCE;
use rollcall_tests::{
    Claims, Launch, Receiver, Server, Socket, eventually, eventually_within,
    room_events::{RoomChange, RoomModel, webhook_setting},
};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The fields of a webhook for the rooms `call-*`.
const CALLS: [&str; 2] = [r#"events = ["rooms"]"#, r#"rooms = ["call-*"]"#];
/// Test sockets respond to pings only while they are read.
const PING_INTERVAL_MS: u64 = 600_000;

/// A backend with a receiver. It prints all requests if the test fails.
struct Backend {
    receiver: Receiver,
    folder: TempDir,
}

impl Backend {
    async fn accepting() -> Self {
        Self::responding(|_| "204 No Content").await
    }

    async fn responding(respond: impl Fn(&Value) -> &'static str + Send + Sync + 'static) -> Self {
        let receiver = Receiver::responding(move |_, body| respond(body)).await;
        Self { receiver, folder: tempfile::tempdir().expect("a folder") }
    }

    /// The setting `webhooks`, with these further fields.
    fn setting(&self, fields: &[&str]) -> String {
        webhook_setting(&self.receiver, self.folder.path(), fields)
    }

    /// A single node that posts to this backend.
    fn launch(&self, fields: &[&str]) -> Launch {
        launch().set("webhooks", self.setting(fields))
    }

    /// All changes that were posted, accepted or not.
    fn changes(&self) -> Vec<RoomChange> {
        self.receiver.posted().iter().flat_map(|posted| RoomChange::all_in(&posted.body)).collect()
    }

    /// All exits of a user that were posted.
    fn exits_of(&self, user: &str) -> Vec<RoomChange> {
        self.changes().into_iter().filter(|change| change.user == user && !change.present).collect()
    }

    async fn until(&self, what: &str, wanted: impl Fn(&RoomModel) -> bool) -> RoomModel {
        eventually_within(PATIENCE, what, async || Some(RoomModel::of(&self.receiver)).filter(&wanted)).await
    }

    /// Waits for `room.synced` after at least this many resets.
    async fn until_synced(&self, resets: usize) -> RoomModel {
        self.until(&format!("{resets} resets and a sync"), |model| model.resets >= resets && model.is_synced).await
    }

    /// Waits until exactly these users are in the room and its highest version counts them. Returns the change with that version.
    async fn until_users(&self, room: &str, users: &[&str]) -> RoomChange {
        let mut users = users.to_vec();
        users.sort_unstable();
        let is_reached = |model: &RoomModel| {
            model.users(room) == users && model.newest(room).is_some_and(|newest| newest.users == users.len())
        };
        self.until(&format!("{users:?} in {room}"), is_reached).await.newest(room).expect("a change").clone()
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // `posted` panics if a signature was wrong, and a second panic on this thread would abort all tests.
            let posted = std::thread::scope(|scope| scope.spawn(|| self.receiver.posted()).join().unwrap_or_default());
            posted.iter().for_each(|posted| eprintln!("accepted: {}, {}", posted.is_taken, posted.body));
        }
    }
}

fn launch() -> Launch {
    Server::launch().set("cluster.partitions", 4).set("presence.ping_interval_ms", PING_INTERVAL_MS)
}

/// Connects a user who may join every room, with a resume token if there is one. Retries during a failover.
async fn connect(server: &Server, user: &str, resume: Option<String>) -> Socket {
    let token = Claims::of(user).with("rooms", json!(["*"])).sign(server.secret());
    let resume = resume.map(|token| format!("&resume={token}")).unwrap_or_default();
    let query = format!("watch=none{resume}");
    eventually("a connection", async || Socket::try_connect(&server.address, &token, &query).await.ok()).await
}

/// Joins rooms as a listed member. Retries during a failover.
async fn join(socket: &mut Socket, rooms: &[impl AsRef<str>]) {
    for room in rooms {
        let response = eventually("a response to a join", async || {
            let response = socket.ask(json!({"type": "join", "room": room.as_ref()})).await;
            (response["code"] != "unavailable").then_some(response)
        })
        .await;
        assert_eq!(response["type"], "members", "{response}");
    }
}

/// A new connection that has joined these rooms.
async fn enter(server: &Server, user: &str, rooms: &[impl AsRef<str>]) -> Socket {
    let mut socket = connect(server, user, None).await;
    join(&mut socket, rooms).await;
    socket
}

async fn turn_invisible(server: &Server, user: &str) {
    server.client(user, "user").set_status(json!({"status": "invisible"})).await;
}
