//! Announces this node's members to the home of their rooms, even if there are none: a new home waits for that.
//!
//! An announcement must not bring back a member that was removed or turned invisible, or whose session has ended or moved, while this node
//! was absent. So it first asks the rooms' home which members it lacks, and the users' homes what has become of those.

use super::{
    appearance::Appearance,
    events::{Call, Context, Effect, MemberKey, Purpose, Responder, Review, Reviewer},
    member::{MemberState, Transition},
    room::LocalRoom,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{ENTRIES_PER_PAGE, INVISIBLE_MEMBERS_PER_PAGE, ROOMS_PER_MESSAGE_BYTES},
    },
    wire::{
        announcement::HeldSession,
        error::HomeError,
        leader_term::LeaderTerm,
        room::{AnnouncedMember, AnnouncedRoom, InvisibleSession, RoomAnnouncement, RoomReply, RoomRequest},
    },
};
use rollcall_presence::{RoomId, UserId};
use std::collections::{BTreeSet, HashMap, VecDeque};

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
    is_shown: bool,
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
struct Announcement {
    number: u64,
    leader_term: LeaderTerm,
    responder: Responder,
    step: Step,
}

type Rooms = HashMap<RoomId, LocalRoom>;

#[derive(Debug, Default)]
pub(super) struct Announcer {
    current: Option<Announcement>,
    /// When an announcement last left out members that may yet join on another node, while their grace period lasts.
    pub(super) incomplete_since: Option<u64>,
}

impl Announcer {
    /// Whether reports have to wait.
    pub(super) fn is_busy(&self) -> bool {
        self.current.is_some()
    }

    /// An announcement in progress is given up.
    pub(super) fn announce(&mut self, leader_term: LeaderTerm, responder: Responder, cx: &mut Context) {
        self.current = Some(Announcement { number: cx.next_order(), leader_term, responder, step: Step::Draining });
    }

    /// No report is in flight.
    pub(super) fn drained(&mut self, cx: &mut Context) {
        if let Some(Announcement { number, step: step @ Step::Draining, .. }) = &mut self.current {
            *step = Step::Preparing;
            cx.call(Call::Prepare(*number));
        }
    }

    pub(super) fn responded(
        &mut self,
        number: u64,
        reply: Result<RoomReply, HomeError>,
        rooms: &mut Rooms,
        cx: &mut Context,
    ) {
        let Some(announcement) = self.current.take_if(|it| it.number == number) else { return };
        let Announcement { leader_term, responder, step, .. } = announcement;
        let next = match (step, reply) {
            (Step::Preparing, Ok(RoomReply::Done)) => {
                let candidates = rooms.values().flat_map(candidates).collect();
                Ok(Some(find_missing(number, candidates, 0, rooms, cx)))
            }
            (Step::FindingMissing(mut candidates, checked), Ok(RoomReply::Missing(flags))) => {
                for (candidate, is_missing) in candidates[checked..].iter_mut().zip(flags) {
                    candidate.doubt = is_missing.then_some(Reason::Missing);
                    if !is_missing {
                        apply(rooms, &candidate.key, Transition::Release);
                    }
                }
                Ok(Some(find_missing(number, candidates, checked + ENTRIES_PER_PAGE, rooms, cx)))
            }
            (Step::FindingMissing(candidates, _), Ok(_)) => Ok(Some(review(number, candidates, rooms, cx))),
            (Step::Sending(messages), Ok(RoomReply::Done)) => Ok(send_next(number, messages, cx)),
            _ => Err(HomeError::OutcomeUnknown.into()),
        };
        match next {
            Ok(Some(step)) => self.current = Some(Announcement { number, leader_term, responder, step }),
            end => cx.effects.push(Effect::Respond(responder, end.map(|_| None))),
        }
    }

    pub(super) fn reviewed(&mut self, reviewer: Reviewer, review: &Review, rooms: &mut Rooms, cx: &mut Context) {
        match reviewer {
            Reviewer::Tick if review.users.is_empty() => {
                self.incomplete_since = Some(cx.now);
                cx.call(Call::Home(Purpose::Notice, RoomRequest::Incomplete));
            }
            Reviewer::Tick => cx.call(Call::AnnounceSoon),
            Reviewer::Announcement(number) => {
                let Some(mut announcement) = self.current.take_if(|it| it.number == number) else { return };
                if let Step::Reviewing(candidates) = &announcement.step {
                    let superseded = BTreeSet::from_iter(review.superseded.iter().map(|it| (&it.id, it.attachment)));
                    for it in candidates {
                        self.decide(
                            it,
                            review,
                            superseded.contains(&(&it.session.id, it.session.attachment)),
                            rooms,
                            cx,
                        );
                    }
                }
                let messages = self.messages(&announcement.leader_term, rooms, cx);
                announcement.step = send_next(number, messages, cx).unwrap_or(announcement.step);
                self.current = Some(announcement);
            }
        }
    }

