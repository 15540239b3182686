//! Snooze and quiet hours. The tests in which a period starts or ends move the clocks, and are in `../quiet_hours.rs`.

use super::usual;
use rollcall_tests::{Client, MINUTE_MS, Socket, befriend, daily_schedule, now_ms, this_minute};
use serde_json::{Value, json};

const DND: &str = "/v1/users/me/dnd";
const SNOOZE: &str = "/v1/users/me/dnd/snooze";
const SCHEDULE: &str = "/v1/users/me/dnd/schedule";
const HOUR_MS: u64 = 60 * MINUTE_MS;

fn unset() -> Value {
    json!({"active": false, "until": null, "snooze_until": null, "schedule": null})
}

/// A schedule that has been active for an hour, and its end in an hour.
fn running() -> (Value, u64) {
    let now = this_minute();
    (daily_schedule(&[(now - HOUR_MS, now + HOUR_MS)]), now + HOUR_MS)
}

async fn snooze(user: &Client, seconds: u64) -> Value {
    user.put(SNOOZE, json!({"expires_in_s": seconds})).await.must(200)
}

async fn schedule(user: &Client, schedule: &Value) -> Value {
    user.put(SCHEDULE, schedule.clone()).await.must(200)
}

async fn activity(user: &Client) -> Value {
    usual().service().post("/v1/activity/query", json!({"users": [user.id]})).await.must(200)["activities"][0].take()
}

async fn expect_frame(socket: &mut Socket, dnd: &Value) {
    assert_eq!(socket.until(|frame| frame["type"] == "dnd").await, json!({"type": "dnd", "dnd": dnd}));
}

#[tokio::test]
async fn a_snooze_replaces_the_previous_one_and_keeps_the_manual_status() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let manual = alice.set_status(json!({"status": "online", "text": "Working from Lisbon"})).await;
    let (mut watcher, before) = (bob.connect("").await, now_ms());
    let dnd = snooze(&alice, 31_536_000).await;
    let until = dnd["until"].as_u64().unwrap();
    assert!((before..=now_ms()).contains(&(until - 31_536_000_000)), "{dnd}");
    assert_eq!(dnd, json!({"active": true, "until": until, "snooze_until": until, "schedule": null}));
    assert_eq!(alice.get(DND).await.must(200), dnd);
    assert_eq!(watcher.until_status(&alice.id, "dnd").await["text"], "Working from Lisbon");

    let short = snooze(&alice, 1).await;
    let ended = watcher.until_status(&alice.id, "online").await;
    assert!(ended["since"].as_u64() >= short["until"].as_u64(), "{short}, then {ended}");
    assert_eq!(ended["text"], "Working from Lisbon");
    assert_eq!(alice.get(DND).await.must(200), unset());
    assert_eq!(alice.get("/v1/users/me/status").await.must(200)["setting"], manual["setting"]);
    assert_eq!(alice.reasons().await, ["connected", "status_set", "dnd_changed", "dnd_changed"]);
}

#[tokio::test]
async fn dnd_ranks_as_a_session_status_and_is_always_reported_in_the_activity() {
    let [alice] = usual().people(["alice"]);
    let never_seen = alice.sees("me").await;
    snooze(&alice, 3_600).await;
    assert_eq!(alice.sees("me").await, never_seen);
    assert_eq!(activity(&alice).await["dnd"], true);
    alice.open("web", "idle").await;
    for (manual, shown) in [("online", "dnd"), ("away", "away"), ("invisible", "offline")] {
        assert_eq!(alice.set_status(json!({"status": manual})).await["presence"]["status"], shown);
        assert_eq!(activity(&alice).await["dnd"], true, "{manual}");
    }
    let invisible = alice.sees("me").await;
    assert_eq!(alice.delete(DND).await.must(200), unset());
    assert_eq!(activity(&alice).await["dnd"], false);
    schedule(&alice, &running().0).await;
    assert_eq!(alice.sees("me").await, invisible);
    assert_eq!(alice.delete("/v1/users/me/status").await.must(200)["presence"]["status"], "dnd");

    let call = json!({"status": "dnd", "text": "in a call"});
    let _ = alice.post("/v1/users/me/sessions", call).await.must(201);
    assert_eq!(alice.sees("me").await["text"], "in a call");
    let manual = alice.set_status(json!({"status": "dnd"})).await;
    assert_eq!(alice.delete(DND).await.must(200)["active"], false);
    assert_eq!(alice.get("/v1/users/me/status").await.must(200), manual);
}

