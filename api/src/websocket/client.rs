//! Executes a user's requests, and turns responses and deliveries into frames. A socket and a gateway's stream differ only in where those go.

mod contacts;
mod groups;
mod rooms;

use super::{
    close_cause::{CloseCause, no_session},
    group_frames,
    inbound::ClientRequest,
    outbound::{self, Frame},
    room_frames,
    room_states::RoomStates,
    sent_settings::SentSettings,
};
use crate::{
    auth::token::Identity,
    context::api::Api,
    http::problem::Problem,
    model::wire::EncodedPresence,
    service::{Connection, Delivery, ServiceError},
};
use rollcall_presence::UserId;
use std::{collections::BTreeMap, sync::Arc};

/// Takes the frames for a client.
pub(super) trait FrameSink: Send {
    fn send_frame(&mut self, api: &Api, frame: Frame) -> impl Future<Output = Result<(), CloseCause>> + Send;
}

/// The protocol state of one user's connection.
pub(super) struct Client<S> {
    pub(super) api: Api,
    pub(super) sink: S,
    /// `None` once it is closed.
    pub(super) connection: Option<Box<dyn Connection>>,
    pub(super) identity: Arc<Identity>,
    /// Whether the user's groups have been read. The service follows them from then on.
    has_read_groups: bool,
    pub(super) has_session: bool,
    /// Whether the connection was opened with `watch=contacts`.
    pub(super) watches_contacts: bool,
    /// The contacts that the client has named as known, while more of them follow.
    known_contacts: BTreeMap<UserId, u64>,
    /// Whether one of these frames was rejected, which makes the list incomplete.
    pub(super) has_rejected_part: bool,
    pub(super) states: RoomStates,
    pub(super) settings: SentSettings,
}

impl<S: FrameSink> Client<S> {
    pub(super) fn new(
        api: Api,
        sink: S,
        connection: Box<dyn Connection>,
        identity: Arc<Identity>,
        has_session: bool,
        watches_contacts: bool,
    ) -> Self {
        Self {
            api,
            sink,
            connection: Some(connection),
            identity,
            has_read_groups: false,
            has_session,
            watches_contacts,
            known_contacts: BTreeMap::new(),
            has_rejected_part: false,
            states: RoomStates::default(),
            settings: SentSettings::default(),
        }
    }

    pub(super) async fn send(&mut self, frame: Frame) -> Result<(), CloseCause> {
        self.sink.send_frame(&self.api, frame).await
    }

    /// Watches the contacts if the connection was opened for that, and returns their snapshot.
    pub(super) async fn first_snapshot(&mut self) -> Result<Option<Vec<Arc<EncodedPresence>>>, ServiceError> {
        (self.known_contacts, self.has_rejected_part) = Default::default();
        let Some(connection) = self.connection.as_mut().filter(|_| self.watches_contacts) else { return Ok(None) };
        let presences = connection.contacts_snapshot().await?;
        self.api.rates().charge_contacts(&self.identity, presences.len());
        self.api.callers().count_ids(&self.identity, presences.len());
        Ok(Some(presences))
    }

    pub(super) async fn send_snapshot(
        &mut self,
        id: Option<i64>,
        presences: &[Arc<EncodedPresence>],
    ) -> Result<(), CloseCause> {
        let unconfirmed = self.connection.as_mut().map(|connection| connection.take_unconfirmed()).unwrap_or_default();
        let mut rest = outbound::SnapshotParts { presences, unconfirmed: &unconfirmed };
        loop {
            self.send(outbound::snapshot(id, &mut rest)).await?;
            if rest.is_empty() {
                return Ok(());
            }
        }
    }

    pub(super) fn count_conflated(&mut self) {
        if let Some(connection) = &mut self.connection {
            self.api.metrics().conflated.inc_by(connection.take_conflated());
        }
    }

