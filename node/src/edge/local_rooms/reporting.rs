//! Builds the reports of a room, and applies the responses of its home. A member changes only once the home has accepted that, but it
//! leaves before the home is told.

use super::{
    appearance::Appearance,
    events::{Call, Context, Effect, ExitCause, JoinKind, Place, Purpose, Request},
    member::{Connection, Member, Progress, Step, Transition},
    report::{Report, SentReport, Subject},
    room::LocalRoom,
};
use crate::{
    base::limits::RETRY_AFTER_MS,
    wire::{
        announcement::HeldSession,
        error::HomeError,
        room::{JoiningSession, MemberChange, Membership, ReportKind, RoomReply, RoomReport, RoomRequest},
    },
};
use rollcall_api::{rooms::RoomEntry, service::ServiceError};

pub(crate) const HOME_NOT_READY: ServiceError = ServiceError::Unavailable {
    why: "the room's new partition leader is still rebuilding the member list",
    after_ms: RETRY_AFTER_MS,
};

pub(super) fn unconfirmed() -> ServiceError {
    ServiceError::Conflict("the membership cannot be resumed: get a new token, and join without `resume`".into())
}

/// How a member appears once its request is accepted. An observer does not.
fn wanted(member: &Member) -> Result<Option<Appearance>, ServiceError> {
    let own = member.state.appearance();
    let (session, entry, joined_at) = match (member.request(), own, &member.session) {
        (Some(Request::Join { entry: Some(entry), at, .. }), own, Some(session)) => {
            (session, entry, own.map_or(*at, |own| own.joined_at))
        }
        (Some(Request::Join { .. }), ..) => return Ok(None),
        (Some(Request::SetState(state)), Some(own), _) => {
            let entry = RoomEntry { state: state.clone(), is_listed: own.entry.is_listed };
            // The user may have turned invisible while this node was absent. The update must not show the member again.
            let is_invisible = own.is_invisible || member.known.snapshot.is_invisible;
            let membership = own.membership.clone().filter(|_| !is_invisible);
            return Ok(Some(Appearance { entry, is_invisible, membership, ..own.clone() }));
        }
        (Some(Request::FollowUser), Some(own), _) => (&own.session, &own.entry, own.joined_at),
        _ => return Err(ServiceError::NotInRoom),
    };
    let (is_invisible, device) = member.visibility(session).ok_or(ServiceError::UnknownSession)?;
    let (session, entry, device) = (session.clone(), entry.clone(), device.clone());
    Ok(Some(Appearance { session, entry, device, is_invisible, joined_at, membership: None }))
}

impl LocalRoom {
    /// Sends a report, and returns whether it is in flight. It is not if its member has left or was withheld while it waited.
    pub(super) fn send(&mut self, report: Report, cx: &mut Context) -> bool {
        let (mut kind, mut client, mut change) = (ReportKind::Update, None, MemberChange::Nothing);
        let (mut order, mut counted, mut appearance) = (cx.next_order(), self.counted, None);
        match (&report.subject, report.number.and_then(|number| Some((number, self.members.get(&number)?)))) {
            (Subject::Member, Some((number, member))) => {
                (kind, client) = match member.request() {
                    Some(Request::Join { kind: JoinKind::Resume, .. }) => (ReportKind::Rejoin, member.session.clone()),
                    Some(Request::Join { .. }) => (ReportKind::Join, member.session.clone()),
                    _ if member.state.is_withheld() => {
                        let progress = self.read_user_again(number, cx);
                        self.proceed(number, progress, cx);
                        return false;
                    }
                    Some(Request::SetState(_)) => (kind, member.session.clone()),
                    _ => (kind, None),
                };
                appearance = match wanted(member) {
                    Ok(wanted) => wanted,
                    Err(error) => {
                        self.proceed(number, Progress::Done(Err(error)), cx);
                        return false;
                    }
                };
                (change, counted) = self.change(member, appearance.as_ref(), cx);
            }
            (Subject::Member | Subject::Count, _) => {}
            (Subject::Left { session, order: first, is_fenced }, _) => {
                (kind, order, change) = (ReportKind::Join, *first, MemberChange::Leaves(session.clone()));
                client = is_fenced.then(|| session.clone());
            }
            (Subject::NeverJoined { session, order: first }, _) => (order, client) = (*first, Some(session.clone())),
        }
        let (instance, room, known) = (cx.instance.clone(), self.id.clone(), self.mirror.version());
        let is_of_stream = client.as_ref().is_some_and(|session| session.id.gateway().is_some());
        let follows_user = matches!(report.subject, Subject::Member) && kind == ReportKind::Update && client.is_none();
        let has_deadline = !follows_user && !report.is_leave();
        let request = match (&report.subject, client) {
            (Subject::NeverJoined { .. }, Some(session)) => RoomRequest::Leave { instance, room, order, session },
            (_, client) => {
                self.is_subscribed = true;
                let report = RoomReport { instance, room, order, change, counted, known };
                RoomRequest::Report { report, kind, stream: client.filter(|_| is_of_stream) }
            }
        };
        let sent = SentReport { report, has_deadline, wanted: appearance, is_of_stream, order, counted, known };
        cx.call(Call::Home(Purpose::Report(Box::new(sent)), request));
        true
    }

