//! A room's home with the nodes around it, without a network: even if messages are lost or late, each node ends with the right members.

use super::{
    Completeness,
    partition_rooms::{Moment, PartitionRooms, RoomUpdates},
};
use crate::{
    base::limits::{ROOM_NODE_SILENT_MS, TERM_REMINDER_MS},
    wire::{
        announcement::HeldSession,
        leader_term::LeaderTerm,
        room::{
            AnnouncedMember, AnnouncedRoom, InvisibleSession, JoiningSession, MemberChange, Membership, ReportKind,
            RoomAnnouncement, RoomDelta, RoomMember, RoomReply, RoomReport, RoomRequest, RoomSnapshot, RoomVersion,
        },
    },
};
use rollcall_presence::{Device, Meta, NodeInstance, NodeName, RoomId, SessionId, UserId, limits::ROOM_COUNTED_MAX};

const GRACE_MS: u64 = 15_000;
const MAX: u32 = 3;

fn node(name: &str) -> NodeInstance {
    NodeInstance { node: NodeName::new(name).unwrap(), generation: 1 }
}

fn room() -> RoomId {
    RoomId::new("r").unwrap()
}

fn session(name: &str, attachment: u32) -> HeldSession {
    HeldSession { id: SessionId::new(name).unwrap(), attachment }
}

/// A home, and the time.
struct Home {
    rooms: PartitionRooms,
    leader_term: LeaderTerm,
    live: Vec<NodeInstance>,
    now: u64,
    order: u64,
    sent: RoomUpdates,
}

impl Home {
    /// A home in this term. It waits for the announcements of these nodes.
    fn new(term: u64, live: &[&str]) -> Self {
        let leader_term = LeaderTerm { instance: node("n1"), term, number: 1 };
        let rooms = PartitionRooms::begin(leader_term.clone(), GRACE_MS);
        Self {
            rooms,
            leader_term,
            live: live.iter().map(|name| node(name)).collect(),
            now: 0,
            order: 0,
            sent: Vec::new(),
        }
    }

    fn moment(&self) -> Moment {
        Moment { unix_ms: 1_000_000 + self.now, monotonic_ms: self.now }
    }

    fn send(&mut self, request: RoomRequest) -> RoomReply {
        let (now, live) = (self.moment(), self.live.clone());
        let mut updates = RoomUpdates::new();
        let reply = self.rooms.serve(request, now, MAX, |node| !live.contains(node), &mut updates);
        self.sent.extend(updates);
        reply
    }

    fn pass(&mut self, ms: u64) {
        self.now += ms;
        let (now, live) = (self.moment(), self.live.clone());
        let mut updates = RoomUpdates::new();
        self.rooms.check_nodes(
            now,
            GRACE_MS,
            || live.clone(),
            |node| live.contains(node),
            &|since, _| self.now.saturating_sub(since),
            &mut updates,
        );
        self.rooms.send_totals(now, &mut updates);
        self.sent.extend(updates);
    }

    /// A node announces these of its own members, and what its clients are shown of others.
    fn announce(&mut self, from: &str, own: Vec<(HeldSession, RoomMember)>, others: Vec<RoomMember>) {
        self.order += 1;
        let own = own.into_iter().map(|(session, shown)| AnnouncedMember { session, shown }).collect();
        let rooms = vec![AnnouncedRoom { room: room(), order: self.order, counted: 0, own, others }];
        let (instance, leader_term) = (node(from), self.leader_term.clone());
        let page = RoomAnnouncement { instance, leader_term, is_first: true, is_last: true, rooms };
        assert_eq!(
            self.send(RoomRequest::Announce {
                page,
                invisible: Vec::new(),
                order: self.order,
                unconfirmed: Vec::new()
            }),
            RoomReply::Done
        );
        self.pass(0);
    }

