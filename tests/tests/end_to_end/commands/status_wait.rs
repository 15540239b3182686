//! `rollcall status --wait` beside a node that has not created its key yet.

use rollcall_tests::{Piped, Server, eventually};
use std::fs;

#[tokio::test]
async fn status_waits_for_the_key_file_until_its_deadline() {
    let server = Server::launch().start();
    let url = format!("http://{}", server.address);
    let status =
        |wait| Piped::start(&server.directory, &["status", "--url", &url, "--auth-key", "late", "--wait", wait], &[]);
    let mut waiting = status("2m");
    assert_eq!(status("1s").end().code(), Some(1));
    eventually("the key is reported missing", async || waiting.output.err().contains("not found").then_some(())).await;
    fs::write(server.directory.join("late"), server.secret()).expect("a file");
    assert_eq!(waiting.finish().code(), Some(0), "{}", waiting.output);
}
