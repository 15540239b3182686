//! All rooms of one partition in one leader term of their home. It is pure.

mod announcements;
mod leaves;

use super::{
    gateways::RoomGateways,
    occupancy::{Completeness, OccupancyTracker},
    origin::ReportOrigin,
    recent_leaves::RecentLeaves,
    room::{HomeRoom, JoinRejection},
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{ROOM_NODE_SILENT_MS, ROOM_THROTTLE_MS, ROOMS_PER_MESSAGE_BYTES, TERM_REMINDER_MS},
    },
    time::grace_clock::{Elapsed, Holder},
    wire::{
        announcement::HeldSession,
        leader_term::LeaderTerm,
        room::{
            KnownRoom, MemberChange, Orphan, ReportKind, RoomDelta, RoomMember, RoomReply, RoomReport, RoomRequest,
            RoomSize, RoomUpdate, RoomVersion,
        },
        user_state::UserSnapshot,
    },
};
use rollcall_presence::{
    MemberId, NodeInstance, RoomId, UnixMs, UserId,
    limits::ROOM_COUNTED_MAX,
    occupancy::{NamedRooms, Occupant},
};
use std::collections::{BTreeSet, HashMap, HashSet};
use tokio::sync::watch;

/// How many rooms there are at a home, and how many sessions are in them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomCounts {
    pub rooms: u64,
    /// The sessions, those that are only counted included.
    pub members: u64,
}

/// The time of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) unix_ms: UnixMs,
    pub(crate) monotonic_ms: u64,
}

/// Updates to send, each with the nodes that it is for.
pub(crate) type RoomUpdates = Vec<(Vec<NodeInstance>, RoomUpdate)>;

/// A node that this home knows of, directly or through other nodes.
#[derive(Debug, Default)]
struct KnownNode {
    /// The number of its latest announcement.
    announcement: u64,
    /// The order of that announcement. It has replaced all earlier reports, so one that comes late must not take effect.
    announced_order: u64,
    /// The order of its latest report or announcement. An announcement that comes late must not undo that.
    order: u64,
    /// Whether it has announced everything.
    has_announced: bool,
    /// Whether the last page of an announcement has arrived. A single report is no proof that the home has all its members.
    is_complete: bool,
    /// Whether it is stopping. Its counted members are ignored from then on.
    is_stopping: bool,
    /// Whether the cluster has declared it dead.
    is_dead: bool,
    /// When the grace period of its members begins, because it is dead or does not announce them.
    lost_at: Option<u64>,
}

/// The rooms whose home is the partition's leader.
#[derive(Debug)]
pub(crate) struct PartitionRooms {
    leader_term: LeaderTerm,
    /// Counts the changes of all rooms in this leader term.
    change: u64,
    rooms: HashMap<RoomId, HomeRoom>,
    nodes: HashMap<NodeInstance, KnownNode>,
    /// Whether every node that this one reaches has announced its members.
    all_announced: bool,
    /// Until then: the members that were taken from the lists of other nodes. A second list must not undo what has become of them.
    relayed: HashSet<MemberId>,
    /// When it no longer waits for the others.
    waits_until: u64,
    /// When the nodes are next reminded to announce.
    remind_at: Option<u64>,
    recent_leaves: RecentLeaves,
    /// Rooms with a total that was not sent yet.
    unsent: BTreeSet<RoomId>,
    checked_at: u64,
    /// Whether a room may have a member that its node does not know of.
    has_abandoned: bool,
    /// The generation of the rooms that webhooks name, and their occupants. `None` without room webhooks.
    occupancy: Option<(u64, OccupancyTracker)>,
    pub(crate) gateways: RoomGateways,
    /// When a node last left members out of an announcement. Reads are stale for a grace period from then.
    pub(crate) incomplete_since: Option<u64>,
}

