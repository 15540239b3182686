//! An in-memory presence service with one node and no visibility checks. It uses the real state machine. Tests inject errors and delays.

mod connection;
mod users;

use async_trait::async_trait;
use bytes::Bytes;
use connection::{FakeConnection, Outbox};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use rollcall_api::{
    BackupChunk,
    change_feed::{FeedStart, FeedUpdate},
    rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::{
        Caller, ConnectRequest, ConnectedGateway, Connection, Disconnect, DndState, Explanation, GatewayRequest,
        GoodbyeReason, GroupPage, GroupScope, HistoryQuery, LiveSession, Page, PresenceService, PrivateData,
        RestoreCounts, ServiceError, StatusQuery, UserActivity, UserPosition, VisiblePresence, Welcome, prelude::*,
    },
    stats::NodeStats,
    wire::{ClusterFigures, ClusterStatus, GroupSize, Located},
};
use rollcall_presence::{
    Activity, CommandReply, Device, GroupId, HistoryEntry, Intent, ListKind, ManualStatus, MemberId, Meta, NodeName,
    PROTOCOL_VERSION, PartitionId, Privacy, Profile, PublicPresence, RequestKey, RoomId, SessionId, SessionKind,
    SessionUpdate, StatusSetting, UnixMs, UserId, Viewer, dnd::DndChange, groups::ActiveGroups,
    restrictions::UserToken,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::{OwnedMutexGuard, watch};
use users::Users;

/// The error for a call that this fake does not implement.
const NOT_REQUESTED: &str = "no test with this service requests it";

pub(crate) fn now() -> UnixMs {
    UnixMs::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}

/// The service, with the state that tests read and the errors that they set.
pub(crate) struct Fake {
    me: Weak<Fake>,
    users: Mutex<Users>,
    connections: Mutex<BTreeMap<u64, Outbox>>,
    next: AtomicU64,
    /// How the connections ended, in order.
    endings: watch::Sender<Vec<Disconnect>>,
    /// The error that every call returns.
    pub(crate) rejection: Mutex<Option<ServiceError>>,
    /// The error that the contacts' snapshot returns.
    pub(crate) contacts_rejection: Mutex<Option<ServiceError>>,
    /// Whether reads are marked stale.
    pub(crate) stale: Mutex<bool>,
    /// The protocol version of the simulated cluster.
    pub(crate) rules: Mutex<u16>,
    /// The number of calls that reached the service.
    pub(crate) calls: AtomicU64,
    /// The states and leaves that reached the service, in order. States of the room `slow` wait like writes.
    pub(crate) room_log: Mutex<Vec<String>>,
    /// Cloned by each connect of a user whose id starts with `held`. Those wait forever.
    pub(crate) held: Arc<()>,
    /// With how many of those the service reports a backlog of resumes.
    pub(crate) backlog_from: Mutex<usize>,
    /// Locked while writes must wait.
    gate: Arc<tokio::sync::Mutex<()>>,
}

impl Fake {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new_cyclic(|me| Self {
            me: me.clone(),
            users: Mutex::default(),
            connections: Mutex::default(),
            next: AtomicU64::new(1),
            endings: watch::Sender::default(),
            rejection: Mutex::default(),
            contacts_rejection: Mutex::default(),
            stale: Mutex::default(),
            rules: Mutex::new(PROTOCOL_VERSION),
            calls: AtomicU64::new(0),
            room_log: Mutex::default(),
            held: Arc::default(),
            backlog_from: Mutex::new(usize::MAX),
            gate: Arc::default(),
        })
    }

    /// Blocks writes, except to the user `urgent`, until the returned guard is dropped.
    pub(crate) fn hold_writes(&self) -> OwnedMutexGuard<()> {
        self.gate.clone().try_lock_owned().unwrap()
    }

    /// Opens a session directly in the service, not through the API.
    pub(crate) fn open_quietly(&self, user: &str) {
        self.open(&UserId::new(user).unwrap(), SessionKind::Http).unwrap();
    }

    /// Sets a status with a `meta` of about `bytes`, directly in the service.
    pub(crate) fn describe_quietly(&self, user: &str, bytes: usize) {
        let meta = Meta::from_compact_json(format!("{{\"k\":\"{}\"}}", "x".repeat(bytes)), bytes + 16).unwrap();
        let put = Intent::PutStatus { status: ManualStatus::Dnd, text: None, meta, expires_in_s: None };
        self.write_now(&UserId::new(user).unwrap(), put, None).unwrap();
    }

    /// Notifies all connections that these users are no longer watched.
    pub(crate) fn unwatch(&self, users: &[&str]) {
        for outbox in self.connections.lock().values_mut() {
            outbox.unwatched.extend(users.iter().map(|user| UserId::new(user).unwrap()));
            outbox.wake();
        }
    }

    /// Sends a goodbye to every connection.
    pub(crate) fn goodbye(&self, reason: GoodbyeReason, after_ms: u64) {
        for outbox in self.connections.lock().values_mut() {
            outbox.goodbye = Some((reason, after_ms));
            outbox.wake();
        }
    }

    /// How the connections ended. Waits until at least one has ended.
    pub(crate) async fn endings(&self) -> Vec<Disconnect> {
        self.endings.subscribe().wait_for(|endings| !endings.is_empty()).await.unwrap().clone()
    }

    /// How many signs of life the open connections gave.
    pub(crate) fn heard(&self) -> u64 {
        self.connections.lock().values().map(|o| o.heard).sum()
    }

    /// How many deliveries the open connections took.
    pub(crate) fn deliveries(&self) -> u64 {
        self.connections.lock().values().map(|o| o.deliveries).sum()
    }

    fn allowed(&self) -> Result<(), ServiceError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        self.rejection.lock().clone().map_or(Ok(()), Err)
    }

    fn write_now(&self, user: &UserId, intent: Intent, key: Option<RequestKey>) -> Result<CommandReply, ServiceError> {
        self.allowed()?;
        let mut users = self.users.lock();
        let response = users.write(user, intent, key, now())?;
        self.connections.lock().values_mut().for_each(|outbox| outbox.update(&users));
        Ok(response)
    }

    fn open(&self, user: &UserId, kind: SessionKind) -> Result<SessionId, ServiceError> {
        let session = SessionId::new(&format!("s-{}", self.next.fetch_add(1, Ordering::Relaxed))).unwrap();
        let open = Intent::OpenSession {
            session: session.clone(),
            device: Device::new("bot").unwrap(),
            activity: Activity::Active,
            kind,
            held_by: None,
            resume_hash: None,
        };
        self.write_now(user, open, None)?;
        Ok(session)
    }

    fn seen(&self, user: &UserId) -> VisiblePresence {
        VisiblePresence { presence: self.users.lock().seen(user), stale: *self.stale.lock() }
    }
}

