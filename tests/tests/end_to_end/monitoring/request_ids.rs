//! A request that failed leads to the log of each node that had to do with it.

use futures::future::join_all;
use rollcall_tests::{Client, ProcessCluster, Socket, eventually};
use serde_json::{Value, json};

/// Writes by all `people` at once. Returns the ids of the requests that the server could not serve.
async fn refused_writes(people: &[Client]) -> Vec<String> {
    let body = json!({"status": "dnd"});
    let put = async |person: &Client| person.send("PUT", "/v1/users/me/status", &[], Some(&body)).await;
    let answers = join_all(people.iter().map(put)).await;
    let failed = answers.iter().filter(|answer| answer.status == 503);
    failed.filter_map(|answer| answer.header("x-request-id").map(str::to_owned)).collect()
}

/// Opens a WebSocket for each of `people` at once. Returns the same for them.
async fn refused_sockets(people: &[Client], address: &str) -> Vec<String> {
    let open = async |person: &Client| {
        let token = format!("Bearer {}", person.token);
        Socket::open(address, "device=web&watch=none", &[("authorization", &token)]).await
    };
    let opened = join_all(people.iter().map(open)).await;
    let id = |problem: &Value| problem["request_id"].as_str().map(str::to_owned);
    let failed = opened.into_iter().filter_map(Result::err).filter(|refused| refused.status == 503);
    failed.filter_map(|refused| id(&refused.problem)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_home_that_did_not_serve_a_request_has_its_id_in_the_log() {
    let cluster = ProcessCluster::plan(3).set("limits.writes_in_flight", 1).start().await;
    let mut people = Vec::new();
    while people.len() < 24 {
        people.push(cluster.person_at_home(0, "writer", 1).await);
    }
    let is_in_both = |ids: &[String]| {
        let (asked, home) = (cluster.node(0).output().err(), cluster.node(1).output().err());
        let has = |log: &str, id: &str| log.lines().any(|line| line.contains(id) && line.contains("failed"));
        ids.iter().any(|id| has(&asked, id) && has(&home, id)).then_some(())
    };
    let mut writes = Vec::new();
    eventually("a failed write is in both logs", async || {
        writes.extend(refused_writes(&people).await);
        is_in_both(&writes)
    })
    .await;
    let mut sockets = Vec::new();
    eventually("a failed opening is in both logs", async || {
        sockets.extend(refused_sockets(&people, &cluster.node(0).address).await);
        is_in_both(&sockets)
    })
    .await;
}
