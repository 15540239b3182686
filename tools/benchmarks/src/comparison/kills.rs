//! One of three nodes is killed again and again, while users write: how long those wait whose home it was.

use super::{
    Plan,
    table::{Metric, Table},
};
use rollcall_tests::killed_nodes;
use std::time::Duration;

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let what = |part: &str| format!("{part} write failover time after `kill -9`, {} kills", plan.kills);
    let half = Metric { what: what("p50"), unit: "s", beside: "" };
    let worst = Metric { what: what("maximum"), unit: "s", beside: "" };
    let (waits, verdict) = killed_nodes(plan.kills).await;
    verdict.must_be_faultless();
    let mut all: Vec<f64> = waits.iter().flatten().map(Duration::as_secs_f64).collect();
    all.sort_by(f64::total_cmp);
    let best = Metric { what: what("minimum"), unit: "s", beside: "" };
    table.ours(&best, all.first().copied().unwrap_or_default());
    table.ours(&half, all.get(all.len() / 2).copied().unwrap_or_default());
    table.ours(&worst, all.last().copied().unwrap_or_default());
}
