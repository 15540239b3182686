//! Three nodes that are all 150 ms apart keep their leaders under load, with default settings.

use futures::future::join_all;
use rollcall_tests::{FORMING_MAX, HttpCluster, Shape, StatusAnswer};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const DURATION: Duration = Duration::from_secs(600);
const WRITERS: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes ten minutes"]
async fn equally_distant_nodes_hold_no_election_and_none_is_slow() {
    let cluster = HttpCluster::plan(3).with(|settings| settings.cluster.partitions = 32).start().await;
    let status =
        async || StatusAnswer::until(&cluster.admin(0), FORMING_MAX, "all leaders", StatusAnswer::healthy).await;
    // A cluster counts as formed before its last transfer.
    sleep(Duration::from_secs(5)).await;
    let (terms, began) = (status().await.terms(), Instant::now());
    for (one, other) in [("n1", "n2"), ("n1", "n3"), ("n2", "n3")] {
        cluster.links.shape(one, other, Shape { delay: Duration::from_millis(75), ..Shape::default() });
    }
    let write = async |writer: usize| {
        let (service, mut latencies) = (cluster.client(writer % 3, "backend", "service"), Vec::new());
        while began.elapsed() < DURATION {
            let (sent, count) = (Instant::now(), latencies.len());
            let path = format!("/v1/users/user-{writer}-{}/status", count % 50);
            let _ = service.put(&path, json!({"status": "dnd", "text": count.to_string()})).await.must(200);
            latencies.push(sent.elapsed());
        }
        latencies
    };
    let check = async {
        while began.elapsed() < DURATION {
            sleep(Duration::from_secs(5)).await;
            let now = status().await;
            assert!(now.terms() == terms && !now.has_slow_node(), "after {:?}: {now:?}", began.elapsed());
            assert!(now.node("n1")["peer_rtt_ms"].as_u64() >= Some(150), "{now:?}");
        }
    };
    let mut latencies = tokio::join!(join_all((0..WRITERS).map(&write)), check).0.concat();
    latencies.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| latencies[latencies.len() * percent / 100]);
    println!("{} writes, p50 {p50:.0?}, p99 {p99:.0?}", latencies.len());
    cluster.stop().await;
}
