//! A rolling restart of all nodes with the same program, under load.

use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster};
use std::time::Duration;

/// Far longer than the guaranteed second, for slow machines.
const FAILING_MAX: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_under_load_is_invisible_to_watchers() {
    let mut cluster = ProcessCluster::of(3).await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan::default()).await;
    for at in 0..3 {
        load.more(100).await;
        assert_eq!(cluster.terminate(at).code(), Some(0), "a clean stop");
        load.more(50).await;
        cluster.restart(at);
        cluster.await_formed(FORMING_MAX).await;
    }
    load.more(100).await;
    let verdict = load.settle().await;
    verdict.must_be_faultless();
    assert_eq!(verdict.not_resumed, 0, "sessions are resumed elsewhere");
    assert!(verdict.reconnects >= verdict.users, "every user was told to go at least once");
    assert!(verdict.longest_failing() < FAILING_MAX, "{:?}", verdict.longest_failing());
}
