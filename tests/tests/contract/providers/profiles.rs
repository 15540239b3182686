//! Names and pictures from the claims of tokens.

use super::{
    holder, key,
    mock::{Signer, claims},
    stage,
};
use rollcall_tests::{Claims, eventually, now_s};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// How long a request waits for the profile in its token to be stored.
const PROFILE_WAIT: Duration = Duration::from_millis(500);

/// The user's profile after a request with a token that was issued `age_s` ago, and has these claims.
async fn profile_after(user: &str, age_s: u64, fields: &[(&str, &str)]) -> Value {
    let claims = fields
        .iter()
        .fold(claims("named", user).with("iat", now_s() - age_s), |claims, (name, value)| claims.with(name, *value));
    holder(key().sign(claims)).get("/v1/users/me/profile").await.must(200)
}

/// Checks that such a token sets the profile, and does so before its request is served unless the write is slow.
async fn assert_sets(user: &str, age_s: u64, fields: &[(&str, &str)], expected: &Value) {
    let (service, path) = (stage().service(), format!("/v1/users/named-{user}/profile"));
    let sent_at = Instant::now();
    let served = profile_after(user, age_s, fields).await;
    assert!(served == *expected || sent_at.elapsed() >= PROFILE_WAIT, "{served}");
    eventually("the profile is set", async || (service.get(&path).await.must(200) == *expected).then_some(())).await;
}

#[tokio::test]
async fn only_a_later_token_sets_the_profile_and_only_with_valid_claims() {
    let first = json!({"name": "Alice", "meta": {"picture": "a.png"}});
    assert_sets("alice", 400, &[("name", "Alice"), ("picture", "a.png"), ("email", "secret")], &first).await;
    assert_eq!(profile_after("alice", 500, &[("name", "Earlier")]).await, first);
    assert_eq!(profile_after("alice", 300, &[]).await, first);
    let skipped = json!({"name": "Alice", "meta": {"picture": "b.png"}});
    assert_sets("alice", 200, &[("name", &"x".repeat(129)), ("picture", "b.png")], &skipped).await;
}

#[tokio::test]
async fn an_earlier_token_undoes_neither_an_edit_nor_a_deletion() {
    let service = stage().service();
    let _ = service.put("/v1/users/named-bob/profile", json!({"name": "Edited"})).await.must(200);
    assert_eq!(profile_after("bob", 100, &[("name", "Bob")]).await["name"], "Edited");
    let _ = service.delete("/v1/users/named-bob?revoke=false").await.must(204);
    assert_eq!(profile_after("bob", 50, &[("name", "Robert")]).await["name"], Value::Null);
}

#[tokio::test]
async fn users_can_be_kept_from_editing_their_profiles() {
    let [carol] = stage().people(["carol"]);
    carol.put("/v1/users/me/profile", json!({"name": "Admin"})).await.problem(403, "forbidden");
    carol.delete("/v1/users/me/profile").await.problem(403, "forbidden");
}

#[tokio::test]
async fn missing_claims_can_remove_their_values() {
    let ([dave], service) = (stage().people(["dave"]), stage().service());
    let path = format!("/v1/users/{}/profile", dave.id);
    let _ = service.put(&path, json!({"name": "Dave", "meta": {"picture": "a.png", "team": 7}})).await.must(200);
    for (ahead_s, name) in [(100, json!("David")), (200, Value::Null)] {
        let claims = Claims::of(&dave.id).with("iat", now_s() + ahead_s).with("name", name.clone());
        let (client, wanted) =
            (holder(Signer::p256().named("mirror").sign(claims)), json!({"name": name, "meta": {"team": 7}}));
        eventually(&wanted.to_string(), async || (client.get(&path).await.must(200) == wanted).then_some(())).await;
    }
}
