//! Finds out which protocol version a running process supports, and whether this release can run beside it.
//!
//! The placement only knows what a member announced last, and the member may have restarted with another binary since.

use super::message::{JoinRejection, MembershipRequest, MembershipResponse};
use crate::{
    base::limits::{LEADER_REQUEST_TIMEOUT_MS, STARTUP_PROBE_MS},
    transport::interface::PeerLink,
};
use rollcall_presence::{JoiningNode, NodeName, OLDEST_PEER_PROTOCOL, PlacementRejection};
use std::time::Duration;
use tokio::time::timeout;

/// What an operator must do about a running cluster below [`OLDEST_PEER_PROTOCOL`].
pub(crate) const UPGRADE_PATH: &str = "this release cannot run together with 0.1.0 to 0.4.0, or with 0.5.0 before that upgrade is finalized. \
    Either run 0.5.0 on all nodes and `rollcall finalize` first, or stop all nodes, upgrade them and start them again; see \
    docs/operations/upgrade.md";

/// Whether this release can run beside a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compatibility {
    /// No protocol version prevents it.
    Compatible,
    /// It is an earlier release, and runs below [`OLDEST_PEER_PROTOCOL`].
    Outdated,
    /// It is the previous release, and its placement leader has not responded.
    Undecided,
}

/// Checks the process at `address`. `None` as for [`probe`].
pub(crate) async fn compatibility(
    link: &dyn PeerLink,
    address: &str,
    cluster_id: Option<&str>,
    partitions: u16,
) -> Option<Compatibility> {
    match probe(link, address, cluster_id).await? {
        ..OLDEST_PEER_PROTOCOL => return Some(Compatibility::Outdated),
        OLDEST_PEER_PROTOCOL => {}
        _ => return Some(Compatibility::Compatible),
    }
    // A node reveals the version in effect only when it rejects a node. No cluster admits this one, or dials its address.
    let newcomer = JoiningNode {
        name: NodeName::new("version-check").ok()?,
        raft_id: 0,
        generation: 0,
        http: "version-check.invalid:1".into(),
        peer: "version-check.invalid:1".into(),
        version: env!("CARGO_PKG_VERSION").into(),
        protocol_version: u16::MAX,
    };
    let request = MembershipRequest::Join { cluster_id: None, partitions, newcomer }.sealed();
    let response = timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), link.join(address, request)).await;
    Some(match response.ok().and_then(|response| MembershipResponse::opened(&response.ok()?)) {
        Some(MembershipResponse::Rejected(JoinRejection::Placement(PlacementRejection::IncompatibleProtocol {
            ours: ..OLDEST_PEER_PROTOCOL,
            ..
        }))) => Compatibility::Outdated,
        // A real join gets any other rejection too, and reports it.
        Some(MembershipResponse::Rejected(_)) => Compatibility::Compatible,
        _ => Compatibility::Undecided,
    })
}

/// The newest protocol version of the process at `address`, with an unsupported one standing in for those of 0.1.0. `None` if it does not respond, or
/// belongs to a cluster other than `cluster_id`.
pub(super) async fn probe(link: &dyn PeerLink, address: &str, cluster_id: Option<&str>) -> Option<u16> {
    // The outer `None` is a timeout, and the inner one a request that failed or was ignored.
    let request = async |request: MembershipRequest| {
        let response =
            timeout(Duration::from_millis(2 * STARTUP_PROBE_MS), link.join(address, request.sealed())).await.ok()?;
        Some(response.ok().and_then(|response| MembershipResponse::opened(&response)))
    };
    let is_running = async || {
        let response =
            request(MembershipRequest::CheckCluster { cluster_id: cluster_id.unwrap_or_default().into() }).await??;
        (cluster_id.is_none() || matches!(response, MembershipResponse::Accepted(_))).then_some(())
    };
    // Old releases reveal themselves only by the requests that they ignore. A restart or a failed connection must not look like that.
    for _ in 0..3 {
        is_running().await?;
        if let Some(MembershipResponse::NewestProtocol(newest)) = request(MembershipRequest::NewestProtocol).await? {
            return Some(newest);
        }
    }
    is_running().await.map(|()| OLDEST_PEER_PROTOCOL - 1)
}
