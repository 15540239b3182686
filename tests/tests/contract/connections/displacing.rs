//! At the session limit, `displace=true` closes an idle WebSocket.

use super::usual;
use rollcall_tests::{Socket, eventually};
use serde_json::json;

#[tokio::test]
async fn a_session_in_its_grace_period_gives_way_first_and_then_the_oldest_idle_one() {
    let [alice] = usual().people(["alice"]);
    for _ in 0..29 {
        alice.open("web", "idle").await;
    }
    let mut oldest = alice.connect("watch=none&device=tv&activity=idle&displace=true").await;
    let mut newer = alice.connect("watch=none&device=web&activity=idle").await;
    let lost = alice.connect("watch=none&device=web").await;
    let rejection = Socket::try_connect(&alice.address, &alice.token, "displace=false").await.expect_err("the limit");
    assert!(rejection.contains("422"), "{rejection}");

    drop(lost);
    eventually("the grace period begins", async || {
        (alice.get("/v1/users/me/sessions").await.must(200)["sessions"][31]["connected"] == false).then_some(())
    })
    .await;
    let _first = alice.connect("watch=none&device=web&displace=true").await;
    oldest.must(json!({"type": "activity", "state": "idle"})).await;

    let _second = alice.connect("watch=none&device=web&displace=true").await;
    let ended = oldest.ended().await;
    let goodbye =
        json!({"type": "goodbye", "reason": "replaced", "reconnect": false, "after_ms": 0, "displaced": true});
    assert_eq!((ended.goodbye, ended.code), (Some(goodbye), Some(4002)));
    let entry = alice.history().await.remove(0);
    assert_eq!([&entry["device"], &entry["cause"]], ["tv", "displaced"]);

    newer.must(json!({"type": "activity", "state": "active"})).await;
    let rejection = Socket::try_connect(&alice.address, &alice.token, "displace=true").await.expect_err("none is idle");
    assert!(rejection.contains("422"), "{rejection}");
}
