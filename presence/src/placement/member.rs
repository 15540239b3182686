//! A member of the cluster, as the placement group knows it.
//!
//! Its state determines two things: whether it keeps its replicas ([`Member::keeps_replicas`]), and whether it may be given more
//! ([`Member::accepts_replicas`]). Only a command marks a member as down; the state of network links plays no part here.

use crate::release::Release;
use alloc::string::String;
use bincode::{Decode, Encode};

/// What a down member was doing before. It resumes that when its heartbeats return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub enum MemberPhase {
    /// It was joining and had never been up.
    Joining = 0,
    /// It was up. It is expected back and keeps its replicas.
    Staying = 1,
    /// It was draining or drained. It keeps its replicas.
    Draining = 2,
    /// It was down for too long, so its replicas are rebuilt on other nodes. It may return.
    Gone = 3,
    /// It is being removed permanently.
    Removing = 4,
}

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub enum MemberState {
    /// Admitted, but not ready yet. It gets no replicas.
    Joining,
    /// Keeps replicas and may lead.
    Up,
    /// Keeps its replicas and transfers its leaderships.
    Draining,
    /// Keeps its replicas and leads no partition. It can be stopped, unless it is one of two voters.
    Drained,
    /// Transfers its leaderships and replicas, and then leaves the cluster.
    Removing,
    /// Its lease expired.
    Down(MemberPhase),
}

/// A node that belongs to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// Its id in every Raft group. No other node ever gets the same.
    pub raft_id: u64,
    /// Rises with every start of the node.
    pub generation: u64,
    /// Where clients reach it, `host:port`.
    pub http: String,
    /// Where nodes reach it, `host:port`.
    pub peer: String,
    /// The [label](Release::label) of its binary.
    pub version: String,
    /// The newest protocol version that it agrees to run.
    pub protocol_version: u16,
    /// Its state.
    pub state: MemberState,
}

impl Member {
    /// Its binary.
    #[must_use]
    pub fn release(&self) -> Release<'_> {
        Release::from_label(&self.version, self.protocol_version)
    }

    /// Whether it was marked as down and has not been marked as up since.
    #[must_use]
    pub const fn is_down(&self) -> bool {
        matches!(self.state, MemberState::Down(_))
    }

    /// Whether it may be given replicas and leaderships.
    #[must_use]
    pub const fn accepts_replicas(&self) -> bool {
        matches!(self.state, MemberState::Up)
    }

    /// Whether it keeps the replicas it has. It does so while it drains, and while it is down for less than the
    /// replacement time.
    #[must_use]
    pub const fn keeps_replicas(&self) -> bool {
        matches!(
            self.state,
            MemberState::Up
                | MemberState::Draining
                | MemberState::Drained
                | MemberState::Down(MemberPhase::Staying | MemberPhase::Draining)
        )
    }

    /// Whether an operator has requested its removal.
    #[must_use]
    pub const fn is_removing(&self) -> bool {
        matches!(self.state, MemberState::Removing | MemberState::Down(MemberPhase::Removing))
    }

    /// What it is doing, whether it is down or not.
    pub(super) const fn phase(&self) -> MemberPhase {
        match self.state {
            MemberState::Joining => MemberPhase::Joining,
            MemberState::Up => MemberPhase::Staying,
            MemberState::Draining | MemberState::Drained => MemberPhase::Draining,
            MemberState::Removing => MemberPhase::Removing,
            MemberState::Down(phase) => phase,
        }
    }

    /// The state it gets when its heartbeats resume in the same generation.
    pub(super) const fn state_after_heartbeat(&self) -> MemberState {
        match self.state {
            MemberState::Joining
            | MemberState::Down(MemberPhase::Joining | MemberPhase::Staying | MemberPhase::Gone) => MemberState::Up,
            MemberState::Down(MemberPhase::Draining) => MemberState::Draining,
            MemberState::Down(MemberPhase::Removing) => MemberState::Removing,
            state => state,
        }
    }

    /// The state it gets when it starts again. A restart ends a drain, but not a removal.
    pub(super) const fn state_after_restart(&self) -> MemberState {
        match self.phase() {
            MemberPhase::Joining => MemberState::Joining,
            MemberPhase::Staying | MemberPhase::Draining | MemberPhase::Gone => MemberState::Up,
            MemberPhase::Removing => MemberState::Removing,
        }
    }
}
