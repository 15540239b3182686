//! Sends the status that is pending when a stream closes: before its `close` frame if it is open, and otherwise over HTTP.

use super::{
    calls::{LastStatus, Reply, complete, send_entry},
    error::GatewayError,
};
use crate::Frame;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap, VecDeque};
use tokio::sync::{mpsc, oneshot};

/// Above the ids of a stream's other frames.
const FLUSH_ID: u64 = 1 << 52;

pub(super) struct Flush {
    pub(super) number: u64,
    pub(super) user: String,
    pub(super) last: LastStatus,
    /// Its sender is dropped if the connection cannot provide a final response.
    pub(super) response: oneshot::Receiver<Result<(), GatewayError>>,
    /// Its sender is dropped if the user sets a newer status.
    pub(super) superseded: oneshot::Receiver<()>,
}

struct Running {
    order: u64,
    invisible: Option<Value>,
    /// The user's streams that wait for `invisible`.
    held: BTreeSet<u64>,
    _keep: oneshot::Sender<()>,
}

/// The running flushes, as the table of streams sees them. There is one per user at most.
#[derive(Default)]
pub(super) struct Flushes {
    pub(super) started: Option<mpsc::UnboundedSender<Flush>>,
    by_user: HashMap<String, Running>,
    responses: HashMap<u64, Reply>,
    last_order: u64,
    /// Entries of a `send` frame, which must precede the `close` frames.
    pub(super) entries: VecDeque<String>,
}

impl Flushes {
    /// Returns the order of a user's new status, and stops the retries of an older one, unless that hides the user.
    pub(super) fn supersede(&mut self, user: &str) -> u64 {
        if self.invisible(user).is_none() {
            self.by_user.remove(user);
        }
        self.last_order += 1;
        self.last_order
    }

    pub(super) fn invisible(&self, user: &str) -> Option<&Value> {
        self.by_user.get(user)?.invisible.as_ref()
    }

    /// Returns whether a stream must wait for its user's `invisible`. If so, `finish` returns it.
    pub(super) fn hold(&mut self, user: &str, number: u64) -> bool {
        let hiding = self.by_user.get_mut(user).filter(|running| running.invisible.is_some());
        hiding.map(|running| running.held.insert(number)).is_some()
    }

    pub(super) fn start(&mut self, number: u64, user: &str, last: LastStatus, is_open: bool) {
        let (Some(started), status) = (&self.started, &last.status) else { return };
        // Even if another stream flushes it: an older status may be in flight on this one.
        self.entries.extend(is_open.then(|| send_entry(number, &status.frame(FLUSH_ID))));
        if self.by_user.get(user).is_some_and(|running| running.order > status.order) {
            return;
        }
        let ((respond, response), (_keep, superseded)) = (oneshot::channel(), oneshot::channel());
        let (invisible, held) =
            self.by_user.remove(user).map(|older| (older.invisible, older.held)).unwrap_or_default();
        let invisible = invisible.or_else(|| status.invisible().cloned());
        self.by_user.insert(user.to_owned(), Running { order: status.order, invisible, held, _keep });
        if is_open {
            self.responses.insert(number, respond);
        }
        // If the runtime has stopped, the calls fail with `closed`.
        let _ = started.send(Flush { number, user: user.to_owned(), last, response, superseded });
    }

    /// Returns the streams that the flush has held, unless a newer one has taken them over.
    pub(super) fn finish(&mut self, user: &str, order: u64) -> Option<BTreeSet<u64>> {
        self.by_user.get(user).filter(|running| running.order == order)?;
        self.by_user.remove(user).map(|running| running.held)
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