    fn report(&mut self, from: &str, change: MemberChange, counted: u32) -> RoomReply {
        self.order += 1;
        let (instance, order, known) = (node(from), self.order, None);
        let report = RoomReport { instance, room: room(), order, change, counted, known };
        self.send(RoomRequest::Report { report, kind: ReportKind::Join, stream: None })
    }

    fn enter(&mut self, from: &str, held: HeldSession) -> Membership {
        let user = UserId::new(&held.id).unwrap();
        let device = Device::new("web").unwrap();
        let entering = JoiningSession { session: held, user, device, state: Meta::empty(), not_before: 0 };
        match self.report(from, MemberChange::Joins(entering), 0) {
            RoomReply::Reported { membership: Some(stay), .. } => stay,
            other => panic!("{other:?}"),
        }
    }

    fn whole(&mut self) -> RoomSnapshot {
        match self.report("n1", MemberChange::Nothing, 0) {
            RoomReply::Reported { delta: RoomDelta::Snapshot(whole), .. } => whole,
            other => panic!("{other:?}"),
        }
    }

    fn users(&mut self) -> Vec<String> {
        let mut users: Vec<String> = self.whole().members.iter().map(|member| member.user.to_string()).collect();
        users.sort();
        users
    }
}

/// A home that two nodes have announced nothing to, with alice on `n1` and bob on `n2`.
fn with_two() -> (Home, [RoomMember; 2]) {
    let mut home = Home::new(1, &["n1", "n2"]);
    home.announce("n1", Vec::new(), Vec::new());
    home.announce("n2", Vec::new(), Vec::new());
    home.enter("n1", session("alice", 1));
    home.enter("n2", session("bob", 1));
    let members = home.whole().members;
    let of = |name: &str| members.iter().find(|member| &*member.user == name).unwrap().clone();
    let both = [of("alice"), of("bob")];
    (home, both)
}

#[test]
fn a_new_home_responds_once_every_live_node_has_announced() {
    let (_, [alice, bob]) = with_two();
    let mut next = Home::new(2, &["n1", "n2"]);
    assert_eq!(next.report("n1", MemberChange::Nothing, 0), RoomReply::NotReady);
    next.announce("n1", vec![(session("alice", 1), alice.clone())], vec![bob.clone()]);
    assert_eq!(next.report("n1", MemberChange::Nothing, 0), RoomReply::NotReady);
    next.announce("n2", vec![(session("bob", 1), bob.clone())], vec![alice.clone()]);
    let whole = next.whole();
    assert_eq!(whole.members.len(), 2);
    assert!([alice, bob].iter().all(|member| whole.members.contains(member)), "no member joined or left: {whole:?}");
    assert!(whole.version > RoomVersion { term: 1, leader_term: 1, change: u64::MAX });
}

#[test]
fn a_new_home_reminds_the_nodes_until_all_have_announced() {
    let reminds_after = |home: &mut Home, ms: u64| {
        home.pass(ms);
        let now = home.moment();
        home.rooms.take_reminder(now)
    };
    let mut home = Home::new(2, &["n1"]);
    assert!(!reminds_after(&mut home, 0));
    assert!(reminds_after(&mut home, TERM_REMINDER_MS));
    assert!(!reminds_after(&mut home, TERM_REMINDER_MS - 1));
    assert!(reminds_after(&mut home, 1));
    home.announce("n1", Vec::new(), Vec::new());
    assert!(!reminds_after(&mut home, TERM_REMINDER_MS));
}

#[test]
fn a_node_that_does_not_announce_delays_the_home_for_only_one_grace_period() {
    let (_, [alice, bob]) = with_two();
    let mut next = Home::new(2, &["n1", "n2"]);
    next.announce("n1", vec![(session("alice", 1), alice)], vec![bob]);
    next.pass(GRACE_MS - 1);
    assert_eq!(next.report("n1", MemberChange::Nothing, 0), RoomReply::NotReady);
    next.pass(1);
    assert_eq!(next.users(), ["alice", "bob"]);
    next.pass(GRACE_MS + ROOM_NODE_SILENT_MS);
    assert_eq!(next.users(), ["alice"]);
}

