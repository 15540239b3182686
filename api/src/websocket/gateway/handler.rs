//! The task of a gateway connection: its socket, its timers and its token. It never waits for a stream.

use super::{
    coalescing::Coalescing,
    inbound::{self, GatewayFrame},
    limits::{DRAIN_MAX, FRAME_MAX_BYTES, OVERFLOW_MAX_BYTES, READ_BUFFER_BYTES},
    operation::Executor,
    streams::Streams,
};
use crate::{
    auth::token::Identity,
    base::clock::now_ms,
    context::api::Api,
    http::{connection_limit::ConnectionPermit, problem::Problem},
    service::{ConnectedGateway, Disconnect, GatewayLease, GoodbyeReason},
    websocket::{
        close_cause::{CLOSING_MAX, CloseCause, SLOW_GOODBYE_MAX, from_read_error, from_write_error},
        inbound::RejectedFrame,
        outbound::{self, Frame},
        renewal,
        socket::ServedSocket,
        timers::{ConnectionTimers, Due},
        transport::Transport,
    },
};
use futures::{FutureExt as _, future::BoxFuture};
use hyper::upgrade::OnUpgrade;
use serde_json::json;
use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{task::yield_now, time::timeout};
use tokio_tungstenite::tungstenite::{
    Message,
    protocol::frame::{
        Frame as RawFrame,
        coding::{CloseCode, Data, OpCode},
    },
};

type Renewal = BoxFuture<'static, Result<Arc<Identity>, Problem>>;

struct GatewayHandler {
    api: Api,
    socket: ServedSocket,
    lease: Box<dyn GatewayLease>,
    streams: Streams,
    timers: ConnectionTimers,
    is_ping_due: bool,
    malformed: u8,
    /// Whether the socket accepts no more data.
    is_blocked: bool,
    /// Whether the gateway has given no sign of life for too long.
    is_silent: bool,
    /// The bytes that reading has added to the output since that became full.
    overflow: usize,
    renewal: Option<(Option<i64>, Renewal)>,
    coalescing: Coalescing,
    /// How many streams of the current round are not served yet.
    due: usize,
}

/// Serves a gateway until its connection ends.
pub(super) async fn serve(
    api: Api,
    upgrade: OnUpgrade,
    (identity, connected): (Arc<Identity>, ConnectedGateway),
    slot: Option<ConnectionPermit>,
) {
    let Ok(upgraded) = upgrade.await else { return };
    let counted = api.options().connections.enter();
    let ConnectedGateway { gateway, name, resumed, resume, node, kept, unsynced_for, lease, streams: service } =
        connected;
    // Gateways are few, and a wait for the upload budget would hold up all their users.
    let socket =
        ServedSocket::with_limits(upgraded, None, FRAME_MAX_BYTES, READ_BUFFER_BYTES, 2 * FRAME_MAX_BYTES).await;
    let ping_ms = api.options().presence.ping_interval_ms;
    let timers =
        ConnectionTimers::new(Duration::from_millis(ping_ms), Duration::ZERO, identity.until, &api.options().keys);
    let mut streams = Streams::new(Executor { api: api.clone(), identity, service });
    if resumed {
        streams.resume(kept, unsynced_for.unwrap_or_default());
    }
    streams.output.push(&outbound::object(&json!({
        "type": "welcome", "gateway": gateway.to_string(), "resumed": resumed, "node": node, "ping_ms": ping_ms, "resume": resume,
        "now": now_ms(), "protocol": api.service().protocol_version(),
    })));
    streams.expire_unnamed(); // a gateway in a crash loop never lasts until its first ping
    let coalescing = Coalescing::new(Duration::from_millis(api.options().presence.flush_ms));
    let mut handler = GatewayHandler {
        api,
        socket,
        lease,
        streams,
        timers,
        is_ping_due: false,
        malformed: 0,
        is_blocked: false,
        is_silent: false,
        overflow: 0,
        renewal: None,
        coalescing,
        due: 0,
    };
    let end = poll_fn(|cx| handler.poll_turn(cx).err().map_or(Poll::Pending, Poll::Ready)).await;
    let (name, reason) = (name.as_deref(), handler.describe(&end));
    if handler.is_silent || matches!(end, CloseCause::Slow(_) | CloseCause::Rejected(..)) {
        tracing::warn!(%gateway, name, reason, unsent_bytes = handler.streams.output.bytes(), "gateway disconnected");
    } else {
        tracing::info!(%gateway, name, reason, "gateway disconnected");
    }
    if matches!(end, CloseCause::Goodbye(..) | CloseCause::Rejected(..)) {
        let _ = timeout(CLOSING_MAX, poll_fn(|cx| handler.poll_write(cx))).await;
    } else {
        // As on a socket, the frames before the close take effect.
        let _ = timeout(DRAIN_MAX, poll_fn(|cx| handler.streams.poll_drained(cx))).await;
    }
    let GatewayHandler { api, mut socket, lease, streams, .. } = handler;
    let ending = if matches!(end, CloseCause::Closed) {
        Disconnect::Closed
    } else {
        Disconnect::Lost { last_contact: now_ms(), cause: None }
    };
    let _ = timeout(CLOSING_MAX, lease.close(ending)).await; // the sessions end even after a timeout
    tokio::spawn(streams.shut_down());
    match end {
        CloseCause::Closed | CloseCause::Gone => socket.acknowledge().await,
        end => timeout(SLOW_GOODBYE_MAX, Transport::WebSocket(socket).close_for(end, &api)).await.unwrap_or_default(),
    }
    drop((counted, slot));
}

