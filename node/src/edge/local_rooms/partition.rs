//! The rooms of one partition that clients of this node are in. It is a pure state machine: events go in, and effects come out.
//!
//! This node owns the memberships of its connections. It reports each change to the rooms' home, and announces all of them to a new home.
//! Reports are concurrent, but never overlap with an announcement, so that an announcement is complete.

use super::{
    announcement::Announcer,
    events::{Call, Context, Effect, Event, ExitCause, MemberKey, Purpose, Request, Reviewer},
    member::Member,
    report::{Report, SentReport},
    requests::reject,
    room::LocalRoom,
};
use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS, RETRY_AFTER_MS, ROOM_EMPTY_MS},
    wire::{
        error::HomeError,
        room::{KnownRoom, RoomReply, RoomRequest},
    },
};
use rollcall_api::service::Delivery;
use rollcall_presence::{NodeInstance, RoomId, UserId};
use std::collections::{BTreeSet, HashMap};

#[derive(Debug)]
pub(crate) struct PartitionMembers {
    pub(super) rooms: HashMap<RoomId, LocalRoom>,
    cx: Context,
    reports_in_flight: usize,
    /// Reports that wait for the announcement, or for the `Forget` of their room.
    held: Vec<Report>,
    announcer: Announcer,
    /// Rooms that the home sends updates of, although no one here is in them.
    unused: BTreeSet<RoomId>,
    /// The rooms of the `Forget` in flight. It must not overtake a report that subscribes this node again.
    forgetting: BTreeSet<RoomId>,
    is_catching_up: bool,
}

impl PartitionMembers {
    pub(crate) fn new(instance: NodeInstance) -> Self {
        Self {
            rooms: HashMap::new(),
            cx: Context::new(instance),
            reports_in_flight: 0,
            held: Vec::new(),
            announcer: Announcer::default(),
            unused: BTreeSet::new(),
            forgetting: BTreeSet::new(),
            is_catching_up: false,
        }
    }

    /// Handles an event at the time `now` of the monotonic clock.
    pub(crate) fn on(&mut self, event: Event<'_>, now: u64) -> Vec<Effect> {
        self.cx.now = now;
        self.dispatch(event);
        while !self.cx.reports.is_empty() {
            std::mem::take(&mut self.cx.reports).into_iter().for_each(|report| self.send(report));
        }
        if self.reports_in_flight == 0 {
            self.announcer.drained(&mut self.cx);
        }
        std::mem::take(&mut self.cx.effects)
    }

