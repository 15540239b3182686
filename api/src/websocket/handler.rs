//! Serves one connection of a user, on either transport: sends what the service delivers and executes what the client requests.
//!
//! While the client is silent, a [socket writer](crate::context::socket_writer) sends it the changes of presences and rooms. Its
//! own task does the rest. Nothing queues up here. A frame is built when the socket can take it, and the client's next frame
//! is read after the response to the last one. A status write and a new token run alongside the deliveries; other requests block
//! them until they complete. Only [room states](super::room_states) block neither the deliveries nor the next frame.

mod activity;
mod backlog;
mod close;
mod event_loop;
mod fast_path;

use super::{
    client::Client,
    close_cause::{CloseCause, OrElse, from_read_error, from_write_error},
    inbound::{self, ClientRequest, RejectedFrame},
    outbound::{self, Frame},
    renewal,
    room_states::CompletedState,
    sent_settings::stored_status,
    timers::{ConnectionTimers, Due},
    transport::Transport,
};
use crate::{
    admission::rates::Cost,
    auth::token::Identity,
    base::clock::now_ms,
    context::{api::Api, backpressure::Backpressure},
    http::problem::Problem,
    service::{Caller, ConnectRequest, Connection, Delivery, DropKind, GoodbyeReason, ServiceError, Welcome},
};
use backlog::ActivityBacklog;
use futures::{FutureExt as _, future::BoxFuture};
use rollcall_presence::{Intent, UnixMs, UserId};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::time::{Sleep, sleep};
use tokio_tungstenite::tungstenite::{Error, Message, error::ProtocolError, protocol::frame::coding::CloseCode};

/// The shortest pause in reading from a client that sends too much. It limits how many rejections the node sends.
const THROTTLE_MIN: Duration = Duration::from_millis(100);
/// The longest such pause. The client must not be considered dead meanwhile, and a frame that requests fewer ids may be
/// allowed earlier.
const THROTTLE_MAX: Duration = Duration::from_secs(1);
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
    Write(Result<u64, ServiceError>),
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
    client: Client<Transport>,
    /// Schedules a socket writer, which sends the connection's pending deliveries.
    writer_waker: Waker,
    backpressure: Arc<Backpressure>,
    unsent: Option<Unsent>,
    sees_all: bool,
    timers: ConnectionTimers,
    last_contact: UnixMs,
    malformed: u8,
    /// Whether the client has given no sign of life for too long.
    is_silent: bool,
    /// `None` once the client has closed the socket with a code that no proxy sends.
    drop_kind: Option<DropKind>,
    /// Whether the client is polled before the service.
    poll_client_first: bool,
    pending_request: Option<(Option<i64>, PendingRequest)>,
    /// Set while frames that queued up behind an `activity` frame are read.
    backlog: Option<Box<ActivityBacklog>>,
    /// The end of the current pause in reading, if the client sends too much.
    rest: Option<ThrottleTimer>,
}

