//! What a connection is sent, and what it is not.

use super::{
    contact_changes::ContactChange,
    outbox::{Outbox, OutboxItem},
    slot_state::WatchReason,
    subject::{Answered, Subject},
    subjects::{AddedWatch, Subjects},
};
use crate::{
    base::limits::DELIVERY_MAX,
    time::clock::{Clock, SystemClock},
    wire::{
        subscription::{Answer, Source},
        user_view::{ListEdit, UserUpdate, UserView},
    },
};
use rollcall_api::service::{Delivery, GoodbyeReason};
use rollcall_presence::{
    ListKind, PartitionId, PublicPresence, RoomId, Status, UserId, Viewer, ring::fingerprint, visibility::Relation,
};
use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

pub(crate) const CONTACT: Relation = Relation { is_contact: true, is_blocked: false };
pub(crate) const STRANGER: Relation = Relation { is_contact: false, is_blocked: false };
pub(crate) const BLOCKED: Relation = Relation { is_contact: true, is_blocked: true };

pub(crate) fn user(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

/// An online user whose lists have the revision 1.
pub(crate) fn view(name: &str, version: u64, revision: u64) -> UserView {
    let presence =
        PublicPresence { status: Status::Online, since: Some(1), version, ..PublicPresence::never_seen(user(name)) };
    UserView { presence, revision, lists_revision: 1, groups: Vec::new() }
}

/// An update that changes no list.
pub(crate) fn update(view: UserView) -> UserUpdate {
    let (previous_lists_revision, edits, left_groups) = (view.lists_revision, Vec::new(), Vec::new());
    UserUpdate { view, previous_lists_revision, edits, left_groups, blocks: None, private: None }
}

/// An update at `revision` that gives `other` a new place on the lists of the revision `previous`.
pub(crate) fn edit(view: UserView, previous: u64, other: &str, relation: Relation) -> UserUpdate {
    let edits = vec![ListEdit { list: ListKind::Contacts, other: user(other), relation }];
    let view = UserView { lists_revision: view.revision, ..view };
    UserUpdate { previous_lists_revision: previous, edits, ..update(view) }
}

pub(crate) fn no_subjects() -> Subjects {
    Subjects::new(1, &(Arc::new(SystemClock::default()) as Arc<dyn Clock>))
}

/// The outbox of a viewer who has neither groups nor blocks.
pub(crate) fn outbox_of(name: &str, subjects: &Subjects) -> Arc<Outbox> {
    let outbox = Outbox::new(Viewer { user: user(name), service: false });
    outbox.set_viewer_lists(&view(name, 1, 1), &[], subjects.lease(PartitionId(0)));
    outbox
}

pub(crate) fn add(outbox: &Arc<Outbox>, subjects: &Subjects, user: &UserId, reason: WatchReason) -> AddedWatch {
    outbox.add(subjects, (user, subjects.locate(user)), || None, reason)
}

/// Watches a user, applies an answer with `view`, and takes the snapshot.
pub(crate) fn subscribe(outbox: &Arc<Outbox>, subjects: &Subjects, view: UserView, relation: Relation) {
    let (user, revision) = (view.user().clone(), view.revision);
    let AddedWatch { subject, slot, .. } = add(outbox, subjects, &user, WatchReason::Explicit);
    let answer = Answer { view: Some(Box::new(view)), relation: Some(relation), lists: None };
    let answered = Answered { asked: subject.question(false).1, answer: &answer, revision, source: Source::Home };
    subject.apply_answer(&answered, (outbox, slot)).unwrap();
    assert_eq!(outbox.snapshot(&[(user, None)]).len(), 1);
}

/// Applies an answer with `view` that no watcher has asked for.
pub(crate) fn refresh(subject: &Subject, view: UserView, source: Source) {
    let (revision, answer) = (view.revision, Answer { view: Some(Box::new(view)), relation: None, lists: None });
    subject
        .apply_answer_for_all(&Answered { asked: subject.question(false).1, answer: &answer, revision, source })
        .unwrap();
}

pub(crate) struct Watch {
    pub(crate) subjects: Subjects,
    pub(crate) outbox: Arc<Outbox>,
}

impl Watch {
    /// A connection of bob that watches `names`. Each has him as a contact and has version 1, and the snapshot is taken.
    pub(crate) fn of(names: &[&str]) -> Self {
        let subjects = no_subjects();
        let outbox = outbox_of("bob", &subjects);
        names.iter().for_each(|name| subscribe(&outbox, &subjects, view(name, 1, 1), CONTACT));
        Self { subjects, outbox }
    }

    /// The same for an outbox whose subjects are elsewhere.
    pub(crate) fn with(outbox: Arc<Outbox>) -> Self {
        Self { outbox, subjects: no_subjects() }
    }

    pub(crate) fn subject(&self, name: &str) -> Arc<Subject> {
        self.subjects.get(&user(name)).unwrap()
    }

    pub(crate) fn apply(&self, update: &UserUpdate) {
        let connections_of = |viewer: &UserId| Vec::from_iter((*viewer == user("bob")).then(|| self.outbox.clone()));
        self.subject(update.view.user()).apply_update(update, connections_of).unwrap();
    }

    pub(crate) fn set_presence(&self, name: &str, version: u64, revision: u64) {
        self.apply(&update(view(name, version, revision)));
    }

    fn set_blocks(&self, names: &[&str], revision: u64) {
        let blocks = Vec::from_iter(names.iter().map(|name| fingerprint(&user(name))));
        self.outbox.set_viewer_lists(&view("bob", 1, revision), &blocks, self.subjects.lease(PartitionId(0)));
    }

    /// Applies edits of bob's contacts that lead from the lists of the revision before `revision` to those of that one.
    fn edit_contacts(&self, name: &str, relation: Relation, revision: u64) {
        let update = edit(view("bob", 1, revision), revision - 1, name, relation);
        self.outbox
            .apply_own_update(&UserUpdate { blocks: Some(Vec::new()), ..update }, self.subjects.lease(PartitionId(0)));
    }

    pub(crate) fn poll(&self) -> Option<Delivery> {
        match self.outbox.poll(&Context::from_waker(Waker::noop()), true) {
            Poll::Ready(OutboxItem::Delivery(delivery)) => Some(delivery),
            Poll::Ready(OutboxItem::Review) => self.poll(),
            Poll::Ready(_) | Poll::Pending => None,
        }
    }

    /// The next versions to send, by user.
    pub(crate) fn versions(&self) -> Vec<(String, u64)> {
        match self.poll() {
            Some(Delivery::Presences(all)) => all.iter().map(|p| (p.user.to_string(), p.version)).collect(),
            other => {
                assert!(other.is_none(), "{other:?}");
                Vec::new()
            }
        }
    }
}

pub(crate) fn sent(name: &str, version: u64) -> (String, u64) {
    (name.to_owned(), version)
}

#[test]
fn only_the_latest_state_of_a_watched_user_is_pending() {
    let watch = Watch::of(&["alice", "carol"]);
    for version in 2..100 {
        watch.set_presence("alice", version, version);
    }
    watch.set_presence("carol", 2, 2);
    assert_eq!(watch.versions(), [sent("alice", 99), sent("carol", 2)]);
    assert_eq!(watch.versions(), []);
}

#[test]
fn a_presence_sent_in_a_snapshot_is_not_sent_again() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 2, 2);
    let snapshot = watch.outbox.snapshot(&[(user("alice"), None)]);
    assert_eq!(snapshot[0].version, 2);
    assert_eq!(watch.versions(), []);
}

