//! The settings `events` and `rooms` of a webhook.

use super::{Backend, enter};
use crate::webhooks::delivery::await_online;
use rollcall_tests::Piped;

#[tokio::test]
async fn the_configuration_check_names_a_wrong_field() {
    let backend = Backend::accepting().await;
    let check = |fields: &[&str]| {
        let folder = backend.folder.path();
        std::fs::write(folder.join("rollcall.toml"), format!("webhooks = {}", backend.setting(fields)))
            .expect("a file");
        let mut check = Piped::start(folder, &["config", "--check", "--config", "rollcall.toml"], &[]);
        (check.finish().code(), check.output.err())
    };
    let valid = check(&[r#"events = ["presence", "rooms"]"#, r#"rooms = ["call-*", "lobby"]"#]);
    assert_eq!(valid.0, Some(0), "{}", valid.1);
    for (fields, named) in [
        (r#"events = ["rooms"]"#, "rooms"),
        (r#"events = ["rooms"], rooms = []"#, "rooms"),
        (r#"events = ["rooms"], rooms = ["no spaces"]"#, "rooms"),
        (r#"events = ["rooms"], rooms = ["call-*-7"]"#, "rooms"),
        (r#"events = ["typing"]"#, "events"),
        ("events = []", "events"),
    ] {
        let (code, error) = check(&[fields]);
        assert!(code == Some(2) && error.contains(named), "{fields}: {code:?} {error}");
    }
}

#[tokio::test]
async fn the_default_is_presence_events_only() {
    let backend = Backend::accepting().await;
    let server = backend.launch(&[]).start();
    let _ann = enter(&server, "ann", &["call-1"]).await;
    await_online(&backend.receiver, 1, &["ann"]).await;
    let _bob = enter(&server, "bob", &["call-1"]).await;
    await_online(&backend.receiver, 1, &["ann", "bob"]).await;
    for posted in backend.receiver.posted() {
        assert!(posted.body["type"].as_str().is_some_and(|kind| kind.starts_with("presence.")), "{posted:?}");
    }
}

#[tokio::test]
async fn one_webhook_gets_both_kinds_and_its_user_prefix_filters_presence_only() {
    let backend = Backend::accepting().await;
    let fields = [r#"events = ["presence", "rooms"]"#, r#"rooms = ["*"]"#, r#"users = "customer-""#];
    let server = backend.launch(&fields).start();
    let _agent = enter(&server, "agent", &["desk"]).await;
    let _customer = enter(&server, "customer-1", &["desk"]).await;
    backend.until_users("desk", &["agent", "customer-1"]).await;
    await_online(&backend.receiver, 1, &["customer-1"]).await;
}
