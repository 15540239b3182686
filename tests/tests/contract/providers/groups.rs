//! Tokens that set their user's groups.

use super::{
    GROUPS_MAX, ME,
    claims::mapped,
    groups_of, holder, key,
    mock::{Signer, claims},
    rejection, stage, user_of, warnings_with,
};
use rollcall_tests::{Claims, Client, Piped, eventually, now_s};
use serde_json::{Value, json};

const NONE: [&str; 0] = [];

/// A client whose token of the tenant `main` was issued at `iat` and lists `groups`.
fn member(user: &str, groups: Value, iat: u64) -> Client {
    holder(key().sign(claims("main", user).with("org", json!({"ids": groups})).with("iat", iat)))
}

/// Uses a token on every node, and returns its user's groups.
async fn groups_after(client: &Client) -> Vec<String> {
    groups_of(&user_of(client).await).await
}

#[tokio::test]
async fn groups_are_set_before_a_request_a_stream_a_connection_or_a_token_frame_is_served() {
    let began = now_s() - 100;
    let ivy = |group: &str, later| member("ivy", json!([group]), began + later);
    assert_eq!(ivy("read", 1).get("/v1/users/me/groups").await.must(200)["groups"][0]["group"], "main-read");
    let _ = ivy("write", 2).set_status(json!({"status": "dnd"})).await;
    assert_eq!(groups_of("main-ivy").await, ["main-write"]);
    let _stream = ivy("stream", 3).events("watch=contacts", None).await;
    assert_eq!(groups_of("main-ivy").await, ["main-stream"]);
    let mut socket = ivy("socket", 4).connect("watch=none").await;
    assert_eq!(groups_of("main-ivy").await, ["main-socket"]);
    socket.must(json!({"type": "token", "token": ivy("frame", 5).token})).await;
    assert_eq!(groups_of("main-ivy").await, ["main-frame"]);

    let foreign = member("jack", json!(["frame"]), began);
    assert_eq!(socket.ask(json!({"type": "token", "token": foreign.token})).await["code"], "forbidden");
    assert_eq!(groups_of("main-jack").await, NONE, "a rejected token sets nothing");
}

#[tokio::test]
async fn the_claim_is_a_string_or_an_array_and_is_looked_up_as_written_first() {
    let began = now_s() - 100;
    assert_eq!(groups_after(&member("kim", json!("acme"), began)).await, ["main-acme"]);
    assert_eq!(groups_after(&member("kim", json!(["b", "a", "b", "a"]), began + 1)).await, ["main-a", "main-b"]);
    let both = claims("main", "kim").with("org", json!({"ids": ["nested"]})).with("org.ids", "written");
    assert_eq!(groups_after(&holder(key().sign(both))).await, ["main-written"]);
    let namespaced = mapped("kim").with("https://example.com/groups", json!(["acme"]));
    assert_eq!(groups_after(&holder(key().sign(namespaced))).await, ["mapped-acme"]);
}

#[tokio::test]
async fn a_missing_claim_means_no_groups_for_a_provider_and_no_change_for_a_key() {
    let began = now_s() - 100;
    assert_eq!(groups_after(&member("lee", json!(["acme"]), began)).await, ["main-acme"]);
    assert_eq!(groups_after(&holder(key().sign(claims("main", "lee")))).await, NONE);

    let own = |claims: Claims| holder(claims.sign(stage().secret()));
    let app = |claims: Claims| holder(Signer::p256().named("app").sign(claims));
    let lee = |later: u64| Claims::of("lee").with("iat", began + later);
    assert_eq!(groups_after(&own(lee(1).with("groups", "own").with("teams", "other"))).await, ["own"]);
    assert_eq!(groups_after(&app(lee(2).with("teams", "app").with("groups", "other"))).await, ["app"]);
    for unchanged in [own(lee(3)), app(lee(4)), own(Claims::of("lee"))] {
        assert_eq!(groups_after(&unchanged).await, ["app"]);
    }
    assert_eq!(groups_after(&own(lee(5).with("groups", json!([])))).await, NONE);
}

#[tokio::test]
async fn service_tokens_and_providers_without_a_groups_claim_change_nothing() {
    for user in ["mia", "mapped-mia", "flooded-mia"] {
        let _ = stage().service().put_bare(&format!("/v1/groups/kept/members/{user}")).await.must(204);
    }
    let later = now_s() + 60;
    for token in [
        Claims::of("mia").with("scope", "service").with("groups", 7).sign(stage().secret()),
        key().sign(mapped("mia").with("access.roles", "service").with("iat", later)),
        key().sign(claims("flooded", "mia").with("groups", "other").with("iat", later)),
    ] {
        assert_eq!(groups_after(&holder(token)).await, ["kept"]);
    }
}

