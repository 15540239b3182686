//! What watchers are sent while this node may miss some of the home's decisions about who may see a user.

use super::{
    latest::KnownDecisions,
    outbox::Outbox,
    outbox_tests::{Watch, allowed_at, presence, sent, unblocked, user},
    subject::Subjects,
};
use rollcall_api::service::Delivery;
use rollcall_presence::Viewer;

#[test]
fn a_presence_ahead_of_the_homes_decisions_goes_only_to_viewers_allowed_since() {
    let watch = Watch::of(&["alice"]);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    alice.set_presence(&presence("alice", 5), 5, false, KnownDecisions::Partial);
    assert_eq!(watch.versions(), [], "bob was allowed at revision 1: that may have ended");
    alice.set_stale(true);
    assert_eq!(watch.versions(), [sent("alice", 1)], "what he received is stale");
    let carol =
        Watch { outbox: Outbox::new(Viewer { user: user("carol"), service: false }), subjects: Subjects::default() };
    assert!(carol.outbox.add(&watch.subjects, &user("alice"), false));
    carol.outbox.granted(&user("alice"), allowed_at(1), allowed_at(5), false);
    carol.outbox.begin([user("alice")].iter());
    assert_eq!(carol.versions(), [sent("alice", 5)], "she was allowed at that revision");
    // The home's own batch comes later. It is of an earlier revision than the response that was read.
    watch.set_presence("alice", 5, 4);
    assert_eq!(watch.versions(), [sent("alice", 5)]);
}

#[test]
fn each_watcher_is_sent_its_own_last_version_as_stale_despite_newer_versions() {
    let bob = Watch::of(&["alice"]);
    let alice = bob.subjects.get(&user("alice")).unwrap();
    alice.set_presence(&presence("alice", 5), 5, false, KnownDecisions::Partial);
    let carol =
        Watch { outbox: Outbox::new(Viewer { user: user("carol"), service: false }), subjects: Subjects::default() };
    assert!(carol.outbox.add(&bob.subjects, &user("alice"), false));
    carol.outbox.granted(&user("alice"), allowed_at(1), allowed_at(5), false);
    carol.outbox.begin([user("alice")].iter());
    assert_eq!(carol.versions(), [sent("alice", 5)], "she was allowed at that revision");
    for version in 6..100 {
        alice.set_presence(&presence("alice", version), version, false, KnownDecisions::Partial);
        assert!(alice.count_before() <= 3, "no more than watchers hold, and the one before");
    }
    assert_eq!((bob.versions(), carol.versions()), (vec![], vec![]), "either permission may have ended");
    alice.set_stale(true);
    assert_eq!((bob.versions(), carol.versions()), (vec![sent("alice", 1)], vec![sent("alice", 5)]));
    alice.complete_decisions();
    assert_eq!((bob.versions(), carol.versions()), (vec![sent("alice", 99)], vec![sent("alice", 99)]));
    assert_eq!(alice.count_before(), 0);
}

#[test]
fn a_presence_that_was_pending_when_decisions_were_lost_is_still_sent() {
    let watch = Watch::of(&["alice"]);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    watch.set_presence("alice", 5, 5);
    alice.set_presence(&presence("alice", 6), 6, false, KnownDecisions::Partial);
    alice.set_presence(&presence("alice", 7), 7, false, KnownDecisions::Partial);
    assert_eq!(watch.versions(), [sent("alice", 5)], "bob was allowed that one for certain");
    alice.complete_decisions();
    watch.set_presence("alice", 8, 8);
    alice.mark_unconfirmed();
    assert_eq!(watch.versions(), [sent("alice", 8)]);
    watch.set_presence("alice", 9, 9);
    alice.mark_unconfirmed();
    watch.decide("alice", false, 10);
    watch.decide("alice", true, 12);
    assert_eq!(watch.versions(), [], "what was before the permission ended is not sent after it");
}

