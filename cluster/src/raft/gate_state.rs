//! Decides which Raft messages may pass, from what is known of each peer. It is pure: it reads no clock, and waits for nothing.
//!
//! Peers are identified by their Raft ids.

use crate::{
    base::limits::{FINDING_TTL, VERIFICATION_TTL},
    protocol::{
        messages::{RaftRequest, SyncPosition},
        wire::StoredLogId,
    },
    storage::lineage::PeerRecords,
};
use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, PartitionId, limits::MEMBERS_MAX};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::Instant;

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

/// A message that waits at the gate.
#[derive(Clone, Copy)]
pub(crate) enum Message<'a> {
    /// A request of a group. One that comes in has its sender's position, unless the sender does not enforce its gate.
    Request(PartitionId, &'a RaftRequest, Option<SyncPosition>),
    /// A response that comes in.
    Response(SyncPosition),
    /// A snapshot of a group that comes in from this generation of the peer.
    Snapshot(PartitionId, u64),
}

/// A run of a peer whose messages may pass.
#[derive(Debug)]
pub(crate) struct VerifiedRun {
    /// Its position when it was verified.
    pub(crate) position: SyncPosition,
    pub(crate) generation: u64,
    /// What it had committed in each group then, and its last entry there if it can be elected.
    pub(crate) logs: BTreeMap<PartitionId, (StoredLogId, Option<StoredLogId>)>,
    /// How long it may need to win an election. For that long after the gate's release, a candidate needs all of its entries, and not
    /// only the committed ones.
    pub(crate) time_to_win: Duration,
}

/// What a restarted node waits for before any message passes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Hold {
    /// A request to all members that are not verified, so that the first one to respond does not decide alone.
    Survey,
    /// These members, so that the newest replicas are elected. Only a readmitted copy waits for them.
    Members(Vec<u64>),
}

/// What a node knows of its peers, and whether it may still take part.
#[derive(Debug, Default)]
pub(crate) struct GateState {
    /// Whether peers must be verified. Only groups that run without a control plane, and so without a verifier, do without.
    is_enforced: bool,
    standing: Standing,
    /// Whether all messages wait, because the members that are not verified have yet to be asked.
    is_held: bool,
    /// When messages stopped waiting.
    released_at: Option<Instant>,
    closure: Option<Closure>,
    records: PeerRecords,
    /// The verified runs, and when each was last heard.
    verified: BTreeMap<u64, (VerifiedRun, Instant)>,
    /// The groups in which a peer has committed other entries while neither of the two has given way, and when that was found.
    conflicts: BTreeMap<u64, (BTreeSet<PartitionId>, Instant)>,
    /// The peers for whose verification a message waits.
    wanted: BTreeMap<u64, NodeName>,
}

impl GateState {
    /// The state at a start. A node that `has_run_before` holds all messages until it is [released](Self::release).
    pub(crate) fn enforced(standing: Standing, has_run_before: bool, records: PeerRecords) -> Self {
        Self { is_enforced: true, standing, is_held: has_run_before, records, ..Self::default() }
    }

    pub(crate) fn is_enforced(&self) -> bool {
        self.is_enforced
    }

    pub(crate) fn standing(&self) -> Standing {
        self.standing
    }

    pub(crate) fn closure(&self) -> Option<&Closure> {
        self.closure.as_ref()
    }

    /// What the node stores about its peers.
    pub(crate) fn records(&self) -> &PeerRecords {
        &self.records
    }

    /// The peers for whose verification a message waits.
    pub(crate) fn wanted(&self) -> &BTreeMap<u64, NodeName> {
        &self.wanted
    }

    /// The peers that have committed other entries than this node.
    pub(crate) fn conflicting(&self) -> impl Iterator<Item = &u64> {
        self.conflicts.keys()
    }

    pub(crate) fn is_verified(&self, raft_id: u64, now: Instant) -> bool {
        self.run_of(raft_id, now).is_some()
    }