#[tokio::test]
async fn only_a_later_token_sets_the_list_and_an_equal_one_may_only_remove() {
    let began = now_s() - 100;
    let after = async |groups: Value, later: u64| groups_after(&member("noah", groups, began + later)).await;
    assert_eq!(after(json!(["a", "b"]), 10).await, ["main-a", "main-b"]);
    assert_eq!(after(json!(["c"]), 9).await, ["main-a", "main-b"]);
    assert_eq!(after(json!(["a", "c"]), 10).await, ["main-a"]);
    assert_eq!(after(json!(["a", "b"]), 10).await, ["main-a"]);
    // An equal list is not written, so it does not move the mark.
    assert_eq!(after(json!(["a"]), 30).await, ["main-a"]);
    assert_eq!(after(json!(["d"]), 20).await, ["main-d"]);
    assert_eq!(after(json!(["a"]), 30).await, ["main-a"]);
}

#[tokio::test]
async fn an_old_token_cannot_undo_a_services_call_or_a_deletion() {
    let began = now_s() - 100;
    for (user, path, left) in [
        ("olga", "/v1/groups/main-acme/members/main-olga", &[][..]),
        ("paul", "/v1/groups/never-joined/members/main-paul", &["main-acme"]),
        ("quinn", "/v1/users/main-quinn?revoke=false", &[]),
    ] {
        assert_eq!(groups_after(&member(user, json!(["acme"]), began)).await, ["main-acme"]);
        let _ = stage().service().delete(path).await.must(204);
        assert_eq!(groups_after(&member(user, json!(["acme", "more"]), began + 1)).await, left, "{user}");
        assert_eq!(groups_after(&member(user, json!(["again"]), now_s() + 60)).await, ["main-again"]);
    }
}

#[tokio::test]
async fn a_bad_claim_is_401_and_invalid_ids_are_skipped_and_logged() {
    let numbered = |count: usize| json!(Vec::from_iter((0..count).map(|n| format!("g{n}"))));
    let rita = |groups| member("rita", groups, now_s() - 100);
    for (client, detail) in [
        (holder(key().sign(claims("main", "rita").without("iat"))), "iat: is missing"),
        (holder(Claims::of("rita").with("groups", "a").sign(stage().secret())), "iat: is missing"),
        (rita(json!(7)), "org.ids: must be a string or an array"),
        (rita(json!({"acme": true})), "org.ids: must be a string or an array"),
        (rita(json!(["acme", 7])), "org.ids: must be a string or an array"),
        (rita(numbered(GROUPS_MAX + 1)), "org.ids: has too many groups"),
    ] {
        let found = rejection(&client).await;
        assert!(found.starts_with(detail), "{found}");
    }
    assert_eq!(groups_after(&rita(numbered(GROUPS_MAX))).await.len(), GROUPS_MAX);
    assert_eq!(groups_after(&member("rita", json!(["a b", "a:b", "", "acme"]), now_s())).await, ["main-acme"]);
    let log = stage().cluster().node(0).output();
    eventually("a log line", async || log.err().contains("skipping invalid group ids").then_some(())).await;
    warnings_with("token_groups_ignored", "groups_escape").await;
}

#[tokio::test]
async fn a_token_from_a_clock_that_is_ahead_restores_no_group_but_adds_others() {
    let ahead = member("tess", json!(["acme", "other"]), now_s() + 10);
    let _ = stage().service().delete("/v1/groups/main-acme/members/main-tess").await.must(204);
    assert_eq!(groups_after(&ahead).await, ["main-other"]);
    assert_eq!(groups_after(&member("tess", json!(["acme"]), now_s() + 60)).await, ["main-acme"]);
}

#[tokio::test]
async fn a_token_whose_groups_are_listed_elsewhere_changes_and_grants_nothing_and_raises_a_warning() {
    assert_eq!(groups_after(&member("vera", json!(["acme"]), now_s() - 100)).await, ["main-acme"]);
    for (claim, pointer) in [("_claim_names", json!({"org": "src1"})), ("hasgroups", json!(true))] {
        let vera = holder(key().sign(claims("main", "vera").with(claim, pointer)));
        assert_eq!(groups_after(&vera).await, ["main-acme"]);
        let mut socket = vera.connect("watch=none").await;
        for frame in
            [json!({"type": "join", "room": "main-acme:open:1"}), json!({"type": "follow", "group": "main-acme"})]
        {
            assert_eq!(socket.ask(frame).await["type"], "error");
        }
    }
    warnings_with("token_groups_ignored", "listed elsewhere").await;
}

#[tokio::test]
async fn rollcall_token_sets_the_configured_groups_claim() {
    let keys = &stage().cluster().keys;
    let mint = |groups: &str, claim: &str| {
        let args = ["token", "sam", "--auth-key", "auth.key", "--groups", groups];
        let mut command = Piped::start(keys, &args, &[("ROLLCALL_AUTH__GROUPS_CLAIM", claim)]);
        (command.end().code(), command.output.out().concat())
    };
    let _ = holder(mint("ignored", "other").1).get(ME).await.must(200);
    assert_eq!(groups_of("sam").await, NONE);
    assert_eq!(groups_after(&holder(mint("b,a", "").1)).await, ["a", "b"]);
    assert_eq!(groups_after(&holder(mint("", "groups").1)).await, NONE);
    assert_eq!(mint("a:b", "groups"), (Some(2), String::new()));
}
