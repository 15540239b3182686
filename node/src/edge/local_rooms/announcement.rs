//! Announces this node's members to the home of their rooms, even if there are none: a new home waits for that.
//!
//! An announcement must not bring back a member that was removed, or whose session has ended or moved, while this node was absent. So it
//! first asks the rooms' home which members it lacks, and the users' homes what has become of those.

use super::{
    events::{Call, Context, Effect, MemberKey, Purpose, Responder, Review, Reviewer},
    member::{Appearance, MemberState, Transition},
    partition::PartitionMembers,
    room::LocalRoom,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{ENTRIES_PER_PAGE, INVISIBLE_MEMBERS_PER_PAGE, ROOMS_PER_MESSAGE_BYTES},
    },
    wire::{
        announcement::HeldSession,
        leader_term::LeaderTerm,
        request::HomeError,
        room::{AnnouncedMember, AnnouncedRoom, InvisibleSession, RoomAnnouncement, RoomReply, RoomRequest},
    },
};
use rollcall_presence::{RoomId, UserId};
use std::collections::{BTreeSet, VecDeque};

/// Why a member may have to be left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// The rooms' home lacks it. A new home does not know that yet, so the list of the previous one counts.
    Missing,
    /// The cluster has run without this node, and the home is new.
    Outdated,
}

/// A member that the home knows by its session.
#[derive(Debug)]
struct Candidate {
    key: MemberKey,
    user: UserId,
    session: HeldSession,
    doubt: Option<Reason>,
}

/// What an announcement waits for.
#[derive(Debug)]
enum Step {
    /// The responses to the reports in flight.
    Draining,
    Preparing,
    /// Whether the home lacks the next page of candidates. It has responded for this many.
    FindingMissing(Vec<Candidate>, usize),
    /// The users' homes.
    Reviewing(Vec<Candidate>),
    /// The acknowledgment of a message, which these follow.
    Sending(VecDeque<RoomRequest>),
}

#[derive(Debug)]
pub(super) struct Announcement {
    number: u64,
    leader_term: LeaderTerm,
    responder: Responder,
    step: Step,
}

impl PartitionMembers {
    /// Holds back reports from now on. An announcement in progress is given up.
    pub(super) fn announce(&mut self, leader_term: LeaderTerm, responder: Responder) {
        let number = self.cx.next_order();
        self.announcement = Some(Announcement { number, leader_term, responder, step: Step::Draining });
    }

    pub(super) fn begin_announcement_if_drained(&mut self) {
        if let Some(Announcement { number, step: step @ Step::Draining, .. }) = &mut self.announcement
            && self.reports_in_flight == 0
        {
            *step = Step::Preparing;
            self.cx.call(Call::Prepare(*number));
        }
    }

    pub(super) fn continue_announcement(&mut self, number: u64, reply: Result<RoomReply, HomeError>) {
        let Some(announcement) = self.announcement.take_if(|it| it.number == number) else { return };
        let Announcement { leader_term, responder, step, .. } = announcement;
        let next = match (step, reply) {
            (Step::Preparing, Ok(RoomReply::Done)) => {
                let candidates = self.rooms.values().flat_map(candidates).collect();
                Ok(Some(self.find_missing(number, candidates, 0)))
            }
            (Step::FindingMissing(mut candidates, checked), Ok(RoomReply::Missing(flags))) => {
                for (candidate, is_missing) in candidates[checked..].iter_mut().zip(flags) {
                    candidate.doubt = is_missing.then_some(Reason::Missing);
                    if !is_missing {
                        self.apply(&candidate.key, Transition::Release);
                    }
                }
                Ok(Some(self.find_missing(number, candidates, checked + ENTRIES_PER_PAGE)))
            }
            (Step::FindingMissing(candidates, _), Ok(_)) => Ok(Some(self.review(number, candidates))),
            (Step::Sending(messages), Ok(RoomReply::Done)) => Ok(send_next(number, messages, &mut self.cx)),
            _ => Err(HomeError::OutcomeUnknown.into()),
        };
        match next {
            Ok(Some(step)) => self.announcement = Some(Announcement { number, leader_term, responder, step }),
            end => {
                self.cx.effects.push(Effect::Respond(responder, end.map(|_| None)));
                self.cx.reports.append(&mut self.held);
            }
        }
    }

