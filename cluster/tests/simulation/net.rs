//! Simulated links. Each message has a delay and may be lost, and it is delivered only if the receiver is still there.
//!
//! The sender cannot tell a lost request from a lost response, since nothing arrives in either case. Nodes reach each other only if both
//! are members that know and admit each other.
//!
//! The switchboard in `cluster/tests/bench/` also links nodes without sockets. It delivers at once and has the presence lane; these links draw
//! delays and losses from the seed.

use super::{chance::Chance, held, plug::Plug};
use futures::future::BoxFuture;
use openraft::raft::AppendEntriesResponse;
use rollcall_cluster::{
    GroupSnapshot, JoinFailure, LeaderVote, LinkError, Peer, PeerAt, PeerLink, PeerSide, RaftRequest, RaftResponse,
    SnapshotAnswer,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// How long to wait for a response if the caller does not say.
const ANSWER: Duration = Duration::from_secs(20);
/// The percentage of snapshots whose sender gives up before it has a response.
const SNAPSHOTS_BROKEN_PERCENT: u64 = 30;
/// When it gives up, in microseconds. This may be while rows are sent, or while the receiver installs them.
const BREAK_US: std::ops::Range<u64> = 0..30_000;
/// The delay of a message on a healthy link, in microseconds.
const DELAY_US: std::ops::Range<u64> = 100..3_000;

/// What is wrong with one direction of a link.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Ill {
    /// The percentage of messages that are lost.
    pub(crate) lost_percent: u64,
    /// The longest additional delay of a message, in milliseconds.
    pub(crate) slow_ms: u64,
    /// The time until which messages are held back, in milliseconds since the start of the run.
    pub(crate) held_until_ms: u64,
}

type Way = (NodeName, NodeName);

/// All links of a run.
pub(crate) struct Net {
    plugs: Mutex<BTreeMap<NodeName, Arc<Plug>>>,
    ill: Mutex<BTreeMap<Way, Vec<(u64, Ill)>>>,
    without_promises: Mutex<BTreeSet<NodeName>>,
    chance: Arc<Chance>,
    began: Instant,
}

impl Net {
    pub(crate) fn new(chance: Arc<Chance>) -> Arc<Self> {
        Arc::new(Self {
            plugs: Mutex::default(),
            ill: Mutex::default(),
            without_promises: Mutex::default(),
            chance,
            began: Instant::now(),
        })
    }

    /// Connects a node.
    pub(crate) fn plug(self: &Arc<Self>, peer: Peer, address: String, side: Arc<dyn PeerSide>) -> Arc<dyn PeerLink> {
        let plug = Plug::new(peer, address, &[], side);
        held(&self.plugs).insert(plug.peer.name.clone(), Arc::clone(&plug));
        Arc::new(Cord { net: Arc::clone(self), plug })
    }

    /// Disconnects a node. Messages on their way to it or from it are lost.
    pub(crate) fn unplug(&self, name: &NodeName) {
        held(&self.plugs).remove(name);
    }

    /// Removes the promises from the responses of a node, as if it ran protocol version 4.
    pub(crate) fn strip_promises(&self, name: NodeName) {
        held(&self.without_promises).insert(name);
    }

    /// Applies `ill` to this direction until [`heal`](Self::heal) is called with the same number.
    pub(crate) fn harm(&self, number: u64, way: Way, ill: Ill) {
        held(&self.ill).entry(way).or_default().push((number, ill));
    }

    /// Ends everything that [`harm`](Self::harm) started under this number.
    pub(crate) fn heal(&self, number: u64) {
        for ills in held(&self.ill).values_mut() {
            ills.retain(|(of, _)| *of != number);
        }
    }

    fn ills(&self, from: &NodeName, to: &NodeName) -> Vec<Ill> {
        let all = held(&self.ill);
        all.get(&(from.clone(), to.clone())).map(|ills| ills.iter().map(|(_, ill)| *ill).collect()).unwrap_or_default()
    }

    /// Delivers a message after its delay. Returns `false` if it is lost.
    async fn carry(&self, from: &NodeName, to: &NodeName) -> bool {
        let ills = self.ills(from, to);
        let mut delay = Duration::from_micros(self.chance.within(DELAY_US));
        for ill in &ills {
            if ill.lost_percent > 0 && self.chance.percent(ill.lost_percent) {
                return false;
            }
            delay += Duration::from_millis(self.chance.within(0..ill.slow_ms + 1));
            let held = Duration::from_millis(ill.held_until_ms);
            delay = delay.max(held.saturating_sub(self.began.elapsed()));
        }
        sleep(delay).await;
        // A cut that started meanwhile also stops this message.
        !self.ills(from, to).iter().any(|ill| ill.lost_percent >= 100)
    }

    /// Whether at least one direction between the two nodes is cut. No link survives that.
    fn is_cut(&self, one: &NodeName, other: &NodeName) -> bool {
        [(one, other), (other, one)]
            .iter()
            .any(|(from, to)| self.ills(from, to).iter().any(|ill| ill.lost_percent >= 100))
    }

