//! The handle of one user on a gateway.

use super::{
    error::GatewayError,
    options::StreamOptions,
    state::{Phase, Reply, Request, StreamState},
    table::{ENTRY_MAX_BYTES, Shared},
};
use crate::{Answer, SessionUpdate, Setting, Update, command, view::View};
use futures::future::BoxFuture;
use rollcall_presence::limits::WATCH_FRAME_MAX_IDS;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use tokio::sync::{Notify, oneshot};

type Done<'a> = Answer<'a, (), GatewayError>;

/// A user's session on a [`Gateway`](crate::Gateway). It sees only what that user may see, and is restored after every reconnect.
///
/// Calls wait while there is no connection. Dropping it ends the session after the grace period, so that a user who reconnects does not flicker.
pub struct Stream {
    shared: Arc<Shared>,
    readable: Arc<Notify>,
    number: u64,
}

/// The server closes the whole connection for an oversized batch, so one user's input must not get that far.
fn check_size(json: &impl ToString) -> Result<(), GatewayError> {
    if json.to_string().len() <= ENTRY_MAX_BYTES {
        return Ok(());
    }
    Err(GatewayError::Rejected {
        code: "payload_too_large".into(),
        detail: format!("must be at most {ENTRY_MAX_BYTES} bytes"),
    })
}

fn closed() -> GatewayError {
    GatewayError::Closed("closed".into())
}

impl Stream {
    pub(super) async fn open(shared: Arc<Shared>, options: StreamOptions) -> Result<Self, GatewayError> {
        let (reply, opened) = oneshot::channel();
        let (id, state) = (options.id, StreamState::new(options, reply));
        check_size(&state.open_entry(0))?;
        let (readable, number) = (state.readable.clone(), shared.lock().insert(id, state)?);
        let stream = Self { shared, readable, number };
        stream.wait(opened).await.map(|()| stream)
    }

    /// The stream's number on its gateway, for [`StreamOptions::id`].
    #[must_use]
    pub fn id(&self) -> u64 {
        self.number
    }

    /// Waits for the next update. A caller that falls far behind gets only the latest states. Cancel safe.
    pub fn recv(&self) -> Answer<'_, Update, GatewayError> {
        Box::pin(async move {
            loop {
                let readable = self.readable.notified();
                match self.try_recv()? {
                    Some(update) => return Ok(update),
                    None => readable.await,
                }
            }
        })
    }

    fn try_recv(&self) -> Result<Option<Update>, GatewayError> {
        let mut table = self.shared.lock();
        let state = table.streams.get_mut(&self.number).ok_or_else(closed)?;
        if let Some(update) = state.view.pending.pop_front() {
            return Ok(Some(update));
        }
        state.view.pending.shrink_to_fit();
        state.ended.clone().map_or(Ok(()), Err)?;
        if state.phase == Phase::Lagging {
            table.reopen(self.number);
            self.shared.writable.notify_one();
        }
        Ok(None)
    }

    /// Changes the session. Returns when the change is durable.
    pub fn update(&self, update: SessionUpdate) -> Done<'_> {
        Box::pin(self.request(check_size(&update.frame()).map(|()| Request::Update(update))))
    }

    /// Sets the user's manual status. Use it only for the user's own choice: it also replaces `invisible`.
    pub fn set_status(&self, setting: &Setting<'_>) -> Done<'_> {
        let mut frame = json!(setting);
        frame["type"] = "status".into();
        Box::pin(self.request(check_size(&frame).map(|()| Request::Other(frame))))
    }

    /// Watches further users.
    pub fn watch(&self, users: Vec<String>) -> Done<'_> {
        self.request_chunks(users, Request::Watch)
    }

    /// Ends a [`watch`](Self::watch).
    pub fn unwatch(&self, users: Vec<String>) -> Done<'_> {
        self.request_chunks(users, Request::Unwatch)
    }

    /// Like [`Follower::join`](crate::Follower::join). The members, or a rejection, arrive as an update.
    pub fn join<'a>(&'a self, room: &'a str, state: Option<Map<String, Value>>) -> Done<'a> {
        self.send(&json!((room, &state)), |view| Some(view.rooms.join(room, state)))
    }

    /// Replaces this session's state in a room. Does nothing unless it is a listed member.
    pub fn set_room_state<'a>(&'a self, room: &'a str, state: Map<String, Value>) -> Done<'a> {
        self.send(&json!(&state), |view| view.rooms.set_state(room, state))
    }

    /// Leaves a room.
    pub fn leave_room<'a>(&'a self, room: &'a str) -> Done<'a> {
        self.send(&json!(room), |view| view.rooms.leave(room).then(|| command::leave(room)))
    }

    /// Follows a group. The roster, or a rejection, arrives as an update.
    pub fn follow_group<'a>(&'a self, group: &'a str) -> Done<'a> {
        self.send(&json!(group), |view| Some(view.rosters.follow(group)))
    }

    /// Stops following a group.
    pub fn unfollow_group<'a>(&'a self, group: &'a str) -> Done<'a> {
        self.send(&json!(group), |view| view.rosters.unfollow(group).then(|| command::unfollow(group)))
    }

    /// Ends the session now.
    pub fn close(&self) -> BoxFuture<'static, ()> {
        let (reply, done) = oneshot::channel();
        self.shared.lock().close(self.number, false, Some(reply));
        self.shared.writable.notify_one();
        Box::pin(async move { drop(done.await) })
    }

    fn request_chunks(&self, users: Vec<String>, request: fn(Vec<String>) -> Request) -> Done<'_> {
        Box::pin(async move {
            for users in users.chunks(WATCH_FRAME_MAX_IDS) {
                self.request(check_size(&json!(users)).map(|()| request(users.to_vec()))).await?;
            }
            Ok(())
        })
    }

    async fn request(&self, request: Result<Request, GatewayError>) -> Result<(), GatewayError> {
        let request = request?;
        self.wait(self.enqueue(|state, reply| state.requests.push_back((request, Some(reply))))).await
    }

    /// Returns when the frame has joined a batch, which limits the queue to one frame per caller.
    fn send<'a>(&'a self, input: &Value, frame: impl FnOnce(&mut View) -> Option<String> + Send + 'a) -> Done<'a> {
        let checked = check_size(input);
        Box::pin(async move {
            checked?;
            let sent = self.enqueue(|state, reply| match frame(&mut state.view) {
                Some(frame) => state.frames.push_back((frame, reply)),
                None => drop(reply.send(Ok(()))),
            });
            self.wait(sent).await
        })
    }

    fn enqueue(&self, add: impl FnOnce(&mut StreamState, Reply)) -> oneshot::Receiver<Result<(), GatewayError>> {
        let (mut table, (reply, done)) = (self.shared.lock(), oneshot::channel());
        if let Some(state) = table.streams.get_mut(&self.number).filter(|state| state.ended.is_none()) {
            add(state, reply);
            table.dirty.insert(self.number);
        }
        done
    }

    async fn wait(&self, done: oneshot::Receiver<Result<(), GatewayError>>) -> Result<(), GatewayError> {
        self.shared.writable.notify_one();
        let ended = || self.shared.lock().streams.get(&self.number)?.ended.clone();
        done.await.unwrap_or_else(|_| Err(ended().unwrap_or_else(closed)))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.shared.lock().release(self.number);
        self.shared.writable.notify_one();
    }
}
