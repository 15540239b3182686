//! Lets Raft messages pass only between nodes that have verified each other, and records how far each peer has synced.
//!
//! Every request and response carries its sender's [`SyncPosition`]. A node that has acknowledged an entry is
//! therefore known to have it. The verifier of the control plane decides which runs of which peers may pass.

use crate::{
    base::limits::{FINDING_TTL, VERIFICATION_TTL, VERIFICATION_WAIT},
    protocol::{
        messages::{RaftRequest, SyncPosition},
        wire::StoredLogId,
    },
    storage::lineage::PeerRecords,
};
use bincode::{Decode, Encode};
use parking_lot::{Mutex, MutexGuard};
use rollcall_presence::{NodeName, PartitionId};
use std::collections::{BTreeMap, BTreeSet};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

/// What a node has done since its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) enum Standing {
    /// It has taken part in no vote or commit, so it can still be fenced.
    #[default]
    Starting,
    /// It has.
    Participating,
    /// An operator has admitted its directory as an old copy.
    Readmitted,
}

/// Why no message passes anymore. The node exits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Closure {
    /// This peer has seen the node further on.
    OldCopy(NodeName),
    /// In this group, this peer has entries that contradict what the node knows to be committed.
    Diverged(PartitionId, NodeName),
}

/// A run of a peer whose messages may pass.
#[derive(Debug)]
pub(crate) struct VerifiedPeer {
    pub(crate) run: u64,
    pub(crate) generation: u64,
    /// What it had committed in each group when it was verified, and its last entry there if it can be elected.
    pub(crate) logs: BTreeMap<PartitionId, (StoredLogId, Option<StoredLogId>)>,
    pub(crate) heard_at: Instant,
}

/// The groups in which a peer has committed other entries than this node, while neither of the two has given way.
#[derive(Debug)]
pub(crate) struct Conflict {
    pub(crate) groups: BTreeSet<PartitionId>,
    pub(crate) found_at: Instant,
}

/// The state of a [`Gate`]. Peers are identified by their Raft ids.
#[derive(Debug, Default)]
pub(crate) struct GateState {
    /// Whether peers must be verified. Only groups that run without a control plane, and so without a verifier, do without.
    pub(crate) is_enforced: bool,
    pub(crate) standing: Standing,
    /// Whether all messages wait, because the members that are not verified have yet to be asked.
    pub(crate) is_held: bool,
    /// Until when a candidate needs every entry of the peers, and not only the committed ones.
    pub(crate) prefers_longest_until: Option<Instant>,
    pub(crate) closure: Option<Closure>,
    pub(crate) records: PeerRecords,
    pub(crate) verified: BTreeMap<u64, VerifiedPeer>,
    pub(crate) conflicts: BTreeMap<u64, Conflict>,
    /// The peers for whose verification a message waits.
    pub(crate) wanted: BTreeMap<u64, NodeName>,
}

impl GateState {
    /// The verified run of a peer, unless it has been silent for too long.
    pub(crate) fn peer(&self, raft_id: u64) -> Option<&VerifiedPeer> {
        self.verified.get(&raft_id).filter(|peer| peer.heard_at.elapsed() < VERIFICATION_TTL)
    }

    /// Records that this node takes part in a vote or a commit.
    pub(crate) fn participate(&mut self) {
        if self.standing == Standing::Starting {
            self.standing = Standing::Participating;
        }
    }

    /// Records the position in a message that has just arrived. If it is of another run, the peer must be verified again.
    pub(crate) fn observe(&mut self, raft_id: u64, position: SyncPosition) {
        if !self.advance(raft_id, position) {
            self.verified.remove(&raft_id);
        }
    }

    /// Records a position if it is of the verified run, and returns whether it is.
    fn advance(&mut self, raft_id: u64, position: SyncPosition) -> bool {
        let now = Instant::now();
        let is_current = |peer: &&mut VerifiedPeer| peer.run == position.run && now < peer.heard_at + VERIFICATION_TTL;
        let Some(peer) = self.verified.get_mut(&raft_id).filter(is_current) else { return false };
        peer.heard_at = now;
        if let Some(known) = self.records.positions.get_mut(&raft_id) {
            known.batch = known.batch.max(position.batch);
        }
        true
    }

    /// Whether a candidate whose log ends at `last` lacks an entry that a peer has committed, or may have. With the vote of an old
    /// copy, it could win nevertheless.
    fn is_behind_a_peer(&self, group: PartitionId, last: Option<StoredLogId>) -> bool {
        let peers = self.verified.keys().filter_map(|raft_id| self.peer(*raft_id));
        let prefers_longest = self.prefers_longest_until.is_some_and(|until| Instant::now() < until);
        let mut logs = peers.filter_map(|peer| peer.logs.get(&group));
        logs.any(|(committed, theirs)| last < Some(*committed) || (prefers_longest && last < *theirs))
    }
}

/// The gate of a node. By default it is not enforced.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// The id of this node's run.
    run: u64,
    state: Mutex<GateState>,
    /// Wakes the messages that wait.
    opened: Notify,
    /// Wakes the verifier.
    needs_attention: Notify,
}

