//! The calls for backends: activity, visibility, imported last-seen times, and the profiles of room members.

use super::{open, usual, with_rosters};
use rollcall_testkit::rng::SeededRng;
use rollcall_tests::{Claims, Client, eventually, now_ms};
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn until_activity(user: &Client, state: &str, devices: &[&str], dnd: bool) {
    let service = usual().service();
    let wanted = json!({"user": user.id, "state": state, "devices": devices, "dnd": dnd, "stale": false});
    let nobody = json!({"user": "nobody", "state": "disconnected", "devices": [], "dnd": false, "stale": false});
    eventually(&wanted.to_string(), async || {
        let read = service.post("/v1/activity/query", json!({"users": [user.id, "nobody", user.id]})).await.must(200);
        (read["activities"] == json!([wanted, nobody, wanted])).then_some(())
    })
    .await;
}

#[tokio::test]
async fn activity_counts_only_connected_sessions_and_ignores_invisibility() {
    let [alice] = usual().people(["alice"]);
    alice.post("/v1/activity/query", json!({"users": []})).await.problem(403, "forbidden");
    alice.set_status(json!({"status": "invisible"})).await;
    let socket = alice.connect("device=web").await;
    until_activity(&alice, "active", &["web"], false).await;
    let resume = socket.resume();
    socket.close(Some(4900)).await;
    until_activity(&alice, "disconnected", &[], false).await;
    alice.open("bot", "idle").await;
    until_activity(&alice, "idle", &[], false).await;
    let listed = alice.get("/v1/users/me/sessions").await.must(200);
    assert_eq!([0, 1].map(|at| listed["sessions"][at]["connected"].clone()), [false, true]);
    let mut socket = alice.connect(&format!("resume={resume}")).await;
    socket.must(json!({"type": "activity", "state": "active", "status": "dnd"})).await;
    until_activity(&alice, "active", &["web"], true).await;
}

#[tokio::test]
async fn a_stream_is_connected_only_while_it_is_open_on_the_current_connection() {
    let ([alice], service) = (usual().people(["alice"]), usual().service());
    let open = json!({"type": "open", "streams": [{"stream": 1, "user": alice.id, "device": "game"}]});
    let mut old = service.gateway("").await;
    old.ask(open.clone()).await;
    until_activity(&alice, "active", &["game"], false).await;
    let mut new = service.gateway(&format!("resume={}", old.resume())).await;
    until_activity(&alice, "disconnected", &[], false).await;
    new.ask(open.clone()).await;
    until_activity(&alice, "active", &["game"], false).await;
    new.must(json!({"type": "close", "streams": [1], "grace": true})).await;
    until_activity(&alice, "disconnected", &[], false).await;
    new.ask(open).await;
    drop(new);
    until_activity(&alice, "disconnected", &[], false).await;
}

