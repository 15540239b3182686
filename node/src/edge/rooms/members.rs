//! Adds connections to rooms and removes them.

use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS, RETRY_AFTER_MS},
    edge::{
        local_rooms::room::{Departure, LocalMember, LocalRoom, Loss},
        outboxes::outbox::Outbox,
        registry::connections::ConnectionRegistry,
        sync::{HomeSync, fence},
    },
    routing::homes::Homes,
    time::{clock::Clock, grace_clock::GraceClock},
    wire::{
        announcement::HeldSession,
        call::{self, Call, ReportResult},
        request::HomeError,
        room::{Membership, PROTOCOL_WITH_ROOM_LEAVE, RoomReply, RoomRequest},
        user_state::UserSnapshot,
    },
};
use futures::{FutureExt as _, future::join_all};
use rollcall_api::{
    rooms::{RoomEntry, RoomList},
    service::ServiceError,
};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{Device, Intent, Meta, PartitionId, RoomId, UserId};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{RwLock, RwLockReadGuard},
    time::Instant,
};

/// A connection that enters rooms.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JoiningConnection<'a> {
    pub(crate) number: u64,
    pub(crate) outbox: &'a Arc<Outbox>,
    /// `None` for a connection without a session, which can only observe.
    pub(crate) session: Option<&'a HeldSession>,
    pub(crate) device: &'a Device,
}

/// How a connection joins a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Join {
    Plain,
    /// Only if its session is still a listed member.
    Resume,
    /// Only if its session was not removed from the room.
    Recreate,
}

/// A report that the room's home has taken. An announcement waits until this is dropped, so that it includes what the report has changed.
pub(super) struct AcceptedReport<'a> {
    room: Arc<LocalRoom>,
    membership: Option<Membership>,
    reporting: Option<RwLockReadGuard<'a, ()>>,
}

pub(super) fn unavailable(reason: &'static str) -> ServiceError {
    ServiceError::Unavailable { why: reason, after_ms: RETRY_AFTER_MS }
}

fn unconfirmed() -> ServiceError {
    ServiceError::Conflict("the membership cannot be resumed: get a new token, and join without `resume`".into())
}

/// The session of a client whose requests the room's home checks against its gateway's lease.
fn fenced_stream(client: Option<&HeldSession>) -> Option<HeldSession> {
    client.filter(|session| session.id.gateway().is_some()).cloned()
}

/// The room members of this node's connections, and the way to the homes of their rooms.
pub(crate) struct Rooms {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) registry: Arc<ConnectionRegistry>,
    pub(crate) sync: Arc<HomeSync>,
    pub(crate) grace: Arc<GraceClock>,
    pub(crate) grace_ms: u64,
    /// The most rooms of one connection.
    pub(crate) rooms_max: u32,
    /// The most rooms that it observes in addition.
    pub(crate) observed_max: u32,
    /// For each partition: counts the removals. Rejoins and expulsions share the lock while they are in flight, so that a removal can wait
    /// for them.
    pub(crate) in_flight: Vec<RwLock<u64>>,
}

impl Rooms {
    pub(super) fn in_flight(&self, id: &RoomId) -> &RwLock<u64> {
        &self.in_flight[usize::from(self.registry.rooms().partition_of(id).0)]
    }