impl ConnectionHandler {
    pub(crate) fn new(
        api: Api,
        socket: Transport,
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
            client: Client::new(api, socket, connection, identity, request.session.is_some(), request.watch_contacts),
            writer_waker,
            backpressure,
            unsent: None,
            sees_all: request.viewer.service,
            timers,
            last_contact: now_ms(),
            malformed: 0,
            is_silent: false,
            drop_kind: Some(DropKind::Broken),
            poll_client_first: false,
            pending_request: None,
            backlog: None,
            rest: None,
        }
    }

    /// Sends `welcome`, and the snapshot of the contacts if the connection watches them.
    pub(crate) async fn send_welcome(&mut self, welcome: &Welcome, ping_ms: u64) -> Result<(), CloseCause> {
        self.timers.extend_ping_interval(Duration::from_millis(ping_ms));
        let protocol = self.client.api.service().protocol_version();
        self.client.send(outbound::welcome(&self.client.identity.user, welcome, ping_ms, protocol)).await?;
        match self.client.first_snapshot().await {
            Ok(None) => {}
            Ok(Some(presences)) => self.client.send_snapshot(None, &presences).await?,
            Err(error) => {
                self.client.error(None, &error.into()).await?;
                return Err(CloseCause::Rejected(TRY_AGAIN, "contacts unavailable"));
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
        if let Poll::Ready(Some(completed)) = self.client.poll_state(cx, None) {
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
            || self.client.states.is_full()
            || self.rest.as_mut().is_some_and(|rest| rest.as_mut().poll(cx).is_pending())
        {
            return Poll::Pending;
        }
        self.rest = None;
        self.poll_message(cx).map(HandlerEvent::Message)
    }

    fn poll_service(&mut self) -> Poll<HandlerEvent> {
        let Some(connection) = &mut self.client.connection else { return Poll::Pending };
        let mut writer_cx = Context::from_waker(&self.writer_waker);
        if self.timers.may_send() {
            return connection.poll_delivery(&mut writer_cx).map(HandlerEvent::Delivery);
        }
        if connection.poll_pending(&mut writer_cx).is_ready() {
            self.writer_waker.wake_by_ref(); // it comes when the pause is over
        }
        Poll::Pending
    }

    async fn handle_timer(&mut self) -> Result<(), CloseCause> {
        self.client.count_conflated();
        match self.timers.take() {
            Due::Nothing => Ok(()),
            Due::Dead => {
                self.is_silent = true;
                Err(CloseCause::Gone)
            }
            Due::Expired => Err(CloseCause::Goodbye(GoodbyeReason::TokenExpired, 0)),
            Due::Keys => {
                if !self.client.api.options().keys.trusts(&self.client.identity) {
                    self.timers.revoked();
                }
                Ok(())
            }
            Due::Ping => self.client.sink.ping().await.map_err(|e| from_write_error(&e, Frame::default())),
        }
    }

    async fn handle_message(&mut self, message: Option<Result<Message, Error>>) -> Result<(), CloseCause> {
        let message = match message {
            None => return Err(CloseCause::Gone),
            Some(Err(error)) => {
                // A stopping Caddy 2.6 sends its 1001 without a mask.
                if matches!(error, Error::Protocol(ProtocolError::UnmaskedFrameFromClient)) {
                    self.drop_kind = Some(DropKind::GoingAway);
                }
                return Err(from_read_error(&error));
            }
            Some(Ok(message)) => message,
        };
        self.timers.record_contact();
        self.last_contact = now_ms();
        if let Some(connection) = &mut self.client.connection {
            connection.record_contact(self.last_contact);
        }
        if matches!(message, Message::Text(_) | Message::Binary(_)) {
            self.client.api.metrics().frames_in.inc();
            self.client.api.callers().count_request(&self.client.identity);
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
                                self.client.has_rejected_part |=
                                    matches!(request, ClientRequest::WatchContacts(part) if part.more);
                                self.client.error(id, &limited).await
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
                self.reject(RejectedFrame::binary()).await
            }
            Message::Close(frame) if frame.as_ref().is_none_or(|f| f.code == CloseCode::Normal) => {
                Err(CloseCause::Closed)
            }
            Message::Close(frame) => {
                self.drop_kind = frame.filter(|f| f.code == CloseCode::Away).map(|_| DropKind::GoingAway);
                self.client.sink.acknowledge().await;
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
        let charged = self.client.api.rates().user(&self.client.identity, cost);
        if let Err(limited) = &charged {
            // The status frames behind this one must not wait until an overdraft of ids is paid for.
            let max = if cost.ids > 0 || cost.contacts { THROTTLE_MIN } else { THROTTLE_MAX };
            let rest = Duration::from_millis(limited.after_ms.unwrap_or(0)).clamp(THROTTLE_MIN, max);
            self.rest = Some(Box::pin(sleep(rest)));
        }
        charged
    }

    async fn reject(&mut self, rejected: RejectedFrame) -> Result<(), CloseCause> {
        self.client.error(rejected.id, &rejected.problem).await?;
        rejected.count(&mut self.malformed)
    }

    async fn execute(&mut self, id: Option<i64>, request: ClientRequest) -> Result<(), CloseCause> {
        match request {
            ClientRequest::Activity(update) if self.client.has_session => Box::pin(self.set_activity(id, update)).await,
            ClientRequest::Write(mut intent, seen) => {
                if let Err(error) = self.client.settings.begin(&mut intent, seen) {
                    return self.client.error(id, &error.into()).await;
                }
                self.pending_request = Some((id, self.write(intent)));
                Ok(())
            }
            ClientRequest::Token(token) => {
                self.pending_request = Some((id, self.verify_token(token)));
                Ok(())
            }
            other => self.client.execute(id, other).await,
        }
    }

    fn write(&self, intent: Intent) -> PendingRequest {
        let (service, user): (_, UserId) =
            (self.client.api.options().service.clone(), self.client.identity.user.clone());
        let caller = Caller::new(self.client.identity.user_token());
        Box::pin(
            async move { Completed::Write(service.write(&caller, &user, intent, None).await.and_then(stored_status)) },
        )
    }

    fn verify_token(&self, token: String) -> PendingRequest {
        Box::pin(
            renewal::verify(self.client.api.clone(), token, self.client.identity.user.clone(), self.sees_all)
                .map(Completed::Token),
        )
    }

    async fn complete(&mut self, id: Option<i64>, completed: Completed) -> Result<(), CloseCause> {
        match completed {
            Completed::Write(result) => self.client.complete_write(id, result).await,
            Completed::Token(Err(problem)) => self.client.error(id, &problem).await,
            Completed::Token(Ok(identity)) => {
                self.timers.expires(identity.until);
                if identity.group_scope != self.client.identity.group_scope {
                    self.client
                        .connection
                        .as_mut()
                        .ok_or(CloseCause::Gone)?
                        .set_group_scope(identity.group_scope.clone())
                        .await;
                }
                self.client.identity = identity;
                self.client.respond(id, Ok(())).await?;
                Box::pin(self.client.leave_forbidden_rooms()).await
            }
        }
    }
}
