//! Group membership over HTTP: who may change and read it, its limits, and how members are counted and listed.

use super::{open, usual as server};
use futures::future::join_all;
use rollcall_tests::{Client, now_ms};
use serde_json::{Value, json};

/// The path of a group that no other test uses.
fn group_of(user: &Client) -> String {
    format!("/v1/groups/of-{}", user.id)
}

async fn add(service: &Client, group: &str, users: &[&Client]) {
    let ids: Vec<_> = users.iter().map(|user| &user.id).collect();
    let _ = service.post(&format!("{group}/members"), json!({"add": ids})).await.must(204);
}

/// The items in `field` of all pages.
async fn all(client: &Client, path: &str, field: &str, limit: usize) -> Vec<Value> {
    let (mut items, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = client.get(&format!("{path}limit={limit}{cursor}")).await.must(200);
        let listed = page[field].as_array().expect("a list");
        assert!(listed.len() <= limit && page.as_object().map(serde_json::Map::len) == Some(2), "{page}");
        items.extend(listed.iter().cloned());
        let Some(next) = page["next"].as_str() else { return items };
        cursor = format!("&cursor={next}");
    }
}

fn texts(items: &[Value], field: &str) -> Vec<String> {
    items.iter().map(|item| item[field].as_str().expect("a string").to_owned()).collect()
}

/// The members that `viewer` gets with this filter, sorted by id.
async fn members(viewer: &Client, group: &str, filter: &str, limit: usize) -> Vec<Value> {
    let mut presences = all(viewer, &format!("{group}/members?{filter}"), "presences", limit).await;
    presences.sort_by_key(|presence| presence["user"].to_string());
    presences
}

async fn groups(user: &Client) -> Vec<String> {
    texts(&all(user, "/v1/users/me/groups?", "groups", 1_000).await, "group")
}

async fn size(service: &Client, group: &str) -> (Value, Value) {
    let size = service.get(group).await.must(200);
    (size["members"].clone(), size["online"].clone())
}

#[tokio::test]
async fn a_service_adds_and_removes_members_without_changing_their_presence() {
    let ([alice], service) = (server().people(["alice"]), server().service());
    let (group, name) = (group_of(&alice), format!("of-{}", alice.id));
    let member = format!("{group}/members/{}", alice.id);
    assert_eq!(service.get(&group).await.must(200), json!({"group": name, "members": 0, "online": 0}));
    alice.open("web", "active").await;
    let (before, began) = ((alice.sees("me").await, alice.history().await), now_ms());
    let _ = service.put_bare(&member).await.must(204);
    let listed = alice.get("/v1/users/me/groups").await.must(200);
    let added = listed["groups"][0]["added"].as_u64().expect("a time");
    assert!(added.abs_diff(began) < 600_000, "{added} is in Unix milliseconds");
    assert_eq!(listed, json!({"groups": [{"group": name, "added": added}], "next": null}));
    let _ = service.put_bare(&member).await.must(204);
    assert_eq!(service.get(&format!("/v1/users/{}/groups", alice.id)).await.must(200), listed);
    assert_eq!(service.get(&group).await.must(200), json!({"group": name, "members": 1, "online": 1}));
    for _ in 0..2 {
        let _ = service.delete(&member).await.must(204);
        assert_eq!(alice.get("/v1/users/me/groups").await.must(200), json!({"groups": [], "next": null}));
    }
    assert_eq!(size(&service, &group).await, (json!(0), json!(0)));
    assert_eq!((alice.sees("me").await, alice.history().await), before);
}

#[tokio::test]
async fn a_member_may_only_list_the_group_and_an_outsider_cannot_tell_whether_it_exists() {
    let ([alice, eve], service) = (server().people(["alice", "eve"]), server().service());
    let group = group_of(&alice);
    let list = format!("{group}/members");
    let unknown = eve.get(&list).await.problem(403, "forbidden");
    assert_eq!(service.get(&list).await.must(200), json!({"presences": [], "next": null}));
    add(&service, &group, &[&alice]).await;
    assert_eq!(eve.get(&list).await.problem(403, "forbidden"), unknown);
    assert_eq!(alice.get(&list).await.must(200), json!({"presences": [alice.sees("me").await], "next": null}));
    let (own, of_eve) = (format!("{list}/me"), format!("/v1/users/{}/groups", eve.id));
    for (method, path) in
        [("PUT", &own), ("DELETE", &own), ("POST", &list), ("GET", &group), ("DELETE", &group), ("GET", &of_eve)]
    {
        alice.send(method, path, &[], None).await.problem(403, "forbidden");
    }
    let _ = service.delete(&format!("{list}/{}", alice.id)).await.must(204);
    assert_eq!(alice.get(&list).await.problem(403, "forbidden"), unknown);
}

#[tokio::test]
async fn a_malformed_request_names_its_field_and_changes_nothing() {
    let ([alice], service) = (server().people(["alice"]), server().service());
    let group = group_of(&alice);
    let list = format!("{group}/members");
    let too_many: Vec<_> = (0..1_000).map(|n| format!("u{n}")).collect();
    for (body, field) in [
        (json!({"add": [alice.id], "remove": [alice.id]}), "remove"),
        (json!({"add": [alice.id], "remove": too_many}), "add"),
        (json!({"add": [alice.id, "me"]}), "add"),
        (json!({"add": [alice.id], "other": []}), "other"),
    ] {
        assert!(service.post(&list, body).await.problem(400, "invalid_request").starts_with(field), "{field}");
    }
    for id in ["a:b", "me", "a%20b", &"x".repeat(129)] {
        let detail =
            service.put_bare(&format!("/v1/groups/{id}/members/{}", alice.id)).await.problem(400, "invalid_request");
        assert!(detail.starts_with("group:"), "{detail}");
    }
    for query in ["status=invisible", "status=", "limit=0", "limit=1001", "cursor=x", "other=1"] {
        service.get(&format!("{list}?{query}")).await.problem(400, "invalid_request");
        alice.get(&format!("/v1/users/me/groups?{query}")).await.problem(400, "invalid_request");
    }
    let _ = service.post(&list, json!({"add": [], "remove": null})).await.must(204);
    assert!(groups(&alice).await.is_empty());
}

