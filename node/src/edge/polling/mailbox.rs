//! The numbered frames of one polling connection, in both directions. It is pure.

use crate::{
    base::limits::{MAILBOX_REPEATS_MAX, MAILBOX_UNREAD_MAX_BYTES, MAILBOX_WAITERS_MAX},
    wire::polling::{MailboxOperation, MailboxReply},
};
use rollcall_api::service::Incoming;
use rollcall_presence::{NodeName, UserId};
use std::collections::VecDeque;

/// About what a queued frame takes beside its bytes.
const FRAME_OVERHEAD_BYTES: usize = 48;

/// A request that waits on a node, with its ticket.
pub(super) type Waiter = (NodeName, u64);

/// Who has to look at the mailbox again.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Woken {
    pub(super) waiters: Vec<Waiter>,
    pub(super) connection: bool,
}

#[derive(Debug, Default)]
pub(super) struct MailboxState {
    owner: Option<UserId>,
    /// The frames after the number `acknowledged`.
    outgoing: VecDeque<Vec<u8>>,
    outgoing_bytes: usize,
    acknowledged: u64,
    /// Whether the connection waits for an acknowledgment.
    is_blocked: bool,
    /// What the connection has not read yet.
    incoming: VecDeque<Incoming>,
    incoming_bytes: usize,
    /// Whether the connection waits for the client's next frame.
    is_reading: bool,
    accepted: u64,
    pub(super) was_polled: bool,
    pub(super) is_pinged: bool,
    pub(super) is_closed_by_client: bool,
    server_close: Option<u16>,
    /// The requests in a row that had a response at once, but brought nothing new. No rate limit counts them.
    repeats: u32,
    receivers: Vec<Waiter>,
    senders: Vec<Waiter>,
    pub(super) woken: Woken,
}

/// Forgets the oldest of too many waiters, which then waits until its deadline. Waking it would spin a proxy that repeats requests.
fn enqueue(waiters: &mut Vec<Waiter>, waiter: Waiter) {
    if waiters.len() >= MAILBOX_WAITERS_MAX {
        waiters.remove(0);
    }
    waiters.push(waiter);
}

impl MailboxState {
    pub(super) fn new(owner: UserId) -> Self {
        Self { owner: Some(owner), ..Self::default() }
    }

    /// Serves a client's request. After [`MailboxReply::Wait`], `waiter` is woken by the next change.
    pub(super) fn serve(&mut self, operation: MailboxOperation, is_new: bool, waiter: Waiter) -> MailboxReply {
        if is_new && std::mem::take(&mut self.is_pinged) && self.incoming.front() != Some(&Incoming::Pong) {
            self.incoming.push_front(Incoming::Pong);
            self.woken.connection = true;
        }
        let before = (self.acknowledged, self.accepted, self.is_closed_by_client);
        let reply = match operation {
            MailboxOperation::Receive { after } => self.receive(after, waiter),
            MailboxOperation::Send { after, frames, close } => self.send(after, frames, close, waiter),
            MailboxOperation::Owner => return self.owner.clone().map_or(MailboxReply::Unknown, MailboxReply::Owner),
        };
        if before != (self.acknowledged, self.accepted, self.is_closed_by_client) {
            self.repeats = 0;
        } else if is_new && !matches!(reply, MailboxReply::Wait(_)) {
            self.repeats = self.repeats.saturating_add(1);
            if self.repeats > MAILBOX_REPEATS_MAX {
                return MailboxReply::OutOfStep;
            }
        }
        reply
    }

    fn receive(&mut self, after: u64, waiter: Waiter) -> MailboxReply {
        self.woken.connection |= !std::mem::replace(&mut self.was_polled, true);
        let Some(count) = after.checked_sub(self.acknowledged) else {
            return MailboxReply::Frames(Vec::new(), None); // a late copy of a poll that has had its response
        };
        if count > self.outgoing.len() as u64 {
            return MailboxReply::OutOfStep;
        }
        for frame in self.outgoing.drain(..count as usize) {
            self.outgoing_bytes -= frame.len() + FRAME_OVERHEAD_BYTES;
        }
        self.acknowledged = after;
        self.woken.connection |= count > 0 && std::mem::take(&mut self.is_blocked);
        if self.outgoing.is_empty() && self.server_close.is_none() {
            self.outgoing = VecDeque::new(); // an idle connection keeps no buffer
            enqueue(&mut self.receivers, waiter);
            return MailboxReply::Wait(self.accepted);
        }
        MailboxReply::Frames(self.outgoing.make_contiguous().join(&b','), self.server_close)
    }

    fn send(&mut self, after: u64, frames: Vec<String>, close: Option<u16>, waiter: Waiter) -> MailboxReply {
        let Some(known) = self.accepted.checked_sub(after) else { return MailboxReply::OutOfStep };
        let last = after + frames.len() as u64;
        if !self.is_closed_by_client && self.server_close.is_none() {
            // Nothing reads before the first frame has been sent, so the client keeps its frames even if it closes.
            if self.acknowledged > 0 || !self.outgoing.is_empty() {
                self.accept(frames.into_iter().skip(known.try_into().unwrap_or(usize::MAX)), close.is_some());
            }
            self.incoming.extend(close.map(Incoming::Close));
        }
        self.is_closed_by_client |= close.is_some();
        self.woken.connection = true;
        if self.accepted >= last && close.is_none() {
            return MailboxReply::Accepted(self.accepted);
        }
        enqueue(&mut self.senders, waiter);
        MailboxReply::Wait(self.accepted)
    }

    /// Queues the frames that fit. A close comes only once, so with `is_last` all do.
    fn accept(&mut self, frames: impl Iterator<Item = String>, is_last: bool) {
        for frame in frames {
            let bytes = self.incoming_bytes + frame.len() + FRAME_OVERHEAD_BYTES;
            let is_read_at_once = self.incoming.is_empty() && self.is_reading && !self.is_blocked;
            if bytes > MAILBOX_UNREAD_MAX_BYTES && !is_read_at_once && !is_last {
                return;
            }
            (self.incoming_bytes, self.accepted) = (bytes, self.accepted + 1);
            self.incoming.push_back(Incoming::Frame(frame));
        }
    }

    pub(super) fn take_incoming(&mut self) -> Option<Incoming> {
        let incoming = self.incoming.pop_front();
        self.is_reading = incoming.is_none();
        if let Some(Incoming::Frame(frame)) = &incoming {
            self.incoming_bytes -= frame.len() + FRAME_OVERHEAD_BYTES;
        }
        if self.incoming.is_empty() && !self.is_closed_by_client {
            self.incoming = VecDeque::new();
            self.woken.waiters.append(&mut self.senders);
        }
        incoming
    }

    /// Queues a frame for the client, unless `window` bytes are unacknowledged.
    pub(super) fn push(&mut self, frame: &[u8], window: usize) -> bool {
        if self.is_closed_by_client {
            return true;
        }
        self.is_blocked = self.outgoing_bytes >= window;
        if !self.is_blocked {
            self.outgoing_bytes += frame.len() + FRAME_OVERHEAD_BYTES;
            self.outgoing.push_back(frame.to_vec());
            self.woken.waiters.append(&mut self.receivers);
        }
        !self.is_blocked
    }

    /// Ends the connection, and wakes all requests.
    pub(super) fn close(&mut self, code: u16) {
        self.server_close.get_or_insert(code);
        self.woken.waiters.append(&mut self.receivers);
        self.woken.waiters.append(&mut self.senders);
    }
}

#[cfg(test)]
#[path = "mailbox_tests.rs"]
mod tests;
