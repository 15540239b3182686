//! `rollcall bans` and `rollcall export`.

use futures::future::join_all;
use rollcall_tests::{Piped, Server, eventually};
use serde_json::{Value, json};

fn run(server: &Server, args: &str) -> Vec<String> {
    let line = format!("{args} --url http://{} --token {}", server.address, server.service().token);
    let mut run = Piped::start(&server.directory, &Vec::from_iter(line.split(' ')), &[]);
    assert!(run.finish().success(), "{}", run.output);
    run.output.out()
}

#[tokio::test]
async fn the_commands_print_all_pages_of_bans_and_an_export_without_control_characters() {
    let server = Server::launch().set("cluster.partitions", 2).start();
    let (service, users) = (server.service(), Vec::from_iter((0..1_001).map(|number| format!("user-{number:04}"))));
    assert_eq!(run(&server, "bans"), [""; 0]);
    for some in users.chunks(50) {
        join_all(
            some.iter().map(async |user| service.put(&format!("/v1/users/{user}/ban"), json!({})).await.must(200)),
        )
        .await;
    }
    assert_eq!(run(&server, "bans"), Vec::from_iter(users.iter().map(|user| format!("{user}\tuntil lifted"))));
    let first: Value = serde_json::from_str(&run(&server, "bans --json")[0]).unwrap();
    assert_eq!(first, json!({"user": users[0], "expires_at": null}));

    let profile = service.put("/v1/users/idp%7Calice/profile", json!({"meta": {"a": "\u{9b}2J"}})).await.must(200);
    let printed = run(&server, "export idp|alice").concat();
    assert!(!printed.contains(char::is_control), "{printed:?}");
    assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["profile"], profile);
}

#[tokio::test]
async fn the_commands_wait_out_a_rate_limit() {
    let server =
        Server::launch().set("cluster.partitions", 2).set("limits.service_requests_per_s", "{the-service=1}").start();
    for args in ["bans", "export alice"] {
        let is_limited = async || (server.service().get("/v1/bans").await.status == 429).then_some(());
        eventually("the rate limit", is_limited).await;
        run(&server, args);
    }
}
