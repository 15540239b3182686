//! `GET /v1/events?watch=all`: the change feed, with every change to any user's presence. See docs/reference/sse.md.

use super::stream::COMMENT_EVERY;
use crate::{
    admission::rates::Cost,
    auth::token::Identity,
    base::clock::now_ms,
    context::{
        api::{Api, CountedConnection},
        request::Call,
    },
    http::problem::Problem,
    model::change_feed::{FeedPosition, FeedStart, FeedUpdate},
    service::{ConnectRequest, Connection, Delivery, Disconnect, GoodbyeReason},
    websocket::{ConnectionTimers, Due, fit_count, goodbye_json},
};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream::BoxStream};
use std::{
    collections::VecDeque,
    convert::Infallible,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::Instant;

/// How often an event has an id. An id encodes the position in every partition, so it may be longer than the event.
const ID_EVERY: Duration = Duration::from_secs(1);

/// The change feed as one client receives it.
pub(super) struct ChangeFeedEvents {
    api: Api,
    identity: Arc<Identity>,
    /// An observer that watches no user. The node uses it to close the stream.
    connection: Option<Box<dyn Connection>>,
    timers: ConnectionTimers,
    updates: BoxStream<'static, FeedUpdate>,
    ready: VecDeque<Bytes>,
    /// The position of the last event, if it was sent without an id.
    unsent_position: Option<Arc<FeedPosition>>,
    last_id_at: Option<Instant>,
    _open: CountedConnection,
}

/// Opens the change feed.
pub(super) async fn open(api: Api, call: &Call, from: FeedStart) -> Result<ChangeFeedEvents, Problem> {
    call.charge_all(Cost::write(0))?;
    let identity = call.identity().clone();
    let observer = ConnectRequest {
        token: None,
        viewer: call.viewer(),
        group_scope: call.group_scope().clone(),
        session: None,
        watch_contacts: false,
        setting: false,
    };
    let (_, connection) = call.service().connect(observer).await?;
    let updates = call.service().change_feed(from).await?;
    let flush = Duration::from_millis(api.options().presence.flush_ms);
    Ok(ChangeFeedEvents {
        connection: Some(connection),
        timers: ConnectionTimers::new(COMMENT_EVERY, flush, identity.until, &api.options().keys),
        updates,
        ready: VecDeque::new(),
        unsent_position: None,
        last_id_at: None,
        _open: api.options().connections.enter(),
        identity,
        api,
    })
}

impl ChangeFeedEvents {
    fn push_update(&mut self, updates: &FeedUpdate) {
        // The first event is an empty snapshot, which gives the client its starting position.
        if self.last_id_at.is_none() {
            self.event("snapshot", &updates.position, "{\"presences\":[]}");
        }
        if updates.is_reset {
            self.event("reset", &updates.position, "{}");
        }
        self.api.metrics().delivered.inc_by(updates.presences.len() as u64);
        let mut rest = &updates.presences[..];
        while !rest.is_empty() {
            let (now, later) = rest.split_at(fit_count(rest));
            let all: Vec<&str> = now.iter().map(|presence| &*presence.json).collect();
            let data = format!("{{\"presences\":[{}]}}", all.join(","));
            let is_due = self.last_id_at.is_none_or(|at| at.elapsed() >= ID_EVERY);
            if later.is_empty() && is_due {
                self.event("presence", &updates.position, &data);
            } else {
                self.ready.push_back(format!("event: presence\ndata: {data}\n\n").into());
                self.unsent_position = Some(updates.position.clone());
            }
            rest = later;
        }
    }

    fn event(&mut self, event: &str, position: &FeedPosition, data: &str) {
        self.ready.push_back(format!("event: {event}\nid: {}\ndata: {data}\n\n", position.to_text()).into());
        (self.last_id_at, self.unsent_position) = (Some(Instant::now()), None);
    }

    fn goodbye(&mut self, reason: GoodbyeReason, after_ms: u64) {
        self.api.metrics().goodbye(reason);
        let id =
            self.unsent_position.take().map(|position| format!("id: {}\n", position.to_text())).unwrap_or_default();
        let data = goodbye_json(reason, after_ms);
        self.ready.push_back(format!("event: goodbye\n{id}data: {data}\nretry: {after_ms}\n\n").into());
        self.close();
    }

    fn close(&mut self) {
        if let Some(connection) = self.connection.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(connection.close(Disconnect::Lost { last_contact: now_ms(), cause: None }));
        }
    }

    fn handle_timer(&mut self) {
        self.timers.record_contact(); // the client never sends anything
        match self.timers.take() {
            Due::Nothing | Due::Dead => {}
            Due::Keys => {
                if !self.api.options().keys.trusts(&self.identity) {
                    self.timers.revoked();
                }
            }
            Due::Ping => match self.unsent_position.take() {
                Some(position) => self.event("presence", &position, "{\"presences\":[]}"),
                None => self.ready.push_back(Bytes::from_static(b":\n\n")),
            },
            Due::Expired => self.goodbye(GoodbyeReason::TokenExpired, 0),
        }
    }
}

impl Stream for ChangeFeedEvents {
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
            if let Poll::Ready(Delivery::Goodbye { reason, after_ms }) = connection.poll_delivery(cx) {
                this.goodbye(reason, after_ms);
                continue;
            }
            match this.updates.poll_next_unpin(cx) {
                Poll::Ready(Some(updates)) => this.push_update(&updates),
                Poll::Ready(None) => this.goodbye(GoodbyeReason::Shutdown, 0),
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}

impl Drop for ChangeFeedEvents {
    fn drop(&mut self) {
        self.close();
    }
}
