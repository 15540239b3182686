//! The interface between the API and a node. The crate `node` implements it; the API's tests have their own implementation.
//!
//! The API validates users, sessions and settings before it calls the service. Every call ends within a few seconds. It fails with
//! `Unavailable` if no home could be reached or if the home's response is unknown.

mod error;

pub use crate::auth::group_scope::GroupScope;
pub use error::ServiceError;

use crate::{
    backup::BackupChunk,
    change_feed::{FeedStart, FeedUpdate},
    repair::RepairStatus,
    rooms::{MemberPage, RoomChanges, RoomEntry, RoomList, RoomPage, RoomSummary, RoomTotal},
    roster::{RosterChanges, RosterList},
    stats::NodeStats,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, EncodedPresence, GroupSize, Located},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use rollcall_presence::{
    Activity, CommandReply, Device, GroupId, HistoryEntry, Intent, ListKind, MemberId, Meta, NodeName, PartitionId,
    Privacy, Profile, PublicPresence, RequestKey, RoomId, SessionId, SessionKind, SessionStatus, Status, StatusSetting,
    UnixMs, UserId, Viewer, groups::ActiveGroups,
};
use serde::Serialize;
use std::{
    sync::Arc,
    task::{Context, Poll},
};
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, ToSchema)]
pub struct RestoreCounts {
    /// The number of users restored from the backup.
    pub restored: u64,
    /// The number of users skipped because they already exist.
    pub left_alone: u64,
}

/// A request to serve a WebSocket or an event stream.
#[derive(Debug, Clone)]
pub struct ConnectRequest {
    /// The user that connects.
    pub viewer: Viewer,
    /// The groups that its token may use.
    pub group_scope: GroupScope,
    /// The session of the connection; `None` for an observer.
    pub session: Option<NewSession>,
    /// Whether the connection watches the user's contacts, including later changes of that list.
    pub watch_contacts: bool,
    /// Whether the connection is sent the user's own manual status, initially and after each change.
    pub setting: bool,
}

/// The session that a connection opens or resumes.
#[derive(Debug, Clone)]
pub struct NewSession {
    /// The device that connects.
    pub device: Device,
    /// The resume token of an earlier session, as the client sent it. An expired or unknown token, or one of another user, opens a
    /// new session.
    pub resume: Option<String>,
}

/// The first message on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Welcome {
    /// The session, `None` for an observer.
    pub session: Option<SessionId>,
    /// Whether the connection resumed an earlier session.
    pub resumed: bool,
    /// The node that serves the connection.
    pub node: NodeName,
    /// The token that resumes this session later; `None` for an observer.
    pub resume: Option<String>,
}

/// Why the server closes a connection. The values are the WebSocket close codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GoodbyeReason {
    /// The node is being drained.
    Drain = 4000,
    /// The token has expired.
    TokenExpired = 4001,
    /// A newer connection took over the session.
    Replaced = 4002,
    /// The session was ended, or the user deleted.
    Revoked = 4003,
    /// The client reads too slowly.
    Slow = 4004,
    /// The node shuts down.
    Shutdown = 4005,
    /// The node lost contact with the cluster.
    Isolated = 4006,
}

impl GoodbyeReason {
    /// All reasons.
    pub const ALL: [Self; 7] =
        [Self::Drain, Self::TokenExpired, Self::Replaced, Self::Revoked, Self::Slow, Self::Shutdown, Self::Isolated];

    /// The name of the reason on the wire.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::TokenExpired => "token_expired",
            Self::Replaced => "replaced",
            Self::Revoked => "revoked",
            Self::Slow => "slow",
            Self::Shutdown => "shutdown",
            Self::Isolated => "isolated",
        }
    }
}

