//! Rooms wait for a resumed gateway, however slowly it joins again.

use super::{Backend, CALLS, PING_INTERVAL_MS, enter, failures::rooms_by_home, turn_invisible};
use rollcall_tests::{ProcessCluster, Socket, eventually};
use serde_json::json;

/// The users of the gateway, by stream.
const USERS: [&str; 5] = ["stays", "stays-invisible", "unnamed", "leaves", "closes"];

/// Opens a stream, and joins or leaves all rooms. Retries during a failover.
async fn send(gateway: &mut Socket, stream: usize, kind: &str, rooms: &[String]) {
    let open = json!({"type": "open", "streams": [{"stream": stream, "user": USERS[stream], "watch": "none", "rooms": ["*"]}]});
    eventually("an open stream", async || (gateway.ask(open.clone()).await["failed"] == json!([])).then_some(())).await;
    for room in rooms {
        let request =
            json!({"type": "send", "frames": [{"stream": stream, "frame": {"type": kind, "id": 1, "room": room}}]});
        eventually(kind, async || {
            gateway.send(&request).await;
            loop {
                let frame = gateway.frame().await;
                if let Some(entry) = frame["frames"].as_array().into_iter().flatten().find(|it| it["frame"]["id"] == 1)
                {
                    return (entry["frame"]["type"] != "error").then_some(());
                }
            }
        })
        .await;
    }
}

#[tokio::test]
async fn only_the_exits_of_a_resumed_gateway_wait_for_its_synced() {
    let backend = Backend::accepting().await;
    let plan = ProcessCluster::plan(3).set("webhooks", backend.setting(&CALLS)).set("presence.grace_ms", "8s");
    let mut cluster = plan.set("presence.ping_interval_ms", PING_INTERVAL_MS).start().await;
    let (rooms, service) = (rooms_by_home(&cluster, "gateway").await, cluster.service(0));
    let until_users = async |users: &[&str]| {
        for room in &rooms {
            backend.until_users(room, users).await;
        }
    };
    backend.until_synced(1).await;
    turn_invisible(cluster.node(2), USERS[1]).await;
    let (mut old, _socket) = (cluster.service(2).gateway("").await, enter(cluster.node(2), "socket", &rooms).await);
    for stream in 0..USERS.len() {
        send(&mut old, stream, "join", &rooms).await;
    }
    until_users(&[&USERS[..], &["socket"]].concat()).await;

    cluster.kill9(2);
    let query = format!("resume={}", old.resume());
    let mut new =
        eventually("a resume", async || Socket::try_gateway(&service.address, &service.token, &query).await.ok()).await;
    // The exit of the socket's user shows that the grace period is over.
    backend.until("the socket's exits", |model| model.present.iter().all(|(_, user)| user != "socket")).await;
    assert_eq!(USERS.map(|user| backend.exits_of(user)).concat(), []);
    send(&mut new, 3, "leave", &rooms).await;
    new.must(json!({"type": "close", "streams": [4]})).await;
    until_users(&USERS[..3]).await;
    let is_stale = async || service.get(&format!("/v1/rooms/{}", rooms[2])).await.json()["stale"].as_bool();
    assert!(eventually("a read", is_stale).await);

    send(&mut new, 0, "join", &rooms).await;
    send(&mut new, 1, "join", &rooms).await;
    send(&mut new, 2, "join", &[]).await;
    new.must(json!({"type": "synced"})).await;
    until_users(&USERS[..2]).await;
    eventually("a fresh read", async || is_stale().await.filter(|is_stale| !is_stale)).await;
    assert_eq!([backend.exits_of(USERS[0]), backend.exits_of(USERS[1])].concat(), []);
}
