//! One room on this node: the list that its home keeps, the node's own members, and which of them have something to be sent.

use super::{
    mirror::{Changed, Mirror, Missed},
    tracked_users::Tracking,
};
use crate::{
    base::limits::{ROOM_THROTTLE_MS, ROOM_UNTHROTTLED_MAX},
    edge::outboxes::outbox::{Outbox, PendingList, RoomDeliveries},
    wire::{
        announcement::HeldSession,
        leader_term::LeaderTerm,
        room::{
            AnnouncedMember, AnnouncedRoom, InvisibleSession, JoiningSession, KnownRoom, MemberChange, Membership,
            RoomDelta, RoomMember, RoomReport, RoomUpdate, RoomVersion, member_id,
        },
        user_state::UserSnapshot,
    },
};
use parking_lot::Mutex;
use rollcall_api::{
    rooms::{RoomEntry, RoomList},
    service::Delivery,
};
use rollcall_presence::{Device, NodeInstance, PartitionId, RoomId, SessionId, UnixMs, UserId};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::OwnedMutexGuard;

/// Ended memberships that a room remembers.
const PAST_MEMBERSHIPS_MAX: usize = 256;

/// A connection of this node in a room, or the member that a lost connection has left behind.
#[derive(Debug, Clone)]
pub(crate) struct LocalMember {
    /// The session; `None` for a connection that only watches.
    pub(crate) session: Option<HeldSession>,
    pub(crate) user: UserId,
    /// The device that others are shown.
    pub(crate) device: Device,
    /// How it is in the room; `None` if it only watches.
    pub(crate) entry: Option<RoomEntry>,
    /// Whether the user is invisible, and so is in no list and no total.
    pub(crate) is_hidden: bool,
    /// The connection; `None` once it is lost.
    pub(crate) outbox: Option<Arc<Outbox>>,
    /// When the connection joined. It is the `since` of an invisible member, which has no membership.
    pub(crate) joined_at: UnixMs,
    pub(crate) loss: Option<Loss>,
    /// `None` for a connection without a session.
    pub(crate) _tracking: Option<Arc<Tracking>>,
    /// Held while the member changes, which waits for the room's home. Two concurrent changes would overwrite each other.
    pub(crate) changing: Arc<tokio::sync::Mutex<()>>,
    /// Whether this node may have missed its removal. Its session cannot rejoin then.
    pub(crate) is_unconfirmed: bool,
    /// Whether announcements leave it out, because it may have been removed.
    pub(crate) is_withheld: bool,
    /// The membership of a listed member.
    membership: Option<Membership>,
    /// The revision of the list up to which the client was sent everything.
    sent_revision: u64,
    /// Whether the connection knows that there is something to send.
    is_marked: bool,
    /// Whether the client is sent the whole list next.
    needs_list: bool,
}

impl LocalMember {
    pub(crate) fn new(outbox: Arc<Outbox>, session: Option<HeldSession>, device: Device) -> Self {
        Self {
            session,
            user: outbox.viewer().user.clone(),
            _tracking: None,
            device,
            entry: None,
            is_hidden: false,
            outbox: Some(outbox),
            joined_at: 0,
            loss: None,
            changing: Arc::default(),
            is_unconfirmed: false,
            is_withheld: false,
            membership: None,
            sent_revision: 0,
            is_marked: false,
            needs_list: false,
        }
    }

    /// The same member, as rooms show it for this user. `None` if its session has ended.
    pub(crate) fn shown_as(self, user: &UserSnapshot) -> Option<Self> {
        let session = user.sessions.iter().find(|live| self.session.as_ref().is_some_and(|held| held.id == live.id))?;
        Some(Self { is_hidden: user.is_invisible, device: session.device.clone(), ..self })
    }

    fn is_present(&self) -> bool {
        self.session.is_some() && !self.is_hidden
    }

    /// Whether others are shown it.
    fn is_shown(&self) -> bool {
        !self.is_hidden && self.is_listed()
    }

    /// Whether others are shown it, or would be if its user were visible.
    fn is_listed(&self) -> bool {
        self.session.is_some() && self.entry.as_ref().is_some_and(|entry| entry.is_listed)
    }

