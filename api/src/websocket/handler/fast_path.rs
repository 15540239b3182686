//! Lets a socket writer send the changes of presences and rooms while the connection's task is idle.

use super::{ConnectionHandler, Unsent};
use crate::{
    service::Delivery,
    websocket::{
        outbound::{self, Frame},
        room_frames::{self, Sent},
    },
};
use std::task::{Context, Poll};
use tokio::time::Instant;

impl ConnectionHandler {
    /// The end of the flush interval after the last frame.
    pub(in crate::websocket) fn next_flush_at(&self) -> Instant {
        self.timers.next_flush_at()
    }

    /// Sends the pending changes if the socket accepts them without blocking. Returns `false` if the connection's task has to take
    /// over, with the rest of a frame or another kind of delivery. `cx` is that task's context.
    pub(in crate::websocket) fn try_send(&mut self, cx: &mut Context<'_>) -> bool {
        if self.unsent.is_some() {
            return false; // the connection's task has not finished the last handoff yet
        }
        let Some(connection) = &mut self.client.connection else { return false };
        let mut writer_cx = Context::from_waker(&self.writer_waker);
        let Poll::Ready(delivery) = connection.poll_delivery(&mut writer_cx) else { return true };
        let Some(mut frame) = single_frame(&delivery) else {
            self.unsent = Some(Unsent::Delivery(delivery));
            return false;
        };
        self.client.api.metrics().frames_out.inc();
        if let Delivery::Presences(changed) = &delivery {
            self.client.api.metrics().delivered.inc_by(changed.len() as u64);
        }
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

/// The frame of a delivery that fans out to many connections, if it fits into one.
fn single_frame(delivery: &Delivery) -> Option<Frame> {
    match delivery {
        Delivery::Presences(changed) if outbound::fit_count(changed) == changed.len() => {
            Some(outbound::presences(changed).0)
        }
        Delivery::RoomChanges(changes) if room_frames::fit_one_frame(changes) => {
            Some(room_frames::changes(changes, Sent::default()).0)
        }
        _ => None,
    }
}
