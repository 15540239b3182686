//! Lets a socket writer send changed presences while the connection's task is idle.

use super::{ConnectionHandler, Unsent};
use crate::{service::Delivery, websocket::outbound};
use std::task::{Context, Poll};
use tokio::time::Instant;

impl ConnectionHandler {
    /// The end of the flush interval after the last frame.
    pub(in crate::websocket) fn next_flush_at(&self) -> Instant {
        self.timers.next_flush_at()
    }

    /// Sends the pending presences if the socket accepts them without blocking. Returns `false` if the connection's task has to take
    /// over, with the rest of a frame or another kind of delivery. `cx` is that task's context.
    pub(in crate::websocket) fn try_send(&mut self, cx: &mut Context<'_>) -> bool {
        if self.unsent.is_some() {
            return false; // the connection's task has not finished the last handoff yet
        }
        let Some(connection) = &mut self.client.connection else { return false };
        let mut writer_cx = Context::from_waker(&self.writer_waker);
        let changed = match connection.poll_delivery(&mut writer_cx) {
            Poll::Pending => return true,
            Poll::Ready(Delivery::Presences(changed)) if outbound::fit_count(&changed) == changed.len() => changed,
            Poll::Ready(other) => {
                self.unsent = Some(Unsent::Delivery(other));
                return false;
            }
        };
        let (mut frame, _) = outbound::presences(&changed);
        self.client.api.metrics().frames_out.inc();
        self.client.api.metrics().delivered.inc_by(changed.len() as u64);
        if !matches!(self.client.sink.poll_send(cx, &mut frame), Poll::Ready(Ok(()))) {
            // The connection's task retries and handles the error.
            self.unsent = Some(Unsent::Frame(frame));
            return false;
        }
        self.timers.sent_under(&self.backpressure);
        if connection.poll_pending(&mut writer_cx).is_ready() {
            self.writer_waker.wake_by_ref();
        }
        true
    }
}
