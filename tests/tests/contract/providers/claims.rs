//! Which provider a token belongs to, and how its claims are mapped to a user, scopes and rooms.

use super::{
    holder, key,
    mock::{self, Signer, claims},
    rejection, stage, user_of,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, crypto};
use rollcall_tests::{Claims, Piped, now_s};
use serde_json::{Value, json};

/// The claims of a token of the tenant `mapped`.
pub(super) fn mapped(user: &str) -> Claims {
    claims("mapped", "ignored").without("aud").with("azp", "mobile").with("https://example.com/id", user)
}

#[tokio::test]
async fn the_issuer_must_match_exactly_and_the_audience_must_be_listed() {
    let alice = || claims("main", "alice");
    assert_eq!(user_of(&holder(key().sign(alice().with("aud", json!(["other", "rollcall"]))))).await, "main-alice");
    for (claims, detail) in [
        (alice().with("iss", mock::issuer("main").trim_end_matches('/')), "iss is not exactly"),
        (alice().with("iss", json!([mock::issuer("main")])), "iss is not exactly"),
        (alice().without("iss"), "trusted key"),
        (alice().with("aud", "other"), "aud: does not match"),
        (alice().without("aud"), "aud: is missing"),
        (alice().with("exp", now_s() - 60), "exp: the token has expired"),
        (alice().with("nbf", now_s() + 600), "nbf: "),
        (alice().with("sub", ""), "sub: must be"),
        (alice().with("sub", "x".repeat(128)), "sub: must be"),
    ] {
        let found = rejection(&holder(key().sign(claims))).await;
        assert!(found.contains(detail), "{found}");
    }
    rejection(&holder(Signer::ed(9).named(&key().kid).sign(alice()))).await;
    rejection(&holder(Signer::p256().sign(mapped("alice")))).await; // a key of another provider
}

#[tokio::test]
async fn a_configured_key_comes_first_and_any_other_token_goes_to_its_provider() {
    let bob = || claims("main", "bob");
    assert_eq!(user_of(&holder(bob().without("aud").sign(stage().secret()))).await, "bob");
    assert_eq!(user_of(&holder(Signer::ed(2).named("local").sign(bob()))).await, "main-bob");
    assert_eq!(user_of(&holder(bob().kid(None).sign_by(Algorithm::EdDSA, &key().key))).await, "main-bob");
}

#[tokio::test]
async fn seven_algorithms_are_accepted_and_hmac_never_is() {
    let rsa = [Algorithm::RS256, Algorithm::RS384, Algorithm::RS512, Algorithm::PS256].map(Signer::rsa);
    for signer in rsa.into_iter().chain([Signer::p256(), Signer::p384(), key()]) {
        assert_eq!(user_of(&holder(signer.sign(claims("main", "carol")))).await, "main-carol");
    }
    for signer in [Signer::hmac(), Signer::hmac().named("rsa"), Signer::rsa(Algorithm::PS512), key().named("p256")] {
        rejection(&holder(signer.sign(claims("main", "carol")))).await;
    }
}

#[tokio::test]
async fn headers_that_carry_or_name_a_key_are_ignored() {
    let foreign = Signer::ed(7);
    mock::publish("named-in-header", &[&foreign]);
    let url = mock::jwks_url("named-in-header");
    let token = |signer: &Signer| {
        let header =
            json!({"alg": "EdDSA", "kid": signer.kid, "jku": url, "x5u": url, "jwk": foreign.jwk(), "x5c": ["AA"]});
        let claims = json!({"iss": mock::issuer("main"), "aud": "rollcall", "sub": "dave", "iat": now_s(), "exp": now_s() + 600});
        let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{message}.{}", crypto::sign(message.as_bytes(), &signer.key, signer.algorithm).expect("a signature"))
    };
    rejection(&holder(token(&foreign))).await;
    assert_eq!(user_of(&holder(token(&key()))).await, "main-dave");
    assert_eq!(mock::fetches("named-in-header"), 0);
}

