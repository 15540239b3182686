//! Serves one WebSocket connection: sends what the service delivers and executes what the client requests.
//!
//! While the client is silent, a [socket writer](super::socket_writer) sends it changed presences. Everything else is done by the
//! connection's own task. Nothing queues up here. A frame is built when the socket can take it, and the client's next frame
//! is read after the response to the last one. A status write and a new token run alongside the deliveries; other requests block
//! them until they complete. Only [room states](super::room_states) block neither the deliveries nor the next frame.

mod activity;
mod backlog;
mod close;
mod contacts;
mod event_loop;
mod fast_path;
mod groups;
mod rooms;

use super::{
    backpressure::Backpressure,
    close_cause::{CloseCause, OrElse, from_read_error, from_write_error, no_session},
    group_frames,
    inbound::{self, ClientRequest, RejectedFrame},
    outbound::{self, Frame},
    room_frames,
    room_states::{CompletedState, RoomStates},
    socket::ServedSocket,
    timers::{ConnectionTimers, Due},
};
use crate::{
    api::Api,
    auth::token::Identity,
    clock::now_ms,
    http::{rates::Cost, request::require_user_scope},
    problem::{Code, Problem},
    service::{ConnectRequest, Connection, Delivery, GoodbyeReason, ServiceError, Welcome},
    wire::EncodedPresence,
};
use backlog::Backlog;
use futures::future::BoxFuture;
use rollcall_presence::{Intent, UnixMs, UserId};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::time::{Sleep, sleep};
use tokio_tungstenite::tungstenite::{Error, Message, protocol::frame::coding::CloseCode};

/// How many malformed frames in a row end a connection.
const MALFORMED_MAX: u8 = 10;
/// The shortest pause in reading from a client that sends too much. It limits how many rejections the node sends.
const THROTTLE_MIN: Duration = Duration::from_millis(100);
/// The longest such pause. The client must not be considered dead meanwhile, and a frame that requests fewer ids may be
/// allowed earlier.
const THROTTLE_MAX: Duration = Duration::from_secs(1);
const POLICY: u16 = 1_008;
const TRY_AGAIN: u16 = 1_013;

/// The next thing that the task handles.
pub(super) enum HandlerEvent {
    Due,
    Unsent(Frame),
    Delivery(Delivery),
    Message(Option<Result<Message, Error>>),
    Completed(Option<i64>, Completed),
    StateCompleted(CompletedState),
}

/// The result of a request that ran alongside the deliveries.
pub(super) enum Completed {
    Write(Result<(), ServiceError>),
    Token(Result<Arc<Identity>, Problem>),
}

/// What a socket writer started and the connection's task has to finish.
enum Unsent {
    Frame(Frame),
    Delivery(Delivery),
}

type ThrottleTimer = Pin<Box<Sleep>>;
type PendingRequest = BoxFuture<'static, Completed>;

/// One connection with all its state.
pub(crate) struct ConnectionHandler {
    api: Api,
    socket: ServedSocket,
    connection: Option<Box<dyn Connection>>,
    /// Schedules a socket writer, which sends the connection's pending deliveries.
    writer_waker: Waker,
    backpressure: Arc<Backpressure>,
    unsent: Option<Unsent>,
    identity: Arc<Identity>,
    /// Whether the user's groups have been read. The service follows them from then on.
    has_read_groups: bool,
    has_session: bool,
    /// Whether the connection was opened with `watch=contacts`.
    watches_contacts: bool,
    /// The contacts that the client has named as known, while more of them follow.
    known_contacts: BTreeMap<UserId, u64>,
    /// Whether one of these frames was rejected, which makes the list incomplete.
    has_rejected_part: bool,
    sees_all: bool,
    timers: ConnectionTimers,
    last_contact: UnixMs,
    malformed: u8,
    /// Whether the client is polled before the service.
    poll_client_first: bool,
    pending_request: Option<(Option<i64>, PendingRequest)>,
    states: RoomStates,
    /// Set while frames that queued up behind an `activity` frame are read.
    backlog: Option<Box<Backlog>>,
    /// The end of the current pause in reading, if the client sends too much.
    rest: Option<ThrottleTimer>,
}

