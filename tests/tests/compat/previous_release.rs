//! Clusters that mix this build with the binary of an earlier release. `tests/compat/README.md` says how to run these tests.

use super::{await_protocol, finalize};
use rollcall_tests::{FORMING_MAX, Launch, Load, LoadPlan, ProcessCluster, Roll, eventually};
use serde_json::json;
use std::{env, time::Duration};

#[derive(Clone, Copy)]
enum Binary {
    /// A release before protocol version 5.
    Old,
    /// The release with protocol version 5.
    Previous,
    /// This build, with `cluster.auto_finalize = false`.
    Held,
    /// This build.
    Current,
}

impl Binary {
    fn launch(self, launch: Launch) -> Launch {
        let named_by =
            |variable| env::var_os(variable).unwrap_or_else(|| panic!("set {variable} to the binary's path")).into();
        let mut launch = launch.unset("cluster.auto_finalize");
        launch.program = match self {
            Self::Old => Some(named_by("OLD_PROGRAM")),
            Self::Previous => Some(named_by("PREVIOUS_PROGRAM")),
            Self::Held | Self::Current => None,
        };
        if matches!(self, Self::Held) { launch.set("cluster.auto_finalize", false) } else { launch }
    }
}

async fn cluster_of(binary: Binary) -> ProcessCluster {
    let mut cluster = ProcessCluster::plan(3).set("limits.history_entries", 100_000).prepare().await;
    (0..3).for_each(|at| cluster.relaunch(at, |launch| binary.launch(launch)));
    cluster.restart_all();
    cluster.await_formed(FORMING_MAX).await;
    cluster
}

async fn load_on(cluster: &ProcessCluster) -> Load {
    Load::begin(Roll::of(cluster), LoadPlan { users: 30, pace: Duration::from_millis(50), ..LoadPlan::default() }).await
}

/// Restarts a node with `binary`. Groups change meanwhile, because protocol version 6 stores more about them.
async fn replace(cluster: &mut ProcessCluster, at: usize, binary: Binary, load: &Load) {
    cluster.terminate(at);
    cluster.relaunch(at, |launch| binary.launch(launch));
    if matches!(binary, Binary::Previous) {
        let printed = cluster.try_restart(at).expect_err("the data is migrated").printed;
        assert!(printed.contains("written by a newer version"), "{printed}");
        cluster.node(at).downgrade();
    }
    cluster.restart(at);
    cluster.await_formed(FORMING_MAX).await;
    for change in ["add", "remove"] {
        let changed = cluster.service(at).post("/v1/groups/acme/members", json!({change: load.users()})).await;
        assert!(changed.status < 300, "{changed:?}");
    }
    load.more(300).await;
    let warnings = cluster.admin(at).get("/v1/cluster/status").await.must(200)["warnings"].to_string();
    assert!(!warnings.contains("_differ"), "{warnings}");
}

async fn check(load: Load) {
    load.more(300).await;
    let result = load.settle().await;
    eprintln!("{}", result.summary());
    result.must_be_faultless();
}

#[tokio::test]
#[ignore = "needs the binary of a34e145a in PREVIOUS_PROGRAM"]
async fn an_upgrade_is_finalized_when_the_last_node_restarts() {
    let mut cluster = cluster_of(Binary::Previous).await;
    let load = load_on(&cluster).await;
    for at in 0..3 {
        replace(&mut cluster, at, Binary::Current, &load).await;
    }
    await_protocol(&cluster, 6, false).await;
    check(load).await;
}

#[tokio::test]
#[ignore = "needs the binary of a34e145a in PREVIOUS_PROGRAM"]
async fn a_held_upgrade_can_be_rolled_back_until_it_is_finalized() {
    let mut cluster = cluster_of(Binary::Previous).await;
    let load = load_on(&cluster).await;
    replace(&mut cluster, 0, Binary::Held, &load).await;
    let detail = finalize(&cluster.admin(0)).await.problem(409, "conflict");
    assert!(detail.contains("n2 runs an older") && detail.contains("n3 runs an older"), "{detail}");
    for (binary, nodes) in [(Binary::Held, 1..3), (Binary::Previous, 0..3), (Binary::Held, 0..3)] {
        for at in nodes {
            replace(&mut cluster, at, binary, &load).await;
        }
    }
    await_protocol(&cluster, 5, true).await;
    assert_eq!(finalize(&cluster.admin(1)).await.must(200), json!({"protocol": 6}));
    await_protocol(&cluster, 6, false).await;
    check(load).await;
    cluster.kill9(2);
    cluster.relaunch(2, |launch| Binary::Previous.launch(launch));
    let printed = cluster.try_restart(2).expect_err("the previous release cannot read the data").printed;
    assert!(printed.contains("written by a newer version"), "{printed}");
    cluster.relaunch(2, |launch| Binary::Held.launch(launch));
    cluster.restart(2);
    await_protocol(&cluster, 6, false).await;
}

#[tokio::test]
#[ignore = "needs the binary of 5433897 in OLD_PROGRAM"]
async fn an_old_release_does_not_mix_and_both_sides_say_what_to_do() {
    let mut cluster = cluster_of(Binary::Old).await;
    cluster.client(0, "alice", "user").set_status(json!({"status": "dnd", "text": "kept"})).await;
    for binary in [Binary::Current, Binary::Held] {
        let failure = cluster.try_join(|launch| binary.launch(launch)).expect_err("it cannot join");
        assert!(failure.printed.contains("stop all nodes"), "{}", failure.printed);
    }
    cluster.terminate(2);
    cluster.relaunch(2, |launch| Binary::Current.launch(launch));
    let failure = cluster.try_restart(2).expect_err("it cannot run beside old nodes");
    assert!(failure.printed.contains("stop all nodes"), "{}", failure.printed);
    // The failed attempt has not cost the node its data.
    cluster.node(2).downgrade();
    cluster.relaunch(2, |launch| Binary::Old.launch(launch));
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;

    // The operator stops all nodes, but forgets to upgrade one.
    (0..3).for_each(|at| cluster.kill9(at));
    for at in 0..2 {
        cluster.relaunch(at, |launch| Binary::Current.launch(launch));
        cluster.awake(at);
    }
    cluster.get_ready();
    cluster.awake(2);
    let is_advised = async || cluster.node(2).output().to_string().contains("upgrade it to Rollcall").then_some(());
    eventually("the old node says what to do", is_advised).await;
    cluster.relaunch(2, |launch| Binary::Current.launch(launch));
    cluster.restart(2);
    await_protocol(&cluster, 6, false).await;
    assert_eq!(
        cluster.client(2, "alice", "user").get("/v1/users/me/status").await.must(200)["setting"]["text"],
        "kept"
    );
    let failure = cluster.try_join(|launch| Binary::Old.launch(launch)).expect_err("it cannot join");
    assert!(failure.printed.contains("upgrade it to Rollcall"), "{}", failure.printed);
}
