//! A user's own data: status, sessions, lists and history.

use super::{
    caller::Caller, dnd::DndState, error::ServiceError, page::Page, presences::VisiblePresence,
    private_data::PrivateData,
};
use async_trait::async_trait;
use rollcall_presence::{
    Activity, CommandReply, Device, HistoryEntry, Intent, ListKind, Meta, Privacy, RequestKey, SessionId, SessionKind,
    SessionStatus, SessionUpdate, StatusSetting, UnixMs, UserId, dnd::DndChange,
};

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

/// A user's own data: status, sessions, lists and history.
#[async_trait]
pub trait UserService: Send + Sync {
    /// Executes a write at the user's home and returns once it is durable.
    ///
    /// # Errors
    /// [`ServiceError`]. Only after `Unavailable` may the write still take effect.
    async fn write(
        &self,
        caller: &Caller,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Result<CommandReply, ServiceError>;

    /// Records a heartbeat of a session. The update is made durable if it changes anything.
    ///
    /// # Errors
    /// `UnknownSession` or `UserDeleted` when it has ended.
    async fn heartbeat(
        &self,
        caller: &Caller,
        user: &UserId,
        session: &SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> Result<(), ServiceError>;

    /// The live sessions of a user, oldest first.
    async fn sessions(&self, caller: &Caller, user: &UserId) -> Result<Vec<LiveSession>, ServiceError>;

    /// What only an export shows of a user.
    async fn private_data(&self, caller: &Caller, user: &UserId) -> Result<PrivateData, ServiceError>;

    /// The snooze and the quiet hours of a user.
    async fn dnd(&self, caller: &Caller, user: &UserId) -> Result<DndState, ServiceError>;

    /// Changes them, like a [`write`](Self::write), and returns the result.
    async fn change_dnd(
        &self,
        caller: &Caller,
        user: &UserId,
        change: DndChange,
        key: Option<RequestKey>,
    ) -> Result<DndState, ServiceError>;

    /// Whether a schedule can use the time zone with this name.
    fn has_time_zone(&self, name: &str) -> bool;

    /// The manual status and the presence of a user.
    async fn status(&self, caller: &Caller, user: &UserId) -> Result<(StatusSetting, VisiblePresence), ServiceError>;

    /// One page of a list, in byte order of the ids, starting after `after`.
    async fn list(
        &self,
        caller: &Caller,
        user: &UserId,
        list: ListKind,
        after: Option<UserId>,
        limit: usize,
    ) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError>;

    /// The privacy options of a user.
    async fn privacy(&self, caller: &Caller, user: &UserId) -> Result<Privacy, ServiceError>;

    /// One page of a user's history, newest entry first.
    async fn history(
        &self,
        caller: &Caller,
        user: &UserId,
        query: HistoryQuery,
    ) -> Result<Page<HistoryEntry, u64>, ServiceError>;
}