impl ConnectionHandler {
    pub(crate) fn new(
        api: Api,
        socket: ServedSocket,
        connection: Box<dyn Connection>,
        identity: Arc<Identity>,
        request: &ConnectRequest,
        writer_waker: Waker,
        backpressure: Arc<Backpressure>,
    ) -> Self {
        let presence = &api.options().presence;
        let (ping, flush) = (presence.ping_interval_ms, presence.flush_ms);
        let (ping, flush) = (Duration::from_millis(ping), Duration::from_millis(flush));
        let timers = ConnectionTimers::new(ping, flush, identity.until, &api.options().keys);
        Self {
            socket,
            connection: Some(connection),
            writer_waker,
            backpressure,
            unsent: None,
            has_read_groups: false,
            has_session: request.session.is_some(),
            watches_contacts: request.watch_contacts,
            known_contacts: BTreeMap::new(),
            has_rejected_part: false,
            sees_all: request.viewer.service,
            identity,
            timers,
            last_contact: now_ms(),
            malformed: 0,
            poll_client_first: false,
            pending_request: None,
            states: RoomStates::default(),
            backlog: None,
            rest: None,
            api,
        }
    }

    /// Sends `welcome`, and the snapshot of the contacts if the connection watches them.
    pub(crate) async fn send_welcome(&mut self, welcome: &Welcome, contacts: bool) -> Result<(), CloseCause> {
        let ping_ms = self.api.options().presence.ping_interval_ms;
        self.send(outbound::welcome(&self.identity.user, welcome, ping_ms)).await?;
        if contacts && let Some(connection) = &mut self.connection {
            match connection.contacts_snapshot().await {
                Ok(presences) => {
                    self.api.rates().charge_contacts(&self.identity, presences.len());
                    self.send_snapshot(None, &presences).await?;
                }
                Err(error) => {
                    self.error(None, &error.into()).await?;
                    return Err(CloseCause::Rejected(TRY_AGAIN, "contacts unavailable"));
                }
            }
        }
        Ok(())
    }

    pub(super) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<HandlerEvent> {
        match self.unsent.take() {
            Some(Unsent::Frame(frame)) => return Poll::Ready(HandlerEvent::Unsent(frame)),
            Some(Unsent::Delivery(delivery)) => return Poll::Ready(HandlerEvent::Delivery(delivery)),
            None => {}
        }
        if self.timers.poll(cx).is_ready() {
            return Poll::Ready(HandlerEvent::Due);
        }
        if let Some((id, pending_request)) = &mut self.pending_request
            && let Poll::Ready(result) = pending_request.as_mut().poll(cx)
        {
            let id = *id;
            self.pending_request = None;
            return Poll::Ready(HandlerEvent::Completed(id, result));
        }
        if let Poll::Ready(Some(completed)) = self.poll_state(cx, None) {
            return Poll::Ready(HandlerEvent::StateCompleted(completed));
        }
        // Client and service take turns at being polled first, so that neither starves the other.
        self.poll_client_first = !self.poll_client_first;
        if self.poll_client_first {
            self.poll_client(cx).map_or_pending(|| self.poll_service())
        } else {
            self.poll_service().map_or_pending(|| self.poll_client(cx))
        }
    }

    fn poll_client(&mut self, cx: &mut Context<'_>) -> Poll<HandlerEvent> {
        if self.pending_request.is_some()
            || self.states.is_full()
            || self.rest.as_mut().is_some_and(|rest| rest.as_mut().poll(cx).is_pending())
        {
            return Poll::Pending;
        }
        self.rest = None;
        self.poll_message(cx).map(HandlerEvent::Message)
    }

    fn poll_service(&mut self) -> Poll<HandlerEvent> {
        let Some(connection) = &mut self.connection else { return Poll::Pending };
        let mut writer_cx = Context::from_waker(&self.writer_waker);
        if self.timers.may_send() {
            return connection.poll_delivery(&mut writer_cx).map(HandlerEvent::Delivery);
        }
        if connection.poll_pending(&mut writer_cx).is_ready() {
            self.writer_waker.wake_by_ref(); // it comes when the pause is over
        }
        Poll::Pending
    }

    async fn send(&mut self, frame: Frame) -> Result<(), CloseCause> {
        self.api.metrics().frames_out.inc();
        self.send_rest(frame).await
    }

    /// Sends the unsent part of a frame.
    async fn send_rest(&mut self, mut frame: Frame) -> Result<(), CloseCause> {
        match self.socket.send(&mut frame).await {
            Ok(()) => Ok(()),
            Err(error) => Err(from_write_error(&error, frame)),
        }
    }

    async fn send_snapshot(&mut self, id: Option<i64>, presences: &[Arc<EncodedPresence>]) -> Result<(), CloseCause> {
        let mut rest = Some(presences);
        while let Some(presences) = rest {
            let (frame, later) = outbound::snapshot(id, presences);
            self.send(frame).await?;
            rest = later;
        }
        Ok(())
    }

