//! Serves the requests of nodes to a home. Changes go to the user's actor, soft state to the partition's actor, and reads to the store.

use super::{
    actors::{
        messages::{Heartbeat, LeaderMsg, UserMsg},
        responder::{HomeResult, Responder},
    },
    bans::search_bans,
    partition::HomePartition,
    private_data::private_data,
    sessions::{activity, gateways},
    term::TermEvent,
    users_by_status::users_by_status,
};
use crate::{
    base::limits::{CONTACTS_WITH_OPEN_MAX, HOME_DEADLINE_MS},
    wire::{
        announcement::HeldSession,
        grace::{GraceReply, GraceRequest, LostConnection},
        request::{HomeError, HomeReply, HomeRequest, ListedSession, Open, Opened},
        user_state::UserState,
    },
};
use futures::{FutureExt as _, TryFutureExt as _};
use rollcall_presence::{
    Cause, CommandReply, EndCause, Intent, NodeInstance, RequestKey, UserId, UserRecord, restrictions::UserToken,
};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Runs a long read in a task of its own, so that it does not hold up the link of the requesting node. The task ends with the request.
async fn in_task(read: impl Future<Output = HomeResult> + Send + 'static) -> HomeResult {
    let mut reading = JoinSet::new();
    reading.spawn(read.boxed());
    reading.join_next().await.and_then(Result::ok).unwrap_or(Err(HomeError::NoHome))
}

impl HomePartition {
    /// Serves a node's request.
    ///
    /// # Errors
    /// [`HomeError`]. A write may still take effect only after `OutcomeUnknown`.
    pub async fn serve(self: &Arc<Self>, request: HomeRequest) -> Result<HomeReply, HomeError> {
        if self.is_suspended() || self.reads.lacks_visibility_for(request.inner()) {
            return Err(HomeError::NoHome);
        }
        let (token, request) = match request {
            HomeRequest::WithToken(with) => (Some(with.token), with.request),
            request => (None, request),
        };
        // A leader has applied every acknowledged ban. If it was replaced, the request itself fails or is marked as stale.
        token.iter().try_for_each(|token| self.reads.check_token(token))?;
        match request {
            HomeRequest::Write { user, intent, key } => self.write(user, intent, key).await,
            HomeRequest::Heartbeat { user, session, update, key } => {
                self.heartbeat(user, Heartbeat { session, update, key }).await
            }
            HomeRequest::Streams(gateway, from) => gateways::streams(self, gateway, from).await,
            HomeRequest::Open(open) => self.open_with_token(*open, token).await,
            HomeRequest::Activity(users) => self.activity(users).await,
            HomeRequest::ConnectedSessions(user) => self.connected_sessions(user).await,
            HomeRequest::Track { instance, users } => self.track(instance, users).await.map(HomeReply::Tracked),
            HomeRequest::Lost { cause, connections } => self.lost(connections, cause).await,
            HomeRequest::Follow { user, at } => {
                self.call(|reply| LeaderMsg::Follow { user, at, reply: Box::new(reply) }).await
            }
            HomeRequest::Sessions(user) => self.list_sessions(user).await,
            HomeRequest::UsersByStatus { statuses, after, limit } => {
                let home = self.clone();
                in_task(async move { users_by_status(&home, &statuses, after, limit).await }).await
            }
            HomeRequest::Bans(search) => {
                let home = self.clone();
                in_task(async move { search_bans(&home, search).await }).await
            }
            HomeRequest::PrivateData(user) => private_data(self, &user).await,
            HomeRequest::Room(request) => {
                self.confirm_lease().await?; // a home that is cut off may be outdated
                let serving = self.mailbox.ask_with_effects(|state, cx| state.serve_room(*request, cx));
                Ok(HomeReply::Room(Box::new(serving.await?)))
            }
            HomeRequest::Grace(request) => Ok(HomeReply::Grace(Box::new(self.serve_grace(*request).await?))),
            HomeRequest::Changes(request) => {
                let home = self.clone();
                in_task(async move { home.change_feed.serve_changes(request).await }).await
            }
            HomeRequest::MemberFeed(request) => {
                let home = self.clone();
                let polling = async move { home.member_feed.serve_member_feed(*request).await };
                in_task(polling.map_ok(|reply| HomeReply::MemberFeed(reply.map(Box::new)))).await
            }
            HomeRequest::Disconnect { .. } | HomeRequest::Touch { .. } | HomeRequest::Unsubscribe { .. } => {
                self.handle_message(request);
                Ok(HomeReply::Done)
            }
            read => self.reads.read(read).await,
        }
    }