    /// Whether the home knows it by its session, and not just as part of a count.
    fn is_reported(&self) -> bool {
        self.is_hidden || self.is_listed()
    }

    /// What the home knows of it if its user is invisible.
    pub(super) fn invisible_session(&self, room: &RoomId, node: &NodeInstance) -> Option<InvisibleSession> {
        let session = self.session.as_ref().filter(|_| self.is_hidden)?;
        Some(InvisibleSession { session: session.clone(), listed: self.listed(room, node) })
    }

    /// `None` for a counted member or an observer.
    pub(crate) fn listed(&self, room: &RoomId, node: &NodeInstance) -> Option<RoomMember> {
        let (session, entry) = (self.session.as_ref()?, self.entry.as_ref().filter(|entry| entry.is_listed)?);
        // An invisible member's id depends on its session alone, so it is the same on every node.
        let invisible = || Membership { member: member_id(&session.id, room, 0), since: self.joined_at };
        let Membership { member, since } = if self.is_hidden { invisible() } else { self.membership.clone()? };
        let (user, device, state) = (self.user.clone(), self.device.clone(), entry.state.clone());
        Some(RoomMember { member, user, device, state, since, node: node.clone() })
    }

    /// Whether it is counted only.
    fn is_counted(&self) -> bool {
        self.is_present() && self.entry.as_ref().is_some_and(|entry| !entry.is_listed)
    }
}

/// The number of counted members that was last reported to the home.
#[derive(Debug, Clone, Copy, Default)]
struct ReportedCount {
    counted: u32,
    /// The place of that report among the reports of this node.
    order: u64,
}

#[derive(Debug)]
struct RoomState {
    mirror: Mirror,
    locals: HashMap<u64, LocalMember>,
    by_session: HashMap<SessionId, u64>,
    counted: u32,
    reported_count: ReportedCount,
    /// For each session, the start of its latest ended membership. A new membership must start later, or it would get the same id.
    past_memberships: HashMap<SessionId, UnixMs>,
    /// Whether the home must be queried for missed updates.
    is_behind: bool,
    /// Whether the list is too old to pass on to a new home. It would bring back members who have left.
    is_outdated: bool,
    marked_at: Option<Instant>,
    /// Whether an update is waiting because of throttling.
    is_due: bool,
    empty_since: Option<Instant>,
}

/// A room that clients of this node are in.
#[derive(Debug)]
pub(crate) struct LocalRoom {
    pub(crate) id: RoomId,
    pub(crate) partition: PartitionId,
    state: Mutex<RoomState>,
}

/// How a connection was in a room that it has left.
#[derive(Debug)]
pub(crate) enum Departure {
    /// It was not there.
    Absent,
    /// It only watched.
    Watcher,
    /// It was only counted.
    Counted,
    /// It was listed or invisible, so the home knows its session.
    Listed(HeldSession),
}

/// A member that the home knows by its session.
#[derive(Debug)]
pub(crate) struct ReportedMember {
    pub(crate) room: Arc<LocalRoom>,
    pub(crate) number: u64,
    pub(crate) user: UserId,
    pub(crate) session: HeldSession,
    /// Whether the last home has removed it, or was not told of it.
    pub(crate) is_removed: bool,
    /// Whether the cluster has run without this node, which may have missed a removal.
    pub(crate) is_outdated: bool,
}

/// What is to be done for a room.
#[derive(Debug, Default)]
pub(crate) struct RoomWork {
    /// The home must be queried for missed updates.
    pub(crate) is_behind: bool,
    /// The home does not know how many members are only counted.
    pub(crate) has_unsent_count: bool,
    /// No one has been here for a while.
    pub(crate) is_empty: bool,
    /// The numbers of lost connections whose grace period is over.
    pub(crate) expired: Vec<u64>,
    /// The users of withheld members.
    pub(crate) withheld: Vec<UserId>,
}

