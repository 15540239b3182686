//! The join of a node that has no cluster yet.
//!
//! Such a node runs its links, but no groups. A node that is rejected has changed nothing anywhere, and its error says what to do. A node
//! that is admitted twice, because the first response was lost, is one member. If all nodes start with the same settings, there is no
//! cluster to join, and one of them [bootstraps](super::founding) the cluster.

use super::{
    founding::{founds, who_waits, why_it_waits},
    message::{JoinRefusal, JoinWelcome, MembershipAnswer, MembershipQuestion, WaitingNode},
};
use crate::{
    limits::{JOIN_PAUSE_MS, JOIN_SAY_MS},
    links::interface::{JoinFailure, PeerLink},
    store::opening::StartError,
};
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::{JoiningNode, PlacementRejection};
use std::{collections::BTreeMap, convert::Infallible, time::Duration};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// The request of a node that wants to join.
pub(crate) struct Asked<'a> {
    /// The addresses to try, in order.
    pub(crate) addresses: &'a [String],
    /// The cluster that it belongs to, if it was admitted before.
    pub(crate) cluster_id: Option<String>,
    /// The number of partitions in its settings.
    pub(crate) partitions: u16,
    /// The node.
    pub(crate) newcomer: &'a JoiningNode,
}

/// How a node got a cluster.
pub(crate) enum Joined {
    /// It was admitted.
    LetIn(JoinWelcome),
    /// There is none yet, and it must bootstrap it.
    Founds,
}

/// The last result from each address.
#[derive(Default)]
struct JoinResults(Mutex<BTreeMap<String, String>>);

impl JoinResults {
    fn note(&self, address: &str, why: String) {
        self.0.lock().insert(address.to_owned(), why);
    }

    fn text(&self) -> String {
        self.0.lock().iter().map(|(address, why)| format!("{address}: {why}")).collect::<Vec<_>>().join("; ")
    }

    /// Logs why this node is not admitted yet, whenever the reason changes.
    async fn tell(&self) -> Infallible {
        let mut told = String::new();
        loop {
            sleep(Duration::from_millis(JOIN_SAY_MS)).await;
            let text = self.text();
            if text != told {
                tracing::warn!("this node has not joined a cluster yet, retrying: {text}");
                told = text;
            }
        }
    }
}

/// Retries until the node is admitted, is rejected or must bootstrap the cluster, or `patience` elapses.
///
/// # Errors
/// [`StartError`], saying what to do.
pub(crate) async fn join(link: &dyn PeerLink, asked: &Asked<'_>, patience: Duration) -> Result<Joined, StartError> {
    let said = JoinResults::default();
    tokio::select! {
        biased;
        joined = ask_in_turn(link, asked, patience, &said) => joined,
        never = said.tell() => match never {},
    }
}

async fn ask_in_turn(
    link: &dyn PeerLink,
    asked: &Asked<'_>,
    patience: Duration,
    said: &JoinResults,
) -> Result<Joined, StartError> {
    let question = MembershipQuestion::Join {
        cluster_id: asked.cluster_id.clone(),
        partitions: asked.partitions,
        newcomer: asked.newcomer.clone(),
    };
    let question = question.sealed();
    let mut deadline = Instant::now() + patience;
    // Nodes that bootstrap the cluster together have to wait at the same time, and may be started minutes apart.
    let is_awaited =
        asked.cluster_id.is_none() && asked.addresses.len() > 1 && asked.addresses.contains(&asked.newcomer.peer);
    asked.addresses.iter().for_each(|address| said.note(address, "no response yet".into()));
    let mut pause_ms = JOIN_PAUSE_MS.0;
    loop {
        for address in asked.addresses {
            let why = match timeout_at(deadline, link.join(address, question.clone())).await {
                Err(_) => "timed out".to_owned(),
                Ok(Err(JoinFailure::WrongKey { address })) => return Err(StartError::WrongKey { address }),
                Ok(Err(JoinFailure::Unreachable { why, .. })) => why,
                Ok(Ok(answer)) => match MembershipAnswer::opened(&answer) {
                    Some(MembershipAnswer::Welcome(welcome)) => return Ok(Joined::LetIn(welcome)),
                    Some(MembershipAnswer::NotWelcome(refusal)) => return Err(refused(asked, address, refusal)),
                    Some(_) => "that node cannot reach its placement leader".to_owned(),
                    None => "malformed response; check that both nodes run compatible versions".to_owned(),
                },
            };
            said.note(address, why);
        }
        if timeout_at(deadline, is_founder(link, asked, said)).await == Ok(true) {
            return Ok(Joined::Founds);
        }
        let next = Instant::now() + Duration::from_millis(pause_ms);
        if next >= deadline && is_awaited {
            deadline = next + patience;
        } else if next >= deadline {
            return Err(StartError::NeverJoined { patience, said: said.text() });
        }
        sleep_until(next).await;
        pause_ms = (pause_ms * 2).min(JOIN_PAUSE_MS.1);
    }
}

