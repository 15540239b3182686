//! Joins a node that has no cluster yet.
//!
//! Such a node runs its links, but no groups. A node that is rejected has changed nothing anywhere, and its error says what to do. A node
//! that is admitted twice, because the first response was lost, is one member. If all nodes start with the same settings, there is no
//! cluster to join, and one of them [bootstraps](super::bootstrap) the cluster.

use super::{
    admission::Join,
    bootstrap::{find_waiting_nodes, should_bootstrap, waiting_reason},
    call::call_address,
    identify::{Identity, WaitingNode, identify},
    join_reply::{JoinAccepted, JoinRejection},
};
use crate::{
    base::limits::{JOIN_BACKOFF_MS, JOIN_LOG_INTERVAL_MS},
    storage::start_error::StartError,
    transport::interface::{JoinFailure, PeerLink},
};
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::{JoiningNode, PlacementRejection};
use std::{collections::BTreeMap, convert::Infallible, time::Duration};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// The request of a node that wants to join.
pub(crate) struct JoinParams<'a> {
    /// The addresses to try, in order.
    pub(crate) addresses: &'a [String],
    /// The cluster that it belongs to, if it was admitted before.
    pub(crate) cluster_id: Option<String>,
    /// The name of the cluster in its settings.
    pub(crate) cluster_name: Option<&'a str>,
    /// The number of partitions in its settings.
    pub(crate) partitions: u16,
    pub(crate) newcomer: &'a JoiningNode,
}

impl JoinParams<'_> {
    fn request(&self) -> Join {
        Join {
            node: self.newcomer.clone(),
            cluster_id: self.cluster_id.clone(),
            cluster_name: self.cluster_name.map(Into::into),
            partitions: self.partitions,
            is_restart: false,
        }
    }
}

/// How a node got a cluster.
pub(crate) enum JoinOutcome {
    Admitted(JoinAccepted),
    /// There is none yet, and it must bootstrap it.
    Bootstrap,
}

/// The last result from each address.
#[derive(Default)]
struct JoinResults(Mutex<BTreeMap<String, String>>);

impl JoinResults {
    fn record(&self, address: &str, reason: String) {
        self.0.lock().insert(address.to_owned(), reason);
    }

    fn text(&self) -> String {
        self.0.lock().iter().map(|(address, reason)| format!("{address}: {reason}")).collect::<Vec<_>>().join("; ")
    }

    /// Logs why this node is not admitted yet, whenever the reason changes.
    async fn log_changes(&self) -> Infallible {
        let mut logged = String::new();
        loop {
            sleep(Duration::from_millis(JOIN_LOG_INTERVAL_MS)).await;
            let text = self.text();
            if text != logged {
                tracing::warn!("this node has not joined a cluster yet, retrying: {text}");
                logged = text;
            }
        }
    }
}

/// Retries until the node is admitted, is rejected or must bootstrap the cluster, or `max_wait` elapses.
///
/// # Errors
/// [`StartError`], which says what to do.
pub(crate) async fn join(
    link: &dyn PeerLink,
    params: &JoinParams<'_>,
    max_wait: Duration,
) -> Result<JoinOutcome, StartError> {
    let results = JoinResults::default();
    tokio::select! {
        biased;
        joined = join_with_retry(link, params, max_wait, &results) => joined,
        never = results.log_changes() => match never {},
    }
}

async fn join_with_retry(
    link: &dyn PeerLink,
    params: &JoinParams<'_>,
    max_wait: Duration,
    results: &JoinResults,
) -> Result<JoinOutcome, StartError> {
    let request = params.request();
    let mut deadline = Instant::now() + max_wait;
    // Nodes that bootstrap the cluster together have to wait at the same time, and may be started minutes apart.
    let is_awaited =
        params.cluster_id.is_none() && params.addresses.len() > 1 && params.addresses.contains(&params.newcomer.peer);
    params.addresses.iter().for_each(|address| results.record(address, "no response yet".into()));
    let mut pause_ms = JOIN_BACKOFF_MS.0;
    loop {
        for address in params.addresses {
            let Ok(response) = timeout_at(deadline, call_address(link, address, &request)).await else {
                results.record(address, "timed out".into());
                continue;
            };
            let reason = match response {
                Ok(Ok(Ok(accepted))) => return Ok(JoinOutcome::Admitted(accepted)),
                Ok(Ok(Err(rejection))) => return Err(start_error(params, address, rejection)),
                Ok(Err(_)) => "that node cannot reach its placement leader".to_owned(),
                Err(JoinFailure::WrongKey { address }) => return Err(StartError::WrongKey { address }),
                Err(JoinFailure::Unreachable { reason, .. }) => reason,
                Err(failure @ JoinFailure::EarlierRelease { .. }) => failure.to_string(),
            };
            results.record(address, reason);
        }
        if timeout_at(deadline, should_bootstrap_now(link, params, results)).await == Ok(true) {
            return Ok(JoinOutcome::Bootstrap);
        }
        let next = Instant::now() + Duration::from_millis(pause_ms);
        if next >= deadline && is_awaited {
            deadline = next + max_wait;
        } else if next >= deadline {
            return Err(StartError::JoinTimedOut { max_wait, results: results.text() });
        }
        sleep_until(next).await;
        pause_ms = (pause_ms * 2).min(JOIN_BACKOFF_MS.1);
    }
}

