//! Shares the pauses of grace periods between nodes. A node contacts its peers only while it is overloaded, or after a mass drop or
//! an absence.

use crate::{
    base::limits::{GRACE_PAUSE_PERIODS, OUTAGE_MIN_MS, TICK_MS},
    edge::node::Node,
    wire::{
        grace::{PastPause, PauseReport},
        peer::PeerRequest,
    },
};
use futures::StreamExt;
use rollcall_api::warnings::WarningCode;
use rollcall_cluster::aligned_sleep;
use rollcall_presence::{NodeInstance, message_codec};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const OVERLOADED: &str =
    "resumed connections were rejected or delayed, so grace periods are paused; add nodes if this recurs";

/// Exchanges what two nodes know of the pauses.
#[derive(Debug, Clone, Copy)]
pub struct ExchangePauses {
    /// Whether the sender is overloaded, which pauses grace periods.
    pub is_overloaded: bool,
    /// Whether to return the recent pauses too, for a node that has started.
    pub with_past: bool,
}
message_codec!(ExchangePauses { is_overloaded, with_past });

impl PeerRequest for ExchangePauses {
    /// The present pauses, and the past ones, oldest first.
    type Reply = (PauseReport, Vec<PastPause>);
    type Server = Node;

    async fn serve(self, node: &Node, from: &NodeInstance) -> Option<Self::Reply> {
        let now = node.clock.monotonic_ms();
        let past = if self.with_past { node.grace.past_pauses(now) } else { Vec::new() };
        Some((node.grace.exchange(from, self.is_overloaded, now), past))
    }
}

/// Never returns.
pub(super) async fn run(node: Arc<Node>) {
    futures::join!(share(&node), inherit(&node), super::storm_progress::run(&node));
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
        let is_ready = is_back && node.admission.admit_request().is_ok() && !is_checking_replicas(node);
        ready_at = is_ready.then(|| ready_at.unwrap_or(now));
        if must_pause || is_back {
            let replies = request_all(node, ExchangePauses { is_overloaded: must_pause, with_past: false }).await;
            let reports = Vec::from_iter(replies.map(|(report, _)| report));
            // A majority that was absent leaves none that could have served clients.
            let is_majority = 2 * (reports.len() + 1) > peers.placement().members.len();
            let is_outage = ready_at.is_some_and(|at| is_majority || now >= at + OUTAGE_MIN_MS);
            if is_back && (is_outage || reports.iter().any(|report| report.is_settled)) {
                node.grace.settle(reports, node.clock.monotonic_ms());
            }
        }
    }
}

/// Whether a replica has yet to check its stored rows after the start. Clients of its partition may be unable to resume until then.
fn is_checking_replicas(node: &Node) -> bool {
    node.homes.partitions().iter().any(|home| home.group().status().is_some_and(|status| status.applied.is_none()))
}

/// Gets the pauses from before this node's start, from the peer that remembers the most.
async fn inherit(node: &Node) {
    let peers = node.homes.peers();
    while !node.grace.exchange(peers.this(), false, node.clock.monotonic_ms()).is_settled {
        aligned_sleep(Duration::from_millis(TICK_MS)).await;
    }
    let replies = request_all(node, ExchangePauses { is_overloaded: false, with_past: true }).await;
    let lists = replies.map(|(_, past)| past);
    let oldest = |pauses: &Vec<PastPause>| pauses.first().map(|pause| pause.began_ago_ms);
    node.grace.inherit(&lists.max_by_key(oldest).unwrap_or_default(), node.clock.monotonic_ms());
}

/// The responses of the other members, by their names.
async fn request_all(
    node: &Node,
    request: ExchangePauses,
) -> impl Iterator<Item = (PauseReport, Vec<PastPause>)> + use<> {
    let peers = node.homes.peers();
    let placement = peers.placement();
    let others = placement.members.keys().filter(|name| **name != peers.this().node);
    let replies = peers.request_reports(others.map(|name| (name.clone(), request)));
    replies.collect::<BTreeMap<_, _>>().await.into_values()
}
