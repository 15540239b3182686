//! Measures what a node costs that knows many users who are not there: memory, disk, and how soon it serves again after a start.
//!
//! `cargo run --release -p rollcall-tests --example known_users -- target/release/rollcall [USERS]`
//!
//! The users come in through `POST /v1/cluster/restore`, each with a status setting and one entry of history.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

use futures::{StreamExt as _, stream};
use rollcall_cluster::backup::Item;
use rollcall_presence::UserId;
use rollcall_tests::{Client, Server, resident_kib, use_program};
use serde_json::json;
use std::{env, path::Path, time::Duration};
use tokio::time::{Instant, sleep};

const USERS: usize = 1_000_000;
/// The default of a new cluster. Tests have fewer.
const PARTITIONS: usize = 32;
/// Users in a request: 100 KB.
const BATCH: usize = 1_000;
/// Requests at the same time.
const IN_FLIGHT: usize = 8;
const START_MAX: Duration = Duration::from_secs(300);

/// What a backup holds of a user who has set a status.
async fn template(server: &Server, http: &reqwest::Client) -> Item {
    let user = server.client("template", "user");
    user.set_status(json!({"status": "dnd", "text": "in a meeting"})).await;
    let url = format!("http://{}/v1/cluster/backup", server.address);
    let backup = http.get(url).bearer_auth(&server.admin().token).send().await.expect("a backup");
    let bytes = backup.bytes().await.expect("a whole backup");
    let mut rest = &bytes[..];
    let users = std::iter::from_fn(|| Item::read(&mut rest).expect("an item").map(|(_, item)| item));
    users.into_iter().find(|item| matches!(item, Item::User { .. })).expect("the user")
}

async fn fill(server: &Server, users: usize) {
    let http = reqwest::Client::new();
    let Item::User { part, .. } = template(server, &http).await else { return };
    let (url, token) = (format!("http://{}/v1/cluster/restore", server.address), server.admin().token);
    let batches = (0..users).step_by(BATCH).map(|first| {
        let named = |at: usize| UserId::new(&format!("known-{at:08}")).expect("an id");
        let items = (first..users.min(first + BATCH)).map(|at| Item::User { user: named(at), part: part.clone() });
        let body: Vec<u8> = items.flat_map(|item| item.sealed()).collect();
        let request = http.post(&url).bearer_auth(&token).header("content-type", "application/octet-stream").body(body);
        async move {
            let answer = request.send().await.expect("a response");
            assert!(answer.status().is_success(), "{:?}", answer.text().await);
        }
    });
    stream::iter(batches).buffer_unordered(IN_FLIGHT).collect::<()>().await;
}

/// Starts the node again. Returns the time until it acknowledges a write.
async fn first_write(server: &mut Server) -> Duration {
    let begun = Instant::now();
    server.restart();
    let writer = server.client("writer", "user");
    let status = json!({"status": "away"});
    let written = async |client: &Client| {
        client.try_send("PUT", "/v1/users/me/status", &[], Some(&status)).await.is_ok_and(|reply| reply.status == 200)
    };
    while !written(&writer).await {
        assert!(begun.elapsed() < START_MAX, "no write is acknowledged");
        sleep(Duration::from_millis(20)).await;
    }
    begun.elapsed()
}

fn say(what: &str, server: &Server) {
    println!("{what}: {} MiB resident", resident_kib(server.process()) / 1_024);
}

#[tokio::main]
async fn main() {
    let mut args = env::args().skip(1);
    use_program(Path::new(&args.next().expect("the path of the rollcall binary")));
    let users = args.next().map_or(USERS, |n| n.parse().expect("a number"));
    // A start may also copy the database to give disk back. That is another matter, so it is turned off.
    let mut server = Server::launch().set("cluster.partitions", PARTITIONS).set("limits.compaction_s", 0).start();
    say("empty", &server);
    let begun = Instant::now();
    fill(&server, users).await;
    println!("{users} users restored in {:.0} s", begun.elapsed().as_secs_f64());
    say("after the restore", &server);
    let after_kill = first_write(&mut server).await;
    println!("after kill -9 the first write is acknowledged {:.2} s after the start", after_kill.as_secs_f64());
    say("then", &server);
    assert!(server.terminate().success());
    let after_stop = first_write(&mut server).await;
    println!("after a clean stop, {:.2} s after the start", after_stop.as_secs_f64());
    say("then", &server);
}