/// Whether no listed node has a cluster, and this one must bootstrap it.
async fn should_bootstrap_now(link: &dyn PeerLink, params: &JoinParams<'_>, results: &JoinResults) -> bool {
    // A node that was admitted before has a cluster, although it does not know the members yet.
    if params.cluster_id.is_some() {
        return false;
    }
    let me = WaitingNode { raft_id: params.newcomer.raft_id, join: params.addresses.to_vec() };
    let waiting = find_waiting_nodes(link, &me).await;
    for (address, other) in params.addresses.iter().zip(&waiting) {
        if let Some(other) = other {
            results.record(address, waiting_reason(&me, other));
        }
    }
    should_bootstrap(&me, &params.newcomer.peer, &waiting)
}

/// Checks in parallel whether the configured addresses belong to this node's cluster, for up to `max_wait`. A response from another cluster
/// aborts startup. Missing responses do not matter, since the whole cluster may be starting.
///
/// # Errors
/// `WrongCluster` and `WrongKey`; nothing was changed anywhere.
pub(crate) async fn verify_cluster(
    link: &dyn PeerLink,
    params: &JoinParams<'_>,
    max_wait: Duration,
) -> Result<(), StartError> {
    let mut responses: FuturesUnordered<_> = params
        .addresses
        .iter()
        .map(|address| identify(link, address, params.newcomer.raft_id).map(move |response| (address, response)))
        .collect();
    let check = async {
        while let Some((address, response)) = responses.next().await {
            match response {
                Err(JoinFailure::WrongKey { address }) => return Err(StartError::WrongKey { address }),
                // It is of the same cluster. Everything else is settled once the groups run.
                Ok(Identity::Running { process, .. }) if params.cluster_id.as_ref() == Some(&process.cluster_id) => {
                    return Ok(());
                }
                Ok(Identity::Running { process, .. }) => {
                    return Err(start_error(params, address, JoinRejection::WrongCluster { ours: process.cluster_id }));
                }
                Ok(Identity::Waiting(_))
                | Err(JoinFailure::Unreachable { .. } | JoinFailure::EarlierRelease { .. }) => {}
            }
        }
        Ok(())
    };
    timeout(max_wait, check).await.unwrap_or(Ok(()))
}

fn start_error(params: &JoinParams<'_>, address: &str, rejection: JoinRejection) -> StartError {
    let address = address.to_owned();
    match rejection {
        JoinRejection::WrongCluster { ours } => {
            StartError::WrongCluster { address, theirs: ours, ours: params.cluster_id.clone().unwrap_or_default() }
        }
        JoinRejection::ClusterName { ours } => {
            StartError::ClusterName { address, theirs: ours, ours: params.cluster_name.map(Into::into) }
        }
        JoinRejection::Partitions { ours } => StartError::Partitions { stored: ours, configured: params.partitions },
        JoinRejection::Placement(PlacementRejection::NameInUse { name }) => StartError::NameInUse { address, name },
        JoinRejection::Placement(reason @ PlacementRejection::IncompatibleProtocol { .. }) => {
            StartError::Incompatible { address, reason: format!("{reason}; use the version that the other nodes run") }
        }
        JoinRejection::Removed => {
            StartError::Rejected { address, reason: "this node was removed from the cluster".into() }
        }
        JoinRejection::Placement(reason) => StartError::Rejected { address, reason: reason.to_string() },
        JoinRejection::Unadvertised { name, peer } => StartError::Unadvertised { address, name, peer },
    }
}
