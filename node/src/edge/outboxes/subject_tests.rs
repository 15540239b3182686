//! How a subject takes updates and answers that come late, twice or after a gap.

use super::{
    group_lease::Times,
    outbox_tests::{
        BLOCKED, CONTACT, STRANGER, Watch, add, edit, no_subjects, outbox_of, refresh, sent, subscribe, update, user,
        view,
    },
    slot_state::WatchReason,
    subject::{Answered, MissedEdits, Unusable},
    subjects::{AddedWatch, Subjects},
};
use crate::{
    time::clock::Clock,
    wire::{
        subscription::{Answer, EntryDigest, ListDigests, Source},
        user_view::{ListEdit, UserUpdate, UserView},
    },
};
use rollcall_presence::{GroupId, ListKind, PartitionId, PublicPresence, Visibility, partition_of};
use std::{cell::Cell, collections::HashMap, sync::Arc};

#[test]
fn an_update_after_a_lost_block_is_refused_until_the_whole_lists_arrive() {
    let watch = Watch::of(&["alice"]);
    let (alice, later) = (watch.subject("alice"), UserView { lists_revision: 2, ..view("alice", 2, 3) });
    assert_eq!(alice.apply_update(&update(later.clone()), |_| Vec::new()), Err(MissedEdits));
    let answer = |lists| {
        let answer = Answer { view: Some(Box::new(later.clone())), relation: None, lists };
        let asked = alice.question_again().1;
        alice.apply_answer_for_all(&Answered { asked, answer: &answer, revision: 3, source: Source::Home })
    };
    assert_eq!((answer(None), watch.versions()), (Err(Unusable::NeedsLists), vec![]));
    let bob = vec![EntryDigest::of(&user("bob"))];
    let lists = Box::new(ListDigests { contacts: bob.clone(), blocks: bob });
    assert_eq!((answer(Some(lists)), watch.versions()), (Ok(()), vec![sent("alice", 0)]));
}

#[test]
fn a_late_answer_does_not_undo_a_block() {
    let watch = Watch::of(&[]);
    subscribe(&outbox_of("carol", &watch.subjects), &watch.subjects, view("alice", 1, 1), CONTACT);
    let AddedWatch { subject, slot, .. } = add(&watch.outbox, &watch.subjects, &user("alice"), WatchReason::Explicit);
    let (asked, answer) = (subject.question(false).1, Answer { view: None, relation: Some(CONTACT), lists: None });
    watch.apply(&edit(view("alice", 2, 2), 1, "bob", BLOCKED));
    let answered = Answered { asked, answer: &answer, revision: 1, source: Source::Home };
    assert_eq!(subject.apply_answer(&answered, (&watch.outbox, slot)), Ok(()));
    assert_eq!(watch.outbox.snapshot(&[(user("alice"), None)])[0].version, 0);
}

#[test]
fn a_relation_from_the_replica_does_not_undo_a_block() {
    let watch = Watch::of(&[]);
    subscribe(&outbox_of("carol", &watch.subjects), &watch.subjects, view("alice", 1, 1), CONTACT);
    let AddedWatch { subject, slot, .. } = add(&watch.outbox, &watch.subjects, &user("alice"), WatchReason::Contact);
    let read_at = subject.subscribed_stamp().unwrap().lists_revision;
    watch.apply(&edit(view("alice", 2, 2), 1, "bob", BLOCKED));
    assert!(!subject.set_relation_at(read_at, CONTACT, (&watch.outbox, slot)));
    assert_eq!(watch.outbox.snapshot(&[(user("alice"), None)])[0].version, 0);
}

#[test]
fn a_user_who_was_deleted_and_came_back_has_none_of_the_old_contacts() {
    let watch = Watch::of(&["alice"]);
    watch.apply(&edit(view("alice", 9, 9), 0, "carol", CONTACT));
    assert_eq!(watch.versions(), [sent("alice", 0)]);
}

