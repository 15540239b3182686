//! Following groups over the WebSocket, and the rooms that groups permit. The socket checks every frame: see `roster_checker.rs`.

mod following;
mod large;
mod rooms;

use super::{FOLLOWED_MAX, ROSTER_MAX, with_rosters as server};
use rollcall_tests::{Client, Socket};
use serde_json::{Value, json};

const OBSERVER: &str = "session=false&watch=none";

/// Changes a group's members. `list` is `add` or `remove`.
async fn change(group: &str, list: &str, users: &[impl AsRef<str>]) {
    let ids: Vec<&str> = users.iter().map(AsRef::as_ref).collect();
    let _ = server().service().post(&format!("/v1/groups/{group}/members"), json!({list: ids})).await.must(204);
}

/// New users, and a new group that they are all in.
async fn members<const N: usize>(names: [&str; N]) -> ([Client; N], String) {
    let users = server().people(names);
    let group = format!("of-{}", users[0].id);
    change(&group, "add", &users.each_ref().map(|user| &user.id)).await;
    (users, group)
}

/// An observer that follows a group.
async fn follower(viewer: &Client, group: &str) -> Socket {
    let mut socket = viewer.connect(OBSERVER).await;
    socket.follow(group).await;
    socket
}

/// Sets a status as a service, and returns the presence.
async fn set_status(user: &str, status: Value) -> Value {
    server().service().put(&format!("/v1/users/{user}/status"), status).await.must(200)["presence"].clone()
}

async fn set_text(user: &str, text: &str) -> Value {
    set_status(user, json!({"status": "dnd", "text": text})).await
}

/// Reads until the roster has this presence. Returns the frames that arrived meanwhile.
async fn until_listed(socket: &mut Socket, group: &str, presence: &Value) -> Vec<Value> {
    let user = presence["user"].as_str().expect("a user");
    socket.until_roster(group, |roster| roster.of(user) == presence).await
}

/// Keeps a viewer out of rosters even as a gateway's stream, which always has a session.
async fn hide(viewer: &Client) {
    viewer.set_status(json!({"status": "invisible"})).await;
}
