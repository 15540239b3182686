//! Warns about slow nodes. Every node writes the same text, so the cluster status has one warning for each, even if that node does
//! not report in time.

use crate::edge::node::Node;
use rollcall_api::warnings::WarningCode;
use rollcall_cluster::{SlowCause, Slowness, aligned_sleep};
use rollcall_presence::NodeName;
use std::{sync::Arc, time::Duration};

/// How often a node updates these warnings: as often as it reconsiders its leaderships.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the warnings current, until the task is aborted.
pub(crate) async fn monitor(node: Arc<Node>) {
    loop {
        aligned_sleep(CHECK_INTERVAL).await;
        let mut raised = Vec::new();
        for (name, health) in node.homes.peers().links().health().nodes {
            let Some((code, detail)) = health.slowness.map(|slowness| describe(&name, slowness)) else { continue };
            node.warnings.raise_about(code, name.as_str(), detail, vec![name.clone()]);
            raised.push((code, name));
        }
        for code in [WarningCode::SlowNode, WarningCode::NodeRecovering] {
            node.warnings
                .retain(code, |subject| raised.iter().any(|(of, name)| *of == code && name.as_str() == subject));
        }
    }
}

fn describe(name: &NodeName, slowness: Slowness) -> (WarningCode, String) {
    match slowness {
        Slowness::Slow(cause, latency) => {
            let (what, check) = match cause {
                SlowCause::Responses => {
                    ("responds slowly to its peers", "network latency, and for CPU throttling or stalls")
                }
                SlowCause::Disk => ("has slow disk syncs", "disk with `iostat -x 5`"),
            };
            let ms = latency.as_millis();
            (
                WarningCode::SlowNode,
                format!("{name} {what} (p90 {ms} ms) and hands over its leaderships: check its {check}"),
            )
        }
        Slowness::Recovering(hold) => (
            WarningCode::NodeRecovering,
            format!("{name} was slow or far behind, and leads again once it has been well for {} s", hold.as_secs()),
        ),
    }
}
