//! Who causes load: the response of `GET /v1/cluster/top`.

use serde::Serialize;
use utoipa::ToSchema;

/// The largest sources of load on the reachable nodes. Each list has up to 20 entries, largest first. Counts are estimates.
#[derive(Debug, Clone, Default, Serialize, ToSchema)]
pub struct ClusterTop {
    /// The time that the counts cover, in seconds.
    pub window_s: u64,
    /// The callers with the most work.
    pub callers: Vec<TopCaller>,
    /// The users whose presence was delivered most often.
    pub users: Vec<TopUser>,
    /// The rooms with the most deliveries.
    pub rooms: Vec<TopRoom>,
}

/// The requests of one subject with one scope.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct TopCaller {
    /// The token's subject, or the user of a gateway's stream.
    pub subject: String,
    /// The token's highest scope: `admin`, `service`, `monitor` or `user`.
    pub scope: String,
    /// The IDs that the requests touched, at least one each.
    pub work: u64,
    /// HTTP calls, connects and frames.
    pub requests: u64,
    /// The requests that got an error.
    pub rejected: u64,
}

/// The deliveries of one user's presence.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct TopUser {
    /// The user.
    pub user: String,
    /// The updates sent to watchers and in rosters, one per connection.
    pub deliveries: u64,
}

/// The deliveries of one room.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct TopRoom {
    /// The room.
    pub room: String,
    /// The updates sent, one per changed member and connection.
    pub deliveries: u64,
}
