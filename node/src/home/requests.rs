//! Serves the requests of nodes to a home. Changes go to the user's actor, soft state to the partition's actor, and reads to the store.

use super::{
    actors::{
        messages::{Heartbeat, LeaderMsg, UserMsg},
        responder::{HomeResult, Responder},
    },
    partition::HomePartition,
    term::TermEvent,
};
use crate::{
    limits::HOME_DEADLINE_MS,
    messages::{
        grace::{GraceReply, GraceRequest, UserSnapshot},
        request::{ConnectedUser, HomeError, HomeReply, HomeRequest},
    },
};
use futures::TryFutureExt as _;
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{ConnectionRef, NodeInstance, SessionKind, StatusSetting, UserId};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Runs a long read in a task of its own, so that it does not hold up the link of the requesting node. The task ends with the request.
async fn in_task(read: impl Future<Output = HomeResult> + Send + 'static) -> HomeResult {
    let mut reading = JoinSet::new();
    reading.spawn(read);
    reading.join_next().await.and_then(Result::ok).unwrap_or(Err(HomeError::NoHome))
}

fn user_snapshot(view: &View<'_>, user: &UserId) -> Result<UserSnapshot, ReadError> {
    let Some(record) = view.resident_record(user)? else { return Ok(UserSnapshot::default()) };
    let sessions = record.sessions.iter().filter(|session| session.kind == SessionKind::WebSocket);
    Ok(UserSnapshot::new(&record.setting, record.privacy, sessions))
}

impl HomePartition {
    /// Serves a node's request.
    ///
    /// # Errors
    /// [`HomeError`]. A write may still take effect only after `OutcomeUnknown`.
    pub async fn serve(self: &Arc<Self>, request: HomeRequest) -> Result<HomeReply, HomeError> {
        if self.is_suspended() || self.lacks_visibility_for(&request) {
            return Err(HomeError::NoHome);
        }
        match request {
            HomeRequest::Write { user, intent, key } => {
                self.call(|reply| LeaderMsg::Forward { user, message: Box::new(UserMsg::Write { intent, key, reply }) })
                    .await
            }
            HomeRequest::Heartbeat { user, session, activity, key } => {
                self.heartbeat(user, Heartbeat { session, activity, session_status: None, key }).await
            }
            HomeRequest::HeartbeatWithStatus { user, session, activity, session_status, key } => {
                self.heartbeat(user, Heartbeat { session, activity, session_status: Some(session_status), key }).await
            }
            HomeRequest::Connect { user, at, wanted: Some(wanted) } => {
                self.call(|reply| LeaderMsg::Forward {
                    user,
                    message: Box::new(UserMsg::Connect { at, wanted, reply }),
                })
                .await
            }
            HomeRequest::Connect { user, at, wanted: None } => {
                self.mailbox
                    .ask_with_effects(|state, cx| ((), state.on(TermEvent::Observing { user, at }, cx)))
                    .await?;
                Ok(HomeReply::Connected { session: None, resumed: false })
            }
            HomeRequest::Follow { user, at } => {
                self.call(|reply| LeaderMsg::Follow { user, at, reply: Box::new(reply) }).await
            }
            HomeRequest::Sessions(user) => {
                self.confirm_lease().await?;
                let record = self.record(&user)?;
                self.mailbox
                    .ask(move |state, cx| HomeReply::Sessions(state.sessions.list(&user, &record, cx.now)))
                    .await
            }
            HomeRequest::UsersByStatus { statuses, after, limit } => {
                let home = self.clone();
                in_task(async move { home.users_by_status(&statuses, after, limit).await }).await
            }
            HomeRequest::FollowManualStatuses { instance, connections } => {
                self.follow_manual_statuses(instance, connections).await
            }
            HomeRequest::Room(request) => {
                self.confirm_lease().await?; // a home that is cut off may be outdated
                let serving = self.mailbox.ask_with_effects(|state, cx| state.serve_room(*request, cx));
                Ok(HomeReply::Room(Box::new(serving.await?)))
            }
            HomeRequest::Grace(request) => Ok(HomeReply::Grace(Box::new(self.serve_grace(*request).await?))),
            HomeRequest::Changes(request) => {
                let home = self.clone();
                in_task(async move { home.serve_changes(request).await }).await
            }
            HomeRequest::MemberFeed(request) => {
                let home = self.clone();
                let polling = async move { home.serve_member_feed(*request).await };
                in_task(polling.map_ok(|reply| HomeReply::MemberFeed(reply.map(Box::new)))).await
            }
            HomeRequest::Disconnect { .. } | HomeRequest::Touch { .. } | HomeRequest::Unsubscribe { .. } => {
                self.handle_message(request);
                Ok(HomeReply::Done)
            }
            read => self.read(read).await,
        }
    }