    /// Adds a connection to a room, or changes its membership. Without an `entry`, it observes. Returns the member list for the client.
    pub(crate) async fn join_room(
        &self,
        of: JoiningConnection<'_>,
        id: RoomId,
        entry: Option<RoomEntry>,
        join: Join,
    ) -> Result<RoomList, ServiceError> {
        if join == Join::Resume && !entry.as_ref().is_some_and(|entry| entry.is_listed) {
            return Err(unconfirmed());
        }
        let known = self.registry.rooms().get(&id).and_then(|room| room.local(of.number));
        let joined_at = known.as_ref().filter(|local| local.entry.is_some()).map(|local| local.joined_at);
        let changing = known.map(|local| local.changing).unwrap_or_default();
        let _changing = changing.lock().await;
        let observes = entry.is_none();
        let (max, what) = match observes {
            true => (self.observed_max, "observed rooms per connection"),
            false => (self.rooms_max, "rooms per connection"),
        };
        if self.registry.rooms().count_without(of.number, &id, observes) >= max as usize {
            return Err(ServiceError::LimitExceeded { what, max: u64::from(max) });
        }
        let mut wanted = LocalMember::new(of.outbox.clone(), of.session.cloned(), of.device.clone());
        wanted.changing = changing.clone();
        wanted.joined_at = joined_at.unwrap_or_else(|| self.clock.unix_ms());
        let user = &of.outbox.viewer().user;
        let removals = if join == Join::Plain { None } else { Some(*self.in_flight(&id).read().await) };
        if let Some(session) = of.session {
            self.check_not_replaced(user, of.session).await?;
            wanted._tracking = Some(Arc::new(self.registry.tracked.add(user, (id.clone(), of.number))));
            let snapshot = self.read_for_join(user, session, &id, join).await?;
            if !observes {
                wanted = wanted.shown_as(&snapshot).ok_or(ServiceError::UnknownSession)?;
            }
        }
        wanted.entry = entry;
        let in_flight = if join == Join::Plain { None } else { Some(self.in_flight(&id).read().await) };
        if let Some(session) =
            of.session.filter(|_| join == Join::Recreate && in_flight.as_deref() != removals.as_ref())
        {
            self.read_for_join(user, session, &id, join).await?; // a removal has overtaken the first read
        }
        let taken = self.report_as(&id, of.number, Some(&wanted), of.session, Some(join)).await?;
        let AcceptedReport { room, membership, reporting: _reporting } = taken;
        // The report has ended the membership of an observer's session.
        if let Some(session) = wanted.session.take_if(|_| observes) {
            room.remove_session(&session);
        }
        let list = room.upsert(of.number, wanted, membership);
        of.outbox.forget_removed(&id);
        self.registry.rooms().enter(of.number, room, observes);
        if of.session.is_some() {
            self.registry.tracked.mark_changed(user); // the user may have changed while the request was in flight
        }
        self.announce_moved_session(&id, of.session);
        Ok(list)
    }

    /// Reads a joining user. If the session was removed from the room, a plain join clears that, and any other fails.
    async fn read_for_join(
        &self,
        user: &UserId,
        session: &HeldSession,
        id: &RoomId,
        join: Join,
    ) -> Result<UserSnapshot, ServiceError> {
        let mut snapshot = self.sync.track(std::slice::from_ref(user)).await?.pop().unwrap_or_default();
        if let Some(number) = snapshot.removal(&session.id, id) {
            if join != Join::Plain {
                return Err(ServiceError::Conflict(
                    "the session was removed from this room: only a join without `resume` undoes that".into(),
                ));
            }
            let clear = call::write(user.clone(), Intent::ClearRoomRemoval(session.id.clone(), number), None);
            Box::pin(self.homes.request(user, clear)).await?;
            // Otherwise the tracked snapshot could still have the removal, and expel the new member.
            snapshot = Box::pin(self.sync.track(std::slice::from_ref(user))).await?.pop().unwrap_or_default();
        }
        Ok(snapshot)
    }

    /// Fails if a newer connection has the session of a socket, and this node has missed that.
    async fn check_not_replaced(&self, user: &UserId, session: Option<&HeldSession>) -> Result<(), ServiceError> {
        let is_unsure = self.sync.may_have_missed_resume(user);
        let Some(session) = session.filter(|it| is_unsure && it.id.gateway().is_none()) else { return Ok(()) };
        let superseded = Box::pin(fence::superseded(&self.homes, vec![((), user, session)])).await;
        if superseded.is_empty() { Ok(()) } else { Err(ServiceError::UnknownSession) }
    }

    /// Shows others a member in another way. Its connection may leave meanwhile.
    pub(super) async fn republish(
        self: &Arc<Self>,
        id: &RoomId,
        number: u64,
        wanted: LocalMember,
    ) -> Result<(), ServiceError> {
        let session = wanted.session.clone();
        let AcceptedReport { room, membership, reporting } = self.report_with_retry(id, number, Some(&wanted)).await?;
        let is_there = room.update_existing(number, wanted, membership);
        drop(reporting);
        if let (false, Some(session)) = (is_there, session) {
            self.report_left(&room, session).await;
        }
        Ok(())
    }

