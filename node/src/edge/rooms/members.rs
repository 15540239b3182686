//! Turns the requests of connections into events.

use super::Rooms;
use crate::{
    edge::local_rooms::events::{
        Client, Event, ExitCause, JoinKind, Loss, MemberKey, Operation, Outcome, Place, Request, Suspicion,
    },
    wire::announcement::HeldSession,
};
use rollcall_api::{
    rooms::{RoomEntry, RoomList},
    service::ServiceError,
};
use rollcall_presence::{Meta, UserId};
use std::sync::Arc;

impl Rooms {
    /// Adds a connection to a room, or changes its membership. Without an `entry`, it observes. Returns the member list for the client.
    pub(crate) async fn join_room(
        self: &Arc<Self>,
        key: MemberKey,
        client: Client,
        entry: Option<RoomEntry>,
        kind: JoinKind,
    ) -> Result<RoomList, ServiceError> {
        let (place, max, what) = match entry {
            None => (Place::Observer, self.observed_max, "observed rooms per connection"),
            Some(_) => (Place::Member, self.rooms_max, "rooms per connection"),
        };
        let others = self.registry.rooms().rooms_of(key.1, |it| *it == place).into_iter().filter(|id| *id != key.0);
        if others.count() >= max as usize {
            return Err(ServiceError::LimitExceeded { what, max: u64::from(max) });
        }
        let (request, suspicion) =
            (Request::Join { entry, kind, at: self.clock.unix_ms() }, self.suspicion(&client.user));
        self.request(key, Some(client), request, suspicion).await?.ok_or(ServiceError::Internal)
    }

    pub(crate) async fn set_room_state(
        self: &Arc<Self>,
        key: MemberKey,
        user: &UserId,
        state: Meta,
    ) -> Result<(), ServiceError> {
        self.request(key, None, Request::SetState(state), self.suspicion(user)).await.map(drop)
    }

    /// Removes a connection and its session from a room. Its client gets no further updates of the room. Only if the home does not respond,
    /// it learns it later.
    pub(crate) async fn leave_room(self: &Arc<Self>, key: MemberKey, client: Client) {
        let suspicion = self.suspicion(&client.user);
        drop(self.request(key, Some(client), Request::Leave, suspicion).await);
    }

    /// Takes a connection out of a room, and waits a few seconds for the home to acknowledge that.
    pub(crate) async fn exit(self: &Arc<Self>, key: MemberKey, cause: ExitCause) {
        drop(self.request(key, None, Request::Exit(cause), Suspicion::Nothing).await);
    }

    /// Waits for the requests in progress of a connection in a room.
    pub(crate) async fn wait_for_requests(self: &Arc<Self>, key: MemberKey) {
        drop(self.request(key, None, Request::Wait, Suspicion::Nothing).await);
    }

    /// Takes a connection that has ended out of its rooms. With `follows_session`, its members stay until their session ends, or for the
    /// grace period. Otherwise they leave now.
    pub(crate) fn leave_all_rooms(self: &Arc<Self>, number: u64, follows_session: bool) {
        let rooms = self.registry.rooms();
        if follows_session {
            return rooms.lose_connection(number, Loss::Since(self.clock.monotonic_ms()));
        }
        for id in rooms.rooms_of(number, |_| true) {
            let (partition, exit) = (rooms.partition_of(&id), Request::Exit(ExitCause::Closed).into());
            self.on(partition, Event::Request(MemberKey(id, number), None, exit));
        }
    }

    pub(crate) fn renew_session(self: &Arc<Self>, number: u64, session: &HeldSession) {
        let rooms = self.registry.rooms();
        for id in rooms.rooms_of(number, |_| true) {
            self.on(rooms.partition_of(&id), Event::SessionRenewed(MemberKey(id, number), session.clone()));
        }
    }

    fn suspicion(&self, user: &UserId) -> Suspicion {
        if self.sync.may_have_been_absent() {
            Suspicion::Absence
        } else if self.sync.is_cut_off(self.homes.partition_of(user)) {
            Suspicion::NewerConnection
        } else {
            Suspicion::Nothing
        }
    }

    async fn request(
        self: &Arc<Self>,
        key: MemberKey,
        client: Option<Client>,
        request: Request,
        suspicion: Suspicion,
    ) -> Outcome {
        let partition = self.registry.rooms().partition_of(&key.0);
        let event =
            |responder| Event::Request(key, client, Operation { request, suspicion, responder: Some(responder) });
        self.ask(partition, event).await
    }
}