    fn dispatch(&mut self, event: Event<'_>) {
        match event {
            Event::Request(MemberKey(id, number), Some(client), operation) => self.in_room_or_new(id, |room, cx| {
                room.members.entry(number).or_insert_with(|| Member::new(client));
                room.request(number, operation, cx);
            }),
            Event::Request(MemberKey(id, number), None, operation) => match self.rooms.contains_key(&id) {
                true => self.in_room(&id, |room, cx| room.request(number, operation, cx)),
                false => reject(operation, &mut self.cx),
            },
            Event::ConnectionLost(MemberKey(id, number), loss) => {
                self.in_room(&id, |room, cx| room.lose_connection(number, loss, cx));
            }
            Event::SessionRenewed(MemberKey(id, number), session) => {
                self.in_room(&id, |room, cx| room.inform(number, |member| member.session = Some(session), cx));
            }
            Event::UserChanged(MemberKey(id, number), user) => {
                self.in_room(&id, |room, cx| room.inform(number, |member| member.learn(user), cx));
            }
            Event::SessionMoved(id, session, node) => self.in_room(&id, |room, cx| {
                room.mirror.relocate(&session.id, &node);
                if let Some((number, _)) =
                    room.holder(&session).filter(|it| it.1.session.attachment < session.attachment)
                {
                    room.request(number, Request::Exit(ExitCause::Superseded).into(), cx);
                }
            }),
            Event::Update(update) => match self.rooms.get_mut(&update.room).filter(|room| room.is_subscribed) {
                Some(room) => {
                    let changed = room.mirror.apply_pushed(update);
                    room.mark(changed, &mut self.cx);
                }
                None => drop(self.unused.insert(update.room)),
            },
            Event::MayMissRemovals => self.rooms.values_mut().for_each(LocalRoom::doubt_all),
            Event::DeclaredDead => self.rooms.values_mut().filter(|room| room.is_subscribed).for_each(|room| {
                (room.is_behind, room.is_outdated) = (true, true);
                room.doubt_all();
            }),
            Event::Announce(leader_term, responder) => self.announcer.announce(leader_term, responder, &mut self.cx),
            Event::Tick(is_over) => self.tick(is_over),
            Event::SessionChecked(MemberKey(id, number), is_superseded) => {
                self.in_room(&id, |room, cx| room.session_checked(number, is_superseded, cx));
            }
            Event::UserRead(MemberKey(id, number), read) => {
                self.in_room(&id, |room, cx| room.user_read(number, read, cx))
            }
            Event::Response(Purpose::Report(sent), reply) => self.reported(*sent, reply),
            Event::Response(Purpose::CatchUp(rooms), reply) => self.caught_up(rooms, reply),
            Event::Response(Purpose::Forget, _) => {
                // If the request was lost, the next update of such a room repeats it.
                self.forgetting.clear();
                self.release_held();
            }
            Event::Response(Purpose::Announcement(number), reply) => {
                self.announcer.responded(number, reply, &mut self.rooms, &mut self.cx);
                self.release_held();
            }
            Event::Response(Purpose::Notice, _) => {}
            Event::Resend(report) => self.cx.reports.push(report),
            Event::Reviewed(reviewer, review) => {
                self.announcer.reviewed(reviewer, &review, &mut self.rooms, &mut self.cx)
            }
        }
    }

    fn in_room(&mut self, id: &RoomId, change: impl FnOnce(&mut LocalRoom, &mut Context)) {
        let Some(room) = self.rooms.get_mut(id) else { return };
        change(room, &mut self.cx);
        if room.members.is_empty() && !room.is_subscribed {
            self.rooms.remove(id);
        }
    }

    fn in_room_or_new(&mut self, id: RoomId, change: impl FnOnce(&mut LocalRoom, &mut Context)) {
        if !self.rooms.contains_key(&id) {
            self.rooms.insert(id.clone(), LocalRoom::new(id.clone()));
        }
        self.in_room(&id, change);
    }

    fn release_held(&mut self) {
        if !self.announcer.is_busy() {
            self.cx.reports.append(&mut self.held);
        }
    }

    fn send(&mut self, report: Report) {
        if self.announcer.is_busy() || self.forgetting.contains(&report.room) {
            return self.held.push(report);
        }
        let mut is_in_flight = false;
        self.in_room_or_new(report.room.clone(), |room, cx| is_in_flight = room.send(report, cx));
        self.reports_in_flight += usize::from(is_in_flight);
    }

    /// A leave is repeated until the home acknowledges it. Other reports only wait for a new home to learn the members.
    fn reported(&mut self, sent: SentReport, reply: Result<RoomReply, HomeError>) {
        self.reports_in_flight -= 1;
        let is_leave = sent.report.is_leave();
        match &reply {
            Ok(RoomReply::NotReady) if !sent.has_deadline || self.cx.now < sent.report.began + HOME_WAIT_MS => {
                return self.cx.call(Call::ResendAfter(HOME_POLL_MS, sent.report));
            }
            Err(_) if is_leave => return self.cx.call(Call::ResendAfter(RETRY_AFTER_MS, sent.report)),
            Err(HomeError::Busy) => {}
            // The report, or an earlier copy of it, may yet take effect. The announcement undoes that.
            Err(_) | Ok(RoomReply::NotReady) => self.cx.call(Call::AnnounceSoon),
            _ => {}
        }
        self.in_room(&sent.report.room.clone(), |room, cx| room.reported(sent, reply, cx));
    }