    /// The verified run of a peer, unless it has been silent for too long.
    fn run_of(&self, raft_id: u64, now: Instant) -> Option<&VerifiedRun> {
        self.verified.get(&raft_id).filter(|(_, heard_at)| now < *heard_at + VERIFICATION_TTL).map(|(run, _)| run)
    }

    /// What has to happen before the gate is released, if that can happen now. `unverified` are the peers that are not verified.
    pub(crate) fn hold(&self, unverified: &[u64]) -> Option<Hold> {
        if self.is_held && self.standing == Standing::Readmitted {
            // A member with another history will never be verified.
            let is_apart = |id: &u64| self.records.diverged.contains(id) || self.conflicts.contains_key(id);
            return Some(Hold::Members(unverified.iter().copied().filter(|id| !is_apart(id)).collect()));
        }
        (self.is_held && (!self.verified.is_empty() || unverified.is_empty())).then_some(Hold::Survey)
    }

    /// Lets the messages of verified peers pass.
    pub(crate) fn release(&mut self, now: Instant) {
        if std::mem::take(&mut self.is_held) {
            self.released_at = Some(now);
        }
    }

    /// Whether `message` may pass between this node and a peer. `None` if it has to wait, and the peer's verification is wanted.
    pub(crate) fn decide(
        &mut self,
        (name, raft_id): (&NodeName, u64),
        message: Message<'_>,
        now: Instant,
    ) -> Option<bool> {
        if self.closure.is_some() {
            return Some(false);
        }
        let is_verified = match message {
            Message::Request(.., None) => self.is_verified(raft_id, now),
            Message::Request(.., Some(position)) | Message::Response(position) => self.advance(raft_id, position, now),
            Message::Snapshot(_, generation) => {
                self.run_of(raft_id, now).is_some_and(|run| run.generation == generation)
            }
        };
        if self.is_enforced && (!is_verified || self.is_held) {
            self.wanted.insert(raft_id, name.clone());
            return None;
        }
        Some(match message {
            Message::Request(group, request, _) => self.admit(group, request, now),
            Message::Response(_) => true,
            Message::Snapshot(group, _) => !self
                .conflicts
                .values()
                .any(|(groups, found_at)| groups.contains(&group) && now < *found_at + FINDING_TTL),
        })
    }

    /// Whether `request` may pass between verified nodes. Records this node's participation.
    fn admit(&mut self, group: PartitionId, request: &RaftRequest, now: Instant) -> bool {
        // A leader's probe repeats its committed vote, and is no candidacy.
        if let RaftRequest::Vote(vote) | RaftRequest::PreVote(vote) = request
            && !vote.vote.committed
            && self.is_behind_a_peer(group, vote.last_log_id.map(Into::into), now)
        {
            return false;
        }
        if !matches!(request, RaftRequest::PreVote(_)) {
            self.participate();
        }
        true
    }

    /// Whether a candidate whose log ends at `last` lacks an entry that a peer has committed, or may have. With the vote of an old
    /// copy, it could win nevertheless.
    fn is_behind_a_peer(&self, group: PartitionId, last: Option<StoredLogId>, now: Instant) -> bool {
        self.verified.keys().filter_map(|raft_id| self.run_of(*raft_id, now)).any(|run| {
            let prefers_longest = self.released_at.is_some_and(|at| now < at + run.time_to_win);
            let log = run.logs.get(&group);
            log.is_some_and(|(committed, theirs)| last < Some(*committed) || (prefers_longest && last < *theirs))
        })
    }

    /// Records that this node takes part in a vote or a commit.
    pub(crate) fn participate(&mut self) {
        if self.standing == Standing::Starting {
            self.standing = Standing::Participating;
        }
    }

