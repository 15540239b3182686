//! Scheduled statuses. Failovers, restarts and restores are in `../../end_to_end/presence/scheduled_statuses.rs`.

use super::usual;
use rollcall_tests::{Client, MINUTE_MS, befriend, now_ms};
use serde_json::{Value, json};

const ALL: &str = "/v1/users/me/scheduled-statuses";
const HOUR_MS: u64 = 60 * MINUTE_MS;

async fn put(user: &Client, id: &str, entry: Value) -> Value {
    user.put(&format!("{ALL}/{id}"), entry).await.must(200)
}

async fn listed(user: &Client) -> Value {
    user.get(ALL).await.must(200)["scheduled_statuses"].take()
}

#[tokio::test]
async fn watchers_see_a_start_and_an_end_and_the_manual_status_stays() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let manual = alice.set_status(json!({"status": "away", "text": "Lisbon"})).await;
    let (mut watcher, starts_at) = (bob.connect("").await, now_ms() + 500);
    let meeting =
        |ends_at: u64| json!({"status": "dnd", "text": "In a meeting", "starts_at": starts_at, "ends_at": ends_at});
    let mut expected = meeting(starts_at + HOUR_MS);
    let entry = put(&alice, "standup", expected.clone()).await;
    (expected["id"], expected["show_offline"], expected["dismissed"]) = (json!("standup"), json!(false), json!(false));
    expected["meta"] = json!({});
    assert_eq!((&entry, listed(&alice).await), (&expected, json!([expected])));
    let started = watcher.until_status(&alice.id, "dnd").await;
    assert!(started["text"] == "In a meeting" && started["since"].as_u64() >= Some(starts_at), "{started}");

    let ends_at = now_ms() + 3_000;
    put(&alice, "standup", meeting(ends_at)).await;
    let ended = watcher.until_status(&alice.id, "away").await;
    assert!(ended["text"] == "Lisbon" && ended["since"].as_u64() >= Some(ends_at), "{ended}");
    assert_eq!(listed(&alice).await, json!([]));
    assert_eq!(alice.get("/v1/users/me/status").await.must(200)["setting"], manual["setting"]);
    assert_eq!(alice.reasons().await, ["connected", "status_set", "scheduled_status", "scheduled_status"]);
}

#[tokio::test]
async fn an_entry_of_an_absent_user_shows_only_in_the_activity_and_goes_with_the_user() {
    let ([alice, bob], service) = (usual().people(["alice", "bob"]), usual().service());
    let (never_seen, path) = (alice.sees("me").await, format!("/v1/users/{}", alice.id));
    let (call, body) =
        (format!("{path}/scheduled-statuses/call"), json!({"status": "dnd", "ends_at": now_ms() + HOUR_MS}));
    bob.put(&call, body.clone()).await.problem(403, "forbidden");
    bob.get(&format!("{path}/scheduled-statuses")).await.problem(403, "forbidden");
    let entry = service.put(&call, body).await.must(200);
    assert_eq!(alice.sees("me").await, never_seen);
    let activity = service.post("/v1/activity/query", json!({"users": [alice.id]})).await.must(200);
    assert_eq!(activity["activities"][0]["dnd"], true);
    assert_eq!(service.get(&format!("{path}/export")).await.must(200)["scheduled_statuses"], json!([entry]));
    assert_eq!(service.delete(&format!("{path}?revoke=false")).await.status, 204);
    assert_eq!(listed(&alice).await, json!([]));
    assert_eq!(service.delete(&call).await.status, 204);
}

#[tokio::test]
async fn a_dismissed_entry_stays_so_until_its_start_changes() {
    let [alice] = usual().people(["alice"]);
    let mut socket = alice.connect("watch=none").await;
    let mut meeting = json!({"status": "dnd", "ends_at": now_ms() + HOUR_MS});
    let first = put(&alice, "standup", meeting.clone()).await;
    socket.must(json!({"type": "clear_status"})).await;
    let synced = put(&alice, "standup", meeting.clone()).await;
    assert_eq!((&synced["dismissed"], &synced["starts_at"]), (&json!(true), &first["starts_at"]));
    assert_eq!(alice.sees("me").await["status"], "online");
    meeting["starts_at"] = json!(now_ms() - HOUR_MS);
    assert_eq!(put(&alice, "standup", meeting).await["dismissed"], false);
    assert_eq!(alice.sees("me").await["status"], "dnd");
    assert_eq!(alice.delete(&format!("{ALL}/standup")).await.status, 204);
    assert_eq!(alice.sees("me").await["status"], "online");
}