impl PartitionRooms {
    /// The rooms in a new leader term, which waits until `waits_until` for the announcements of all nodes.
    pub(crate) fn begin(leader_term: LeaderTerm, waits_until: u64) -> Self {
        let (rooms, nodes, unsent, occupancy) = Default::default();
        Self {
            leader_term,
            change: 0,
            rooms,
            nodes,
            all_announced: false,
            relayed: HashSet::new(),
            waits_until,
            remind_at: None,
            recent_leaves: RecentLeaves::default(),
            unsent,
            checked_at: 0,
            has_abandoned: false,
            occupancy,
            gateways: RoomGateways::default(),
            incomplete_since: None,
        }
    }

    /// How many rooms there are, and how many sessions are in them.
    pub(crate) fn counts(&self) -> RoomCounts {
        let totals = self.rooms.values().map(HomeRoom::total).filter(|total| *total > 0);
        totals
            .fold(RoomCounts::default(), |sum, total| RoomCounts { rooms: sum.rooms + 1, members: sum.members + total })
    }

    /// Whether all nodes have announced their members. Until then, nothing may be read or changed.
    pub(crate) fn is_ready(&self) -> bool {
        self.all_announced
    }

    /// How many are in a room, including members that are only counted.
    pub(crate) fn total(&self, id: &RoomId) -> u64 {
        self.rooms.get(id).map_or(0, HomeRoom::total)
    }

    pub(crate) fn first_users(&self, id: &RoomId) -> Vec<UserId> {
        self.rooms.get(id).map(HomeRoom::first_users).unwrap_or_default()
    }

    /// A page of a room's listed, visible members.
    pub(crate) fn page(&self, id: &RoomId, after: Option<&MemberId>, limit: usize) -> Vec<RoomMember> {
        self.rooms.get(id).map(|room| room.page(after, limit)).unwrap_or_default()
    }

    /// The total and a page that include the invisible members, which are marked.
    pub(crate) fn page_with_invisible(
        &self,
        id: &RoomId,
        after: Option<&MemberId>,
        limit: usize,
        is_gone: impl Fn(&NodeInstance) -> bool,
    ) -> (u64, Vec<(RoomMember, bool)>) {
        self.rooms.get(id).map(|room| room.page_with_invisible(after, limit, is_gone)).unwrap_or_default()
    }

    /// Removes the members of a user that no live node holds, and returns this home. `None` unless it [is ready](Self::is_ready).
    pub(crate) fn evict(
        &mut self,
        room: RoomId,
        user: UserId,
        is_gone: impl Fn(&NodeInstance) -> bool,
        now: Moment,
        updates: &mut RoomUpdates,
    ) -> Option<LeaderTerm> {
        self.all_announced.then(|| {
            self.remove(Occupant { room, user }, is_gone, now, updates);
            self.leader_term.clone()
        })
    }

    /// Whether the rooms have all members of these nodes.
    pub(crate) fn has_members_of(&self, nodes: &[NodeInstance]) -> bool {
        nodes.iter().all(|node| self.nodes.get(node).is_some_and(|node| node.is_complete && !node.is_stopping))
    }

    /// The listed members of all nodes that are not in `reachable`.
    pub(crate) fn orphans(&self, reachable: &[NodeInstance], is_due: impl Fn(&UserId) -> bool) -> Vec<Orphan> {
        if (!self.has_abandoned && self.nodes.keys().all(|node| reachable.contains(node)))
            || injected_bugs::is_active(InjectedBug::DeadStayInRooms)
        {
            return Vec::new();
        }
        self.rooms.values().flat_map(|room| room.orphans(reachable, &is_due)).collect()
    }

    /// Applies the current state of an orphan's user.
    pub(crate) fn update_orphan(
        &mut self,
        orphan: &Orphan,
        user: &UserSnapshot,
        now: Moment,
        max: u32,
        updates: &mut RoomUpdates,
    ) {
        if let Some(room) = self.rooms.get_mut(&orphan.room) {
            room.update_orphan(orphan, user, now.unix_ms, max);
            if self.nodes.get(&orphan.node).is_none_or(|node| node.is_dead) {
                self.has_abandoned |= room.keep_for_gateway(orphan, user, now.monotonic_ms);
            }
            self.publish_changes(&orphan.room, now, updates);
        }
    }

