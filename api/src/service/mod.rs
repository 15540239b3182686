//! The interface between the API and a node. The crate `node` implements it; the API's tests have their own implementation.
//!
//! The API validates users, sessions and settings before it calls the service. Every call ends within a few seconds. It fails with
//! `Unavailable` if no home could be reached or if the home's response is unknown.

mod backup;
mod connection;
mod dnd;
mod error;
mod gateway;
mod group_scope;
mod private_data;
mod socket_memory;

pub use backup::BackupChunk;
pub use connection::{
    ConnectRequest, Connection, Delivery, Disconnect, GoodbyeReason, NewSession, StreamRequest, WatchedContacts,
    Welcome,
};
pub use dnd::DndState;
pub use error::ServiceError;
pub use gateway::{ConnectedGateway, GatewayLease, GatewayRequest, GatewayStreams};
pub use group_scope::GroupScope;
pub use private_data::PrivateData;
pub use socket_memory::SocketMemory;

use crate::model::{
    change_feed::{FeedStart, FeedUpdate},
    repair::RepairStatus,
    rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal},
    stats::NodeStats,
    top::ClusterTop,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, GroupSize, Located},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use rollcall_presence::{
    Activity, CommandReply, Device, GroupId, HistoryEntry, Intent, ListKind, MemberId, Meta, NodeName, PartitionId,
    Privacy, Profile, PublicPresence, RequestKey, RoomId, SessionId, SessionKind, SessionStatus, SessionUpdate, Status,
    StatusSetting, UnixMs, UserId, Viewer, dnd::DndChange, groups::ActiveGroups, restrictions::UserToken,
};
use serde::Serialize;
use std::{collections::BTreeSet, time::Duration};
use utoipa::ToSchema;

/// A presence as a viewer may see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VisiblePresence {
    /// The presence. A user that the viewer may not see looks like one that was never online.
    pub presence: PublicPresence,
    /// True if this node could not confirm the presence with the user's home.
    pub stale: bool,
}

/// A live session, as its owner sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveSession {
    /// Its id.
    pub session: SessionId,
    /// The device.
    pub device: Device,
    /// Whether the user is active or idle.
    pub activity: Activity,
    /// The session status and its text.
    pub session_status: SessionStatus,
    /// How the session shows that it is alive.
    pub kind: SessionKind,
    /// When it was opened.
    pub opened: UnixMs,
    /// The last contact that the home knows of.
    pub last_heartbeat: UnixMs,
    /// Its metadata.
    pub meta: Meta,
    /// False in its grace period, and for a stream that is not open on its gateway's current connection.
    pub connected: bool,
}

/// The connected sessions of a user, regardless of invisibility and privacy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserActivity {
    /// Whether any session is connected.
    pub is_connected: bool,
    /// The distinct devices of those that are active, sorted.
    pub devices: Vec<Device>,
    /// Whether the manual status or a session status is `dnd`, or a snooze or quiet hours are active.
    pub dnd: bool,
    /// True if the user's home could not confirm this.
    pub stale: bool,
}

/// The first rule that decides whether a viewer may see a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum VisibilityReason {
    /// The viewer is the user.
    #[serde(rename = "self")]
    Own,
    /// The user blocks the viewer.
    BlockedByUser,
    /// The viewer blocks the user.
    BlockedByViewer,
    /// Every user may see every other.
    Everyone,
    /// The viewer is in the user's contacts.
    Contact,
    /// They share a group.
    Group,
    /// Nothing permits the view.
    NotAContact,
}

/// Why a viewer may see a user, or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The rule that decides.
    pub reason: VisibilityReason,
    /// The groups that they share, sorted.
    pub groups: Vec<GroupId>,
    /// Whether the user's manual status is `invisible`.
    pub is_invisible: bool,
}

/// One page of an ordered list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T, C> {
    /// The items of this page.
    pub items: Vec<T>,
    /// The position of the last item, from which the next page continues; `None` on the last page.
    pub next: Option<C>,
}

/// Selects history entries; the newest come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryQuery {
    /// Only entries from this time on.
    pub from: UnixMs,
    /// Only entries before this time.
    pub to: UnixMs,
    /// The largest number of entries, 1 to 1,000.
    pub limit: usize,
    /// Only entries with a lower sequence number.
    pub before: Option<u64>,
}

