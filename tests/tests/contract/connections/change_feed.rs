//! `GET /v1/events?watch=all`: the change feed for backends. It also reports the users of other tests.

use super::usual as server;
use futures::future::join_all;
use rollcall_tests::{Client, DEADLINE, Events};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tokio::time::timeout;

/// Reads events until `person` is told of with what is `wanted`, and returns that presence and the last id.
async fn until(events: &mut Events, person: &Client, wanted: impl Fn(&Value) -> bool) -> Value {
    loop {
        let told = events.next().await;
        assert_eq!(told.event, "presence", "{told:?}");
        let presences = told.data["presences"].as_array().expect("presences").clone();
        assert!(presences.iter().all(|presence| presence["stale"] == false));
        if let Some(found) = presences.into_iter().find(|one| one["user"] == person.id.as_str() && wanted(one)) {
            return found;
        }
    }
}

#[tokio::test]
async fn a_backend_is_notified_of_every_user_who_changes() {
    let [alice] = server().people(["alice"]);
    let mut events = server().service().events("watch=all", None).await;
    let first = events.next().await;
    assert_eq!((first.event.as_str(), &first.data), ("snapshot", &json!({"presences": []})));
    assert!(!first.id.is_empty());
    let set = alice.set_status(json!({"status": "dnd", "text": "x"})).await;
    alice.open("web", "active").await;
    let told = until(&mut events, &alice, |one| one["status"] == "dnd").await;
    assert_eq!(told, alice.sees("me").await);
    assert!(told["version"].as_u64() > set["presence"]["version"].as_u64());
    let deleted = server().service().delete(&format!("/v1/users/{}?revoke=false", alice.id)).await;
    assert_eq!(deleted.status, 204);
    let gone = until(&mut events, &alice, |one| one["since"].is_null()).await;
    assert!(gone["version"].as_u64() > told["version"].as_u64(), "the version of the deletion: {gone}");
    let mut unseen = gone.clone();
    unseen["version"] = json!(0);
    assert_eq!(unseen, alice.sees("me").await);
}

#[tokio::test]
async fn a_backend_is_notified_of_each_of_many_users_who_change_at_once() {
    let crowd: Vec<Client> = (0..100).map(|_| server().people(["crowd"])).map(|[one]| one).collect();
    join_all(crowd.iter().map(|one| one.open("web", "active"))).await;
    let mut events = server().service().events("watch=all", None).await;
    assert_eq!(events.next().await.event, "snapshot");
    // What is written at the same time shares an entry of the log.
    let set = join_all(crowd.iter().map(|one| one.set_status(json!({"status": "dnd"})))).await;
    let mut left: BTreeMap<&str, &Value> =
        crowd.iter().zip(&set).map(|(one, set)| (one.id.as_str(), &set["presence"])).collect();
    // Users of other tests change all the time, so each event alone would always be in time.
    let reading = async {
        while !left.is_empty() {
            for presence in events.next().await.data["presences"].as_array().expect("presences") {
                let id = presence["user"].as_str().expect("a user");
                if left.get(id).is_some_and(|set| **set == *presence) {
                    left.remove(id);
                }
            }
        }
    };
    let told = timeout(DEADLINE, reading).await;
    assert!(told.is_ok(), "{} of {} were not told of: {left:?}", left.len(), crowd.len());
}

#[tokio::test]
async fn an_event_id_resumes_on_any_node_with_the_users_changed_since() {
    let [changes, stays, goes] = server().people(["changes", "stays", "goes"]);
    for person in [&changes, &stays, &goes] {
        person.open("web", "active").await;
    }
    let service = server().service();
    let place = service.events("watch=all", None).await.next().await.id;
    changes.set_status(json!({"status": "away"})).await;
    let _ = service.delete(&format!("/v1/users/{}", goes.id)).await.must(204);
    for _ in 0..super::NODES {
        // An id wins over `from=start`.
        let mut events = service.events("watch=all&from=start", Some(&place)).await;
        assert_eq!(events.next().await.event, "snapshot");
        let mut told = BTreeMap::new();
        while !(told.contains_key(&changes.id) && told.contains_key(&goes.id)) {
            let event = events.next().await;
            assert_eq!(event.event, "presence", "nothing has to be told anew: {event:?}");
            for presence in event.data["presences"].as_array().expect("presences") {
                told.insert(presence["user"].as_str().expect("a user").to_owned(), presence.clone());
            }
        }
        assert_eq!(told[&changes.id], changes.sees("me").await);
        assert_eq!(told[&goes.id]["status"], "offline");
        assert!(!told.contains_key(&stays.id), "nothing has changed there");
    }
}

#[tokio::test]
async fn a_backend_that_starts_or_sends_a_foreign_id_gets_all_users_who_are_not_offline() {
    let [here, away] = server().people(["here", "away"]);
    here.open("web", "active").await;
    let session = away.open("web", "active").await;
    away.close(&session).await;
    for (query, id) in
        [("watch=all&from=start", None), ("watch=all", Some("00000000000000ff-7")), ("watch=all", Some("all.x"))]
    {
        let mut events = server().service().events(query, id).await;
        assert_eq!(events.next().await.event, "snapshot");
        assert_eq!(events.next().await.event, "reset");
        let found = until(&mut events, &here, |_| true).await;
        assert_eq!(found, here.sees("me").await);
        away.set_status(json!({"status": "away", "text": query})).await;
    }
}

#[tokio::test]
async fn the_change_feed_requires_the_service_scope_and_a_valid_query() {
    let [alice] = server().people(["alice"]);
    alice.get("/v1/events?watch=all").await.problem(403, "forbidden");
    for bad in ["watch=all&users=a", "from=start", "watch=contacts&from=start", "watch=all&from=end", "watch=some"] {
        server().service().get(&format!("/v1/events?{bad}")).await.problem(400, "invalid_request");
    }
}