#[tokio::test]
async fn configured_claim_names_are_used_and_the_prefixed_id_applies_everywhere() {
    let erin = holder(key().sign(mapped("erin")));
    assert_eq!(user_of(&erin).await, "mapped-erin");
    assert_eq!(erin.connect("watch=none").await.welcome["user"], "mapped-erin");
    let _ = erin.get("/v1/users/mapped-erin/status").await.must(200);
    erin.get("/v1/users/erin/status").await.problem(403, "forbidden");
    for (claims, detail) in [
        (mapped("erin").without("azp").with("aud", "web"), "azp: is missing"),
        (mapped("erin").with("azp", "other"), "azp: does not match"),
        (mapped("erin").without("https://example.com/id"), "https://example.com/id: is missing"),
    ] {
        let found = rejection(&holder(key().sign(claims))).await;
        assert!(found.starts_with(detail), "{found}");
    }
}

#[tokio::test]
async fn scopes_that_the_provider_may_not_grant_are_dropped_and_the_default_is_user() {
    let roles = |roles: Value| mapped("frank").with("access", json!({"roles": roles}));
    for (claims, is_service) in [
        (claims("main", "frank").with("scope", "openid service admin"), false),
        (roles(json!("service")), true),
        (roles(json!(["other", "service"])), true),
        (roles(json!(["admin"])), false),
        (mapped("frank").with("scope", "service"), false),
    ] {
        let client = holder(key().sign(claims));
        user_of(&client).await;
        assert_eq!(client.get("/v1/users/other/status").await.status, if is_service { 200 } else { 403 });
        client.get("/v1/cluster/status").await.problem(403, "forbidden");
    }
    let denied = holder(Signer::p256().named("app").sign(Claims::of("frank").with("scope", "service")));
    denied.get(super::ME).await.problem(403, "forbidden");
}

#[tokio::test]
async fn the_rooms_of_a_key_are_added_to_the_tokens_claim() {
    let with_room = |claims: Claims| claims.with("rooms", json!(["claimed"]));
    for (token, own) in [
        (key().sign(with_room(claims("main", "grace"))), "lobby"),
        (Signer::p256().named("app").sign(with_room(Claims::of("grace"))), "help-1"),
        (with_room(Claims::of("grace")).sign(stage().secret()), "news"),
    ] {
        let mut socket = holder(token).connect("watch=none&session=false").await;
        for room in ["claimed", "lobby", "help-1", "news", "main-acme:open:1"] {
            if room == "claimed" || room == own {
                socket.join(room, json!({})).await;
            } else {
                assert_eq!(socket.ask(json!({"type": "join", "room": room})).await["code"], "forbidden", "{room}");
            }
        }
    }
}

#[tokio::test]
async fn a_key_can_require_a_claim_and_take_rooms_from_another_one() {
    let strict = |claims| holder(Signer::p256().named("strict").sign(claims));
    let claims = Claims::of("will").with("rooms", json!(["a"])).with("chat", json!({"rooms": ["b"]}));
    assert!(rejection(&strict(claims.clone())).await.starts_with("mfa: "));
    let mut socket = strict(claims.with("mfa", true)).connect("watch=none").await;
    assert_eq!(socket.ask(json!({"type": "join", "room": "a"})).await["code"], "forbidden");
    socket.join("b", json!({})).await;
}

#[tokio::test]
async fn a_providers_rooms_claim_counts_only_if_it_is_configured() {
    let mut socket =
        holder(key().sign(claims("named", "xena").with("rooms", json!(["*"])))).connect("watch=none").await;
    let rejected = socket.ask(json!({"type": "join", "room": "a"})).await;
    assert!(rejected["code"] == "forbidden" && rejected.to_string().contains("rooms_claim"), "{rejected}");
}

#[tokio::test]
async fn rollcall_token_sets_the_configured_rooms_claim() {
    let keys =
        [("ROLLCALL_AUTH__KEYS", r#"[{kid = "k", algorithm = "HS256", file = "auth.key", rooms_claim = "chats"}]"#)];
    let mut command = Piped::start(&stage().cluster().keys, &["token", "sam", "--rooms", "a"], &keys);
    assert!(command.end().success());
    let payload = URL_SAFE_NO_PAD.decode(command.output.out().concat().split('.').nth(1).unwrap()).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&payload).unwrap()["chats"], json!(["a"]));
}
