//! Tokens of identity providers, and the groups and rooms that keys grant. All providers are tenants of one mock.
//!
//! When key sets expire and are retried is tested in paused time, in `api/src/auth/provider_tests.rs`.

mod active_groups;
mod claims;
mod groups;
mod guide;
mod key_sets;
mod mock;
mod operation;
mod profiles;

use super::NODES;
use jsonwebtoken::Algorithm;
use mock::{Behavior, Signer, provider};
use rollcall_tests::{Client, Stage, eventually};
use serde_json::{Value, json};
use std::sync::OnceLock;

/// `limits.groups` on the stage.
const GROUPS_MAX: usize = 3;
const ME: &str = "/v1/users/me/presence";

/// The key that most tenants sign with.
fn key() -> Signer {
    Signer::ed(1)
}

/// A setting in TOML syntax.
fn inline(value: &Value) -> String {
    toml::Value::try_from(value).expect("a setting").to_string()
}

/// The stage with all providers. A test that changes a key set has a tenant of its own.
fn stage() -> &'static Stage {
    static STAGE: OnceLock<Stage> = OnceLock::new();
    STAGE.get_or_init(|| {
        let (rsa, same_kid) = (Signer::rsa(Algorithm::RS256), Signer::ed(2).named("local"));
        mock::publish("main", &[&key(), &same_kid, &rsa, &Signer::p256(), &Signer::p384(), &Signer::hmac()]);
        for tenant in ["mapped", "named", "rotating", "flooded"] {
            mock::publish(tenant, &[&key()]);
        }
        mock::set("silent", Behavior::Silent);
        mock::set("oversized", Behavior::Keys(vec![key().jwk(), json!("x".repeat(300_000))]));
        mock::set("redirecting", Behavior::Redirects);
        mock::set("impostor", Behavior::OtherIssuer);
        let main = json!({"groups_claim": "org.ids", "rooms": ["lobby", "{group}:open:*"], "rooms_claim": "rooms"});
        let mapped = json!({
            "audience": ["web", "mobile"], "audience_claim": "azp", "user_claim": "https://example.com/id",
            "scope_claim": "access.roles", "scopes": ["service"], "groups_claim": "https://example.com/groups",
        });
        let mut providers = vec![provider("main", &main), provider("mapped", &mapped), provider("named", &json!({"name_claim": "name", "profile_claims": ["picture"]}))];
        let plain = ["rotating", "flooded", "silent", "oversized", "redirecting", "impostor"];
        providers.extend(plain.map(|tenant| provider(tenant, &json!({}))));
        providers.extend(guide::providers());
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/keys/p256.pub.pem");
        let keys = json!([
            {"kid": "app", "algorithm": "ES256", "file": file, "groups_claim": "teams", "rooms": ["help-*"]},
            {"kid": "active", "algorithm": "ES256", "file": file, "groups_claim": "org", "groups_mode": "active", "rooms": ["{group}:*"]},
            {"kid": "brief", "algorithm": "ES256", "file": file, "groups_claim": "org", "groups_mode": "active", "groups_keep_s": "1s"},
            {"kid": "mirror", "algorithm": "ES256", "file": file, "name_claim": "name", "profile_claims": ["picture"], "profile_remove_missing": true},
            {"kid": "strict", "algorithm": "ES256", "file": file, "require": {"mfa": true}, "rooms_claim": "chat.rooms"},
        ]);
        let plan = Stage::of(NODES).set("auth.providers", inline(&json!(providers))).set("auth.keys", inline(&keys));
        let plan = plan.set("presence.users_edit_profiles", false);
plan.set("auth.groups_claim", "groups").set("auth.rooms", "news").set("limits.groups", GROUPS_MAX).start()
    })
}

/// A client of all nodes in turn.
fn holder(token: String) -> Client {
    stage().holder("", token)
}

/// The user that every node takes the client for.
async fn user_of(client: &Client) -> String {
    let mut users = Vec::new();
    for _ in 0..NODES {
        users.push(client.get(ME).await.must(200)["user"].as_str().expect("a user").to_owned());
    }
    assert!(users.iter().all(|user| *user == users[0]), "{users:?}");
    users.remove(0)
}

/// The detail of the 401 that every node responds with.
async fn rejection(client: &Client) -> String {
    let mut detail = String::new();
    for _ in 0..NODES {
        detail = client.get(ME).await.problem(401, "unauthenticated");
    }
    detail
}

/// The stored groups of a user.
async fn groups_of(user: &str) -> Vec<String> {
    let page = stage().service().get(&format!("/v1/users/{user}/groups")).await.must(200);
    let groups = page["groups"].as_array().expect("a list").iter();
    groups.map(|entry| entry["group"].as_str().expect("a group").to_owned()).collect()
}

/// The details of the stage's warnings with this code, once one of them contains `text`.
async fn warnings_with(code: &str, text: &str) -> String {
    eventually(text, async || {
        let status = stage().admin().get("/v1/cluster/status").await.must(200);
        let warnings = status["warnings"].as_array()?.iter().filter(|warning| warning["code"] == code);
        Some(warnings.filter_map(|warning| warning["detail"].as_str()).collect::<String>())
            .filter(|all| all.contains(text))
    })
    .await
}
