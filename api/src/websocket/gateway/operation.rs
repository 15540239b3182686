//! The operations on one stream. Each owns the stream's state while it runs, so they take effect in order.

use super::{
    inbound::StreamOptions,
    limits::{EAGER_SNAPSHOT_MAX_BYTES, RETRY_AFTER, UNNAMED_MAX},
};
use crate::{
    admission::rates::Cost,
    auth::token::Identity,
    base::clock::now_ms,
    context::api::Api,
    http::problem::{Code, Problem},
    model::wire::EncodedPresence,
    service::{Disconnect, GatewayStreams, ServiceError},
    websocket::{
        client::{Client, FrameSink},
        close_cause::CloseCause,
        inbound::ClientRequest,
        outbound::Frame,
        sent_settings::{SentSettings, stored_status},
    },
};
use rollcall_presence::{Intent, UserId, gateway::StreamCommand};
use std::{future::poll_fn, sync::Arc};
use tokio::time::{Instant, sleep};

/// An open stream. Sending to it never waits or fails.
pub(super) type StreamClient = Client<Vec<Frame>>;

impl FrameSink for Vec<Frame> {
    async fn send_frame(&mut self, _: &Api, frame: Frame) -> Result<(), CloseCause> {
        self.push(frame);
        Ok(())
    }
}

/// A session whose stream is not open on this connection: it is from before a resume, or its stream has failed.
pub(super) struct Detached {
    pub(super) user: UserId,
    /// When the session ends at the latest.
    pub(super) until: Instant,
    /// Whether the gateway has named it on this connection, so that `synced` does not end it.
    pub(super) is_named: bool,
    /// Whether the gateway has yet to learn that the session is new.
    pub(super) is_new: bool,
    /// The close that waits for the session's partition.
    pub(super) pending: Option<StreamCommand>,
}

impl Detached {
    fn named(user: UserId, is_new: bool) -> Self {
        Self { user, until: Instant::now() + UNNAMED_MAX, is_named: true, is_new, pending: None }
    }
}

pub(super) enum StreamState {
    Closed,
    Detached(Box<Detached>),
    Open(Box<StreamClient>),
}

impl StreamState {
    /// The state of a stream that the gateway is expected to open again.
    pub(super) fn failed(user: UserId, is_new: bool) -> Self {
        Self::Detached(Box::new(Detached::named(user, is_new)))
    }

    fn user(&self) -> Option<&UserId> {
        match self {
            Self::Closed => None,
            Self::Detached(detached) => Some(&detached.user),
            Self::Open(client) => Some(&client.identity.user),
        }
    }
}

pub(super) type Snapshot = Result<Option<Vec<Arc<EncodedPresence>>>, ServiceError>;

/// Returns the first snapshot of a stream, unless it is small enough to wait as a frame in the stream's sink.
async fn first_snapshot(client: &mut StreamClient) -> Snapshot {
    let mut snapshot = client.first_snapshot().await?;
    if let Some(small) = snapshot
        .take_if(|all| all.iter().map(|presence| presence.json.len()).sum::<usize>() <= EAGER_SNAPSHOT_MAX_BYTES)
    {
        let _never_fails = client.send_snapshot(None, &small).await;
    }
    Ok(snapshot)
}

pub(super) enum Operation {
    Open(StreamOptions),
    /// Sends the first snapshot, which had to wait for `opened`. One that is already in the sink is flushed when this completes.
    Begin(Snapshot),
    Request(Option<i64>, ClientRequest),
    /// Sends an error. `is_part` says that the frame was part of a list of known contacts.
    Reject {
        id: Option<i64>,
        problem: Problem,
        is_part: bool,
    },
    /// Ends or releases the session with this command.
    Close(StreamCommand),
    /// Ends the session if it is still detached.
    Expire,
    /// Applies the rooms of the gateway's new key.
    Rekey,
}

pub(super) enum Completion {
    Done,
    /// Whether the session is new, and the first snapshot.
    Opened(Result<(bool, Snapshot), Problem>),
    /// The gateway gets `closed`, with this reason.
    Closed(&'static str),
    /// The operation has failed, and this one takes its place.
    Retry(Box<Operation>),
}

/// What the operations of one gateway need.
#[derive(Clone)]
pub(super) struct Executor {
    pub(super) api: Api,
    pub(super) identity: Arc<Identity>,
    pub(super) service: Arc<dyn GatewayStreams>,
}

impl Executor {
    pub(super) async fn execute(&self, number: i64, state: &mut StreamState, operation: Operation) -> Completion {
        let _never_fails = match (operation, &mut *state) {
            (Operation::Open(options), _) => return Completion::Opened(self.open(number, state, options).await),
            (Operation::Close(command), _) => return self.close(number, state, command).await,
            (Operation::Expire, StreamState::Detached(detached)) => {
                let command = detached.pending.take().unwrap_or(StreamCommand::Expire(0));
                return self.close(number, state, command).await;
            }
            (Operation::Begin(Ok(Some(presences))), StreamState::Open(client)) => {
                client.send_snapshot(None, &presences).await
            }
            (Operation::Begin(Err(error)), StreamState::Open(client)) => {
                let _ = client.error(None, &error.into()).await;
                return Completion::Closed("error");
            }
            (Operation::Request(id, request), StreamState::Open(client)) => {
                self.request(number, client, id, request).await
            }
            (Operation::Reject { id, problem, is_part }, StreamState::Open(client)) => {
                client.has_rejected_part |= is_part;
                client.error(id, &problem).await
            }
            (Operation::Rekey, StreamState::Open(client)) => {
                client.identity = self.identity.of_stream(client.identity.user.clone(), client.identity.rooms.clone());
                client.leave_forbidden_rooms().await
            }
            (Operation::Request(..) | Operation::Reject { .. }, _) => return Completion::Closed("unknown"),
            (Operation::Begin(_) | Operation::Expire | Operation::Rekey, _) => Ok(()),
        };
        Completion::Done
    }

