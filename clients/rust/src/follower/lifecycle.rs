//! What a mobile app reports to its follower: the background, the foreground and network changes.

use super::{Follower, FollowerState, Handshakes};
use crate::{Event, Frame, SessionUpdate, SocketEvent};
use futures::future::BoxFuture;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The longest wait for the server. A phone stops the app a few seconds after it has left the screen.
const SUSPEND_TIMEOUT: Duration = Duration::from_secs(1);
/// The id of the `idle` report: far from those that callers choose, and below those of rooms and groups.
const IDLE_ID: u64 = (1 << 32) - 1;
const CLOSE_SUSPENDED: u16 = 4900;

impl Follower {
    /// Disconnects until [`resume`](Self::resume), for an app that enters the background. Without another session, the user is away
    /// at once and offline after the grace period. Takes at most a second.
    pub fn suspend(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if matches!(self.state, FollowerState::Closed) {
                return;
            }
            (self.was_suspended, self.awaits_contacts) = (true, false);
            let FollowerState::Up { mut socket, .. } = std::mem::replace(&mut self.state, FollowerState::Suspended)
            else {
                return;
            };
            let deadline = Instant::now() + SUSPEND_TIMEOUT;
            if self.following.device.is_some() {
                // Makes the activity explicit, so that the next connection restores it.
                self.session.merge(SessionUpdate::default().idle(self.session.is_idle().unwrap_or(false)));
                let idle = json!({"type": "activity", "id": IDLE_ID, "state": "idle"});
                // If the socket is broken, the next read finds out.
                let _ = timeout_at(deadline, socket.send(idle.to_string())).await;
                loop {
                    match timeout_at(deadline, socket.recv()).await {
                        Ok(SocketEvent::Text(text))
                            if Frame::read(&text).is_ok_and(|frame| frame.id == Some(IDLE_ID)) =>
                        {
                            break;
                        }
                        Ok(SocketEvent::Text(text)) => self.handle_frame(&text),
                        Ok(SocketEvent::Ping) => {}
                        Ok(SocketEvent::Over(_)) | Err(_) => break,
                    }
                }
            }
            self.view.disconnected();
            self.goodbye.take_if(|(_, may_reconnect, _)| *may_reconnect);
            if self.goodbye.is_some() {
                self.handle_disconnect();
            }
            // The session gets its grace period even if the close frame is lost.
            let _ = timeout_at(deadline, socket.close_with(CLOSE_SUSPENDED)).await;
        })
    }

    /// Ends [`suspend`](Self::suspend). The next [`recv`](Self::recv) reconnects immediately and restores the activity. It delivers
    /// [`Event::Back`], and then what has changed meanwhile.
    pub fn resume(&mut self) {
        self.end_displacement();
        if matches!(self.state, FollowerState::Suspended) {
            self.connect_now();
        }
    }

    /// Replaces the connection, which a change of network can break without an error. Watchers see nothing. It skips the backoff,
    /// but neither a suspension nor a wait that the server has requested.
    pub fn network_changed(&mut self) {
        match self.state {
            FollowerState::Up { .. } if self.goodbye.is_some() => self.handle_disconnect(),
            FollowerState::Up { .. } => {
                self.view.push(Event::Lost(Duration::ZERO));
                self.view.disconnected();
                self.connect_now();
            }
            FollowerState::Down { .. } if self.is_wait_requested => {}
            FollowerState::Down { .. } | FollowerState::Connecting(_) => self.connect_now(),
            FollowerState::Suspended | FollowerState::Displaced | FollowerState::Closed => {}
        }
    }

    pub(super) fn connect_now(&mut self) {
        self.backoff.reset();
        self.handshakes = Handshakes::default();
        self.state = FollowerState::Connecting(self.connect());
    }
}
