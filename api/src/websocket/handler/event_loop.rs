//! The loop of a connection's task: it parks the connection until the next event, and then handles that event.

use super::{ConnectionHandler, HandlerEvent};
use crate::websocket::{close_cause::CloseCause, connection_handle::ConnectionHandle};

impl ConnectionHandler {
    /// Serves the connection until it ends, parking it in `handle` while idle. `None` if a socket writer panicked while serving it; the
    /// connection is then lost.
    pub(crate) async fn run(mut self: Box<Self>, handle: &ConnectionHandle) -> Option<(Box<Self>, CloseCause)> {
        loop {
            let event;
            (self, event) = handle.next_event(self).await?;
            let done = match event {
                HandlerEvent::Due => self.handle_timer().await,
                HandlerEvent::Unsent(frame) => {
                    let sent = self.client.sink.send_rest(frame).await;
                    self.timers.sent_under(&self.backpressure);
                    sent
                }
                HandlerEvent::Delivery(delivery) => {
                    self.client.deliver(delivery).await.map(|()| self.timers.sent_under(&self.backpressure))
                }
                HandlerEvent::Message(message) => Box::pin(self.handle_message(message)).await,
                HandlerEvent::Completed(id, completed) => self.complete(id, completed).await,
                HandlerEvent::StateCompleted(completed) => Box::pin(self.client.respond_to_state(completed)).await,
            };
            if let Err(end) = done {
                return Some((self, end));
            }
        }
    }
}