impl GatewayHandler {
    /// Why the connection has ended, for the log.
    fn describe(&self, end: &CloseCause) -> &'static str {
        match end {
            _ if self.overflow >= OVERFLOW_MAX_BYTES && self.is_silent => "too many unread responses",
            _ if self.is_silent => "ping timeout",
            CloseCause::Closed => "closed by the gateway",
            CloseCause::Gone => "connection lost",
            CloseCause::Goodbye(reason, _) => reason.name(),
            CloseCause::Rejected(_, detail) => detail,
            CloseCause::Slow(_) => "write timeout",
        }
    }

    /// Does a limited amount of each kind of work, and wakes the task again if there may be more.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Result<(), CloseCause> {
        if let Poll::Ready((reason, after_ms)) = self.lease.poll_goodbye(cx) {
            return Err(CloseCause::Goodbye(reason, after_ms));
        }
        while let Poll::Ready(kept) = self.lease.poll_partition(cx) {
            self.streams.add_partition(kept);
        }
        // Decided once, so that neither responses nor deliveries starve the other.
        let may_deliver = !self.streams.output.is_busy();
        let mut has_worked = self.poll_read(cx)? | self.poll_timers(cx)? | self.streams.poll_operations(cx)?;
        has_worked |= may_deliver && self.poll_deliveries(cx);
        let before = (self.streams.output.is_busy(), self.streams.output.is_full());
        let _pending = self.poll_write(cx)?;
        if has_worked || before != (self.streams.output.is_busy(), self.streams.output.is_full()) {
            // Unlike a plain wake-up, this lets the worker poll its sockets first. Raft must not wait for dozens of turns.
            let _pending = pin!(yield_now()).poll(cx);
        }
        Ok(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CloseCause>> {
        let next = || {
            if std::mem::take(&mut self.is_blocked) {
                self.timers.record_contact(); // it reads, but the ping may be far behind
            }
            if std::mem::take(&mut self.is_ping_due) {
                return Some(Message::Ping(Default::default()));
            }
            let json = self.streams.output.pop()?;
            self.api.metrics().frames_out.inc();
            Some(Message::Frame(RawFrame::message(json, OpCode::Data(Data::Text), true)))
        };
        let sent = self.socket.poll_send_all(cx, next);
        self.is_blocked = sent.is_pending();
        sent.map_err(|error| from_write_error(&error, Frame::default()))
    }

    fn poll_deliveries(&mut self, cx: &mut Context<'_>) -> bool {
        if self.due == 0 {
            let Poll::Ready(woken) = self.coalescing.poll_round(&self.streams.wakeups, cx) else { return false };
            self.due = woken;
        }
        self.due -= self.streams.deliver(self.due);
        true
    }

    fn poll_timers(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseCause> {
        if self.timers.poll(cx).is_pending() {
            return Ok(false);
        }
        match self.timers.take() {
            Due::Dead => {
                self.is_silent = true;
                return Err(if self.is_blocked { CloseCause::Slow(Frame::default()) } else { CloseCause::Gone });
            }
            Due::Expired => return Err(CloseCause::Goodbye(GoodbyeReason::TokenExpired, 0)),
            Due::Keys if !self.api.options().keys.trusts(&self.streams.executor.identity) => self.timers.revoked(),
            Due::Ping => {
                self.is_ping_due = true;
                self.streams.expire_unnamed();
            }
            Due::Nothing | Due::Keys => {}
        }
        Ok(true)
    }

    /// Reads also while the output is full, because every frame is a sign of life.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseCause> {
        if !self.streams.output.is_full() {
            self.overflow = 0;
        } else if self.overflow >= OVERFLOW_MAX_BYTES {
            return Ok(false);
        }
        let before = self.streams.output.bytes();
        let has_read = self.poll_frame(cx)?;
        self.overflow += self.streams.output.bytes() - before;
        Ok(has_read)
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseCause> {
        if let Some((id, renewal)) = &mut self.renewal {
            let (id, Poll::Ready(verified)) = (*id, renewal.poll_unpin(cx)) else { return Ok(false) };
            self.renewal = None;
            match verified.and_then(|identity| self.streams.set_identity(id, identity)) {
                Ok(()) => self.timers.expires(self.streams.executor.identity.until),
                Err(problem) => self.error(id, &problem),
            }
        }
        let Poll::Ready(message) = self.socket.poll_message(cx) else { return Ok(false) };
        let message = message.ok_or(CloseCause::Gone)?.map_err(|error| from_read_error(&error))?;
        self.timers.record_contact();
        self.lease.record_contact(now_ms());
        let parsed = match message {
            Message::Text(text) => inbound::parse(&text, self.api.options().limits.rooms),
            Message::Binary(_) => Err(RejectedFrame::binary()),
            Message::Close(frame) if frame.as_ref().is_none_or(|frame| frame.code == CloseCode::Normal) => {
                return Err(CloseCause::Closed);
            }
            Message::Close(_) => return Err(CloseCause::Gone),
            Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => return Ok(true),
        };
        self.api.metrics().frames_in.inc();
        match parsed {
            Ok((id, frame)) => {
                self.malformed = 0;
                self.execute(id, frame).unwrap_or_else(|problem| self.error(id, &problem));
            }
            Err(rejected) => {
                self.error(rejected.id, &rejected.problem);
                rejected.count(&mut self.malformed)?;
            }
        }
        Ok(true)
    }

    fn execute(&mut self, id: Option<i64>, frame: GatewayFrame) -> Result<(), Problem> {
        match frame {
            GatewayFrame::Open(entries) => self.streams.open(id, entries)?,
            GatewayFrame::Send(frames) => self.streams.send(id, frames),
            GatewayFrame::Close { streams, grace } => self.streams.close(id, streams, grace)?,
            GatewayFrame::Synced => self.streams.synced(id)?,
            GatewayFrame::Ping => self.streams.output.push(&outbound::pong(id)),
            GatewayFrame::Token(token) => {
                let subject = self.streams.executor.identity.user.clone();
                self.renewal = Some((id, renewal::verify(self.api.clone(), token, subject, true).boxed()));
            }
        }
        Ok(())
    }

    fn error(&mut self, id: Option<i64>, problem: &Problem) {
        self.api.metrics().count_rejection(problem.code);
        self.streams.output.push(&outbound::error(id, problem));
    }
}
