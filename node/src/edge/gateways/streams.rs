//! Opens the streams of a gateway. Each is a connection like that of a socket.

use super::link::{GatewayLink, StreamLink};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        token,
    },
    edge::connections::{connection::LiveConnection, gate::Priority, opening::ConnectionGuard},
    wire::{call, request::Open},
};
use async_trait::async_trait;
use rollcall_api::service::{Connection, GatewayStreams, ServiceError, StreamRequest};
use rollcall_presence::{
    Intent, SessionId, UserId, Viewer,
    gateway::{LeaseCommand, OpenStream, StreamCommand, StreamRef},
};
use std::sync::Arc;

/// The intent that opens a stream, and the id that a new session gets.
fn open_intent(stream: StreamRef, request: &StreamRequest) -> Result<(Intent, SessionId), ServiceError> {
    let session = stream.gateway.session_id(&token::generate().map_err(|_| ServiceError::Internal)?.session);
    let open = OpenStream { session: session.clone(), device: request.device.clone(), activity: request.activity };
    Ok((Intent::Stream(stream, Box::new(StreamCommand::Open(open))), session))
}

#[async_trait]
impl GatewayStreams for GatewayLink {
    fn admit(&self, is_reopened: bool) -> Result<(), ServiceError> {
        self.node.admit_growth(is_reopened)
    }

    async fn open(
        self: Arc<Self>,
        number: i64,
        request: StreamRequest,
    ) -> Result<(Box<dyn Connection>, bool), ServiceError> {
        // The lease keeps an existing session alive, so opening it again is no more urgent than a new one.
        let turn = self.node.gate.turn(Priority::NewSession).await?;
        let (intent, new) = open_intent(self.stream(number), &request)?;
        let viewer = Viewer { user: request.user, service: injected_bugs::is_active(InjectedBug::StreamSeesAll) };
        let admitted = ConnectionGuard::new(&self.node, viewer, false)?;
        let open =
            Open { intent: Some(intent), follow: request.watch_contacts, track: request.setting, ..admitted.request() };
        let (mut connection, _) =
            turn.run(admitted.open(open, Priority::NewSession, Some(StreamLink::new(self, number)))).await?;
        let is_new = connection.session.as_ref().is_some_and(|held| held.id == new);
        connection.is_resumed = !is_new;
        Ok((Box::new(connection), is_new))
    }

    async fn execute(&self, number: i64, user: &UserId, command: StreamCommand) -> Result<(), ServiceError> {
        self.write(user, Intent::Stream(self.stream(number), Box::new(command))).await.map(drop)
    }

    async fn mark_synced(&self) -> Result<(), ServiceError> {
        self.write(&self.gateway.lease_holder(0), Intent::Lease(LeaseCommand::Synced(self.epoch))).await.map(drop)
    }
}

impl LiveConnection {
    /// Starts the watches and rosters of an open stream anew. Returns whether its session had ended, and is a new one.
    pub(crate) async fn reopen_stream(&mut self, request: StreamRequest) -> Result<bool, ServiceError> {
        let (intent, new) = open_intent(self.stream.as_ref().ok_or(ServiceError::Internal)?.at(), &request)?;
        let open = Open {
            user: request.user.clone(),
            at: self.at.clone(),
            wanted: None,
            follow: false,
            track: false,
            intent: Some(intent),
        };
        let session =
            self.node.homes.request(&request.user, call::open(open)).await?.session.ok_or(ServiceError::Internal)?;
        let is_new = session.id == new;
        self.hold(session);
        (self.is_resumed, self.opened_at) = (!is_new, self.node.clock.monotonic_ms());
        self.following = None;
        self.groups.unfollow_all(&self.node.rosters, &self.outbox);
        self.node.watches.remove_watches(&self.outbox);
        self.node.homes.flush_unsubscribes();
        self.outbox.restart_own_user(request.setting);
        if request.watch_contacts {
            self.outbox.accept_contact_changes();
        }
        if request.setting {
            self.track_user().await;
        }
        Ok(is_new)
    }
}
