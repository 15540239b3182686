//! Finds out which protocol version a running process supports.
//!
//! The placement only knows what a member announced last, and the member may have restarted with another binary since.

use super::message::{MembershipRequest, MembershipResponse};
use crate::{limits::STARTUP_PROBE_MS, links::interface::PeerLink};
use rollcall_presence::OLDEST_PEER_PROTOCOL;
use std::time::Duration;
use tokio::time::timeout;

/// What an operator must do about a node that is older than the previous release.
pub(super) const UPGRADE_PATH: &str = "nodes before protocol version 5 cannot run together with this release. Either stop all nodes, \
    upgrade them and start them again, or first upgrade node by node to commit a34e145a; see docs/operations/upgrade.md";

/// The newest protocol version of the process at `address`, with 4 standing for all older ones too. `None` if it does not respond, or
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
    for _ in 0..2 {
        is_running().await?;
        if let Some(MembershipResponse::NewestProtocol(newest)) = request(MembershipRequest::NewestProtocol).await? {
            return Some(newest);
        }
        if request(MembershipRequest::Identify).await?.is_some() {
            return Some(OLDEST_PEER_PROTOCOL);
        }
    }
    is_running().await.map(|()| OLDEST_PEER_PROTOCOL - 1)
}
