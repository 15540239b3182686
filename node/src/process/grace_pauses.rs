//! Shares the pauses of grace periods between nodes. A node contacts its peers only while it is overloaded, or after a mass drop or
//! an absence.

use crate::{
    base::limits::{GRACE_PAUSE_PERIODS, OUTAGE_MIN_MS, TICK_MS},
    edge::node::Node,
    wire::{
        grace::PauseReport,
        peer::{PeerReply, PeerRequest},
    },
};
use futures::StreamExt;
use rollcall_api::warnings::WarningCode;
use rollcall_cluster::aligned_sleep;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const OVERLOADED: &str =
    "resumed connections were rejected or delayed, so grace periods are paused; add nodes if this recurs";

/// Never returns.
pub(super) async fn run(node: Arc<Node>) {
    futures::join!(share(&node), super::storm_progress::run(&node));
}

async fn share(node: &Node) {
    let (peers, mut ready_at, mut warns_until) = (node.homes.peers(), None, 0);
    loop {
        aligned_sleep(Duration::from_millis(TICK_MS)).await;
        let (now, is_overloaded) = (node.clock.monotonic_ms(), node.gate.is_overloaded());
        if is_overloaded {
            warns_until = now + GRACE_PAUSE_PERIODS * node.presence.grace_ms;
            node.warnings.raise(WarningCode::Overloaded, "", OVERLOADED);
        } else if now >= warns_until {
            node.warnings.clear(WarningCode::Overloaded, "");
        }
        let sockets = (node.limits.connections as usize).saturating_sub(node.registry.free_sockets());
        let nodes = peers.placement().members.len();
        // A mass drop shares the message and the limit of overload.
        let must_pause = node.lost.mass_drops.lock().tick(sockets, nodes, node.presence.grace_ms, now) || is_overloaded;
        let is_settled = node.grace.exchange(peers.this(), must_pause, now).is_settled;
        let is_back = !is_settled && *peers.links().reaches_majority().borrow();
        ready_at = (is_back && node.admission.admit_request().is_ok()).then(|| ready_at.unwrap_or(now));
        if must_pause || is_back {
            let reports = request_reports(node, must_pause).await;
            // A majority that was absent leaves none that could have served clients.
            let is_majority = 2 * (reports.len() + 1) > peers.placement().members.len();
            let is_outage = ready_at.is_some_and(|at| is_majority || now >= at + OUTAGE_MIN_MS);
            if is_back && (is_outage || reports.iter().any(|report| report.is_settled)) {
                node.grace.settle(reports, node.clock.monotonic_ms());
            }
        }
    }
}

async fn request_reports(node: &Node, is_overloaded: bool) -> Vec<PauseReport> {
    let peers = node.homes.peers();
    let (placement, request) = (peers.placement(), &PeerRequest::Pauses { is_overloaded });
    let others = placement.members.keys().filter(|name| **name != peers.this().node);
    let replies = peers.request_reports(others.map(|name| (name.clone(), request.clone())));
    let replies: BTreeMap<_, _> = replies.collect().await;
    replies
        .into_values()
        .filter_map(|reply| if let PeerReply::Pauses(report) = reply { Some(report) } else { None })
        .collect()
}