/// How a member has lost its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Loss {
    /// Its grace period began at this time of the monotonic clock.
    Since(u64),
    /// Its session has ended.
    Revoked,
    /// Its gateway was disconnected. It stays until the gateway has named its members again.
    Gateway,
}

impl LocalRoom {
    pub(super) fn new(id: RoomId, partition: PartitionId) -> Arc<Self> {
        let state = RoomState {
            mirror: Mirror::new(id.clone()),
            locals: HashMap::new(),
            by_session: HashMap::new(),
            counted: 0,
            reported_count: ReportedCount::default(),
            past_memberships: HashMap::new(),
            is_behind: false,
            is_outdated: false,
            marked_at: None,
            is_due: false,
            empty_since: Some(Instant::now()),
        };
        Arc::new(Self { id, partition, state: Mutex::new(state) })
    }

    /// The connection as it is here now.
    pub(crate) fn local(&self, number: u64) -> Option<LocalMember> {
        self.state.lock().locals.get(&number).cloned()
    }

    /// Waits until no other change of a member is in progress, and blocks others. `None` if the connection is not in the room.
    pub(crate) async fn lock_member(&self, number: u64) -> Option<OwnedMutexGuard<()>> {
        let changing = self.state.lock().locals.get(&number)?.changing.clone();
        Some(changing.lock_owned().await)
    }

    /// Maps the members on this node.
    pub(crate) fn map_members<T>(&self, map: impl FnMut(&LocalMember) -> Option<T>) -> Vec<T> {
        self.state.lock().locals.values().filter_map(map).collect()
    }

    /// The listed and the invisible members on this node.
    pub(crate) fn reported_members(self: &Arc<Self>) -> Vec<ReportedMember> {
        let state = self.state.lock();
        let reported = state.locals.iter().filter(|(_, local)| local.is_reported()).filter_map(|(number, local)| {
            let is_removed =
                local.is_withheld || local.membership.as_ref().is_some_and(|own| !state.mirror.contains(&own.member));
            let (user, session, is_outdated) = (local.user.clone(), local.session.clone()?, state.is_outdated);
            Some(ReportedMember { room: self.clone(), number: *number, user, session, is_removed, is_outdated })
        });
        reported.collect()
    }

    /// The number of a connection here that held `session` before it was resumed.
    pub(crate) fn predecessor(&self, session: &HeldSession) -> Option<u64> {
        let state = self.state.lock();
        let number = *state.by_session.get(&session.id)?;
        (state.locals.get(&number)?.session.as_ref()?.attachment < session.attachment).then_some(number)
    }

    /// Records that `node` holds the member of `session` now.
    pub(crate) fn relocate(&self, session: &SessionId, node: &NodeInstance) {
        self.state.lock().mirror.relocate(session, node);
    }

    /// The numbers of all connections of a user here, lost ones included.
    pub(crate) fn numbers_of(&self, user: &UserId) -> Vec<u64> {
        let state = self.state.lock();
        state.locals.iter().filter(|(_, local)| local.user == *user).map(|(number, _)| *number).collect()
    }

    /// The report that makes the home know connection `number` as `wanted`, or as gone.
    pub(crate) fn report(
        &self,
        instance: &NodeInstance,
        order: u64,
        number: u64,
        wanted: Option<&LocalMember>,
    ) -> RoomReport {
        let state = self.state.lock();
        let session =
            wanted.map_or_else(|| state.locals.get(&number).and_then(|l| l.session.clone()), |w| w.session.clone());
        // The session may be here already, under the number of a connection that was lost.
        let held = session.as_ref().and_then(|session| state.by_session.get(&session.id)).unwrap_or(&number);
        let held = state.locals.get(held);
        let invisible = wanted.and_then(|wanted| wanted.invisible_session(&self.id, instance));
        let change = match (&session, wanted, invisible) {
            (_, _, Some(invisible)) => MemberChange::JoinsInvisibly(invisible),
            (Some(session), Some(wanted), _) if wanted.is_shown() => MemberChange::Joins(JoiningSession {
                session: session.clone(),
                user: wanted.user.clone(),
                device: wanted.device.clone(),
                state: wanted.entry.as_ref().map_or_else(rollcall_presence::Meta::empty, |entry| entry.state.clone()),
                not_before: state.past_memberships.get(&session.id).map_or(0, |since| since + 1),
            }),
            // A resumed session may still be listed through the node that held it before.
            (Some(session), ..) if held.map_or(session.is_resumed(), LocalMember::is_reported) => {
                MemberChange::Leaves(session.clone())
            }
            _ => MemberChange::Nothing,
        };
        let counted = state.counted - u32::from(held.is_some_and(LocalMember::is_counted))
            + u32::from(wanted.is_some_and(LocalMember::is_counted));
        RoomReport {
            instance: instance.clone(),
            room: self.id.clone(),
            order,
            change,
            counted,
            known: state.mirror.version(),
        }
    }

