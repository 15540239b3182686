//! Handles the messages on one lane from a peer.
//!
//! The task that reads the lane also handles its requests, many at once up to a limit, and rejects further ones. It starts them in the order
//! in which they came, so the appends of one group stay in order. The responses leave in any order.

use super::{
    connection::{Connection, LaneEnd},
    frame::{FrameKind, LaneMessage},
    handshake::Lane,
    interface::Peer,
    limits::{CONCURRENT_REQUESTS_MAX, RAFT_RESPONSE_MAX_MS, RESPONSE_MAX_MS},
    link_context::LinkContext,
    outbox::{LaneOutbox, PushError},
    pairing::IncomingLane,
    wire::{RaftLaneRequest, encode_response},
};
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use std::{convert::Infallible, time::Duration};
use tokio::time::{Instant, timeout_at};

/// One lane from a peer.
pub(crate) struct LaneServer<'a> {
    context: &'a LinkContext,
    peer: &'a Peer,
    lane: Lane,
    paired: Option<IncomingLane>,
}

/// A response, and the deadline of its request.
type PendingResponse<'a> = BoxFuture<'a, (LaneMessage, Instant)>;
type PendingResponses<'a> = FuturesUnordered<PendingResponse<'a>>;

impl<'a> LaneServer<'a> {
    /// Handles the messages of `peer` on `lane`.
    #[must_use]
    pub(crate) fn new(context: &'a LinkContext, peer: &'a Peer, lane: Lane) -> Self {
        Self { context, peer, lane, paired: None }
    }

    /// Handles messages until the lane ends.
    pub(crate) async fn run(mut self, connection: &mut Connection) -> Result<Infallible, LaneEnd> {
        let mut responses = PendingResponses::new();
        loop {
            let handled = tokio::select! {
                biased;
                Some((response, deadline)) = responses.next(), if !responses.is_empty() => {
                    // An append is awaited beyond its deadline.
                    self.respond(connection.outbox(), response, (self.lane == Lane::Presence).then_some(deadline))
                }
                message = connection.receive() => self.handle(message?, &responses, connection.outbox()),
            };
            handled.map_err(LaneEnd::Aborted)?;
        }
    }

    fn respond(
        &self,
        outbox: &LaneOutbox,
        response: LaneMessage,
        expires: Option<Instant>,
    ) -> Result<(), &'static str> {
        let id = response.id;
        match outbox.push_local(response, expires) {
            Ok(()) => Ok(()),
            Err(PushError::TooLong) => {
                tracing::error!(peer = %self.peer.name, lane = ?self.lane, "response exceeds the maximum message size");
                self.respond(outbox, LaneMessage::response(id, None), None)
            }
            // A peer that does not read its responses must not send more requests.
            Err(PushError::Full) => Err("the response queue is full"),
            Err(PushError::Closed) => Err("closed locally"),
        }
    }

    fn handle(
        &mut self,
        message: LaneMessage,
        responses: &PendingResponses<'a>,
        outbox: &LaneOutbox,
    ) -> Result<(), &'static str> {
        match message.kind {
            FrameKind::Request if responses.len() >= CONCURRENT_REQUESTS_MAX => {
                self.respond(outbox, LaneMessage::new(FrameKind::Busy, message.id, Vec::new()), None)
            }
            FrameKind::Request => {
                responses.push(self.request(message)?);
                Ok(())
            }
            FrameKind::Notification => {
                let paired = self.paired.as_ref().ok_or("notification received before the lane was ready")?;
                let delivered = paired.deliver(|presence| presence.on_notification(self.peer, message.body));
                delivered.then_some(()).ok_or("replaced by a newer lane")
            }
            FrameKind::Ready => {
                if self.lane == Lane::Presence {
                    let pair = self.context.pair(&self.peer.name);
                    self.paired = Some(pair.incoming(self.context.next_serial(), self.peer));
                }
                Ok(())
            }
            _ => Err("unexpected message kind"),
        }
    }

    fn request(&self, message: LaneMessage) -> Result<PendingResponse<'a>, &'static str> {
        let (context, peer) = (self.context, self.peer);
        let (id, within) = (message.id, u64::from(message.timeout_ms));
        if self.lane == Lane::Presence {
            let pending = context.handler.presence().on_request(peer, message.body);
            return Ok(with_timeout(id, within.min(RESPONSE_MAX_MS), pending));
        }
        match RaftLaneRequest::decoded(&message.body).map_err(|_| "malformed request")? {
            RaftLaneRequest::Control(request) => {
                Ok(with_timeout(id, within.min(RESPONSE_MAX_MS), context.handler.control(peer, request)))
            }
            RaftLaneRequest::Group(partition, request) => {
                let pending = context.handler.raft(peer, partition, request);
                let pending = Box::pin(async move { pending.await.map(encode_response) });
                Ok(with_timeout(id, within.min(RAFT_RESPONSE_MAX_MS), pending))
            }
        }
    }
}

fn with_timeout(id: u64, within_ms: u64, pending: BoxFuture<'_, Option<Vec<u8>>>) -> PendingResponse<'_> {
    let deadline = Instant::now() + Duration::from_millis(within_ms);
    Box::pin(async move { (LaneMessage::response(id, timeout_at(deadline, pending).await.ok().flatten()), deadline) })
}