#[test]
fn the_grace_period_of_a_dead_nodes_members_begins_when_it_is_declared_dead() {
    let (_, [alice, bob]) = with_two();
    let mut next = Home::new(2, &["n1", "n2"]);
    next.announce("n1", vec![(session("alice", 1), alice)], vec![bob]);
    next.pass(GRACE_MS);
    next.pass(ROOM_NODE_SILENT_MS / 2);
    next.live = vec![node("n1")];
    next.pass(0);
    next.pass(GRACE_MS - 1);
    assert_eq!(next.users(), ["alice", "bob"]);
    next.pass(1);
    assert_eq!(next.users(), ["alice"]);
}

#[test]
fn members_of_a_dead_node_stay_for_the_grace_period_and_keep_their_place_on_another() {
    for home_dies_too in [false, true] {
        let (mut home, [alice, bob]) = with_two();
        let before = bob.member.clone();
        home.live = vec![node("n1")];
        if home_dies_too {
            home = Home::new(2, &["n1"]);
            home.announce("n1", vec![(session("alice", 1), alice)], vec![bob]);
        }
        home.pass(0);
        home.pass(GRACE_MS / 2);
        assert_eq!(home.users(), ["alice", "bob"]);
        assert_eq!(home.enter("n1", session("bob", 2)).member, before, "the client is back with its session");
        home.pass(GRACE_MS);
        assert_eq!(home.users(), ["alice", "bob"]);
    }
    let (mut home, _) = with_two();
    home.live = vec![node("n1")];
    home.pass(0);
    home.sent.clear();
    home.pass(GRACE_MS);
    let (to, update) = &home.sent[0];
    assert_eq!((to.contains(&node("n1")), update.left.len(), home.sent.len()), (true, 1, 1), "gone once");
}

#[test]
fn a_member_who_joins_on_a_node_that_still_counts_as_dead_gets_a_full_grace_period() {
    let (mut home, _) = with_two();
    home.live = vec![node("n1")];
    home.pass(0);
    home.pass(GRACE_MS - 1);
    home.enter("n2", session("carol", 1));
    home.pass(1);
    assert_eq!(home.users(), ["alice", "bob", "carol"]);
    home.pass(GRACE_MS);
    assert_eq!(home.users(), ["alice"]);
}

#[test]
fn a_dead_node_that_announces_once_more_leaves_no_ghosts() {
    let (mut home, [_, bob]) = with_two();
    home.live = vec![node("n1")];
    home.pass(0);
    home.announce("n2", vec![(session("bob", 1), bob)], Vec::new());
    home.pass(GRACE_MS);
    assert_eq!(home.users(), ["alice"]);
}

#[test]
fn a_report_that_comes_late_undoes_nothing() {
    let (mut home, _) = with_two();
    let leave = |held| MemberChange::Leaves(held);
    home.enter("n1", session("bob", 2));
    home.report("n2", leave(session("bob", 1)), 0);
    assert_eq!(home.users(), ["alice", "bob"], "the session has moved on");
    home.report("n1", leave(session("alice", 1)), 0);
    home.order -= 3; // a report that was in flight all the time
    let entering = JoiningSession {
        session: session("alice", 1),
        user: UserId::new("alice").unwrap(),
        device: Device::new("web").unwrap(),
        state: Meta::empty(),
        not_before: 0,
    };
    assert_eq!(home.report("n1", MemberChange::Joins(entering), 0), RoomReply::Outdated);
    home.order += 3;
    assert_eq!(home.users(), ["bob"]);
}

#[test]
fn members_missing_from_an_announcement_are_removed() {
    let (mut home, [alice, _]) = with_two();
    home.announce("n1", vec![(session("alice", 1), alice)], Vec::new());
    assert_eq!(home.users(), ["alice", "bob"]);
    home.announce("n1", Vec::new(), Vec::new());
    assert_eq!(home.users(), ["bob"]);
}