    async fn open(
        &self,
        number: i64,
        state: &mut StreamState,
        StreamOptions { request, rooms }: StreamOptions,
    ) -> Result<(bool, Snapshot), Problem> {
        if state.user().is_some_and(|user| *user != request.user) {
            return Err(Problem::new(Code::Conflict, "this stream belongs to another user; choose a new number"));
        }
        let (identity, watches_contacts) =
            (self.identity.of_stream(request.user.clone(), rooms), request.watch_contacts);
        self.api.callers().count_request(&identity);
        let available = self.service.check_partition(&request.user);
        if matches!(state, StreamState::Detached(detached) if detached.pending == Some(StreamCommand::End)) {
            // That close was acknowledged, so this opens a new session.
            self.service.execute(number, &request.user, StreamCommand::End).await?;
            *state = StreamState::Closed;
        }
        if available.is_err() && matches!(state, StreamState::Closed) {
            *state = StreamState::failed(request.user.clone(), false); // the partition may have a session for it
        }
        let was_new = match state {
            // Not charged: a user at the rate limit must not lose the session to a resume.
            StreamState::Detached(detached) => {
                (detached.is_named, detached.pending) = (true, None);
                detached.is_new
            }
            _ => self
                .api
                .rates()
                .user(&identity, Cost { contacts: watches_contacts, ..Cost::write(0) })
                .inspect_err(|_| self.api.callers().count_rejection(&identity))
                .map(|()| false)?,
        };
        available?;
        self.service.admit(state.user().is_some() && !was_new)?;
        if let StreamState::Open(client) = state {
            let is_new = client.connection.as_mut().ok_or(ServiceError::Internal)?.reopen(request).await?;
            (client.identity, client.watches_contacts) = (identity, watches_contacts);
            client.settings = SentSettings::default();
            let _ = client.leave_forbidden_rooms().await;
            return Ok((is_new, first_snapshot(client).await));
        }
        let (connection, is_new) = self.service.clone().open(number, request).await.inspect_err(|error| {
            match (matches!(error, ServiceError::Unavailable { .. }), &mut *state) {
                (true, StreamState::Closed) => *state = StreamState::failed(identity.user.clone(), true), // the session may have been opened
                (false, StreamState::Detached(detached)) => {
                    (detached.is_named, detached.until) = (false, Instant::now())
                }
                _ => {}
            }
        })?;
        let mut client =
            Box::new(Client::new(self.api.clone(), Vec::new(), connection, identity, true, watches_contacts));
        let snapshot = first_snapshot(&mut client).await;
        *state = StreamState::Open(client);
        Ok((is_new || was_new, snapshot))
    }

    async fn request(
        &self,
        number: i64,
        client: &mut StreamClient,
        id: Option<i64>,
        mut request: ClientRequest,
    ) -> Result<(), CloseCause> {
        while client.states.is_full()
            && let Some(completed) = poll_fn(|cx| client.poll_state(cx, None)).await
        {
            client.respond_to_state(completed).await?;
        }
        if let ClientRequest::Write(intent, seen) = &mut request
            && let Err(error) = client.settings.begin(intent, *seen)
        {
            return client.error(id, &error.into()).await;
        }
        let command = match request {
            ClientRequest::Write(Intent::PutStatus(write), _) => StreamCommand::PutStatus(write),
            ClientRequest::Write(Intent::ClearStatus, _) => StreamCommand::ClearStatus,
            other => return client.execute(id, other).await,
        };
        let result = self.service.execute(number, &client.identity.user, command).await.and_then(stored_status);
        client.complete_write(id, result).await
    }

    async fn close(&self, number: i64, state: &mut StreamState, command: StreamCommand) -> Completion {
        let Some(user) = state.user().cloned() else { return Completion::Done };
        if let StreamState::Open(client) = state {
            client.complete_states().await;
        }
        let (grace, mut next) = (command == StreamCommand::Release, StreamState::Closed);
        // The write comes first: if this connection was replaced, the stream must not leave its rooms either.
        if self.service.check_partition(&user).is_err() {
            // Waiting for it would hold up other closes, and `synced`.
            next = StreamState::Detached(Box::new(Detached { pending: Some(command), ..Detached::named(user, false) }));
        } else if self.service.execute(number, &user, command.clone()).await.is_err() {
            sleep(RETRY_AFTER).await;
            return Completion::Retry(Box::new(Operation::Close(command)));
        }
        if let StreamState::Open(mut client) = std::mem::replace(state, next)
            && let Some(connection) = client.connection.take()
        {
            connection
                .close(if grace {
                    Disconnect::Lost { last_contact: now_ms(), cause: None }
                } else {
                    Disconnect::Closed
                })
                .await;
        }
        Completion::Done
    }
}