/// Something to send on a connection.
#[derive(Debug)]
pub enum Delivery {
    /// Changed presences of watched users, at most one for each user and at most 500 together.
    Presences(Vec<Arc<EncodedPresence>>),
    /// Contacts that are no longer watched.
    Unwatched(Vec<UserId>),
    /// Changes of the contact list: each user, and whether it is a contact now. Delivered only after [`Connection::track_contacts`].
    Contacts(Vec<(UserId, bool)>),
    /// The user's current manual status.
    ManualStatus(Arc<StatusSetting>),
    /// The complete list of a room. It replaces the client's list.
    RoomList(Box<RoomList>),
    /// Changes in a room.
    RoomChanges(Arc<RoomChanges>),
    /// The connection was removed from the room. It gets nothing more about the room.
    RoomRemoved(RoomId),
    /// The whole roster of a group. It replaces the client's.
    Roster(Box<RosterList>),
    /// Changes of a roster.
    RosterChanges(Box<RosterChanges>),
    /// The user is no longer a member of a followed group. The connection gets nothing more about the group.
    Unfollowed(GroupId),
    /// The server closes the connection.
    Goodbye {
        /// Why the server closes it.
        reason: GoodbyeReason,
        /// How long the client should wait before it reconnects, ms.
        after_ms: u64,
    },
}

/// The user's contacts, for a client that already knows some of them.
#[derive(Debug, Clone, Default)]
pub struct WatchedContacts {
    /// The presences that are newer than the known versions, and those of all contacts that the client did not know.
    pub presences: Vec<Arc<EncodedPresence>>,
    /// Users that the client knows as contacts but that have been removed from the list.
    pub unwatched: Vec<UserId>,
    /// The number of contacts.
    pub count: usize,
}

/// How a connection ended. This decides what happens to its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// The client closed the connection with code 1000 or without a code, or the session was revoked. The session ends now.
    Closed,
    /// The connection ended in any other way. The session stays alive for its grace period.
    Lost {
        /// The last contact with the client.
        last_contact: UnixMs,
    },
}

