//! A few seconds of `just compare`, on Rollcall alone: the quick scenarios give all their figures. Redis and etcd are left out, since
//! they are installed where the table is made, and not where tests run.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

#[path = "../examples/compare/comparison/mod.rs"]
mod measured;

use clap::ValueEnum as _;
use measured::{Crowd, Plan, Scenario, Sizes, compare};
use std::time::Duration;

#[tokio::test]
async fn the_comparison_measures_every_row() {
    let crowd = Crowd::read(Crowd::ring(12, 4).file.path());
    assert_eq!((crowd.people(), crowd.friends[0].len()), (12, 4));
    let plan = Plan {
        rounds: 1,
        time: Duration::from_secs(1),
        alone: true,
        connections: vec![4],
        people: 30,
        changes_per_s: 50,
        settling: Duration::ZERO,
        sizes: Sizes { rings: vec![(12, 4)], nodes: vec![1] },
        ..Plan::of(crowd)
    };
    let scenarios = Scenario::value_variants().iter().copied();
    // These have figures only after many seconds, and other tests look at what they measure.
    let scenarios = scenarios.filter(|one| !matches!(one, Scenario::Idle | Scenario::Kills | Scenario::Disk));
    let scenarios: Vec<Scenario> = scenarios.collect();
    let table = compare(&plan, &scenarios).await;
    let printed = table.to_string();
    println!("without Redis and etcd:\n{printed}");
    for row in &table.rows {
        let what = &row.figure.what;
        let value = row.value().expect("a value of Rollcall");
        // Nothing may have been skipped, and twelve people may fit into memory that the node has already.
        let may_be_nothing = what.starts_with("skipped") || what.starts_with("memory");
        assert!(value.is_finite() && (value > 0.0 || may_be_nothing), "{what}: {value}");
        assert!(printed.contains(what), "{printed}");
        let has_floor = row.figure.beside == "a bare loop" || row.figure.beside == "an empty route";
        assert_eq!(row.reference().is_some(), has_floor, "{what}");
    }
    assert!(table.rows.len() > 20, "{printed}");
    for size in ["12 users with 4 friends", "1 nodes"] {
        assert!(printed.contains(size), "growth is measured for {size}: {printed}");
    }
}
