//! An in-memory presence service with one node and no visibility checks. It uses the real state machine. Tests inject errors and delays.

mod connection;
mod users;

use bytes::Bytes;
use connection::{FakeConnection, Outbox};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use rollcall_api::{
    BackupChunk,
    change_feed::{FeedStart, FeedUpdate},
    rooms::{MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::{
        Caller, ConnectRequest, ConnectedGateway, Connection, Disconnect, DndState, Explanation, GatewayRequest,
        GoodbyeReason, GroupPage, GroupScope, HistoryQuery, LiveSession, Page, PresenceService, PrivateData,
        RestoreCounts, RestoreOptions, ServiceError, ServiceFuture, StatusQuery, UserActivity, UserPosition,
        VisiblePresence, Welcome, prelude::*,
    },
    stats::NodeStats,
    wire::{ClusterFigures, ClusterStatus, GroupSize, Located},
};
use rollcall_presence::{
    Activity, CommandReply, Device, GroupId, HistoryEntry, Intent, ListKind, ManualStatus, MemberId, Meta, NodeName,
    PROTOCOL_VERSION, PartitionId, Privacy, Profile, PublicPresence, RequestKey, RoomId, SessionId, SessionKind,
    SessionSpec, SessionUpdate, StatusSetting, StatusWrite, UnixMs, UserId, Viewer, dnd::DndChange,
    groups::ActiveGroups, restrictions::UserToken,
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
        let put = Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, None, meta, None));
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
        let (id, device, activity) = (session.clone(), Device::new("bot").unwrap(), Activity::Active);
        let open = match kind {
            SessionKind::WebSocket => SessionSpec::WebSocket(id, device, activity, None, None),
            _ => SessionSpec::Http(id, device, activity.into()),
        };
        self.write_now(user, open.into(), None)?;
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

impl UserService for Fake {
    fn write<'a>(
        &'a self,
        _: &'a Caller,
        user: &'a UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'a, CommandReply> {
        Box::pin(async move {
            let _open = if user.as_str() == "urgent" { None } else { Some(self.gate.lock().await) };
            self.write_now(user, intent, key)
        })
    }

    fn heartbeat<'a>(
        &'a self,
        _: &'a Caller,
        user: &'a UserId,
        session: &'a SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            match Intent::for_session_update(session.clone(), update) {
                Some(intent) => self.write_now(user, intent, key).map(drop),
                None => self.allowed(),
            }
        })
    }

    fn sessions<'a>(&'a self, _: &'a Caller, _: &'a UserId) -> ServiceFuture<'a, Vec<LiveSession>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn private_data<'a>(&'a self, _: &'a Caller, _: &'a UserId) -> ServiceFuture<'a, PrivateData> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn dnd<'a>(&'a self, _: &'a Caller, _: &'a UserId) -> ServiceFuture<'a, DndState> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn change_dnd<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a UserId,
        _: DndChange,
        _: Option<RequestKey>,
    ) -> ServiceFuture<'a, DndState> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn has_time_zone(&self, _: &str) -> bool {
        unreachable!("{NOT_REQUESTED}")
    }

    fn status<'a>(&'a self, _: &'a Caller, user: &'a UserId) -> ServiceFuture<'a, (StatusSetting, VisiblePresence)> {
        Box::pin(async move {
            self.allowed()?;
            let setting = self.users.lock().record(user).setting;
            Ok((setting, self.seen(user)))
        })
    }

    fn list<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a UserId,
        _: ListKind,
        _: Option<UserId>,
        _: usize,
    ) -> ServiceFuture<'a, Page<(UserId, UnixMs), UserId>> {
        Box::pin(async move { self.allowed().map(|()| Page { items: Vec::new(), next: None }) })
    }

    fn privacy<'a>(&'a self, _: &'a Caller, _: &'a UserId) -> ServiceFuture<'a, Privacy> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn history<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a UserId,
        _: HistoryQuery,
    ) -> ServiceFuture<'a, Page<HistoryEntry, u64>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }
}

impl ViewService for Fake {
    fn activity<'a>(&'a self, _: &'a [UserId]) -> ServiceFuture<'a, Vec<UserActivity>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn explain<'a>(&'a self, _: &'a UserId, _: &'a UserId, _: &'a GroupScope) -> ServiceFuture<'a, Explanation> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn profiles<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a Viewer,
        _: &'a GroupScope,
        _: &'a [UserId],
    ) -> ServiceFuture<'a, Vec<Profile>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn presences<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a Viewer,
        _: &'a GroupScope,
        requested: &'a [UserId],
    ) -> ServiceFuture<'a, Vec<VisiblePresence>> {
        Box::pin(async move {
            self.allowed()?;
            Ok(requested.iter().map(|user| self.seen(user)).collect())
        })
    }

    fn users_by_status(&self, _: StatusQuery) -> ServiceFuture<'_, Page<PublicPresence, UserPosition>> {
        Box::pin(async move { self.allowed().map(|()| Page { items: Vec::new(), next: None }) })
    }

    fn change_feed(&self, _: FeedStart) -> ServiceFuture<'_, BoxStream<'static, FeedUpdate>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }
}

impl BanService for Fake {
    fn banned_until<'a>(&'a self, _: &'a UserId) -> ServiceFuture<'a, Option<UnixMs>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn bans(&self, _: Option<UserId>, _: usize) -> ServiceFuture<'_, Page<(UserId, UnixMs), UserId>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn check_token(&self, _: UserToken) -> ServiceFuture<'_, ()> {
        Box::pin(async move { Ok(()) })
    }
}