    /// Starts to compare the members of the `named` rooms with the `stored` occupants. The result signals when they may differ.
    pub(crate) fn track_occupancy(
        &mut self,
        generation: u64,
        named: NamedRooms,
        stored: BTreeSet<Occupant>,
        grace_ms: u64,
    ) -> watch::Receiver<()> {
        let mut tracker = OccupancyTracker::new(named, stored, grace_ms);
        for (id, room) in &mut self.rooms {
            room.set_named(tracker.is_named(id));
            room.take_touched().for_each(|occupant| tracker.note(occupant));
        }
        self.occupancy.insert((generation, tracker)).1.wakeups()
    }

    /// The next entries and exits to record, and whether that is all for now. `None` unless occupancy is tracked.
    pub(crate) fn take_occupancy_changes(
        &mut self,
        completeness: Completeness,
        now: Moment,
        elapsed: Elapsed<'_>,
    ) -> Option<(Vec<(Occupant, bool)>, bool)> {
        let (_, tracker) = self.occupancy.as_mut()?;
        tracker.set_awaited(self.gateways.awaited());
        let is_member = |of: &Occupant| self.rooms.get(&of.room).is_some_and(|room| room.has_user(&of.user));
        Some((tracker.take(completeness, now.monotonic_ms, elapsed, is_member), tracker.is_idle()))
    }

    /// The exits that wait for a gateway, and whose users are to be read now.
    pub(crate) fn take_held_exits(&mut self, now: Moment) -> Vec<Occupant> {
        self.occupancy.as_mut().map(|(_, tracker)| tracker.for_gateways.take_due(now.monotonic_ms)).unwrap_or_default()
    }

    /// Releases such an exit, unless an awaited gateway has a stream of the user.
    pub(crate) fn review_exit(&mut self, occupant: Occupant, user: &UserSnapshot) {
        if let Some((_, tracker)) = &mut self.occupancy
            && tracker.for_gateways.contains(&occupant)
            && !user
                .for_room(&occupant.room)
                .sessions
                .iter()
                .any(|session| self.gateways.may_hold(&occupant.room, &session.id))
        {
            tracker.release(occupant);
        }
    }

    /// Whether the store has had everyone who is in the named rooms of this generation, or in their grace period.
    pub(crate) fn has_recorded_everyone(&self, generation: u64) -> bool {
        self.occupancy.as_ref().is_some_and(|(of, tracker)| *of == generation && tracker.has_recorded_everyone())
    }

    /// The version of the latest change.
    fn version(&self) -> RoomVersion {
        RoomVersion { term: self.leader_term.term, leader_term: self.leader_term.number, change: self.change }
    }

    /// Builds the update of a changed room for its nodes, and drops the room if no one is there.
    fn publish_changes(&mut self, id: &RoomId, now: Moment, updates: &mut RoomUpdates) {
        let latest = self.version();
        let version = RoomVersion { change: latest.change + 1, ..latest };
        let Some(room) = self.rooms.get_mut(id) else { return };
        room.prune_unconfirmed();
        if let Some((_, tracker)) = &mut self.occupancy {
            room.take_touched().for_each(|occupant| tracker.note(occupant));
        }
        if let Some(update) = room.take_update(version, now.monotonic_ms) {
            self.change += 1;
            // No updates are sent until all nodes have announced. Each node then requests what it missed.
            if self.all_announced {
                updates.push((room.nodes().cloned().collect(), update));
            }
        }
        if room.is_empty() {
            self.rooms.remove(id);
            self.unsent.remove(id);
        } else if room.has_unsent_total() {
            self.unsent.insert(id.clone());
        } else {
            self.unsent.remove(id);
        }
    }

    fn publish_all(&mut self, now: Moment, updates: &mut RoomUpdates) {
        let all: Vec<RoomId> = self.rooms.keys().cloned().collect();
        all.iter().for_each(|id| self.publish_changes(id, now, updates));
    }

    fn room(&mut self, id: &RoomId) -> &mut HomeRoom {
        let version = self.version();
        self.rooms.entry(id.clone()).or_insert_with(|| {
            let mut room = HomeRoom::new(id.clone(), version);
            room.set_named(self.occupancy.as_ref().is_some_and(|(_, tracker)| tracker.is_named(id)));
            self.recent_leaves.replay(id, &mut room);
            room
        })
    }