#[test]
fn a_snapshot_after_known_versions_holds_newer_presences_and_revoked_views() {
    let watch = Watch::of(&["alice", "carol", "dave"]);
    watch.set_presence("alice", 5, 5);
    watch.apply(&edit(view("dave", 1, 5), 1, "bob", STRANGER));
    let requested = [(user("alice"), Some(4)), (user("carol"), Some(1)), (user("dave"), Some(1))];
    let snapshot = watch.outbox.snapshot(&requested);
    let versions: Vec<_> = snapshot.iter().map(|p| sent(&p.user, p.version)).collect();
    assert_eq!(versions, [sent("alice", 5), sent("dave", 0)]);
}

#[test]
fn a_revocation_is_sent_immediately_and_hides_later_changes() {
    let watch = Watch::of(&["alice"]);
    watch.apply(&edit(view("alice", 1, 7), 1, "bob", BLOCKED));
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    watch.apply(&update(UserView { lists_revision: 7, ..view("alice", 2, 8) }));
    assert_eq!(watch.versions(), [], "a change of a hidden user is not sent");
    watch.apply(&edit(view("alice", 2, 9), 7, "bob", CONTACT));
    assert_eq!(watch.versions(), [sent("alice", 2)]);
}

#[test]
fn a_denial_on_the_viewers_side_also_hides_the_presence() {
    let watch = Watch::of(&["alice"]);
    watch.set_blocks(&["alice"], 3);
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    watch.set_blocks(&[], 2);
    assert_eq!(watch.versions(), [], "older lists change nothing");
    watch.set_blocks(&[], 4);
    assert_eq!(watch.versions(), [sent("alice", 1)]);
}

