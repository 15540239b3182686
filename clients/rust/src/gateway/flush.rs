//! Sends the status that is pending when a stream closes: before its `close` frame if it is open, and otherwise over HTTP.

use super::{
    calls::{ManualStatus, Reply, complete, send_entry},
    error::GatewayError,
};
use crate::Frame;
use std::collections::{HashMap, VecDeque};
use tokio::sync::{mpsc, oneshot};

/// Above the ids of a stream's other frames.
const FLUSH_ID: u64 = 1 << 52;

pub(super) struct Flush {
    pub(super) number: u64,
    pub(super) user: String,
    pub(super) status: ManualStatus,
    pub(super) replies: Vec<Reply>,
    /// Its sender is dropped if the connection cannot provide a final response.
    pub(super) response: oneshot::Receiver<Result<(), GatewayError>>,
    /// Its sender is dropped if the user sets a newer status.
    pub(super) superseded: oneshot::Receiver<()>,
}

/// The running flushes, as the table of streams sees them. There is one per user at most.
#[derive(Default)]
pub(super) struct Flushes {
    pub(super) started: Option<mpsc::UnboundedSender<Flush>>,
    pub(super) by_user: HashMap<String, (u64, oneshot::Sender<()>)>,
    responses: HashMap<u64, Reply>,
    last_order: u64,
    /// Entries of a `send` frame, which must precede the `close` frames.
    pub(super) entries: VecDeque<String>,
}

impl Flushes {
    /// Returns the order of a user's new status, and stops the retries of an older one.
    pub(super) fn supersede(&mut self, user: &str) -> u64 {
        self.by_user.remove(user);
        self.last_order += 1;
        self.last_order
    }

    pub(super) fn start(&mut self, number: u64, user: &str, status: ManualStatus, replies: Vec<Reply>, is_open: bool) {
        let is_newest = self.by_user.get(user).is_none_or(|(order, _)| *order < status.order);
        let Some(started) = self.started.as_ref().filter(|_| is_newest) else { return };
        let ((respond, response), (keep, superseded)) = (oneshot::channel(), oneshot::channel());
        self.by_user.insert(user.to_owned(), (status.order, keep));
        if is_open {
            self.entries.push_back(send_entry(number, &status.frame(FLUSH_ID)));
            self.responses.insert(number, respond);
        }
        // If the runtime has stopped, the calls fail with `closed`.
        let _ = started.send(Flush { number, user: user.to_owned(), status, replies, response, superseded });
    }

    pub(super) fn handle_frame(&mut self, number: u64, text: &str) {
        if self.responses.contains_key(&number)
            && let Ok(frame) = Frame::read(text)
            && frame.id == Some(FLUSH_ID)
        {
            self.respond(number, frame.retry_delay().is_none().then(|| GatewayError::check(&frame)));
        }
    }

    /// Without a final result, the flush continues over HTTP.
    pub(super) fn respond(&mut self, number: u64, result: Option<Result<(), GatewayError>>) {
        if let (reply, Some(result)) = (self.responses.remove(&number), result) {
            complete(reply, &result);
        }
    }

    pub(super) fn disconnected(&mut self) {
        (self.entries, self.responses) = Default::default();
    }

    /// Starts no further flush.
    pub(super) fn end(&mut self) {
        self.started = None;
    }

    pub(super) fn awaits_response(&self) -> bool {
        !self.responses.is_empty()
    }
}