    pub(crate) fn serve(
        &mut self,
        request: RoomRequest,
        now: Moment,
        max: u32,
        is_gone: impl Fn(&NodeInstance) -> bool,
        updates: &mut RoomUpdates,
    ) -> RoomReply {
        match request {
            RoomRequest::Announce { page, invisible, order, unconfirmed } => {
                // A node that was declared dead may not know that yet.
                let (is_gone, sessions) = (is_gone(&page.instance), BTreeSet::from_iter(unconfirmed));
                self.announced(page, invisible, order, |session| is_gone || sessions.contains(session), now, updates)
            }
            RoomRequest::Stopping(instance) => {
                self.rooms.values_mut().for_each(|room| room.exclude_counted(&instance, true));
                self.nodes.entry(instance).or_default().is_stopping = true;
                self.publish_all(now, updates);
                RoomReply::Done
            }
            RoomRequest::Incomplete => {
                self.incomplete_since = Some(now.monotonic_ms);
                RoomReply::Done
            }
            _ if !self.all_announced => RoomReply::NotReady,
            RoomRequest::Report { report, kind, stream } => {
                self.checked_report(report, kind, stream, now, max, updates)
            }
            RoomRequest::Leave { instance, room, order, session } => {
                self.leave(ReportOrigin { instance: &instance, order, announcement: 0 }, room, session, now, updates)
            }
            RoomRequest::Missing(members) => {
                let is_missing = |(id, session)| self.rooms.get(&id).is_none_or(|room| !room.has_session(&session));
                RoomReply::Missing(members.into_iter().map(is_missing).collect())
            }
            RoomRequest::CatchUp { instance, rooms } => self.missed(&instance, rooms),
            RoomRequest::Forget { instance, rooms } => self.forget(&instance, &rooms, now, updates),
        }
    }

    fn forget(&mut self, node: &NodeInstance, rooms: &[RoomId], now: Moment, updates: &mut RoomUpdates) -> RoomReply {
        for id in rooms {
            if let Some(room) = self.rooms.get_mut(id) {
                room.forget(node);
                self.publish_changes(id, now, updates);
            }
        }
        RoomReply::Done
    }

    /// Only a join confirms a member. A rejoin needs a confirmed one, and an update leaves any other unconfirmed.
    fn checked_report(
        &mut self,
        report: RoomReport,
        kind: ReportKind,
        stream: Option<HeldSession>,
        now: Moment,
        max: u32,
        updates: &mut RoomUpdates,
    ) -> RoomReply {
        let joining = report.change.joining();
        let is_confirmed = self.rooms.get(&report.room).zip(joining).is_some_and(|(room, it)| room.may_rejoin(&it.id));
        let unconfirmed = match kind {
            ReportKind::Rejoin if !is_confirmed => return RoomReply::Unconfirmed,
            ReportKind::Update if !is_confirmed => joining.map(|session| (report.room.clone(), session.clone())),
            _ => None,
        };
        let reply = match stream {
            Some(stream) => self.stream_report(report, &stream, now, max, updates),
            None => self.report(report, now, max, updates),
        };
        if let Some((id, session)) = unconfirmed {
            self.rooms.entry(id).and_modify(|room| room.set_unconfirmed(session));
        }
        reply
    }

    fn remove(
        &mut self,
        occupant: Occupant,
        is_gone: impl Fn(&NodeInstance) -> bool,
        now: Moment,
        updates: &mut RoomUpdates,
    ) {
        if let Some(room) = self.rooms.get_mut(&occupant.room) {
            room.drop_user(&occupant.user, is_gone);
            room.begin_removal(&occupant.user);
            self.publish_changes(&occupant.room, now, updates);
        }
        if let Some((_, tracker)) = &mut self.occupancy {
            tracker.release(occupant);
        }
    }

    /// Counts a reporting node as announced, and returns the number of its latest announcement. If it counts as dead, the grace period of
    /// its members restarts: it may be back before this home learns of that.
    fn record_contact(&mut self, instance: &NodeInstance) -> u64 {
        let node = self.nodes.entry(instance.clone()).or_default();
        (node.has_announced, node.lost_at) = (true, None);
        node.announcement
    }