#[test]
fn a_viewer_allowed_by_a_replica_sees_nothing_newer_until_the_home_confirms() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 12, 12);
    let join = |name: &str, known: Option<u64>| {
        let outbox = Outbox::new(Viewer { user: user(name), service: false });
        assert!(outbox.add(&watch.subjects, &user("alice"), true));
        outbox.granted(&user("alice"), allowed_at(1), allowed_at(10), true);
        let outdated = |confirmed| outbox.outdated(&[unblocked("alice")], confirmed).len();
        assert_eq!((outdated(false), outdated(true)), (1, 0), "the replica may have caught up");
        let shown: Vec<_> = outbox.snapshot(&[(user("alice"), known)]).iter().map(|p| (p.version, p.stale)).collect();
        (Watch { outbox, subjects: Subjects::default() }, shown)
    };
    let ((carol, unknown), (dave, nothing), (erin, same)) =
        (join("carol", None), join("dave", Some(11)), join("erin", Some(12)));
    assert_eq!((unknown, nothing, same), (vec![(0, true)], vec![], vec![]), "alice may have hidden at 11");
    let alice = watch.subjects.get(&user("alice")).unwrap();
    alice.set_stale(true);
    assert_eq!((carol.versions(), dave.versions()), (vec![], vec![]));
    assert_eq!(erin.versions(), [], "she may have guessed the version");
    watch.set_presence("alice", 13, 13);
    assert_eq!((carol.versions(), dave.versions()), (vec![], vec![]), "her home does not know that they watch");
    alice.decide(12, false, |_| Some(true));
    assert_eq!((carol.versions(), dave.versions()), (vec![], vec![]), "it has no lease");
    watch.decide("alice", true, 13);
    assert_eq!((carol.versions(), dave.versions()), (vec![sent("alice", 13)], vec![sent("alice", 13)]));
    watch.set_presence("alice", 14, 14);
    assert_eq!(carol.versions(), [sent("alice", 14)]);
}

#[test]
fn a_viewer_allowed_by_a_replica_sees_the_version_of_that_replica() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 12, 12);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    for (name, version) in [("carol", 9), ("dave", 10), ("erin", 11), ("fred", 11)] {
        let outbox = Outbox::new(Viewer { user: user(name), service: false });
        assert!(outbox.add(&watch.subjects, &user("alice"), true));
        alice.set_presence(&presence("alice", version), version, true, KnownDecisions::Ahead);
        outbox.granted(&user("alice"), allowed_at(1), allowed_at(version), true);
        let snapshot = outbox.snapshot(&[(user("alice"), None)]);
        assert_eq!((snapshot[0].version, snapshot[0].stale), (version, true));
    }
    assert_eq!((watch.versions(), alice.count_before()), (vec![sent("alice", 12)], 3));
}

#[test]
fn a_permission_from_a_replica_stays_stale_when_the_home_confirms_the_presence_for_another_viewer() {
    for (allowed, confirmed) in [(true, (1, false)), (false, (0, false))] {
        let bob = Watch::of(&["alice"]);
        let alice = bob.subjects.get(&user("alice")).unwrap();
        let outbox = Outbox::new(Viewer { user: user("carol"), service: false });
        assert!(outbox.add(&bob.subjects, &user("alice"), true));
        alice.set_presence(&presence("alice", 1), 2, true, KnownDecisions::Ahead);
        outbox.granted(&user("alice"), allowed_at(1), allowed_at(2), true);
        assert!(outbox.snapshot(&[(user("alice"), None)])[0].stale);
        let carol = Watch { outbox, subjects: Subjects::default() };
        alice.set_presence(&presence("alice", 1), 3, false, KnownDecisions::Ahead);
        assert_eq!(carol.versions(), [], "alice may have removed carol at revision 3");
        bob.decide("alice", allowed, 3);
        let Some(Delivery::Presences(shown)) = carol.poll() else { panic!("the home's decision was not sent") };
        assert_eq!((shown[0].version, shown[0].stale), confirmed);
    }
}

#[test]
fn a_home_without_a_lease_does_not_delay_updates_to_viewers_already_allowed() {
    let watch = Watch::of(&["alice"]);
    watch.subjects.get(&user("alice")).unwrap().decide(3, false, |_| Some(true));
    watch.set_presence("alice", 4, 4);
    assert_eq!(watch.versions(), [sent("alice", 4)]);
}

#[test]
fn a_watch_renewed_by_a_replica_does_not_reveal_a_version_the_home_may_have_hidden() {
    let watch = Watch::of(&["alice"]);
    watch.subjects.get(&user("alice")).unwrap().set_presence(&presence("alice", 12), 12, false, KnownDecisions::Ahead);
    watch.outbox.granted(&user("alice"), allowed_at(1), allowed_at(0), true);
    for known in [Some(1), None] {
        let shown: Vec<_> =
            watch.outbox.snapshot(&[(user("alice"), known)]).iter().map(|p| (p.version, p.stale)).collect();
        assert_eq!(shown, [(1, true)], "the end of the permission may have been lost");
    }
}

#[test]
fn a_watch_that_a_lagging_replica_renews_keeps_what_it_was_sent() {
    for known in [Some(12), None] {
        let watch = Watch::of(&["alice"]);
        watch.set_presence("alice", 12, 12);
        assert_eq!(watch.versions(), [sent("alice", 12)]);
        let alice = watch.subjects.get(&user("alice")).unwrap();
        alice.set_presence(&presence("alice", 11), 11, true, KnownDecisions::Ahead);
        watch.outbox.granted(&user("alice"), allowed_at(1), allowed_at(11), true);
        let snapshot = watch.outbox.snapshot(&[(user("alice"), known)]);
        assert_eq!((snapshot[0].version, snapshot[0].stale), (12, true));
    }
}