#[test]
fn a_presence_that_is_not_newer_is_dropped() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 9, 9);
    watch.set_presence("alice", 8, 8);
    assert_eq!(watch.versions(), [sent("alice", 9)]);
}

#[test]
fn a_first_view_at_revision_zero_counts() {
    let watch = Watch::of(&[]);
    let never_seen =
        UserView { presence: PublicPresence::never_seen(user("bob")), lists_revision: 0, ..view("bob", 0, 0) };
    subscribe(&watch.outbox, &watch.subjects, never_seen, STRANGER);
    watch.apply(&UserUpdate { previous_lists_revision: 0, ..update(view("bob", 1, 1)) });
    assert_eq!(watch.versions(), [sent("bob", 1)]);
}

#[test]
fn unwatching_a_user_drops_pending_updates_and_unsubscribes_from_the_home() {
    let watch = Watch::of(&["alice", "carol"]);
    watch.set_presence("alice", 2, 2);
    let mut unsubscribed = None;
    assert!(
        watch
            .outbox
            .remove(&watch.subjects, &user("alice"), WatchReason::Both, |gone| unsubscribed = Some(gone.clone()))
    );
    assert_eq!(unsubscribed, Some(user("alice")));
    assert!(watch.subjects.get(&user("alice")).is_none());
    assert_eq!(watch.subjects.watcher_count(), 1);
    assert_eq!(watch.versions(), []);
}

#[test]
fn watchers_of_one_subject_leave_in_any_order() {
    let subjects = no_subjects();
    let viewers: Vec<_> = (0..5).map(|i| outbox_of(&format!("viewer{i}"), &subjects)).collect();
    viewers.iter().for_each(|outbox| subscribe(outbox, &subjects, view("alice", 1, 1), CONTACT));
    for (left, gone) in [1, 4, 0].into_iter().enumerate() {
        viewers[gone].remove(&subjects, &user("alice"), WatchReason::Both, |_| panic!("others still watch"));
        let version = left as u64 + 2;
        subjects
            .get(&user("alice"))
            .unwrap()
            .apply_update(&update(view("alice", version, version)), |_| Vec::new())
            .unwrap();
        for stays in [2, 3] {
            let polled = viewers[stays].poll(&Context::from_waker(Waker::noop()), true);
            assert!(matches!(polled, Poll::Ready(OutboxItem::Delivery(Delivery::Presences(_)))), "{stays}");
        }
        assert!(viewers[gone].poll(&Context::from_waker(Waker::noop()), true).is_pending());
    }
}

#[test]
fn a_contact_that_is_watched_explicitly_too_stays_watched() {
    let watch = Watch::of(&["alice"]);
    assert!(add(&watch.outbox, &watch.subjects, &user("alice"), WatchReason::Contact).is_new);
    assert!(
        !add(&watch.outbox, &watch.subjects, &user("alice"), WatchReason::Contact).is_new,
        "it is known as a contact"
    );
    assert!(!watch.outbox.remove(&watch.subjects, &user("alice"), WatchReason::Contact, |_| {}));
    watch.set_presence("alice", 2, 2);
    assert_eq!(watch.versions(), [sent("alice", 2)]);
    assert_eq!(watch.outbox.explicit_with([user("alice"), user("x")].iter()), 2);
}

