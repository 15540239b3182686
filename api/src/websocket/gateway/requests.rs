//! The frames of a gateway that are not answered yet, in the order of their arrival.

use super::limits::{OPEN_FRAMES_MAX, OPERATION_BYTES};
use crate::{
    http::problem::{Code, Problem},
    websocket::outbound::{self, Frame},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The position of a frame among those of its connection.
pub(super) type Ticket = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    Open,
    /// A `synced` frame that waits for the frames before it.
    Synced,
    Other,
}

#[derive(Serialize)]
struct FailedStream {
    stream: i64,
    code: &'static str,
    detail: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    banned: bool,
}

/// It serializes as the `opened` frame.
#[derive(Serialize)]
#[serde(tag = "type", rename = "opened")]
pub(super) struct Request {
    id: Option<i64>,
    pub(super) new: Vec<i64>,
    failed: Vec<FailedStream>,
    #[serde(skip)]
    kind: RequestKind,
    /// Its operations that have not completed.
    #[serde(skip)]
    remaining: usize,
    /// The streams that do nothing until the response is sent.
    #[serde(skip)]
    pub(super) paused: Vec<i64>,
}

impl Request {
    pub(super) fn fail(&mut self, stream: i64, problem: Problem) {
        let banned = problem.code == Code::Banned;
        self.failed.push(FailedStream {
            stream,
            code: if problem.code == Code::UserDeleted { "revoked" } else { problem.code.name() },
            detail: problem.detail.into_owned(),
            banned,
        });
    }

    pub(super) fn response(&mut self) -> Option<Frame> {
        self.new.sort_unstable();
        if self.kind == RequestKind::Open { Some(outbound::object(self)) } else { self.id.map(outbound::ok) }
    }
}

#[derive(Default)]
pub(super) struct Requests {
    pending: BTreeMap<Ticket, Request>,
    next: Ticket,
    opens: usize,
}

impl Requests {
    pub(super) fn may_open(&self) -> bool {
        self.opens < OPEN_FRAMES_MAX
    }

    pub(super) fn bytes(&self) -> usize {
        self.pending.len() * OPERATION_BYTES
    }

    /// Adds a frame with one operation, which the caller completes when it has added the others.
    pub(super) fn begin(&mut self, id: Option<i64>, kind: RequestKind) -> Ticket {
        self.next += 1;
        self.opens += usize::from(kind == RequestKind::Open);
        self.pending.insert(
            self.next,
            Request { id, kind, remaining: 1, new: Vec::new(), failed: Vec::new(), paused: Vec::new() },
        );
        self.next
    }

    pub(super) fn get(&mut self, ticket: Ticket) -> Option<&mut Request> {
        self.pending.get_mut(&ticket)
    }

    pub(super) fn add_operation(&mut self, ticket: Ticket) {
        self.pending.entry(ticket).and_modify(|request| request.remaining += 1);
    }

    /// Returns the request if this was its last operation.
    pub(super) fn complete_operation(&mut self, ticket: Ticket) -> Option<Request> {
        let request = self.pending.get_mut(&ticket)?;
        request.remaining -= 1;
        if request.remaining > 0 {
            return None;
        }
        self.opens -= usize::from(request.kind == RequestKind::Open);
        self.pending.remove(&ticket)
    }

    /// Returns a `synced` frame, once, when all frames before it are answered.
    pub(super) fn take_due_sync(&mut self) -> Option<Ticket> {
        let mut first = self.pending.first_entry().filter(|first| first.get().kind == RequestKind::Synced)?;
        first.get_mut().kind = RequestKind::Other;
        Some(*first.key())
    }
}