    /// Applies the report of a stream, unless its gateway has a newer connection.
    fn stream_report(
        &mut self,
        report: RoomReport,
        stream: &HeldSession,
        now: Moment,
        max: u32,
        updates: &mut RoomUpdates,
    ) -> RoomReply {
        let leaves = matches!(report.change, MemberChange::Leaves(_));
        if !self.gateways.is_replaced(stream) {
            if leaves {
                self.gateways.note_left(&report.room, &stream.id);
            }
            return self.report(report, now, max, updates);
        }
        if leaves {
            let from = ReportOrigin { instance: &report.instance, order: report.order, announcement: 0 };
            self.leave_replaced(from, &report.room, stream, now, updates);
        }
        RoomReply::Outdated
    }

    fn report(&mut self, report: RoomReport, now: Moment, max: u32, updates: &mut RoomUpdates) -> RoomReply {
        let RoomReport { instance, room: id, order, change, counted, known } = report;
        let announcement = self.record_contact(&instance);
        let node = self.nodes.entry(instance.clone()).or_default();
        // A leave keeps its order when it is repeated, and may be about a member of another node.
        if order < node.announced_order && !matches!(change, MemberChange::Leaves(_)) {
            return RoomReply::Outdated;
        }
        node.order = node.order.max(order);
        let counted = if node.is_stopping { 0 } else { counted };
        let from = ReportOrigin { instance: &instance, order, announcement };
        let room = self.room(&id);
        let (before, on_node) = (room.counted(), room.counted_on(&instance));
        if u64::from(counted) > on_node && before - on_node + u64::from(counted) > ROOM_COUNTED_MAX {
            self.publish_changes(&id, now, updates);
            return RoomReply::Full { max: ROOM_COUNTED_MAX };
        }
        let membership = match change {
            MemberChange::Joins(entering) => match room.join(from, entering, now.unix_ms, max) {
                Ok(stay) => Some(stay),
                Err(rejected) => {
                    self.publish_changes(&id, now, updates);
                    return match rejected {
                        JoinRejection::Full => RoomReply::Full { max: u64::from(max) },
                        JoinRejection::Outdated => RoomReply::Outdated,
                    };
                }
            },
            MemberChange::Leaves(session) => {
                room.leave(from, &session);
                None
            }
            MemberChange::JoinsInvisibly(joining) => {
                room.join_invisibly(from, joining);
                None
            }
            MemberChange::Nothing => None,
        };
        room.count(from, counted);
        let known_total = room.total();
        self.publish_changes(&id, now, updates);
        // The room is there, since the node is one of its nodes now.
        let delta = self.rooms.get(&id).map_or_else(|| RoomDelta::Updates(Vec::new()), |room| room.delta(known));
        RoomReply::Reported { membership, delta, total: known_total }
    }

    /// What a node has missed of these rooms, as far as it fits into one message.
    fn missed(&mut self, instance: &NodeInstance, rooms: Vec<KnownRoom>) -> RoomReply {
        let announcement = self.record_contact(instance);
        let (mut delta, mut bytes) = (Vec::new(), 0);
        for KnownRoom { room: id, known } in rooms {
            let room = self.room(&id);
            if !room.nodes().any(|node| node == instance) {
                room.count(ReportOrigin { instance, order: 0, announcement }, 0);
            }
            let missed = room.delta(known);
            bytes += missed.size();
            if bytes > ROOMS_PER_MESSAGE_BYTES && !delta.is_empty() {
                break;
            }
            delta.push(missed);
        }
        RoomReply::Missed(delta)
    }

    pub(crate) fn largest(&self, after: Option<&RoomSize>, limit: usize) -> Vec<RoomSize> {
        let sizes = self.rooms.iter().map(|(id, room)| RoomSize { total: room.total(), room: id.clone() });
        let mut sizes: Vec<RoomSize> =
            sizes.filter(|size| size.total > 0 && after.is_none_or(|after| size < after)).collect();
        sizes.sort_unstable_by(|a, b| b.cmp(a));
        sizes.truncate(limit);
        sizes
    }

