//! A user's own data: status, sessions, lists and history.

use super::NodeService;
use crate::{
    time::quiet_hours,
    wire::{call, private_data::PrivateDataReply, request::ListedSession},
};
use async_trait::async_trait;
use rollcall_api::service::{
    Caller, ClusterService, DndState, HistoryQuery, LiveSession, Page, PrivateData, ServiceError, UserService,
    VisiblePresence,
};
use rollcall_presence::{
    CommandReply, HistoryEntry, Intent, ListKind, Privacy, RequestKey, SessionId, SessionUpdate, StatusSetting, UnixMs,
    UserId,
    dnd::{DndChange, PROTOCOL_WITH_FIXED_OFFSETS, QuietWindow, fixed_offset_s},
};

#[async_trait]
impl UserService for NodeService {
    async fn write(
        &self,
        caller: &Caller,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Result<CommandReply, ServiceError> {
        tracing::trace!(target: "rollcall::path", hop = "NodeService::write");
        self.node.require_protocol(intent.min_protocol_version())?;
        self.request(caller, user, call::write(user.clone(), intent, key)).await
    }

    async fn heartbeat(
        &self,
        caller: &Caller,
        user: &UserId,
        session: &SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> Result<(), ServiceError> {
        let heartbeat = call::heartbeat(user.clone(), session.clone(), update, key);
        match self.request(caller, user, heartbeat).await {
            Err(ServiceError::UnknownSession)
                if Box::pin(self.node.homes.request_as(caller, user, call::is_deleted(user.clone()))).await? =>
            {
                Err(ServiceError::UserDeleted)
            }
            result => result,
        }
    }

    async fn sessions(&self, caller: &Caller, user: &UserId) -> Result<Vec<LiveSession>, ServiceError> {
        let sessions = self.request(caller, user, call::connected_sessions(user.clone())).await?;
        let live = |(ListedSession { session, last_seen }, connected)| LiveSession {
            connected,
            meta: session.meta(),
            session: session.id,
            device: session.device,
            activity: session.activity,
            session_status: session.session_status,
            kind: session.kind,
            opened: session.opened_at,
            last_heartbeat: last_seen,
        };
        Ok(sessions.into_iter().map(live).collect())
    }

    async fn private_data(&self, caller: &Caller, user: &UserId) -> Result<PrivateData, ServiceError> {
        let PrivateDataReply { last_seen, inactive_since, groups, restrictions, dnd, before_invisible, read_at } =
            self.request(caller, user, call::private_data(user.clone())).await?;
        let dnd = quiet_hours::state(dnd, read_at);
        Ok(PrivateData { last_seen, inactive_since, groups, restrictions, dnd, before_invisible })
    }

    async fn dnd(&self, caller: &Caller, user: &UserId) -> Result<DndState, ServiceError> {
        Ok(self.private_data(caller, user).await?.dnd)
    }

    async fn change_dnd(
        &self,
        caller: &Caller,
        user: &UserId,
        change: DndChange,
        key: Option<RequestKey>,
    ) -> Result<DndState, ServiceError> {
        match self.write(caller, user, Intent::ChangeDnd(Box::new(change), QuietWindow::default()), key).await? {
            CommandReply::Dnd(rules, at) => Ok(quiet_hours::state(*rules, at)),
            other => {
                tracing::error!(response = ?other, "unexpected response to a change of do not disturb");
                Err(ServiceError::Internal)
            }
        }
    }

    fn has_time_zone(&self, name: &str) -> bool {
        quiet_hours::time_zone(name).is_some()
            && (fixed_offset_s(name).is_none() || self.protocol_version() >= PROTOCOL_WITH_FIXED_OFFSETS)
    }

    async fn status(&self, caller: &Caller, user: &UserId) -> Result<(StatusSetting, VisiblePresence), ServiceError> {
        let (setting, presence, stale) = self.request(caller, user, call::status(user.clone())).await?;
        Ok((setting, VisiblePresence { presence, stale }))
    }

    async fn list(
        &self,
        caller: &Caller,
        user: &UserId,
        list: ListKind,
        after: Option<UserId>,
        limit: usize,
    ) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError> {
        let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
        let mut items = self.request(caller, user, call::list(user.clone(), list, after, one_more)).await?;
        let more = items.len() > limit;
        items.truncate(limit);
        let next = if more { items.last().map(|(other, _)| other.clone()) } else { None };
        Ok(Page { items, next })
    }

    async fn privacy(&self, caller: &Caller, user: &UserId) -> Result<Privacy, ServiceError> {
        self.request(caller, user, call::privacy(user.clone())).await
    }

    async fn history(
        &self,
        caller: &Caller,
        user: &UserId,
        query: HistoryQuery,
    ) -> Result<Page<HistoryEntry, u64>, ServiceError> {
        let one_more = u32::try_from(query.limit + 1).unwrap_or(u32::MAX);
        let mut items = self
            .request(caller, user, call::history(user.clone(), query.from, query.to, query.before, one_more))
            .await?;
        let more = items.len() > query.limit;
        items.truncate(query.limit);
        let next = if more { items.last().map(|entry| entry.seq) } else { None };
        Ok(Page { items, next })
    }
}