#[test]
fn a_member_whose_rejoin_on_the_same_node_timed_out_stays_for_its_grace_period() {
    for rejoins in [true, false] {
        let (mut home, [alice, _]) = with_two();
        home.enter("n1", session("alice", 2));
        home.announce("n1", vec![(session("alice", 1), alice.clone())], Vec::new());
        home.pass(GRACE_MS - 1);
        assert_eq!(home.users(), ["alice", "bob"]);
        if rejoins {
            assert_eq!(home.enter("n1", session("alice", 2)).member, alice.member);
        }
        home.pass(GRACE_MS);
        assert_eq!(home.users().contains(&"alice".into()), rejoins);
    }
}

#[test]
fn a_change_of_only_the_total_is_sent_at_most_once_a_second() {
    let (mut home, _) = with_two();
    home.pass(2_000);
    home.sent.clear();
    for counted in 1..=5 {
        home.report("n2", MemberChange::Nothing, counted);
    }
    assert_eq!((home.sent.len(), home.sent[0].1.total), (1, 3));
    home.pass(999);
    assert_eq!(home.sent.len(), 1);
    home.pass(1);
    assert_eq!((home.sent.len(), home.sent[1].1.total), (2, 7));
}

#[test]
fn a_total_that_a_response_has_passed_on_is_corrected_if_it_changes_back() {
    let (mut home, _) = with_two();
    home.sent.clear();
    home.report("n2", MemberChange::Nothing, 1);
    assert!(matches!(home.report("n1", MemberChange::Nothing, 0), RoomReply::Reported { total: 3, .. }));
    home.report("n2", MemberChange::Nothing, 0);
    assert!(home.sent.is_empty());
    [1_000; 2].into_iter().for_each(|ms| home.pass(ms));
    assert_eq!(Vec::from_iter(home.sent.iter().map(|(_, update)| update.total)), [2]);
}

#[test]
fn the_first_change_of_a_new_room_raises_its_version() {
    let mut home = Home::new(1, &["n1"]);
    home.announce("n1", Vec::new(), Vec::new());
    let known = home.whole().version;
    home.enter("n1", session("alice", 1));
    assert!(home.whole().version > known);
}

#[test]
fn a_full_room_accepts_only_existing_members() {
    let (mut home, _) = with_two();
    home.enter("n1", session("carol", 1));
    let entering = |name: &str| {
        let (held, user) = (session(name, 1), UserId::new(name).unwrap());
        let device = Device::new("web").unwrap();
        MemberChange::Joins(JoiningSession { session: held, user, device, state: Meta::empty(), not_before: 0 })
    };
    assert_eq!(home.report("n1", entering("dave"), 0), RoomReply::Full { max: 3 });
    assert!(matches!(home.report("n1", entering("carol"), 0), RoomReply::Reported { .. }));
}

#[test]
fn the_limit_on_counted_members_applies_across_all_nodes() {
    let (mut home, _) = with_two();
    let half = u32::try_from(ROOM_COUNTED_MAX / 2).unwrap();
    let mut count = |from, counted| home.report(from, MemberChange::Nothing, counted);
    assert!(matches!(count("n1", half), RoomReply::Reported { .. }));
    assert!(matches!(count("n2", half), RoomReply::Reported { .. }));
    for from in ["n1", "n2"] {
        assert_eq!(count(from, half + 1), RoomReply::Full { max: ROOM_COUNTED_MAX });
    }
    assert!(matches!(count("n1", half - 1), RoomReply::Reported { total, .. } if total == ROOM_COUNTED_MAX + 1));
}

