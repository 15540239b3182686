//! The union of the services.

use super::{
    backup::BackupService, bans::BanService, cluster::ClusterService, connect::ConnectService, groups::GroupService,
    health::HealthService, presences::ViewService, rooms::RoomService, users::UserService,
};

/// All that one node offers, for users of any home.
pub trait PresenceService:
    BackupService
    + BanService
    + ClusterService
    + ConnectService
    + GroupService
    + HealthService
    + RoomService
    + UserService
    + ViewService
    + 'static
{
}