    /// Drops, withholds or releases a doubted member. One that was removed or has turned invisible stays withheld until it follows its user.
    fn decide(
        &mut self,
        Candidate { key, user, session, is_shown, doubt }: &Candidate,
        review: &Review,
        is_superseded: bool,
        rooms: &mut Rooms,
        cx: &mut Context,
    ) {
        let is_missing = *doubt == Some(Reason::Missing);
        let user = review.users.get(user).map(|user| &user.snapshot);
        let has_ended = user.is_some_and(|user| user.sessions.iter().all(|live| live.id != session.id));
        let is_dropped = has_ended || (is_missing && is_superseded);
        // Without a response, a member that is not known to be missing is released, because a new home would drop it.
        let may_stay =
            user.map_or(!is_missing, |user| user.may_stay(&session.id, &key.0) && !(user.is_invisible && *is_shown));
        if is_dropped {
            rooms.entry(key.0.clone()).and_modify(|room| room.drop_member(key.1, cx));
        } else {
            apply(rooms, key, if may_stay { Transition::Release } else { Transition::Withhold });
        }
        if is_dropped || user.is_none() {
            self.incomplete_since = Some(cx.now);
        }
    }

    /// The announcement, in at least one page of limited size. Missed updates are fetched afterwards.
    fn messages(&self, leader_term: &LeaderTerm, rooms: &mut Rooms, cx: &mut Context) -> VecDeque<RoomRequest> {
        let (mut pages, mut bytes) = (vec![(Vec::new(), Vec::new())], 0);
        let (mut invisible, mut unconfirmed) = (Vec::new(), BTreeSet::new());
        for room in rooms.values_mut().filter(|room| room.is_subscribed) {
            let announced = room.announced(leader_term, &mut invisible, cx);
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
        let (last, order) = (pages.len() - 1, cx.next_order());
        let pages = pages.into_iter().enumerate().map(|(at, (rooms, invisible))| {
            let (instance, leader_term) = (cx.instance.clone(), leader_term.clone());
            let page = RoomAnnouncement { instance, leader_term, is_first: at == 0, is_last: at == last, rooms };
            let unconfirmed =
                page.sessions(&invisible).filter_map(|(_, it)| unconfirmed.get(&it.id).cloned()).collect();
            RoomRequest::Announce { page, invisible, order, unconfirmed }
        });
        self.incomplete_since.map(|_| RoomRequest::Incomplete).into_iter().chain(pages).collect()
    }
}

fn apply(rooms: &mut Rooms, MemberKey(id, number): &MemberKey, transition: Transition) {
    if let Some(room) = rooms.get_mut(id) {
        room.apply(*number, transition);
    }
}

fn find_missing(number: u64, candidates: Vec<Candidate>, checked: usize, rooms: &mut Rooms, cx: &mut Context) -> Step {
    let page = candidates.iter().skip(checked).take(ENTRIES_PER_PAGE);
    let page = Vec::from_iter(page.map(|it| (it.key.0.clone(), it.session.id.clone())));
    if page.is_empty() {
        return review(number, candidates, rooms, cx);
    }
    cx.call(Call::Home(Purpose::Announcement(number), RoomRequest::Missing(page)));
    Step::FindingMissing(candidates, checked)
}

fn review(number: u64, mut candidates: Vec<Candidate>, rooms: &mut Rooms, cx: &mut Context) -> Step {
    candidates.retain(|candidate| candidate.doubt.is_some());
    // A newer connection counts only against a missing member. Otherwise it may be about to join, and takes the member over.
    let missing = Vec::from_iter(candidates.iter().filter(|it| it.doubt == Some(Reason::Missing)));
    missing.iter().for_each(|candidate| apply(rooms, &candidate.key, Transition::Doubt));
    let sessions = missing.iter().map(|it| (it.user.clone(), it.session.clone())).collect();
    let users = candidates.iter().map(|it| it.user.clone()).collect();
    cx.call(Call::Review(Reviewer::Announcement(number), users, sessions));
    Step::Reviewing(candidates)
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
        Some(Candidate {
            key: room.key(number),
            user: member.user.clone(),
            session: session.clone(),
            is_shown: membership.is_some(),
            doubt,
        })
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
