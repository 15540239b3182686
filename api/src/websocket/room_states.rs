//! Coalesces the `state` frames of one connection: one update per room is in flight, and the newest state replaces a waiting one.
//!
//! Each update runs in its own task. It holds locks of the node, so it must progress while the connection waits for a slow client.

use crate::service::{Connection, ServiceError};
use rollcall_presence::{Meta, RoomId};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio::task::JoinHandle;

/// The limit for unacknowledged frame ids plus updates in flight. At the limit the client is not read until an update completes. It
/// covers 120 states per second for the 5 s that a request to a home may take.
const PENDING_MAX: usize = 1_024;

/// A completed update, and the frames that it acknowledges.
pub(super) struct CompletedState {
    /// The ids of the frame and of those that it replaced, in the order of their arrival.
    pub(super) ids: Vec<i64>,
    pub(super) result: Result<(), ServiceError>,
}

struct PendingRoom {
    room: RoomId,
    in_flight: JoinHandle<Result<(), ServiceError>>,
    ids: Vec<i64>,
    waiting: Option<Meta>,
    waiting_ids: Vec<i64>,
}

/// The rooms of a connection that have an update in flight.
#[derive(Default)]
pub(super) struct RoomStates(Vec<PendingRoom>);

impl RoomStates {
    /// Starts an update, or makes it the next one of its room.
    pub(super) fn push(&mut self, connection: &dyn Connection, id: Option<i64>, room: RoomId, state: Meta) {
        if let Some(pending) = self.0.iter_mut().find(|pending| pending.room == room) {
            pending.waiting = Some(state);
            pending.waiting_ids.extend(id);
            return;
        }
        let in_flight = tokio::spawn(connection.set_room_state(&room, state));
        self.0.push(PendingRoom { room, in_flight, ids: Vec::from_iter(id), waiting: None, waiting_ids: Vec::new() });
    }

    /// Returns the next completed update of `room`, or of any room, and starts the one that waited for it. `None` if none is in flight.
    pub(super) fn poll_completed(
        &mut self,
        cx: &mut Context<'_>,
        connection: &dyn Connection,
        room: Option<&RoomId>,
    ) -> Poll<Option<CompletedState>> {
        let mut idle = Poll::Ready(None);
        for (at, pending) in self.0.iter_mut().enumerate() {
            if room.is_some_and(|room| *room != pending.room) {
                continue;
            }
            let Poll::Ready(result) = Pin::new(&mut pending.in_flight).poll(cx) else {
                idle = Poll::Pending;
                continue;
            };
            let ids = std::mem::replace(&mut pending.ids, std::mem::take(&mut pending.waiting_ids));
            match pending.waiting.take() {
                Some(state) => pending.in_flight = tokio::spawn(connection.set_room_state(&pending.room, state)),
                None => drop(self.0.swap_remove(at)),
            }
            return Poll::Ready(Some(CompletedState { ids, result: result.unwrap_or(Err(ServiceError::Internal)) }));
        }
        idle
    }

    /// Whether no more frames may be read.
    pub(super) fn is_full(&self) -> bool {
        self.0.iter().map(|pending| 1 + pending.ids.len() + pending.waiting_ids.len()).sum::<usize>() >= PENDING_MAX
    }
}