impl GroupService for Fake {
    fn change_members<'a>(&'a self, _: &'a GroupId, _: Vec<UserId>, _: Vec<UserId>) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.allowed() })
    }

    fn delete_group<'a>(&'a self, _: &'a GroupId) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.allowed() })
    }

    fn group_size<'a>(&'a self, group: &'a GroupId) -> ServiceFuture<'a, GroupSize> {
        Box::pin(async move { self.allowed().map(|()| GroupSize { group: group.clone(), members: 0, online: 0 }) })
    }

    fn group_members<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a Viewer,
        _: &'a GroupScope,
        _: &'a GroupId,
        _: StatusQuery,
    ) -> ServiceFuture<'a, GroupPage> {
        Box::pin(async move { self.allowed().map(|()| GroupPage { presences: Vec::new(), next: None, scanned: 0 }) })
    }

    fn user_groups<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a UserId,
        _: &'a GroupScope,
        _: Option<GroupId>,
        _: usize,
    ) -> ServiceFuture<'a, Page<(GroupId, UnixMs), GroupId>> {
        Box::pin(async move { self.allowed().map(|()| Page { items: Vec::new(), next: None }) })
    }

    fn sync_groups<'a>(&'a self, _: &'a Caller, _: &'a UserId, _: Vec<GroupId>, _: u64) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.allowed() })
    }

    fn use_groups<'a>(&'a self, _: &'a Caller, _: &'a UserId, _: ActiveGroups) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.allowed() })
    }
}

impl RoomService for Fake {
    fn room_users<'a>(&'a self, _: &'a RoomId) -> ServiceFuture<'a, BTreeSet<UserId>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn room_members<'a>(
        &'a self,
        _: &'a RoomId,
        _: Option<MemberId>,
        _: usize,
        _: bool,
    ) -> ServiceFuture<'a, MemberPage> {
        Box::pin(async move {
            self.allowed().map(|()| MemberPage { total: 0, members: Vec::new(), next: None, stale: false })
        })
    }

    fn rooms(&self, _: Option<RoomTotal>, _: usize) -> ServiceFuture<'_, RoomPage> {
        Box::pin(async move { self.allowed().map(|()| RoomPage { rooms: Vec::new(), next: None, stale: false }) })
    }

    fn room_totals<'a>(&'a self, rooms: &'a [RoomId], _: bool) -> ServiceFuture<'a, Vec<RoomSummary>> {
        Box::pin(async move {
            self.allowed().map(|()| {
                rooms
                    .iter()
                    .map(|room| RoomSummary { room: room.clone(), total: 0, stale: false, users: None })
                    .collect()
            })
        })
    }

    fn remove_from_room<'a>(&'a self, _: &'a RoomId, _: &'a UserId) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.allowed() })
    }
}

impl ConnectService for Fake {
    fn connect(&self, request: ConnectRequest) -> ServiceFuture<'_, (Welcome, Box<dyn Connection>)> {
        Box::pin(async move {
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
            Ok((Welcome { session, resumed: false, node: name(), resume }, Box::new(connection) as Box<dyn Connection>))
        })
    }

    fn connect_gateway(&self, _: GatewayRequest) -> ServiceFuture<'_, ConnectedGateway> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn has_resume_backlog(&self) -> bool {
        Arc::strong_count(&self.held) > *self.backlog_from.lock()
    }
}

impl ClusterService for Fake {
    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn cluster_stats(&self) -> BoxFuture<'_, ClusterFigures> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn cluster_top(&self) -> ServiceFuture<'_, rollcall_api::top::ClusterTop> {
        Box::pin(async move { Ok(Default::default()) })
    }

    fn cluster_events(&self, _: usize) -> Result<rollcall_api::wire::ClusterEvents, ServiceError> {
        unreachable!("{NOT_REQUESTED}")
    }

    fn protocol_version(&self) -> u16 {
        PROTOCOL_VERSION
    }

    fn locate<'a>(&'a self, user: &'a UserId) -> BoxFuture<'a, Located> {
        Box::pin(async move {
            Located { user: user.clone(), partition: PartitionId(0), leader: Some(name()), replicas: vec![name()] }
        })
    }

    fn drain<'a>(&'a self, _: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn undrain<'a>(&'a self, _: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn set_replication(&self, _: u8) -> ServiceFuture<'_, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn rebalance(&self) -> ServiceFuture<'_, u64> {
        Box::pin(async move { Ok(0) })
    }

    fn finalize(&self) -> ServiceFuture<'_, u16> {
        Box::pin(async move { Ok(self.protocol_version()) })
    }

    fn remove<'a>(&'a self, _: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn repair<'a>(&'a self, _: &'a [NodeName], _: bool) -> ServiceFuture<'a, rollcall_api::repair::RepairStatus> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }
}

impl BackupService for Fake {
    fn backup(&self) -> ServiceFuture<'_, BoxStream<'static, BackupChunk>> {
        Box::pin(async move {
            // More than the buffers of a connection hold.
            Ok(futures::StreamExt::boxed(futures::stream::iter(vec![BackupChunk::from(vec![0; 1 << 20]); 16])))
        })
    }

    fn confirm_backup(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn restore(&self, _: Bytes, _: RestoreOptions, _: Option<RequestKey>) -> ServiceFuture<'_, RestoreCounts> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn complete_restore(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }
}

impl HealthService for Fake {
    fn stats(&self) -> BoxFuture<'_, NodeStats> {
        Box::pin(async move {
            let frames_sent = [(name(), 3)].into();
            NodeStats { node: "n1".into(), frames_sent, rss_bytes: Some(1), ..NodeStats::default() }
        })
    }

    fn ready(&self) -> BoxFuture<'_, Result<(), &'static str>> {
        Box::pin(async move { self.allowed().map_err(|_| "no quorum") })
    }

    fn has_caught_up(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { false })
    }
}
