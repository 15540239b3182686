//! What a connection is sent through groups, for given updates and pages of a home.

use super::{directory::GroupDirectory, roster::Roster};
use crate::{
    base::limits::{GROUP_LEASE_MS, ROOM_THROTTLE_MS, ROSTER_EMPTY_MS, ROSTER_LOG_MAX},
    edge::outboxes::{
        group_lease::{GroupLease, Times},
        outbox::{Outbox, OutboxItem, PendingList},
        outbox_tests::{BLOCKED, CONTACT, STRANGER, Watch, edit, outbox_of, subscribe, update, user, view},
        subjects::Subjects,
    },
    time::clock::Clock,
    wire::{
        subscription::{MemberPage, PageQuestion},
        user_view::{UserUpdate, UserView, ViewWithBlocks},
    },
};
use rollcall_api::{service::Delivery, wire::EncodedPresence};
use rollcall_presence::{GroupId, PartitionId, Status, UserId, Visibility, ring::fingerprint};
use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
};

const PARTITION: PartitionId = PartitionId(0);

#[derive(Default)]
struct TestClock(AtomicU64);

impl Clock for TestClock {
    fn unix_ms(&self) -> u64 {
        0
    }

    fn monotonic_ms(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

fn acme() -> GroupId {
    GroupId::new("acme").unwrap()
}

/// A connection of bob, and a home whose users all start as online members of acme.
struct Fixture {
    clock: Arc<TestClock>,
    directory: GroupDirectory,
    watch: Watch,
    roster: Option<Arc<Roster>>,
    stored: BTreeMap<UserId, ViewWithBlocks>,
    revision: u64,
}

impl Fixture {
    fn new(roster_limit: u32) -> Self {
        let clock = Arc::new(TestClock::default());
        let directory = GroupDirectory::new(clock.clone(), 1, roster_limit);
        let subjects = Subjects::new(1, &(clock.clone() as Arc<dyn Clock>));
        let watch = Watch { outbox: outbox_of("bob", &subjects), subjects };
        let mut fixture = Self { clock, directory, watch, roster: None, stored: BTreeMap::new(), revision: 1 };
        ["alice", "bob"].into_iter().for_each(|name| fixture.change(name, |_| ()));
        fixture.renew();
        assert_eq!(fixture.sent(), NOTHING);
        fixture
    }

    fn following(roster_limit: u32) -> Self {
        let mut fixture = Self::new(roster_limit);
        let roster = fixture.directory.follow(&acme(), 1, fixture.outbox(), fixture.lease());
        fixture.list();
        assert_eq!(roster.list(1, 0).unwrap().online, 2);
        fixture.roster = Some(roster);
        fixture
    }

    /// Bob watches alice, who has him as a contact.
    fn watching() -> Self {
        let fixture = Self::new(100);
        subscribe(fixture.outbox(), &fixture.watch.subjects, fixture.stored[&user("alice")].view.clone(), CONTACT);
        fixture
    }

    fn outbox(&self) -> &Arc<Outbox> {
        &self.watch.outbox
    }

    fn lease(&self) -> &Arc<GroupLease> {
        self.watch.subjects.lease(PARTITION)
    }

    fn renew(&self) {
        self.lease().set_silent(false);
        self.lease().renew(Times::now(&*self.clock));
        self.outbox().review_groups();
    }

    /// Changes a user at the home, and returns the update.
    fn commit(&mut self, name: &str, change: impl FnOnce(&mut ViewWithBlocks)) -> UserUpdate {
        let new = ViewWithBlocks { view: UserView { groups: vec![acme()], ..view(name, 1, 1) }, blocks: Vec::new() };
        let state = self.stored.entry(user(name)).or_insert(new);
        change(state);
        self.revision += 1;
        state.view.revision = self.revision;
        let left_groups = Vec::from_iter((!state.view.groups.contains(&acme())).then(acme));
        UserUpdate { left_groups, blocks: Some(state.blocks.clone()), ..update(state.view.clone()) }
    }

    fn receive(&self, update: &UserUpdate) {
        self.directory.apply_update(PARTITION, update, |_| ());
        if update.view.user().as_str() == "bob" {
            self.outbox().apply_own_update(update, self.lease());
        } else if self.outbox().is_watched(update.view.user()) {
            self.watch.apply(update);
        }
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut ViewWithBlocks)) {
        let update = self.commit(name, change);
        self.receive(&update);
    }

    fn page(&self, PageQuestion { group, .. }: &PageQuestion) -> MemberPage {
        let members = self.stored.values().filter(|state| state.view.groups.contains(group));
        let online = members.filter(|state| state.view.presence.status != Status::Offline).cloned().collect();
        MemberPage { revision: self.revision, online, last: None }
    }

    fn list(&self) {
        let request = self.directory.next_request(PARTITION).unwrap();
        let pages = request.questions().iter().map(|question| self.page(question)).collect();
        self.directory.apply_pages(PARTITION, request, pages);
    }

    fn advance(&self, ms: u64) {
        self.clock.0.fetch_add(ms, Ordering::SeqCst);
        self.directory.tick(|_| ());
    }

    /// The pending deliveries, such as `group alice@2 -carol =2`. A stale presence has a `?`.
    fn sent(&self) -> Vec<String> {
        let names = |presences: &[Arc<EncodedPresence>]| -> String {
            let name =
                |p: &Arc<EncodedPresence>| format!(" {}@{}{}", p.user, p.version, if p.stale { "?" } else { "" });
            presences.iter().map(name).collect()
        };
        let mut sent = Vec::new();
        while let Poll::Ready(item) = self.outbox().poll(&Context::from_waker(Waker::noop()), true) {
            let delivery = match item {
                OutboxItem::Delivery(delivery) => Some(delivery),
                OutboxItem::List(PendingList::Roster(_)) => {
                    self.roster.as_ref().unwrap().delivery(1, self.clock.monotonic_ms())
                }
                OutboxItem::Review => {
                    self.roster.iter().for_each(|roster| roster.review(1));
                    None
                }
                other => panic!("{other:?}"),
            };
            sent.extend(delivery.map(|delivery| match delivery {
                Delivery::Presences(presences) => format!("presence{}", names(&presences)),
                Delivery::Roster(list) => {
                    format!("roster{} ={} {}", names(&list.presences), list.online, list.is_complete)
                }
                Delivery::RosterChanges(changes) => {
                    let gone: String = changes.gone.iter().map(|user| format!(" -{user}")).collect();
                    format!("group{}{}{gone} ={}", names(&changes.changed), names(&changes.joined), changes.online)
                }
                Delivery::Unfollowed(_) => "unfollowed".to_owned(),
                other => panic!("{other:?}"),
            }));
        }
        sent
    }

    /// Renews the lease, and returns what is sent then.
    fn step(&self) -> Vec<String> {
        self.renew();
        self.sent()
    }
}

const NOTHING: [&str; 0] = [];

fn set_version(version: u64) -> impl FnOnce(&mut ViewWithBlocks) {
    move |state| state.view.presence.version = version
}

fn sign_off(state: &mut ViewWithBlocks) {
    (state.view.presence.status, state.view.presence.version) = (Status::Offline, state.view.presence.version + 1);
}

#[test]
fn a_slow_reader_gets_the_net_change_or_the_full_roster_if_too_far_behind() {
    let mut f = Fixture::following(100);
    for version in 2..=5 {
        f.change("alice", set_version(version));
        f.change("carol", if version == 5 { sign_off } else { |_: &mut ViewWithBlocks| () });
    }
    assert_eq!(f.sent(), ["group alice@5 =2"], "carol came and went");
    for version in 6..7 + ROSTER_LOG_MAX {
        f.change("alice", set_version(version));
    }
    assert_eq!(f.sent(), [format!("roster alice@{} bob@1 =2 true", 6 + ROSTER_LOG_MAX)]);
}

#[test]
fn a_blocked_member_is_gone_once_and_causes_no_further_frame() {
    for (blocker, blocked) in [("alice", "bob"), ("bob", "alice")] {
        let mut f = Fixture::following(100);
        f.change(blocker, |state| state.blocks = vec![fingerprint(&user(blocked))]);
        assert_eq!(f.step(), ["group -alice =1"]);
        f.change("alice", sign_off);
        assert_eq!(f.step(), NOTHING);
        f.change("alice", |state| state.view.presence = view("alice", 3, 0).presence);
        assert_eq!(f.step(), NOTHING);
        f.change(blocker, |state| state.blocks.clear());
        assert_eq!(f.step(), ["group alice@3 =2"]);
    }
}

#[test]
fn without_a_lease_a_roster_withholds_changes_and_is_marked_stale() {
    let mut f = Fixture::following(100);
    f.change("alice", set_version(2));
    f.advance(GROUP_LEASE_MS);
    assert_eq!(f.sent(), NOTHING);
    f.lease().set_silent(true);
    f.outbox().review_groups();
    assert_eq!(f.sent(), ["group alice@1? bob@1? =2"]);
    assert_eq!(f.step(), ["group alice@2 bob@1 =2"]);
}

#[test]
fn a_new_listing_removes_members_who_left_meanwhile() {
    let mut f = Fixture::following(100);
    f.commit("alice", |state| state.view.groups.clear());
    f.directory.list_again(PARTITION);
    f.list();
    assert_eq!(f.sent(), ["group -alice =1"]);
    f.change("bob", |state| state.view.groups.clear());
    assert_eq!(f.sent(), ["unfollowed"]);
}

#[test]
fn the_newer_of_a_page_and_an_update_counts() {
    let mut f = Fixture::following(100);
    f.directory.list_again(PARTITION);
    let request = f.directory.next_request(PARTITION).unwrap();
    let late_update = f.commit("carol", |_| ());
    f.commit("carol", sign_off);
    let late_page = f.page(&request.questions()[0]);
    f.change("alice", sign_off);
    f.change("dave", |_| ());
    f.directory.apply_pages(PARTITION, request, vec![late_page]);
    f.receive(&late_update);
    assert_eq!(f.sent(), ["group dave@1 -alice =2"]);
}

#[test]
fn above_the_limit_only_the_count_is_sent_until_it_falls_below_ninety_percent() {
    let mut f = Fixture::following(10);
    let names: Vec<String> = (0..9).map(|n| format!("u{n}")).collect();
    names.iter().for_each(|name| f.change(name, |_| ()));
    let after_an_interval = |f: &Fixture| {
        assert_eq!(f.step(), NOTHING, "within the interval");
        f.advance(ROOM_THROTTLE_MS);
        f.step()
    };
    assert_eq!(after_an_interval(&f), ["roster =11 false"]);
    names[..2].iter().for_each(|name| f.change(name, sign_off));
    assert_eq!(after_an_interval(&f), ["group =9"]);
    f.change(&names[2], sign_off);
    assert!(f.step()[0].ends_with("u8@1 =8 true"));
}

/// Alice removes bob from her contacts, so that only the group lets him see her.
fn watching_through_the_group() -> Fixture {
    let mut f = Fixture::watching();
    let removal = edit(f.commit("alice", |_| ()).view, 1, "bob", STRANGER);
    f.stored.get_mut(&user("alice")).unwrap().view.lists_revision = removal.view.lists_revision;
    f.receive(&removal);
    assert_eq!(f.sent(), NOTHING);
    f
}

#[test]
fn a_watch_passes_from_a_contact_to_a_group_without_a_gap() {
    let mut f = watching_through_the_group();
    f.change("alice", set_version(3));
    assert_eq!(f.sent(), ["presence alice@3"]);
    f.change("alice", set_version(5));
    f.advance(GROUP_LEASE_MS);
    assert_eq!(f.sent(), NOTHING, "without a lease");
    assert_eq!(f.step(), ["presence alice@5"]);
    f.change("alice", |state| (state.view.presence.version, state.view.groups) = (6, Vec::new()));
    assert_eq!(f.sent(), ["presence alice@0"]);
}

#[test]
fn a_view_through_a_group_turns_stale_without_revealing_anything_newer() {
    let mut f = watching_through_the_group();
    f.advance(GROUP_LEASE_MS);
    f.change("alice", set_version(2));
    f.lease().set_silent(true);
    f.outbox().review_groups();
    assert_eq!(f.sent(), ["presence alice@1?"]);
    assert_eq!(f.step(), ["presence alice@2"]);
}

#[test]
fn a_watch_waits_for_the_lease_only_where_groups_can_decide() {
    let f = watching_through_the_group();
    f.advance(GROUP_LEASE_MS);
    assert!(f.outbox().missing_lease().is_some());
    f.watch.subjects.set_visibility(Visibility::Everyone);
    subscribe(f.outbox(), &f.watch.subjects, view("carol", 1, 1), BLOCKED);
    assert!(f.outbox().missing_lease().is_none());
}

#[test]
fn a_view_that_ends_without_a_lease_is_stale_until_the_renewal() {
    let mut f = watching_through_the_group();
    f.change("bob", |state| state.view.groups = vec![GroupId::new("other").unwrap()]);
    f.advance(GROUP_LEASE_MS);
    assert_eq!(f.sent(), ["presence alice@0?"]);
    assert_eq!(f.step(), ["presence alice@0"]);
}

#[test]
fn a_group_is_unsubscribed_after_its_last_follower_and_again_if_updates_continue() {
    let (mut f, unsubscribes) = (Fixture::following(100), Cell::new(0));
    let count = |_: &GroupId| unsubscribes.update(|count| count + 1);
    f.directory.unfollow(&acme(), 1);
    f.directory.tick(count);
    assert_eq!(unsubscribes.get(), 0);
    f.clock.0.fetch_add(ROSTER_EMPTY_MS, Ordering::SeqCst);
    f.directory.tick(count);
    assert_eq!(unsubscribes.get(), 1);
    let update = f.commit("alice", set_version(2));
    f.directory.apply_update(PARTITION, &update, count);
    assert_eq!(unsubscribes.get(), 2);
}
