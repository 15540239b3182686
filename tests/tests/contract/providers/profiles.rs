//! Names and pictures from the claims of tokens.

use super::{holder, key, mock::claims, stage};
use rollcall_tests::now_s;
use serde_json::{Value, json};

/// The user's profile after a request with a token that was issued `age_s` ago, and has these claims.
async fn profile_after(user: &str, age_s: u64, fields: &[(&str, &str)]) -> Value {
    let claims = fields
        .iter()
        .fold(claims("named", user).with("iat", now_s() - age_s), |claims, (name, value)| claims.with(name, *value));
    holder(key().sign(claims)).get("/v1/users/me/profile").await.must(200)
}

#[tokio::test]
async fn only_a_later_token_sets_the_profile_and_only_with_valid_claims() {
    let first = json!({"name": "Alice", "meta": {"picture": "a.png"}});
    assert_eq!(
        profile_after("alice", 400, &[("name", "Alice"), ("picture", "a.png"), ("email", "secret")]).await,
        first
    );
    assert_eq!(profile_after("alice", 500, &[("name", "Earlier")]).await, first);
    assert_eq!(profile_after("alice", 300, &[]).await, first);
    let skipped = profile_after("alice", 200, &[("name", &"x".repeat(129)), ("picture", "b.png")]).await;
    assert_eq!(skipped, json!({"name": "Alice", "meta": {"picture": "b.png"}}));
}

#[tokio::test]
async fn an_earlier_token_undoes_neither_an_edit_nor_a_deletion() {
    let service = stage().service();
    let _ = service.put("/v1/users/named-bob/profile", json!({"name": "Edited"})).await.must(200);
    assert_eq!(profile_after("bob", 100, &[("name", "Bob")]).await["name"], "Edited");
    let _ = service.delete("/v1/users/named-bob").await.must(204);
    assert_eq!(profile_after("bob", 50, &[("name", "Robert")]).await["name"], Value::Null);
}

#[tokio::test]
async fn users_can_be_kept_from_editing_their_profiles() {
    let [carol] = stage().people(["carol"]);
    carol.put("/v1/users/me/profile", json!({"name": "Admin"})).await.problem(403, "forbidden");
    carol.delete("/v1/users/me/profile").await.problem(403, "forbidden");
}
