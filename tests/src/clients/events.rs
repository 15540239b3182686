//! A client of `GET /v1/events` that reads one event after the other, each with a deadline.

use super::client::Client;
use crate::wait::DEADLINE;
use reqwest::StatusCode;
use serde_json::Value;
use tokio::time::timeout;

/// One event.
#[derive(Debug, Clone)]
pub struct ServerEvent {
    /// The `event:` line.
    pub event: String,
    /// The `id:` line; empty if there is none, which only the change feed may omit.
    pub id: String,
    /// The `data:` line as JSON.
    pub data: Value,
}

/// An open event stream.
#[derive(Debug)]
pub struct Events {
    response: reqwest::Response,
    pending: Vec<u8>,
    /// Whether it is the change feed.
    is_of_all: bool,
}

impl Events {
    pub(crate) fn of(response: reqwest::Response) -> Self {
        let is_of_all = response.url().query().is_some_and(|query| query.contains("watch=all"));
        Self { response, pending: Vec::new(), is_of_all }
    }

    /// Reads the next event and skips comments.
    ///
    /// # Panics
    /// If no event arrives within the deadline, or one does not have exactly the lines that `docs/reference/sse.md` specifies.
    pub async fn next(&mut self) -> ServerEvent {
        self.next_if_any().await.expect("an event before the end")
    }

    /// Like [`next`](Self::next), for a node that may stop: `None` if the stream has ended or is broken.
    pub async fn next_if_any(&mut self) -> Option<ServerEvent> {
        loop {
            while let Some(end) = self.pending.windows(2).position(|w| w == b"\n\n") {
                let block: Vec<u8> = self.pending.drain(..end + 2).collect();
                let block = String::from_utf8(block).expect("UTF-8");
                if !block.starts_with(':') {
                    return Some(parse(block.trim_end(), self.is_of_all));
                }
            }
            let more = timeout(DEADLINE, self.response.chunk()).await.expect("an event within the deadline");
            self.pending.extend_from_slice(&more.ok()??);
        }
    }

    /// Waits for the end of the stream, which no event may precede.
    ///
    /// # Panics
    /// If there is one.
    pub async fn ends(&mut self) {
        let end = timeout(DEADLINE, self.response.chunk()).await.expect("the end within the deadline");
        assert!(self.pending.is_empty() && matches!(end, Ok(None)), "{end:?}");
    }

    /// Reads events until one fulfils `wanted`.
    pub async fn until(&mut self, wanted: impl Fn(&ServerEvent) -> bool) -> ServerEvent {
        loop {
            let told = self.next().await;
            if wanted(&told) {
                return told;
            }
        }
    }
}

fn parse(block: &str, may_lack_id: bool) -> ServerEvent {
    let field = |name: &str| {
        let prefix = format!("{name}:");
        let found: Vec<&str> = block.lines().filter_map(|l| l.strip_prefix(&prefix)).map(str::trim_start).collect();
        if found.is_empty() && name == "id" && may_lack_id {
            return String::new();
        }
        assert_eq!(found.len(), 1, "one line {name:?} in {block:?}");
        found[0].to_owned()
    };
    let data: Value = serde_json::from_str(&field("data")).unwrap_or_else(|e| panic!("{e} in {block:?}"));
    let retry = block.lines().filter_map(|l| l.strip_prefix("retry: ")).map(str::to_owned);
    let told = data.get("after_ms").map(Value::to_string);
    assert!(retry.eq(told), "a time to come back with a goodbye alone: {block:?}");
    ServerEvent { event: field("event"), id: field("id"), data }
}

impl Client {
    /// Opens `GET /v1/events` with this query and, if given, `last` as its `Last-Event-ID`.
    ///
    /// # Panics
    /// If the server refuses it.
    pub async fn events(&self, query: &str, last: Option<&str>) -> Events {
        let response = self.open_events(query, last).await.unwrap_or_else(|error| panic!("events?{query}: {error}"));
        assert_eq!(response.status().as_u16(), 200, "{response:?}");
        stream_of(response)
    }

    /// Like [`events`](Self::events), for a node that may be away: `None` if it does not serve this now.
    pub async fn events_if_served(&self, query: &str, last: Option<&str>) -> Option<Events> {
        let response = self.open_events(query, last).await.ok()?;
        (response.status() == StatusCode::OK).then(|| stream_of(response))
    }
}

/// The event stream in this response, which has the headers of one.
fn stream_of(response: reqwest::Response) -> Events {
    let kind = response.headers().get("content-type").and_then(|v| v.to_str().ok()).unwrap_or_default();
    assert!(kind.starts_with("text/event-stream"), "{kind}");
    assert!(response.headers().get("cache-control").is_some_and(|v| v == "no-store"), "{response:?}");
    Events::of(response)
}
