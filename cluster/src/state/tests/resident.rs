//! Tests which reads memory serves, how users are loaded, and who is evicted.

use super::{Replica, add, change_list, id, ids, open, put_status, replica::MemoryDisk};
use crate::{
    base::limits::ADMIT_ONE_IN,
    state::{resident::budget::ResidentStats, rows::Rows, view::View},
    storage::metadata::StateHeader,
};
use rollcall_presence::{EndCause, Intent, ListKind, ManualStatus, Meta, SessionId, StatusWrite, UserId};
use std::sync::Arc;

fn with_budget(bytes: u64) -> (Arc<MemoryDisk>, Replica) {
    let disk = Arc::new(MemoryDisk::default());
    (Arc::clone(&disk), Replica::on(disk, bytes))
}

fn stats(replica: &Replica) -> ResidentStats {
    let mut stats = replica.budget.stats();
    replica.state.with_rows(|rows| rows.add_resident_stats(&mut stats));
    stats
}

fn load(replica: &Replica) {
    while replica.state.needs_loading() {
        replica.state.with_rows(Rows::load_slice).unwrap();
    }
}

fn is_resident(replica: &Replica, user: &UserId) -> bool {
    replica.state.with_rows(|rows| rows.resident.read().user(user.as_bytes()).is_some())
}

/// Whether `viewer` is a contact of `user`, read on behalf of that viewer.
fn sees(view: &View<'_>, viewer: &UserId, user: &UserId) -> bool {
    let viewed = view.as_viewer(viewer, user, |subject| Ok(subject.lists(ListKind::Contacts, viewer)?.then_some(())));
    viewed.unwrap().permitted.is_some()
}

#[test]
fn a_state_that_changes_while_it_is_loaded_needs_no_disk_afterward() {
    let ((disk, mut replica), users) = (with_budget(1 << 24), ids(0..400, 8));
    for user in users.iter().step_by(2) {
        replica.run(5, user, add(0..44));
    }
    replica.restart();
    replica.state.with_rows(|rows| assert!(rows.load_slice().unwrap() && rows.load_slice().unwrap()));
    assert_eq!(stats(&replica).loading_replicas, 1);
    for user in users.iter().skip(1).step_by(2) {
        replica.run(5, user, add(0..44));
    }
    load(&replica);
    *disk.reads.lock() = (0, 0);
    for user in &users {
        replica.run(5, user, open("a"));
        replica.run(5, user, add(44..45));
        replica.state.read(|view| {
            assert_eq!(view.contacts(user, 99).unwrap(), ids(0..45, 25));
            assert!(
                sees(view, &ids(7..8, 25)[0], user)
                    && !sees(view, &id("stranger"), user)
                    && !sees(view, user, &id("unknown"))
            );
            assert!(view.user_groups(user).unwrap().list.is_empty());
        });
    }
    assert_eq!(replica.state.read(|view| view.live_users(None, 999)).unwrap(), users);
    assert_eq!((*disk.reads.lock(), stats(&replica).users), ((0, 0), 400));
}

#[test]
fn offline_and_unwatched_users_are_evicted_first() {
    const BUDGET: u64 = 40_000;
    let users = 375 * ADMIT_ONE_IN as usize;
    let (mut replica, online, watched) = (Replica::new(BUDGET), ids(0..10, 9), id("watched"));
    online.iter().for_each(|user| replica.run(5, user, open("a")));
    seen_and_offline(&mut replica, &watched);
    for user in ids(0..users, 8) {
        assert!(replica.state.read(|view| sees(view, &id("friend"), &watched)));
        replica.run(5, &user, add(0..3));
        assert!(stats(&replica).bytes <= BUDGET && is_resident(&replica, &watched));
    }
    assert!(stats(&replica).evictions > 300 && online.iter().all(|user| is_resident(&replica, user)));

    // With fewer users, all fit again.
    load(&replica);
    ids(20..users, 8).iter().for_each(|user| replica.run(4, user, Intent::DeleteUser));
    load(&replica);
    assert!(ids(0..20, 8).iter().all(|user| is_resident(&replica, user)));
}

#[test]
fn the_id_of_a_listed_user_is_shared() {
    let (mut replica, friend) = (Replica::new(1 << 20), id("friend"));
    assert_eq!(replica.budget.interned_id(&friend), None);
    seen_and_offline(&mut replica, &id("alice"));
    let [one, other] = [(); 2].map(|()| replica.budget.interned_id(&id("friend")).unwrap());
    assert!(one == friend && std::ptr::eq(one.as_str(), other.as_str()));
}

fn seen_and_offline(replica: &mut Replica, user: &UserId) {
    replica.run(5, user, change_list(ListKind::Contacts, vec![id("friend")], Vec::new()));
    replica.run(5, user, open("a"));
    let session = SessionId::new("a").unwrap();
    replica.run(5, user, Intent::EndSession { session, attachment: None, cause: EndCause::Expired, last_contact: 0 });
}

