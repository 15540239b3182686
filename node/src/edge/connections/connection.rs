//! One connection: its session, its watches, and the future that follows the contacts of its user.
//!
//! If the client closes the connection, this node ends the session. Otherwise the home does, after the grace period. A connection that is
//! dropped without `close` counts as lost at that moment.

use super::{
    contacts::{Contacts, catch_up, follow_changes, read_contacts},
    dnd_frames::DndFrames,
    group_guard::GroupGuard,
    groups::{FollowedRosters, change_group_scope, groups_of_user},
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{RESTORE_PHASE_MS, SNAPSHOT_PHASE_MS, WATCH_WITHOUT_TURN_MAX},
    },
    edge::{
        gateway_link::link::StreamLink,
        local_rooms::events::{Client, JoinKind, MemberKey, Place},
        node::Node,
        outboxes::{
            outbox::{Outbox, OutboxItem, PendingList},
            slot_state::WatchReason,
        },
    },
    requests::writes::Write,
    wire::{
        announcement::HeldSession,
        batch::{HomeMessage, PartitionMessage},
        grace::LostConnection,
    },
};
use futures::{FutureExt as _, future::BoxFuture};
use rollcall_api::{
    admission::gate::{Opening, Priority},
    rooms::{RoomEntry, RoomList},
    roster::RosterList,
    service::{
        Connection, Delivery, Disconnect, DropKind, GroupScope, ServiceError, ServiceFuture, StreamRequest,
        WatchedContacts,
    },
    wire::EncodedPresence,
};
use rollcall_presence::{
    ConnectionRef, EndCause, GroupId, Intent, Meta, RoomId, Session, SessionUpdate, UnixMs, UserId,
    gateway::StreamCommand,
};
use std::{
    collections::HashMap,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::task::JoinHandle;

/// How often a session's home is notified that the session is alive, ms. `last_seen` loses at most this much when this node dies.
const TOUCH_INTERVAL_MS: u64 = 10_000;
/// The same for the lease of a gateway. There are few, and each stands for many sessions.
const LEASE_TOUCH_INTERVAL_MS: u64 = 1_000;

/// A connection that this node serves.
pub struct LiveConnection {
    pub(crate) node: Arc<Node>,
    pub(crate) at: ConnectionRef,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) session: Option<HeldSession>,
    /// `None` unless it is a stream of a gateway.
    pub(crate) stream: Option<StreamLink>,
    reported_at: UnixMs,
    /// When the client was last seen, by the cluster's clock. The API goes by this machine's, which may be wrong.
    last_contact: UnixMs,
    pub(crate) following: Option<BoxFuture<'static, ()>>,
    pub(crate) rosters: FollowedRosters,
    /// Set once the user has a snooze or a schedule, if the client is sent those.
    pub(crate) dnd: Option<Box<DndFrames>>,
    /// Set once a room has depended on a group.
    group_guard: Option<Box<GroupGuard>>,
    /// Held until the contacts are watched, if the connection was opened to watch them.
    pub(crate) opening: Option<Box<Opening>>,
    /// Held until they are watched.
    pub(crate) contacts: Option<Box<Contacts>>,
    /// Of the last snapshot, until that is sent.
    unconfirmed: Box<[UserId]>,
    /// By the monotonic clock.
    pub(crate) opened_at: u64,
    pub(crate) is_resumed: bool,
    cleaned_up: bool,
}

impl LiveConnection {
    /// The connection at `at`, which the home has accepted.
    pub(crate) fn new(node: Arc<Node>, at: ConnectionRef, outbox: Arc<Outbox>, stream: Option<StreamLink>) -> Self {
        let reported_at = node.clock.unix_ms();
        Self {
            opened_at: node.clock.monotonic_ms(),
            contacts: None,
            unconfirmed: Box::default(),
            node,
            at,
            outbox,
            stream,
            session: None,
            reported_at,
            last_contact: reported_at,
            following: None,
            rosters: FollowedRosters::default(),
            dnd: None,
            group_guard: None,
            opening: None,
            is_resumed: false,
            cleaned_up: false,
        }
    }

    pub(crate) fn user(&self) -> &UserId {
        &self.outbox.viewer().user
    }

    /// Makes `session` that of this connection.
    pub(crate) fn hold(&mut self, Session { id, attachment, .. }: Session) {
        let held = HeldSession { id, attachment: self.stream.as_ref().map_or(attachment, |stream| stream.at().epoch) };
        if self.stream.is_none() && attachment > 1 {
            self.node.lost.mass_drops.lock().record_resume(self.user());
        }
        self.node.registry.set_session(self.at.number, held.clone());
        self.session = Some(held);
    }

