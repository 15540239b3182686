//! A user's own data: status, sessions, lists and history.

use super::NodeService;
use crate::{
    requests::{
        groups::IsDeleted,
        sessions::{ListedSession, ReadSessions},
        users::{PrivateDataReply, ReadHistory, ReadList, ReadPrivacy, ReadPrivateData, ReadStatus},
        writes::{Heartbeat, Write},
    },
    time::quiet_hours,
};
use rollcall_api::service::{
    Caller, DndState, HistoryQuery, LiveSession, Page, PrivateData, ServiceError, ServiceFuture, UserService,
    VisiblePresence,
};
use rollcall_presence::{
    CommandReply, HistoryEntry, Intent, ListKind, Privacy, RequestKey, SessionId, SessionUpdate, StatusSetting, UnixMs,
    UserId,
    calendar::{Calendar, SyncedCalendar},
    dnd::{DndChange, QuietWindow},
};

impl NodeService {
    /// The result of a sync that would change nothing. Most are such, and a read under the home's lease spares them the commit.
    async fn unchanged_calendar(
        &self,
        caller: &Caller,
        user: &UserId,
        calendar: &Calendar,
    ) -> Result<Option<SyncedCalendar>, ServiceError> {
        let PrivateDataReply { mut scheduled, read_at, .. } =
            self.request(caller, user, ReadPrivateData { user: user.clone() }).await?;
        scheduled.advance(read_at);
        let synced = calendar.apply_to(&mut scheduled.clone(), read_at);
        Ok((synced.scheduled == scheduled).then_some(synced))
    }
}

impl UserService for NodeService {
    fn write<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'a, CommandReply> {
        Box::pin(async move {
            tracing::trace!(target: "rollcall::path", hop = "NodeService::write");
            if intent.is_deletion() {
                self.node.admission.admit_request()?;
                return Ok(Box::pin(self.node.homes.delete_user(user, intent, key)).await?);
            }
            // A key must be committed, or a late repetition could undo a newer sync.
            if let Intent::SyncCalendar(calendar) = &intent
                && key.is_none()
                && let Some(unchanged) = Box::pin(self.unchanged_calendar(caller, user, calendar)).await?
            {
                return Ok(CommandReply::Calendar(Box::new(unchanged)));
            }
            self.request(caller, user, Write { user: user.clone(), intent, key }).await
        })
    }

    fn heartbeat<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        session: &'a SessionId,
        update: SessionUpdate,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            let heartbeat = Heartbeat { user: user.clone(), session: session.clone(), update, key };
            match self.request(caller, user, heartbeat).await {
                Err(ServiceError::UnknownSession)
                    if Box::pin(self.node.homes.request_as(caller, user, IsDeleted { user: user.clone() })).await? =>
                {
                    Err(ServiceError::UserDeleted)
                }
                result => result,
            }
        })
    }

    fn sessions<'a>(&'a self, caller: &'a Caller, user: &'a UserId) -> ServiceFuture<'a, Vec<LiveSession>> {
        Box::pin(async move {
            let sessions = self.request(caller, user, ReadSessions { user: user.clone() }).await?;
            let live = |ListedSession { session, last_seen, is_connected }| LiveSession {
                connected: is_connected,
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
        })
    }

    fn private_data<'a>(&'a self, caller: &'a Caller, user: &'a UserId) -> ServiceFuture<'a, PrivateData> {
        Box::pin(async move {
            let reply = self.request(caller, user, ReadPrivateData { user: user.clone() }).await?;
            let PrivateDataReply { last_seen, inactive_since, groups, restrictions, before_invisible, .. } = reply;
            let (dnd, mut scheduled) = (quiet_hours::state(reply.dnd, reply.read_at), reply.scheduled);
            scheduled.advance(reply.read_at);
            Ok(PrivateData { last_seen, inactive_since, groups, restrictions, dnd, before_invisible, scheduled })
        })
    }

    fn dnd<'a>(&'a self, caller: &'a Caller, user: &'a UserId) -> ServiceFuture<'a, DndState> {
        Box::pin(async move { Ok(self.private_data(caller, user).await?.dnd) })
    }

    fn change_dnd<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        change: DndChange,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'a, DndState> {
        Box::pin(async move {
            match self.write(caller, user, Intent::ChangeDnd(Box::new(change), QuietWindow::default()), key).await? {
                CommandReply::Dnd(rules, at) => Ok(quiet_hours::state(*rules, at)),
                other => {
                    tracing::error!(response = ?other, "unexpected response to a change of do not disturb");
                    Err(ServiceError::Internal)
                }
            }
        })
    }

    fn has_time_zone(&self, name: &str) -> bool {
        quiet_hours::time_zone(name).is_some()
    }

    fn status<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
    ) -> ServiceFuture<'a, (StatusSetting, VisiblePresence)> {
        Box::pin(async move {
            let (setting, presence, stale) = self.request(caller, user, ReadStatus { user: user.clone() }).await?;
            Ok((setting, VisiblePresence { presence, stale }))
        })
    }

    fn list<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        list: ListKind,
        after: Option<UserId>,
        limit: usize,
    ) -> ServiceFuture<'a, Page<(UserId, UnixMs), UserId>> {
        Box::pin(async move {
            let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
            let mut items =
                self.request(caller, user, ReadList { user: user.clone(), list, after, limit: one_more }).await?;
            let more = items.len() > limit;
            items.truncate(limit);
            let next = if more { items.last().map(|(other, _)| other.clone()) } else { None };
            Ok(Page { items, next })
        })
    }

    fn privacy<'a>(&'a self, caller: &'a Caller, user: &'a UserId) -> ServiceFuture<'a, Privacy> {
        Box::pin(async move { self.request(caller, user, ReadPrivacy { user: user.clone() }).await })
    }

    fn history<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        query: HistoryQuery,
    ) -> ServiceFuture<'a, Page<HistoryEntry, u64>> {
        Box::pin(async move {
            let one_more = u32::try_from(query.limit + 1).unwrap_or(u32::MAX);
            let mut items = self
                .request(
                    caller,
                    user,
                    ReadHistory {
                        user: user.clone(),
                        from: query.from,
                        to: query.to,
                        before: query.before,
                        limit: one_more,
                    },
                )
                .await?;
            let more = items.len() > query.limit;
            items.truncate(query.limit);
            let next = if more { items.last().map(|entry| entry.seq) } else { None };
            Ok(Page { items, next })
        })
    }
}