    /// Replaces the state of a member.
    pub(crate) async fn set_room_state(
        self: &Arc<Self>,
        number: u64,
        id: &RoomId,
        state: Meta,
    ) -> Result<(), ServiceError> {
        let room = self.registry.rooms().get(id).ok_or(ServiceError::NotInRoom)?;
        let changing = room.lock_member(number).await.ok_or(ServiceError::NotInRoom)?;
        let local = room.local(number);
        let Some((mut wanted, entry)) = local.and_then(|local| local.entry.clone().map(|entry| (local, entry))) else {
            return Err(ServiceError::NotInRoom);
        };
        let entry = RoomEntry { state, ..entry };
        wanted.entry = Some(entry.clone());
        self.check_not_replaced(&wanted.user, wanted.session.as_ref()).await?;
        Box::pin(self.sync.check_not_removed(id, &wanted)).await?;
        let taken = self.report_as(id, number, Some(&wanted), wanted.session.as_ref(), None).await?;
        taken.room.set_entry(number, entry);
        // A change of the user that has arrived meanwhile must not wait for a gap between state updates.
        self.update_locked_member(taken.room, number, changing);
        Ok(())
    }

    /// Removes a connection and its session from a room. Its client gets no further updates of the room. Only if the home does not respond,
    /// it learns it later.
    pub(crate) async fn leave_room(self: &Arc<Self>, number: u64, session: Option<&HeldSession>, id: &RoomId) {
        let rooms = self.registry.rooms();
        let outbox = self.registry.outbox(number);
        if let Some(outbox) = &outbox
            && self.check_not_replaced(&outbox.viewer().user, session).await.is_err()
        {
            return;
        }
        let _changing = match rooms.get(id) {
            Some(room) => room.lock_member(number).await,
            None => None,
        };
        rooms.leave(number, id);
        if let Some(outbox) = &outbox {
            outbox.forget_removed(id);
        }
        let departure = rooms.get(id).map_or(Departure::Absent, |room| room.remove(number));
        match (departure, session) {
            (Departure::Listed(held), _) => self.report_left_as(&rooms.open(id), held, session).await,
            (Departure::Counted, _) => self.report_count(id).await,
            (Departure::Absent, Some(session)) => self.end_earlier_membership(id, session).await,
            _ => {}
        }
    }

    /// Ends the membership that an earlier connection of `session` may have, perhaps on another node. The room may be one that the client
    /// must not read, so the cost does not depend on its size.
    async fn end_earlier_membership(self: &Arc<Self>, id: &RoomId, session: &HeldSession) {
        let rooms = self.registry.rooms();
        if rooms.get(id).is_some_and(|room| room.remove_session(session)) {
            self.report_count(id).await;
        }
        if self.homes.peers().protocol_version() >= PROTOCOL_WITH_ROOM_LEAVE {
            let (instance, order) = (self.registry.instance().clone(), rooms.next_order());
            let leave = RoomRequest::Leave { instance, room: id.clone(), order, session: session.clone() };
            self.send_leave(rooms.partition_of(id), move || leave.clone()).await;
        } else {
            self.report_left_as(&rooms.open(id), session.clone(), Some(session)).await;
        }
        self.announce_moved_session(id, Some(session));
    }

    /// Reports to a room's home how many members are only counted here. If it does not respond, the next check of the room repeats it.
    pub(super) async fn report_count(&self, id: &RoomId) {
        // Connection 0 does not exist: only the count is reported.
        let sending = self.report_with_retry(id, 0, None);
        let _ = tokio::time::timeout(Duration::from_millis(HOME_WAIT_MS), sending).await;
    }

    /// Removes a connection from a room. The home is notified immediately if it was a listed member. The next check of the room reports a
    /// changed count.
    pub(super) async fn remove_member(self: &Arc<Self>, room: &Arc<LocalRoom>, number: u64) {
        let _changing = room.lock_member(number).await;
        if let Departure::Listed(session) = room.remove(number) {
            self.report_left_as(room, session.clone(), Some(&session)).await;
        }
    }

    /// Reports to a room's home that a session has left. Retries until the home acknowledges it.
    pub(super) async fn report_left(self: &Arc<Self>, room: &Arc<LocalRoom>, session: HeldSession) {
        self.report_left_as(room, session, None).await;
    }

    /// The same at the request of a `client`.
    async fn report_left_as(
        self: &Arc<Self>,
        room: &Arc<LocalRoom>,
        session: HeldSession,
        client: Option<&HeldSession>,
    ) {
        let (partition, room, stream) = (room.partition, room.clone(), fenced_stream(client));
        let (instance, order) = (self.registry.instance().clone(), self.registry.rooms().next_order());
        let report = move || call::room_report(room.leaving(&instance, order, session.clone()), stream.clone()).request;
        self.send_leave(partition, report).await;
    }