    async fn handle_timer(&mut self) -> Result<(), CloseCause> {
        self.count_conflated();
        match self.timers.take() {
            Due::Nothing => Ok(()),
            Due::Dead => Err(CloseCause::Gone),
            Due::Expired => Err(CloseCause::Goodbye(GoodbyeReason::TokenExpired, 0)),
            Due::Keys => {
                if !self.api.options().keys.trusts(&self.identity) {
                    self.timers.revoked();
                }
                Ok(())
            }
            Due::Ping => self.socket.ping().await.map_err(|e| from_write_error(&e, Frame::default())),
        }
    }

    fn count_conflated(&mut self) {
        if let Some(connection) = &mut self.connection {
            self.api.metrics().conflated.inc_by(connection.take_conflated());
        }
    }

    async fn deliver(&mut self, delivery: Delivery) -> Result<(), CloseCause> {
        match delivery {
            Delivery::Presences(changed) => {
                self.api.metrics().delivered.inc_by(changed.len() as u64);
                let mut rest = &changed[..];
                while !rest.is_empty() {
                    let (frame, later) = outbound::presences(rest);
                    self.send(frame).await?;
                    rest = later;
                }
            }
            Delivery::Unwatched(users) => self.send(outbound::unwatched(&users)).await?,
            Delivery::Contacts(changes) => Box::pin(self.send_contact_changes(changes)).await?,
            Delivery::ManualStatus(setting) => self.send(outbound::setting(&setting)).await?,
            Delivery::RoomList(list) => self.send_room_list(None, &list).await?,
            Delivery::RoomChanges(changes) => self.send_room_changes(&changes).await?,
            Delivery::RoomRemoved(room) => self.send(room_frames::removed(&room)).await?,
            Delivery::Roster(list) => Box::pin(self.send_roster(None, &list)).await?,
            Delivery::RosterChanges(changes) => Box::pin(self.send_roster_changes(*changes)).await?,
            Delivery::Unfollowed(group) => self.send(group_frames::unfollowed(&group)).await?,
            Delivery::Goodbye { reason, after_ms } => return Err(CloseCause::Goodbye(reason, after_ms)),
        }
        self.timers.sent_under(&self.backpressure);
        Ok(())
    }

    async fn handle_message(&mut self, message: Option<Result<Message, Error>>) -> Result<(), CloseCause> {
        let message = match message {
            None => return Err(CloseCause::Gone),
            Some(Err(error)) => return Err(from_read_error(&error)),
            Some(Ok(message)) => message,
        };
        self.timers.record_contact();
        self.last_contact = now_ms();
        if let Some(connection) = &mut self.connection {
            connection.record_contact(self.last_contact);
        }
        if matches!(message, Message::Text(_) | Message::Binary(_)) {
            self.api.metrics().frames_in.inc();
        }
        match message {
            Message::Text(text) => {
                let parsed = inbound::parse(&text);
                drop(text);
                match parsed {
                    Ok((id, request)) => {
                        self.malformed = 0;
                        match self.charge(request.cost()) {
                            Ok(()) => self.execute(id, request).await,
                            Err(limited) => {
                                self.has_rejected_part |=
                                    matches!(request, ClientRequest::WatchContacts(part) if part.more);
                                self.error(id, &limited).await
                            }
                        }
                    }
                    Err(rejected) => {
                        let _ = self.charge(Cost::default()); // rejected anyway; this may pause the client
                        self.reject(rejected).await
                    }
                }
            }
            Message::Binary(_) => {
                let _ = self.charge(Cost::default());
                let problem =
                    Problem::new(Code::InvalidRequest, "binary frames are not supported; send JSON in text frames");
                self.reject(RejectedFrame { id: None, problem, malformed: true }).await
            }
            Message::Close(frame) if frame.as_ref().is_none_or(|f| f.code == CloseCode::Normal) => {
                Err(CloseCause::Closed)
            }
            Message::Close(_) => {
                self.socket.acknowledge().await;
                Err(CloseCause::Gone)
            }
            Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => {
                let _ = self.charge(Cost::default()); // cannot be rejected; this may pause the client
                Ok(())
            }
        }
    }

    /// Charges a frame and its cost to the connection's user. After a rejection the client is not read for a
    /// while, so that it slows down only itself.
    fn charge(&mut self, cost: Cost) -> Result<(), Problem> {
        let charged = self.api.rates().user(&self.identity, cost);
        if let Err(limited) = &charged {
            let rest = Duration::from_millis(limited.after_ms.unwrap_or(0)).clamp(THROTTLE_MIN, THROTTLE_MAX);
            self.rest = Some(Box::pin(sleep(rest)));
        }
        charged
    }

    async fn error(&mut self, id: Option<i64>, problem: &Problem) -> Result<(), CloseCause> {
        self.api.metrics().count_rejection(problem.code);
        self.send(outbound::error(id, problem)).await
    }

