//! What nodes tell each other about grace periods: lost connections, and pauses.

use rollcall_presence::{ConnectionRef, NodeName, UnixMs, UserId, message_codec};
use std::collections::BTreeMap;

/// A connection that was lost, and may have held a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostConnection {
    pub user: UserId,
    pub at: ConnectionRef,
    /// When its client was last seen.
    pub last_contact: UnixMs,
}
message_codec!(LostConnection { user, at, last_contact });

/// A time for each cause that pauses grace periods, ms.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pauses {
    /// The cluster has started.
    pub start: u64,
    /// It had no majority.
    pub outage: u64,
    /// A node was overloaded.
    pub overload: u64,
}
message_codec!(Pauses { start, outage, overload });

/// What a node knows of the pauses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PauseReport {
    /// Whether it knows them. Otherwise it was absent, and assumes that the whole cluster was.
    pub is_settled: bool,
    /// What is left of each.
    pub remaining: Pauses,
    /// The first generation of each node since the cluster started.
    pub generations: BTreeMap<NodeName, u64>,
}
message_codec!(PauseReport { is_settled, remaining, generations });

/// A past pause that counts toward the limits of a disconnection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastPause {
    /// How long ago it began, ms.
    pub began_ago_ms: u64,
    /// How long ago it ended, ms.
    pub ended_ago_ms: u64,
    /// Whether it was for overload. Otherwise it followed an outage.
    pub is_overload: bool,
}
message_codec!(PastPause { began_ago_ms, ended_ago_ms, is_overload });