#[tokio::test]
async fn a_user_who_connects_during_quiet_hours_is_never_shown_online() {
    let [http, socket] = usual().people(["http", "socket"]);
    let [stream] = usual().through_gateways().people(["stream"]);
    for user in [&http, &socket, &stream] {
        schedule(user, &running().0).await;
    }
    http.open("web", "active").await;
    let _connections = [socket.connect("").await, stream.connect("").await];
    for user in [&http, &socket, &stream] {
        // Unlike a watcher, the history skips no state.
        let history = user.history().await;
        assert!(history.len() == 1 && history[0]["status"] == "dnd", "{}: {history:?}", user.id);
        assert_eq!(user.sees("me").await["status"], "dnd");
    }
}

#[tokio::test]
async fn until_spans_a_snooze_and_the_periods_that_follow_without_a_gap() {
    let ([alice], now) = (usual().people(["alice"]), this_minute());
    let hour = |number: u64| now + number * HOUR_MS;
    let later = daily_schedule(&[(hour(1), hour(3)), (hour(3), hour(5)), (hour(4), hour(6)), (hour(7), hour(8))]);
    let inactive = json!({"active": false, "until": null, "snooze_until": null, "schedule": later});
    assert_eq!(schedule(&alice, &later).await, inactive);
    let snoozed = snooze(&alice, 7_200).await;
    assert_eq!(snoozed["until"], hour(6), "{snoozed}");

    let always = schedule(&alice, &daily_schedule(&[(now, now)])).await;
    assert!(always["active"] == true && always["until"].is_null(), "{always}");
    let until = &snoozed["snooze_until"];
    let only_snoozed = json!({"active": true, "until": until, "snooze_until": until, "schedule": null});
    assert_eq!(alice.delete(SCHEDULE).await.must(200), only_snoozed);
}

#[tokio::test]
async fn a_period_is_in_its_zone_and_belongs_to_the_day_on_which_it_starts() {
    const KATHMANDU_MS: u64 = 5 * HOUR_MS + 45 * MINUTE_MS;
    let ([alice], start) = (usual().people(["alice"]), this_minute() - 23 * HOUR_MS);
    let local = start + KATHMANDU_MS;
    let weekday = |at: u64| ["thu", "fri", "sat", "sun", "mon", "tue", "wed"][(at / HOUR_MS / 24 % 7) as usize];
    let mut one_day = daily_schedule(&[(local, local)]);
    for zone in ["Asia/Kathmandu", "Asia/Katmandu"] {
        one_day["time_zone"] = json!(zone);
        for (day, until) in [(local, Some(start + 24 * HOUR_MS)), (local + 24 * HOUR_MS, None)] {
            one_day["periods"][0]["days"] = json!([weekday(day)]);
            let expected =
                json!({"active": until.is_some(), "until": until, "snooze_until": null, "schedule": one_day});
            assert_eq!(schedule(&alice, &one_day).await, expected);
        }
    }
}

#[tokio::test]
async fn ending_dnd_keeps_the_schedule_and_survives_a_reconnect() {
    let ([alice], (quiet, end)) = (usual().people(["alice"]), running());
    for path in [DND, SCHEDULE] {
        assert_eq!(alice.delete(path).await.must(200), unset());
    }
    let mut session = alice.open("web", "active").await;
    assert_eq!(schedule(&alice, &quiet).await["until"], end);
    snooze(&alice, 7_200).await;
    for _ in 0..2 {
        let ended = json!({"active": false, "until": null, "snooze_until": null, "schedule": quiet});
        assert_eq!(alice.delete(DND).await.must(200), ended);
        assert_eq!(alice.sees("me").await["status"], "online");
        alice.close(&session).await;
        session = alice.open("web", "active").await;
        assert_eq!(alice.sees("me").await["status"], "online");
    }
    let snoozed = snooze(&alice, 600).await;
    assert_eq!(snoozed["until"], snoozed["snooze_until"], "the period stays ended");
}

#[tokio::test]
async fn only_the_users_own_connections_with_setting_get_frames() {
    for stage in [usual(), &usual().through_gateways()] {
        let [alice, bob] = stage.people(["alice", "bob"]);
        befriend(&alice, &bob).await;
        let mut others = [alice.connect("watch=none").await, bob.connect("setting=true").await];
        let mut picker = alice.connect("setting=true&watch=none").await;
        picker.until(|frame| frame["type"] == "setting").await;
        expect_frame(&mut picker, &snooze(&alice, 600).await).await;
        let both = schedule(&alice, &running().0).await;
        expect_frame(&mut picker, &both).await;
        expect_frame(&mut alice.connect("setting=true").await, &both).await;
        for path in [DND, SCHEDULE] {
            expect_frame(&mut picker, &alice.delete(path).await.must(200)).await;
        }
        // Its end is sent too. A slow node may send neither frame of such a short snooze, so a long one precedes it.
        expect_frame(&mut picker, &snooze(&alice, 600).await).await;
        snooze(&alice, 1).await;
        picker.until(|frame| frame["dnd"] == unset()).await;
        for socket in &mut others {
            let frames = socket.fence().await;
            assert!(!json!(frames).to_string().contains("schedule"), "{frames:?}");
        }
    }
}