    /// The report that a session has left.
    pub(crate) fn leaving(&self, instance: &NodeInstance, order: u64, session: HeldSession) -> RoomReport {
        let state = self.state.lock();
        RoomReport {
            instance: instance.clone(),
            room: self.id.clone(),
            order,
            change: MemberChange::Leaves(session),
            counted: state.counted,
            known: state.mirror.version(),
        }
    }

    /// Applies the home's response to a report about how many members are only counted.
    pub(crate) fn count_reported(&self, order: u64, counted: u32) {
        let mut state = self.state.lock();
        if order > state.reported_count.order {
            state.reported_count = ReportedCount { counted, order };
        }
    }

    /// Applies the updates that came with a response. `known` is the version that this node knew when it sent the request.
    pub(crate) fn apply_response(self: &Arc<Self>, delta: RoomDelta, total: u64, known: Option<RoomVersion>) {
        let mut state = self.state.lock();
        let changed = state.mirror.apply_response(delta, total, known);
        state.mark(self, changed);
    }

    /// Applies what this node had missed.
    pub(crate) fn catch_up(self: &Arc<Self>, delta: RoomDelta) {
        let mut state = self.state.lock();
        state.is_outdated = false;
        let changed = state.mirror.apply_delta(delta);
        state.mark(self, changed);
    }

    /// The connection is in the room from now on, or in another way than before. Returns the list for its client.
    pub(crate) fn upsert(&self, number: u64, wanted: LocalMember, membership: Option<Membership>) -> RoomList {
        let mut state = self.state.lock();
        state.upsert(number, wanted, membership);
        state.list(&self.id, number)
    }

    /// A connection that is in the room is shown in another way from now on. Its client is sent the list again. Returns `false`, and
    /// changes nothing, if it has left.
    pub(crate) fn update_existing(
        self: &Arc<Self>,
        number: u64,
        wanted: LocalMember,
        membership: Option<Membership>,
    ) -> bool {
        let mut state = self.state.lock();
        // The connection may have been lost while the request was in flight.
        let Some(LocalMember { outbox, loss, is_unconfirmed, .. }) = state.locals.get(&number).cloned() else {
            return false;
        };
        state.upsert(number, LocalMember { outbox, loss, is_unconfirmed, is_withheld: false, ..wanted }, membership);
        if let Some(local) = state.locals.get_mut(&number) {
            local.needs_list = true;
            local.mark(self);
        }
        true
    }

    /// The state of a member that the home has taken.
    pub(crate) fn set_entry(&self, number: u64, entry: RoomEntry) {
        if let Some(local) = self.state.lock().locals.get_mut(&number) {
            local.entry = Some(entry);
        }
    }

    /// The connection is not in the room anymore. Returns how it was there.
    pub(crate) fn remove(&self, number: u64) -> Departure {
        match self.state.lock().remove(number) {
            None => Departure::Absent,
            Some(local) if local.is_counted() => Departure::Counted,
            Some(local) if local.is_reported() => local.session.map_or(Departure::Watcher, Departure::Listed),
            Some(_) => Departure::Watcher,
        }
    }

