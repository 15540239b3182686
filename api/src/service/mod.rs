//! The interface between the API and a node, with a trait for each resource. The crate `node` and a fake in the tests implement them.
//!
//! The API validates users, sessions and settings before it calls the service. Every call ends within a few seconds. It fails with
//! `Unavailable` if no home could be reached or if the home's response is unknown.

mod backup;
mod bans;
mod caller;
mod cluster;
mod connect;
mod connection;
mod dnd;
mod error;
mod gateway;
mod group_scope;
mod groups;
mod health;
mod page;
mod polling;
mod presences;
mod private_data;
mod rooms;
mod socket_memory;
mod users;
mod whole;

pub use backup::{BackupChunk, BackupService, RestoreCounts, RestoreOptions};
pub use bans::BanService;
pub use caller::Caller;
pub use cluster::ClusterService;
pub use connect::ConnectService;
pub use connection::{
    ConnectRequest, Connection, Delivery, Disconnect, DropKind, GoodbyeReason, NewSession, StreamRequest,
    WatchedContacts, Welcome,
};
pub use dnd::DndState;
pub use error::{ServiceError, ServiceFuture};
pub use gateway::{ConnectedGateway, GatewayLease, GatewayRequest, GatewayStreams};
pub use group_scope::GroupScope;
pub use groups::{GroupPage, GroupService};
pub use health::HealthService;
pub use page::{Page, UserPosition};
pub use polling::{Incoming, Mailbox, PollService, PolledFrames, SentFrames};
pub use presences::{Explanation, StatusQuery, UserActivity, ViewService, VisibilityReason, VisiblePresence};
pub use private_data::PrivateData;
pub use rooms::RoomService;
pub use socket_memory::SocketMemory;
pub use users::{HistoryQuery, LiveSession, UserService};
pub use whole::PresenceService;

/// The traits, for calls on a concrete service.
pub mod prelude {
    pub use super::{
        BackupService, BanService, ClusterService, ConnectService, GroupService, HealthService, RoomService,
        UserService, ViewService,
    };
}