    /// Reads the user's manual status into the outbox.
    pub(crate) async fn subscribe_private(&mut self) {
        let (sync, user) = (&self.node.sync, &self.outbox.viewer().user);
        if sync.subscribe_private(std::slice::from_ref(user)).await.is_err() {
            sync.announce_soon(self.node.homes.partition_of(user)); // the next announcement subscribes
        }
    }

    /// Takes the snapshot of `users`, each with the version that the client has.
    pub(super) fn snapshot(&mut self, users: &[(UserId, Option<u64>)]) -> Vec<Arc<EncodedPresence>> {
        let presences = self.outbox.snapshot(users);
        let are_fresh = presences.len() == users.len() && presences.iter().all(|presence| !presence.stale);
        self.unconfirmed = if are_fresh { Box::default() } else { self.outbox.unconfirmed(users) };
        presences
    }

    /// Whether the client is restoring what it had before a reconnect.
    pub(super) fn is_restoring(&self) -> bool {
        self.is_resumed && self.node.clock.monotonic_ms() < self.opened_at + RESTORE_PHASE_MS
    }

    /// The priority of a large watch.
    pub(super) fn priority(&self) -> Priority {
        if self.node.clock.monotonic_ms() < self.opened_at + SNAPSHOT_PHASE_MS {
            Priority::Snapshot
        } else {
            Priority::Connected
        }
    }

    /// Continues to follow contacts that were added or removed.
    fn poll_following(&mut self, cx: &mut Context<'_>) {
        if let Some(following) = &mut self.following
            && following.as_mut().poll(cx).is_ready()
        {
            self.following = None;
        }
    }

    /// Cleans up after the connection, once. Returns the task that ends its session, if the client has closed it.
    fn clean_up(&mut self, ending: Disconnect) -> Option<JoinHandle<()>> {
        if std::mem::replace(&mut self.cleaned_up, true) {
            return None;
        }
        self.following = None;
        self.rosters.unfollow_all(&self.node, self.at.number);
        // The session of a stream lives as long as the lease, unless the gateway closes the stream.
        self.session.take_if(|_| self.stream.is_some());
        if !self.stream.take().is_some_and(|stream| stream.hold_members_if_disconnected(self.user(), self.at.number)) {
            // The end of a socket's session is yet to be committed. Members that left before it would reveal that the user is not invisible.
            let follows_session = self.session.is_some() || matches!(ending, Disconnect::Lost { .. });
            self.node.rooms.leave_all_rooms(self.at.number, follows_session);
        }
        let user = self.user().clone();
        let closing = matches!(ending, Disconnect::Closed).then(|| self.node.registry.closing());
        self.node.registry.forget(self.at.number);
        let (touch, disconnect) = match (&self.session, ending) {
            // Report to the home when the session was last seen: what it knows may be older, and this node may be gone before the grace
            // period is over.
            (Some(held), Disconnect::Lost { last_contact, cause }) => (
                Some(HomeMessage::Touch { user: user.clone(), session: held.id.clone(), at: last_contact }),
                self.node.lost.record(LostConnection { user: user.clone(), at: self.at.clone(), last_contact }, cause),
            ),
            _ => (None, HomeMessage::Disconnect { user: user.clone(), at: self.at.clone(), cause: None }),
        };
        let messages = touch.into_iter().chain([disconnect]);
        let partition = self.node.homes.partition_of(&user);
        let (messages, watches) =
            (messages.map(|message| PartitionMessage { partition, message }), self.outbox.watches());
        if self.node.watches.teardown.lock().defer(&self.outbox, watches) {
            self.node.homes.queue(messages);
        } else {
            self.node.watches.remove_watches(&self.outbox);
            self.node.homes.send_with_unsubscribes(messages);
        }
        let HeldSession { id, attachment } = self.session.take().filter(|_| ending == Disconnect::Closed)?;
        let attachment = (!injected_bugs::is_active(InjectedBug::ReplacedGatewayEndsSessions)
            || id.gateway().is_none())
        .then_some(attachment);
        let last_contact = self.node.clock.unix_ms();
        let intent = Intent::EndSession { session: id, attachment, cause: EndCause::Closed, last_contact };
        let runtime = tokio::runtime::Handle::try_current().ok()?;
        let homes = self.node.homes.clone();
        Some(
            runtime.spawn(
                async move {
                    homes.request_until_served(partition, Write { user, intent, key: None }).await;
                    drop(closing);
                }
                .boxed(),
            ),
        )
    }