    /// Takes out what a lost connection of this session has left here, but nothing of a newer one. Returns whether that was a counted
    /// member.
    pub(crate) fn remove_session(&self, session: &HeldSession) -> bool {
        let mut state = self.state.lock();
        let held = |number: &u64| Some(state.locals.get(number)?.session.as_ref()?.attachment);
        let number = state.by_session.get(&session.id).copied().filter(|it| held(it) <= Some(session.attachment));
        number.and_then(|number| state.remove(number)).is_some_and(|local| local.is_counted())
    }

    /// The connection is lost. A member stays for the grace period, so that its client can reconnect; others are gone at once.
    pub(crate) fn mark_lost(&self, number: u64, loss: Loss) {
        let mut state = self.state.lock();
        match state.locals.get_mut(&number) {
            Some(local) if local.entry.is_some() => {
                (local.outbox, local.is_marked) = (None, false);
                if !matches!(local.loss, Some(Loss::Revoked)) {
                    local.loss = Some(loss);
                }
            }
            _ => drop(state.remove(number)),
        }
    }

    /// Applies an update from the home.
    pub(super) fn update(self: &Arc<Self>, update: RoomUpdate) {
        let mut state = self.state.lock();
        let changed = state.mirror.apply_pushed(update);
        state.mark(self, changed);
    }

    /// The home must be queried for missed updates, because it is a new one or may have sent more than arrived.
    pub(crate) fn set_behind(&self) {
        self.state.lock().is_behind = true;
    }

    pub(super) fn set_outdated(&self) {
        let mut state = self.state.lock();
        (state.is_behind, state.is_outdated) = (true, true);
        state.locals.values_mut().for_each(|local| local.is_unconfirmed = true);
    }

    pub(crate) fn set_unconfirmed(&self, number: u64) {
        self.state.lock().locals.entry(number).and_modify(|local| local.is_unconfirmed = true);
    }

    pub(crate) fn set_withheld(&self, number: u64, is: bool) {
        self.state.lock().locals.entry(number).and_modify(|local| local.is_withheld = is);
    }

    /// Whether the home must be queried for missed updates.
    pub(super) fn is_behind(&self) -> bool {
        let state = self.state.lock();
        state.is_behind || state.mirror.has_gap()
    }

    /// Begins a catch-up with the home. Returns what this node knows.
    pub(crate) fn begin_catch_up(&self) -> KnownRoom {
        let mut state = self.state.lock();
        state.is_behind = false;
        KnownRoom { room: self.id.clone(), known: state.mirror.version() }
    }

    /// The announcement for a new home. It includes other nodes' members only if this list was of another home.
    pub(crate) fn announced(&self, instance: &NodeInstance, order: u64, leader_term: &LeaderTerm) -> AnnouncedRoom {
        let mut state = self.state.lock();
        state.reported_count = ReportedCount { counted: state.counted, order };
        state.mirror.set_announced_term(leader_term.term);
        let known = state.mirror.version();
        let is_new_home =
            known.is_some_and(|known| (known.term, known.leader_term) != (leader_term.term, leader_term.number));
        let own = state.locals.values().filter(|local| local.is_shown() && !local.is_withheld).filter_map(|local| {
            Some(AnnouncedMember { session: local.session.clone()?, shown: local.listed(&self.id, instance)? })
        });
        AnnouncedRoom {
            room: self.id.clone(),
            order,
            counted: state.counted,
            own: own.collect(),
            others: if is_new_home && !state.is_outdated { state.mirror.others(instance) } else { Vec::new() },
        }
    }

    /// Notifies connections of changes that had to wait, and returns the remaining work. Called once a second.
    pub(crate) fn check(self: &Arc<Self>, empty_for: Duration, is_over: impl Fn(u64) -> bool) -> RoomWork {
        let now = Instant::now();
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_due) {
            state.mark_all(self, now);
        }
        let expired = state.locals.iter().filter(|(_, local)| match local.loss {
            Some(Loss::Since(since)) => is_over(since),
            Some(Loss::Revoked) => true,
            Some(Loss::Gateway) | None => false,
        });
        RoomWork {
            is_behind: state.is_behind || state.mirror.has_gap(),
            has_unsent_count: state.counted != state.reported_count.counted,
            is_empty: state.empty_since.is_some_and(|since| now.duration_since(since) >= empty_for),
            expired: expired.map(|(number, _)| *number).collect(),
            withheld: state.locals.values().filter(|local| local.is_withheld).map(|local| local.user.clone()).collect(),
        }
    }
}

