//! What a connection is sent, and what it is not.

use super::{
    contact_changes::ContactChange,
    latest::KnownDecisions,
    outbox::{Outbox, OutboxItem},
    slot::{Decision, WatchReason},
    subject::Subjects,
};
use crate::{base::limits::DELIVERY_MAX, wire::update::CheckedUser};
use rollcall_api::service::{Delivery, GoodbyeReason};
use rollcall_presence::{PublicPresence, RoomId, Status, UserId, Viewer};
use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

pub(crate) fn user(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

/// A user that the viewer does not block.
pub(crate) fn unblocked(name: &str) -> CheckedUser {
    CheckedUser { user: user(name), blocked: false }
}

pub(crate) fn allowed_at(revision: u64) -> Decision {
    Decision { allowed: true, revision }
}

pub(crate) fn presence(name: &str, version: u64) -> PublicPresence {
    PublicPresence { status: Status::Online, since: Some(1), version, ..PublicPresence::never_seen(user(name)) }
}

pub(crate) struct Watch {
    pub(crate) subjects: Subjects,
    pub(crate) outbox: Arc<Outbox>,
}

impl Watch {
    /// A connection of bob that watches `names`. Each is allowed at revision 1 and has version 1, and the snapshot is taken.
    pub(crate) fn of(names: &[&str]) -> Self {
        let subjects = Subjects::default();
        let outbox = Outbox::new(Viewer { user: user("bob"), service: false });
        for name in names {
            assert!(outbox.add(&subjects, &user(name), true));
            subjects.get(&user(name)).unwrap().set_presence(&presence(name, 1), 1, false, KnownDecisions::Complete);
            outbox.granted(&user(name), allowed_at(1), allowed_at(1), false);
        }
        let requested: Vec<_> = names.iter().map(|n| (user(n), None)).collect();
        assert_eq!(outbox.snapshot(&requested).len(), names.len());
        Self { subjects, outbox }
    }

    pub(crate) fn set_presence(&self, name: &str, version: u64, revision: u64) {
        self.subjects.get(&user(name)).unwrap().set_presence(
            &presence(name, version),
            revision,
            false,
            KnownDecisions::Complete,
        );
    }

    pub(crate) fn decide(&self, name: &str, allowed: bool, revision: u64) {
        self.subjects.get(&user(name)).unwrap().decide(revision, true, |_| Some(allowed));
    }

    pub(crate) fn poll(&self) -> Option<Delivery> {
        match self.outbox.poll(&Context::from_waker(Waker::noop()), true) {
            Poll::Ready(OutboxItem::Delivery(delivery)) => Some(delivery),
            Poll::Ready(OutboxItem::Review) => {
                self.outbox.inner.lock().is_review_due = false;
                self.poll()
            }
            Poll::Ready(OutboxItem::Follows(_) | OutboxItem::List(_) | OutboxItem::Dnd(_)) | Poll::Pending => None,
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
    watch.decide("dave", false, 5);
    let requested = [(user("alice"), Some(4)), (user("carol"), Some(1)), (user("dave"), Some(1))];
    let snapshot = watch.outbox.snapshot(&requested);
    let versions: Vec<_> = snapshot.iter().map(|p| sent(&p.user, p.version)).collect();
    assert_eq!(versions, [sent("alice", 5), sent("dave", 0)]);
}

#[test]
fn a_revocation_is_sent_immediately_and_not_undone_by_a_late_grant() {
    let watch = Watch::of(&["alice"]);
    watch.decide("alice", false, 7);
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    watch.outbox.granted(&user("alice"), allowed_at(1), allowed_at(6), false);
    watch.set_presence("alice", 8, 8);
    assert_eq!(watch.versions(), [], "a change of a hidden user is not sent");
    watch.decide("alice", true, 9);
    assert_eq!(watch.versions(), [sent("alice", 8)]);
}

#[test]
fn a_denial_on_the_viewers_side_also_hides_the_presence() {
    let watch = Watch::of(&["alice"]);
    watch.outbox.viewer_decides(&user("alice"), Decision { allowed: false, revision: 3 });
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    watch.outbox.viewer_decides(&user("alice"), allowed_at(2));
    assert_eq!(watch.versions(), [], "an older decision changes nothing");
}

#[test]
fn a_presence_that_is_not_newer_is_dropped() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 9, 9);
    watch.set_presence("alice", 8, 8);
    assert_eq!(watch.versions(), [sent("alice", 9)]);
}

#[test]
fn a_first_decision_at_revision_zero_counts() {
    let subjects = Subjects::default();
    let outbox = Outbox::new(Viewer { user: user("bob"), service: false });
    outbox.add(&subjects, &user("bob"), true);
    subjects.get(&user("bob")).unwrap().set_presence(
        &PublicPresence::never_seen(user("bob")),
        0,
        false,
        KnownDecisions::Complete,
    );
    outbox.granted(&user("bob"), allowed_at(0), allowed_at(0), false);
    outbox.snapshot(&[(user("bob"), None)]);
    subjects.get(&user("bob")).unwrap().set_presence(&presence("bob", 1), 1, false, KnownDecisions::Complete);
    let watch = Watch { subjects, outbox };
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
            .remove(&watch.subjects, &user("alice"), WatchReason::Any, |gone| unsubscribed = Some(gone.clone()))
    );
    assert_eq!(unsubscribed, Some(user("alice")));
    assert!(watch.subjects.get(&user("alice")).is_none());
    assert_eq!(watch.subjects.watcher_count(), 1);
    assert_eq!(watch.versions(), []);
}