#[test]
fn claiming_a_future_version_does_not_reveal_it_after_a_lost_revocation() {
    let watch = Watch::of(&["alice"]);
    assert!(watch.outbox.snapshot(&[(user("alice"), Some(5))]).is_empty());
    let alice = watch.subjects.get(&user("alice")).unwrap();
    alice.set_presence(&presence("alice", 5), 5, false, KnownDecisions::Partial);
    alice.set_stale(true);
    assert_eq!(watch.versions(), []);
    watch.decide("alice", true, 5);
    assert_eq!(watch.versions(), [sent("alice", 5)], "the stale flag, once the home has allowed that version");
}

#[test]
fn a_grant_from_a_replica_takes_effect_once_the_home_confirms_the_same_revision() {
    let watch = Watch::of(&["alice"]);
    watch.outbox.granted(&user("alice"), allowed_at(1), allowed_at(10), true);
    watch.set_presence("alice", 11, 11);
    assert_eq!(watch.versions(), []);
    watch.decide("alice", true, 10);
    assert_eq!(watch.versions(), [sent("alice", 11)]);
}

#[test]
fn a_fetched_presence_is_withheld_until_the_home_confirms_that_version() {
    let watch = Watch::of(&["alice"]);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    alice.set_presence(&presence("alice", 5), 5, false, KnownDecisions::Ahead);
    assert_eq!(watch.outbox.outdated(&[unblocked("alice")], false), [unblocked("alice")]);
    // The home serves a request that was sent before it made its decision.
    alice.confirm(Some(1), 4);
    alice.complete_decisions();
    assert_eq!(watch.versions(), [], "the end of the permission may be on its way");
    alice.confirm(Some(5), 6);
    alice.complete_decisions();
    assert_eq!(watch.versions(), [sent("alice", 5)]);
}

#[test]
fn a_renewed_permission_releases_the_presence_that_arrived_before_it() {
    let watch = Watch::of(&["alice"]);
    watch.subjects.get(&user("alice")).unwrap().set_presence(&presence("alice", 5), 5, false, KnownDecisions::Ahead);
    assert_eq!(watch.versions(), []);
    watch.decide("alice", true, 5);
    assert_eq!(watch.versions(), [sent("alice", 5)]);
}

#[test]
fn a_viewer_allowed_after_a_gap_is_not_sent_the_presence_from_before_it() {
    let watch = Watch::of(&["alice"]);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    watch.decide("alice", false, 2);
    watch.set_presence("alice", 3, 3);
    assert_eq!(watch.versions(), [sent("alice", 0)]);
    // The batch with version 6 was lost.
    alice.mark_unconfirmed();
    watch.decide("alice", true, 7);
    assert_eq!(watch.versions(), []);
    alice.set_presence(&presence("alice", 6), 8, false, KnownDecisions::Partial);
    assert_eq!(watch.versions(), []);
    watch.decide("alice", true, 9);
    alice.confirm(Some(6), 9);
    assert_eq!(watch.versions(), [sent("alice", 6)]);
    alice.set_presence(&presence("alice", 10), 10, false, KnownDecisions::Partial);
    assert_eq!(watch.versions(), []);
    alice.complete_decisions();
    assert_eq!(watch.versions(), [sent("alice", 10)]);
}

#[test]
fn a_version_that_replicas_report_at_two_revisions_is_shown_to_the_viewers_of_both() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 12, 12);
    let alice = watch.subjects.get(&user("alice")).unwrap();
    let outboxes = [("carol", 9), ("dave", 11)].map(|(name, revision)| {
        let outbox = Outbox::new(Viewer { user: user(name), service: false });
        assert!(outbox.add(&watch.subjects, &user("alice"), true));
        alice.set_presence(&presence("alice", 9), revision, true, KnownDecisions::Ahead);
        outbox.granted(&user("alice"), allowed_at(1), allowed_at(revision), true);
        outbox
    });
    assert_eq!(outboxes.map(|outbox| outbox.snapshot(&[(user("alice"), None)])[0].version), [9, 9]);
}

#[test]
fn a_known_version_that_a_replica_cannot_verify_is_unconfirmed_and_then_sent_again() {
    let watch = Watch::of(&["alice"]);
    watch.set_presence("alice", 12, 12);
    let (outbox, known) = (Outbox::new(Viewer { user: user("carol"), service: false }), [(user("alice"), Some(12))]);
    assert!(outbox.add(&watch.subjects, &user("alice"), true));
    outbox.granted(&user("alice"), allowed_at(1), allowed_at(10), true);
    assert!(outbox.snapshot(&known).is_empty());
    assert_eq!(*outbox.unconfirmed(&known), [user("alice")]);
    watch.decide("alice", true, 12);
    assert_eq!(Watch { outbox, subjects: Subjects::default() }.versions(), [sent("alice", 12)]);
}