impl RoomDeliveries for LocalRoom {
    fn delivery(&self, number: u64) -> Option<Delivery> {
        let mut state = self.state.lock();
        let revision = state.mirror.revision();
        let local = state.locals.get_mut(&number)?;
        local.is_marked = false;
        let sent_revision = std::mem::replace(&mut local.sent_revision, revision);
        if !std::mem::take(&mut local.needs_list) {
            match state.mirror.missed_since(sent_revision) {
                Missed::Nothing => return None,
                Missed::Changes(changes) => return Some(Delivery::RoomChanges(changes)),
                Missed::Everything => {}
            }
        }
        Some(Delivery::RoomList(Box::new(state.list(&self.id, number))))
    }
}

impl LocalMember {
    /// Notifies the connection that there is something to send.
    fn mark(&mut self, room: &Arc<LocalRoom>) {
        if let Some(outbox) = self.outbox.as_ref().filter(|_| !self.is_marked) {
            self.is_marked = true;
            outbox.mark_list(PendingList::Room(room.clone()));
        }
    }
}

impl RoomState {
    fn upsert(&mut self, number: u64, wanted: LocalMember, membership: Option<Membership>) {
        let before = self.remove(number);
        let is_marked = before.as_ref().is_some_and(|before| before.is_marked);
        if let Some(moved) = wanted.session.as_ref().and_then(|session| self.by_session.get(&session.id)).copied() {
            self.remove(moved);
        }
        let sent_revision = self.mirror.revision();
        self.insert(number, LocalMember { membership, sent_revision, is_marked, needs_list: false, ..wanted });
    }

    fn insert(&mut self, number: u64, local: LocalMember) {
        self.counted += u32::from(local.is_counted());
        if let Some(session) = &local.session {
            self.by_session.insert(session.id.clone(), number);
        }
        self.empty_since = None;
        self.locals.insert(number, local);
    }

    fn remove(&mut self, number: u64) -> Option<LocalMember> {
        let local = self.locals.remove(&number)?;
        self.counted -= u32::from(local.is_counted());
        if let Some(session) = &local.session {
            if self.by_session.get(&session.id) == Some(&number) {
                self.by_session.remove(&session.id);
            }
            if let Some(membership) = &local.membership {
                // They matter for a millisecond. The map is cleared rather than pruned.
                if self.past_memberships.len() >= PAST_MEMBERSHIPS_MAX {
                    self.past_memberships.clear();
                }
                self.past_memberships.insert(session.id.clone(), membership.since);
            }
        }
        if self.locals.is_empty() {
            self.empty_since = Some(Instant::now());
        }
        Some(local)
    }

    fn list(&self, room: &RoomId, number: u64) -> RoomList {
        let own = self.locals.get(&number).filter(|local| local.is_shown());
        let me = own.and_then(|local| local.membership.as_ref()).map(|membership| membership.member.clone());
        RoomList { room: room.clone(), me, members: self.mirror.list(), total: self.mirror.total() }
    }

    /// Marks the connections that have something to be sent. Updates that are not urgent are throttled to one a second.
    fn mark(&mut self, room: &Arc<LocalRoom>, changed: Changed) {
        let now = Instant::now();
        let waits = match changed {
            Changed::Nothing => return,
            Changed::Total => true,
            Changed::Members => self.mirror.len() > ROOM_UNTHROTTLED_MAX,
        };
        let every = Duration::from_millis(ROOM_THROTTLE_MS);
        if waits && self.marked_at.is_some_and(|at| now.duration_since(at) < every) {
            self.is_due = true;
        } else {
            self.mark_all(room, now);
        }
    }

    fn mark_all(&mut self, room: &Arc<LocalRoom>, now: Instant) {
        self.marked_at = Some(now);
        self.locals.values_mut().for_each(|local| local.mark(room));
    }
}