/// Compares the explanation with what the viewer reads, and with `as`.
async fn explain(service: &Client, user: &Client, viewer: &Client) -> Value {
    let explained = service.get(&format!("/v1/users/{}/visibility/{}", user.id, viewer.id)).await.must(200);
    assert_eq!(explained["presence"], viewer.sees(&user.id).await);
    assert_eq!(explained["visible"], explained["presence"]["version"] != 0, "{explained}");
    for (path, hidden) in [("/v1/presence/query", r#""version":0"#), ("/v1/profiles/query", r#""name":null"#)] {
        let own = viewer.post(path, json!({"users": [user.id]})).await;
        assert_eq!(service.post(path, json!({"users": [user.id], "as": viewer.id})).await.must(200), own.must(200));
        assert_eq!(explained["visible"], !own.body.contains(hidden), "{explained} {own:?}");
    }
    explained
}

#[tokio::test]
async fn the_explanation_agrees_with_what_the_viewer_gets_in_random_relationships() {
    let (rng, mut reasons) = (SeededRng::new(1), BTreeSet::new());
    for (stage, is_open) in [(usual(), false), (open(), true)] {
        let service = stage.service();
        for _ in 0..if is_open { 8 } else { 32 } {
            let [user, viewer] = stage.people(["user", "viewer"]);
            let (a, b) = (&user.id, &viewer.id);
            user.open("web", "active").await;
            let _ = user.put("/v1/users/me/profile", json!({"name": "Name"})).await.must(200);
            let maybe = async |percent: u64, path: String| {
                rng.percent(percent) && service.put_bare(&path).await.must(204).is_null()
            };
            maybe(50, format!("/v1/users/{b}/contacts/{a}")).await;
            let is_shared = maybe(70, format!("/v1/groups/{a}/members/{a}")).await
                & maybe(70, format!("/v1/groups/{a}/members/{b}")).await;
            let rules = [
                (maybe(20, format!("/v1/users/{a}/blocks/{b}")).await, "blocked_by_user"),
                (maybe(20, format!("/v1/users/{b}/blocks/{a}")).await, "blocked_by_viewer"),
                (is_open, "everyone"),
                (maybe(35, format!("/v1/users/{a}/contacts/{b}")).await, "contact"),
                (is_shared, "group"),
            ];
            let reason = rules.iter().find(|(applies, _)| *applies).map_or("not_a_contact", |(_, reason)| *reason);
            let is_invisible = rng.percent(25);
            user.set_status(json!({"status": if is_invisible { "invisible" } else { "away" }})).await;

            let explained = explain(&service, &user, &viewer).await;
            assert_eq!(
                json!([explained["reason"], explained["groups"], explained["invisible"]]),
                json!([reason, Vec::from_iter(is_shared.then_some(a)), is_invisible])
            );
            let mut socket = viewer.connect("watch=none&session=false").await;
            socket.watch(json!([a])).await;
            socket.until_held(a, |held| *held == explained["presence"]).await;

            let without = service.get(&format!("/v1/users/{a}/visibility/{b}?groups=other")).await.must(200);
            assert_eq!(without["reason"], if reason == "group" { "not_a_contact" } else { reason });
            let read = service.post("/v1/presence/query", json!({"users": [a], "as": b, "groups": []})).await.must(200);
            assert_eq!(without["visible"], read["presences"][0]["version"] != 0);
            if reasons.insert(reason) {
                assert_eq!(explain(&service, &user, &user).await["reason"], "self");
                viewer.post("/v1/presence/query", json!({"users": [a], "as": a})).await.problem(403, "forbidden");
            }
        }
    }
    assert_eq!(reasons.len(), 6, "{reasons:?}");
}

#[tokio::test]
async fn a_last_seen_time_is_imported_only_for_a_user_who_never_had_a_session() {
    let ([new, hidden], service) = (usual().people(["new", "hidden"]), usual().service());
    let import = async |user: &Client, at: u64| {
        service.put(&format!("/v1/users/{}/last-seen", user.id), json!({"at": at})).await
    };
    new.set_status(json!({"status": "away"})).await;
    for (at, shown) in [(2_000, 2_000), (3_000, 3_000), (1_000, 3_000)] {
        let _ = import(&new, at).await.must(204);
        assert_eq!(new.sees("me").await["last_seen"], shown);
    }
    import(&new, now_ms() + 600_000).await.problem(400, "invalid_request");
    hidden.set_status(json!({"status": "invisible"})).await;
    hidden.close(&hidden.open("web", "active").await).await;
    let _ = import(&hidden, 2_000).await.must(204);
    assert_eq!(hidden.sees("me").await["version"], 0);
}

#[tokio::test]
async fn a_rejected_bulk_call_names_the_position_of_the_bad_entry() {
    let [alice] = usual().people(["alice"]);
    for (body, position) in [
        (json!({"add": ["b", "b", "no spaces"]}), "add[2]"),
        (json!({"remove": ["b", 7]}), "remove[1]"),
        (json!({"add": ["z", alice.id]}), "add[1]"),
        (json!({"add": ["b"], "remove": ["z", "b"]}), "remove[1]"),
    ] {
        let detail = alice.post("/v1/users/me/contacts", body).await.problem(400, "invalid_request");
        assert!(detail.contains(position), "{detail}");
    }
}

#[tokio::test]
async fn a_room_shows_names_and_pictures_of_listed_members_to_those_who_may_join_it() {
    for (stage, is_on) in [(with_rosters(), true), (usual(), false)] {
        let [listed, counted, invisible, reader] = stage.people(["listed", "counted", "invisible", "reader"]);
        let room = format!("team:{}:general", reader.id);
        let permitted = |id: &str| stage.holder(id, Claims::of(id).with("rooms", json!([room])).sign(stage.secret()));
        invisible.set_status(json!({"status": "invisible"})).await;
        let _ = listed.put_bare(&format!("/v1/users/me/blocks/{}", reader.id)).await.must(204);
        let mut sockets = Vec::new();
        for user in [&listed, &counted, &invisible] {
            let profile = json!({"name": "Name", "meta": {"email": "secret", "picture": "a.png"}});
            let _ = stage.service().put(&format!("/v1/users/{}/profile", user.id), profile).await.must(200);
            let mut socket = permitted(&user.id).connect("watch=none").await;
            socket.join(&room, json!({"listed": user.id != counted.id})).await;
            sockets.push(socket);
        }
        let ids = [&listed.id, &counted.id, &invisible.id];
        let check = async |client: &Client, is_shown: bool| {
            let mut wanted = ids.map(|id| json!({"user": id, "name": null, "meta": {}}));
            if is_shown {
                wanted[0] = json!({"user": listed.id, "name": "Name", "meta": {"picture": "a.png"}});
            }
            let read = client.post("/v1/profiles/query", json!({"users": ids, "room": room})).await.must(200);
            assert_eq!(read["profiles"], json!(wanted));
        };
        check(&reader, false).await;
        check(&permitted(&reader.id), is_on).await;
        let _ = stage.service().put_bare(&format!("/v1/groups/{0}/members/{0}", reader.id)).await.must(204);
        check(&reader, is_on).await;
    }
}