impl Gate {
    pub(crate) fn new(run: u64, state: GateState) -> Self {
        Self { run, state: Mutex::new(state), ..Self::default() }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, GateState> {
        self.state.lock()
    }

    /// Changes the state so that waiting messages may pass.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut GateState) -> T) -> T {
        let result = change(&mut self.state());
        self.opened.notify_waiters();
        result
    }

    /// Returns once a message waits for a verification, or the gate has closed.
    pub(crate) async fn needs_attention(&self) {
        self.needs_attention.notified().await;
    }

    /// Closes the gate for good. The first reason counts.
    pub(crate) fn close(&self, closure: Closure) {
        self.state().closure.get_or_insert(closure);
        self.needs_attention.notify_one();
    }

    /// Closes the gate because `witness` has seen this node further on, unless the node has already taken part in a group.
    pub(crate) fn fence(&self, witness: NodeName) {
        let mut state = self.state();
        if state.standing == Standing::Starting {
            state.closure.get_or_insert(Closure::OldCopy(witness));
            self.needs_attention.notify_one();
        }
    }

    /// The position of this node, which has synced the batch `synced`.
    pub(crate) fn sync_position(&self, synced: u64) -> SyncPosition {
        SyncPosition { run: self.run, batch: synced }
    }

    /// The same for Raft messages; `None` if the gate is not enforced.
    pub(crate) fn position(&self, synced: u64) -> Option<SyncPosition> {
        self.state().is_enforced.then(|| self.sync_position(synced))
    }

    /// Waits until a request of `group` may go to the peer `to`. Returns whether it may.
    pub(crate) async fn pass_outgoing(&self, to: (&NodeName, u64), group: PartitionId, request: &RaftRequest) -> bool {
        self.pass(to, |state| state.peer(to.1).is_some(), |state| admit(state, group, request)).await
    }

    /// Waits until a request with this `position` may come in from a peer. Returns whether it may.
    pub(crate) async fn pass_incoming(
        &self,
        from: (&NodeName, u64),
        position: Option<SyncPosition>,
        group: PartitionId,
        request: &RaftRequest,
    ) -> bool {
        let Some(position) = position else {
            // The sender has not learned of the new protocol version yet, or is a copy from before it.
            if self.state().is_enforced {
                self.state().verified.remove(&from.1);
            }
            return self.pass_outgoing(from, group, request).await;
        };
        self.state().observe(from.1, position);
        self.pass(from, |state| state.advance(from.1, position), |state| admit(state, group, request)).await
    }

    /// Waits until a response with this `position` may come in from a peer. Returns whether it may.
    pub(crate) async fn pass_response(&self, from: (&NodeName, u64), position: SyncPosition) -> bool {
        self.state().observe(from.1, position);
        self.pass(from, |state| state.advance(from.1, position), |_| true).await
    }

    /// Waits until a snapshot of `group` may come in from this generation of a peer. Returns whether it may.
    pub(crate) async fn pass_snapshot(&self, from: (&NodeName, u64), generation: u64, group: PartitionId) -> bool {
        // A snapshot carries no position, and an old copy can have the generation of the run that was verified.
        self.state().verified.remove(&from.1);
        let is_verified = |state: &mut GateState| {
            state.peer(from.1).is_some_and(|peer| peer.generation == generation)
        };
        let is_disputed = |it: &Conflict| it.groups.contains(&group) && it.found_at.elapsed() < FINDING_TTL;
        self.pass(from, is_verified, |state| !state.conflicts.values().any(is_disputed)).await
    }

    /// Waits until `is_verified` holds, and returns what `decide` says then. Both run under one lock with the check of the closure.
    async fn pass(
        &self,
        (name, raft_id): (&NodeName, u64),
        is_verified: impl Fn(&mut GateState) -> bool,
        decide: impl Fn(&mut GateState) -> bool,
    ) -> bool {
        let attempt = || {
            let mut state = self.state();
            if state.closure.is_some() {
                return Some(false);
            }
            if !state.is_enforced || (is_verified(&mut state) && !state.is_held) {
                return Some(decide(&mut state));
            }
            state.wanted.insert(raft_id, name.clone());
            self.needs_attention.notify_one();
            None
        };
        if let Some(passes) = attempt() {
            return passes;
        }
        // Boxed, because nearly every message passes at once, and its future should stay small.
        let waiting = Box::pin(timeout(VERIFICATION_WAIT, async {
            loop {
                let opened = self.opened.notified();
                match attempt() {
                    Some(passes) => return passes,
                    None => opened.await,
                }
            }
        }));
        waiting.await.unwrap_or(false)
    }
}

/// Whether `request` may pass between verified nodes. Records this node's participation.
fn admit(state: &mut GateState, group: PartitionId, request: &RaftRequest) -> bool {
    // A leader's probe repeats its committed vote, and is no candidacy.
    if let RaftRequest::Vote(vote) | RaftRequest::PreVote(vote) = request
        && !vote.vote.committed
        && state.is_behind_a_peer(group, vote.last_log_id.map(Into::into))
    {
        return false;
    }
    if !matches!(request, RaftRequest::PreVote(_)) {
        state.participate();
    }
    true
}
