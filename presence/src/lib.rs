//! The presence state machine: pure functions that compute each user's presence.
//!
//! Nothing here reads a clock, does I/O or generates random numbers: callers pass in times and identifiers.
//! `no_std` lets the compiler enforce that. [`apply`](apply::apply) is the only place that computes a public presence,
//! its version and its history entries.
#![no_std]
#![warn(missing_docs)]
#![cfg_attr(not(test), deny(clippy::expect_used))]

extern crate alloc;

pub mod apply;
pub mod calendar;
pub mod codec;
pub mod command;
pub mod deadline;
pub mod deletion;
pub mod displacement;
pub mod dnd;
pub mod edits;
mod enum_codec;
pub mod gateway;
pub mod groups;
pub mod history;
pub mod id;
pub mod idempotency;
pub mod last_session;
pub mod ledger;
pub mod limits;
pub mod message_codec;
mod meta;
pub mod occupancy;
pub mod opening;
pub mod origin;
pub mod outcome;
pub mod placement;
pub mod profile_claim;
pub mod protocol;
pub mod public;
pub mod record;
pub mod release;
pub mod request_key;
pub mod restored;
pub mod restrictions;
pub mod ring;
pub mod room_removals;
pub mod scheduled;
pub mod status;
mod status_write;
pub mod time_in_status;
mod used_keys;
pub mod visibility;
pub mod webhook;

pub use apply::{Relations, apply, gateway::apply_to_lease};
pub use command::{Command, Correction, EndCause, Entry, Intent, ListChanges, ListKind, Policy};
pub use groups::{GroupMark, UserGroups};
pub use history::{Cause, HistoryEntry, Reason, SessionEnd};
pub use id::{
    Device, GatewayId, GroupId, InvalidId, MemberId, NodeName, RoomId, ScheduledStatusId, SessionId, UserId, ZoneName,
};
pub use idempotency::KeyTable;
pub use ledger::Ledger;
pub use meta::Meta;
pub use opening::SessionSpec;
pub use outcome::{ChangedRow, CommandReply, Outcome, Rejection};
pub use placement::{
    Applied, Assignment, ClusterEvent, EventDetail, EventReport, EventSummary, IncomingReplica, JoiningNode, Member,
    MemberPhase, MemberState, Move, ObservedNodes, PartitionRepair, Placement, PlacementCommand, PlacementRejection,
    RepairMode, Repairs, RestartPoint, TargetReplicas, TimedAction, TimedEntry, WantedReplicas, apply_placement,
    apply_timed, placement_voters, plan_moves,
};
pub use protocol::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION};
pub use public::PublicPresence;
pub use record::{
    Activity, Audience, ConnectionRef, NodeInstance, Privacy, Profile, Revisions, Session, SessionKind, SessionStatus,
    SessionUpdate, StatusSetting, UserRecord,
};
pub use release::Release;
pub use request_key::RequestKey;
pub use restored::{BackupRecord, RestoreOutcome, RestorePart, RestoreProgress, RestoreTerms};
pub use ring::{PartitionId, Ring, partition_of, partition_of_room};
pub use status::{ManualStatus, SessionStatusKind, Status, TrueStatus};
pub use status_write::StatusWrite;
pub use visibility::{Viewer, Visibility};

/// Milliseconds since the Unix epoch.
pub type UnixMs = u64;
