//! The soft state of a partition in one leader term: subscriptions, connections, sessions and their timers, rooms, and recent changes.
//!
//! It is pure: events go in, effects come out. A new home builds it from the store and from the announcements of the nodes, and drops it
//! when it loses the leadership.

mod connectivity;
pub(crate) mod events;
mod publish;
#[cfg(test)]
mod session_tests;
#[cfg(test)]
mod tests;

pub(crate) use events::{AppliedCommand, Context, IsGone, TermEffect, TermEvent, UserTimer};

use super::{
    change_feed::recent_changes::RecentChanges,
    nodes::HomeConfig,
    rooms::{Moment, PartitionRooms, RoomUpdates},
    sessions::{
        connections::{UserConnection, UserConnections},
        last_seen::ReportedLastSeen,
        table::Slot,
        timers::Sessions,
    },
    subscriptions::table::SubscriptionTable,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::ROOM_REJOIN_MS,
    },
    time::grace_clock::Holder,
    wire::{
        announcement::{ConnectionEntry, ConnectionFix, HeldSession},
        announcement_step::AnnouncementId,
        digest::BucketDigest,
        grace::LostConnection,
        leader_term::LeaderTerm,
        room::{RoomReply, RoomRequest},
        update::Update,
        user_state::UserState,
    },
};
use rollcall_presence::{
    Cause, ConnectionRef, EndCause, GatewayId, NodeInstance, PartitionId, Session, SessionKind, UserId, UserRecord,
    gateway::Lease,
};

/// What becomes of an announced connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Keep,
    /// Its node must close it.
    Close(ConnectionFix),
    /// Its session has ended. A tombstone in the store says whether it was revoked.
    Ended,
    /// Its user was deleted, and an update closes it.
    Deleted,
}

/// The soft state of a partition in one leader term.
#[derive(Debug)]
pub(crate) struct TermState {
    partition: PartitionId,
    leader_term: LeaderTerm,
    config: HomeConfig,
    /// The effects of the current event.
    effects: Vec<TermEffect>,
    pub(crate) subscriptions: SubscriptionTable,
    connections: UserConnections,
    /// The nodes whose announcement has ended since the last sweep.
    unswept: Vec<NodeInstance>,
    pub(crate) sessions: Sessions,
    pub(crate) rooms: PartitionRooms,
    pub(crate) changes: RecentChanges,
}

impl TermState {
    /// The state of a leader term that begins `now`, at `revision` of the partition.
    pub(crate) fn new(
        partition: PartitionId,
        leader_term: LeaderTerm,
        config: HomeConfig,
        revision: u64,
        now: Moment,
    ) -> Self {
        Self {
            config,
            rooms: PartitionRooms::begin(leader_term.clone(), now.monotonic_ms + config.grace_ms),
            partition,
            leader_term,
            effects: Vec::new(),
            subscriptions: SubscriptionTable::default(),
            connections: UserConnections::default(),
            unswept: Vec::new(),
            sessions: Sessions::new(config, now),
            changes: RecentChanges::new(revision),
        }
    }

    pub(crate) fn leader_term(&self) -> &LeaderTerm {
        &self.leader_term
    }

    /// The number of entries in the large tables.
    pub(crate) fn size(&self) -> usize {
        self.sessions.table().count() + self.subscriptions.count() + self.changes.indexed()
    }

