//! A replica that its leader cannot reach falls behind while its node is up. The cluster stays healthy, and says so in a warning.

use rollcall_tests::{Cut, FORMING_MAX, HttpCluster, Piped, StatusAnswer, eventually};
use serde_json::{Value, json};

/// The exit code of `rollcall status --wait` at the node `at`.
async fn wait(cluster: &HttpCluster, at: usize, time: &'static str) -> Option<i32> {
    let (url, token) = (format!("http://{}", cluster.endpoints.address(at)), cluster.endpoints.token("ops", "admin"));
    let run = move || {
        let directory = tempfile::tempdir().expect("a directory");
        Piped::start(directory.path(), &["status", "--url", &url, "--token", &token, "--wait", time], &[]).end().code()
    };
    tokio::task::spawn_blocking(run).await.expect("the command ends")
}

fn lag_warnings(status: &StatusAnswer) -> Vec<&Value> {
    let warnings = status.0["warnings"].as_array().into_iter().flatten();
    warnings.filter(|warning| warning["code"] == "replica_lagging").collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_replica_is_a_warning_that_status_waits_for() {
    let cluster = HttpCluster::plan(3).start().await;
    // Both keep their link to the placement leader, so neither is declared dead.
    let via = cluster.placement_leader(0).expect("a placement leader");
    let (home, behind, names) = ((via + 1) % 3, (via + 2) % 3, cluster.names());
    let mut number = 0;
    while cluster.home_of(via, &format!("user{number}")).await != home {
        number += 1;
    }
    cluster.links.cut(&names[home], &names[behind], Cut::Broken);
    cluster.client(home, &format!("user{number}"), "user").set_status(json!({"status": "dnd"})).await;
    assert_eq!(wait(&cluster, via, "1s").await, Some(3), "even before the warning is raised");

    let admin = cluster.admin(via);
    let status = StatusAnswer::until(&admin, FORMING_MAX, "a warning", |status| {
        status.healthy() && lag_warnings(status).iter().any(|warning| warning["nodes"] == json!([names[behind]]))
    })
    .await;
    let mut about = lag_warnings(&status);
    about.retain(|warning| warning["nodes"] == json!([names[behind]]));
    let [warning] = about[..] else { panic!("one warning for each node: {about:?}") };
    assert!(warning["detail"].as_str().is_some_and(|detail| detail.contains("log entries to go")), "{warning}");
    eventually("the leader's metrics show the lag", async || {
        let metrics = cluster.admin(home).get("/metrics").await.body;
        let series = format!("rollcall_replica_lag_seconds{{node=\"{}\"}} ", names[behind]);
        let seconds: f64 = metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())?;
        (seconds > 5.0 && metrics.contains("rollcall_warnings{code=\"replica_lagging\"} 1")).then_some(())
    })
    .await;

    cluster.links.heal();
    assert_eq!(wait(&cluster, via, "25s").await, Some(0));
    StatusAnswer::until(&admin, FORMING_MAX, "no warning", |status| lag_warnings(status).is_empty()).await;
    cluster.stop().await;
}
