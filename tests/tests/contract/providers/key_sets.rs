//! Key rotation, unknown keys, and providers that deliver no key set.

use super::{
    ME, NODES, holder, inline, key,
    mock::{self, Signer, claims},
    rejection, stage, user_of,
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use futures::future::join_all;
use rollcall_tests::{Client, Server, Socket, eventually};
use serde_json::{Value, json};
use std::time::Instant;

/// A node of its own for one tenant.
fn node_for(tenant: &str, log_format: &str) -> Server {
    let providers = inline(&json!([mock::provider(tenant, &json!({}))]));
    Server::launch().set("auth.providers", providers).set("log.format", log_format).start()
}

#[tokio::test]
async fn a_new_key_works_at_once_and_a_removed_key_closes_its_connections() {
    let (old, new) = (key(), Signer::ed(3));
    let client = |signer: &Signer, user| holder(signer.sign(claims("rotating", user)));
    let (alice, bob) = (client(&old, "alice"), client(&old, "bob"));
    user_of(&alice).await;
    let (mut leaving, mut stream) = (alice.connect("watch=none").await, alice.events("watch=contacts", None).await);
    let mut renewed = bob.connect("watch=none").await;

    mock::publish("rotating", &[&new]);
    renewed.must(json!({"type": "token", "token": client(&new, "bob").token})).await;
    assert_eq!(user_of(&client(&new, "carol")).await, "rotating-carol");
    rejection(&alice).await;
    leaving.ends_with("token_expired", 4001, true).await;
    assert_eq!(stream.until(|event| event.event == "goodbye").await.data["reason"], "token_expired");
    renewed.fence().await;
}

#[tokio::test]
async fn random_kids_cause_one_fetch_per_node_in_ten_seconds() {
    user_of(&holder(key().sign(claims("flooded", "alice")))).await;
    let (before, began) = (mock::fetches("flooded"), Instant::now());
    let clients: Vec<Client> =
        (0..10).map(|n| holder(key().named(&format!("random-{n}")).sign(claims("flooded", "alice")))).collect();
    join_all(clients.iter().map(rejection)).await;
    for client in &clients {
        rejection(client).await;
    }
    let (fetches, intervals) = (mock::fetches("flooded") - before, 1 + began.elapsed().as_secs() as usize / 10);
    assert!((NODES..=NODES * intervals).contains(&fetches), "{fetches} fetches in {intervals} intervals");
}

#[tokio::test]
async fn a_provider_that_never_responds_gets_503_while_others_are_served() {
    let (waiting, other) = (holder(key().sign(claims("silent", "alice"))), holder(key().sign(claims("main", "henry"))));
    let (reply, user) = tokio::join!(waiting.get(ME), user_of(&other));
    reply.problem(503, "unavailable");
    assert!(reply.header("retry-after").is_some() && user == "main-henry");
}

#[tokio::test]
async fn keys_from_an_invalid_response_are_not_used_and_a_warning_gives_the_reason() {
    for (tenant, why) in [
        ("oversized", "is larger than"),
        ("redirecting", "redirects are not followed"),
        ("impostor", "issuer must match exactly"),
    ] {
        let client = holder(key().sign(claims(tenant, "alice")));
        client.get(ME).await.problem(503, "unavailable");
        let connected = Socket::try_connect(&client.address, &client.token, "watch=none").await;
        assert!(connected.is_err_and(|error| error.contains("503")), "{tenant}");
        eventually(why, async || {
            let status = stage().admin().get("/v1/cluster/status").await.must(200);
            let mut warnings = status["warnings"].as_array()?.iter().filter(|w| w["code"] == "key_set_unavailable");
            let says = |detail: &str| detail.contains(&mock::issuer(tenant)) && detail.contains(why);
            warnings.any(|warning| warning["detail"].as_str().is_some_and(says)).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_kid_cannot_add_a_line_to_the_log() {
    let signer = key().named("first\nforged\r\u{1b}[2J\u{85}\u{2028}last");
    mock::publish("multiline", &[&signer]);
    for format in ["text", "json"] {
        let node = node_for("multiline", format);
        let token = signer.sign(claims("multiline", "alice").with("scope", "admin"));
        let _ = Client::new(&node.address, "", token).get(ME).await.must(200);
        let logged = async || node.output().err().lines().find(|line| line.contains("forged")).map(str::to_owned);
        let line = eventually("a line about the dropped scope", logged).await;
        assert!(line.contains(r"first\nforged\r\u001b[2J\u0085\u2028last"), "{line:?}");
        assert!(format == "text" || serde_json::from_str::<Value>(&line).expect("JSON")["fields"]["kid"] == signer.kid);
    }
}

#[tokio::test]
async fn a_new_key_in_standard_base64_works_under_the_same_kid() {
    mock::publish("replacing", &[&key()]);
    let (node, new) = (node_for("replacing", "text"), Signer::rsa(jsonwebtoken::Algorithm::RS256).named(&key().kid));
    let client = |signer: &Signer| Client::new(&node.address, "", signer.sign(claims("replacing", "alice")));
    user_of(&client(&key())).await;
    let mut jwk = new.jwk();
    jwk["n"] = jwk["n"].as_str().expect("a modulus").replace('-', "+").replace('_', "/").into();
    mock::set("replacing", mock::Behavior::Keys(vec![jwk]));
    user_of(&client(&new)).await;
    rejection(&client(&key())).await;
}

#[tokio::test]
async fn a_single_empty_key_set_is_neither_used_nor_stored() {
    mock::publish("emptied", &[&key()]);
    let mut node = node_for("emptied", "text");
    let client =
        |node: &Server, signer: Signer| Client::new(&node.address, "", signer.sign(claims("emptied", "alice")));
    user_of(&client(&node, key())).await;
    mock::publish("emptied", &[]);
    rejection(&client(&node, Signer::ed(9))).await;
    mock::set("emptied", mock::Behavior::Down);
    user_of(&client(&node, key())).await;
    node.kill9();
    node.restart();
    user_of(&client(&node, key())).await;
}

#[tokio::test]
async fn an_unsupported_algorithm_is_named_with_the_supported_ones() {
    let token = key().sign(claims("main", "alice"));
    let (_, rest) = token.split_once('.').expect("a header");
    for algorithm in ["ES512", "PS512", "HS256"] {
        let header = URL_SAFE_NO_PAD.encode(json!({"alg": algorithm, "kid": "any"}).to_string());
        let detail = rejection(&holder(format!("{header}.{rest}"))).await;
        assert!(detail.contains(algorithm) && detail.contains("sign with RS256"), "{detail}");
    }
}
