//! Parks an idle connection, so that a [socket writer](crate::context::socket_writer) can write to its socket.

use super::handler::{ConnectionHandler, HandlerEvent};
use crate::context::{
    backpressure::Backpressure,
    socket_writer::{Flush, WriteQueue},
};
use parking_lot::Mutex;
use std::{
    fmt,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};
use tokio::time::Instant;

/// The state that a connection's task shares with its socket writer.
pub(super) struct ConnectionHandle {
    queue: Arc<WriteQueue>,
    /// Whether the connection is queued for its writer. It is reset before the writer polls, so that no change is missed.
    is_queued: AtomicBool,
    slot: Mutex<ParkingSlot>,
}

#[derive(Default)]
struct ParkingSlot {
    parked: Option<ParkedHandler>,
    /// Whether the writer ran while the connection's task was busy.
    was_missed: bool,
}

struct ParkedHandler {
    handler: Box<ConnectionHandler>,
    task: Waker,
    /// Whether the writer panicked while serving it.
    has_panicked: bool,
}

impl ConnectionHandle {
    /// Creates the shared state of a new connection, which is served by the writer of `queue`.
    pub(super) fn new(queue: Arc<WriteQueue>) -> Arc<Self> {
        Arc::new(Self { queue, is_queued: AtomicBool::new(false), slot: Mutex::default() })
    }

    /// Whether the connection's writer is behind.
    pub(super) fn backpressure(&self) -> Arc<Backpressure> {
        self.queue.backpressure.clone()
    }

    /// Parks a connection until its next event. `None` if the writer panicked while serving it.
    pub(super) async fn next_event(
        &self,
        handler: Box<ConnectionHandler>,
    ) -> Option<(Box<ConnectionHandler>, HandlerEvent)> {
        let _unpark = UnparkGuard(self);
        let mut own = Some(handler);
        let parked = || {
            let parked = self.slot.lock().parked.take();
            parked.filter(|parked| !parked.has_panicked).map(|parked| parked.handler)
        };
        poll_fn(|cx| {
            let Some(mut handler) = own.take().or_else(parked) else { return Poll::Ready(None) };
            if let Poll::Ready(event) = handler.poll_event(cx) {
                return Poll::Ready(Some((handler, event)));
            }
            let mut slot = self.slot.lock();
            slot.parked = Some(ParkedHandler { handler, task: cx.waker().clone(), has_panicked: false });
            if std::mem::take(&mut slot.was_missed) {
                cx.waker().wake_by_ref();
            }
            Poll::Pending
        })
        .await
    }
}

impl Flush for ConnectionHandle {
    fn flush(&self) -> Option<Instant> {
        let mut slot = self.slot.lock();
        let Some(ParkedHandler { handler, task, has_panicked }) = &mut slot.parked else {
            slot.was_missed = true;
            self.is_queued.swap(false, Ordering::AcqRel);
            return None;
        };
        if *has_panicked {
            return None; // its task ends the connection
        }
        let next_flush_at = handler.next_flush_at();
        if Instant::now() < next_flush_at {
            return Some(next_flush_at);
        }
        self.is_queued.swap(false, Ordering::AcqRel);
        let sent = catch_unwind(AssertUnwindSafe(|| handler.try_send(&mut Context::from_waker(task))));
        // The writer must survive a panic. The connection's own task handles that, and anything that the writer could not send.
        *has_panicked = sent.is_err();
        if !sent.unwrap_or(false) {
            task.wake_by_ref();
        }
        None
    }
}

impl Wake for ConnectionHandle {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            self.queue.push(self.clone());
        }
    }
}

impl fmt::Debug for ConnectionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionHandle").field("is_queued", &self.is_queued).finish_non_exhaustive()
    }
}

/// Unparks the connection when its task is canceled. Otherwise the reference cycle would leak both.
struct UnparkGuard<'a>(&'a ConnectionHandle);

impl Drop for UnparkGuard<'_> {
    fn drop(&mut self) {
        let parked = self.0.slot.lock().parked.take();
        drop(parked);
    }
}