/// Selects users by the status that they are shown with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusQuery {
    /// The statuses. Only the members of a group can be listed with `Offline`.
    pub statuses: Vec<Status>,
    /// The largest number of users, 1 to 1,000.
    pub limit: usize,
    /// Only users after this position.
    pub after: Option<UserPosition>,
}

/// A position in the order of all users: by partition, then by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserPosition {
    /// The partition.
    pub partition: PartitionId,
    /// The user before this position; `None` before the first user of the partition.
    pub after: Option<UserId>,
}

/// One page of a group's members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupPage {
    /// The members, as the viewer sees them.
    pub presences: Vec<VisiblePresence>,
    /// Where the next page begins; `None` on the last page.
    pub next: Option<UserPosition>,
    /// How many members were looked at for this page.
    pub scanned: usize,
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, ToSchema)]
pub struct RestoreCounts {
    /// The number of users restored from the backup.
    pub restored: u64,
    /// The number of users skipped because they already exist.
    pub left_alone: u64,
    /// How many of the skipped users were restored from the same backup earlier.
    pub restored_earlier: u64,
    /// The first 100 of the other skipped users.
    #[schema(value_type = Vec<crate::model::refs::UserId>)]
    pub skipped_users: Vec<UserId>,
}

/// The presence service as one node offers it, for users of any home.
#[async_trait]
pub trait PresenceService: Send + Sync + 'static {
    /// Executes a write at the user's home and returns once it is durable.
    ///
    /// # Errors
    /// [`ServiceError`]. Only after `Unavailable` may the write still take effect.
    async fn write(&self, user: &UserId, intent: Intent, key: Option<RequestKey>)
    -> Result<CommandReply, ServiceError>;

    /// Records a heartbeat of a session. The update is made durable if it changes anything.
    ///
    /// # Errors
    /// `UnknownSession` or `UserDeleted` when it has ended.
    async fn heartbeat(
        &self,
        user: &UserId,
        session: &SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> Result<(), ServiceError>;

    /// The live sessions of a user, oldest first.
    async fn sessions(&self, user: &UserId) -> Result<Vec<LiveSession>, ServiceError>;

    /// Whether `users` are at a device, in the given order, duplicates included.
    async fn activity(&self, users: &[UserId]) -> Result<Vec<UserActivity>, ServiceError>;

    /// Why `viewer` may see `user` through the groups in `scope`, or not.
    async fn explain(&self, user: &UserId, viewer: &UserId, scope: &GroupScope) -> Result<Explanation, ServiceError>;

    /// When the ban of a user ends, if there is one.
    async fn banned_until(&self, user: &UserId) -> Result<Option<UnixMs>, ServiceError>;

    /// One page of the banned users in byte order, each with the end of the ban. A page before the last may be short, or empty.
    async fn bans(&self, after: Option<UserId>, limit: usize) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError>;

    /// What only an export shows of a user.
    async fn private_data(&self, user: &UserId) -> Result<PrivateData, ServiceError>;

    /// The snooze and the quiet hours of a user.
    async fn dnd(&self, user: &UserId) -> Result<DndState, ServiceError>;

    /// Changes them, like a [`write`](Self::write), and returns the result.
    async fn change_dnd(
        &self,
        user: &UserId,
        change: DndChange,
        key: Option<RequestKey>,
    ) -> Result<DndState, ServiceError>;

    /// Whether a schedule can use the time zone with this name.
    fn has_time_zone(&self, name: &str) -> bool;

    /// Fails with `Denied` if the token is revoked or its user is banned. Without the user's home, a replica decides.
    async fn check_token(&self, token: UserToken) -> Result<(), ServiceError>;

    /// The users of a room's listed, visible members.
    async fn room_users(&self, room: &RoomId) -> Result<BTreeSet<UserId>, ServiceError>;

    /// The manual status and the presence of a user.
    async fn status(&self, user: &UserId) -> Result<(StatusSetting, VisiblePresence), ServiceError>;

    /// One page of a list, in byte order of the ids, starting after `after`.
    async fn list(
        &self,
        user: &UserId,
        list: ListKind,
        after: Option<UserId>,
        limit: usize,
    ) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError>;

    /// The privacy options of a user.
    async fn privacy(&self, user: &UserId) -> Result<Privacy, ServiceError>;

    /// The profiles of `users` as `viewer` may see them, in the given order, duplicates included.
    async fn profiles(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<Profile>, ServiceError>;

    /// The presences of `users` as `viewer` may see them, in the given order, duplicates included.
    async fn presences(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<VisiblePresence>, ServiceError>;

    /// One page of the users that are shown with one of the wanted statuses. A page before the last may be short, or empty. A user
    /// that keeps such a status while the pages are read is on exactly one of them.
    ///
    /// # Errors
    /// `Unavailable` if one of the homes does not respond.
    async fn users_by_status(&self, wanted: StatusQuery) -> Result<Page<PublicPresence, UserPosition>, ServiceError>;

    /// Adds and removes members of a group, and returns once all changes are durable. After an error some may be applied.
    async fn change_members(&self, group: &GroupId, add: Vec<UserId>, remove: Vec<UserId>) -> Result<(), ServiceError>;

    /// Removes all members of a group. The time this takes grows with their number. After an error some may be removed.
    async fn delete_group(&self, group: &GroupId) -> Result<(), ServiceError>;

    /// Counts the members of a group.
    async fn group_size(&self, group: &GroupId) -> Result<GroupSize, ServiceError>;

    /// One page of a group's members, paged like [`users_by_status`](Self::users_by_status). `NotAMember` unless the viewer is a member
    /// or a service.
    async fn group_members(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        group: &GroupId,
        wanted: StatusQuery,
    ) -> Result<GroupPage, ServiceError>;

    /// One page of a user's groups within `scope`, in byte order, starting after `after`.
    async fn user_groups(
        &self,
        user: &UserId,
        scope: &GroupScope,
        after: Option<GroupId>,
        limit: usize,
    ) -> Result<Page<(GroupId, UnixMs), GroupId>, ServiceError>;

    /// Sets a user's groups to the claim of a token, as far as the user's mark permits. It writes only if the list changes. If the home is
    /// unreachable, a replica may confirm that it does not.
    ///
    /// # Errors
    /// `LimitExceeded`; `Unavailable` without a quorum for a needed change, and while a node runs a version without groups.
    async fn sync_groups(&self, user: &UserId, groups: Vec<GroupId>, issued_at_s: u64) -> Result<(), ServiceError>;

    /// Joins or renews the groups that a token names, and drops those that have expired. Most calls write nothing.
    ///
    /// # Errors
    /// `LimitExceeded`; `Unavailable` if a group has to be joined without a quorum.
    async fn use_groups(&self, user: &UserId, claim: ActiveGroups) -> Result<(), ServiceError>;

    /// Returns the change feed after a position. The first item has no changes, only the position. If the stream is read slowly, it
    /// keeps only the latest state of each user.
    ///
    /// # Errors
    /// `Unavailable` if one of the homes does not respond.
    async fn change_feed(&self, from: FeedStart) -> Result<BoxStream<'static, FeedUpdate>, ServiceError>;

    /// One page of a user's history, newest entry first.
    async fn history(&self, user: &UserId, query: HistoryQuery) -> Result<Page<HistoryEntry, u64>, ServiceError>;

    /// Registers a connection. Its session is durable when this returns.
    ///
    /// # Errors
    /// `LimitExceeded`, `Unavailable`.
    async fn connect(&self, request: ConnectRequest) -> Result<(Welcome, Box<dyn Connection>), ServiceError>;

    /// The same for a client that has been `queued` in front of the service. Dropping the future leaves nothing half open.
    async fn connect_after(
        &self,
        request: ConnectRequest,
        _queued: Duration,
    ) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        self.connect(request).await
    }

    /// Registers a gateway, or resumes one. This needs the homes of a majority of the partitions.
    async fn connect_gateway(&self, request: GatewayRequest) -> Result<ConnectedGateway, ServiceError>;

    /// One page of a room's listed members, in the order of their ids.
    ///
    /// # Errors
    /// `Unavailable` while the room's home does not respond, or does not know the members yet.
    async fn room_members(
        &self,
        room: &RoomId,
        after: Option<MemberId>,
        limit: usize,
        with_invisible: bool,
    ) -> Result<MemberPage, ServiceError>;

    /// One page of all rooms, the largest first.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn rooms(&self, after: Option<RoomTotal>, limit: usize) -> Result<RoomPage, ServiceError>;

    /// The number of members in each of these rooms.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn room_totals(&self, rooms: &[RoomId]) -> Result<Vec<RoomSummary>, ServiceError>;

    /// Removes all connections of a user from a room.
    ///
    /// # Errors
    /// `Unavailable`. Some connections may be removed then; it is safe to repeat the call.
    async fn remove_from_room(&self, room: &RoomId, user: &UserId) -> Result<(), ServiceError>;

    /// The state of the whole cluster, as far as this node can confirm it.
    async fn cluster_status(&self) -> ClusterStatus;

    /// The statistics of each node for the last 15 minutes.
    async fn cluster_stats(&self) -> ClusterFigures;

    /// The largest sources of load on the reachable nodes.
    async fn cluster_top(&self) -> Result<ClusterTop, ServiceError>;

    /// Up to `limit` cluster events, newest first. They come from this node's copy, so this needs no quorum.
    fn cluster_events(&self, limit: usize) -> Result<ClusterEvents, ServiceError>;

    /// The cluster's protocol version: the highest that every node supports. The API rejects input that needs a newer one, because some
    /// nodes could not read it.
    fn protocol_version(&self) -> u16;

    /// The partition of a user, with its leader and replicas.
    async fn locate(&self, user: &UserId) -> Located;

    /// Starts to move all replicas and connections away from a node.
    async fn drain(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Cancels the drain of a node. Does nothing if the node is not draining.
    async fn undrain(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Changes the replication factor. The replicas move afterward.
    async fn set_replication(&self, replication: u8) -> Result<(), ServiceError>;

    /// Starts to even out the connections over the nodes. Returns how many are yet to be closed.
    async fn rebalance(&self) -> Result<u64, ServiceError>;

    /// Raises the cluster to this binary's protocol version, and returns it.
    async fn finalize(&self) -> Result<u16, ServiceError>;

    /// Starts to rebuild a node's replicas on other nodes, and removes the node from the cluster afterwards.
    async fn remove(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    async fn repair(&self, lost: &[NodeName], dry_run: bool) -> Result<RepairStatus, ServiceError>;

    /// Streams a backup of all users of the cluster. The backup is produced while it is read, and dropping the stream ends it. The
    /// last bytes of an incomplete backup say that it is incomplete.
    ///
    /// # Errors
    /// `Unavailable` if another backup is running.
    async fn backup(&self) -> Result<BoxStream<'static, BackupChunk>, ServiceError>;

    /// Records the current time as that of the last good backup.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    async fn confirm_backup(&self) -> Result<(), ServiceError>;

    /// Restores the users in `items`, which is a part of a backup. Existing users are replaced only with `overwrite`.
    ///
    /// # Errors
    /// After `Malformed` or `Conflict` nothing changed. After `Unavailable` some users may be restored; it is safe to repeat the
    /// call.
    async fn restore(
        &self,
        items: Bytes,
        overwrite: bool,
        key: Option<RequestKey>,
    ) -> Result<RestoreCounts, ServiceError>;

    /// Ends the cluster's wait for a restore, if it awaits one.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    async fn complete_restore(&self) -> Result<(), ServiceError>;

    /// Checks that calls other than administration may be served.
    ///
    /// # Errors
    /// `Unavailable` while the cluster awaits a restore.
    fn admit_client(&self) -> Result<(), ServiceError> {
        Ok(())
    }

    /// The metrics of this node. This waits up to a second for other nodes to report which partitions they lead.
    async fn stats(&self) -> NodeStats;

    /// Whether the node can serve requests. `Err` contains the reason why not.
    async fn ready(&self) -> Result<(), &'static str>;

    /// Whether the node's replicas have caught up once since its start.
    async fn has_caught_up(&self) -> bool;

    /// How much memory is left for socket buffers. It is called for every write.
    fn socket_memory(&self) -> SocketMemory {
        SocketMemory::Ample
    }

    /// Whether so many resumes wait in [`Self::connect_after`] that further handshakes should wait for one of those calls to end.
    fn has_resume_backlog(&self) -> bool {
        false
    }

    /// The error, with its retry delay, for a handshake that can wait no longer behind that backlog.
    fn reject_handshake(&self) -> ServiceError {
        ServiceError::Unavailable { why: "too many connections are being opened", after_ms: 1_000 }
    }

    /// Whether the node has no memory to spare for connections that have sent no request.
    fn is_low_on_memory(&self) -> bool {
        false
    }

    /// Whether the node has no memory left for idle HTTP connections.
    fn is_out_of_memory(&self) -> bool {
        false
    }
}
