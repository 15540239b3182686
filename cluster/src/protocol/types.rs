//! The types that openraft is used with.
//!
//! A term has at most one leader (`leader_id_std`), because commands are fenced by the term of their home. openraft's default
//! allows two leaders in one term, whose commands would pass each other's fence.

use super::runtime::GroupRuntime;
use openraft::{impls::leader_id_std, type_config::alias};
use rollcall_presence::{
    Applied, Entry, NodeName, Outcome, PlacementCommand, PlacementRejection, TimedAction, TimedEntry, UnixMs,
};
use std::{fmt, sync::Arc};

openraft::declare_raft_types!(
    /// openraft's configuration with this crate's types.
    pub TypeConfig:
        D = Proposal,
        R = EntryResult,
        NodeId = u64,
        Node = GroupMember,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = GroupRuntime,
);

/// The content of a log entry. It is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposal {
    /// For a partition: commands about its users.
    Presence(Arc<Entry>),
    /// For the placement group: a command that changes the placement.
    Placement(Arc<PlacementCommand>),
    /// For a repaired partition: raises its revision and the versions of all its users to this value.
    RaiseVersions(u64),
    /// For the placement group: a command or a report with a time, which may cause cluster events.
    Timed(Arc<TimedEntry>),
}

impl Proposal {
    /// The proposal of `command` at the time `at`.
    pub(crate) fn for_placement(command: PlacementCommand, at: UnixMs) -> Self {
        TimedEntry { at, action: TimedAction::Command(command) }.into()
    }

    /// The protocol version that this proposal was made under or establishes, if it names one.
    pub(crate) fn protocol_version(&self) -> Option<u16> {
        match self {
            Self::Presence(entry) => Some(entry.protocol_version),
            Self::Timed(entry) => match &entry.action {
                TimedAction::Command(PlacementCommand::RaiseProtocol { version }) => Some(*version),
                _ => None,
            },
            Self::Placement(_) | Self::RaiseVersions(_) => None,
        }
    }
}

impl From<PlacementCommand> for Proposal {
    fn from(command: PlacementCommand) -> Self {
        Self::Placement(Arc::new(command))
    }
}

impl From<TimedEntry> for Proposal {
    fn from(entry: TimedEntry) -> Self {
        Self::Timed(Arc::new(entry))
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Presence(entry) => write!(f, "{} commands", entry.commands.len()),
            Self::Placement(_) | Self::Timed(_) => write!(f, "a placement command"),
            Self::RaiseVersions(revision) => write!(f, "versions raised to {revision}"),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct EntryResult {
    /// An outcome for each of the entry's commands, in their order.
    pub outcomes: Vec<Arc<Outcome>>,
    /// The result of the placement command, if the entry had one.
    pub placement: Option<Result<Applied, PlacementRejection>>,
}

/// A node as a member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    pub name: NodeName,
}

/// A committed leader: its term.
pub(crate) type CommittedLeader = alias::CommittedLeaderIdOf<TypeConfig>;
/// The position of an entry in a log.
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type RaftEntry = alias::EntryOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, GroupMember>;
/// The members of a group, and the entry that set them.
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
