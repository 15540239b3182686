//! The placement: which nodes are members, which of them host which partition, and what to change next.
//!
//! A small Raft group commits [`PlacementCommand`]s, and [`apply_placement`] applies them. [`plan_moves`] computes the
//! next few steps from the committed placement alone, so that a crash between two steps loses nothing. The ring only
//! proposes replicas; the committed placement decides.

mod apply;
mod assignment;
mod command;
mod event;
mod event_log;
mod leaders;
mod member;
mod plan;
mod quorum_repair;
mod rebalance;
mod repair;
mod replica_plan;
mod state;
mod voters;
mod zones;

pub use apply::{Applied, apply_placement};
pub use assignment::{Assignment, TargetReplicas, WantedReplicas};
pub use command::{JoiningNode, PlacementCommand, PlacementRejection};
pub use event::{ClusterEvent, EventDetail};
pub use event_log::{EventReport, EventSummary, TimedAction, TimedEntry, apply_timed};
pub use member::{Member, MemberPhase, MemberState};
pub use plan::{Move, plan_moves};
pub use quorum_repair::{PartitionRepair, RepairMode, Repairs, RestartPoint};
pub use replica_plan::ObservedNodes;
pub use state::{IncomingReplica, Placement};
pub use voters::placement_voters;