#[test]
fn a_future_timestamp_from_a_wrong_clock_does_not_carry_over_to_the_next_membership() {
    let since = |not_before_in_ms: u64| {
        let (mut home, _) = with_two();
        let (held, user, device) = (session("carol", 2), UserId::new("carol").unwrap(), Device::new("web").unwrap());
        let not_before = home.moment().unix_ms + not_before_in_ms;
        let entering = JoiningSession { session: held, user, device, state: Meta::empty(), not_before };
        match home.report("n1", MemberChange::Joins(entering), 0) {
            RoomReply::Reported { membership: Some(stay), .. } => stay.since - home.moment().unix_ms,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(since(1), 1, "a stay that ended in this millisecond had another id");
    assert_eq!(since(3_600_000), 0);
}

#[test]
fn joining_with_another_device_starts_a_new_membership() {
    let (mut home, [alice, _]) = with_two();
    home.sent.clear();
    let (held, user, device) = (session("alice", 1), UserId::new("alice").unwrap(), Device::new("unknown").unwrap());
    let entering = JoiningSession { session: held, user, device, state: Meta::empty(), not_before: 0 };
    let reply = home.report("n1", MemberChange::Joins(entering), 0);
    let RoomReply::Reported { membership: Some(stay), .. } = reply else { panic!("{reply:?}") };
    assert!(stay.member != alice.member && stay.since > alice.since);
    let update = &home.sent[0].1;
    assert_eq!((&update.left[..], &*update.joined[0].device), (&[alice.member][..], "unknown"));
}

#[test]
fn an_occupant_stays_while_turning_invisible_or_moving_and_leaves_with_the_last_member() {
    let (mut home, [_, bob]) = with_two();
    home.rooms.track_occupancy(1, ["r".into()].iter().collect(), Default::default(), GRACE_MS);
    let changes = |home: &mut Home| {
        let (changes, _) = home
            .rooms
            .take_occupancy_changes(Completeness::Fresh, home.moment(), &|since, _| home.now - since)
            .unwrap();
        changes.iter().map(|(of, is_present)| format!("{} {is_present}", of.user)).collect::<Vec<_>>()
    };
    let invisibly = |attachment| {
        MemberChange::JoinsInvisibly(InvisibleSession {
            session: session("bob", attachment),
            listed: Some(bob.clone()),
        })
    };
    assert_eq!(changes(&mut home), ["alice true", "bob true"]);
    home.report("n2", invisibly(1), 0);
    assert_eq!((home.users(), changes(&mut home)), (vec!["alice".into()], Vec::new()));
    home.report("n1", invisibly(2), 0);
    home.report("n2", MemberChange::Leaves(session("bob", 1)), 0);
    assert!(changes(&mut home).is_empty(), "the session has moved to another node");
    home.enter("n1", session("bob", 2));
    assert!(changes(&mut home).is_empty());
    home.report("n1", MemberChange::Leaves(session("bob", 2)), 0);
    assert_eq!(changes(&mut home), ["bob false"]);

    home.report("n2", invisibly(3), 0);
    assert_eq!(changes(&mut home), ["bob true"]);
    home.live.retain(|live| *live != node("n2"));
    home.pass(1);
    home.pass(GRACE_MS - 1);
    assert!(changes(&mut home).is_empty());
    home.pass(1);
    assert_eq!(changes(&mut home), ["bob false"]);
}

#[test]
fn a_member_whose_join_on_another_node_got_no_response_stays_for_a_grace_period() {
    for joins_again in [false, true] {
        let (mut home, [alice, bob]) = with_two();
        home.enter("n1", session("bob", 2));
        home.announce("n1", vec![(session("alice", 1), alice)], Vec::new());
        home.pass(GRACE_MS - 1);
        assert_eq!(home.users(), ["alice", "bob"]);
        if joins_again {
            assert_eq!(home.enter("n1", session("bob", 2)).member, bob.member);
        }
        home.pass(1);
        assert_eq!(home.users().contains(&"bob".into()), joins_again);
    }
}

#[test]
fn outdated_announcements_do_not_list_an_invisible_member() {
    let (_, [_, bob]) = with_two();
    let mut home = Home::new(2, &["n1", "n2", "n3"]);
    let (instance, leader_term) = (node("n3"), home.leader_term.clone());
    let page = RoomAnnouncement { instance, leader_term, is_first: true, is_last: true, rooms: Vec::new() };
    let invisible = vec![(room(), InvisibleSession { session: session("bob", 2), listed: Some(bob.clone()) })];
    home.send(RoomRequest::Announce { page, invisible, order: home.order, unconfirmed: Vec::new() });
    home.announce("n1", Vec::new(), vec![bob.clone()]);
    assert_eq!(home.rooms.counts().members, 0);
    home.announce("n2", vec![(session("bob", 1), bob)], Vec::new());
    assert!(home.users().is_empty());
}

#[test]
fn a_state_update_from_a_node_that_has_missed_a_removal_permits_no_rejoin() {
    let mut home = Home::new(1, &["n1"]);
    home.announce("n1", Vec::new(), Vec::new());
    for (name, is_removed) in [("alice", true), ("bob", false)] {
        let user = UserId::new(name).unwrap();
        home.enter("n2", session(name, 1));
        if is_removed {
            let (now, live) = (home.moment(), home.live.clone());
            home.rooms.evict(room(), user.clone(), |node| !live.contains(node), now, &mut home.sent).unwrap();
        }
        let report = |from, attachment| {
            let (session, device) = (session(name, attachment), Device::new("web").unwrap());
            let joining = JoiningSession { session, user: user.clone(), device, state: Meta::empty(), not_before: 0 };
            RoomReport {
                instance: node(from),
                room: room(),
                order: 99,
                change: MemberChange::Joins(joining),
                counted: 0,
                known: None,
            }
        };
        assert!(matches!(
            home.send(RoomRequest::Report { report: report("n2", 1), kind: ReportKind::Update, stream: None }),
            RoomReply::Reported { .. }
        ));
        assert_eq!(
            home.send(RoomRequest::Report { report: report("n1", 2), kind: ReportKind::Rejoin, stream: None })
                == RoomReply::Unconfirmed,
            is_removed
        );
    }
}

#[test]
fn a_room_without_members_keeps_no_states() {
    let (mut home, _) = with_two();
    let before_alice = home.sent[0].1.after;
    home.report("n1", MemberChange::Leaves(session("alice", 1)), 0);
    let missed = |home: &mut Home| {
        let rooms = vec![crate::wire::room::KnownRoom { room: room(), known: Some(before_alice) }];
        let RoomReply::Missed(mut missed) = home.send(RoomRequest::CatchUp { instance: node("n1"), rooms }) else {
            panic!("the home is not ready");
        };
        missed.remove(0)
    };
    assert!(matches!(missed(&mut home), RoomDelta::Updates(updates) if updates.len() == 3));
    home.report("n2", MemberChange::Leaves(session("bob", 1)), 0);
    assert!(matches!(missed(&mut home), RoomDelta::Snapshot(list) if list.members.is_empty()));
}

#[test]
fn a_leave_before_the_room_exists_rejects_the_late_join_of_an_earlier_connection() {
    let mut home = Home::new(1, &["n1"]);
    home.announce("n1", Vec::new(), Vec::new());
    home.send(RoomRequest::Forget { instance: node("n1"), rooms: vec![room()] });
    let leave = RoomRequest::Leave { instance: node("n2"), room: room(), order: 1, session: session("alice", 2) };
    assert_eq!(home.send(leave), RoomReply::Done);
    let (user, device) = (UserId::new("alice").unwrap(), Device::new("web").unwrap());
    let late = JoiningSession { session: session("alice", 1), user, device, state: Meta::empty(), not_before: 0 };
    assert_eq!(home.report("n1", MemberChange::Joins(late), 0), RoomReply::Outdated);
    home.enter("n2", session("alice", 2));
    assert_eq!(home.users(), ["alice"]);
}
