//! Faults under a recorded load, checked by every guarantee.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a test fails by panicking, and prints its table")]

use rollcall_tests::{
    Cut, Endpoints, FORMING_MAX, HttpCluster, ProcessCluster, eventually,
    history::{
        CUT_OFF, Guarantees, History, KILL, Observed, ObservedPlan, Op, Phase, Recorder, RequestOutcome,
        sample_process, sample_roles,
    },
    invariants::{Finding, Summary, check, resources_released},
};

/// The grace of connections: long enough to resume on a slow machine, short enough to wait for.
const GRACE_MS: u64 = 5_000;
/// The TTL of HTTP sessions. The test can end only after the silent users are shown offline.
const TTL_MS: u64 = 3_000;
/// How long a debug build on a busy machine may take for what is guaranteed within 5 s.
const SLOW_US: u64 = 20_000_000;
/// How long other nodes may take to replace a dead node on such a machine. The node stays dead for longer.
const STAND_IN_US: u64 = 10_000_000;
/// How many writes are acknowledged before a fault, and again after it.
const LOAD: usize = 200;
/// How many requests to a cut-off node must stay unanswered. Each takes 2 s, and many run at the same time.
const UNANSWERED: usize = 10;
/// How often resources are sampled before the fault. Each writer moves its connection from node to node, so the descriptors of a node vary.
const SAMPLES_BEFORE: usize = 5;
/// How often they are sampled afterwards at most. Unlike a crowd of writers, a leak is in every sample.
const SAMPLES_AFTER_MAX: usize = 20;
/// How many writes lie between two samples: one of each writer.
const SAMPLE_EVERY: usize = 20;

fn guarantees(fault: &str) -> Guarantees {
    Guarantees {
        ttl_us: TTL_MS * 1_000,
        grace_us: GRACE_MS * 1_000,
        failover_us: STAND_IN_US,
        delivery_us: SLOW_US,
        heal_us: SLOW_US,
        load_min: LOAD,
        required_faults: vec![fault.into()],
        ..Guarantees::default()
    }
}

/// Prints the table. If a guarantee is broken, saves the history and fails.
fn must_hold(history: &History) -> Summary {
    let summary = check(history);
    println!("{summary}");
    if summary.finding() != Finding::Holds {
        let (_, kept) = tempfile::Builder::new()
            .prefix("rollcall-checked-")
            .suffix(".jsonl")
            .tempfile()
            .and_then(|file| file.keep().map_err(|e| e.error))
            .expect("a file");
        history.keep(&kept).expect("a file");
        panic!("kept as {}\n{summary}", kept.display());
    }
    summary
}

/// Checks that these guarantees were tested at all.
fn must_have_tried(summary: &Summary, guarantees: &[&str]) {
    for guarantee in guarantees {
        let verdict = summary.verdict(guarantee).expect("a guarantee of the table");
        assert!(verdict.checked > 0, "never tried: {guarantee}\n{summary}");
    }
}

/// Records what every running node reports, and the resources that it uses.
async fn sample(recorder: &Recorder, cluster: &ProcessCluster, phase: Phase) {
    for at in cluster.running() {
        let status = cluster.status(at).await;
        if let Some(status) = &status {
            sample_roles(recorder, cluster.name(at), status);
        }
        sample_process(recorder, phase, cluster.name(at), cluster.node(at).process(), status.as_ref());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_node_under_a_recorded_load_breaks_no_guarantee() {
    let plan = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).set("presence.session_ttl_ms", TTL_MS);
    let mut cluster = plan.start().await;
    let addresses: Vec<(String, String)> =
        (0..cluster.len()).map(|at| (cluster.name(at).to_owned(), cluster.node(at).address.clone())).collect();
    let recorder = Recorder::new(guarantees(KILL), &addresses);
    let observed = Observed::begin(&recorder, &Endpoints::of(&cluster), &ObservedPlan::default()).await;
    observed.more(LOAD).await;
    for _ in 0..SAMPLES_BEFORE {
        sample(&recorder, &cluster, Phase::Before).await;
        observed.more(SAMPLE_EVERY).await;
    }
    cluster.kill9(2);
    let fault = recorder.fault_begins(KILL, &["n3"]);
    let stood_in = recorder.now() + STAND_IN_US;
    observed.more(LOAD).await;
    sample(&recorder, &cluster, Phase::During).await;
    eventually("others had their time to stand in", async || (recorder.now() > stood_in).then_some(())).await;
    recorder.fault_ends(fault);
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;
    observed.more(LOAD).await;
    for _ in 0..SAMPLES_AFTER_MAX {
        sample(&recorder, &cluster, Phase::After).await;
        if recorder.look(resources_released).holds() {
            break;
        }
        observed.more(SAMPLE_EVERY).await;
    }
    observed.falls_silent();
    observed.all_are_shown_offline().await;
    let summary = must_hold(&observed.settle().await);
    // These need a cut, or a longer time without faults. Chaos runs test them.
    let untried = [
        "no gap follows a snapshot",
        "revoked visibility stays revoked",
        "an isolated node rejects writes and reports stale",
    ];
    let tried = summary.verdicts.iter().map(|v| v.guarantee).filter(|guarantee| !untried.contains(guarantee));
    must_have_tried(&summary, &tried.collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_cut_off_under_a_recorded_load_breaks_no_guarantee() {
    let plan = HttpCluster::plan(3).with(|settings| {
        settings.presence.grace_ms = GRACE_MS;
        settings.presence.session_ttl_ms = TTL_MS;
        settings.presence.heartbeat_ms = TTL_MS / 3;
    });
    let cluster = plan.start().await;
    let names = cluster.names();
    let addresses: Vec<(String, String)> =
        names.iter().enumerate().map(|(at, name)| (name.clone(), cluster.endpoints.address(at))).collect();
    let recorder = Recorder::new(guarantees(CUT_OFF), &addresses);
    let observed = Observed::begin(&recorder, &cluster.endpoints, &ObservedPlan::default()).await;
    observed.more(LOAD).await;
    cluster.cut_off(2, Cut::Silent);
    let fault = recorder.fault_begins(CUT_OFF, &["n3"]);
    let cut = recorder.now();
    eventually("the cut-off node is asked in vain", async || {
        let unanswered = |op: &&Op| op.node == "n3" && op.start > cut && op.outcome == RequestOutcome::Unknown;
        (recorder.look(|history| history.ops.iter().filter(unanswered).count()) >= UNANSWERED).then_some(())
    })
    .await;
    recorder.fault_ends(fault);
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    observed.more(LOAD).await;
    let summary = must_hold(&observed.settle().await);
    must_have_tried(&summary, &["an isolated node rejects writes and reports stale", "each user is linearizable"]);
    cluster.stop().await;
}