#[test]
fn a_contact_stays_watched_after_its_explicit_watch_is_rolled_back() {
    let Watch { outbox, subjects } = Watch::of(&[]);
    assert!(add(&outbox, &subjects, &user("alice"), WatchReason::Contact).is_new);
    assert!(add(&outbox, &subjects, &user("alice"), WatchReason::Explicit).is_new);
    assert!(!outbox.remove(&subjects, &user("alice"), WatchReason::Explicit, |_| panic!("the contact is watched")));
    assert_eq!(outbox.explicit_with(std::iter::empty()), 0, "it does not count as requested");
    assert!(outbox.remove(&subjects, &user("alice"), WatchReason::Contact, |_| {}), "it goes with the contact");
}

#[test]
fn the_latest_change_to_a_contact_wins() {
    let watch = Watch::of(&[]);
    watch.outbox.begin_following(&[], 1);
    watch.edit_contacts("alice", CONTACT, 2);
    watch.edit_contacts("alice", STRANGER, 3);
    match watch.outbox.poll(&Context::from_waker(Waker::noop()), true) {
        Poll::Ready(OutboxItem::Follows(changes)) => assert_eq!(changes[&user("alice")], ContactChange::Removed),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_first_goodbye_preempts_all_other_deliveries_and_persists() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 2, 2);
    watch.outbox.goodbye(GoodbyeReason::Replaced, 0);
    watch.outbox.goodbye(GoodbyeReason::Shutdown, 5);
    for _ in 0..2 {
        let goodbye = watch.poll();
        assert!(matches!(goodbye, Some(Delivery::Goodbye { reason: GoodbyeReason::Replaced, .. })), "{goodbye:?}");
    }
}

#[test]
fn a_client_with_a_newer_version_is_not_sent_an_older_stale_presence() {
    let watch = Watch::of(&["alice"]);
    let alice = watch.subject("alice");
    watch.subjects.set_stale(PartitionId(0), true);
    let snapshot = |known| watch.outbox.snapshot(&[(user("alice"), known)]);
    assert_eq!(snapshot(None).len(), 1);
    assert_eq!(snapshot(Some(1)).len(), 1, "the known version is reported as stale");
    assert!(snapshot(Some(5)).is_empty());
    // A replica that catches up brings versions that the client knows already.
    refresh(&alice, view("alice", 3, 3), Source::Replica);
    assert!(watch.versions().is_empty());
    refresh(&alice, view("alice", 5, 5), Source::Replica);
    assert_eq!(watch.versions(), [sent("alice", 5)], "that what is known is stale was not said before");
    refresh(&alice, view("alice", 5, 5), Source::Home);
    assert_eq!(watch.versions(), [sent("alice", 5)]);
    refresh(&alice, view("alice", 6, 6), Source::Home);
    assert_eq!(watch.versions(), [("alice".to_owned(), 6)]);
}

