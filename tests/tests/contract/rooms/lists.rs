//! Rooms as backends read them over HTTP.
//!
//! Reads are stale for a grace period after several nodes start, so these tests need the stage with a short one.

use super::{RARE_PINGS, brief as server};
use rollcall_tests::{Claims, Client, Socket, eventually};
use serde_json::{Value, json};

/// Sockets of new users in a room of their own, and the room.
async fn room_with(count: usize) -> (String, Vec<Socket>) {
    let [first] = server().people(["first"]);
    let room = format!("list-{}", first.id);
    let mut sockets = Vec::new();
    for _ in 0..count {
        let [person] = server().people(["person"]);
        let token = Claims::of(&person.id).with("rooms", json!([room])).sign(server().secret());
        let mut socket = server().holder(&person.id, token).connect(&format!("watch=none&{RARE_PINGS}")).await;
        socket.join(&room, json!({"state": {"n": 1}})).await;
        sockets.push(socket);
    }
    (room, sockets)
}

/// Waits until reads are fresh on every node.
async fn until_fresh(service: &Client) {
    eventually("rooms are fresh", async || {
        for _ in 0..super::NODES {
            if service.get("/v1/rooms").await.must(200)["stale"] != false {
                return None;
            }
        }
        Some(())
    })
    .await;
}

async fn pages(service: &Client, path: &str, list: &str) -> Vec<Value> {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = service.get(&format!("{path}{cursor}")).await.must(200);
        all.extend(page[list].as_array().unwrap_or_else(|| panic!("no {list} in {page}")).clone());
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return all,
        }
    }
}

#[tokio::test]
async fn a_service_reads_the_members_page_by_page_on_any_node() {
    let (room, sockets) = room_with(5).await;
    let service = server().service();
    until_fresh(&service).await;
    let page = service.get(&format!("/v1/rooms/{room}")).await.must(200);
    assert_eq!(page.as_object().map(serde_json::Map::len), Some(5), "{page}");
    assert_eq!((&page["room"], &page["total"], &page["next"]), (&json!(room), &json!(5), &Value::Null));
    for _ in 0..super::NODES {
        let found = pages(&service, &format!("/v1/rooms/{room}?limit=2"), "members").await;
        let held: Vec<Value> = sockets[4].room(&room).members.values().cloned().collect();
        assert_eq!(found, held);
    }
    let empty = service.get("/v1/rooms/nobody-was-ever-here").await.must(200);
    assert_eq!(empty, json!({"room": "nobody-was-ever-here", "total": 0, "members": [], "next": null, "stale": false}));
}

#[tokio::test]
async fn invisible_members_are_read_only_on_request() {
    let (room, _visible) = room_with(2).await;
    let [first, second, counted] = server().people(["hidden", "hidden", "counted"]);
    let mut sockets = Vec::new();
    for (person, listed) in [(&first, true), (&second, true), (&counted, false)] {
        person.set_status(json!({"status": "invisible"})).await;
        let token = Claims::of(&person.id).with("rooms", json!([room])).sign(server().secret());
        let mut socket =
            server().holder(&person.id, token).connect(&format!("watch=none&device=web&{RARE_PINGS}")).await;
        socket.join(&room, json!({"listed": listed, "state": {"n": 2}})).await;
        sockets.push(socket);
    }
    let (service, path) = (server().service(), format!("/v1/rooms/{room}"));
    until_fresh(&service).await;
    let usual = service.get(&path).await.must(200);
    assert_eq!(service.get(&format!("{path}?invisible=false")).await.must(200), usual);
    assert!(usual["total"] == 2 && !usual["members"].to_string().contains("invisible"), "{usual}");
    service.get(&format!("{path}?invisible=1")).await.problem(400, "invalid_request");
    let path = format!("{path}?invisible=true");
    first.get(&path).await.problem(403, "forbidden");
    for _ in 0..super::NODES {
        let page = service.get(&path).await.must(200);
        assert_eq!((&page["total"], &page["stale"]), (&json!(5), &json!(false)), "{page}");
        let members = pages(&service, &format!("{path}&limit=1"), "members").await;
        assert_eq!(json!(members), page["members"]);
        assert!(members.is_sorted_by_key(|member| member["member"].to_string()), "{page}");
        let (mut hidden, mut visible): (Vec<Value>, Vec<Value>) =
            members.into_iter().partition(|member| member["invisible"] == true);
        for member in &mut visible {
            assert_eq!(member.as_object_mut().and_then(|fields| fields.remove("invisible")), Some(json!(false)));
        }
        assert_eq!(json!(visible), usual["members"]);
        hidden.sort_by_key(|member| member["user"].to_string());
        assert_eq!(hidden.len(), 2, "{page}");
        for (member, person) in hidden.iter().zip([&first, &second]) {
            let found = json!([member["user"], member["device"], member["state"]]);
            assert_eq!(found, json!([person.id, "web", {"n": 2}]));
            assert!(member["since"].as_u64().is_some_and(|since| since > 0), "{member}");
        }
    }
    first.set_status(json!({"status": "online"})).await;
    eventually("the user is visible", async || {
        let page = service.get(&path).await.must(200);
        let members = page["members"].as_array()?;
        assert!(page["total"] == 5 && members.len() == 4, "each member appears exactly once: {page}");
        members.iter().any(|member| member["user"] == first.id && member["invisible"] == false).then_some(())
    })
    .await;
}

#[tokio::test]
async fn rooms_are_listed_by_size_and_queried_by_name() {
    let (large, _many) = room_with(4).await;
    let (small, _one) = room_with(1).await;
    let service = server().service();
    until_fresh(&service).await;
    let all = pages(&service, "/v1/rooms?limit=1", "rooms").await;
    let at = |room: &str| all.iter().position(|found| found["room"] == room).unwrap_or_else(|| panic!("no {room}"));
    assert!(at(&large) < at(&small), "{all:?}");
    assert_eq!(all[at(&large)], json!({"room": large, "total": 4, "stale": false}));
    let asked = json!({"rooms": [small, "nobody-was-ever-here", large, small]});
    let found = service.post("/v1/rooms/query", asked).await.must(200);
    let expected = json!({"rooms": [
        {"room": small, "total": 1, "stale": false}, {"room": "nobody-was-ever-here", "total": 0, "stale": false},
        {"room": large, "total": 4, "stale": false}, {"room": small, "total": 1, "stale": false},
    ]});
    assert_eq!(found, expected);
}

#[tokio::test]
async fn reading_rooms_requires_the_service_scope_and_valid_parameters() {
    let [alice] = server().people(["alice"]);
    for path in ["/v1/rooms", "/v1/rooms/lobby"] {
        alice.get(path).await.problem(403, "forbidden");
    }
    alice.post("/v1/rooms/query", json!({"rooms": []})).await.problem(403, "forbidden");
    let service = server().service();
    for bad in ["/v1/rooms/a%20b", "/v1/rooms/lobby?limit=0", "/v1/rooms?cursor=none-of-ours", "/v1/rooms?room=a"] {
        service.get(bad).await.problem(400, "invalid_request");
    }
    let too_many: Vec<String> = (0..501).map(|n| format!("r{n}")).collect();
    for bad in [json!({}), json!({"rooms": ["query"]}), json!({"rooms": [7]}), json!({"rooms": too_many})] {
        service.post("/v1/rooms/query", bad).await.problem(400, "invalid_request");
    }
    assert_eq!(service.post("/v1/rooms/query", json!({"rooms": []})).await.must(200), json!({"rooms": []}));
}