    /// The change that makes the home know `member` as `wanted`, and the count of this node after it.
    fn change(&self, member: &Member, wanted: Option<&Appearance>, cx: &Context) -> (MemberChange, u32) {
        let session = wanted.map(|wanted| &wanted.session).or(member.session.as_ref());
        // The session may be here already, under the number of a connection that was lost.
        let held = session.and_then(|session| self.holder(session)).map(|(_, held)| held).or(member.state.appearance());
        // An earlier connection of a resumed session may be listed through another node, or have a join in flight.
        let may_be_listed = |session: &HeldSession| match held {
            Some(held) => !held.is_counted() || held.session.attachment < session.attachment,
            None => session.is_resumed(),
        };
        let change = match (wanted, session) {
            (Some(wanted), _) if wanted.is_invisible => {
                MemberChange::JoinsInvisibly(wanted.invisible(&member.user, &self.id, &cx.instance))
            }
            (Some(wanted), _) if wanted.entry.is_listed => MemberChange::Joins(JoiningSession {
                session: wanted.session.clone(),
                user: member.user.clone(),
                device: wanted.device.clone(),
                state: wanted.entry.state.clone(),
                not_before: self.past_memberships.get(&wanted.session.id).map_or(0, |since| since + 1),
            }),
            (_, Some(session)) if may_be_listed(session) => MemberChange::Leaves(session.clone()),
            _ => MemberChange::Nothing,
        };
        let count = |appearance: Option<&Appearance>| u32::from(appearance.is_some_and(Appearance::is_counted));
        (change, self.counted - count(held) + count(wanted))
    }

    /// Applies the final response to a report.
    pub(super) fn reported(&mut self, sent: SentReport, reply: Result<RoomReply, HomeError>, cx: &mut Context) {
        let SentReport { report, wanted, is_of_stream, order, counted, known, .. } = sent;
        let accepted = match reply {
            Ok(RoomReply::Reported { membership, delta, total }) => {
                self.reported_count = self.reported_count.max((order, counted));
                let changed = self.mirror.apply_response(delta, total, known);
                self.mark(changed, cx);
                Ok(membership)
            }
            Ok(RoomReply::Full { max }) => Err(ServiceError::LimitExceeded { what: "members in this room", max }),
            // The gateway must not take this for a final rejection: it repeats the request on its next connection.
            Ok(RoomReply::Outdated) if is_of_stream => {
                Err(ServiceError::Unavailable { why: "this gateway connection was replaced", after_ms: RETRY_AFTER_MS })
            }
            Ok(RoomReply::Outdated) => Err(ServiceError::UnknownSession),
            Ok(RoomReply::Unconfirmed) => Err(unconfirmed()),
            Ok(RoomReply::NotReady) => Err(HOME_NOT_READY),
            Ok(_) => Err(HomeError::OutcomeUnknown.into()),
            Err(error) => Err(error.into()),
        };
        let Some((number, member)) = report.number.and_then(|it| Some((it, self.members.get_mut(&it)?))) else {
            return;
        };
        let progress = match (report.subject, member.step, accepted) {
            (Subject::Member, _, Ok(membership)) => self.accept(number, wanted, membership, cx),
            // The home rejects a member if a newer connection of its session has joined or left the room.
            (Subject::Member, _, Err(ServiceError::UnknownSession))
                if member.request() == Some(&Request::FollowUser) && member.outbox().is_none() =>
            {
                member.operations.insert(1, Request::Exit(ExitCause::Superseded).into());
                Progress::Done(Err(ServiceError::UnknownSession))
            }
            (Subject::Member, _, Err(error)) => Progress::Done(Err(error)),
            (_, Step::Leaving { began, reports: 1 }, _) if began == report.began => Progress::Done(Ok(None)),
            (_, Step::Leaving { began, reports }, _) if began == report.began => {
                Progress::Waits(Step::Leaving { began, reports: reports - 1 })
            }
            _ => return, // its request has stopped waiting
        };
        self.proceed(number, progress, cx);
    }