    /// Handles a request that needs no response. It takes effect before every request that is served after this call.
    pub fn handle_message(&self, request: HomeRequest) {
        self.mailbox.event(match request {
            HomeRequest::Disconnect { user, at, loss } => TermEvent::Disconnected { user, at, cause: loss.map(|(cause, _)| cause) },
            HomeRequest::Touch { user, session, at } => TermEvent::Touched { user, session, at },
            HomeRequest::Unsubscribe { instance, subjects } => return self.mailbox.unwatch(instance, subjects),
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

    pub(super) async fn write(&self, user: UserId, intent: Intent, key: Option<RequestKey>) -> HomeResult {
        if self.reads.repeats_profile(&user, &intent)? {
            return Ok(HomeReply::Written(CommandReply::Done)); // nearly every token repeats what is stored
        }
        self.call(|reply| LeaderMsg::Forward { user, message: Box::new(UserMsg::Write { intent, key, reply }) }).await
    }

    async fn heartbeat(&self, user: UserId, heartbeat: Heartbeat) -> HomeResult {
        // A heartbeat usually proposes nothing, so nothing else would reveal that this home is cut off. It would accept heartbeats while
        // another home ends the session.
        self.confirm_lease().await?;
        self.call(|reply| LeaderMsg::Heartbeat { user, heartbeat: Box::new(heartbeat), reply: Box::new(reply) }).await
    }

    async fn activity(&self, users: Vec<UserId>) -> HomeResult {
        self.confirm_lease().await?;
        let records = self.reads.records(&users)?;
        let reporting = self.mailbox.ask(move |state, cx| {
            let reachable = cx.nodes.reachable();
            let report = |(user, record)| {
                activity::report(record, cx.now.unix_ms, |session| state.connectivity(user, session, &reachable, cx))
            };
            HomeReply::Activity(users.iter().zip(&records).map(report).collect())
        });
        reporting.await
    }

    async fn list_sessions(&self, user: UserId) -> HomeResult {
        self.confirm_lease().await?;
        let record = self.record(&user)?;
        self.mailbox.ask(move |state, cx| HomeReply::Sessions(state.sessions.list(&user, &record, cx.now))).await
    }

    async fn connected_sessions(&self, user: UserId) -> HomeResult {
        self.confirm_lease().await?;
        let record = self.record(&user)?;
        let listing = self.mailbox.ask(move |state, cx| {
            let with_flag = |listed: ListedSession| {
                let is_connected = state.connectivity(&user, &listed.session, &[], cx).is_connected;
                (listed, is_connected)
            };
            HomeReply::ConnectedSessions(
                state.sessions.list(&user, &record, cx.now).into_iter().map(with_flag).collect(),
            )
        });
        listing.await
    }

    /// Checks the token again once the connection is registered: a revocation that was applied in between did not close it.
    async fn open_with_token(self: &Arc<Self>, open: Open, token: Option<UserToken>) -> HomeResult {
        let opened = self.open(open).await?;
        if let Some(token) = token
            && let Err(denied) = self.reads.check_token(&token)
        {
            if let Some(session) = opened.session {
                // Without an attachment, the end counts as a revocation.
                let (attachment, last_contact) = (None, session.last_contact);
                let end = Intent::EndSession { session: session.id, attachment, cause: EndCause::Closed, last_contact };
                // If this fails, the session ends after its grace period.
                let _ = Box::pin(self.write(token.user, end, None)).await;
            }
            return Err(denied);
        }
        Ok(HomeReply::Opened(Box::new(opened)))
    }

    /// Remembers a connection, opens its session, and reads what it needs first.
    pub(crate) async fn open(
        self: &Arc<Self>,
        Open { user, at, wanted, follow, track, intent }: Open,
    ) -> Result<Opened, HomeError> {
        let mut opened = Opened { session: None, resumed: false, contacts: None, state: None };
        if let Some(intent) = intent {
            opened.session = Some(Box::pin(gateways::open_for_gateway(self, &user, &at, intent)).await?);
        } else if let Some(wanted) = wanted {
            let message = |reply| Box::new(UserMsg::Connect { at: at.clone(), wanted, reply });
            let reply = self.call(|reply| LeaderMsg::Forward { user: user.clone(), message: message(reply) }).await?;
            let HomeReply::Connected { session, resumed } = reply else { return Err(HomeError::OutcomeUnknown) };
            (opened.session, opened.resumed) = (session, resumed);
        } else {
            let observing = TermEvent::Observing { user: user.clone(), at: at.clone() };
            self.mailbox.ask_with_effects(|state, cx| ((), state.on(observing, cx))).await?;
        }
        // The connection is open, so nothing may fail from here on.
        if track {
            opened.state = self.track(at.instance.clone(), vec![user.clone()]).await.ok().and_then(|mut all| all.pop());
        }
        if follow
            && self.record(&user).is_ok_and(|record| record.contacts as usize <= CONTACTS_WITH_OPEN_MAX)
            && let Ok(HomeReply::Contacts { contacts, revision }) =
                self.call(|reply| LeaderMsg::Follow { user, at, reply: Box::new(reply) }).await
        {
            opened.contacts = Some((contacts, revision));
        }
        Ok(opened)
    }

    /// The states of `users`. `instance` is sent each later change.
    pub(crate) async fn track(
        self: &Arc<Self>,
        instance: NodeInstance,
        users: Vec<UserId>,
    ) -> Result<Vec<UserState>, HomeError> {
        self.confirm_lease().await?;
        let home = self.clone();
        // Read in the actor: every entry that is applied after the read is still to be published.
        let tracking = self.mailbox.ask(move |state, _| {
            home.group.read(|view| {
                let track = |user| {
                    let record = view.record(user)?.unwrap_or_else(UserRecord::unknown);
                    Ok(state.track_user(&instance, user, &record, view.ledger().revision))
                };
                users.iter().map(track).collect::<Result<_, HomeError>>()
            })
        });
        tracking.await??
    }

    async fn lost(self: &Arc<Self>, connections: Vec<LostConnection>, cause: Option<Cause>) -> HomeResult {
        self.confirm_lease().await?;
        let home = self.clone();
        let reporting = self.mailbox.ask(move |state, cx| {
            connections
                .iter()
                .try_for_each(|lost| home.record(&lost.user).map(|record| state.lost(lost, cause, &record, cx)))
        });
        reporting.await?.map(|()| HomeReply::Done)
    }

    /// Whether a session has ended, or has a newer connection than `held`.
    fn is_superseded(&self, user: &UserId, held: &HeldSession) -> Result<bool, HomeError> {
        Ok(match (self.record(user)?.session(&held.id), held.id.gateway()) {
            (None, _) => true,
            (Some(session), None) => session.attachment > held.attachment,
            (Some(_), Some(gateway)) => {
                self.group.read(|view| view.lease(gateway))??.is_some_and(|lease| lease.epoch > held.attachment)
            }
        })
    }

    async fn serve_grace(&self, request: GraceRequest) -> Result<GraceReply, HomeError> {
        self.confirm_lease().await?;
        Ok(match request {
            GraceRequest::Remaining { live } => {
                let remaining = self.mailbox.ask(move |state, cx| state.sessions.remaining_grace(&live, cx));
                GraceReply::Remaining(remaining.await.ok().flatten())
            }
            GraceRequest::Superseded(sessions) => {
                let flags = sessions.iter().map(|(user, held)| self.is_superseded(user, held));
                GraceReply::Superseded(flags.collect::<Result<_, _>>()?)
            }
            GraceRequest::Read { request, live } => {
                let reading = self.mailbox.ask_with_effects(move |state, cx| {
                    let (reply, effects) = state.serve_room(request, cx);
                    let is_complete = state.has_room_members_of(&live, cx) && !state.awaits_rejoins(cx);
                    (GraceReply::Read { reply, is_complete }, effects)
                });
                reading.await?
            }
        })
    }
}
