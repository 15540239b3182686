//! Parks an idle connection, so that a [socket writer](super::courier) can write to its socket.

use super::{
    conversation::{Conversation, ConversationEvent},
    courier::{Calls, Served},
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
pub(super) struct Line {
    calls: Arc<Calls>,
    /// Whether the connection is queued for its writer. It is reset before the writer polls, so that no change is missed.
    is_called: AtomicBool,
    place: Mutex<ParkingPlace>,
}

#[derive(Default)]
struct ParkingPlace {
    parked: Option<ParkedConversation>,
    /// Whether the writer ran while the connection's task was busy.
    was_missed: bool,
}

struct ParkedConversation {
    conversation: Box<Conversation>,
    task: Waker,
    /// Whether the writer panicked while serving it.
    is_broken: bool,
}

impl Line {
    /// Creates the shared state of a new connection, which is served by the writer of `calls`.
    pub(super) fn new(calls: Arc<Calls>) -> Arc<Self> {
        Arc::new(Self { calls, is_called: AtomicBool::new(false), place: Mutex::default() })
    }

    /// Parks a connection until its next event. `None` if the writer panicked while serving it.
    pub(super) async fn next_event(
        &self,
        conversation: Box<Conversation>,
    ) -> Option<(Box<Conversation>, ConversationEvent)> {
        let _leaves = EmptiedPlace(self);
        let mut own = Some(conversation);
        let parked = || {
            let parked = self.place.lock().parked.take();
            parked.filter(|parked| !parked.is_broken).map(|parked| parked.conversation)
        };
        poll_fn(|cx| {
            let Some(mut conversation) = own.take().or_else(parked) else { return Poll::Ready(None) };
            if let Poll::Ready(event) = conversation.poll_event(cx) {
                return Poll::Ready(Some((conversation, event)));
            }
            let mut place = self.place.lock();
            place.parked = Some(ParkedConversation { conversation, task: cx.waker().clone(), is_broken: false });
            if std::mem::take(&mut place.was_missed) {
                cx.waker().wake_by_ref();
            }
            Poll::Pending
        })
        .await
    }
}

impl Served for Line {
    fn serve(&self) -> Option<Instant> {
        let mut place = self.place.lock();
        let Some(ParkedConversation { conversation, task, is_broken }) = &mut place.parked else {
            place.was_missed = true;
            self.is_called.swap(false, Ordering::AcqRel);
            return None;
        };
        if *is_broken {
            return None; // its task ends the connection
        }
        let rests_until = conversation.rests_until();
        if Instant::now() < rests_until {
            return Some(rests_until);
        }
        self.is_called.swap(false, Ordering::AcqRel);
        let sent = catch_unwind(AssertUnwindSafe(|| conversation.send_at_once(&mut Context::from_waker(task))));
        // The writer must survive a panic. The connection's own task handles that, and anything that the writer could not send.
        *is_broken = sent.is_err();
        if !sent.unwrap_or(false) {
            task.wake_by_ref();
        }
        None
    }
}

impl Wake for Line {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_called.swap(true, Ordering::AcqRel) {
            self.calls.push(self.clone());
        }
    }
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Line").field("is_called", &self.is_called).finish_non_exhaustive()
    }
}

/// Unparks the connection when its task is canceled. Otherwise the reference cycle would leak both.
struct EmptiedPlace<'a>(&'a Line);

impl Drop for EmptiedPlace<'_> {
    fn drop(&mut self) {
        let parked = self.0.place.lock().parked.take();
        drop(parked);
    }
}