    fn stands(&self, plug: &Arc<Plug>) -> bool {
        held(&self.plugs).get(&plug.peer.name).is_some_and(|now| Arc::ptr_eq(now, plug))
    }

    fn plug_of(&self, name: &NodeName) -> Option<Arc<Plug>> {
        held(&self.plugs).get(name).cloned()
    }
}

/// One node's end of all its links.
struct Cord {
    net: Arc<Net>,
    plug: Arc<Plug>,
}

impl Cord {
    fn other_end(&self, to: &NodeName) -> Option<Arc<Plug>> {
        let other = self.net.plug_of(to)?;
        (self.net.stands(&self.plug) && self.plug.reaches(&other)).then_some(other)
    }

    /// Sends a request to `to`. The receiver completes the request even if the response is lost.
    async fn ask_of<T, F>(
        &self,
        to: &NodeName,
        deadline: Duration,
        ask: impl FnOnce(Arc<Plug>, Peer) -> F,
    ) -> Result<T, LinkError>
    where
        T: Send + 'static,
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let other = self.other_end(to).ok_or_else(|| LinkError::Unreachable(to.clone()))?;
        let here = &self.plug.peer.name;
        let asked = async {
            if !self.net.carry(here, to).await || !self.net.stands(&other) {
                return std::future::pending().await;
            }
            let answer = tokio::spawn(ask(Arc::clone(&other), self.plug.peer.clone())).await.ok().flatten();
            if !self.net.carry(to, here).await || !self.net.stands(&other) || !self.net.stands(&self.plug) {
                return std::future::pending().await;
            }
            answer
        };
        timeout(deadline, asked).await.ok().flatten().ok_or_else(|| LinkError::Unanswered(to.clone()))
    }
}

impl PeerLink for Cord {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        let is_cut = self.net.is_cut(&self.plug.peer.name, peer);
        !is_cut && self.other_end(peer).is_some_and(|other| other.peer.raft_id == raft_id)
    }

    fn ask<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        ask: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        let strips = held(&self.net.without_promises).contains(peer);
        Box::pin(self.ask_of(peer, ANSWER, move |other, from| async move {
            match other.side.raft(&from, id, ask).await? {
                RaftResponse::Promised { .. } if strips => Some(RaftResponse::Append(AppendEntriesResponse::Success)),
                response => Some(response),
            }
        }))
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<SnapshotAnswer, LinkError>> {
        Box::pin(async move {
            let unanswered = || LinkError::Unanswered(peer.clone());
            let other = self.other_end(peer).ok_or_else(|| LinkError::Unreachable(peer.clone()))?;
            let here = &self.plug.peer;
            // This is not a separate task, so it is dropped when the sender gives up. Between real processes the receiver stops in that
            // case, too.
            let sent = async {
                if !self.net.carry(&here.name, peer).await || !self.net.stands(&other) {
                    return std::future::pending().await;
                }
                let answer = other.side.snapshot(here, id, vote, snapshot).await;
                if self.net.carry(peer, &here.name).await { answer } else { std::future::pending().await }
            };
            let breaks_off = self.net.chance.percent(SNAPSHOTS_BROKEN_PERCENT);
            let patience = if breaks_off { Duration::from_micros(self.net.chance.within(BREAK_US)) } else { ANSWER };
            timeout(patience, sent).await.ok().flatten().ok_or_else(unanswered)
        })
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        question: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(self.ask_of(
            peer,
            deadline,
            move |other, from| async move { other.side.control(&from, question).await },
        ))
    }

    fn join<'a>(&'a self, address: &'a str, question: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        Box::pin(async move {
            let unreachable = || JoinFailure::Unreachable { address: address.to_owned(), why: "no answer".into() };
            let found = held(&self.net.plugs).values().find(|plug| plug.address == address).cloned();
            let other = found.ok_or_else(unreachable)?;
            let (here, there) = (&self.plug.peer.name, other.peer.name.clone());
            let asked = async {
                if !self.net.carry(here, &there).await || !self.net.stands(&other) {
                    return std::future::pending().await;
                }
                let side = Arc::clone(&other.side);
                let answer = tokio::spawn(async move { side.join(question).await }).await.ok().flatten();
                if self.net.carry(&there, here).await { answer } else { std::future::pending().await }
            };
            timeout(ANSWER, asked).await.ok().flatten().ok_or_else(unreachable)
        })
    }

    fn ask_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        question: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(self.ask_of(peer, deadline, move |other, from| async move {
            other.side.presence().asked(&from, question).await
        }))
    }

    /// The presence lane belongs to the node crate and is not used here.
    fn tell_presence(&self, _: &NodeName, _: Vec<u8>) -> bool {
        false
    }

    fn know(&self, cluster_id: &str, members: Vec<PeerAt>) {
        self.plug.know(cluster_id, members);
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        if self.net.stands(&self.plug) {
            self.net.unplug(&self.plug.peer.name);
        }
        Box::pin(std::future::ready(()))
    }
}