    /// Records the position in a message that has just arrived. If it is of another run, the peer must be verified again.
    pub(crate) fn observe(&mut self, raft_id: u64, position: SyncPosition, now: Instant) {
        if !self.advance(raft_id, position, now) {
            self.revoke(raft_id);
        }
    }

    /// Records a position if it is of the verified run, and returns whether it is.
    fn advance(&mut self, raft_id: u64, position: SyncPosition, now: Instant) -> bool {
        let Some((run, heard_at)) = self.verified.get_mut(&raft_id) else { return false };
        if run.position.run != position.run || now >= *heard_at + VERIFICATION_TTL {
            return false;
        }
        *heard_at = now;
        if let Some(known) = self.records.positions.get_mut(&raft_id) {
            known.batch = known.batch.max(position.batch);
        }
        true
    }

    /// Makes a peer's messages wait until it is verified again.
    pub(crate) fn revoke(&mut self, raft_id: u64) {
        self.verified.remove(&raft_id);
    }

    /// Records that a peer has the same history as this node. `run` is `None` if it has no link, so that no message can come from it.
    pub(crate) fn accept(&mut self, raft_id: u64, is_old_copy: bool, run: Option<VerifiedRun>, now: Instant) {
        self.conflicts.remove(&raft_id);
        self.records.old_copies.extend(is_old_copy.then_some(raft_id));
        let Some(run) = run else { return };
        let known = self.records.positions.entry(raft_id).or_insert(run.position);
        if is_old_copy || known.run != run.position.run || known.batch < run.position.batch {
            *known = run.position;
        }
        self.verified.insert(raft_id, (run, now));
    }

    /// Records that a peer has committed other entries in these groups.
    pub(crate) fn dispute(&mut self, raft_id: u64, groups: BTreeSet<PartitionId>, now: Instant) {
        self.conflicts.insert(raft_id, (groups, now));
    }

    /// Records that this node, which has the id `own`, has diverged.
    pub(crate) fn record_own_divergence(&mut self, own: u64) {
        self.records.diverged.insert(own);
    }

    /// Adopts the diverged nodes that a peer knows of. Only this node, which has the id `own`, can tell whether it has diverged itself.
    pub(crate) fn learn_diverged(&mut self, own: u64, diverged: &BTreeSet<u64>) {
        for raft_id in diverged.iter().filter(|raft_id| **raft_id != own) {
            if self.records.diverged.len() < MEMBERS_MAX {
                self.records.diverged.insert(*raft_id);
            }
        }
    }

    /// Closes the gate for good. The first reason counts.
    pub(crate) fn close(&mut self, closure: Closure) {
        self.closure.get_or_insert(closure);
    }

    /// Closes the gate because `witness` has seen this node further on, unless the node has already taken part in a group.
    pub(crate) fn fence(&mut self, witness: NodeName) {
        if self.standing == Standing::Starting {
            self.close(Closure::OldCopy(witness));
        }
    }

    /// Stops wanting the verification of all peers but those that are `pending`.
    pub(crate) fn retain_wanted(&mut self, pending: impl Fn(u64) -> bool) {
        self.wanted.retain(|raft_id, _| pending(*raft_id));
    }

    /// Forgets the runs and the conflicts that were not seen for long, and the conflicts with peers that have given way.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.conflicts.retain(|id, (_, found_at)| now < *found_at + FINDING_TTL && !self.records.diverged.contains(id));
        self.verified.retain(|_, (_, heard_at)| now < *heard_at + FINDING_TTL);
    }

    /// Forgets the records of the peers that are neither members nor were heard recently.
    pub(crate) fn retain_members(&mut self, is_member: impl Fn(u64) -> bool) {
        let stays = |id: &u64| is_member(*id) || self.verified.contains_key(id);
        self.records.positions.retain(|id, _| stays(id));
        self.records.old_copies.retain(stays);
        self.records.diverged.retain(stays);
    }
}

#[cfg(test)]
#[path = "gate_state_tests.rs"]
mod tests;
