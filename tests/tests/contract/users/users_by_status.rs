//! `GET /v1/users`: the users that are shown online, away or dnd, page by page. Users of other tests are listed too.

use super::usual as server;
use rollcall_tests::Client;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// All pages of the list, with `between` called before each page but the first. Only presences of `people` are returned.
async fn listed(query: &str, people: &[Client], mut between: impl AsyncFnMut(usize)) -> Vec<Value> {
    let service = server().service();
    let (mut all, mut cursor) = (Vec::new(), String::new());
    for count in 1.. {
        let page = service.get(&format!("/v1/users?{query}{cursor}")).await.must(200);
        assert_eq!(page.as_object().map(serde_json::Map::len), Some(2), "{page}");
        all.extend(page["presences"].as_array().expect("presences").clone());
        let Some(next) = page["next"].as_str() else { break };
        cursor = format!("&cursor={next}");
        between(count).await;
    }
    all.retain(|presence| people.iter().any(|person| presence["user"] == person.id.as_str()));
    all.sort_by_key(|presence| presence["user"].to_string());
    all
}

#[tokio::test]
async fn every_user_with_the_requested_status_is_listed_on_any_node() {
    let people = server().people(["online", "away", "dnd", "hidden", "gone"]);
    let [online, away, dnd, hidden, _] = &people;
    online.open("web", "active").await;
    away.open("web", "idle").await;
    for (person, status) in [(dnd, "dnd"), (hidden, "invisible")] {
        person.open("web", "active").await;
        person.set_status(json!({"status": status, "text": "x"})).await;
    }
    let mut shown = BTreeMap::new();
    for person in [online, away, dnd] {
        shown.insert(person.id.clone(), person.sees("me").await);
    }
    let of = |people: &[&Client]| -> Vec<Value> {
        let mut all: Vec<Value> = people.iter().map(|person| shown[&person.id].clone()).collect();
        all.sort_by_key(|presence| presence["user"].to_string());
        all
    };
    for (query, expected) in [
        ("limit=1000", of(&[online, away, dnd])),
        ("status=online,away,dnd&limit=1000", of(&[online, away, dnd])),
        ("status=online&limit=1000", of(&[online])),
        ("status=dnd,away,dnd&limit=1000", of(&[away, dnd])),
    ] {
        for _ in 0..super::NODES {
            assert_eq!(listed(query, &people, async |_| ()).await, expected, "{query}");
        }
    }
}

#[tokio::test]
async fn listing_users_by_status_requires_the_service_scope_and_valid_parameters() {
    let [alice] = server().people(["alice"]);
    alice.get("/v1/users?status=nonsense").await.problem(403, "forbidden");
    let service = server().service();
    for bad in ["offline", "online,offline", "invisible", "", "online,", "Online", "online+away"] {
        let detail = service.get(&format!("/v1/users?status={bad}")).await.problem(400, "invalid_request");
        assert!(detail.contains("status"), "{bad}: {detail}");
    }
    for bad in ["limit=0", "limit=1001", "cursor=none-of-ours", "status=dnd&status=dnd", "state=dnd"] {
        service.get(&format!("/v1/users?{bad}")).await.problem(400, "invalid_request");
    }
}

#[tokio::test]
async fn a_user_that_keeps_a_status_is_on_exactly_one_page_while_others_come_and_go() {
    let people = server().people(["a", "b", "c", "d", "e", "f", "g"]);
    for person in &people {
        person.open("web", "active").await;
        person.set_status(json!({"status": "dnd"})).await;
    }
    let passing = server().people(["h", "i", "j", "k"]);
    let between = async |page: usize| {
        let person = &passing[page % passing.len()];
        let session = person.open("web", "active").await;
        person.set_status(json!({"status": "dnd"})).await;
        person.close(&session).await;
    };
    let all = listed("status=dnd&limit=3", &people, between).await;
    let users: Vec<&str> = all.iter().filter_map(|presence| presence["user"].as_str()).collect();
    let mut expected: Vec<&str> = people.iter().map(|person| person.id.as_str()).collect();
    expected.sort_unstable();
    assert_eq!(users, expected);
}