    async fn reject(&mut self, rejected: RejectedFrame) -> Result<(), CloseCause> {
        self.error(rejected.id, &rejected.problem).await?;
        self.malformed = if rejected.malformed { self.malformed + 1 } else { 0 };
        if self.malformed < MALFORMED_MAX {
            Ok(())
        } else {
            Err(CloseCause::Rejected(POLICY, "too many malformed frames"))
        }
    }

    async fn execute(&mut self, id: Option<i64>, request: ClientRequest) -> Result<(), CloseCause> {
        let Some(connection) = &mut self.connection else { return Err(CloseCause::Gone) };
        match request {
            ClientRequest::Ping => self.send(outbound::pong(id)).await,
            ClientRequest::Watch(users) => match connection.watch(users).await {
                Ok(presences) => self.send_snapshot(id, &presences).await,
                Err(error) => self.respond(id, Err(error)).await,
            },
            ClientRequest::WatchContacts(part) => Box::pin(self.watch_contacts(id, part)).await,
            ClientRequest::TrackContacts => {
                connection.track_contacts();
                self.respond(id, Ok(())).await
            }
            ClientRequest::Unwatch(users) => {
                let done = connection.unwatch(users).await;
                // At the `ok`, the client must know whether it has just unwatched a new contact.
                let changes = connection.take_contact_changes();
                Box::pin(self.send_contact_changes(changes)).await?;
                self.respond(id, done).await
            }
            ClientRequest::Activity(activity, session_status) if self.has_session => {
                Box::pin(self.set_activity(id, activity, session_status)).await
            }
            ClientRequest::Activity(..) => self.error(id, &no_session()).await,
            ClientRequest::Write(intent) => {
                self.pending_request = Some((id, self.write(intent)));
                Ok(())
            }
            ClientRequest::Token(token) => {
                self.pending_request = Some((id, self.verify_token(token)));
                Ok(())
            }
            ClientRequest::Join(room, wanted) => Box::pin(self.join_room(id, room, wanted)).await,
            ClientRequest::State(room, state) => {
                self.states.push(&**connection, id, room, state);
                Ok(())
            }
            ClientRequest::Follow(group) => Box::pin(self.follow_group(id, group)).await,
            ClientRequest::Unfollow(group) => {
                connection.unfollow_group(&group);
                self.respond(id, Ok(())).await
            }
            ClientRequest::Leave(room) => {
                Box::pin(self.leave_room(&room)).await?;
                self.respond(id, Ok(())).await
            }
        }
    }

    fn write(&self, intent: Intent) -> PendingRequest {
        let (service, user): (_, UserId) = (self.api.options().service.clone(), self.identity.user.clone());
        Box::pin(async move { Completed::Write(service.write(&user, intent, None).await.map(drop)) })
    }

    /// Verifies a new token, which may wait for a provider's keys. It must be of the same user, and permit everything that the connection
    /// was opened for.
    fn verify_token(&self, token: String) -> PendingRequest {
        let (api, user, sees_all) = (self.api.clone(), self.identity.user.clone(), self.sees_all);
        let verifying = async move {
            let identity = api.options().keys.verify_or_fetch(&token).await?;
            require_user_scope(&identity)?;
            if identity.user != user || sees_all && !identity.service {
                return Err(Problem::new(
                    Code::Forbidden,
                    "the new token must be for the same user and keep the scope that this connection requires",
                ));
            }
            api.sync_groups(&identity).await?;
            Ok(identity)
        };
        Box::pin(async move { Completed::Token(verifying.await) })
    }

    async fn complete(&mut self, id: Option<i64>, completed: Completed) -> Result<(), CloseCause> {
        match completed {
            Completed::Write(result) => self.respond(id, result).await,
            Completed::Token(Err(problem)) => self.error(id, &problem).await,
            Completed::Token(Ok(identity)) => {
                self.timers.expires(identity.until);
                if identity.group_scope != self.identity.group_scope {
                    self.connection
                        .as_mut()
                        .ok_or(CloseCause::Gone)?
                        .set_group_scope(identity.group_scope.clone())
                        .await;
                }
                self.identity = identity;
                self.respond(id, Ok(())).await?;
                Box::pin(self.leave_forbidden_rooms()).await
            }
        }
    }

    /// Responds to a frame whose response has no content. Success is reported only if the frame has an id; errors always
    /// are.
    async fn respond(&mut self, id: Option<i64>, done: Result<(), ServiceError>) -> Result<(), CloseCause> {
        match (done, id) {
            (Ok(()), Some(id)) => self.send(outbound::ok(id)).await,
            (Ok(()), None) => Ok(()),
            (Err(error), id) => self.error(id, &error.into()).await,
        }
    }
}
