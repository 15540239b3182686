//! Runs the requests of one member, one after the other. Each takes those of these steps that apply:
//!
//! 1. Check with the user's home that no newer connection has the session, if this node may have missed that.
//! 2. Read the user, who may be invisible or removed from the room. A plain join clears a removal, and any other request fails.
//! 3. Report to the room's home: see `reporting`.

use super::{
    events::{Call, Context, Effect, ExitCause, JoinKind, KnownUser, Operation, Place, Request, Suspicion},
    member::{Member, Progress, Step, Transition},
    report::{Report, Subject},
    reporting::unconfirmed,
    room::LocalRoom,
};
use crate::wire::error::HomeError;
use rollcall_api::service::ServiceError;
use std::collections::VecDeque;

const NOT_IN_ROOM: Progress = Progress::Done(Err(ServiceError::NotInRoom));

/// Responds to a request for a connection that is not in its room.
pub(super) fn reject(Operation { request, responder, .. }: Operation, cx: &mut Context) {
    let outcome = if matches!(request, Request::SetState(_)) { Err(ServiceError::NotInRoom) } else { Ok(None) };
    cx.effects.extend(responder.map(|responder| Effect::Respond(responder, outcome)));
}

impl LocalRoom {
    pub(super) fn request(&mut self, number: u64, mut operation: Operation, cx: &mut Context) {
        let Some(member) = self.members.get(&number) else { return reject(operation, cx) };
        if operation.responder.is_none() && member.operations.iter().any(|it| it.request == operation.request) {
            return;
        }
        // The node may be paused while the update waits for its turn.
        if matches!(operation.request, Request::SetState(_)) && !member.operations.is_empty() {
            operation.suspicion = Suspicion::Absence;
        }
        if matches!(operation.request, Request::Join { .. }) {
            let tracked = member.session.as_ref().map(|_| member.user.clone());
            cx.effects.push(Effect::Index(self.key(number), Place::Joining(tracked)));
        }
        self.inform(number, |member| member.operations.push_back(operation), cx);
    }

    /// Gives a member a request or news, which it acts on as soon as it has no request in progress.
    pub(super) fn inform(&mut self, number: u64, change: impl FnOnce(&mut Member), cx: &mut Context) {
        let Some(member) = self.members.get_mut(&number) else { return };
        change(member);
        if matches!(member.step, Step::Idle | Step::Backoff) {
            self.proceed(number, Progress::Idle, cx);
        }
    }

    /// Completes requests and begins the next, until one has to wait. What the user requires goes first, so that it need not wait for a
    /// gap between state updates.
    pub(super) fn proceed(&mut self, number: u64, mut progress: Progress, cx: &mut Context) {
        while let Some(member) = self.members.get_mut(&number) {
            member.step = Step::Idle;
            match progress {
                Progress::Waits(step) => return member.step = step,
                Progress::Done(outcome) => {
                    let Some(Operation { request, responder, .. }) = member.operations.pop_front() else { return };
                    if request == Request::FollowUser && outcome.is_err() {
                        member.step = Step::Backoff;
                    }
                    cx.effects.extend(responder.map(|responder| Effect::Respond(responder, outcome)));
                }
                Progress::Idle => {}
            }
            let backs_off = |it: &Request| *it == Request::FollowUser && member.step == Step::Backoff;
            if let Some(required) = member.required_by_user(&self.id).filter(|it| !backs_off(it)) {
                member.operations.push_front(required.into());
            }
            if member.operations.is_empty() {
                member.operations = VecDeque::new(); // most members are idle, and keep no buffer
                return self.clean_up(number, cx);
            }
            progress = self.check_session(number, cx).unwrap_or(NOT_IN_ROOM);
        }
    }

    /// Step 1. This and the other steps return `None` if the request needs a member, and the connection is none.
    fn check_session(&mut self, number: u64, cx: &mut Context) -> Option<Progress> {
        let member = self.members.get(&number)?;
        let operation = member.operations.front()?;
        // The room's home checks the sessions of gateways.
        let doubted =
            member.session.as_ref().filter(|it| operation.suspicion != Suspicion::Nothing && it.id.gateway().is_none());
        let Some(session) = doubted else { return self.read_user(number, cx) };
        cx.call(Call::CheckSession(self.key(number), member.user.clone(), session.clone()));
        Some(Progress::Waits(Step::CheckingSession))
    }

    pub(super) fn session_checked(&mut self, number: u64, is_superseded: bool, cx: &mut Context) {
        let progress = match is_superseded {
            true => Some(Progress::Done(Err(ServiceError::UnknownSession))),
            false => self.read_user(number, cx),
        };
        self.proceed(number, progress.unwrap_or(NOT_IN_ROOM), cx);
    }

    /// Step 2.
    fn read_user(&mut self, number: u64, cx: &mut Context) -> Option<Progress> {
        let member = self.members.get(&number)?;
        let operation = member.operations.front()?;
        let must_read = match &operation.request {
            Request::Join { entry, kind: JoinKind::Resume, .. } if !entry.as_ref().is_some_and(|it| it.is_listed) => {
                return Some(Progress::Done(Err(unconfirmed())));
            }
            Request::Join { .. } => member.session.is_some(),
            // An update would list a removed member again.
            Request::SetState(_) | Request::FollowUser => {
                member.state.appearance()?;
                member.state.is_withheld() || operation.suspicion == Suspicion::Absence
            }
            Request::Leave => return self.leave(number, cx),
            &Request::Exit(cause) => return self.exit(number, cause, cx),
            Request::Wait => return Some(Progress::Done(Ok(None))),
        };
        if !must_read {
            return Some(self.report(number, cx));
        }
        cx.call(Call::ReadUser(self.key(number), member.user.clone()));
        Some(Progress::Waits(Step::ReadingUser))
    }