    /// Changes a member as the home has accepted it.
    fn accept(
        &mut self,
        number: u64,
        wanted: Option<Appearance>,
        membership: Option<Membership>,
        cx: &mut Context,
    ) -> Progress {
        let Some(member) = self.members.get_mut(&number) else { return Progress::Idle };
        let was_invisible = member.state.appearance().is_some_and(|own| own.is_invisible);
        match (member.request(), wanted) {
            (Some(Request::SetState(_)), Some(wanted)) if wanted.is_invisible == was_invisible => {
                self.apply(number, Transition::Updated(wanted));
            }
            (Some(Request::SetState(_) | Request::FollowUser), Some(wanted)) => {
                member.cursor.sent = None; // the client's own member has a new id
                cx.effects.push(Effect::Mark(self.id.clone(), Vec::from_iter(member.mark())));
                self.apply(number, Transition::Updated(Appearance { membership, ..wanted }));
            }
            (_, wanted) => return self.accept_join(number, wanted.map(|it| Appearance { membership, ..it }), cx),
        }
        Progress::Done(Ok(None))
    }

    fn accept_join(&mut self, number: u64, wanted: Option<Appearance>, cx: &mut Context) -> Progress {
        let Some(member) = self.members.get(&number) else { return Progress::Idle };
        let (session, outbox) = (member.session.clone(), member.outbox());
        let is_lost = matches!(member.connection, Connection::Lost(_));
        // A stream may still be a member with a session that has ended.
        if member.state.appearance().is_some_and(|own| Some(&own.session) != session.as_ref()) {
            let ended = self.take_out(number, false, cx);
            let report = |subject| Report { room: self.id.clone(), number: None, subject, began: cx.now };
            cx.reports.extend(ended.map(report));
        }
        if let Some(session) = session {
            match self.holder(&session).filter(|(holder, _)| *holder != number) {
                Some((_, newer)) if newer.session.attachment > session.attachment => {
                    // The home does not know the session of a counted member, and so has accepted this one.
                    let subject = Subject::Left { session, order: cx.next_order(), is_fenced: false };
                    cx.reports.push(Report { room: self.id.clone(), number: None, subject, began: cx.now });
                    return Progress::Done(Err(ServiceError::UnknownSession));
                }
                // The report has replaced the member of the session's earlier connection.
                Some((earlier, _)) => self.drop_member(earlier, cx),
                None => {}
            }
            if session.is_resumed() {
                cx.call(Call::BroadcastMoved(self.id.clone(), session));
            }
        }
        if is_lost && wanted.is_none() {
            self.drop_member(number, cx);
        } else {
            let place = if wanted.is_some() { Place::Member } else { Place::Observer };
            self.apply(number, Transition::Joined(wanted));
            cx.effects.push(Effect::Index(self.key(number), place));
            cx.effects.extend(outbox.map(|outbox| Effect::CancelRemoved(self.id.clone(), outbox)));
        }
        Progress::Done(Ok(self.take_list(number)))
    }
}
