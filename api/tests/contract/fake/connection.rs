//! A connection of the fake service. Its outbox holds the latest state of each watched user.

use super::{Fake, NOT_REQUESTED, now, users::Users};
use futures::future::BoxFuture;
use rollcall_api::{
    rooms::{RoomEntry, RoomList},
    roster::RosterList,
    service::{
        Connection, Delivery, Disconnect, GoodbyeReason, GroupScope, ServiceError, ServiceFuture, StreamRequest,
        WatchedContacts,
    },
    wire::EncodedPresence,
};
use rollcall_presence::{GroupId, Intent, Meta, RoomId, SessionId, SessionUpdate, UnixMs, UserId};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    task::{Context, Poll, Waker},
};

/// What one connection watches, and what it has not received yet.
pub(super) struct Outbox {
    user: UserId,
    session: Option<SessionId>,
    /// The watched users, each with the JSON that was sent last.
    watched: BTreeMap<UserId, String>,
    pending: BTreeMap<UserId, Arc<EncodedPresence>>,
    /// Users that are no longer watched. The client is notified of one at a time.
    pub(super) unwatched: VecDeque<UserId>,
    pub(super) goodbye: Option<(GoodbyeReason, u64)>,
    waker: Option<Waker>,
    pub(super) heard: u64,
    pub(super) deliveries: u64,
}

impl Outbox {
    pub(super) fn new(user: UserId, session: Option<SessionId>) -> Self {
        let (watched, pending, unwatched) = (BTreeMap::new(), BTreeMap::new(), VecDeque::new());
        Self { user, session, watched, pending, unwatched, goodbye: None, waker: None, heard: 0, deliveries: 0 }
    }

    pub(super) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Takes up what has changed of the watched users.
    pub(super) fn update(&mut self, users: &Users) {
        for (user, sent_text) in &mut self.watched {
            let encoded = EncodedPresence::new(&users.seen(user), false);
            if *sent_text != *encoded.json {
                *sent_text = encoded.json.to_string();
                self.pending.insert(user.clone(), Arc::new(encoded));
            }
        }
        if !self.is_empty() {
            self.wake();
        }
    }

    fn is_empty(&self) -> bool {
        self.goodbye.is_none() && self.pending.is_empty() && self.unwatched.is_empty()
    }

    fn take(&mut self) -> Option<Delivery> {
        let delivery = match (self.goodbye, self.unwatched.pop_front()) {
            (Some((reason, after_ms)), _) => Delivery::Goodbye { reason, after_ms },
            (None, Some(user)) => Delivery::Unwatched(vec![user]),
            (None, None) if self.pending.is_empty() => return None,
            (None, None) => Delivery::Presences(std::mem::take(&mut self.pending).into_values().collect()),
        };
        if !self.is_empty() {
            self.wake();
        }
        self.deliveries += 1;
        Some(delivery)
    }
}

/// The API's end of an outbox. The fake service holds the outbox itself.
pub(super) struct FakeConnection {
    pub(super) fake: Arc<Fake>,
    pub(super) number: u64,
    pub(super) ending: Option<Disconnect>,
}

impl FakeConnection {
    fn with<T>(&self, act: impl FnOnce(&mut Outbox) -> T) -> T {
        act(self.fake.connections.lock().get_mut(&self.number).unwrap())
    }
}

impl Connection for FakeConnection {
    fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Delivery> {
        self.with(|outbox| {
            outbox.waker = Some(cx.waker().clone());
            outbox.take().map_or(Poll::Pending, Poll::Ready)
        })
    }

    fn poll_pending(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.with(|outbox| {
            outbox.waker = Some(cx.waker().clone());
            if outbox.is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
    }

    fn watch(&mut self, users: Vec<(UserId, Option<u64>)>) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>> {
        Box::pin(async move {
            self.fake.allowed()?;
            let all = self.fake.users.lock();
            let snapshot = users.into_iter().map(|(user, _)| {
                let encoded = Arc::new(EncodedPresence::new(&all.seen(&user), false));
                self.with(|outbox| {
                    outbox.pending.remove(&user);
                    outbox.watched.insert(user, encoded.json.to_string());
                });
                encoded
            });
            Ok(snapshot.collect())
        })
    }

    fn contacts_snapshot(&mut self) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>> {
        Box::pin(async move { self.fake.contacts_rejection.lock().take().map_or(Ok(Vec::new()), Err) })
    }

    fn watch_contacts(&mut self, _: Vec<(UserId, u64)>) -> ServiceFuture<'_, WatchedContacts> {
        Box::pin(async move { Ok(WatchedContacts::default()) })
    }

    fn take_unconfirmed(&mut self) -> Vec<UserId> {
        self.with(|outbox| outbox.watched.keys().filter(|user| user.starts_with("unreachable")).cloned().collect())
    }

    fn track_contacts(&mut self) {}

    fn take_contact_changes(&mut self) -> Vec<(UserId, bool)> {
        Vec::new()
    }

    fn unwatch(&mut self, _: Vec<UserId>) -> ServiceFuture<'_, ()> {
        Box::pin(async move { Ok(()) })
    }

    fn reopen(&mut self, _: StreamRequest) -> ServiceFuture<'_, bool> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn update_session(&mut self, update: SessionUpdate) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            drop(self.fake.gate.lock().await);
            let (user, session) = self.with(|outbox| (outbox.user.clone(), outbox.session.clone()));
            let intent = Intent::for_session_update(session.ok_or(ServiceError::UnknownSession)?, update);
            intent.map_or(Ok(()), |intent| self.fake.write_now(&user, intent, None).map(drop))
        })
    }

    fn rejoin_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        Box::pin(async move { self.join_room(room, entry).await })
    }

    fn recreate_member(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        self.join_room(room, entry)
    }

    fn observe_room(&mut self, room: RoomId, _: bool) -> ServiceFuture<'_, RoomList> {
        self.join_room(room, None)
    }

    fn join_room(&mut self, _: RoomId, _: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn set_room_state(&self, room: &RoomId, state: Meta) -> BoxFuture<'static, Result<(), ServiceError>> {
        let (fake, room) = (self.fake.clone(), room.clone());
        Box::pin(async move {
            if &*room == "slow" {
                drop(fake.gate.lock().await);
            }
            fake.room_log.lock().push(format!("{room} {}", state.as_json()));
            fake.allowed()
        })
    }

    fn leave_room<'a>(&'a mut self, room: &'a RoomId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.fake.room_log.lock().push(format!("{room} leave"));
        })
    }

    fn rooms(&self) -> Vec<RoomId> {
        Vec::new()
    }

    fn require_groups(&mut self, _: Vec<(RoomId, GroupId)>) {}

    fn follow_group(&mut self, _: GroupId) -> ServiceFuture<'_, RosterList> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn unfollow_group(&mut self, _: &GroupId) {}

    fn set_group_scope(&mut self, _: GroupScope) -> BoxFuture<'_, ()> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn groups(&mut self) -> ServiceFuture<'_, Arc<[GroupId]>> {
        Box::pin(async move { unreachable!("{NOT_REQUESTED}") })
    }

    fn record_contact(&mut self, _: UnixMs) {
        self.with(|outbox| outbox.heard += 1);
    }

    fn close(mut self: Box<Self>, ending: Disconnect) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.ending = Some(ending);
        })
    }
}

impl Drop for FakeConnection {
    fn drop(&mut self) {
        self.fake.connections.lock().remove(&self.number);
        let ending = self.ending.unwrap_or(Disconnect::Lost { last_contact: now(), cause: None });
        self.fake.endings.send_modify(|endings| endings.push(ending));
    }
}
