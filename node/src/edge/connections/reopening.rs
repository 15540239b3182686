//! Opens the stream of a gateway again, on the connection that it already has.

use super::connection::LiveConnection;
use crate::{base::token, requests::connections::Open};
use rollcall_api::service::{ServiceError, StreamRequest};
use rollcall_presence::{
    Intent, SessionId,
    gateway::{OpenStream, StreamCommand, StreamRef},
};

/// The intent that opens a stream, and the id that a new session gets.
pub(crate) fn open_intent(stream: StreamRef, request: &StreamRequest) -> Result<(Intent, SessionId), ServiceError> {
    let session = stream.gateway.session_id(&token::generate().map_err(|_| ServiceError::Internal)?.session);
    let open = OpenStream { session: session.clone(), device: request.device.clone(), activity: request.activity };
    Ok((Intent::Stream(stream, Box::new(StreamCommand::Open(open))), session))
}

impl LiveConnection {
    /// Starts the watches and rosters of an open stream anew. Returns whether its session had ended, and is a new one.
    pub(crate) async fn reopen_stream(&mut self, request: StreamRequest) -> Result<bool, ServiceError> {
        let stream = self.stream.as_ref().ok_or(ServiceError::Internal)?;
        stream.gateway.require_partition(&request.user)?;
        let (intent, new) = open_intent(stream.at(), &request)?;
        let open = Open {
            user: request.user.clone(),
            at: self.at.clone(),
            wanted: None,
            follow: false,
            track: false,
            intent: Some(intent),
        };
        let opening = self.node.homes.request(&request.user, open);
        let opened = stream.gateway.fence.guard(Box::pin(opening)).await?.map_err(ServiceError::from);
        let opened = opened.inspect_err(|error| stream.gateway.note_failure(&request.user, error))?;
        opened.viewer.iter().for_each(|viewer| self.node.sync.set_viewer(&self.outbox, viewer));
        let session = opened.session.ok_or(ServiceError::Internal)?;
        let is_new = session.id == new;
        self.hold(session);
        self.session.iter().for_each(|held| self.node.rooms.renew_session(self.at.number, held));
        (self.is_resumed, self.opened_at) = (!is_new, self.node.clock.monotonic_ms());
        (self.following, self.dnd) = (None, None);
        self.rosters.unfollow_all(&self.node, self.at.number);
        self.node.watches.remove_watches(&self.outbox);
        self.node.homes.flush_unsubscribes();
        self.outbox.restart_own_user(request.setting);
        if request.setting {
            self.subscribe_private().await;
        }
        Ok(is_new)
    }
}
