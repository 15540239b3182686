//! Executes `activity` frames. A client that sends one with each input event outpaces the commits, so identical frames that have queued
//! up behind a commit are acknowledged by that commit. Frames that differ are never merged: the history records each change.

use super::{
    ConnectionHandler,
    backlog::{ActivityBacklog, Received},
};
use crate::websocket::close_cause::CloseCause;
use rollcall_presence::SessionUpdate;
use std::{
    future::poll_fn,
    task::{Context, Poll},
};
use tokio_tungstenite::tungstenite::Message;

impl ConnectionHandler {
    pub(super) async fn set_activity(&mut self, id: Option<i64>, wanted: SessionUpdate) -> Result<(), CloseCause> {
        let Some(connection) = &mut self.client.connection else { return Err(CloseCause::Gone) };

        let is_repeated = self.backlog.take().is_some_and(|backlog| backlog.committed == wanted);
        let result = if is_repeated { Ok(()) } else { connection.update_session(wanted.clone()).await };
        // Peek before the response is sent. A client that waits for each response then never has a backlog.
        if result.is_ok()
            && let Poll::Ready(next) = poll_fn(|cx| Poll::Ready(self.client.sink.poll_message(cx))).await
        {
            // Nothing may be sent after the reply to a close frame, which the socket has queued by now.
            let is_closing = matches!(next, Some(Ok(Message::Close(_))));
            self.backlog = Some(Box::new(ActivityBacklog { committed: wanted, peeked: Some(next) }));
            if is_closing {
                return Ok(());
            }
        }
        self.client.respond(id, result).await
    }

    /// Returns the client's next message.
    pub(super) fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Received> {
        if let Some(peeked) = self.backlog.as_mut().and_then(|backlog| backlog.peeked.take()) {
            return Poll::Ready(peeked);
        }
        let message = self.client.sink.poll_message(cx);
        if message.is_pending() {
            self.backlog = None;
        }
        message
    }
}