    pub(crate) fn on(&mut self, event: TermEvent, cx: Context<'_>) -> Vec<TermEffect> {
        match event {
            TermEvent::Applied(commands) => self.applied(commands, cx),
            TermEvent::GroupUnsubscribed { instance, group } => self.subscriptions.remove_group(&instance, &group),
            TermEvent::Observing { user, at } => self.connections.upsert(&user, &at, |_| ()),
            TermEvent::Connected { user, at, held, record } => self.connected(&user, &at, &held, &record, cx),
            TermEvent::Disconnected { user, at, cause } => self.disconnected(&user, &at, cause, cx),
            TermEvent::Touched { user, session, at } => self.sessions.touch(&user, &session, at, cx.now),
            TermEvent::Reported(seen) => seen.iter().for_each(|seen| self.sessions.merge(seen, cx.now)),
            TermEvent::Found { user, session } => {
                self.track(&user, &session, cx);
                self.sessions.touch(&user, &session.id, cx.now.unix_ms, cx.now);
            }
            TermEvent::Tick { is_clock_trusted, may_end } => self.tick(is_clock_trusted, may_end, cx),
            TermEvent::QuorumChecked { has_quorum } => self.sessions.set_quorum(has_quorum, cx.now),
            TermEvent::TimerFired { user, timer, record } => self.timer_fired(user, timer, &record, cx),
            TermEvent::TimerFailed { user, timer } => self.sessions.retry(user, timer, cx.now),
            TermEvent::ActorFailed { user, record } => {
                for session in &record.sessions {
                    let (slot, is_changed) = self.sessions.upsert(&user, session, cx.now);
                    if is_changed || !self.sessions.has_timer(slot) {
                        self.start_timer(slot, 0, cx);
                    }
                }
                self.sessions.schedule_status(&user, &record);
            }
            TermEvent::Sweep => self.sweep(self.sessions.is_recovered(), cx),
            TermEvent::Recovered => self.sweep(true, cx),
            TermEvent::OrphanRead { orphan, user } => {
                let mut updates = RoomUpdates::new();
                self.rooms.update_orphan(&orphan, &user, cx.now, self.config.room_members, &mut updates);
                self.publish_rooms(updates, cx);
            }
        }
        std::mem::take(&mut self.effects)
    }

    fn tick(&mut self, is_clock_trusted: bool, may_end: usize, cx: Context<'_>) {
        if !self.rooms.gateways.is_empty() {
            self.check_gateways(cx);
        }
        if self.rooms.is_due(cx.now) {
            let mut updates = RoomUpdates::new();
            self.check_room_nodes(&mut updates, cx);
            self.rooms.send_totals(cx.now, &mut updates);
            self.publish_rooms(updates, cx);
        }
        self.changes.drop_idle_index(cx.now.monotonic_ms);
        for (user, timer) in self.sessions.tick(is_clock_trusted, may_end, cx.now) {
            self.effects.push(TermEffect::ReadRecord { user, timer });
        }
        self.effects.extend(self.sessions.due_reports(cx.now).into_iter().map(TermEffect::Replicate));
    }

    fn timer_fired(&mut self, user: UserId, timer: UserTimer, record: &UserRecord, cx: Context<'_>) {
        let intent = match &timer {
            UserTimer::ManualStatus => self.sessions.expire_status(&user, record, cx.now),
            UserTimer::Transition => self.sessions.transition(&user, record, cx.now),
            UserTimer::Session(id) => record.session(id).and_then(|session| {
                // The store may be ahead, and have a resume already.
                let (slot, has_moved) = self.sessions.upsert(&user, session, cx.now);
                if has_moved {
                    self.start_timer(slot, 0, cx);
                    return None;
                }
                let orphan =
                    self.orphan_cause(slot, cx).filter(|cause| !self.sessions.extend_grace(slot, session, *cause, cx));
                self.sessions.expire(&user, session, orphan)
            }),
        };
        if let Some(intent) = intent {
            self.effects.push(TermEffect::Propose { user, timer, intent: Box::new(intent) });
        }
    }

    /// Why a WebSocket session has no connection: its node is dead, has reported the end, or has announced its connections without it.
    fn orphan_cause(&self, slot: Slot, cx: Context<'_>) -> Option<EndCause> {
        let live = self.sessions.table().get(slot).filter(|live| !live.is_http())?;
        if let Some(gateway) = self.sessions.table().gateway_of(live) {
            return gateway.lease.is_none().then(|| gateway.ended.map_or(EndCause::Expired, |(cause, _)| cause));
        }
        let Some(at) = live.held_by() else { return Some(EndCause::Expired) };
        if !cx.nodes.is_live(&at.instance) {
            return Some(EndCause::NodeLost);
        }
        let is_omitted = self.subscriptions.has_announced(at) && !self.connections.has(&live.user, at);
        (is_omitted || self.sessions.is_disconnected(slot)).then_some(EndCause::Expired)
    }

    /// Forgets a connection, and starts the grace period of its session.
    fn disconnected(&mut self, user: &UserId, at: &ConnectionRef, cause: Option<Cause>, cx: Context<'_>) {
        for held in self.connections.take(user, |c| c.at == *at).into_iter().filter_map(|c| c.session) {
            let table = self.sessions.table();
            let is_held = |slot: &Slot| table.get(*slot).is_some_and(|live| live.held_by() == Some(at));
            if let Some(slot) = table.find(user, &held.id).filter(is_held) {
                self.sessions.disconnect(slot, cx.now.monotonic_ms);
                self.sessions.set_cause(slot, cause);
            }
        }
        self.release_private(user);
    }