    fn apply(&mut self, MemberKey(id, number): &MemberKey, transition: Transition) {
        self.in_room(id, |room, _| room.apply(*number, transition));
    }

    fn find_missing(&mut self, number: u64, candidates: Vec<Candidate>, checked: usize) -> Step {
        let page = candidates.iter().skip(checked).take(ENTRIES_PER_PAGE);
        let page = Vec::from_iter(page.map(|it| (it.key.0.clone(), it.session.id.clone())));
        if page.is_empty() {
            return self.review(number, candidates);
        }
        self.cx.call(Call::Home(Purpose::Announcement(number), RoomRequest::Missing(page)));
        Step::FindingMissing(candidates, checked)
    }

    fn review(&mut self, number: u64, mut candidates: Vec<Candidate>) -> Step {
        candidates.retain(|candidate| candidate.doubt.is_some());
        // A newer connection counts only against a missing member. Otherwise it may be about to join, and takes the member over.
        let missing = Vec::from_iter(candidates.iter().filter(|it| it.doubt == Some(Reason::Missing)));
        missing.iter().for_each(|candidate| self.apply(&candidate.key, Transition::Doubt));
        let sessions = missing.iter().map(|it| (it.user.clone(), it.session.clone())).collect();
        let users = candidates.iter().map(|it| it.user.clone()).collect();
        self.cx.call(Call::Review(Reviewer::Announcement(number), users, sessions));
        Step::Reviewing(candidates)
    }

    /// Reads the users of withheld members, so that the next announcement can release them.
    pub(super) fn review_withheld(&mut self, users: BTreeSet<UserId>) {
        if !users.is_empty() {
            self.cx.call(Call::Review(Reviewer::Tick, users, Vec::new()));
        }
    }

    pub(super) fn reviewed(&mut self, reviewer: Reviewer, review: &Review) {
        match reviewer {
            Reviewer::Tick if review.users.is_empty() => {
                self.incomplete_since = Some(self.cx.now);
                self.cx.call(Call::Home(Purpose::Notice, RoomRequest::Incomplete));
            }
            Reviewer::Tick => self.cx.call(Call::AnnounceSoon),
            Reviewer::Announcement(number) => {
                let Some(mut announcement) = self.announcement.take_if(|it| it.number == number) else { return };
                if let Step::Reviewing(candidates) = &announcement.step {
                    let superseded =
                        review.superseded.iter().map(|it| (&it.id, it.attachment)).collect::<BTreeSet<_>>();
                    for it in candidates {
                        self.decide(it, review, superseded.contains(&(&it.session.id, it.session.attachment)));
                    }
                }
                let messages = self.messages(&announcement.leader_term);
                announcement.step = send_next(number, messages, &mut self.cx).unwrap_or(announcement.step);
                self.announcement = Some(announcement);
            }
        }
    }

    /// Drops, withholds or releases a doubted member. One that was removed stays withheld until its user's snapshot removes it.
    fn decide(&mut self, Candidate { key, user, session, doubt }: &Candidate, review: &Review, is_superseded: bool) {
        let is_missing = *doubt == Some(Reason::Missing);
        let user = review.users.get(user).map(|user| &user.snapshot);
        let has_ended = user.is_some_and(|user| user.sessions.iter().all(|live| live.id != session.id));
        let is_dropped = has_ended || (is_missing && is_superseded);
        // Without a response, a member that is not known to be missing is released, because a new home would drop it.
        let may_stay = user.map_or(!is_missing, |user| user.may_stay(&session.id, &key.0));
        if is_dropped {
            self.in_room(&key.0, |room, cx| room.drop_member(key.1, cx));
        } else {
            self.apply(key, if may_stay { Transition::Release } else { Transition::Withhold });
        }
        if is_dropped || user.is_none() {
            self.incomplete_since = Some(self.cx.now);
        }
    }

