//! Handles the messages on one lane from a peer.
//!
//! The task that reads the lane also handles its requests, many at once up to a limit. It starts them in the order in which they came, so
//! the appends of one group stay in order. The responses leave in any order.

use super::{
    bounds::{ANSWER_MAX_MS, ANSWERING_MAX, RAFT_ANSWER_MAX_MS},
    frame::{FrameKind, LaneMessage, Messages},
    handshake::Lane,
    interface::Peer,
    link_context::LinkContext,
    outbox::{Incoming, LaneOutbox, NotTaken},
    pairing::IncomingLane,
    wire::{RaftQuestion, encode_told},
};
use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use std::time::Duration;

/// The response to the request `id`, or the message that there is none.
#[must_use]
pub(crate) fn answer(id: u64, answer: Option<Vec<u8>>) -> LaneMessage {
    answer.map_or_else(
        || LaneMessage::new(FrameKind::NoAnswer, id, Bytes::new()),
        |answer| LaneMessage::new(FrameKind::Answer, id, answer),
    )
}

/// One lane from a peer, with the state of its responses.
pub(crate) struct Answering<'a> {
    context: &'a LinkContext,
    peer: &'a Peer,
    lane: Lane,
    told: u64,
    paired: Option<IncomingLane>,
}

type PendingAnswers<'a> = FuturesUnordered<BoxFuture<'a, LaneMessage>>;

impl<'a> Answering<'a> {
    /// Handles the messages of `peer` on `lane`.
    #[must_use]
    pub(crate) fn new(context: &'a LinkContext, peer: &'a Peer, lane: Lane) -> Self {
        Self { context, peer, lane, told: 0, paired: None }
    }

    /// Handles messages until the lane ends, and returns why it ended.
    pub(crate) async fn run(mut self, incoming: &mut Incoming, outbox: &LaneOutbox) -> &'static str {
        let mut answers = PendingAnswers::new();
        loop {
            tokio::select! {
                biased;
                () = outbox.over() => return "closed locally",
                Some(answer) = answers.next(), if !answers.is_empty() => {
                    let id = answer.id;
                    let pushed = match outbox.push(answer) {
                        Err(NotTaken::TooLong) => {
                            tracing::error!(peer = %self.peer.name, lane = ?self.lane, "response exceeds the maximum message size");
                            outbox.push(LaneMessage::new(FrameKind::NoAnswer, id, Bytes::new()))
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
                        if let Err(why) = self.take(message, &answers, outbox) {
                            return why;
                        }
                    }
                }
            }
        }
    }

    fn take(
        &mut self,
        message: LaneMessage,
        answers: &PendingAnswers<'a>,
        outbox: &LaneOutbox,
    ) -> Result<(), &'static str> {
        match message.kind {
            FrameKind::Question if answers.len() >= ANSWERING_MAX => outbox
                .push(LaneMessage::new(FrameKind::Busy, message.id, Bytes::new()))
                .map_err(|_| "the response queue is full"),
            FrameKind::Question => {
                answers.push(self.question(message)?);
                Ok(())
            }
            FrameKind::Tell => self.tell(message),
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

    fn tell(&mut self, message: LaneMessage) -> Result<(), &'static str> {
        self.told += 1;
        if message.id != self.told {
            return Err("gap in the sequence of notifications");
        }
        let paired = self.paired.as_ref().ok_or("notification received before the lane was ready")?;
        let delivered = paired.deliver(|presence| presence.told(self.peer, message.body.into()));
        delivered.then_some(()).ok_or("replaced by a newer lane")
    }

    fn question(&self, message: LaneMessage) -> Result<BoxFuture<'a, LaneMessage>, &'static str> {
        let (context, peer) = (self.context, self.peer);
        let (id, within) = (message.id, u64::from(message.within_ms));
        if self.lane == Lane::Presence {
            let asked = context.side.presence().asked(peer, message.body.into());
            return Ok(within_time(id, within.min(ANSWER_MAX_MS), asked));
        }
        match RaftQuestion::decoded(&message.body).map_err(|_| "malformed request")? {
            RaftQuestion::Control(question) => {
                Ok(within_time(id, within.min(ANSWER_MAX_MS), context.side.control(peer, question)))
            }
            RaftQuestion::Group(partition, ask) => {
                let asked = context.side.raft(peer, partition, ask);
                let asked = Box::pin(async move { asked.await.map(encode_told) });
                Ok(within_time(id, within.min(RAFT_ANSWER_MAX_MS), asked))
            }
        }
    }
}

fn within_time(id: u64, within_ms: u64, asked: BoxFuture<'_, Option<Vec<u8>>>) -> BoxFuture<'_, LaneMessage> {
    Box::pin(async move {
        let answered = tokio::time::timeout(Duration::from_millis(within_ms), asked).await;
        answer(id, answered.ok().flatten())
    })
}