#[test]
fn watchers_of_one_subject_leave_in_any_order() {
    let subjects = Subjects::default();
    let viewers: Vec<_> =
        (0..5).map(|i| Outbox::new(Viewer { user: user(&format!("viewer{i}")), service: false })).collect();
    for outbox in &viewers {
        outbox.add(&subjects, &user("alice"), true);
        outbox.granted(&user("alice"), allowed_at(1), allowed_at(1), false);
        outbox.snapshot(&[(user("alice"), None)]);
    }
    for (left, gone) in [1, 4, 0].into_iter().enumerate() {
        viewers[gone].remove(&subjects, &user("alice"), WatchReason::Any, |_| panic!("others still watch"));
        let version = left as u64 + 1;
        subjects.get(&user("alice")).unwrap().set_presence(
            &presence("alice", version),
            version,
            false,
            KnownDecisions::Complete,
        );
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
    assert!(watch.outbox.add(&watch.subjects, &user("alice"), false));
    assert!(!watch.outbox.add(&watch.subjects, &user("alice"), false), "it is known as a contact");
    assert!(!watch.outbox.remove(&watch.subjects, &user("alice"), WatchReason::Contact, |_| {}));
    watch.set_presence("alice", 2, 2);
    assert_eq!(watch.versions(), [sent("alice", 2)]);
    assert_eq!(watch.outbox.explicit_with([user("alice"), user("x")].iter()), 2);
}

#[test]
fn a_contact_stays_watched_after_its_explicit_watch_is_rolled_back() {
    let (outbox, subjects) = (Outbox::new(Viewer { user: user("bob"), service: false }), Subjects::default());
    assert!(outbox.add(&subjects, &user("alice"), false));
    assert!(outbox.add(&subjects, &user("alice"), true));
    assert!(!outbox.remove(&subjects, &user("alice"), WatchReason::Explicit, |_| panic!("the contact is watched")));
    assert_eq!(outbox.explicit_with(std::iter::empty()), 0, "it does not count as requested");
    assert!(outbox.remove(&subjects, &user("alice"), WatchReason::Contact, |_| {}), "it goes with the contact");
}

#[test]
fn the_latest_change_to_a_contact_wins() {
    let outbox = Outbox::new(Viewer { user: user("bob"), service: false });
    outbox.follow([(user("alice"), ContactChange::Added { blocked: false, revision: 1 })].into_iter(), 1);
    outbox.follow([(user("alice"), ContactChange::Removed)].into_iter(), 2);
    match outbox.poll(&Context::from_waker(Waker::noop()), true) {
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
    let alice = watch.subjects.get(&user("alice")).unwrap();
    alice.set_stale(true);
    let snapshot = |known| watch.outbox.snapshot(&[(user("alice"), known)]);
    assert_eq!(snapshot(None).len(), 1);
    assert_eq!(snapshot(Some(1)).len(), 1, "the known version is reported as stale");
    assert!(snapshot(Some(5)).is_empty());
    // A replica that catches up brings versions that the client knows already.
    alice.set_presence(&presence("alice", 3), 3, true, KnownDecisions::Complete);
    assert!(watch.versions().is_empty());
    alice.set_presence(&presence("alice", 5), 5, true, KnownDecisions::Complete);
    assert_eq!(watch.versions(), [sent("alice", 5)], "that what is known is stale was not said before");
    alice.set_presence(&presence("alice", 5), 5, false, KnownDecisions::Complete);
    assert_eq!(watch.versions(), [sent("alice", 5)]);
    alice.set_presence(&presence("alice", 6), 6, false, KnownDecisions::Complete);
    assert_eq!(watch.versions(), [("alice".to_owned(), 6)]);
}

#[test]
fn updates_that_need_no_sending_do_not_delay_others() {
    let names: Vec<String> = (0..=2 * DELIVERY_MAX).map(|n| format!("user{n}")).collect();
    let watch = Watch::of(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let (last, others) = names.split_last().unwrap();
    for stale in [true, false] {
        others.iter().for_each(|name| watch.subjects.get(&user(name)).unwrap().set_stale(stale));
    }
    watch.set_presence(last, 2, 2);
    assert_eq!(watch.versions(), [sent(last, 2)]);
}

#[test]
fn a_contact_that_is_unwatched_while_it_is_being_followed_stays_unwatched() {
    let watch = Watch::of(&[]);
    let added = ContactChange::Added { blocked: false, revision: 2 };
    watch.outbox.follow([(user("al"), added)].into_iter(), 2);
    let taken = watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    assert!(matches!(taken, Poll::Ready(OutboxItem::Follows(_))));
    assert!(watch.outbox.add(&watch.subjects, &user("al"), false));
    watch.outbox.unfollow(&[user("al")]);
    watch.outbox.requeue_contacts(vec![unblocked("al"), unblocked("bea")], 2);
    let again = watch.outbox.poll(&Context::from_waker(Waker::noop()), true);
    let Poll::Ready(OutboxItem::Follows(again)) = again else { panic!("one is followed again") };
    assert_eq!(again.into_keys().collect::<Vec<_>>(), [user("bea")]);
}

#[test]
fn a_connection_that_has_stopped_following_ignores_its_contacts_until_it_follows_them_again() {
    let outbox = Outbox::new(Viewer { user: user("bob"), service: false });
    outbox.drop_contacts();
    assert!(outbox.ignores_contacts() && outbox.follow_all(vec![CheckedUser { user: user("al"), blocked: false }], 1));
    outbox.follow([(user("bea"), ContactChange::Added { blocked: false, revision: 2 })].into_iter(), 2);
    assert!(outbox.contacts().is_empty());
    outbox.accept_contact_changes();
    assert!(!outbox.ignores_contacts() && outbox.follow_all(vec![unblocked("al")], 3));
    assert_eq!(outbox.contacts(), [user("al")].into());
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
    let (bob, alice) = (Watch::of(&["alice"]), user("alice"));
    let [carol, denied] = [true, false].map(|allowed| {
        let outbox = Outbox::new(Viewer { user: user("carol"), service: false });
        outbox.add(&bob.subjects, &alice, true);
        outbox.granted(&alice, allowed_at(1), Decision { allowed, revision: 1 }, false);
        outbox.snapshot(&[(alice.clone(), None)]);
        Watch { outbox, subjects: Subjects::default() }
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
fn the_viewers_decisions_are_ordered_for_each_watch_separately() {
    let watch = Watch::of(&["alice", "carol"]);
    let decide = |name, allowed, revision| {
        watch.outbox.viewer_decides(&user(name), Decision { allowed, revision });
        watch.versions()
    };
    assert_eq!(decide("alice", false, 9), [sent("alice", 0)]);
    assert_eq!(decide("carol", false, 1), []);
    assert_eq!(decide("carol", false, 5), [sent("carol", 0)]);
    assert_eq!(decide("alice", true, 8), []);
}

#[test]
fn revisions_after_a_restore_keep_their_order() {
    let (watch, high) = (Watch::of(&["alice"]), 2 * rollcall_presence::limits::RESTORED_VERSION_MAX);
    watch.decide("alice", false, high);
    watch.decide("alice", true, high - 1);
    watch.set_presence("alice", high + 1, high + 1);
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    watch.decide("alice", true, high + 2);
    assert_eq!(watch.versions(), [sent("alice", high + 1)]);
}

#[test]
fn a_new_subject_shares_the_interned_id() {
    let (Watch { subjects, outbox }, interned) = (Watch::of(&[]), user("alice"));
    outbox.add_interned(&subjects, &user("alice"), || Some(interned.clone()), true);
    assert!(std::ptr::eq(subjects.get(&interned).unwrap().user().as_str(), interned.as_str()));
}