    async fn enter_room(
        &mut self,
        room: RoomId,
        entry: Option<RoomEntry>,
        join: JoinKind,
    ) -> Result<RoomList, ServiceError> {
        if !self.rooms().contains(&room) {
            self.node.admit_growth(self.is_restoring())?;
        }
        if let Some(stream) = &self.stream {
            stream.confirm().await?;
        }
        self.node.rooms.join_room(MemberKey(room, self.at.number), self.room_client(), entry, join).await
    }

    fn room_client(&self) -> Client {
        Client { user: self.user().clone(), session: self.session.clone(), outbox: self.outbox.clone() }
    }

    /// Watches the user's contacts, now and as they change, and returns them. The client is sent nothing before the snapshot.
    /// `is_admitted` says that the connection was accepted with these watches, so they do not count as growth.
    ///
    /// # Errors
    /// `LimitExceeded`, `Unavailable`.
    async fn follow_contacts(&mut self, is_admitted: bool) -> Result<Vec<UserId>, ServiceError> {
        let node = self.node.clone();
        let priority = self.priority();
        let count = self.contacts.as_deref().map_or(usize::MAX, |(contacts, _)| contacts.len());
        node.gate.sized_turn(priority, count).await?.run(self.subscribe_to_contacts(is_admitted)).await
    }

    async fn subscribe_to_contacts(&mut self, is_admitted: bool) -> Result<Vec<UserId>, ServiceError> {
        let known_revision = self.outbox.viewer_lists(|lists| lists.lists_revision());
        let (contacts, lists_revision) = match self.contacts.take() {
            Some(first) if Some(first.1) == known_revision => *first,
            _ => read_contacts(&self.node, &self.outbox).await?,
        };
        self.node.admit_growth(is_admitted || self.is_restoring())?;
        self.node.registry.check_watch_limit(&self.outbox, contacts.iter())?;
        self.outbox.begin_following(&contacts, lists_revision);
        self.node.watches.watch(&self.outbox, &contacts, WatchReason::Contact).await?;
        Ok(contacts)
    }

    /// Follows the contacts for a client that knows the given versions of them. (`&mut` alone lets the future move between threads.)
    async fn follow_known(&mut self, known: Vec<(UserId, u64)>) -> Result<WatchedContacts, ServiceError> {
        let followed_before = self.outbox.follows_contacts();
        let contacts = match self.follow_contacts(followed_before).await {
            Ok(contacts) => contacts,
            Err(error) => {
                if !followed_before {
                    self.outbox.stop_following();
                }
                return Err(error);
            }
        };
        self.outbox.watches_all_contacts();
        let mut known: HashMap<UserId, u64> = known.into_iter().collect();
        let count = contacts.len();
        let versions: Vec<Option<u64>> = contacts.iter().map(|user| known.remove(user)).collect();
        let requested: Vec<_> = contacts.into_iter().zip(versions).collect();
        let presences = self.snapshot(&requested);
        // Users that are still watched for another reason are not named.
        let mut unwatched: Vec<UserId> = known.into_keys().filter(|user| !self.outbox.is_watched(user)).collect();
        unwatched.sort_unstable();
        Ok(WatchedContacts { presences, unwatched, count })
    }
}

/// Watches the users that a client has named.
async fn watch_explicitly(
    node: &Node,
    outbox: &Arc<Outbox>,
    users: &[(UserId, Option<u64>)],
    restores: bool,
) -> Result<(), ServiceError> {
    let is_confirmed = outbox.viewer().service || node.sync.refresh_viewers(std::slice::from_ref(outbox)).await?;
    let users = Vec::from_iter(users.iter().map(|(user, _)| user.clone()));
    if !users.iter().all(|user| outbox.is_watched(user)) {
        node.admit_growth(restores)?;
    }
    // There must be no await between this check and the new watches, which are added before `watch` first waits.
    node.registry.check_watch_limit(outbox, users.iter())?;
    node.watches.watch(outbox, &users, WatchReason::Explicit).await?;
    if !is_confirmed {
        outbox.set_viewer_confirmed(false);
        // Only after the mark: the announcement removes it.
        node.registry.flag_unconfirmed(node.homes.partition_of(&outbox.viewer().user));
    }
    Ok(())
}