    pub(super) async fn deliver(&mut self, delivery: Delivery) -> Result<(), CloseCause> {
        match delivery {
            Delivery::Presences(changed) => {
                self.api.metrics().delivered.inc_by(changed.len() as u64);
                let mut rest = &changed[..];
                while !rest.is_empty() {
                    let (frame, later) = outbound::presences(rest);
                    self.send(frame).await?;
                    rest = later;
                }
            }
            Delivery::Unwatched(users) => self.send(outbound::unwatched(&users)).await?,
            Delivery::Contacts(changes) => Box::pin(self.send_contact_changes(changes)).await?,
            Delivery::ManualStatus(setting) => {
                self.settings.record(&setting);
                self.send(outbound::setting(&setting)).await?;
            }
            Delivery::Dnd(dnd) => self.send(outbound::dnd(&dnd)).await?,
            Delivery::RoomList(list) => self.send_room_list(None, &list).await?,
            Delivery::RoomChanges(changes) => self.send_room_changes(&changes).await?,
            Delivery::RoomRemoved(room) => self.send(room_frames::removed(&room)).await?,
            Delivery::Roster(list) => Box::pin(self.send_roster(None, &list)).await?,
            Delivery::RosterChanges(changes) => Box::pin(self.send_roster_changes(*changes)).await?,
            Delivery::Unfollowed(group) => self.send(group_frames::unfollowed(&group)).await?,
            Delivery::Goodbye { reason, after_ms } => return Err(CloseCause::Goodbye(reason, after_ms)),
        }
        Ok(())
    }

    pub(super) async fn error(&mut self, id: Option<i64>, problem: &Problem) -> Result<(), CloseCause> {
        self.api.metrics().count_rejection(problem.code);
        self.api.callers().count_rejection(&self.identity);
        self.send(outbound::error(id, problem)).await
    }

    /// Responds to a frame whose response has no content. Success is reported only if the frame has an id; errors always
    /// are.
    pub(super) async fn respond(&mut self, id: Option<i64>, done: Result<(), ServiceError>) -> Result<(), CloseCause> {
        match (done, id) {
            (Ok(()), Some(id)) => self.send(outbound::ok(id)).await,
            (Ok(()), None) => Ok(()),
            (Err(error), id) => self.error(id, &error.into()).await,
        }
    }

    /// Responds to a status write, whose result is the fingerprint of the new status.
    pub(super) async fn complete_write(
        &mut self,
        id: Option<i64>,
        result: Result<u64, ServiceError>,
    ) -> Result<(), CloseCause> {
        self.settings.complete(&result);
        self.respond(id, result.map(drop)).await
    }

    /// Executes any request but a status write and a new token, which depend on the transport.
    pub(super) async fn execute(&mut self, id: Option<i64>, request: ClientRequest) -> Result<(), CloseCause> {
        let Some(connection) = &mut self.connection else { return Err(CloseCause::Gone) };
        self.api.callers().count_ids(&self.identity, request.cost().ids);
        match request {
            ClientRequest::Ping => self.send(outbound::pong(id)).await,
            ClientRequest::Watch(users) => match connection.watch(users).await {
                Ok(presences) => self.send_snapshot(id, &presences).await,
                Err(error) => self.respond(id, Err(error)).await,
            },
            ClientRequest::WatchContacts(part) => Box::pin(self.watch_contacts(id, part)).await,
            ClientRequest::TrackContacts => {
                connection.track_contacts();
                self.respond(id, Ok(())).await
            }
            ClientRequest::Unwatch(users) => {
                let done = connection.unwatch(users).await;
                // At the `ok`, the client must know whether it has just unwatched a new contact.
                let changes = connection.take_contact_changes();
                Box::pin(self.send_contact_changes(changes)).await?;
                self.respond(id, done).await
            }
            ClientRequest::Activity(update) if self.has_session => {
                let result = connection.update_session(update).await;
                self.respond(id, result).await
            }
            ClientRequest::Activity(..) => self.error(id, &no_session()).await,
            ClientRequest::Write(..) | ClientRequest::Token(_) => self.respond(id, Err(ServiceError::Internal)).await,
            ClientRequest::Join(room, wanted) => Box::pin(self.join_room(id, room, wanted)).await,
            ClientRequest::State(room, state) => {
                self.states.push(&**connection, id, room, state);
                Ok(())
            }
            ClientRequest::Follow(group) => Box::pin(self.follow_group(id, group)).await,
            ClientRequest::Unfollow(group) => {
                connection.unfollow_group(&group);
                self.respond(id, Ok(())).await
            }
            ClientRequest::Leave(room) => {
                Box::pin(self.leave_room(&room)).await?;
                self.respond(id, Ok(())).await
            }
        }
    }
}
