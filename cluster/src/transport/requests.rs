//! The requests of one lane that wait for their responses.
//!
//! Responses may come in any order. When the lane ends, every waiting request fails. A request is forgotten when its caller stops waiting,
//! and is not sent if it is still queued.

use super::{
    frame::{FrameKind, LaneMessage},
    interface::LinkError,
    limits::RESPONSE_MAX_MS,
    outbox::{LaneOutbox, Priority, Ticket},
};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::oneshot;

enum RequestOutcome {
    Response(Vec<u8>),
    NoResponse,
    Busy,
}

#[derive(Default)]
struct RequestTable {
    ended: bool,
    last: u64,
    by_id: HashMap<u64, oneshot::Sender<RequestOutcome>>,
}

/// The waiting requests of one lane. The lane's queue and the other side limit their number.
pub(crate) struct PendingRequests {
    outbox: Arc<LaneOutbox>,
    waiting: Mutex<RequestTable>,
}

/// Forgets a request when its caller stops waiting.
struct RemoveOnDrop<'a> {
    requests: &'a PendingRequests,
    id: u64,
    ticket: Option<Ticket>,
}

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        let was_waiting = self.requests.waiting.lock().by_id.remove(&self.id).is_some();
        if was_waiting && let Some(ticket) = self.ticket {
            self.requests.outbox.cancel(ticket);
        }
    }
}

impl PendingRequests {
    /// Sends the requests through `outbox`.
    #[must_use]
    pub(crate) fn new(outbox: Arc<LaneOutbox>) -> Self {
        Self { outbox, waiting: Mutex::default() }
    }

    /// Sends a request to `peer`. The other side abandons it after `within`. The wait here has no limit of its own.
    ///
    /// # Errors
    /// [`LinkError`].
    pub(crate) async fn request(
        &self,
        peer: &NodeName,
        body: Vec<u8>,
        within: Duration,
        priority: Priority,
    ) -> Result<Vec<u8>, LinkError> {
        let unreachable = || LinkError::Unreachable(peer.clone());
        let (sender, receiver) = oneshot::channel();
        let id = {
            let mut waiting = self.waiting.lock();
            if waiting.ended {
                return Err(unreachable());
            }
            waiting.last += 1;
            let id = waiting.last;
            waiting.by_id.insert(id, sender);
            id
        };
        let mut guard = RemoveOnDrop { requests: self, id, ticket: None };
        // At most the limit for all responses, so it fits.
        let timeout_ms = within.as_millis().min(RESPONSE_MAX_MS.into()) as u32;
        let message = LaneMessage { kind: FrameKind::Request, id, timeout_ms, body };
        guard.ticket = Some(self.outbox.push(message, priority).map_err(|_| unreachable())?);
        match receiver.await {
            Ok(RequestOutcome::Response(response)) => Ok(response),
            Ok(RequestOutcome::Busy) => Err(unreachable()),
            Ok(RequestOutcome::NoResponse) | Err(_) => Err(LinkError::NoResponse(peer.clone())),
        }
    }

    /// Hands a response to the waiting caller; `false` when `message` is not a response.
    pub(crate) fn complete(&self, message: LaneMessage) -> bool {
        let reply = match message.kind {
            FrameKind::Response => RequestOutcome::Response(message.body),
            FrameKind::NoResponse => RequestOutcome::NoResponse,
            FrameKind::Busy => RequestOutcome::Busy,
            _ => return false,
        };
        if let Some(waiting) = self.waiting.lock().by_id.remove(&message.id) {
            let _ = waiting.send(reply); // the caller may have stopped waiting
        }
        true
    }

    /// Ends the lane: all waiting requests fail, and new ones are rejected.
    pub(crate) fn close(&self) {
        let mut waiting = self.waiting.lock();
        waiting.ended = true;
        waiting.by_id.clear();
    }
}