/// Whether no listed node has a cluster, and this one must bootstrap it.
async fn is_founder(link: &dyn PeerLink, asked: &Asked<'_>, said: &JoinResults) -> bool {
    // A node that was admitted before has a cluster, although it does not know the members yet.
    if asked.cluster_id.is_some() {
        return false;
    }
    let me = WaitingNode { raft_id: asked.newcomer.raft_id, join: asked.addresses.to_vec() };
    let waiting = who_waits(link, &me).await;
    for (address, other) in asked.addresses.iter().zip(&waiting) {
        if let Some(other) = other {
            said.note(address, why_it_waits(&me, other));
        }
    }
    founds(&me, &asked.newcomer.peer, &waiting)
}

/// Checks in parallel whether the configured addresses belong to this node's cluster, for up to `patience`. A response from another cluster
/// ends the start. Missing responses do not matter, since the whole cluster may be starting.
///
/// # Errors
/// `WrongCluster` and `WrongKey`; nothing was changed anywhere.
pub(crate) async fn greet(link: &dyn PeerLink, asked: &Asked<'_>, patience: Duration) -> Result<(), StartError> {
    let cluster_id = asked.cluster_id.clone().unwrap_or_default();
    let question = MembershipQuestion::Greet { cluster_id }.sealed();
    let mut answers: FuturesUnordered<_> = asked
        .addresses
        .iter()
        .map(|address| link.join(address, question.clone()).map(move |answer| (address, answer)))
        .collect();
    let heard = async {
        while let Some((address, answer)) = answers.next().await {
            match answer {
                Err(JoinFailure::WrongKey { address }) => return Err(StartError::WrongKey { address }),
                Err(JoinFailure::Unreachable { .. }) => {}
                Ok(answer) => match MembershipAnswer::opened(&answer) {
                    Some(MembershipAnswer::NotWelcome(refusal @ JoinRefusal::WrongCluster { .. })) => {
                        return Err(refused(asked, address, refusal));
                    }
                    // It is of the same cluster. Everything else is settled once the groups run.
                    Some(MembershipAnswer::Welcome(_) | MembershipAnswer::NotWelcome(_)) => return Ok(()),
                    _ => {}
                },
            }
        }
        Ok(())
    };
    timeout(patience, heard).await.unwrap_or(Ok(()))
}

fn refused(asked: &Asked<'_>, address: &str, refusal: JoinRefusal) -> StartError {
    let address = address.to_owned();
    match refusal {
        JoinRefusal::WrongCluster { ours } => {
            StartError::WrongCluster { address, theirs: ours, ours: asked.cluster_id.clone().unwrap_or_default() }
        }
        JoinRefusal::Partitions { ours } => StartError::Partitions { founded: ours, asked: asked.partitions },
        JoinRefusal::Placement(PlacementRejection::NameInUse { name }) => StartError::NameInUse { address, name },
        JoinRefusal::Placement(why @ PlacementRejection::IncompatibleProtocol { .. }) => {
            StartError::Incompatible { address, why: why.to_string() }
        }
        JoinRefusal::Removed => StartError::Refused { address, why: "this node was removed from the cluster".into() },
        JoinRefusal::Placement(why) => StartError::Refused { address, why: why.to_string() },
        JoinRefusal::Unadvertised { name, peer } => StartError::Unadvertised { address, name, peer },
    }
}