#[tokio::test]
async fn only_the_user_and_a_service_have_access() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    let (service, anonymous) = (usual().service(), usual().holder("anonymous", "no-token".into()));
    befriend(&alice, &bob).await;
    for (method, part, body) in [
        ("PUT", "/snooze", Some(json!({"expires_in_s": 600}))),
        ("PUT", "/schedule", Some(running().0)),
        ("GET", "", None),
        ("DELETE", "", None),
        ("DELETE", "/schedule", None),
    ] {
        let (path, before) = (format!("/v1/users/{}/dnd{part}", alice.id), alice.get(DND).await.must(200));
        anonymous.send(method, &path, &[], body.as_ref()).await.problem(401, "unauthenticated");
        bob.send(method, &path, &[], body.as_ref()).await.problem(403, "forbidden");
        assert_eq!(alice.get(DND).await.must(200), before);
        assert_eq!(service.send(method, &path, &[], body.as_ref()).await.must(200), alice.get(DND).await.must(200));
    }
}

#[tokio::test]
async fn invalid_input_names_its_field_and_changes_nothing() {
    let [alice] = usual().people(["alice"]);
    let periods = |count: u64| daily_schedule(&Vec::from_iter((0..count).map(|n| (n * MINUTE_MS, n * MINUTE_MS))));
    let before = schedule(&alice, &periods(28)).await;
    let assert_rejected = async |path: &str, body: Value, field: &str| {
        let reply = alice.put(path, body.clone()).await;
        assert_eq!(reply.status, 400, "{body}: {reply:?}");
        assert!(reply.problem(400, "invalid_request").contains(field), "{body}: {reply:?}");
    };
    for seconds in [json!(0), json!(-1), json!(1.5), json!("60"), json!(31_536_001), json!(u64::MAX), Value::Null] {
        assert_rejected(SNOOZE, json!({"expires_in_s": seconds}), "expires_in_s").await;
    }
    assert_rejected(SNOOZE, json!({}), "expires_in_s").await;
    assert_rejected(SNOOZE, json!({"expires_in_s": 1, "text": "x"}), "text").await;
    let zones = json!(["", "Europe", "Mars/Olympus", "+2:00", "CET-1CEST", "Etc/Unknown", "x".repeat(999), null]);
    let times = json!(["24:00", "07:60", "7:00", "+7:00", "07:00:00", "0700", "é:00", "", 420, null]);
    for (parent, field, values) in [
        ("", "time_zone", zones),
        ("", "periods", json!([[], periods(29)["periods"], null])),
        ("", "enabled", json!([true])),
        ("/periods/0", "days", json!([[], ["monday"], ["MON"], [1], "mon", null])),
        ("/periods/0", "from", times.clone()),
        ("/periods/0", "to", times),
        ("/periods/0", "label", json!(["night"])),
    ] {
        for value in values.as_array().unwrap() {
            let mut body = periods(1);
            body.pointer_mut(parent).unwrap()[field] = value.clone();
            assert_rejected(SCHEDULE, body, field).await;
        }
    }
    alice.get(&format!("{DND}?at=1")).await.problem(400, "invalid_request");
    assert_eq!(alice.get(DND).await.must(200), before);
}

#[tokio::test]
async fn a_retry_with_its_idempotency_key_gets_the_first_response_and_has_no_effect() {
    let [alice] = usual().people(["alice"]);
    let put = async |seconds: u64| {
        alice.send("PUT", SNOOZE, &[("idempotency-key", "once")], Some(&json!({"expires_in_s": seconds}))).await
    };
    let first = put(600).await.must(200);
    let _ = alice.delete(DND).await.must(200);
    assert_eq!(put(600).await.must(200), first);
    put(601).await.problem(409, "conflict");
    assert_eq!(alice.get(DND).await.must(200), unset());
}

#[tokio::test]
async fn dnd_is_exported_and_deleted_with_the_user() {
    let ([alice], service) = (usual().people(["alice"]), usual().service());
    let export = async || service.get(&format!("/v1/users/{}/export", alice.id)).await.must(200);
    snooze(&alice, 600).await;
    let dnd = schedule(&alice, &running().0).await;
    assert_eq!(export().await["dnd"], dnd);
    let _ = service.delete(&format!("/v1/users/{}?revoke=false", alice.id)).await.must(204);
    assert!(!export().await.to_string().contains("time_zone"));
    assert_eq!(alice.get(DND).await.must(200), unset());
    alice.open("web", "active").await;
    assert_eq!(alice.sees("me").await["status"], "online");
}
