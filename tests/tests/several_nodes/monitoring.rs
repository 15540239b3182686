//! What monitoring sees of an outage and of a nearly full disk.

use rollcall_testkit::skip::not_run;
use rollcall_tests::{ProcessCluster, Server, eventually};
use serde_json::json;
use std::{fs, process::Command};

/// The value of a series in the metrics of a node.
async fn metric(node: &Server, series: &str) -> u64 {
    let metrics = node.service().get("/metrics").await.body;
    let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
    value.unwrap_or_else(|| panic!("{series} is not in:\n{metrics}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_count_a_partition_as_led_only_with_a_quorum() {
    let mut cluster = ProcessCluster::of(5).await;
    // The leader of partition 0 survives, and reaches a majority of the nodes but neither of its followers.
    let status = cluster.until_status(0, "partition 0 has a leader", |s| s.partitions()[0]["leader"].is_string()).await;
    let partition = &status.partitions()[0];
    for follower in partition["replicas"].as_array().unwrap().iter().filter(|name| **name != partition["leader"]) {
        cluster.kill9(cluster.place(follower.as_str().unwrap()));
    }
    eventually("the metrics of all survivors agree with the status", async || {
        let status = cluster.status(cluster.running()[0]).await?;
        let down = status.partitions().iter().filter(|partition| partition["leader"].is_null()).count() as u64;
        let (mut led, mut agree) = (0, status.partitions()[0]["leader"].is_null());
        for at in cluster.running() {
            led += metric(cluster.node(at), "rollcall_partitions_led").await;
            agree &= metric(cluster.node(at), "rollcall_partitions_leaderless").await == down;
        }
        (agree && led + down == status.partitions().len() as u64).then_some(())
    })
    .await;
}

/// A tmpfs of 64 MiB, mounted until dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn mount() -> Option<Self> {
        let point = tempfile::tempdir().ok()?;
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(point.path()).output();
        mounted.ok()?.status.success().then(|| Self(point))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        Command::new("umount").arg("--lazy").arg(self.0.path()).output().ok();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_disk_is_a_warning_until_space_is_freed() {
    let Some(disk) = SmallDisk::mount() else {
        return not_run("needs root to mount a tmpfs");
    };
    let server = Server::launch().start_on(&disk.0.path().join("data")).unwrap();
    let gauge = r#"rollcall_warnings{code="disk_nearly_full"}"#;
    assert_eq!((metric(&server, gauge).await, metric(&server, "rollcall_disk_size_bytes").await), (0, 64 << 20));
    let filler = disk.0.path().join("filler");
    let available = metric(&server, "rollcall_disk_available_bytes").await;
    fs::write(&filler, vec![1; usize::try_from(available).unwrap() - (5 << 20)]).unwrap();
    eventually("the gauge rises", async || (metric(&server, gauge).await == 1).then_some(())).await;
    let status = server.admin().get("/v1/cluster/status").await.must(200);
    let warning = &status["warnings"][0];
    assert_eq!((&warning["code"], &warning["nodes"]), (&json!("disk_nearly_full"), &json!(["n1"])), "{status}");
    assert_eq!(status["healthy"], true);
    fs::remove_file(filler).unwrap();
    eventually("the gauge falls", async || (metric(&server, gauge).await == 0).then_some(())).await;
}