    pub(super) fn user_read(&mut self, number: u64, read: Result<KnownUser, HomeError>, cx: &mut Context) {
        let progress = match read {
            Ok(user) => self.check_removal(number, user, cx),
            Err(error) => Some(Progress::Done(Err(error.into()))),
        };
        self.proceed(number, progress.unwrap_or(NOT_IN_ROOM), cx);
    }

    fn check_removal(&mut self, number: u64, user: KnownUser, cx: &mut Context) -> Option<Progress> {
        let key = self.key(number);
        let member = self.members.get_mut(&number)?;
        member.learn(user);
        let user = &member.known.snapshot;
        let Request::Join { kind, .. } = member.request()? else {
            user.may_stay(&member.state.appearance()?.session.id, &self.id).then_some(())?;
            if member.state.is_withheld() {
                self.apply(number, Transition::Release);
                cx.call(Call::AnnounceSoon); // in case the report fails
            }
            return Some(self.report(number, cx));
        };
        let session = &member.session.as_ref()?.id;
        // If a new removal has followed the one that this join has cleared, `required_by_user` applies it after the join.
        Some(match (user.removal(session, &self.id).filter(|_| member.step != Step::ClearingRemoval), kind) {
            (None, _) => self.report(number, cx),
            (Some(removal), JoinKind::Plain) => {
                cx.call(Call::ClearRemoval(key, member.user.clone(), session.clone(), removal));
                Progress::Waits(Step::ClearingRemoval)
            }
            (Some(_), JoinKind::Resume | JoinKind::Recreate) => Progress::Done(Err(ServiceError::Conflict(
                "the session was removed from this room: only a join without `resume` undoes that".into(),
            ))),
        })
    }

    /// Step 3.
    fn report(&self, number: u64, cx: &mut Context) -> Progress {
        cx.reports.push(Report {
            room: self.id.clone(),
            number: Some(number),
            subject: Subject::Member,
            began: cx.now,
        });
        Progress::Waits(Step::Reporting)
    }

    /// Repeats step 2, because an announcement has withheld the member while its report waited.
    pub(super) fn read_user_again(&mut self, number: u64, cx: &mut Context) -> Progress {
        self.read_user(number, cx).unwrap_or(NOT_IN_ROOM)
    }

    fn leave(&mut self, number: u64, cx: &mut Context) -> Option<Progress> {
        let member = self.members.get(&number)?;
        cx.effects.extend(member.outbox().map(|outbox| Effect::CancelRemoved(self.id.clone(), outbox)));
        let Some(session) = member.session.clone().filter(|_| member.state.is_absent()) else {
            let subjects = Vec::from_iter(self.take_out(number, true, cx));
            return Some(self.report_exit(number, subjects, cx));
        };
        // An earlier connection of the session may be in the room, perhaps on another node. The client may not be allowed to read the
        // room, so its list must not be fetched.
        let earlier = self.holder(&session).filter(|(_, held)| held.session.attachment <= session.attachment);
        let earlier = earlier.map(|(earlier, _)| earlier).and_then(|earlier| self.take_out(earlier, true, cx));
        let mut subjects = Vec::from_iter(earlier.filter(|subject| matches!(subject, Subject::Count)));
        if session.is_resumed() {
            cx.call(Call::BroadcastMoved(self.id.clone(), session.clone()));
        }
        let order = cx.next_order();
        subjects.push(Subject::NeverJoined { session, order });
        Some(self.report_exit(number, subjects, cx))
    }

    fn exit(&mut self, number: u64, cause: ExitCause, cx: &mut Context) -> Option<Progress> {
        let member = self.members.get(&number)?;
        if cause == ExitCause::Removed && !member.state.is_absent() {
            cx.effects.extend(member.outbox().map(|outbox| Effect::NotifyRemoved(self.id.clone(), outbox)));
        }
        // Many members can expire at once, so the next tick reports their count.
        let subject = self.take_out(number, matches!(cause, ExitCause::Closed | ExitCause::Expired), cx);
        let subject = subject.filter(|it| !(cause == ExitCause::Expired && matches!(it, Subject::Count)));
        Some(self.report_exit(number, Vec::from_iter(subject), cx))
    }

    /// Takes a connection out of the room, and returns what the home has to learn.
    pub(super) fn take_out(&mut self, number: u64, is_fenced: bool, cx: &mut Context) -> Option<Subject> {
        let subject = self.members.get(&number)?.state.appearance().map(|member| match member.is_counted() {
            true => Subject::Count,
            false => Subject::Left { session: member.session.clone(), order: cx.next_order(), is_fenced },
        });
        self.drop_member(number, cx);
        subject
    }

    fn report_exit(&self, number: u64, subjects: Vec<Subject>, cx: &mut Context) -> Progress {
        let (began, reports) = (cx.now, subjects.len());
        let report = |subject| Report { room: self.id.clone(), number: Some(number), subject, began };
        cx.reports.extend(subjects.into_iter().map(report));
        if reports == 0 { Progress::Done(Ok(None)) } else { Progress::Waits(Step::Leaving { began, reports }) }
    }
}
