//! `GET /v1/events?watch=all`: the change feed, with every change to any user's presence. See docs/reference/sse.md.

use super::stream::COMMENT_EVERY;
use crate::{
    api::{Api, CountedConnection},
    auth::token::Identity,
    clock::now_ms,
    everybody::{EverybodyNews, FollowFrom, FollowedPlace},
    http::{rates::Cost, request::Call},
    problem::Problem,
    service::{ConnectRequest, Connection, Delivery, Ending, GoodbyeReason},
    websocket::{ConnectionTimers, Due, fitting, goodbye_json},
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
pub(super) struct EverybodyEvents {
    api: Api,
    identity: Arc<Identity>,
    /// An observer that watches no user. The node uses it to close the stream.
    connection: Option<Box<dyn Connection>>,
    pace: ConnectionTimers,
    news: BoxStream<'static, EverybodyNews>,
    ready: VecDeque<Bytes>,
    /// The position of the last event, if it was sent without an id.
    untold: Option<Arc<FollowedPlace>>,
    told_at: Option<Instant>,
    _open: CountedConnection,
}

/// Opens the change feed.
pub(super) async fn open(api: Api, call: &Call, from: FollowFrom) -> Result<EverybodyEvents, Problem> {
    call.charge_all(Cost::write(0))?;
    let identity = call.identity().clone();
    let observer = ConnectRequest { viewer: call.viewer(), session: None, watch_contacts: false, setting: false };
    let (_, connection) = call.service().connect(observer).await?;
    let news = call.service().follow_everybody(from).await?;
    let flush = Duration::from_millis(api.options().presence.flush_ms);
    Ok(EverybodyEvents {
        connection: Some(connection),
        pace: ConnectionTimers::new(COMMENT_EVERY, flush, identity.until, &api.options().keys),
        news,
        ready: VecDeque::new(),
        untold: None,
        told_at: None,
        _open: api.options().connections.enter(),
        identity,
        api,
    })
}

impl EverybodyEvents {
    fn tell(&mut self, news: &EverybodyNews) {
        // The first event is an empty snapshot, which gives the client its starting position.
        if self.told_at.is_none() {
            self.event("snapshot", &news.place, "{\"presences\":[]}");
        }
        if news.is_reset {
            self.event("reset", &news.place, "{}");
        }
        self.api.metrics().delivered.inc_by(news.presences.len() as u64);
        let mut rest = &news.presences[..];
        while !rest.is_empty() {
            let (now, later) = rest.split_at(fitting(rest));
            let all: Vec<&str> = now.iter().map(|presence| &*presence.json).collect();
            let data = format!("{{\"presences\":[{}]}}", all.join(","));
            let is_due = self.told_at.is_none_or(|at| at.elapsed() >= ID_EVERY);
            if later.is_empty() && is_due {
                self.event("presence", &news.place, &data);
            } else {
                self.ready.push_back(format!("event: presence\ndata: {data}\n\n").into());
                self.untold = Some(news.place.clone());
            }
            rest = later;
        }
    }

    fn event(&mut self, event: &str, place: &FollowedPlace, data: &str) {
        self.ready.push_back(format!("event: {event}\nid: {}\ndata: {data}\n\n", place.to_text()).into());
        (self.told_at, self.untold) = (Some(Instant::now()), None);
    }

    fn goodbye(&mut self, reason: GoodbyeReason, after_ms: u64) {
        self.api.metrics().goodbye(reason);
        let id = self.untold.take().map(|place| format!("id: {}\n", place.to_text())).unwrap_or_default();
        let data = goodbye_json(reason, after_ms);
        self.ready.push_back(format!("event: goodbye\n{id}data: {data}\nretry: {after_ms}\n\n").into());
        self.part();
    }

    fn part(&mut self) {
        if let Some(connection) = self.connection.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(connection.close(Ending::Lost { heard_at: now_ms() }));
        }
    }

    fn due(&mut self) {
        self.pace.heard(); // the client never sends anything
        match self.pace.take() {
            Due::Nothing | Due::Dead => {}
            Due::Keys => {
                if !self.api.options().keys.trusts(&self.identity) {
                    self.pace.revoked();
                }
            }
            Due::Ping => match self.untold.take() {
                Some(place) => self.event("presence", &place, "{\"presences\":[]}"),
                None => self.ready.push_back(Bytes::from_static(b":\n\n")),
            },
            Due::Expired => self.goodbye(GoodbyeReason::TokenExpired, 0),
        }
    }
}

impl Stream for EverybodyEvents {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(text) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(text)));
            }
            let this = &mut *self;
            let Some(connection) = &mut this.connection else { return Poll::Ready(None) };
            if this.pace.poll(cx).is_ready() {
                this.due();
                continue;
            }
            if let Poll::Ready(Delivery::Goodbye { reason, after_ms }) = connection.poll_delivery(cx) {
                this.goodbye(reason, after_ms);
                continue;
            }
            match this.news.poll_next_unpin(cx) {
                Poll::Ready(Some(news)) => this.tell(&news),
                Poll::Ready(None) => this.goodbye(GoodbyeReason::Shutdown, 0),
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}

impl Drop for EverybodyEvents {
    fn drop(&mut self) {
        self.part();
    }
}
