//! A follower's manual status, which is sent until the server confirms it, even at the close.

use super::{Follower, FollowerState, pending_status::PendingStatus};
use crate::{
    Answer, Client, ClientError, Event, Frame, Setting, SocketEvent,
    last_status::{self, ATTEMPT_TIMEOUT, FLUSH_TIMEOUT},
};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

impl Follower {
    /// Sets the user's manual status. The newest one is repeated until the server confirms it, or rejects it with [`Event::Refused`].
    /// Joins, room states and session updates wait until [`recv`](Self::recv) has received the confirmation of `Invisible`.
    pub fn set_status(&mut self, setting: &Setting<'_>) -> BoxFuture<'_, ()> {
        self.choose_status(json!(setting))
    }

    /// Like [`set_status`](Self::set_status), but the text and the metadata stay visible while the user is offline.
    pub fn set_status_shown_offline(&mut self, setting: &Setting<'_>) -> BoxFuture<'_, ()> {
        self.choose_status(setting.shown_offline())
    }

    fn choose_status(&mut self, setting: Value) -> BoxFuture<'_, ()> {
        let hiding = self.status.take().filter(|earlier| earlier.hides);
        self.queue_status(setting, hiding.map(|earlier| earlier.fallback.unwrap_or(earlier.setting)));
        Box::pin(self.send_due())
    }

    fn queue_status(&mut self, setting: Value, fallback: Option<Value>) {
        self.status_id += 1;
        let (mut frame, hides) = (setting.clone(), fallback.is_some() || setting["status"] == "invisible");
        (frame["type"], frame["id"]) = ("status".into(), self.status_id.into());
        self.status =
            Some(PendingStatus { setting, frame: frame.to_string(), fallback, hides, due: Some(Instant::now()) });
    }

    /// Ends the session. A pending [`set_status`](Self::set_status) is sent first, for up to 10 s and over HTTP if necessary.
    /// An error means that it was not confirmed.
    pub fn close(mut self) -> Answer<'static, ()> {
        Box::pin(async move {
            let flushed = timeout(FLUSH_TIMEOUT, self.flush_status()).await;
            if let FollowerState::Up { socket, .. } = self.state {
                socket.close().await;
            }
            flushed.unwrap_or_else(|_| Err(last_status::unconfirmed()))
        })
    }

    async fn flush_status(&mut self) -> Result<(), ClientError> {
        let Some(status) = self.status.take() else { return Ok(()) };
        if status.due.is_none() && timeout(ATTEMPT_TIMEOUT, self.is_status_accepted()).await == Ok(true) {
            return Ok(());
        }
        let identity = self.identity.as_ref().filter(|_| !matches!(self.state, FollowerState::Closed));
        let identity = identity.ok_or_else(last_status::unconfirmed)?;
        // The source may already return the next user's token.
        let clients = self.following.servers.iter().map(|server| Client::new(server.clone(), identity.token.clone()));
        let clients = clients.collect::<Result<Vec<_>, _>>()?;
        let result = last_status::write(&clients, &identity.user, &status.setting).await;
        if let (Err(_), Some(invisible)) = (&result, &status.fallback) {
            last_status::write(&clients, &identity.user, invisible).await?;
        }
        result
    }

    async fn is_status_accepted(&mut self) -> bool {
        while let FollowerState::Up { socket, .. } = &mut self.state {
            match socket.recv().await {
                SocketEvent::Text(text) => match Frame::read(&text) {
                    Ok(frame) if frame.id == Some(self.status_id) => return frame.kind == "ok",
                    _ => {}
                },
                SocketEvent::Ping => {}
                SocketEvent::Over(_) => break,
            }
        }
        false
    }

    pub(super) fn is_hiding(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.hides)
    }

    pub(super) fn handle_status_response(&mut self, frame: Frame<'_>) {
        let Some(status) = self.status.as_mut().filter(|_| frame.id == Some(self.status_id)) else { return };
        if let Some(delay) = frame.retry_delay() {
            status.due = Instant::now().checked_add(delay);
            return;
        }
        let fallback = self.status.take().and_then(|status| status.fallback);
        if let Some(code) = frame.code {
            if let Some(invisible) = fallback {
                self.queue_status(invisible, None);
            }
            self.view.push(Event::Refused(code, frame.detail.unwrap_or_default()));
        }
    }
}