    /// Whether [`check_nodes`](Self::check_nodes) has something to do: soon while nodes are awaited, else once a second.
    pub(crate) fn is_due(&self, now: Moment) -> bool {
        !self.all_announced
            || (!self.rooms.is_empty() && now.monotonic_ms.saturating_sub(self.checked_at) >= ROOM_THROTTLE_MS)
    }

    /// Whether any member may be in a grace period that this home measures.
    pub(crate) fn has_timers(&self) -> bool {
        !self.rooms.is_empty() && (self.has_abandoned || self.nodes.values().any(|node| node.lost_at.is_some()))
    }

    /// Whether to notify the nodes of this leader term again. One that has no replica and no clients may not learn of it otherwise.
    pub(crate) fn take_reminder(&mut self, now: Moment) -> bool {
        let next = now.monotonic_ms + TERM_REMINDER_MS;
        let is_due = !self.all_announced && *self.remind_at.get_or_insert(next) <= now.monotonic_ms;
        if is_due {
            self.remind_at = Some(next);
        }
        is_due
    }

    /// Notes which nodes have announced and which are dead, and drops the members of those that have been dead for the grace period.
    pub(crate) fn check_nodes(
        &mut self,
        now: Moment,
        grace_ms: u64,
        reachable: impl Fn() -> Vec<NodeInstance>,
        is_live: impl Fn(&NodeInstance) -> bool,
        elapsed: Elapsed<'_>,
        updates: &mut RoomUpdates,
    ) {
        self.checked_at = now.monotonic_ms;
        if !self.all_announced {
            let has_announced = |node: &NodeInstance| self.nodes.get(node).is_some_and(|node| node.has_announced);
            let is_complete = reachable().iter().all(has_announced);
            self.all_announced = is_complete || now.monotonic_ms >= self.waits_until;
        }
        if self.all_announced {
            self.relayed = HashSet::new();
        }
        let mut has_changed = false;
        for (instance, node) in &mut self.nodes {
            let was_dead = std::mem::replace(&mut node.is_dead, !is_live(instance));
            if was_dead != node.is_dead {
                self.rooms
                    .values_mut()
                    .for_each(|room| room.exclude_counted(instance, node.is_dead || node.is_stopping));
                has_changed = true;
            }
            let after = |ms: u64| Some(now.monotonic_ms.saturating_add(ms));
            node.lost_at = match node.is_dead {
                // The grace of its sessions begins now, too.
                true if !was_dead => after(0),
                // It has made contact since, and may still never be declared alive again.
                true => node.lost_at.or(after(0)),
                false if node.has_announced || !self.all_announced => None,
                // It may be dead, and will soon be declared so. Else it has its members for itself.
                false => node.lost_at.or(after(ROOM_NODE_SILENT_MS)),
            };
        }
        let is_over = |since: u64, node: &NodeInstance| {
            elapsed(since, Holder::Node(node)) >= grace_ms && !injected_bugs::is_active(InjectedBug::DeadStayInRooms)
        };
        if std::mem::take(&mut self.has_abandoned) {
            self.rooms
                .values_mut()
                .for_each(|room| self.has_abandoned |= room.expire_abandoned(&self.gateways, is_over));
            has_changed = true;
        }
        let dead: Vec<NodeInstance> = self
            .nodes
            .extract_if(|instance, node| node.lost_at.is_some_and(|since| is_over(since, instance)))
            .map(|(node, _)| node)
            .collect();
        if has_changed || !dead.is_empty() {
            for node in &dead {
                for room in self.rooms.values_mut() {
                    self.has_abandoned |= room.keep_resuming(node, &self.gateways, now.monotonic_ms);
                    room.drop_node(node);
                }
            }
            self.publish_all(now, updates);
        }
    }

    /// Sends the totals that have waited long enough.
    pub(crate) fn send_totals(&mut self, now: Moment, updates: &mut RoomUpdates) {
        let unsent: Vec<RoomId> = self.unsent.iter().cloned().collect();
        unsent.iter().for_each(|id| self.publish_changes(id, now, updates));
    }
}
