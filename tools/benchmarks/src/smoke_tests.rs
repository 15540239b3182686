//! A few seconds of `just compare`, on Rollcall alone: the quick scenarios give all their figures. Redis and etcd are left out, since
//! they are installed where the table is made, and not where tests run.

use crate::comparison::{FriendGraph, Plan, ScalePlan, Scenario, compare};
use clap::{Parser as _, ValueEnum as _};
use rollcall_tests::program;
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    time::Duration,
};

#[tokio::test]
async fn the_comparison_measures_every_row() {
    let crowd = FriendGraph::read(FriendGraph::ring(12, 4).file.path());
    assert_eq!((crowd.people(), crowd.friends[0].len()), (12, 4));
    let plan = Plan {
        rounds: 1,
        time: Duration::from_secs(1),
        warm_up: Duration::from_millis(200),
        alone: true,
        delivery_nodes: vec![1],
        delivery_rates: vec![50],
        room_rates: vec![50],
        connections: vec![4],
        stored_users: 50,
        people: 30,
        changes_per_s: 50,
        settling: Duration::ZERO,
        ..Plan::of(crowd)
    };
    let scenarios = Scenario::value_variants().iter().copied();
    // These have figures only after many seconds, and other tests look at what they measure.
    let scenarios = scenarios.filter(|one| !one.is_large() && !matches!(one, Scenario::Idle | Scenario::Kills));
    let scenarios: Vec<Scenario> = scenarios.collect();
    let table = compare(&plan, &scenarios).await;
    let printed = table.to_string();
    println!("without Redis and etcd:\n{printed}");
    for row in &table.rows {
        let what = &row.figure.what;
        let value = row.value().expect("a value of Rollcall");
        if what.starts_with("failed connections") {
            assert!(value == 0.0, "{what}: {value}");
            continue;
        }
        if what.starts_with("missing deliveries") {
            // A busy machine conflates some changes.
            assert!((0.0..100.0).contains(&value), "{what}: {value}");
            continue;
        }
        // Twelve users may fit into memory that the node has already. They may also connect within one tick of the CPU clock.
        let may_be_nothing =
            ["elections", "disk reads", "memory", "CPU time per connection"].iter().any(|row| what.starts_with(row));
        assert!(value.is_finite() && (value > 0.0 || may_be_nothing), "{what}: {value}");
        assert!(printed.contains(what), "{printed}");
        assert_eq!(row.reference(), None, "{what}");
    }
    assert!(table.rows.len() > 20, "{printed}");
}

#[tokio::test]
async fn a_baseline_runs_its_own_binary_and_gets_its_own_rows() {
    let folder = tempfile::tempdir().expect("a directory");
    let (wrapper, mark) = (folder.path().join("rollcall"), folder.path().join("started"));
    let script = format!("#!/bin/sh\ntouch '{}'\nexec '{}' \"$@\"\n", mark.display(), program().display());
    fs::write(&wrapper, script).expect("a file");
    fs::set_permissions(&wrapper, Permissions::from_mode(0o700)).expect("a file");
    let plan = Plan {
        rounds: 1,
        time: Duration::from_secs(1),
        settling: Duration::ZERO,
        baseline: Some(wrapper),
        ..Plan::of(FriendGraph::ring(12, 4))
    };
    let table = compare(&plan, &[Scenario::Saturation]).await;
    let row = table.rows.iter().find(|row| row.figure.beside == "baseline").expect("a row of the baseline");
    assert!(row.value() > Some(0.0) && row.reference() > Some(0.0), "{table}");
    assert!(mark.exists());
}

/// Runs a large scenario with few users. Checks that every result is reached, whatever its target.
async fn scale(scenario: Scenario, options: &str) -> Vec<(String, f64)> {
    // With fewer partitions, a fourth node counts as balanced before it leads any.
    let scale = ScalePlan::parse_from(
        format!("scale --partitions 8 --connections 8 --deadline-seconds 60 {options}").split(' '),
    );
    let table = compare(
        &Plan {
            rounds: 1,
            scale,
            time: Duration::from_secs(1),
            settling: Duration::ZERO,
            ..Plan::of(FriendGraph::ring(3, 2))
        },
        &[scenario],
    )
    .await;
    let reached = table.scale.rows.iter().map(|row| Some((row.what.clone(), row.value?)));
    reached.collect::<Option<_>>().unwrap_or_else(|| panic!("a result is missing:\n{table}"))
}

fn assert_positive(results: &[(String, f64)], wanted: &[&str]) {
    for wanted in wanted {
        assert!(results.iter().any(|(what, value)| what.contains(wanted) && *value > 0.0), "{wanted}: {results:?}");
    }
}

#[tokio::test]
async fn the_scale_scenario_measures_writes_restarts_and_a_join() {
    let results = scale(Scenario::Scale, "--parts writes,restart,join --users 300 --contacts 4 --rate-seconds 1").await;
    let wanted = [
        "opening 300 sessions",
        "against the faster rate",
        "ready after its restart",
        "all nodes killed: writes resume",
        "adding a fourth node: longest wait",
        // Fails if the log message changes by which transfers are counted.
        "adding a fourth node: new terms from planned transfers",
    ];
    assert_positive(&results, &wanted);
}

#[tokio::test]
async fn the_scale_scenario_measures_disk_space_and_a_catch_up() {
    let sizes = "--partition-users 100 --away-seconds 1 --away-rates 50 --history-users 20 --history 10";
    let results = scale(Scenario::Scale, &format!("--parts contacts,catch-up,history {sizes}")).await;
    assert_positive(&results, &["contacts imported", "rollcall compact", "in sync after", "history entries: disk"]);
}

#[tokio::test]
async fn the_gateway_scenario_loses_only_the_users_of_a_dead_gateway() {
    let sizes = "--users 480 --online-percent 50 --steady-seconds 2 --gateway-changes-per-s 24";
    let results =
        scale(Scenario::Gateways, &format!("{sizes} --phases changes,gateway-death,node-death,quorum-loss")).await;
    assert_positive(
        &results,
        &[
            "have their snapshot",
            "deliveries",
            "latency p99",
            "10 s window",
            "sync of the probe",
            "have resumed",
            "all watches are stale",
        ],
    );
    for (what, count) in [
        ("opening: watches", 240.0 * 44.0),
        ("a gateway dies: offline exactly once", 20.0),
        ("a node dies: sessions lost", 0.0),
        ("a node dies: users shown offline", 0.0),
    ] {
        assert!(results.contains(&(what.to_owned(), count)), "{what}: {results:?}");
    }
}