/// A served connection. Dropping it without [`close`](Connection::close) counts as a connection lost now.
#[async_trait]
pub trait Connection: Send + 'static {
    /// Returns what to send next. Only one task may poll it. The latest presence of a watched user replaces an older one that is
    /// still pending.
    fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Delivery>;

    /// Ready when [`poll_delivery`](Self::poll_delivery) would return something. The delivery stays pending, and newer state may
    /// still replace it. Otherwise the task is woken when there is something. An implementation that does not know may always return
    /// ready; this costs a timer for each delivery.
    fn poll_pending(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let _ = cx;
        Poll::Ready(())
    }

    /// Starts watching `users`, each with the version that the client already has, if any. Returns the snapshot for the
    /// request. For users with a known version it contains only newer presences, and version 0 for those that the client may no
    /// longer see. It includes everything that was pending for these users.
    ///
    /// # Errors
    /// `LimitExceeded` (`watches`) or `Unavailable`; nothing changed.
    async fn watch(&mut self, users: Vec<(UserId, Option<u64>)>) -> Result<Vec<Arc<EncodedPresence>>, ServiceError>;

    /// Returns the snapshot of the user's contacts that follows `welcome`, if the connection watches them. Called once.
    ///
    /// # Errors
    /// `Unavailable`; the client has to connect again.
    async fn contacts_snapshot(&mut self) -> Result<Vec<Arc<EncodedPresence>>, ServiceError>;

    /// Follows the user's contacts from now on, including later changes of that list. `known` has the contacts that the client knows,
    /// each with its version.
    ///
    /// # Errors
    /// `LimitExceeded` (`watches per user`) or `Unavailable`; nothing changed.
    async fn watch_contacts(&mut self, known: Vec<(UserId, u64)>) -> Result<WatchedContacts, ServiceError>;

    /// Delivers [`Delivery::Contacts`] from now on, while the contacts are watched.
    fn track_contacts(&mut self);

    /// Takes the content of a pending [`Delivery::Contacts`].
    fn take_contact_changes(&mut self) -> Vec<(UserId, bool)>;

    /// Stops watching `users`. No delivery about them follows.
    async fn unwatch(&mut self, users: Vec<UserId>) -> Result<(), ServiceError>;

    /// Marks the session as active or idle, and replaces its session status. `None` leaves either unchanged. Returns once the change
    /// is durable.
    ///
    /// # Errors
    /// `UnknownSession` when it has ended, or `Unavailable`.
    async fn activity(
        &mut self,
        activity: Option<Activity>,
        session_status: Option<SessionStatus>,
    ) -> Result<(), ServiceError>;

    /// Joins a room, or replaces the connection's entry in it. `entry` is `None` for a connection without a session, which only watches.
    /// The changes after the returned list are delivered.
    ///
    /// # Errors
    /// `LimitExceeded` or `Unavailable`; nothing changed.
    async fn join_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> Result<RoomList, ServiceError>;

    /// Replaces the state of the connection's member. The caller runs the future in a task of its own, and one at a time for each room.
    ///
    /// # Errors
    /// `NotInRoom`, or `Unavailable`; nothing changed.
    fn set_room_state(&self, room: &RoomId, state: Meta) -> BoxFuture<'static, Result<(), ServiceError>>;

    /// Leaves a room and stops its deliveries.
    async fn leave_room(&mut self, room: &RoomId);

    /// The rooms that the connection is in.
    fn rooms(&self) -> Vec<RoomId>;

    /// Names the rooms that only a group permits, each with that group, in place of those named before. Once the user is not in the
    /// group, the service removes the connection from the room, even if it is not polled or is in its grace period.
    fn require_groups(&mut self, rooms: Vec<(RoomId, GroupId)>);

    /// Follows a group, or returns its roster again. The changes after the returned roster are delivered.
    ///
    /// # Errors
    /// `NotAMember`, `LimitExceeded` or `Unavailable`; nothing changed.
    async fn follow_group(&mut self, group: GroupId) -> Result<RosterList, ServiceError>;

    /// Stops following a group. No delivery about it follows.
    fn unfollow_group(&mut self, group: &GroupId);

    /// Replaces the groups that the connection may use, for a new token. No later delivery shows anything through other groups.
    async fn set_group_scope(&mut self, scope: GroupScope);

    /// The user's current groups, as far as the connection may use them.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn groups(&mut self) -> Result<Arc<[GroupId]>, ServiceError>;

    /// Returns how many pending presences were replaced by newer ones since the last call.
    fn take_conflated(&mut self) -> u64 {
        0
    }

    /// Records contact with the client at `at`. This is cheap and never writes to disk.
    fn record_contact(&mut self, at: UnixMs);

    /// Ends the connection. If the session ends [now](Disconnect::Closed), this returns once it has ended. The session ends even if the
    /// caller does not wait.
    async fn close(self: Box<Self>, ending: Disconnect);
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

    /// Records a heartbeat of a session. Its activity and session status are made durable if they changed; `None` leaves either
    /// unchanged.
    ///
    /// # Errors
    /// `UnknownSession` or `UserDeleted` when it has ended.
    async fn heartbeat(
        &self,
        user: &UserId,
        session: &SessionId,
        activity: Option<Activity>,
        session_status: Option<SessionStatus>,
        key: Option<RequestKey>,
    ) -> Result<(), ServiceError>;

    /// The live sessions of a user, oldest first.
    async fn sessions(&self, user: &UserId) -> Result<Vec<LiveSession>, ServiceError>;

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

    /// The profile of a user as `viewer` may see it.
    async fn profile(&self, viewer: &Viewer, scope: &GroupScope, user: &UserId) -> Result<Profile, ServiceError>;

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
    /// `LimitExceeded`; `Unavailable` if a group has to be joined without a quorum, or before protocol version 6.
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
    async fn restore(&self, items: Bytes, overwrite: bool) -> Result<RestoreCounts, ServiceError>;

    /// The metrics of this node. This waits up to a second for other nodes to report which partitions they lead.
    async fn stats(&self) -> NodeStats;

    /// Whether the node can serve requests. `Err` contains the reason why not.
    async fn ready(&self) -> Result<(), &'static str>;
}