    fn release_private(&mut self, user: &UserId) {
        if self.connections.of(user).is_empty() {
            self.subscriptions.release_private(user);
        }
    }

    /// The same for a connection that ended a grace period ago.
    pub(crate) fn lost(
        &mut self,
        LostConnection { user, at, last_contact }: &LostConnection,
        cause: Option<Cause>,
        record: &UserRecord,
        cx: Context<'_>,
    ) {
        let is_held =
            |held_by: &ConnectionRef| held_by == at || injected_bugs::is_active(InjectedBug::AttachmentNumberIgnored);
        if let Some(session) = record.sessions.iter().find(|session| session.held_by.as_ref().is_some_and(is_held)) {
            let (slot, _) = self.sessions.upsert(user, session, cx.now);
            self.sessions.touch(user, &session.id, *last_contact, cx.now);
            self.sessions.disconnect_late(slot, cx.now);
            self.sessions.set_cause(slot, cause);
        }
        self.disconnected(user, at, cause, cx);
    }

    /// Starts to track a live session, with a full timer, or updates it from its record.
    fn track(&mut self, user: &UserId, session: &Session, cx: Context<'_>) {
        if let (slot, true) = self.sessions.upsert(user, session, cx.now) {
            self.start_timer(slot, 0, cx);
        }
    }

    /// Sets the timer of a session that has been silent for `ago_ms`, or clears it if the session has a connection.
    fn start_timer(&mut self, slot: Slot, ago_ms: u64, cx: Context<'_>) {
        self.sessions.schedule(slot, self.orphan_cause(slot, cx), ago_ms, cx.now);
    }

    /// Takes over a user from the previous home, with what that home reported.
    pub(crate) fn recover(
        &mut self,
        user: &UserId,
        record: &UserRecord,
        reported: &mut ReportedLastSeen,
        cx: Context<'_>,
    ) {
        for session in &record.sessions {
            if let Some((slot, ago_ms)) = self.sessions.recover(user, session, reported, cx.now) {
                self.start_timer(slot, ago_ms, cx);
            }
        }
        self.sessions.schedule_status(user, record);
    }

    /// Starts the grace period of each session without a connection, and cancels it where a node is back. It looks only at the sessions of
    /// nodes that are dead, were dead at the last sweep, or have just announced. A session that is not recovered yet is checked when it is.
    fn sweep(&mut self, is_recovered: bool, cx: Context<'_>) {
        let (live, announced) = (cx.nodes.live(), std::mem::take(&mut self.unswept));
        let table = self.sessions.table();
        let is_settled = |node: &NodeInstance| cx.nodes.is_live(node) && self.sessions.was_live(node);
        let nodes = table.nodes().filter(|node| announced.contains(node) || !is_settled(node));
        let mut changed: Vec<Slot> = nodes.flat_map(|node| table.of_node(node)).collect();
        changed.retain(|slot| self.orphan_cause(*slot, cx).is_some() != self.sessions.has_timer(*slot));
        changed.into_iter().for_each(|slot| self.start_timer(slot, 0, cx));
        if is_recovered {
            self.sessions.set_checked(live);
        }
    }

    /// Remembers a connection. Closes the session's older connections as replaced, or all of them as revoked if the session has ended. The
    /// record decides which: when two connections race, the older one may be reported last.
    fn connected(
        &mut self,
        user: &UserId,
        at: &ConnectionRef,
        held: &HeldSession,
        record: &UserRecord,
        cx: Context<'_>,
    ) {
        // The connection shares the session's copies of both ids.
        let table = self.sessions.table();
        let known = table.find(user, &held.id).and_then(|slot| table.get(slot));
        let (shared_user, id) = known.map_or((user, &held.id), |live| (&live.user, &live.id));
        self.connections.upsert(shared_user, at, |c| c.session = Some(HeldSession { id: id.clone(), ..*held }));
        let live = record.session(&held.id);
        if live.is_some_and(|live| live.kind == SessionKind::Gateway) {
            self.sessions.set_named(user, &held.id, held.attachment);
            // The lease has closed the gateway's older connections, each with all its streams.
            let is_older = |other: &HeldSession| other.id == held.id && other.attachment < held.attachment;
            return drop(self.connections.take(user, |c| c.session.as_ref().is_some_and(is_older)));
        }
        let is_older = |c: &UserConnection| {
            let other = c.session.as_ref().filter(|other| other.id == held.id);
            other.is_some_and(|other| live.is_none_or(|live| other.attachment < live.attachment))
        };
        for UserConnection { at: ConnectionRef { instance, number }, .. } in self.connections.take(user, is_older) {
            let update = if live.is_some() { Update::Replaced { number } } else { Update::Revoked { number } };
            self.send(instance, vec![update], cx);
        }
        // If the session's connection was lost before, its grace period ends here.
        if let Some(live) = live {
            let (slot, _) = self.sessions.upsert(user, live, cx.now);
            self.start_timer(slot, 0, cx);
        }
    }

