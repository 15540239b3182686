//! The rules of presence: pure functions that compute what each user's presence is.
//!
//! Nothing here reads a clock, does input or output, or draws random numbers: callers pass in times and identifiers.
//! `no_std` lets the compiler enforce that. [`apply`](apply::apply) is the only place that computes a public presence,
//! its version and its history entries.
#![no_std]
#![cfg_attr(not(test), deny(clippy::expect_used))]

extern crate alloc;

pub mod apply;
pub mod codec;
pub mod command;
pub mod deadline;
pub mod history;
pub mod id;
pub mod idempotency;
pub mod ledger;
pub mod limits;
pub mod outcome;
pub mod placement;
pub mod public;
pub mod record;
pub mod restored;
pub mod ring;
pub mod status;
pub mod visibility;
pub mod webhook;

pub use apply::{Relations, apply};
pub use command::{Command, Correction, EndCause, Entry, Intent, ListChanges, ListKind, Policy, RequestKey};
pub use history::{HistoryEntry, Reason};
pub use id::{Device, InvalidId, MemberId, NodeName, RoomId, SessionId, UserId, ZoneName};
pub use idempotency::KeyTable;
pub use ledger::Ledger;
pub use outcome::{Answer, ChangedRow, Outcome, Refusal};
pub use placement::{
    Applied, Assignment, IncomingReplica, Member, MemberPhase, MemberState, Move, Newcomer, ObservedNodes,
    PartitionRepair, Placement, PlacementCommand, PlacementRefusal, RULES_WITH_REPAIR, RepairMode, Repairs,
    RestartPoint, TargetReplicas, WantedReplicas, apply_placement, placement_voters, plan_moves,
};
pub use public::PublicPresence;
pub use record::{
    Activity, Audience, Carried, ConnectionAt, Meta, NodeInstance, Privacy, Profile, Session, SessionKind, Setting,
    UserRecord,
};
pub use restored::{BackupRecord, RestoreMark, RestorePart, RestoredAs};
pub use ring::{PartitionId, Ring, partition_of, partition_of_room};
pub use status::{CarriedStatus, ManualStatus, Status, TrueStatus};
pub use visibility::{Viewer, Visibility};

/// Milliseconds since the Unix epoch.
pub type UnixMs = u64;

/// The version of these rules. Raise it whenever [`apply`](apply::apply) would compute anything differently. Each entry
/// carries the version it was proposed under, so that old and new nodes agree on what the entry means.
///
/// 1: the first. 2: history has a maximum age, and [`Intent::DropExpired`] drops older entries. 3: [`Intent::Restore`]
/// restores a user from a backup. 4: user ids may hold `|` and `=`, an entry may correct a partition's time, and sessions
/// may carry a status of their own, and nodes may have zones. 5: each `RULES_WITH_…` constant with that value names an
/// addition.
pub const RULES_VERSION: u16 = 5;

/// The first rules under which history has a maximum age.
pub const RULES_WITH_HISTORY_AGE: u16 = 2;

/// The first rules under which a user can be restored.
pub const RULES_WITH_RESTORE: u16 = 3;

/// The first rules under which user ids may hold `|` and `=`.
pub const RULES_WITH_WIDE_IDS: u16 = 4;

/// The first rules under which an entry may correct a partition's time.
pub const RULES_WITH_CORRECTION: u16 = 4;

/// The first rules under which a session may carry a status of its own.
pub const RULES_WITH_SESSION_STATUS: u16 = 4;

/// The first rules whose nodes tell a connection of each change of its user's status setting.
pub const RULES_WITH_TOLD_SETTING: u16 = 4;

/// The first rules under which nodes may have zones.
pub const RULES_WITH_ZONES: u16 = 4;

/// The first rules whose nodes list their users by status.
pub const RULES_WITH_USERS_BY_STATUS: u16 = 4;

/// The first rules whose nodes know rooms. Nothing of a room is stored.
pub const RULES_WITH_ROOMS: u16 = 4;

/// The first rules under which the ids of deleted users are kept for a day.
pub const RULES_WITH_DELETIONS: u16 = 4;
