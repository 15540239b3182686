//! `rollcall explain`: each cause is named, and the call that it suggests removes that cause.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Piped, Server, eventually};
use serde_json::json;

/// Returns the output, which must contain `wanted`.
fn explain(server: &Server, args: &str, wanted: &str) -> String {
    let line = format!("explain {args} --url http://{} --token {}", server.address, server.service().token);
    let mut run = Piped::start(&server.directory, &Vec::from_iter(line.split(' ')), &[]);
    let (status, printed) = (run.finish(), run.output.out().join("\n"));
    assert!(status.success() && printed.contains(wanted), "no {wanted:?}; {status}:\n{}", run.output);
    printed
}

/// Makes the first call that is suggested after `cause`.
async fn follow_advice(server: &Server, cause: &str) {
    let printed = explain(server, "bob ann", cause);
    let (_, advice) = printed.split_once(cause).expect("the cause");
    let mut call = advice.split_whitespace().skip_while(|word| !["PUT", "DELETE"].contains(word));
    let (method, path) = (call.next().expect("a method"), call.next().expect("a path"));
    assert!(server.service().send(method, path, &[], None).await.status < 300, "{printed}");
}

#[tokio::test]
async fn following_the_advice_makes_a_user_visible() {
    let server = Server::launch().start();
    let (service, ann) = (server.service(), server.client("ann", "user"));
    ann.set_status(json!({"status": "invisible"})).await;
    let ban = async || (service.put("/v1/users/bob/ban", json!({})).await.status == 200).then_some(());
    eventually("bob is banned", ban).await;
    for path in ["users/bob/contacts/ann", "users/ann/blocks/bob", "users/bob/blocks/ann", "groups/a+b/members/bob"] {
        assert_eq!(service.put_bare(&format!("/v1/{path}")).await.status, 204);
    }
    ann.open("web", "active").await;
    explain(&server, "bob ann", "bob sees: ann is offline");
    for cause in
        ["blocked each other", "bob has blocked ann", "in the other direction", "ann is invisible", "bob is banned"]
    {
        follow_advice(&server, cause).await;
    }
    let printed = explain(&server, "bob ann", "bob sees: ann is online (web)\nbob can see ann, because bob is in");
    assert_eq!(printed.lines().count(), 3, "{printed}");

    assert_eq!(service.put_bare("/v1/groups/a+b/members/cy").await.status, 204);
    assert_eq!(service.put("/v1/users/cy/last-seen", json!({"at": 1_732_400_000_000_u64})).await.status, 204);
    explain(&server, "bob cy", "cy has no session on record");
    explain(&server, "bob cy --groups a+b", "both are members of a+b");
    explain(&server, "bob cy --groups other", "the token names no shared group (a+b)");
}
