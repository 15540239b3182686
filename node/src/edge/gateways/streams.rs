//! Opens the streams of a gateway. Each is a connection like that of a socket.

use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::HOME_DEADLINE_MS,
    },
    edge::{
        connections::{opening::ConnectionGuard, reopening::open_intent},
        gateway_link::link::{GatewayLink, StreamLink},
    },
    requests::connections::Open,
    routing::majority,
    wire::error::HomeError,
};
use rollcall_api::{
    admission::gate::Priority,
    service::{Connection, GatewayStreams, ServiceError, ServiceFuture, StreamRequest},
};
use rollcall_presence::{CommandReply, Intent, PartitionId, UserId, Viewer, gateway::StreamCommand};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

impl GatewayStreams for GatewayLink {
    fn admit(&self, is_reopened: bool) -> Result<(), ServiceError> {
        self.node.admit_growth(is_reopened)
    }

    fn partition_of(&self, user: &UserId) -> PartitionId {
        self.node.homes.partition_of(user)
    }

    fn check_partition(&self, user: &UserId) -> Result<(), ServiceError> {
        self.require_partition(user)
    }

    fn open(
        self: Arc<Self>,
        number: i64,
        request: StreamRequest,
    ) -> ServiceFuture<'static, (Box<dyn Connection>, bool)> {
        Box::pin(async move {
            self.admit_write(&request.user).await?;
            // The lease keeps an existing session alive, so opening it again is no more urgent than a new one.
            let turn = self.node.gate.turn(Priority::NewSession).await?;
            let (intent, new) = open_intent(self.stream(number), &request)?;
            let viewer =
                Viewer { user: request.user.clone(), service: injected_bugs::is_active(InjectedBug::StreamSeesAll) };
            let admitted = ConnectionGuard::new(&self.node, viewer, false)?;
            let open = Open {
                intent: Some(intent),
                follow: request.watch_contacts,
                track: request.setting,
                ..admitted.request()
            };
            let opening = admitted.open(open, Priority::NewSession, Some(StreamLink::new(self.clone(), number)));
            let opened = self.fence.guard(Box::pin(turn.run(opening))).await?;
            let (mut connection, _) = opened.inspect_err(|error| self.note_failure(&request.user, error))?;
            let is_new = connection.session.as_ref().is_some_and(|held| held.id == new);
            connection.is_resumed = !is_new;
            Ok((Box::new(connection) as Box<dyn Connection>, is_new))
        })
    }

    fn execute<'a>(&'a self, number: i64, user: &'a UserId, command: StreamCommand) -> ServiceFuture<'a, CommandReply> {
        Box::pin(async move { self.write(user, Intent::Stream(self.stream(number), Box::new(command))).await })
    }

    fn mark_synced(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            self.partitions.synced.send_replace(true);
            let recorded = self.partitions.until(|all| {
                all.iter().all(|state| state.is_synced || !state.is_available || state.rejoin_by.is_some())
                    && majority::is_majority(&self.node.homes, all.iter().filter(|state| state.is_synced).count())
            });
            timeout(Duration::from_millis(HOME_DEADLINE_MS), recorded).await.map_err(|_| HomeError::NoHome.into())
        })
    }
}
