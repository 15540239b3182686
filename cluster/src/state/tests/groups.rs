//! Tests how group membership is stored: the index against a model, the cost of reads, long values, and marks.

use super::{Replica, id, ids, put_status};
use crate::base::limits::VALUE_MAX_BYTES;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rollcall_presence::{
    Command, Correction, Entry, GroupId, Intent, Policy, UnixMs, UserId, limits::GROUP_MARK_RETENTION_S,
};
use std::collections::BTreeSet;

pub(super) fn group(name: &str) -> GroupId {
    GroupId::new(name).unwrap()
}

pub(super) fn change(add: Vec<GroupId>, remove: Vec<GroupId>) -> Intent {
    Intent::ChangeGroups { add, remove, max: 1_000 }
}

fn run_at(replica: &mut Replica, at: UnixMs, correction: Correction, user: &UserId, intent: Intent) {
    let commands = vec![Command { user: user.clone(), term: 1, at, key: None, intent }];
    replica.apply(&Entry { protocol_version: 5, policy: Policy::default(), correction, commands });
}

#[test]
fn the_index_and_the_users_agree_with_a_model() {
    let (groups, users) = (["a", "a+", "ab"].map(group), ["al", "al+", "bo", "cy"].map(id));
    let (mut replica, mut model, rng) = (Replica::new(1 << 20), BTreeSet::new(), &mut ChaCha8Rng::seed_from_u64(1));
    replica.run(4, &users[0], put_status("unpacked"));
    for step in 0..400 {
        let (group, user) = (&groups[rng.random_range(0..3)], &users[rng.random_range(0..4)]);
        match rng.random_range(0..10) {
            0 => {
                // A home may still propose with the older version.
                replica.run(4 + step % 2, user, Intent::DeleteUser);
                model.retain(|(_, member)| member != user);
            }
            1..4 => {
                replica.run(5, user, change(Vec::new(), vec![group.clone()]));
                model.remove(&(group.clone(), user.clone()));
            }
            _ => {
                replica.run(5, user, change(vec![group.clone()], Vec::new()));
                model.insert((group.clone(), user.clone()));
            }
        }
        replica.state.read(|view| {
            assert!(view.groups(user).unwrap().iter().eq(model.iter().filter(|of| of.1 == *user).map(|of| &of.0)));
            for (group, after) in groups.iter().flat_map(|group| [(group, None), (group, Some(user))]) {
                let members = model.iter().filter(|of| of.0 == *group && Some(&of.1) > after).map(|of| &of.1);
                assert!(view.group_members(group, after, 3).unwrap().iter().eq(members.take(3)));
            }
        });
        if step % 50 == 49 {
            replica.restart();
        }
    }
}

#[test]
fn the_longest_list_is_split_and_a_deletion_leaves_only_a_tombstone_for_a_day() {
    let (mut replica, alice) = (Replica::new(0), id("alice"));
    replica.run(4, &alice, Intent::DeleteUser);
    assert_eq!(replica.rows(), [], "an older protocol version stores no mark");
    let groups: Vec<_> = ids(0..1_000, 128).iter().map(|id| group(id)).collect();
    replica.run(5, &alice, change(groups.clone(), Vec::new()));
    assert!(replica.rows().iter().all(|(_, value)| value.len() <= VALUE_MAX_BYTES));
    assert_eq!(*replica.state.read(|view| view.groups(&alice)).unwrap(), *groups);
    replica.run(5, &alice, Intent::DeleteUser);
    assert_eq!(replica.rows().len(), 2, "with the conversion's row");
    let day = GROUP_MARK_RETENTION_S * 1_000;
    let expired = |now| replica.state.read(|view| view.expired(None, 9, now, u64::MAX, u32::MAX)).unwrap().remains;
    assert_eq!((expired(day - 1), expired(day)), (vec![], vec![alice.clone()]));
    run_at(&mut replica, day, Correction::None, &alice, Intent::DropExpired);
    assert_eq!(replica.rows().len(), 1);
}

#[test]
fn the_scan_after_a_time_correction_finds_a_tombstone_dated_in_the_future() {
    let (mut replica, alice) = (Replica::new(0), id("alice"));
    let is_ahead =
        |replica: &Replica| replica.state.read(|view| view.expired(None, 9, 5, u64::MAX, u32::MAX)).unwrap().is_ahead;
    run_at(&mut replica, 3_600_000, Correction::None, &alice, change(Vec::new(), vec![group("acme")]));
    run_at(&mut replica, 5, Correction::Present(5), &id("bob"), Intent::DropExpired);
    assert!(is_ahead(&replica));
    run_at(&mut replica, 5, Correction::None, &alice, Intent::DropExpired);
    assert!(!is_ahead(&replica));
}