#[tokio::test]
async fn dismiss_ends_only_the_named_entries_and_its_text_wins_over_the_others() {
    let [alice] = usual().people(["alice"]);
    let (mut socket, ends_at) = (alice.connect("watch=none").await, now_ms() + HOUR_MS);
    let shown = async || {
        let presence = alice.sees("me").await;
        json!([presence["status"], presence["text"]])
    };
    let meeting = json!({"status": "dnd", "text": "In a meeting", "ends_at": ends_at});
    put(&alice, "leave", json!({"status": "away", "text": "On leave", "ends_at": ends_at})).await;
    put(&alice, "standup", meeting.clone()).await;
    alice.set_status(json!({"status": "online", "text": "Back at 3", "dismiss": []})).await;
    put(&alice, "standup", meeting).await;
    assert_eq!(shown().await, json!(["dnd", "Back at 3"]), "also after the calendar's next sync");
    socket.must(json!({"type": "status", "status": "online", "dismiss": ["standup", "unknown"]})).await;
    assert_eq!(shown().await, json!(["away", "On leave"]));
    for status in ["invisible", "online"] {
        alice.set_status(json!({"status": status, "text": "Back at 3", "dismiss": ["leave"]})).await;
    }
    assert_eq!(shown().await, json!(["away", "On leave"]), "invisibility ignores the field");
    let entries = listed(&alice).await;
    assert_eq!([&entries[0]["dismissed"], &entries[1]["dismissed"]], [false, true]);

    let mut gateway = usual().service().gateway("").await;
    gateway.ask(json!({"type": "open", "streams": [{"stream": 1, "user": alice.id}]})).await;
    let frame = json!({"type": "status", "status": "online", "text": "Through a gateway", "dismiss": []});
    gateway.must(json!({"type": "send", "frames": [{"stream": 1, "frame": frame}]})).await;
    assert_eq!(shown().await, json!(["away", "Through a gateway"]));
}

#[tokio::test]
async fn dismiss_takes_up_to_16_ids() {
    let [alice] = usual().people(["alice"]);
    let ids = |count: u8| Value::from_iter((0..count).map(|id| id.to_string()));
    alice.set_status(json!({"status": "away", "dismiss": ids(16)})).await;
    for dismiss in [ids(17), json!("a"), json!([1]), json!(["a:b"])] {
        let reply = alice.put("/v1/users/me/status", json!({"status": "invisible", "dismiss": dismiss})).await;
        assert!(reply.problem(400, "invalid_request").starts_with("dismiss"), "{dismiss}");
    }
}

#[tokio::test]
async fn clearing_the_status_of_a_banned_user_removes_every_text() {
    let ([mallory], service) = (usual().people(["mallory"]), usual().service());
    let (path, starts_at) = (format!("/v1/users/{}", mallory.id), now_ms() + HOUR_MS);
    mallory.set_status(json!({"status": "online", "text": "kept", "show_offline": true})).await;
    mallory.set_status(json!({"status": "invisible"})).await;
    let mut entry = json!({"status": "online", "text": "abuse", "show_offline": true, "ends_at": starts_at + 1});
    put(&mallory, "now", entry.clone()).await;
    entry["starts_at"] = json!(starts_at);
    put(&mallory, "later", entry).await;
    assert_eq!(service.put(&format!("{path}/ban"), json!({})).await.status, 200);
    assert_eq!(service.delete(&format!("{path}/status")).await.must(200)["presence"]["text"], Value::Null);
    assert_eq!(service.get(&format!("{path}/scheduled-statuses")).await.must(200)["scheduled_statuses"], json!([]));
}

#[tokio::test]
async fn an_invalid_entry_is_rejected_with_its_field() {
    let ([alice], later) = (usual().people(["alice"]), now_ms() + HOUR_MS);
    put(&alice, "a", json!({"status": "away", "starts_at": later, "ends_at": later + 1})).await;
    for (field, body) in [
        ("status", json!({"ends_at": later})),
        ("status", json!({"status": "invisible", "ends_at": later})),
        ("ends_at", json!({"status": "dnd"})),
        ("ends_at", json!({"status": "dnd", "ends_at": "2030-01-01T00:00:00Z"})),
        ("ends_at", json!({"status": "dnd", "starts_at": 1, "ends_at": 2})),
        ("ends_at", json!({"status": "dnd", "ends_at": later * 1_000})),
        ("ends_at", json!({"status": "dnd", "ends_at": later})),
        ("starts_at", json!({"status": "dnd", "starts_at": later / 1_000, "ends_at": later})),
        ("text", json!({"status": "dnd", "text": "a\nb", "ends_at": later + 1})),
        ("meta", json!({"status": "dnd", "meta": {"k": "m".repeat(249)}, "ends_at": later + 1})),
    ] {
        let detail = alice.put(&format!("{ALL}/a"), body.clone()).await.problem(400, "invalid_request");
        assert!(detail.starts_with(field), "{body}: {detail}");
    }
    let valid = json!({"status": "online", "ends_at": later});
    alice.put(&format!("{ALL}/a:b"), valid.clone()).await.problem(400, "invalid_request");
    for id in 1..16 {
        put(&alice, &id.to_string(), valid.clone()).await;
    }
    alice.put(&format!("{ALL}/16"), valid).await.problem(422, "limit_exceeded");
    assert_eq!(listed(&alice).await[15]["status"], "away", "unchanged, and last by its start");
}