#[test]
fn unless_all_users_are_resident_hidden_ones_cost_the_reads_of_absent_ones() {
    let (disk, mut replica) = with_budget(1 << 20);
    let [offline, invisible, online, unknown] = ["offline", "invisible", "online", "unknown"].map(id);
    [&offline, &invisible, &online].into_iter().for_each(|user| seen_and_offline(&mut replica, user));
    replica.run(5, &online, add(0..1_000));
    replica.restart();
    let hide = Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None));
    replica.run(5, &invisible, hide);
    [&invisible, &online].into_iter().for_each(|user| replica.run(5, user, open("b")));
    assert!(is_resident(&replica, &invisible) && !is_resident(&replica, &offline));
    let reads = |viewer: &str, user: &UserId| {
        *disk.reads.lock() = (0, 0);
        assert_eq!(replica.state.read(|view| sees(view, &id(viewer), user)), viewer == "friend");
        *disk.reads.lock()
    };
    assert_eq!([reads("invisible", &invisible), reads("friend", &online)], [(0, 0); 2]);
    for wanted in [(1, 3), (0, 0)] {
        assert_eq!([&offline, &invisible, &online, &unknown].map(|user| reads("stranger", user)), [(1, 1); 4]);
        assert_eq!([&offline, &invisible].map(|user| reads("friend", user)), [wanted; 2]);
    }
}

#[test]
fn an_id_is_freed_with_its_last_reference_and_never_mistaken_for_its_successor() {
    let (mut replica, [alice, bob]) = (Replica::new(1 << 20), ["alice", "bob"].map(id));
    replica.run(5, &alice, add(0..900));
    replica.run(5, &bob, add(0..2));
    replica.run(5, &alice, Intent::DeleteUser);
    replica.run(5, &alice, add(1_000..1_900));
    replica.run(5, &bob, put_status("unrelated"));
    replica.state.read(|view| {
        assert_eq!(view.contacts(&bob, 9).unwrap(), ids(0..2, 25));
        assert!(ids(0..900, 25).iter().all(|former| !sees(view, former, &alice)));
    });
    replica.state.switch(StateHeader { epoch: 1, ..StateHeader::default() });
    assert_eq!((stats(&replica).bytes, replica.state.read(|view| view.resident_record(&bob)).unwrap()), (0, None));
}

#[test]
fn loading_seeks_past_a_long_history_to_the_groups_behind_it() {
    let ((disk, mut replica), alice, acme) = (with_budget(1 << 20), id("alice"), super::groups::group("acme"));
    replica.run(5, &alice, super::groups::change(vec![acme.clone()], Vec::new()));
    replica.run(5, &alice, open("a"));
    (0..400).for_each(|n| replica.run(5, &alice, put_status(&n.to_string())));
    replica.restart();
    *disk.reads.lock() = (0, 0);
    load(&replica);
    assert_eq!(*replica.state.read(|view| view.groups(&alice)).unwrap(), [acme]);
    assert_eq!(*disk.reads.lock(), (0, 3), "the indexes, the user, and the rest after the history");
}

/// The revisions at which the shortcut has a relation, each with whether the viewer is a contact and whether it is blocked.
fn shortcuts(replica: &Replica, viewer: &str, user: &UserId, was_seen: bool) -> Vec<(u64, (bool, bool))> {
    let at = |revision| {
        let relation = replica.state.read(|view| view.relation_at(&id(viewer), user, revision, was_seen))?;
        Some((revision, (relation.is_contact, relation.is_blocked)))
    };
    (0..20).filter_map(at).collect()
}

#[test]
fn the_shortcuts_follow_lists_and_restarts() {
    let (mut replica, [alice, friend]) = (Replica::new(1 << 20), ["alice", "friend"].map(id));
    seen_and_offline(&mut replica, &alice);
    replica.restart();
    load(&replica);
    assert_eq!(shortcuts(&replica, "stranger", &alice, true), [(1, (false, false))]);
    for (intent, relation) in [
        (open("b"), (true, false)),
        (change_list(ListKind::Blocks, vec![friend.clone()], Vec::new()), (true, true)),
        (change_list(ListKind::Blocks, Vec::new(), vec![friend.clone()]), (true, false)),
        (change_list(ListKind::Contacts, Vec::new(), vec![friend.clone()]), (false, false)),
        (change_list(ListKind::Contacts, vec![friend.clone()], Vec::new()), (true, false)),
        (Intent::DeleteUser, (false, false)),
    ] {
        replica.run(rollcall_presence::PROTOCOL_VERSION, &alice, intent);
        let record = replica.state.read(|view| view.record(&alice)).unwrap();
        let stamp = record.map(|record| (record.shown.version, record.revisions.lists));
        assert_eq!(replica.state.read(|view| view.stamps(&[&id("unknown"), &alice])), [None, stamp]);
        let revision = stamp.map_or(0, |(_, revision)| revision);
        assert_eq!(shortcuts(&replica, "friend", &alice, true), [(revision, relation)]);
    }
}

#[test]
fn unless_all_users_are_resident_the_shortcut_serves_only_viewers_who_see_a_presence() {
    let (mut replica, [online, invisible, blocker]) =
        (Replica::new(1 << 20), ["online", "invisible", "blocker"].map(id));
    [&online, &invisible, &blocker].into_iter().for_each(|user| seen_and_offline(&mut replica, user));
    replica.restart();
    let hide = Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None));
    replica.run(5, &invisible, hide);
    replica.run(5, &blocker, change_list(ListKind::Blocks, vec![id("friend")], Vec::new()));
    [&online, &invisible, &blocker].into_iter().for_each(|user| replica.run(5, user, open("b")));
    assert_eq!(shortcuts(&replica, "friend", &online, true), [(1, (true, false))]);
    for (viewer, user, was_seen) in [
        ("friend", &online, false),
        ("stranger", &online, true),
        ("friend", &invisible, true),
        ("friend", &blocker, true),
        ("friend", &id("unknown"), false),
    ] {
        assert_eq!(shortcuts(&replica, viewer, user, was_seen), [], "{viewer} watches {user}");
    }
}
