//! Rooms while nodes die: nobody who lives leaves and returns, and the dead are gone once.

use rollcall_tests::{Claims, Client, DEADLINE, FORMING_MAX, ProcessCluster, Socket, eventually, eventually_within};
use serde_json::{Value, json};
use std::{collections::BTreeSet, time::Duration};

/// Rooms that are spread over the partitions, and so over the homes.
const ROOMS: usize = 12;
/// Shorter than the default, so that the test need not wait for it.
const GRACE_MS: u64 = 4_000;

fn room(number: usize) -> String {
    format!("room-{number}")
}

/// A user of node `at` who may join every room.
fn member(cluster: &ProcessCluster, at: usize, id: &str) -> Client {
    let token = Claims::of(id).with("rooms", json!(["*"])).sign(cluster.secret());
    Client::new(&cluster.addresses()[at], id, token)
}

async fn in_all_rooms(person: &Client, query: &str) -> Socket {
    let mut socket = person.connect(&format!("watch=none{query}")).await;
    for number in 0..ROOMS {
        // After a failover, a home first has to hear who is there.
        while socket.ask(json!({"type": "join", "room": room(number)})).await["code"] == "unavailable" {}
    }
    socket
}

fn named(frame: &Value, list: &str) -> usize {
    frame[list].as_array().map_or(0, Vec::len)
}

#[tokio::test]
async fn only_the_members_of_a_dead_node_leave_and_each_leaves_once() {
    let mut cluster = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).start().await;
    let people = [(0, "here"), (1, "there"), (2, "lost"), (2, "returns")].map(|(at, id)| member(&cluster, at, id));
    let mut watcher = in_all_rooms(&people[0], "").await;
    let _there = in_all_rooms(&people[1], "").await;
    let _lost = in_all_rooms(&people[2], "").await;
    let returning = in_all_rooms(&people[3], "").await;
    for number in 0..ROOMS {
        watcher.until_room(&room(number), |held| held.members.len() == 4).await;
    }
    cluster.kill9(2);
    // The client comes back to another node while its grace lasts, as soon as it is let in.
    let back = member(&cluster, 1, "returns");
    let back = in_all_rooms(&back, &format!("&resume={}", returning.resume())).await;
    assert_eq!(back.welcome["resumed"], true);
    let mut left: BTreeSet<String> = BTreeSet::new();
    while left.len() < ROOMS {
        let frame = watcher.frame().await;
        if frame["type"] != "room" {
            continue;
        }
        assert_eq!(named(&frame, "joined"), 0, "nobody comes: {frame}");
        if named(&frame, "left") > 0 {
            let name = frame["room"].as_str().expect("a room").to_owned();
            assert_eq!(named(&frame, "left"), 1, "{frame}");
            assert!(left.insert(name), "gone twice: {frame}");
        }
    }
    for number in 0..ROOMS {
        assert_eq!(watcher.room(&room(number)).users(), ["here", "returns", "there"]);
        assert_eq!(back.room(&room(number)).me, returning.room(&room(number)).me, "the same member");
    }
}

/// The first room, as `GET /v1/rooms/{room}` returns it, once `wanted` accepts it.
async fn until_read(service: &Client, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    eventually(what, async || {
        let reply = service.get(&format!("/v1/rooms/{}", room(0))).await;
        (reply.status == 200).then(|| reply.json()).filter(&wanted)
    })
    .await
}

#[tokio::test]
async fn rooms_are_stale_after_a_restart_for_as_long_as_a_member_can_resume() {
    let mut cluster = ProcessCluster::plan(1).set("presence.grace_ms", GRACE_MS).start().await;
    let (service, alice) = (cluster.service(0), member(&cluster, 0, "alice"));
    let _socket = in_all_rooms(&alice, "").await;
    until_read(&service, "a new cluster is fresh", |page| page["stale"] == false && page["total"] == 1).await;
    cluster.restart(0);
    // The first request may use a pooled connection to the previous process.
    eventually("the node responds", async || service.try_send("GET", "/v1/rooms", &[], None).await.ok()).await;
    // After a cluster start, grace periods pause for four periods.
    eventually_within(DEADLINE + Duration::from_millis(4 * GRACE_MS), "all reads are fresh", async || {
        let reads = [
            (service.get("/v1/rooms/room-0").await, "/stale"),
            (service.get("/v1/rooms").await, "/stale"),
            (service.post("/v1/rooms/query", json!({"rooms": ["room-0"]})).await, "/rooms/0/stale"),
        ];
        let fresh = reads.iter().filter(|(reply, at)| reply.json().pointer(at) == Some(&json!(false))).count();
        if fresh > 0 {
            assert_eq!(alice.get("/v1/users/me/sessions").await.must(200)["sessions"], json!([]));
        }
        (fresh == reads.len()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn an_orderly_stop_inflates_no_count_and_its_members_can_still_be_removed() {
    let mut cluster = ProcessCluster::plan(1).set("presence.grace_ms", 600_000).start().await;
    let service = cluster.service(0);
    // A node that starts among others may have missed a loss, so its reads would be stale for the whole grace period.
    until_read(&service, "the first node is fresh", |page| page["stale"] == false).await;
    cluster.join_another();
    cluster.join_another();
    cluster.await_formed(FORMING_MAX).await;
    let join = |listed: bool| json!({"type": "join", "room": room(0), "listed": listed});
    let mut sockets = Vec::new();
    for (at, id, listed) in [(2, "ann", false), (2, "ben", false), (2, "listed", true), (0, "stays", false)] {
        let mut socket = member(&cluster, at, id).connect("watch=none").await;
        while socket.ask(join(listed)).await["code"] == "unavailable" {}
        sockets.push(socket);
    }
    until_read(&service, "a new cluster is fresh", |page| page["stale"] == false && page["total"] == 4).await;
    assert!(cluster.terminate(2).success());
    for (at, id) in ["ann", "ben"].into_iter().enumerate() {
        let mut socket = member(&cluster, at, id).connect(&format!("watch=none&resume={}", sockets[at].resume())).await;
        while socket.ask(join(false)).await["code"] == "unavailable" {}
        sockets.push(socket);
    }
    let page = until_read(&service, "the room is served", |_| true).await;
    assert_eq!((&page["total"], &page["stale"]), (&json!(4), &json!(true)), "{page}");
    let all = service.get("/v1/rooms/room-0?invisible=true").await.must(200);
    assert_eq!(json!([all["total"], all["stale"], all["members"][0]["user"]]), json!([4, true, "listed"]), "{all}");
    let totals = service.post("/v1/rooms/query", json!({"rooms": ["room-0"]})).await.must(200);
    assert_eq!(totals["rooms"][0]["stale"], true, "{totals}");
    let list = eventually("every home responds", async || {
        Some(service.get("/v1/rooms").await).filter(|reply| reply.status == 200).map(|reply| reply.json())
    })
    .await;
    assert_eq!(json!([list["stale"], list["rooms"][0]["stale"]]), json!([true, true]), "{list}");
    let _ = service.delete("/v1/rooms/room-0/users/listed").await.must(204);
    until_read(&service, "the member is removed", |page| page["total"] == 3).await;
}