#[tokio::test]
async fn a_calendar_replaces_its_own_entries_and_skips_unusable_ones() {
    let ([alice, bob], now) = (usual().people(["alice", "bob"]), now_ms());
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let mut watcher = bob.connect("").await;
    let event = |id: &str, starts_at: Value, ends_at: u64| json!({"id": id, "status": "dnd", "text": id, "meta": {"emoji": "📅"}, "starts_at": starts_at, "ends_at": ends_at});
    for id in ["phone", "cal-cancelled", "cal-empty"] {
        put(&alice, id, json!({"status": "online", "starts_at": now + HOUR_MS, "ends_at": now + 2 * HOUR_MS})).await;
    }
    let body = json!({"prefix": "cal-", "scheduled_statuses": [
        event("cal-seconds", json!(now / 1_000), now + HOUR_MS),
        event("cal-empty", json!(now + HOUR_MS), now + HOUR_MS),
        event("cal-running", Value::Null, now * 2),
        event("cal-birthday", json!(-5), now + HOUR_MS),
        event("cal-past", json!(now - 9), now - 1),
    ]});
    let synced = alice.put(ALL, body.clone()).await.must(200);
    let field =
        |list: &str, name: &str| Value::from_iter(synced[list].as_array().unwrap().iter().map(|it| it[name].clone()));
    assert_eq!(field("scheduled_statuses", "id"), json!(["cal-running", "phone"]));
    assert_eq!(field("skipped", "id"), json!(["cal-seconds", "cal-empty", "cal-birthday", "cal-past"]));
    for (at, start) in ["starts_at: must be an integer", "ends_at: must be after", "starts_at", "ends_at: must be in"]
        .iter()
        .enumerate()
    {
        assert!(synced["skipped"][at]["detail"].as_str().unwrap().starts_with(start), "{synced}");
    }
    assert_eq!(watcher.until_status(&alice.id, "dnd").await["meta"], json!({"emoji": "📅"}));
    assert_eq!(alice.put(ALL, body.clone()).await.must(200), synced);
    assert_eq!(listed(&alice).await, synced["scheduled_statuses"]);
    bob.put(&format!("/v1/users/{}/scheduled-statuses", alice.id), body).await.problem(403, "forbidden");
    let cleared = alice.put(ALL, json!({"scheduled_statuses": []})).await.must(200);
    assert_eq!(cleared, json!({"scheduled_statuses": [], "skipped": []}));
    assert_eq!(watcher.until_status(&alice.id, "online").await["meta"], json!({}));
}

#[tokio::test]
async fn a_malformed_calendar_is_rejected_and_changes_nothing() {
    let ([alice], ends_at) = (usual().people(["alice"]), now_ms() + HOUR_MS);
    let kept = put(&alice, "a", json!({"status": "dnd", "meta": [], "ends_at": ends_at})).await;
    assert_eq!(kept["meta"], json!({}), "PHP's empty map");
    let entry = |id: &str| json!({"id": id, "status": "dnd", "ends_at": ends_at});
    let many = Value::from_iter((0..101).map(|id| entry(&id.to_string())));
    for (part, body) in [
        ("scheduled_statuses: is required", json!({"prefix": "a"})),
        ("at most 100", json!({"scheduled_statuses": many})),
        ("prefix:", json!({"prefix": "a:", "scheduled_statuses": []})),
        (
            "prefix a (at scheduled_statuses[1])",
            json!({"prefix": "a", "scheduled_statuses": [entry("a1"), entry("b")]}),
        ),
        ("id: must differ", json!({"scheduled_statuses": [entry("b"), entry("b")]})),
        ("ends_at:", json!({"scheduled_statuses": [{"id": "b", "status": "dnd", "ends_at": "tomorrow"}]})),
        ("status:", json!({"scheduled_statuses": [{"id": "b", "status": "busy", "ends_at": 1}]})),
    ] {
        let detail = alice.put(ALL, body).await.problem(400, "invalid_request");
        assert!(detail.contains(part), "{part}: {detail}");
    }
    assert_eq!(listed(&alice).await, json!([kept]));
}
