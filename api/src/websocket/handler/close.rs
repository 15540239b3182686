//! Ends a connection: ends or releases its session, and sends the client the reason.

use super::ConnectionHandler;
use crate::{
    service::{Disconnect, DropKind, GoodbyeReason},
    websocket::{
        close_cause::{CLOSING_MAX, CloseCause},
        room_states::CompletedState,
    },
};
use rollcall_presence::Cause;
use tokio::time::timeout;

impl ConnectionHandler {
    /// Ends the connection. The session and the socket are closed at the same time, so that neither waits for the other. If the
    /// client closed the connection, the session ends first: after the close is acknowledged, every read shows that the session
    /// has ended.
    pub(in crate::websocket) async fn finish(mut self: Box<Self>, end: CloseCause) {
        let closed = matches!(end, CloseCause::Closed | CloseCause::Goodbye(GoodbyeReason::Revoked, _));
        let cause = if self.is_silent { Some(Cause::PingTimeout) } else { end.for_history() };
        let ending =
            if closed { Disconnect::Closed } else { Disconnect::Lost { last_contact: self.last_contact, cause } };
        self.pending_request = None;
        self.client.count_conflated();
        let states = if matches!(end, CloseCause::Closed) { Vec::new() } else { self.client.complete_states().await };
        let connection = self.client.connection.take();
        if let Some(connection) = &connection
            && (matches!(end, CloseCause::Gone) || self.drop_kind == Some(DropKind::GoingAway))
            && let Some(kind) = self.drop_kind
        {
            connection.record_drop(kind);
        }
        let session_ends = async {
            if let Some(connection) = connection {
                let _ = timeout(CLOSING_MAX, connection.close(ending)).await; // the session ends even after a timeout
            }
        };
        if matches!(end, CloseCause::Closed) {
            session_ends.await;
            self.client.sink.acknowledge().await;
        } else {
            futures::join!(session_ends, self.close_socket(end, states));
        }
    }

    /// Closes the socket in the way that `end` requires.
    async fn close_socket(&mut self, end: CloseCause, states: Vec<CompletedState>) {
        if matches!(end, CloseCause::Goodbye(..) | CloseCause::Rejected(..)) {
            for completed in states {
                if self.client.respond_to_state(completed).await.is_err() {
                    return;
                }
            }
        }
        self.client.sink.close_for(end, &self.client.api).await;
    }
}
