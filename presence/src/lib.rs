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
pub mod displacement;
pub mod dnd;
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
pub mod outcome;
pub mod placement;
pub mod profile_claim;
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
    MemberPhase, MemberState, Move, ObservedNodes, PROTOCOL_WITH_REPAIR, PartitionRepair, Placement, PlacementCommand,
    PlacementRejection, RepairMode, Repairs, RestartPoint, TargetReplicas, TimedAction, TimedEntry, WantedReplicas,
    apply_placement, apply_timed, placement_voters, plan_moves,
};
pub use public::PublicPresence;
pub use record::{
    Activity, Audience, ConnectionRef, NodeInstance, Privacy, Profile, Session, SessionKind, SessionStatus,
    SessionUpdate, StatusSetting, UserRecord,
};
pub use release::Release;
pub use request_key::RequestKey;
pub use restored::{BackupRecord, RestoreOutcome, RestorePart, RestoreProgress};
pub use ring::{PartitionId, Ring, partition_of, partition_of_room};
pub use status::{ManualStatus, SessionStatusKind, Status, TrueStatus};
pub use status_write::StatusWrite;
pub use visibility::{Viewer, Visibility};

/// Milliseconds since the Unix epoch.
pub type UnixMs = u64;

/// The protocol version. Increase it whenever [`apply`](apply::apply) would compute anything differently. Each entry records the version
/// it was proposed under, so that old and new nodes agree on what the entry means.
///
/// 1: the initial version. 2: history has a maximum age, and [`Intent::DropExpired`] drops older entries. 3: [`Intent::Restore`] restores
/// a user from a backup. 4: user ids may contain `|` and `=`, time corrections, session status, zones and rooms. 5: quorum repair,
/// stored webhook state, packed rows and groups, among others. 6: group memberships that expire, gateways, session metadata
/// and profiles from claims. 7: gateway epochs that a majority of partitions grants, displaced sessions and fenced rooms, among others.
/// 8: a sweep that trims history and erases the log, sessions that open as idle, guests that expire, resumed room memberships,
/// do not disturb, and texts that stay while offline. 9: a version floor from the clock, resets when a webhook's users change,
/// fixed offsets as time zones, write stamps, session tombstones, stored removals from rooms and scheduled statuses. 10: the cause
/// and the device of a session's end in the history, sync positions, cluster names, dismissals by id, displaced idle sessions, revocations
/// of ended sessions, the removal of a banned user's scheduled statuses, calendars and their metadata. Each addition has a constant
/// with the version that introduced it.
pub const PROTOCOL_VERSION: u16 = 11;

/// The oldest protocol version that a cluster may serve with. Older versions occur only in stored data.
pub const OLDEST_PEER_PROTOCOL: u16 = 11;

/// The first protocol version in which history has a maximum age.
pub const PROTOCOL_WITH_HISTORY_AGE: u16 = 2;

/// The first protocol version in which a user can be restored.
pub const PROTOCOL_WITH_RESTORE: u16 = 3;

/// The first protocol version in which an entry may correct a partition's time.
pub const PROTOCOL_WITH_CORRECTION: u16 = 4;

/// The first protocol version that supports session status.
pub const PROTOCOL_WITH_SESSION_STATUS: u16 = 4;

/// The first protocol version that supports zones.
pub const PROTOCOL_WITH_ZONES: u16 = 4;

/// The first protocol version in which homes know the invisible members of rooms, and store who is in the rooms that webhooks name.
pub const PROTOCOL_WITH_ROOM_EVENTS: u16 = 5;

/// The first protocol version in which the ids of deleted users are kept for a day.
pub const PROTOCOL_WITH_DELETIONS: u16 = 4;

/// The first protocol version in which lists and history are stored in chunks.
pub const PROTOCOL_WITH_PACKED_ROWS: u16 = 5;

/// The first protocol version in which the placement group records cluster events.
pub const PROTOCOL_WITH_EVENTS: u16 = 5;

/// The first protocol version in which a drain can be canceled.
pub const PROTOCOL_WITH_UNDRAIN: u16 = 5;

/// The first protocol version in which a partition can have five voters, and the replication factor can change.
pub const PROTOCOL_WITH_FIVE_REPLICAS: u16 = 7;

/// The first protocol version in which Raft messages carry how far their sender has synced, and pass only between verified nodes.
pub const PROTOCOL_WITH_SYNC_POSITIONS: u16 = 10;

/// The first protocol version whose nodes compare `cluster.name` at a join.
pub const PROTOCOL_WITH_CLUSTER_NAMES: u16 = 10;

/// The first protocol version that supports groups.
pub const PROTOCOL_WITH_GROUPS: u16 = 5;
/// The first protocol version that supports gateways.
pub const PROTOCOL_WITH_GATEWAYS: u16 = 6;
/// The first protocol version in which a majority of the partitions grants the epoch of a gateway.
pub const PROTOCOL_WITH_MAJORITY_LEASES: u16 = 7;
/// The first protocol version in which sessions in their grace period give way to new ones.
pub const PROTOCOL_WITH_DISPLACEMENT: u16 = 7;
/// The first protocol version in which a session has metadata.
pub const PROTOCOL_WITH_SESSION_META: u16 = 6;
/// The first protocol version in which tokens set profiles.
pub const PROTOCOL_WITH_PROFILE_CLAIMS: u16 = 6;
/// The first protocol version in which the sweep trims history to its maximum length, and erases the ids that it names from the log.
pub const PROTOCOL_WITH_FULL_SWEEP: u16 = 8;
/// The first protocol version in which writes [trim a history in batches](limits::history_trim_batch).
pub const PROTOCOL_WITH_BATCHED_TRIMS: u16 = 8;
/// The first protocol version in which a restore raises versions to a [floor](ledger::version_floor), and resets webhooks only if it
/// changes a user.
pub const PROTOCOL_WITH_VERSION_FLOOR: u16 = 9;
