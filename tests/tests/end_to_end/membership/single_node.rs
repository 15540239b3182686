//! A cluster of one node, with the same load and the same checks as larger ones. A kill costs it only time.

use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_killed_under_load_loses_no_write_or_session() {
    let mut cluster = ProcessCluster::of(1).await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan { users: 12, ..LoadPlan::default() }).await;
    for _ in 0..2 {
        load.more(100).await;
        cluster.kill9(0);
        cluster.restart(0);
        cluster.await_formed(FORMING_MAX).await;
    }
    load.more(100).await;
    let verdict = load.settle().await;
    verdict.must_be_faultless();
    assert_eq!(verdict.not_resumed, 0);
    assert!(verdict.reconnects >= 2 * verdict.users, "each of the kills was felt by every user");
}