    /// Registers watches of a node. Returns `false`, and registers nothing, if the table has no place for the node.
    pub(crate) fn watch(&mut self, instance: &NodeInstance, subjects: Vec<UserId>, cx: Context<'_>) -> bool {
        self.subscriptions.evict_if_full(instance, |other| !cx.nodes.is_member(other));
        self.subscriptions.add(instance, subjects)
    }

    /// Removes watches of a node.
    pub(crate) fn unwatch(&mut self, instance: &NodeInstance, subjects: &[UserId]) {
        self.subscriptions.remove(instance, subjects);
    }

    /// The private state of a user who has `record` at `revision`. `instance` is sent its changes from now on.
    pub(crate) fn subscribe_private(
        &mut self,
        instance: &NodeInstance,
        user: &UserId,
        record: &UserRecord,
        revision: u64,
    ) -> UserState {
        let state = UserState::new(user, record, revision);
        self.subscriptions.add_private(instance, user, !state.snapshot.sessions.is_empty());
        self.release_private(user);
        state
    }

    /// Begins an announcement of a node. Returns it with the number of the last batch sent to the node, or `None` if the table has no
    /// place for the node.
    pub(crate) fn begin_announcement(
        &mut self,
        instance: &NodeInstance,
        cx: Context<'_>,
    ) -> Option<(AnnouncementId, u64)> {
        self.subscriptions.evict_if_full(instance, |other| !cx.nodes.is_member(other));
        let id =
            AnnouncementId { leader_term: self.leader_term.clone(), sequence: self.subscriptions.begin(instance)? };
        Some((id, self.subscriptions.sent(instance)))
    }

    /// Whether `id` is the latest announcement of a node.
    pub(crate) fn is_announcing(&self, instance: &NodeInstance, id: &AnnouncementId) -> bool {
        id.leader_term == self.leader_term && self.subscriptions.is_announcing(instance, id.sequence)
    }

    /// Remembers an announced connection, unless it must be closed. `record` is `None` for an unknown user. With `stale`, the home could
    /// not confirm its lease and may have missed the opening of the session, so it closes nothing.
    #[must_use]
    pub(crate) fn announce_connection(
        &mut self,
        instance: &NodeInstance,
        entry: &ConnectionEntry,
        record: Option<&UserRecord>,
        stale: bool,
        cx: Context<'_>,
    ) -> (Verdict, Vec<TermEffect>) {
        let at = ConnectionRef { instance: instance.clone(), number: entry.number };
        self.subscriptions.record_connection(instance, entry.number);
        self.connections.upsert(&entry.user, &at, |c| {
            if entry.session.is_some() {
                c.session.clone_from(&entry.session);
            }
        });
        let Some(held) = &entry.session else { return (Verdict::Keep, Vec::new()) };
        let verdict = match record.and_then(|record| record.session(&held.id)) {
            Some(live) if stale || live.kind == SessionKind::Gateway || live.attachment <= held.attachment => {
                if live.kind == SessionKind::WebSocket {
                    self.track(&entry.user, live, cx);
                    self.sessions.touch(&entry.user, &live.id, entry.last_contact, cx.now);
                } else {
                    self.sessions.set_named(&entry.user, &live.id, held.attachment);
                }
                Verdict::Keep
            }
            Some(_) => Verdict::Close(ConnectionFix::Replaced),
            None if stale => Verdict::Keep,
            None if record.is_some() => Verdict::Ended,
            None => {
                // If the node only learned that the session has ended, it might treat it as lost: the client would reconnect, and create
                // the user again.
                self.send(instance.clone(), vec![Update::Revoked { number: entry.number }], cx);
                Verdict::Deleted
            }
        };
        if matches!(verdict, Verdict::Close(_) | Verdict::Ended) {
            self.connections.remove(&entry.user, &at);
        }
        (verdict, std::mem::take(&mut self.effects))
    }