#[test]
fn updates_that_need_no_sending_do_not_delay_others() {
    let names: Vec<String> = (0..=2 * DELIVERY_MAX).map(|n| format!("user{n}")).collect();
    let watch = Watch::of(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let last = names.last().unwrap();
    watch.subjects.set_stale(PartitionId(0), true);
    assert_eq!(watch.outbox.mark_outdated().1, names.len());
    watch.subjects.set_stale(PartitionId(0), false);
    watch.set_presence(last, 2, 2);
    assert_eq!(watch.versions(), [sent(last, 2)]);
}

#[test]
fn a_contact_that_is_unwatched_while_it_is_being_followed_stays_unwatched() {
    let watch = Watch::of(&[]);
    watch.outbox.begin_following(&[], 1);
    watch.edit_contacts("al", CONTACT, 2);
    let taken = watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    assert!(matches!(taken, Poll::Ready(OutboxItem::Follows(_))));
    assert!(add(&watch.outbox, &watch.subjects, &user("al"), WatchReason::Contact).is_new);
    watch.outbox.unfollow(&[user("al")]);
    watch.outbox.requeue_contacts(vec![user("al"), user("bea")]);
    let again = watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    let Poll::Ready(OutboxItem::Follows(again)) = again else { panic!("one is followed again") };
    assert_eq!(again.into_keys().collect::<Vec<_>>(), [user("bea")]);
}

#[test]
fn a_connection_that_has_stopped_following_ignores_its_contacts() {
    let watch = Watch::of(&[]);
    watch.outbox.begin_following(&[], 1);
    watch.outbox.stop_following();
    watch.edit_contacts("bea", CONTACT, 2);
    watch.outbox.set_contacts(&[user("al")], 3);
    assert!(watch.outbox.poll(&Context::from_waker(Waker::noop()), true).is_pending());
}

#[test]
fn a_connection_that_has_missed_an_edit_reads_its_contacts_again() {
    let watch = Watch::of(&[]);
    let poll = || watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    watch.outbox.begin_following(&[], 1);
    watch.edit_contacts("bea", CONTACT, 3);
    assert!(matches!(poll(), Poll::Ready(OutboxItem::ContactsMissed)));
    watch.outbox.set_contacts(&[user("al"), user("bea")], 3);
    let Poll::Ready(OutboxItem::Follows(changes)) = poll() else { panic!("both are followed") };
    assert_eq!(Vec::from_iter(changes.into_keys()), [user("al"), user("bea")]);
    assert!(poll().is_pending());
}

#[test]
fn a_connection_that_has_missed_the_deletion_of_its_user_drops_the_contacts() {
    let watch = Watch::of(&[]);
    add(&watch.outbox, &watch.subjects, &user("al"), WatchReason::Contact);
    watch.outbox.begin_following(&[user("al")], 1);
    let deleted = UserView { lists_revision: 0, ..view("bob", 0, 2) };
    watch.outbox.set_viewer_lists(&deleted, &[], watch.subjects.lease(PartitionId(0)));
    assert!(watch.outbox.lacks_contacts());
    watch.outbox.set_contacts(&[], 0);
    let polled = watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    assert!(
        matches!(polled, Poll::Ready(OutboxItem::Follows(changes)) if changes[&user("al")] == ContactChange::Removed)
    );
    assert!(!watch.outbox.lacks_contacts());
}

#[test]
fn room_updates_alternate_with_presences() {
    let watch = Watch::of(&["alice"]);
    let room = RoomId::new("chat").unwrap();
    watch.outbox.notify_removed(room.clone());
    let mut deliveries = (2..=4).map(|version| {
        watch.set_presence("alice", version, version);
        watch.poll().unwrap()
    });
    assert!(matches!(deliveries.next(), Some(Delivery::Presences(_))));
    assert!(matches!(deliveries.next(), Some(Delivery::RoomRemoved(removed)) if removed == room));
    assert!(matches!(deliveries.next(), Some(Delivery::Presences(_))));
}

#[test]
fn a_user_who_is_watched_again_is_not_reported_as_unwatched_afterwards() {
    let watch = Watch::of(&["alice", "carol"]);
    watch.outbox.notify_unwatched(vec![user("alice"), user("carol")]);
    watch.outbox.snapshot(&[(user("alice"), None)]);
    let Some(Delivery::Unwatched(users)) = watch.poll() else { panic!("nothing was sent") };
    assert_eq!(users, [user("carol")]);
}

#[test]
fn a_change_is_encoded_once_and_freed_after_its_last_watcher() {
    let bob = Watch::of(&["alice"]);
    let [carol, denied] = [("carol", CONTACT), ("dave", STRANGER)].map(|(name, relation)| {
        let outbox = outbox_of(name, &bob.subjects);
        subscribe(&outbox, &bob.subjects, view("alice", 1, 1), relation);
        Watch::with(outbox)
    });
    bob.set_presence("alice", 2, 2);
    let (Some(Delivery::Presences(one)), Some(Delivery::Presences(other))) = (bob.poll(), carol.poll()) else {
        panic!("both are sent the change")
    };
    assert!(Arc::ptr_eq(&one[0], &other[0]));
    assert_eq!(denied.versions(), []);
    assert_eq!(Arc::strong_count(&one[0]), 2, "the subject holds it no longer");
}

#[test]
fn a_new_subject_shares_the_interned_id() {
    let (Watch { subjects, outbox }, interned) = (Watch::of(&[]), user("alice"));
    outbox.add(
        &subjects,
        (&user("alice"), subjects.locate(&interned)),
        || Some(interned.clone()),
        WatchReason::Contact,
    );
    assert!(std::ptr::eq(subjects.get(&interned).unwrap().user().as_str(), interned.as_str()));
}
