//! Turns the frames of a gateway into operations on its streams, within the limits of the connection and of each user.

use super::{NO_TICKET, Streams};
use crate::{
    admission::rates::Cost,
    auth::token::Identity,
    http::problem::{Code, Problem},
    service::ServiceError,
    websocket::{
        gateway::{
            inbound::{InnerFrame, StreamOptions},
            limits::{BACKLOG_MAX_BYTES, OPEN_FRAMES_MAX, STREAM_BACKLOG_MAX_BYTES},
            operation::{Operation, StreamState},
            requests::{RequestKind, Ticket},
        },
        inbound::ClientRequest,
        outbound,
    },
};
use rollcall_presence::gateway::StreamCommand;
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};
use tokio::time::Instant;

fn backlog_error() -> Problem {
    Problem::new(Code::RateLimited, "too many frames are waiting; wait for their responses")
}

impl Streams {
    fn check_backlog(&self, max_bytes: usize) -> Result<(), Problem> {
        if self.queued_bytes + self.requests.bytes() < max_bytes { Ok(()) } else { Err(backlog_error()) }
    }

    pub(crate) fn open(
        &mut self,
        id: Option<i64>,
        entries: Vec<(i64, Result<StreamOptions, Problem>)>,
    ) -> Result<(), Problem> {
        if !self.requests.may_open() {
            return Err(Problem::new(
                Code::RateLimited,
                format!("at most {OPEN_FRAMES_MAX} open frames may be unanswered; wait for `opened`"),
            ));
        }
        self.last_open = Instant::now();
        let (ticket, max, mut named) = (
            self.requests.begin(id, RequestKind::Open),
            self.executor.api.options().limits.gateway_streams,
            HashSet::new(),
        );
        let mut opens = Vec::with_capacity(entries.len());
        for (number, options) in entries {
            let admitted = options.and_then(|options| {
                if !named.insert(number) {
                    return Err(Problem::new(
                        Code::Conflict,
                        "this stream appears twice in the frame; only its first entry counts",
                    ));
                }
                if !self.table.contains_key(&number) {
                    if self.table.len() - self.inherited.min(max as usize) >= max as usize {
                        return Err(ServiceError::LimitExceeded {
                            what: "streams per gateway connection",
                            max: max.into(),
                        }
                        .into());
                    }
                    self.insert(number, options.request.user.clone(), StreamState::Closed);
                }
                Ok(options)
            });
            match admitted {
                Ok(options) => opens.push((number, options)),
                Err(problem) => self.fail_open(ticket, number, problem),
            }
        }
        // However few of them the node admits at a time, they then share log entries. The streams of one user keep their order.
        opens.sort_by_cached_key(|(number, _)| self.partition_of(*number));
        opens.into_iter().for_each(|(number, options)| self.enqueue(number, Operation::Open(options), ticket, 0));
        self.complete(ticket);
        Ok(())
    }

    pub(super) fn fail_open(&mut self, ticket: Ticket, number: i64, problem: Problem) {
        self.executor.api.metrics().count_rejection(problem.code);
        if let Some(request) = self.requests.get(ticket) {
            request.fail(number, problem);
        }
    }

    pub(crate) fn send(&mut self, id: Option<i64>, frames: Vec<(i64, InnerFrame)>) {
        let (ticket, mut unknown) = (self.requests.begin(id, RequestKind::Other), BTreeSet::new());
        for (number, InnerFrame { bytes, id, request }) in frames {
            let Some(stream) = self.table.get(&number) else {
                unknown.insert(number);
                continue;
            };
            self.executor.api.callers().count_stream_request(&stream.user);
            // Flooding streams leave half of the backlog to the others.
            let share = if stream.backlog().queue.is_empty() { BACKLOG_MAX_BYTES } else { BACKLOG_MAX_BYTES / 2 };
            if stream.backlog().bytes >= STREAM_BACKLOG_MAX_BYTES || self.check_backlog(share).is_err() {
                self.executor.api.metrics().count_rejection(Code::RateLimited);
                self.output.deliver(&[number], outbound::payload(&outbound::error(id, &backlog_error())));
                continue;
            }
            let is_part = matches!(&request, Ok(ClientRequest::WatchContacts(part)) if part.more);
            let charged = self
                .executor
                .api
                .rates()
                .charge_user(&stream.user, request.as_ref().map_or(Cost::default(), ClientRequest::cost));
            match request.and_then(|request| charged.map(|()| request)) {
                Ok(request) => self.enqueue(number, Operation::Request(id, request), ticket, bytes),
                Err(problem) => self.enqueue(number, Operation::Reject { id, problem, is_part }, ticket, 0),
            }
        }
        if !unknown.is_empty() {
            self.output.closed(&Vec::from_iter(unknown), "unknown");
        }
        self.complete(ticket);
    }

    pub(crate) fn close(&mut self, id: Option<i64>, mut streams: Vec<i64>, grace: bool) -> Result<(), Problem> {
        self.check_backlog(BACKLOG_MAX_BYTES)?;
        let ticket = self.requests.begin(id, RequestKind::Other);
        let command = if grace { StreamCommand::Release } else { StreamCommand::End };
        streams.sort_by_cached_key(|number| self.partition_of(*number));
        streams.into_iter().for_each(|number| self.enqueue(number, Operation::Close(command.clone()), ticket, 0));
        self.complete(ticket);
        Ok(())
    }

    pub(crate) fn synced(&mut self, id: Option<i64>) -> Result<(), Problem> {
        self.check_backlog(BACKLOG_MAX_BYTES)?;
        self.requests.begin(id, RequestKind::Synced);
        Ok(())
    }

    /// Continues with a new token, whose key may permit other rooms.
    pub(crate) fn set_identity(&mut self, id: Option<i64>, identity: Arc<Identity>) -> Result<(), Problem> {
        if identity.policy != self.executor.identity.policy {
            self.check_backlog(BACKLOG_MAX_BYTES)?;
            for number in Vec::from_iter(self.table.keys().copied()) {
                self.enqueue(number, Operation::Rekey, NO_TICKET, 0);
            }
        }
        self.executor.identity = identity;
        id.into_iter().for_each(|id| self.output.push(&outbound::ok(id)));
        Ok(())
    }
}