#[test]
fn a_user_who_blocks_the_viewer_turns_stale_exactly_when_an_unknown_one_does() {
    for (visibility, expected) in [(Visibility::Contacts, 0), (Visibility::Everyone, 2)] {
        let watch = Watch::of(&[]);
        watch.subjects.set_visibility(visibility);
        let unknown = UserView { presence: PublicPresence::never_seen(user("nobody")), ..view("nobody", 0, 1) };
        subscribe(&watch.outbox, &watch.subjects, unknown.clone(), STRANGER);
        subscribe(&watch.outbox, &watch.subjects, view("alice", 1, 1), BLOCKED);
        for stale in [true, false] {
            watch.subjects.set_stale(PartitionId(0), stale);
            watch.outbox.mark_outdated();
            assert_eq!(watch.versions().len(), expected);
            refresh(&watch.subject("nobody"), unknown.clone(), Source::Home);
            assert_eq!(watch.versions(), [], "an answer about one of them changes nothing");
        }
    }
}

#[test]
fn an_update_that_changes_no_presence_does_not_end_staleness() {
    let watch = Watch::of(&["alice"]);
    watch.subjects.set_stale(PartitionId(0), true);
    watch.outbox.mark_outdated();
    assert_eq!(watch.versions(), [sent("alice", 1)]);
    watch.set_presence("alice", 1, 2);
    assert_eq!(watch.versions(), []);
}

struct StoppedClock;

impl Clock for StoppedClock {
    fn unix_ms(&self) -> u64 {
        0
    }

    fn monotonic_ms(&self) -> u64 {
        0
    }
}

#[test]
fn before_any_barrier_a_presence_through_a_group_is_as_stale_as_its_partition() {
    let clock: Arc<dyn Clock> = Arc::new(StoppedClock);
    let subjects = Subjects::new(2, &clock);
    let in_group = |name| UserView { groups: vec![GroupId::new("acme").unwrap()], ..view(name, 1, 2) };
    let lost = partition_of(&user("alice"), 2);
    let (outbox, viewers_lease) = (outbox_of("bob", &subjects), subjects.lease(PartitionId(1 - lost.0)));
    outbox.set_viewer_lists(&in_group("bob"), &[], viewers_lease);
    subscribe(&outbox, &subjects, in_group("alice"), STRANGER);
    subjects.set_stale(lost, true);
    viewers_lease.renew(Times::now(&*clock));
    let shown = outbox.snapshot(&[(user("alice"), None)]);
    assert_eq!((shown[0].version, shown[0].stale), (1, true));
}

#[test]
fn edits_reach_only_the_watchers_that_they_name() {
    let subjects = no_subjects();
    let names = Vec::from_iter((0..5_000).map(|n| format!("viewer{n}")));
    let outboxes: HashMap<_, _> = names.iter().map(|name| (user(name), outbox_of(name, &subjects))).collect();
    outboxes.values().for_each(|outbox| subscribe(outbox, &subjects, view("alice", 1, 1), CONTACT));
    for (revision, relation) in [(2, STRANGER), (3, CONTACT)] {
        let edit_of = |name: &String| ListEdit { list: ListKind::Contacts, other: user(name), relation };
        let edits = names[..1_000].iter().map(edit_of).collect();
        let update = UserUpdate { edits, ..edit(view("alice", 1, revision), revision - 1, "bob", relation) };
        let lookups = Cell::new(0);
        let connections_of = |viewer: &_| {
            lookups.update(|count| count + 1);
            vec![Arc::clone(&outboxes[viewer])]
        };
        subjects.get(&user("alice")).unwrap().apply_update(&update, connections_of).unwrap();
        let woken = outboxes.values().filter(|outbox| outbox.poll_pending(&noop(), false).is_ready());
        assert_eq!((lookups.get(), woken.clone().count()), (1_000, 1_000));
        for outbox in woken {
            assert_eq!(Watch::with(outbox.clone()).versions(), [sent("alice", u64::from(relation.is_contact))]);
        }
    }
}

fn noop() -> std::task::Context<'static> {
    std::task::Context::from_waker(std::task::Waker::noop())
}
