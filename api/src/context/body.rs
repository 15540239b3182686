//! Receives request bodies, within their limits in size and time and within the node's [upload budget](crate::admission::uploads).

use super::api::Api;
use crate::{
    admission::uploads::{Reservation, UNCOUNTED_MAX_BYTES, Uploader, Waiting},
    http::problem::{Code, Problem},
};
use axum::body::Body;
use bytes::Bytes;
use http::{header, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// The largest body, bytes.
const BODY_MAX_BYTES: usize = 256 * 1_024;
/// How much of a rejected body is still read. The client can read the rejection only after it has finished sending.
const DRAIN_MAX_BYTES: usize = 2 * 1_024 * 1_024;
/// How long a rejected client may continue to send.
const DRAIN_MAX: Duration = Duration::from_secs(1);
/// How long a body may take while many others wait and memory is short. That is enough for one that follows its headers at once.
const CROWDED_MAX: Duration = Duration::from_millis(50);

/// A body of which at most the start has been read.
pub(crate) struct PendingBody<'a> {
    api: &'a Api,
    start: Vec<u8>,
    /// `None` if the start is the whole body.
    rest: Option<Body>,
    deadline: Instant,
    is_hurried: bool,
    _waiting: Waiting,
}

/// A whole body. Keep the reservation for as long as the body or what was parsed from it.
#[derive(Debug, Default)]
pub(crate) struct ReceivedBody {
    pub(crate) bytes: Bytes,
    pub(crate) reservation: Option<Reservation>,
}

impl<'a> PendingBody<'a> {
    /// Reads as much as any caller may send.
    ///
    /// # Errors
    /// 413, 408, 400 if the body breaks off, and 503 if it stalls while memory is short.
    pub(crate) async fn begin(api: &'a Api, parts: &Parts, mut body: Body) -> Result<Self, Problem> {
        if body.size_hint().lower() > BODY_MAX_BYTES as u64 {
            // `Content-Length` is already too large, so the body's content does not matter.
            drain(api, parts, body).await;
            return Err(too_large());
        }
        let waiting = api.uploads().begin_waiting();
        let is_hurried = is_crowded(api, &waiting);
        let within = if is_hurried { CROWDED_MAX } else { Duration::from_millis(api.options().http.body_timeout_ms) };
        let deadline = Instant::now() + within;
        let mut start = Vec::new();
        let reading = read_up_to(&mut body, &mut start, UNCOUNTED_MAX_BYTES);
        let is_complete = timeout_at(deadline, reading).await.map_err(|_| late(api, is_hurried))??;
        Ok(Self { api, start, rest: (!is_complete).then_some(body), deadline, is_hurried, _waiting: waiting })
    }

    /// The start of the body, if the rest needs a reservation.
    pub(crate) fn start_if_large(&self) -> Option<&[u8]> {
        self.rest.is_some().then_some(&self.start)
    }

    /// Reads the rest, once it fits into the share of `uploader`.
    ///
    /// # Errors
    /// Those of [`begin`](Self::begin), and 503 if the budget stays exhausted.
    pub(crate) async fn finish(self, uploader: Uploader) -> Result<ReceivedBody, Problem> {
        let Self { api, start: mut bytes, rest, deadline, is_hurried, _waiting } = self;
        let Some(mut rest) = rest else { return Ok(ReceivedBody { bytes: bytes.into(), reservation: None }) };
        let size = rest.size_hint().exact().map_or(BODY_MAX_BYTES, |left| bytes.len() + left as usize);
        let Ok(reservation) = timeout_at(deadline, api.uploads().clone().reserve(uploader, size)).await else {
            drop(bytes);
            discard(api, rest).await;
            return Err(busy());
        };
        bytes.reserve_exact(size.saturating_sub(bytes.len()));
        let read = tokio::select! {
            biased;
            read = timeout_at(deadline, read_up_to(&mut rest, &mut bytes, BODY_MAX_BYTES)) => read.map_err(|_| late(api, is_hurried))?,
            () = reservation.contended() => Err(busy()),
        };
        if read == Ok(true) {
            return Ok(ReceivedBody { bytes: bytes.into(), reservation: Some(reservation) });
        }
        drop((bytes, reservation));
        discard(api, rest).await;
        Err(read.err().unwrap_or_else(too_large))
    }

    /// Drops a body whose request is rejected.
    pub(crate) async fn discard(self) {
        drop(self.start);
        if let Some(rest) = self.rest {
            discard(self.api, rest).await;
        }
    }
}

/// Appends to `bytes` until the body ends, and returns `true`, or until they exceed `max`.
async fn read_up_to(body: &mut Body, bytes: &mut Vec<u8>, max: usize) -> Result<bool, Problem> {
    while bytes.len() <= max {
        let Some(frame) = body.frame().await else { return Ok(true) };
        if let Some(data) = frame.map_err(|_| Problem::invalid("body", "is incomplete"))?.data_ref() {
            bytes.extend_from_slice(data);
        }
    }
    Ok(false)
}

/// Reads and drops an unread body, within limits. If the server closed at once, the client might not receive the reason for a rejection.
pub(crate) async fn drain(api: &Api, parts: &Parts, body: Body) {
    // Such a client sends nothing until the body is read.
    if !parts.headers.contains_key(header::EXPECT) {
        discard(api, body).await;
    }
}

fn is_crowded(api: &Api, waiting: &Waiting) -> bool {
    waiting.is_one_of_many() && api.service().is_low_on_memory()
}

async fn discard(api: &Api, mut body: Body) {
    let waiting = api.uploads().begin_waiting();
    if is_crowded(api, &waiting) {
        return;
    }
    let mut left = DRAIN_MAX_BYTES;
    let reading = async {
        while let Some(Ok(frame)) = body.frame().await {
            match left.checked_sub(frame.data_ref().map_or(0, Bytes::len)) {
                Some(rest) => left = rest,
                None => break,
            }
        }
    };
    let _ = timeout(DRAIN_MAX, reading).await;
}

fn too_large() -> Problem {
    Problem::new(Code::PayloadTooLarge, format!("the body must be at most {BODY_MAX_BYTES} bytes"))
}

fn late(api: &Api, is_hurried: bool) -> Problem {
    if is_hurried {
        return busy();
    }
    Problem::new(Code::RequestTimeout, format!("body: not received within {} ms", api.options().http.body_timeout_ms))
}

fn busy() -> Problem {
    Problem::new(Code::Unavailable, "too many uploads are in flight; send fewer at once, or retry later")
}