impl Connection for LiveConnection {
    fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Delivery> {
        loop {
            self.poll_following(cx);
            let Poll::Ready(item) = self.outbox.poll(cx, self.following.is_none()) else {
                let Some(dnd) = &mut self.dnd else { return Poll::Pending };
                ready!(dnd.poll_due(cx, &*self.node.clock));
                let Some(delivery) = dnd.delivery(None, self.node.clock.unix_ms()) else { continue };
                return Poll::Ready(delivery);
            };
            let delivery = match item {
                OutboxItem::Delivery(delivery) => {
                    if let Delivery::Presences(presences) = &delivery {
                        self.node.registry.latency.end(&self.outbox, presences, || self.node.clock.unix_ms());
                    }
                    Some(delivery)
                }
                OutboxItem::Follows(changes) => {
                    self.following = Some(Box::pin(follow_changes(self.node.clone(), self.outbox.clone(), changes)));
                    None
                }
                OutboxItem::ContactsMissed => {
                    self.following = Some(Box::pin(catch_up(self.node.clone(), self.outbox.clone())));
                    None
                }
                OutboxItem::List(PendingList::Room(room)) => {
                    let must_wait = self.group_guard.as_mut().is_some_and(|guard| guard.withholds(&room, &self.outbox));
                    if must_wait { None } else { room.delivery(self.at.number) }
                }
                OutboxItem::List(PendingList::Roster(group)) => {
                    self.rosters.delivery(&self.node, self.at.number, &group)
                }
                OutboxItem::Dnd(rules) => {
                    self.dnd.get_or_insert_default().delivery(Some(*rules), self.node.clock.unix_ms())
                }
                OutboxItem::Review => {
                    self.rosters.review(self.at.number);
                    self.group_guard.iter_mut().for_each(|guard| guard.review(&self.outbox));
                    None
                }
            };
            if let Some(delivery) = delivery {
                self.node.registry.delivered.count(&delivery);
                return Poll::Ready(delivery);
            }
        }
    }

    fn take_conflated(&mut self) -> u64 {
        self.outbox.take_conflated()
    }

    fn poll_pending(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_following(cx);
        if self.dnd.as_mut().is_some_and(|dnd| dnd.poll_due(cx, &*self.node.clock).is_ready()) {
            return Poll::Ready(());
        }
        self.outbox.poll_pending(cx, self.following.is_none())
    }

    fn watch(&mut self, users: Vec<(UserId, Option<u64>)>) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>> {
        Box::pin(async move {
            let max = self.node.limits.watches;
            if self.outbox.explicit_with(users.iter().map(|(user, _)| user)) > max {
                return Err(ServiceError::LimitExceeded { what: "watches", max: u64::from(max) });
            }
            let watching = watch_explicitly(&self.node, &self.outbox, &users, self.is_restoring());
            if users.len() > WATCH_WITHOUT_TURN_MAX {
                self.node.gate.turn(self.priority()).await?.run(watching).await?;
            } else {
                watching.await?;
            }
            Ok(self.snapshot(&users))
        })
    }

    fn contacts_snapshot(&mut self) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>> {
        Box::pin(async move {
            let _opening = self.opening.take();
            let users: Vec<_> = self.follow_contacts(true).await?.into_iter().map(|user| (user, None)).collect();
            Ok(self.snapshot(&users))
        })
    }