    /// Sends a `request` to the home of a partition until it is acknowledged.
    async fn send_leave(self: &Arc<Self>, partition: PartitionId, request: impl Fn() -> RoomRequest + Send + 'static) {
        let this = self.clone();
        let sending = async move {
            loop {
                let reply = {
                    let _reporting = this.registry.rooms().reporting(partition).await;
                    this.homes.request_room(partition, request()).await
                };
                match reply {
                    Ok(RoomReply::NotReady) => tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await,
                    Ok(_) => return,
                    Err(_) => tokio::time::sleep(Duration::from_millis(RETRY_AFTER_MS)).await,
                }
            }
        };
        // In a task of its own, so that the home learns it even if the client does not wait.
        let _ = tokio::time::timeout(Duration::from_millis(HOME_WAIT_MS), spawn_boxed(sending)).await;
    }

    /// Reports a connection as `wanted` to the room's home, and waits while the home still waits for the announcements of other nodes.
    pub(super) async fn report_with_retry(
        &self,
        id: &RoomId,
        number: u64,
        wanted: Option<&LocalMember>,
    ) -> Result<AcceptedReport<'_>, ServiceError> {
        self.report_as(id, number, wanted, None, None).await
    }

    /// The same at the request of a `client`, which may be a `join`.
    async fn report_as(
        &self,
        id: &RoomId,
        number: u64,
        wanted: Option<&LocalMember>,
        client: Option<&HeldSession>,
        join: Option<Join>,
    ) -> Result<AcceptedReport<'_>, ServiceError> {
        let rooms = self.registry.rooms();
        let (partition, began) = (rooms.partition_of(id), Instant::now());
        loop {
            {
                let reporting = rooms.reporting(partition).await;
                let room = rooms.open(id);
                let order = rooms.next_order();
                let report = room.report(self.registry.instance(), order, number, wanted);
                let (counted, known) = (report.counted, report.known);
                let Call { request, reply: expected } = match join {
                    None => call::room_update(report, fenced_stream(client)),
                    Some(Join::Plain | Join::Recreate) => call::room_report(report, fenced_stream(client)),
                    Some(Join::Resume) => call::room_rejoin(report, fenced_stream(client)),
                };
                let reply = self.homes.request_room(partition, request).await.inspect_err(|error| {
                    if *error != HomeError::Busy {
                        self.sync.announce_soon(partition); // if the report took effect, an announcement undoes it
                    }
                })?;
                if reply != RoomReply::NotReady {
                    return match expected.extract(reply)? {
                        ReportResult::Accepted { membership, delta, total } => {
                            room.count_reported(order, counted);
                            room.apply_response(delta, total, known);
                            Ok(AcceptedReport { room, membership, reporting })
                        }
                        ReportResult::Full { max } => {
                            Err(ServiceError::LimitExceeded { what: "members in this room", max })
                        }
                        // The gateway must not take this for a final rejection: it repeats the request on its next connection.
                        ReportResult::Outdated if fenced_stream(client).is_some() => {
                            Err(unavailable("this gateway connection was replaced"))
                        }
                        ReportResult::Outdated => Err(ServiceError::UnknownSession),
                        ReportResult::Unconfirmed => Err(unconfirmed()),
                    };
                }
            }
            if began.elapsed() >= Duration::from_millis(HOME_WAIT_MS) {
                return Err(unavailable("the room's new partition leader is still rebuilding the member list"));
            }
            // Without holding up the announcement that the home waits for.
            tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await;
        }
    }

    /// Takes a connection that has ended out of its rooms. With `follows_session`, its members stay until their session ends, or for the
    /// grace period. Otherwise they leave now.
    pub(crate) fn leave_all_rooms(self: &Arc<Self>, user: &UserId, number: u64, follows_session: bool) {
        let rooms = self.registry.rooms().take_connection(number);
        if rooms.is_empty() {
            return;
        }
        if follows_session {
            rooms.iter().for_each(|room| room.mark_lost(number, Loss::Since(self.clock.monotonic_ms())));
            self.registry.tracked.mark_changed(user);
        } else if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let this = self.clone();
            runtime.spawn(
                async move {
                    join_all(rooms.iter().map(|room| this.remove_member(room, number))).await;
                }
                .boxed(),
            );
        }
    }
}
