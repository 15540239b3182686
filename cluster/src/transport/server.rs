//! Handles the messages on one lane from a peer.
//!
//! The task that reads the lane also handles its requests, many at once up to a limit. It starts them in the order in which they came, so
//! the appends of one group stay in order. The responses leave in any order.

use super::{
    frame::{FrameKind, LaneMessage, Messages},
    handshake::Lane,
    interface::Peer,
    limits::{CONCURRENT_REQUESTS_MAX, FRAME_MERGE_BYTES, RAFT_RESPONSE_MAX_MS, RESPONSE_MAX_MS},
    link_context::LinkContext,
    liveness::{KEEP_ALIVE, SUSPEND_TIMEOUT, report_progress},
    outbox::{Incoming, LaneOutbox, Priority, PushError},
    pairing::IncomingLane,
    wire::{RaftLaneRequest, encode_response},
};
use crate::base::time::ticks::aligned_interval;
use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use std::{sync::atomic::AtomicUsize, time::Duration};
use tokio::time::{Instant, timeout_at};

/// The response to the request `id`, or the message that there is none.
#[must_use]
pub(crate) fn response(id: u64, response: Option<Vec<u8>>) -> LaneMessage {
    response.map_or_else(
        || LaneMessage::new(FrameKind::NoResponse, id, Bytes::new()),
        |response| LaneMessage::new(FrameKind::Response, id, response),
    )
}

/// One lane from a peer, with the state of its responses.
pub(crate) struct LaneServer<'a> {
    context: &'a LinkContext,
    peer: &'a Peer,
    lane: Lane,
    notifications: u64,
    paired: Option<IncomingLane>,
}

/// A response, and the deadline of its request.
type PendingResponse<'a> = BoxFuture<'a, (LaneMessage, Instant)>;
type PendingResponses<'a> = FuturesUnordered<PendingResponse<'a>>;

impl<'a> LaneServer<'a> {
    /// Handles the messages of `peer` on `lane`.
    #[must_use]
    pub(crate) fn new(context: &'a LinkContext, peer: &'a Peer, lane: Lane) -> Self {
        Self { context, peer, lane, notifications: 0, paired: None }
    }

    /// Handles messages until the lane ends, and returns why it ended.
    pub(crate) async fn run(
        mut self,
        incoming: &mut Incoming,
        outbox: &LaneOutbox,
        received_bytes: &AtomicUsize,
    ) -> &'static str {
        let keep_alive = self.context.transport.keep_alive;
        let mut keep_alives = aligned_interval(keep_alive.interval);
        let mut responses = PendingResponses::new();
        loop {
            tokio::select! {
                biased;
                reason = outbox.aborted() => return reason,
                _ = keep_alives.tick(), if self.paired.is_some() => {
                    let _ = outbox.push(LaneMessage::empty(KEEP_ALIVE)); // a full queue has other messages to show progress
                }
                Some((response, deadline)) = responses.next(), if !responses.is_empty() => {
                    let id = response.id;
                    if self.lane == Lane::Presence && response.len() > FRAME_MERGE_BYTES {
                        let _ = outbox.push(LaneMessage::empty(SUSPEND_TIMEOUT)); // a full queue rejects the response too
                    }
                    // An append is awaited beyond its deadline.
                    let expires = (self.lane == Lane::Presence).then_some(deadline);
                    let pushed = match outbox.push_with(response, Priority::Normal, expires).map(drop) {
                        Err(PushError::TooLong) => {
                            tracing::error!(peer = %self.peer.name, lane = ?self.lane, "response exceeds the maximum message size");
                            outbox.push(LaneMessage::new(FrameKind::NoResponse, id, Bytes::new()))
                        }
                        pushed => pushed,
                    };
                    // A peer that does not read its responses must not send more requests.
                    if pushed.is_err() {
                        return "the response queue is full";
                    }
                }
                frame = incoming.message() => {
                    let Ok(Some(frame)) = frame else { return "connection lost" };
                    for message in Messages::of(frame) {
                        let Ok(message) = message else { return "malformed frame" };
                        if let Err(reason) = self.handle(message, &responses, outbox) {
                            return reason;
                        }
                    }
                }
                never = report_progress(keep_alive, received_bytes, outbox), if self.lane == Lane::Raft => match never {},
            }
        }
    }

    fn handle(
        &mut self,
        message: LaneMessage,
        responses: &PendingResponses<'a>,
        outbox: &LaneOutbox,
    ) -> Result<(), &'static str> {
        match message.kind {
            FrameKind::Request if responses.len() >= CONCURRENT_REQUESTS_MAX => outbox
                .push(LaneMessage::new(FrameKind::Busy, message.id, Bytes::new()))
                .map_err(|_| "the response queue is full"),
            FrameKind::Request => {
                responses.push(self.request(message)?);
                Ok(())
            }
            FrameKind::Notification => self.deliver_notification(message),
            FrameKind::Ready => {
                if self.lane == Lane::Presence {
                    let pair = self.context.pair(&self.peer.name);
                    self.paired = Some(pair.incoming(self.context.next_serial(), self.peer));
                }
                Ok(())
            }
            FrameKind::Goodbye => Err("closed by the peer"),
            _ => Err("unexpected message kind"),
        }
    }

    fn deliver_notification(&mut self, message: LaneMessage) -> Result<(), &'static str> {
        self.notifications += 1;
        if message.id != self.notifications {
            return Err("gap in the sequence of notifications");
        }
        let paired = self.paired.as_ref().ok_or("notification received before the lane was ready")?;
        let delivered = paired.deliver(|presence| presence.on_notification(self.peer, message.body.into()));
        delivered.then_some(()).ok_or("replaced by a newer lane")
    }

    fn request(&self, message: LaneMessage) -> Result<PendingResponse<'a>, &'static str> {
        let (context, peer) = (self.context, self.peer);
        let (id, within) = (message.id, u64::from(message.timeout_ms));
        if self.lane == Lane::Presence {
            let pending = context.handler.presence().on_request(peer, message.body.into());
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
    Box::pin(async move { (response(id, timeout_at(deadline, pending).await.ok().flatten()), deadline) })
}