    fn watch_contacts(&mut self, known: Vec<(UserId, u64)>) -> ServiceFuture<'_, WatchedContacts> {
        Box::pin(async move { self.follow_known(known).await })
    }

    fn take_unconfirmed(&mut self) -> Vec<UserId> {
        std::mem::take(&mut self.unconfirmed).into()
    }

    fn track_contacts(&mut self) {
        self.outbox.track_contacts();
    }

    fn take_contact_changes(&mut self) -> Vec<(UserId, bool)> {
        self.outbox.take_contact_changes()
    }

    fn unwatch(&mut self, users: Vec<UserId>) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            self.outbox.unfollow(&users);
            self.node.watches.unwatch(&self.outbox, &users, WatchReason::Both);
            Ok(())
        })
    }

    fn update_session(&mut self, update: SessionUpdate) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            let Some(held) = &self.session else { return Err(ServiceError::UnknownSession) };
            let user = self.user().clone();
            if let Some(stream) = &self.stream {
                return stream.write(&user, StreamCommand::Update(update)).await.map(drop);
            }
            let Some(intent) = Intent::for_session_update(held.id.clone(), update) else { return Ok(()) };
            self.node.homes.request(&user, Write { user: user.clone(), intent, key: None }).await?;
            Ok(())
        })
    }

    fn reopen(&mut self, request: StreamRequest) -> ServiceFuture<'_, bool> {
        Box::pin(async move { self.reopen_stream(request).await })
    }

    fn join_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        Box::pin(async move { self.enter_room(room, entry, JoinKind::Plain).await })
    }

    fn rejoin_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        Box::pin(async move { self.enter_room(room, entry, JoinKind::Resume).await })
    }

    fn recreate_member(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList> {
        Box::pin(async move { self.enter_room(room, entry, JoinKind::Recreate).await })
    }

    fn observe_room(&mut self, room: RoomId, recreates: bool) -> ServiceFuture<'_, RoomList> {
        let join = if recreates { JoinKind::Recreate } else { JoinKind::Plain };
        Box::pin(async move { self.enter_room(room, None, join).await })
    }

    fn set_room_state(&self, room: &RoomId, state: Meta) -> BoxFuture<'static, Result<(), ServiceError>> {
        let (node, user, key) = (self.node.clone(), self.user().clone(), MemberKey(room.clone(), self.at.number));
        let confirming = self.stream.as_ref().map(StreamLink::confirm);
        Box::pin(async move {
            if let Some(confirming) = confirming {
                confirming.await?;
            }
            node.rooms.set_room_state(key, &user, state).await
        })
    }

    fn leave_room<'a>(&'a mut self, room: &'a RoomId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(stream) = &self.stream
                && stream.is_replaced().await
            {
                return;
            }
            self.node.rooms.leave_room(MemberKey(room.clone(), self.at.number), self.room_client()).await;
        })
    }

    fn rooms(&self) -> Vec<RoomId> {
        self.node.registry.rooms().rooms_of(self.at.number, |place| matches!(place, Place::Member | Place::Observer))
    }

    fn require_groups(&mut self, rooms: Vec<(RoomId, GroupId)>) {
        match &mut self.group_guard {
            Some(guard) => guard.require(rooms, &self.outbox),
            None if rooms.is_empty() => {}
            None => self.group_guard = Some(GroupGuard::start(&self.node, self.at.number, self.user(), rooms)),
        }
    }

    fn follow_group(&mut self, group: GroupId) -> ServiceFuture<'_, RosterList> {
        Box::pin(async move {
            self.node.admit_growth(self.is_restoring())?;
            self.rosters.follow(&self.node, (self.at.number, &self.outbox), group).await
        })
    }

    fn unfollow_group(&mut self, group: &GroupId) {
        self.rosters.unfollow(&self.node, self.at.number, group);
    }

    fn set_group_scope(&mut self, scope: GroupScope) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            change_group_scope(&self.node, &self.outbox, scope).await;
        })
    }

    fn groups(&mut self) -> ServiceFuture<'_, Arc<[GroupId]>> {
        Box::pin(async move { groups_of_user(&self.node, &self.outbox).await })
    }

    fn record_contact(&mut self, _: UnixMs) {
        let at = self.node.clock.unix_ms();
        self.last_contact = at;
        // The difference counts in both directions: after a clock that was ahead is corrected, the session must still be reported.
        let unreported = at.abs_diff(self.reported_at);
        if unreported < LEASE_TOUCH_INTERVAL_MS
            || (unreported < TOUCH_INTERVAL_MS && self.user().as_lease_holder().is_none())
        {
            return;
        }
        self.reported_at = at;
        if let Some(held) = &self.session {
            let (user, session) = (self.user().clone(), held.id.clone());
            self.node.registry.record_last_seen(self.at.number, at);
            let partition = self.node.homes.partition_of(&user);
            self.node.homes.queue([PartitionMessage { partition, message: HomeMessage::Touch { user, session, at } }]);
        }
    }

    fn record_drop(&self, kind: DropKind) {
        let node = &self.node;
        // Clients that leave a frozen, isolated or draining node can resume on the others.
        if self.session.is_some() && node.admission.admit_connection().is_ok() && !node.sync.was_frozen() {
            node.lost.mass_drops.lock().record_drop(self.user().clone(), kind, node.clock.monotonic_ms());
        }
    }

    fn close(mut self: Box<Self>, ending: Disconnect) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let ending = match ending {
                Disconnect::Lost { cause, .. } => Disconnect::Lost { last_contact: self.last_contact, cause },
                closed => closed,
            };
            if let Some(ends) = self.clean_up(ending) {
                let _ = ends.await; // the task is canceled only when the process ends
            }
        })
    }
}

impl Drop for LiveConnection {
    fn drop(&mut self) {
        let last_contact = self.node.clock.unix_ms();
        drop(self.clean_up(Disconnect::Lost { last_contact, cause: None }));
    }
}