    /// Handles a request that needs no response. It takes effect before every request that is served after this call.
    pub fn handle_message(&self, request: HomeRequest) {
        self.mailbox.event(match request {
            HomeRequest::Disconnect { user, at } => TermEvent::Disconnected { user, at },
            HomeRequest::Touch { user, session, at } => TermEvent::Touched { user, session, at },
            HomeRequest::Unsubscribe { instance, subjects } => TermEvent::Unwatched { instance, subjects },
            other => {
                return tracing::debug!(partition = %self.id(), ?other, "dropped a request that needs a response but arrived as a one-way message");
            }
        });
    }

    /// Sends the partition's actor a request that a user's actor may finish, and waits for the response.
    async fn call(&self, message: impl FnOnce(Responder) -> LeaderMsg) -> HomeResult {
        let (reply, response) = Responder::new();
        self.mailbox.request(message(reply))?;
        match tokio::time::timeout(Duration::from_millis(HOME_DEADLINE_MS), response).await {
            Ok(Ok(response)) => response,
            // The group does not respond, so the outcome is unknown.
            Ok(Err(_)) | Err(_) => Err(HomeError::OutcomeUnknown),
        }
    }

    async fn heartbeat(&self, user: UserId, heartbeat: Heartbeat) -> HomeResult {
        // A heartbeat usually proposes nothing, so nothing else would reveal that this home is cut off. It would accept heartbeats while
        // another home ends the session.
        self.confirm_lease().await?;
        self.call(|reply| LeaderMsg::Heartbeat { user, heartbeat: Box::new(heartbeat), reply: Box::new(reply) }).await
    }

    /// The manual statuses of these connections' users. The connections are notified of each later change.
    async fn follow_manual_statuses(&self, instance: NodeInstance, connections: Vec<ConnectedUser>) -> HomeResult {
        // Before the read, so that the connections get every change that is applied after it. Also before the lease is confirmed: a later
        // home learns of these connections from their node.
        let following = self.mailbox.ask_with_effects(move |state, cx| {
            let follow = |ConnectedUser { user, number }| {
                state
                    .on(TermEvent::FollowsStatus { user, at: ConnectionRef { instance: instance.clone(), number } }, cx)
            };
            let effects = connections.iter().cloned().flat_map(follow).collect();
            (connections, effects)
        });
        let connections = following.await?;
        self.confirm_lease().await?;
        Ok(self.group.read(|view| {
            let setting = |of: &ConnectedUser| {
                Ok(view.record(&of.user)?.map_or_else(StatusSetting::automatic, |record| record.setting))
            };
            let settings = connections.iter().map(setting).collect::<Result<_, ReadError>>()?;
            Ok::<_, ReadError>(HomeReply::ManualStatuses { settings, revision: view.ledger().revision })
        })??)
    }

    async fn serve_grace(&self, request: GraceRequest) -> Result<GraceReply, HomeError> {
        self.confirm_lease().await?;
        Ok(match request {
            GraceRequest::Users(users) => {
                let read =
                    |view: &View<'_>| users.iter().map(|user| user_snapshot(view, user)).collect::<Result<_, _>>();
                GraceReply::Users(self.group.read(read)??)
            }
            GraceRequest::Remaining { live } => {
                let remaining = self.mailbox.ask(move |state, cx| state.sessions.remaining_grace(&live, cx.now));
                GraceReply::Remaining(remaining.await.ok().flatten())
            }
            GraceRequest::Read { request, live } => {
                let reading = self.mailbox.ask_with_effects(move |state, cx| {
                    let (reply, effects) = state.serve_room(request, cx);
                    (GraceReply::Read { reply, is_complete: state.has_room_members_of(&live, cx) }, effects)
                });
                reading.await?
            }
        })
    }
}