    fn tick(&mut self, is_over: &dyn Fn(u64) -> bool) {
        self.announcer.incomplete_since.take_if(|since| is_over(*since));
        let mut withheld = BTreeSet::new();
        self.rooms.values_mut().for_each(|room| room.tick(is_over, &mut withheld, &mut self.cx));
        if !withheld.is_empty() {
            // If their homes respond, the next announcement can release the members.
            self.cx.call(Call::Review(Reviewer::Tick, withheld, Vec::new()));
        }
        self.forget_unused();
        self.catch_up();
    }

    /// Drops the rooms that have been empty for a while, and unsubscribes from them.
    fn forget_unused(&mut self) {
        if !self.forgetting.is_empty() {
            return;
        }
        let is_unused = |room: &LocalRoom| room.members.is_empty() && self.cx.now >= room.emptied_at + ROOM_EMPTY_MS;
        self.forgetting = self.rooms.extract_if(|_, room| is_unused(room)).map(|(id, _)| id).collect();
        self.forgetting.extend(std::mem::take(&mut self.unused).into_iter().filter(|id| !self.rooms.contains_key(id)));
        if !self.forgetting.is_empty() {
            let (instance, rooms) = (self.cx.instance.clone(), self.forgetting.iter().cloned().collect());
            self.cx.call(Call::Home(Purpose::Forget, RoomRequest::Forget { instance, rooms }));
        }
    }

    /// Requests the updates that this node has missed.
    fn catch_up(&mut self) {
        if self.is_catching_up {
            return;
        }
        let mut rooms = Vec::new();
        for room in self.rooms.values_mut() {
            if std::mem::take(&mut room.is_behind) || room.mirror.has_gap() {
                rooms.push(KnownRoom { room: room.id.clone(), known: room.mirror.version() });
            }
        }
        if !rooms.is_empty() {
            self.is_catching_up = true;
            let purpose = Purpose::CatchUp(rooms.iter().map(|known| known.room.clone()).collect());
            self.cx.call(Call::Home(purpose, RoomRequest::CatchUp { instance: self.cx.instance.clone(), rooms }));
        }
    }

    fn caught_up(&mut self, rooms: Vec<RoomId>, reply: Result<RoomReply, HomeError>) {
        self.is_catching_up = false;
        let deltas = if let Ok(RoomReply::Missed(deltas)) = reply { deltas } else { Vec::new() };
        let is_partial = (1..rooms.len()).contains(&deltas.len());
        let mut deltas = deltas.into_iter();
        for id in rooms {
            let delta = deltas.next();
            let Some(room) = self.rooms.get_mut(&id).filter(|room| room.is_subscribed) else { continue };
            match delta {
                Some(delta) => {
                    room.is_outdated = false;
                    let changed = room.mirror.apply_delta(delta);
                    room.mark(changed, &mut self.cx);
                }
                None => room.is_behind = true,
            }
        }
        // The rest did not fit into one message. After an error, the next tick retries.
        if is_partial {
            self.catch_up();
        }
    }

    /// Whether the home knows of any room on this node.
    pub(crate) fn has_rooms(&self) -> bool {
        self.rooms.values().any(|room| room.is_subscribed)
    }

    /// The connections that a removal of `user` concerns.
    pub(crate) fn connections_of(&self, id: &RoomId, user: &UserId) -> Vec<u64> {
        self.rooms.get(id).map(|room| room.connections_of(user)).unwrap_or_default()
    }

    /// Takes what a connection has to be sent of a room.
    pub(crate) fn take_delivery(&mut self, id: &RoomId, number: u64) -> Option<Delivery> {
        self.rooms.get_mut(id)?.take_delivery(number)
    }
}