    /// The announcement, in at least one page of limited size. Missed updates are fetched afterwards.
    fn messages(&mut self, leader_term: &LeaderTerm) -> VecDeque<RoomRequest> {
        let (mut pages, mut bytes) = (vec![(Vec::new(), Vec::new())], 0);
        let (mut invisible, mut unconfirmed) = (Vec::new(), BTreeSet::new());
        for room in self.rooms.values_mut().filter(|room| room.is_subscribed) {
            let announced = room.announced(leader_term, &mut invisible, &mut self.cx);
            let doubted = room.members.values().filter(|member| !matches!(member.state, MemberState::Confirmed(_)));
            unconfirmed.extend(doubted.filter_map(|member| Some(member.state.appearance()?.session.id.clone())));
            if bytes > 0 && bytes + announced.size() > ROOMS_PER_MESSAGE_BYTES {
                pages.push(Default::default());
                bytes = 0;
            }
            bytes += announced.size();
            if let Some((rooms, _)) =
                pages.last_mut().filter(|_| !injected_bugs::is_active(InjectedBug::RoomsNotAnnounced))
            {
                rooms.push(announced);
            }
        }
        pages.extend(invisible.chunks(INVISIBLE_MEMBERS_PER_PAGE).map(|members| (Vec::new(), members.to_vec())));
        let (last, order) = (pages.len() - 1, self.cx.next_order());
        let pages = pages.into_iter().enumerate().map(|(at, (rooms, invisible))| {
            let (instance, leader_term) = (self.cx.instance.clone(), leader_term.clone());
            let page = RoomAnnouncement { instance, leader_term, is_first: at == 0, is_last: at == last, rooms };
            let unconfirmed =
                page.sessions(&invisible).filter_map(|(_, it)| unconfirmed.get(&it.id).cloned()).collect();
            RoomRequest::Announce { page, invisible, order, unconfirmed }
        });
        self.incomplete_since.map(|_| RoomRequest::Incomplete).into_iter().chain(pages).collect()
    }
}

fn send_next(number: u64, mut messages: VecDeque<RoomRequest>, cx: &mut Context) -> Option<Step> {
    cx.call(Call::Home(Purpose::Announcement(number), messages.pop_front()?));
    Some(Step::Sending(messages))
}

/// The listed and the invisible members of a room, each with what this node alone can say about it.
fn candidates(room: &LocalRoom) -> impl Iterator<Item = Candidate> {
    room.members.iter().filter_map(|(&number, member)| {
        let Appearance { session, membership, .. } = member.state.appearance().filter(|it| !it.is_counted())?;
        let is_unlisted = membership.as_ref().is_some_and(|own| !room.mirror.contains(&own.member));
        let is_missing = is_unlisted || member.state.is_withheld();
        let doubt = if is_missing { Some(Reason::Missing) } else { room.is_outdated.then_some(Reason::Outdated) };
        Some(Candidate { key: room.key(number), user: member.user.clone(), session: session.clone(), doubt })
    })
}

impl LocalRoom {
    /// The room in an announcement, apart from its `invisible` members. It includes other nodes' members only if this list was of another
    /// home.
    fn announced(
        &mut self,
        leader_term: &LeaderTerm,
        invisible: &mut Vec<(RoomId, InvisibleSession)>,
        cx: &mut Context,
    ) -> AnnouncedRoom {
        let (order, mut own) = (cx.next_order(), Vec::new());
        (self.reported_count, self.is_behind) = ((order, self.counted), true);
        self.mirror.set_announced_term(leader_term.term);
        for member in self.members.values().filter(|member| !member.state.is_withheld()) {
            let Some(it) = member.state.appearance() else { continue };
            if it.is_invisible {
                invisible.push((self.id.clone(), it.invisible(&member.user, &self.id, &cx.instance)));
            } else if let Some(shown) = it.listed(&member.user, &self.id, &cx.instance) {
                own.push(AnnouncedMember { session: it.session.clone(), shown });
            }
        }
        let known = self.mirror.version().filter(|_| !self.is_outdated);
        let is_new_home = known.is_some_and(|it| (it.term, it.leader_term) != (leader_term.term, leader_term.number));
        let others = if is_new_home { self.mirror.others(&cx.instance) } else { Vec::new() };
        AnnouncedRoom { room: self.id.clone(), order, counted: self.counted, own, others }
    }
}
