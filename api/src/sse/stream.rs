//! One event stream. Events are formatted only when the client's connection can take them, so a slow reader receives fewer and
//! newer events.

use crate::{
    auth::token::Identity,
    base::clock::now_ms,
    context::api::{Api, CountedConnection},
    model::wire::EncodedPresence,
    service::{Connection, Delivery, Disconnect, GoodbyeReason},
    websocket::{ConnectionTimers, Due, SnapshotParts, fit_count, goodbye_json},
};
use bytes::Bytes;
use futures::Stream;
use rollcall_presence::UserId;
use std::{
    collections::VecDeque,
    convert::Infallible,
    fmt,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

/// How often an idle stream sends a comment, so that proxies do not close the connection.
pub(super) const COMMENT_EVERY: Duration = Duration::from_secs(15);

/// The events of one client.
pub(crate) struct ClientEvents {
    api: Api,
    identity: Arc<Identity>,
    connection: Option<Box<dyn Connection>>,
    timers: ConnectionTimers,
    /// An event's id is the random number of its stream, and its place in the stream.
    stream: u64,
    count: u64,
    ready: VecDeque<Bytes>,
    _open: CountedConnection,
}

impl ClientEvents {
    /// Creates the events of the stream with the number `stream`.
    pub(crate) fn new(
        api: Api,
        identity: Arc<Identity>,
        mut connection: Box<dyn Connection>,
        stream: u64,
        snapshot: &[Arc<EncodedPresence>],
    ) -> Self {
        let flush = Duration::from_millis(api.options().presence.flush_ms);
        let unconfirmed = connection.take_unconfirmed();
        let mut events = Self {
            connection: Some(connection),
            timers: ConnectionTimers::new(COMMENT_EVERY, flush, identity.until, &api.options().keys),
            stream,
            count: 0,
            ready: VecDeque::new(),
            _open: api.options().connections.enter(),
            identity,
            api,
        };
        let mut rest = SnapshotParts { presences: snapshot, unconfirmed: &unconfirmed };
        while events.ready.is_empty() || !rest.is_empty() {
            let (presences, member) = rest.take();
            events.presences("snapshot", presences, &member);
        }
        events
    }

    fn split(&mut self, event: &str, presences: &[Arc<EncodedPresence>]) {
        let mut rest = presences;
        while !rest.is_empty() {
            let (now, later) = rest.split_at(fit_count(rest));
            self.presences(event, now, "");
            rest = later;
        }
    }

    fn presences(&mut self, event: &str, presences: &[Arc<EncodedPresence>], other_members: &str) {
        let mut data = String::with_capacity(presences.iter().map(|p| p.json.len() + 1).sum::<usize>() + 32);
        data.push_str("{\"presences\":[");
        for (at, presence) in presences.iter().enumerate() {
            if at > 0 {
                data.push(',');
            }
            data.push_str(&presence.json);
        }
        data.extend(["]", other_members, "}"]);
        self.event(event, &data);
    }

    fn unwatched(&mut self, users: &[UserId]) {
        // User ids need no JSON escapes.
        let quoted: Vec<String> = users.iter().map(|user| format!("\"{user}\"")).collect();
        self.event("unwatched", &format!("{{\"users\":[{}]}}", quoted.join(",")));
    }

    fn event(&mut self, event: &str, data: &str) {
        self.event_ending(event, data, "");
    }

    /// Adds an event. `more` contains further lines after its data, each starting with a line feed.
    fn event_ending(&mut self, event: &str, data: &str, more: &str) {
        self.count += 1;
        let Self { stream, count, .. } = *self;
        self.ready.push_back(format!("event: {event}\nid: {stream:016x}-{count}\ndata: {data}{more}\n\n").into());
    }

    fn goodbye(&mut self, reason: GoodbyeReason, after_ms: u64) {
        self.api.metrics().goodbye(reason);
        // A standard client reconnects automatically after the time in this line.
        self.event_ending("goodbye", &goodbye_json(reason, after_ms), &format!("\nretry: {after_ms}"));
        // An event stream is an observer without a session, so nothing has to wait for the end of this call.
        if let Some(connection) = self.connection.take() {
            tokio::spawn(connection.close(Disconnect::Lost { last_contact: now_ms(), cause: None }));
        }
    }

    fn handle_timer(&mut self) {
        // The client never sends anything on an event stream. A dead client is detected by writes that time out.
        self.timers.record_contact();
        match self.timers.take() {
            Due::Nothing | Due::Dead => {}
            Due::Keys => {
                if !self.api.options().keys.trusts(&self.identity) {
                    self.timers.revoked();
                }
            }
            Due::Ping => self.ready.push_back(Bytes::from_static(b":\n\n")),
            Due::Expired => self.goodbye(GoodbyeReason::TokenExpired, 0),
        }
    }

    fn deliver(&mut self, delivery: Delivery) {
        match delivery {
            Delivery::Presences(changed) => {
                self.api.metrics().delivered.inc_by(changed.len() as u64);
                self.split("presence", &changed);
            }
            Delivery::Unwatched(users) => self.unwatched(&users),
            // An event stream never subscribes to these.
            Delivery::ManualStatus(_)
            | Delivery::Dnd(_)
            | Delivery::Contacts(_)
            | Delivery::RoomList(_)
            | Delivery::RoomChanges(_)
            | Delivery::RoomRemoved(_)
            | Delivery::Roster(_)
            | Delivery::RosterChanges(_)
            | Delivery::Unfollowed(_) => {}
            Delivery::Goodbye { reason, after_ms } => self.goodbye(reason, after_ms),
        }
        self.timers.sent();
    }
}

impl Stream for ClientEvents {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(text) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(text)));
            }
            let this = &mut *self;
            let Some(connection) = &mut this.connection else { return Poll::Ready(None) };
            if this.timers.poll(cx).is_ready() {
                this.handle_timer();
                continue;
            }
            if this.timers.may_send() {
                match connection.poll_delivery(cx) {
                    Poll::Ready(delivery) => this.deliver(delivery),
                    Poll::Pending => return Poll::Pending,
                }
            } else if connection.poll_pending(cx).is_ready() {
                this.timers.resume();
                if this.timers.poll(cx).is_pending() {
                    return Poll::Pending;
                }
                this.handle_timer();
            } else {
                return Poll::Pending;
            }
        }
    }
}

impl Drop for ClientEvents {
    fn drop(&mut self) {
        if let Some(connection) = &mut self.connection {
            self.api.metrics().conflated.inc_by(connection.take_conflated());
        }
    }
}

impl fmt::Debug for ClientEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientEvents").field("stream", &self.stream).finish_non_exhaustive()
    }
}