#[tokio::test]
async fn a_bulk_call_changes_a_thousand_members_and_a_group_is_deleted_with_all_of_them() {
    let ([alice, bob], service) = (server().people(["alice", "bob"]), server().service());
    let (group, other) = (group_of(&alice), group_of(&bob));
    add(&service, &group, &[&alice]).await;
    add(&service, &other, &[&bob]).await;
    let mut ids: Vec<_> = (0..998).map(|n| format!("{}-{n:03}", alice.id)).collect();
    ids.push(bob.id.clone());
    let _ = service.post(&format!("{group}/members"), json!({"add": ids, "remove": [alice.id]})).await.must(204);
    assert_eq!(size(&service, &group).await, (json!(999), json!(0)));
    for (filter, limit) in [("", 1_000), ("", 97), ("status=offline&", 333)] {
        assert_eq!(texts(&members(&service, &group, filter, limit).await, "user"), ids);
    }
    for _ in 0..2 {
        let _ = service.delete(&group).await.must(204);
        assert_eq!(size(&service, &group).await, (json!(0), json!(0)));
    }
    assert_eq!(groups(&bob).await, [format!("of-{}", bob.id)]);
}

#[tokio::test]
async fn a_user_is_in_at_most_200_groups_and_lists_them_in_byte_order() {
    let ([alice, bob], service) = (server().people(["alice", "bob"]), server().service());
    let names: Vec<_> =
        (0..200).map(|n| format!("{:x<128}", format!("{}{n:03}{}", ["Z", "a"][n / 100], alice.id))).collect();
    let paths: Vec<_> = names.iter().rev().map(|name| format!("/v1/groups/{name}/members/{}", alice.id)).collect();
    for some in paths.chunks(20) {
        assert!(join_all(some.iter().map(|path| service.put_bare(path))).await.iter().all(|reply| reply.status == 204));
    }
    assert_eq!(texts(&all(&alice, "/v1/users/me/groups?", "groups", 67).await, "group"), names);
    let list = format!("{}/members", group_of(&alice));
    service.put_bare(&format!("{list}/{}", alice.id)).await.problem(422, "limit_exceeded");
    let both = json!({"add": [alice.id, bob.id]});
    let detail = service.post(&list, both.clone()).await.problem(422, "limit_exceeded");
    assert!(detail.contains(&alice.id) && !detail.contains(&bob.id), "{detail}");
    let _ = service.put_bare(&paths[0]).await.must(204);
    let _ = service.delete(&paths[0]).await.must(204);
    let _ = service.post(&list, both).await.must(204);
    assert_eq!(size(&service, &group_of(&alice)).await, (json!(2), json!(0)));
}

#[tokio::test]
async fn members_are_filtered_by_the_status_that_the_viewer_sees() {
    let people = open().people(["a-online", "b-away", "c-dnd", "d-invisible", "e-never", "f-blocked", "g-blocks"]);
    let [online, away, dnd, invisible, never, blocked, blocks] = &people;
    let (service, group) = (open().service(), group_of(online));
    add(&service, &group, &people.each_ref()).await;
    away.open("web", "idle").await;
    for (user, status) in
        [(online, "online"), (dnd, "dnd"), (invisible, "invisible"), (blocked, "dnd"), (blocks, "dnd")]
    {
        user.open("web", "active").await;
        user.set_status(json!({"status": status})).await;
    }
    for (user, other) in [(online, blocked), (blocks, online)] {
        let _ = user.put_bare(&format!("/v1/users/me/blocks/{}", other.id)).await.must(204);
    }
    assert_eq!(size(&service, &group).await, (json!(7), json!(5)));
    for (viewer, filter, expected) in [
        (online, "", people.iter().collect()),
        (online, "status=dnd&", vec![dnd]),
        (online, "status=online,away,online&", vec![online, away]),
        (online, "status=offline,away&", vec![away, invisible, never, blocked, blocks]),
        (&service, "status=dnd&", vec![dnd, blocked, blocks]),
        (&service, "status=offline&", vec![invisible, never]),
    ] {
        let seen = join_all(expected.iter().map(|user| viewer.sees(&user.id))).await;
        for limit in [1, 100] {
            assert_eq!(members(viewer, &group, filter, limit).await, seen, "{filter}");
        }
    }
}

#[tokio::test]
async fn a_deleted_user_leaves_all_groups() {
    let ([alice, bob], service) = (server().people(["alice", "bob"]), server().service());
    for group in [group_of(&alice), group_of(&bob)] {
        add(&service, &group, &[&alice, &bob]).await;
    }
    let _ = service.delete(&format!("/v1/users/{}?revoke=false", alice.id)).await.must(204);
    alice.open("web", "active").await;
    assert!(groups(&alice).await.is_empty());
    for group in [group_of(&alice), group_of(&bob)] {
        assert_eq!(texts(&members(&service, &group, "", 100).await, "user"), [bob.id.as_str()]);
    }
}