fn name() -> NodeName {
    NodeName::new("n1").unwrap()
}

impl PresenceService for Fake {}

#[async_trait]
impl UserService for Fake {
    async fn write(
        &self,
        _: &Caller,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Result<CommandReply, ServiceError> {
        let _open = if user.as_str() == "urgent" { None } else { Some(self.gate.lock().await) };
        self.write_now(user, intent, key)
    }

    async fn heartbeat(
        &self,
        _: &Caller,
        user: &UserId,
        session: &SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> Result<(), ServiceError> {
        match Intent::for_session_update(session.clone(), update) {
            Some(intent) => self.write_now(user, intent, key).map(drop),
            None => self.allowed(),
        }
    }

    async fn sessions(&self, _: &Caller, _: &UserId) -> Result<Vec<LiveSession>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn private_data(&self, _: &Caller, _: &UserId) -> Result<PrivateData, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn dnd(&self, _: &Caller, _: &UserId) -> Result<DndState, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn change_dnd(
        &self,
        _: &Caller,
        _: &UserId,
        _: DndChange,
        _: Option<RequestKey>,
    ) -> Result<DndState, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    fn has_time_zone(&self, _: &str) -> bool {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn status(&self, _: &Caller, user: &UserId) -> Result<(StatusSetting, VisiblePresence), ServiceError> {
        self.allowed()?;
        let setting = self.users.lock().record(user).setting;
        Ok((setting, self.seen(user)))
    }

    async fn list(
        &self,
        _: &Caller,
        _: &UserId,
        _: ListKind,
        _: Option<UserId>,
        _: usize,
    ) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError> {
        self.allowed().map(|()| Page { items: Vec::new(), next: None })
    }

    async fn privacy(&self, _: &Caller, _: &UserId) -> Result<Privacy, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn history(&self, _: &Caller, _: &UserId, _: HistoryQuery) -> Result<Page<HistoryEntry, u64>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }
}

#[async_trait]
impl ViewService for Fake {
    async fn activity(&self, _: &[UserId]) -> Result<Vec<UserActivity>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn explain(&self, _: &UserId, _: &UserId, _: &GroupScope) -> Result<Explanation, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn profiles(
        &self,
        _: &Caller,
        _: &Viewer,
        _: &GroupScope,
        _: &[UserId],
    ) -> Result<Vec<Profile>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn presences(
        &self,
        _: &Caller,
        _: &Viewer,
        _: &GroupScope,
        requested: &[UserId],
    ) -> Result<Vec<VisiblePresence>, ServiceError> {
        self.allowed()?;
        Ok(requested.iter().map(|user| self.seen(user)).collect())
    }

    async fn users_by_status(&self, _: StatusQuery) -> Result<Page<PublicPresence, UserPosition>, ServiceError> {
        self.allowed().map(|()| Page { items: Vec::new(), next: None })
    }

    async fn change_feed(&self, _: FeedStart) -> Result<BoxStream<'static, FeedUpdate>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }
}

#[async_trait]
impl BanService for Fake {
    async fn banned_until(&self, _: &UserId) -> Result<Option<UnixMs>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn bans(&self, _: Option<UserId>, _: usize) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn check_token(&self, _: UserToken) -> Result<(), ServiceError> {
        Ok(())
    }
}

#[async_trait]
impl GroupService for Fake {
    async fn change_members(&self, _: &GroupId, _: Vec<UserId>, _: Vec<UserId>) -> Result<(), ServiceError> {
        self.allowed()
    }

    async fn delete_group(&self, _: &GroupId) -> Result<(), ServiceError> {
        self.allowed()
    }

    async fn group_size(&self, group: &GroupId) -> Result<GroupSize, ServiceError> {
        self.allowed().map(|()| GroupSize { group: group.clone(), members: 0, online: 0 })
    }

    async fn group_members(
        &self,
        _: &Caller,
        _: &Viewer,
        _: &GroupScope,
        _: &GroupId,
        _: StatusQuery,
    ) -> Result<GroupPage, ServiceError> {
        self.allowed().map(|()| GroupPage { presences: Vec::new(), next: None, scanned: 0 })
    }

    async fn user_groups(
        &self,
        _: &Caller,
        _: &UserId,
        _: &GroupScope,
        _: Option<GroupId>,
        _: usize,
    ) -> Result<Page<(GroupId, UnixMs), GroupId>, ServiceError> {
        self.allowed().map(|()| Page { items: Vec::new(), next: None })
    }

    async fn sync_groups(&self, _: &Caller, _: &UserId, _: Vec<GroupId>, _: u64) -> Result<(), ServiceError> {
        self.allowed()
    }

    async fn use_groups(&self, _: &Caller, _: &UserId, _: ActiveGroups) -> Result<(), ServiceError> {
        self.allowed()
    }
}

#[async_trait]
impl RoomService for Fake {
    async fn room_users(&self, _: &RoomId) -> Result<BTreeSet<UserId>, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn room_members(
        &self,
        _: &RoomId,
        _: Option<MemberId>,
        _: usize,
        _: bool,
    ) -> Result<MemberPage, ServiceError> {
        self.allowed().map(|()| MemberPage { total: 0, members: Vec::new(), next: None, stale: false })
    }

    async fn rooms(&self, _: Option<RoomTotal>, _: usize) -> Result<RoomPage, ServiceError> {
        self.allowed().map(|()| RoomPage { rooms: Vec::new(), next: None, stale: false })
    }

    async fn room_totals(&self, rooms: &[RoomId]) -> Result<Vec<RoomSummary>, ServiceError> {
        self.allowed()
            .map(|()| rooms.iter().map(|room| RoomSummary { room: room.clone(), total: 0, stale: false }).collect())
    }

    async fn remove_from_room(&self, _: &RoomId, _: &UserId) -> Result<(), ServiceError> {
        self.allowed()
    }
}

#[async_trait]
impl ConnectService for Fake {
    async fn connect(&self, request: ConnectRequest) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        self.allowed()?;
        let user = request.viewer.user;
        if user.as_str().starts_with("held") {
            let _held = self.held.clone();
            std::future::pending::<()>().await;
        }
        let session = request.session.map(|_| self.open(&user, SessionKind::WebSocket)).transpose()?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.connections.lock().insert(number, Outbox::new(user, session.clone()));
        let connection = FakeConnection { fake: self.me.upgrade().unwrap(), number, ending: None };
        let resume = session.as_ref().map(ToString::to_string);
        Ok((Welcome { session, resumed: false, node: name(), resume }, Box::new(connection)))
    }

    async fn connect_gateway(&self, _: GatewayRequest) -> Result<ConnectedGateway, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    fn has_resume_backlog(&self) -> bool {
        Arc::strong_count(&self.held) > *self.backlog_from.lock()
    }
}

#[async_trait]
impl ClusterService for Fake {
    async fn cluster_status(&self) -> ClusterStatus {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn cluster_stats(&self) -> ClusterFigures {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn cluster_top(&self) -> Result<rollcall_api::top::ClusterTop, ServiceError> {
        Ok(Default::default())
    }

    fn cluster_events(&self, _: usize) -> Result<rollcall_api::wire::ClusterEvents, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    fn protocol_version(&self) -> u16 {
        *self.rules.lock()
    }

    async fn locate(&self, user: &UserId) -> Located {
        Located { user: user.clone(), partition: PartitionId(0), leader: Some(name()), replicas: vec![name()] }
    }

    async fn drain(&self, _: &NodeName) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn undrain(&self, _: &NodeName) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn set_replication(&self, _: u8) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn rebalance(&self) -> Result<u64, ServiceError> {
        Ok(0)
    }

    async fn finalize(&self) -> Result<u16, ServiceError> {
        Ok(self.protocol_version())
    }

    async fn remove(&self, _: &NodeName) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn repair(&self, _: &[NodeName], _: bool) -> Result<rollcall_api::repair::RepairStatus, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }
}

#[async_trait]
impl BackupService for Fake {
    async fn backup(&self) -> Result<BoxStream<'static, BackupChunk>, ServiceError> {
        // More than the buffers of a connection hold.
        Ok(Box::pin(futures::stream::iter(vec![BackupChunk::from(vec![0; 1 << 20]); 16])))
    }

    async fn confirm_backup(&self) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn restore(&self, _: Bytes, _: bool, _: Option<RequestKey>) -> Result<RestoreCounts, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    async fn complete_restore(&self) -> Result<(), ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }
}

#[async_trait]
impl HealthService for Fake {
    async fn stats(&self) -> NodeStats {
        let frames_sent = [(name(), 3)].into();
        NodeStats { node: "n1".into(), frames_sent, rss_bytes: Some(1), ..NodeStats::default() }
    }

    async fn ready(&self) -> Result<(), &'static str> {
        self.allowed().map_err(|_| "no quorum")
    }

    async fn has_caught_up(&self) -> bool {
        false
    }
}
