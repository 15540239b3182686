//! Three chaos runs that take a minute or two each: nine kinds of faults on three nodes, ten power cuts of all nodes, and a reverted disk.
//!
//! Faults that the host cannot inject are printed as not run. `docs/fault-testing.md` describes longer runs.

use crate::harness::{ChaosPlan, FaultKind, run};
use rollcall_testkit::skip::not_run;
use rollcall_tests::invariants::Finding;
use std::{env, process, time::Duration};

/// The last three kinds need root and are not run without it. The others need only processes.
const KINDS: &str = "kill,kill-all,pause-lease,rolling-restart,wiped,slow-readers,cut-minority,full-disk,power-cut-all";

/// This guarantee cannot be checked if every process was restarted, since there are no earlier samples to compare with.
/// `tests/tests/end_to_end/invariants/under_faults.rs` tests it.
const RESOURCES: &str = "memory, file descriptors and actors are released";

/// These guarantees are checked only while a minority of the nodes is cut off or lost for long.
const ISOLATED: &str = "an isolated node rejects writes and reports stale";
const MAJORITY: &str = "a majority stays available during a fault";

/// Performs a run and prints its report. Every guarantee must hold, and each except those in `untried` must have been tested. Up to `beyond`
/// kinds of faults may be missing because the host cannot inject them.
async fn must_hold(plan: ChaosPlan, faults: usize, beyond: usize, untried: &[&str]) {
    let report = run(&plan).await;
    println!("{report}");
    for (kind, why) in &report.not_run {
        not_run(format_args!("the fault {kind}: {why}"));
    }
    let cannot = report.not_run.len();
    assert!(cannot <= beyond, "only what needs root may be missing\n{report}");
    if cannot == plan.kinds.len() {
        return;
    }
    assert_eq!(report.injected.len() + cannot, faults, "each was injected, or is said not to be\n{report}");
    if report.finding() != Finding::Holds {
        let kept = env::temp_dir().join(format!("rollcall-chaos-history-{}-{}.jsonl", process::id(), plan.seed));
        report.history.keep(&kept).expect("a file");
        panic!("kept as {}\n{report}", kept.display());
    }
    let never = report.summary.verdicts.iter().filter(|verdict| verdict.checked == 0).map(|verdict| verdict.guarantee);
    let never: Vec<&str> = never.filter(|guarantee| cannot == 0 && !untried.contains(guarantee)).collect();
    assert!(never.is_empty(), "never tried: {never:?}\n{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it with --ignored"]
async fn nine_kinds_of_faults_on_three_processes_break_no_guarantee() {
    let plan = ChaosPlan {
        kinds: FaultKind::list(KINDS).expect("kinds"),
        passes: Some(1),
        seed: 2_026,
        preload: 100,
        writers: 12,
        heartbeats: 4,
        pace: Duration::from_millis(150),
        ..ChaosPlan::default()
    };
    must_hold(plan, KINDS.split(',').count(), 3, &[RESOURCES]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it with --ignored"]
async fn ten_power_cuts_of_all_nodes_lose_nothing_acknowledged() {
    let plan = ChaosPlan {
        kinds: vec![FaultKind::PowerCutAll],
        passes: Some(10),
        seed: 10,
        writers: 12,
        heartbeats: 4,
        pace: Duration::from_millis(150),
        ..ChaosPlan::default()
    };
    // All nodes are down at the same time, so no node is cut off, and none can take over.
    must_hold(plan, 10, 1, &[ISOLATED, MAJORITY, RESOURCES]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it with --ignored"]
async fn a_node_with_a_reverted_disk_is_fenced_and_replaced() {
    let plan = ChaosPlan {
        kinds: vec![FaultKind::RevertedDisk],
        passes: Some(1),
        writers: 12,
        heartbeats: 4,
        pace: Duration::from_millis(150),
        ..ChaosPlan::default()
    };
    must_hold(plan, 1, 0, &[ISOLATED, MAJORITY, RESOURCES]).await;
}