    /// Ends the announcement of a node, and forgets its watches and its connections below the number `below` that it did not name. Returns
    /// `false` if none was in flight. The next [`TermEvent::Sweep`] starts the grace period of their sessions.
    pub(crate) fn end_announcement(&mut self, instance: &NodeInstance, below: u64) -> bool {
        let Some(named) = self.subscriptions.end(instance, below) else { return false };
        self.connections.retain(instance, |c| c.at.number >= below || named.connections.contains(&c.at.number));
        self.subscriptions.release_all_private(|user| !self.connections.of(user).is_empty());
        if !self.unswept.contains(instance) {
            self.unswept.push(instance.clone());
        }
        true
    }

    /// The digest of a node's connections, and the number of the last batch sent to it.
    pub(crate) fn digest(&self, instance: &NodeInstance) -> (BucketDigest, u64) {
        (self.connections.digest(instance), self.subscriptions.sent(instance))
    }

    /// Serves a request about rooms. The effects must be executed before the reply is sent.
    #[must_use]
    pub(crate) fn serve_room(&mut self, request: RoomRequest, cx: Context<'_>) -> (RoomReply, Vec<TermEffect>) {
        let max = self.config.room_members;
        let (reply, effects) = self.with_rooms(cx, |rooms, is_gone, updates| {
            Some(rooms.serve(request, cx.now, max, is_gone, updates))
                .filter(|reply| !matches!(reply, RoomReply::NotReady))
        });
        (reply.unwrap_or(RoomReply::NotReady), effects)
    }

    /// Lets `serve` read or change the rooms, and publishes the changes. It returns `None` if they are not ready.
    #[must_use]
    pub(crate) fn with_rooms<T>(
        &mut self,
        cx: Context<'_>,
        serve: impl FnOnce(&mut PartitionRooms, IsGone<'_>, &mut RoomUpdates) -> Option<T>,
    ) -> (Option<T>, Vec<TermEffect>) {
        let reachable = std::cell::LazyCell::new(|| cx.nodes.reachable());
        let mut updates = RoomUpdates::new();
        let reply = serve(&mut self.rooms, &|instance| !reachable.contains(instance), &mut updates);
        if reply.is_none() {
            self.check_room_nodes(&mut updates, cx); // the last announcement may have just arrived
        }
        self.publish_rooms(updates, cx);
        (reply, std::mem::take(&mut self.effects))
    }

    /// Whether the rooms have the members of exactly the nodes in `live`.
    pub(crate) fn has_room_members_of(&self, live: &[NodeInstance], cx: Context<'_>) -> bool {
        !live.is_empty()
            && self.rooms.has_members_of(live)
            && cx.nodes.live().len() == live.len()
            && live.iter().all(|node| cx.nodes.is_live(node))
    }

    /// Whether the rooms may lack members whose gateways or sessions have resumed on another node.
    pub(crate) fn awaits_rejoins(&self, cx: Context<'_>) -> bool {
        !self.rooms.gateways.awaited().is_empty() || self.lacks_room_members(cx)
    }

    /// Whether a node has left members out of an announcement, who may yet return.
    pub(crate) fn lacks_room_members(&self, cx: Context<'_>) -> bool {
        let lasts = |since| cx.grace_elapsed(since, Holder::Current) < self.config.grace_ms + ROOM_REJOIN_MS;
        self.rooms.incomplete_since.is_some_and(lasts)
    }

    /// Tells the rooms the stored lease of a gateway.
    pub(crate) fn set_room_lease(&mut self, gateway: GatewayId, lease: Option<Lease>, cx: Context<'_>) {
        self.rooms.gateways.set_lease(gateway, lease);
        self.check_gateways(cx);
    }

    fn check_gateways(&mut self, cx: Context<'_>) {
        if !injected_bugs::is_active(InjectedBug::GatewaysNotAwaited) {
            self.rooms.gateways.observe(cx.nodes.live());
        }
    }

    fn check_room_nodes(&mut self, updates: &mut RoomUpdates, cx: Context<'_>) {
        let grace_ms = self.config.grace_ms + ROOM_REJOIN_MS;
        self.rooms.check_nodes(
            cx.now,
            grace_ms,
            || cx.nodes.reachable(),
            |node| cx.nodes.is_live(node),
            // A home without a quorum may have been deposed, and the members may have rejoined at its successor.
            &|since, holder| if self.sessions.has_quorum() { cx.grace_elapsed(since, holder) } else { 0 },
            updates,
        );
    }
}
