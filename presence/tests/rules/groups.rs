//! Group membership: an old token cannot undo a removal, and a mark neither makes a user exist nor stays forever.

use crate::{
    encoding::golden_bytes::golden,
    restoring::parts,
    step::{any_history, group},
    world::{Stored, World},
};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    ChangedRow, GroupId, GroupMark, Intent, Rejection, UserGroups, UserRecord,
    groups::ActiveGroups,
    limits::{GROUP_MARK_RETENTION_S, GROUP_REMOVALS_MAX, ISSUED_AHEAD_MAX_S},
    outcome::Capacity,
};

/// The second at which a world begins.
const START_S: u64 = 1_000;

fn groups(numbers: &[u8]) -> Vec<GroupId> {
    numbers.iter().copied().map(group).collect()
}

fn change(add: &[u8], remove: &[u8]) -> Intent {
    Intent::ChangeGroups { add: groups(add), remove: groups(remove), max: 9 }
}

fn claim(claimed: &[u8], issued_at_s: u64) -> Intent {
    Intent::SetGroups { groups: groups(claimed), issued_at_s, max: 9 }
}

/// The claim of a token whose groups are kept for 100 s.
fn active(named: &[u8], issued_at_s: u64) -> Intent {
    Intent::UseGroups { claim: ActiveGroups { groups: groups(named), issued_at_s, keep_s: 100 }, max: 3 }
}

/// Applies `intent` to the first user, and checks that exactly these groups result.
#[track_caller]
fn expect(world: &mut World, intent: Intent, expected: &[u8]) {
    assert_eq!(Vec::from_iter(world.put(0, intent).after.members), groups(expected));
}

#[test]
fn a_later_token_sets_the_list_an_equal_one_only_removes_and_an_older_one_does_nothing() {
    let world = &mut World::new();
    expect(world, claim(&[0, 1], 900), &[0, 1]);
    expect(world, claim(&[], 899), &[0, 1]);
    expect(world, claim(&[1, 2], 900), &[1]);
    expect(world, claim(&[1, 2], 901), &[1, 2]);
    assert!(world.put(0, claim(&[2, 1, 2], 950)).outcome.rows.is_empty(), "an equal list writes nothing");
    expect(world, claim(&[3], 902), &[3]);
}

#[test]
fn a_service_call_outranks_tokens_up_to_its_own_second_even_if_it_changes_nothing() {
    let world = &mut World::new();
    world.clock += 999;
    expect(world, change(&[], &[0]), &[]);
    assert_eq!((world.ledger.users, &world.users[0].record), (0, &None), "a mark is not a user");
    expect(world, claim(&[1], START_S), &[]);
    expect(world, claim(&[1], START_S + 1), &[1]);
    assert_eq!(world.ledger.users, 1);
}

#[test]
fn a_token_from_a_clock_that_is_ahead_cannot_undo_a_removal_or_lock_out_other_tokens() {
    let world = &mut World::new();
    expect(world, claim(&[0, 1], START_S + 60), &[0, 1]);
    expect(world, change(&[], &[0]), &[1]);
    expect(world, claim(&[0, 1], START_S + 60), &[1]);
    for far_ahead in [START_S + ISSUED_AHEAD_MAX_S + 1, u64::MAX] {
        expect(world, claim(&[0], far_ahead), &[]);
    }
    expect(world, claim(&[2], START_S + 61), &[2]);
}

#[test]
fn the_mark_of_a_deleted_user_lasts_a_day_and_that_of_an_existing_one_stays() {
    let world = &mut World::new();
    world.put(1, change(&[0], &[]));
    expect(world, claim(&[0, 1], 900), &[0, 1]);
    expect(world, Intent::DeleteUser, &[]);
    world.clock += GROUP_MARK_RETENTION_S * 1_000 - 1;
    world.put(0, Intent::DropExpired);
    expect(world, claim(&[0, 1], 901), &[]);
    assert_eq!(world.ledger.users, 1, "the token does not bring the user back");
    world.clock += 1;
    assert_eq!(Stored { deletion: None, ..world.put(0, Intent::DropExpired).after }, Stored::default());
    assert!(world.put(1, Intent::DropExpired).outcome.rows.is_empty());
}

#[test]
fn a_time_correction_lowers_the_mark_to_the_present() {
    let world = &mut World::new();
    world.clock += 3_600_000;
    world.put(0, change(&[0], &[1]));
    world.clock = START_S * 1_000;
    world.correct(world.clock);
    assert!(!world.put(0, Intent::DropExpired).after.groups.is_ahead(world.clock));
    expect(world, claim(&[0, 2], START_S), &[0]);
    expect(world, claim(&[0, 1, 2], START_S + 1), &[0, 2]);
    expect(world, claim(&[0, 1], START_S + 11), &[0, 1]);
}

#[test]
fn the_limit_rejects_only_additions() {
    let world = &mut World::new();
    world.put(0, change(&[0, 1, 2], &[]));
    world.clock += 5_000;
    let add = Intent::ChangeGroups { add: groups(&[3]), remove: Vec::new(), max: 3 };
    for intent in [add, Intent::SetGroups { groups: groups(&[0, 3]), issued_at_s: START_S + 1, max: 1 }] {
        let done = world.put(0, intent);
        assert!(matches!(done.outcome.reply, Err(Rejection::LimitExceeded { what: Capacity::Groups, .. })));
        assert_eq!(done.after, done.before);
    }
    expect(world, Intent::ChangeGroups { add: groups(&[1]), remove: groups(&[0]), max: 1 }, &[1, 2]);
}

#[test]
fn a_restore_replaces_the_groups_and_keeps_the_higher_mark_and_the_removals() {
    let mut old = World::new();
    old.put(0, change(&[0, 1], &[2]));
    for (mark_s, new_clock) in [(START_S, 5_000), (START_S + 9, (START_S + 9) * 1_000)] {
        let mut new = World { clock: new_clock, ..World::new() };
        new.put(0, change(&[1, 2], &[]));
        for part in parts(&old.users[0], 1, true) {
            new.put(0, Intent::Restore(Box::new(part), None));
        }
        assert_eq!(new.users[0].groups.list, old.users[0].groups.list);
        expect(&mut new, claim(&[0, 1, 3], mark_s), &[0, 1]);
        expect(&mut new, claim(&[2, 3], mark_s + 1), &[3]);
    }
}

#[test]
fn the_bytes_of_groups_are_pinned() {
    golden(&change(&[0], &[1]), "14 01026730 01026731 09");
    golden(&claim(&[0], 7), "15 01026730 07 09");
    golden(&Rejection::LimitExceeded { what: Capacity::Groups, max: 1 }, "030301");
    let stored = UserGroups {
        list: vec![(group(0), 5)],
        mark: Some(GroupMark { at_s: 6, is_deletion: false }),
        ..UserGroups::default()
    };
    golden(&stored, "0102673005 010600");
    for (has_profile, flag) in [(false, "02"), (true, "03")] {
        let record = UserRecord { has_profile, groups: 7, ..UserRecord::unknown() };
        golden(&record, &format!("0000027b7d000000000300000000000000 {flag} 07"));
    }
    let mut part = parts(&Stored { record: Some(UserRecord::unknown()), ..Stored::default() }, 1, false).remove(0);
    part.groups = stored;
    golden(&part, "0900000000 000000 03 0102673005010600 0000027b7d00 0000 03000000 00 00");
    part.last = None;
    golden(&part, "0900000000 000000 02 0102673005010600");
}

#[test]
fn the_bytes_of_expiring_groups_and_removals_are_pinned() {
    golden(&active(&[0], 7), "17 01026730 07 64 03");
    let mut stored =
        UserGroups { list: vec![(group(0), 5)], expiring: [(group(0), 7)].into(), ..UserGroups::default() };
    golden(&stored, "0102673005 02 0102673007 00");
    (stored.mark, stored.removed) = (Some(GroupMark { at_s: 6, is_deletion: false }), [(group(1), 8)].into());
    golden(&stored, "0102673005 03 0102673007 0102673108 0600");
}

#[test]
fn a_token_up_to_ten_seconds_after_a_removal_adds_only_its_other_groups() {
    for token in [claim, active] {
        let world = &mut World::new();
        expect(world, change(&[], &[0]), &[]);
        expect(world, Intent::DeleteUser, &[]);
        world.clock += 3_600_000;
        expect(world, token(&[0, 1], START_S + 3), &[1]);
        expect(world, token(&[0, 1, 2], START_S + 10), &[1, 2]);
        expect(world, token(&[0, 1, 2], START_S + 11), &[0, 1, 2]);
        assert!(world.put(0, change(&[1], &[])).after.groups.removed.is_empty(), "the mark has passed the removal");
    }
}

#[test]
fn too_many_recent_removals_are_replaced_by_a_higher_mark() {
    let world = &mut World::new();
    let remove = (0..=GROUP_REMOVALS_MAX).map(|n| GroupId::new(&format!("g{n}")).unwrap()).collect();
    assert!(world.put(0, Intent::ChangeGroups { add: Vec::new(), remove, max: 9 }).after.groups.removed.is_empty());
    expect(world, claim(&[0], START_S + 10), &[]);
    expect(world, claim(&[0], START_S + 11), &[0]);
}

#[test]
fn active_tokens_add_groups_in_any_order_if_they_are_later_than_the_mark() {
    let world = &mut World::new();
    expect(world, claim(&[0], 900), &[0]);
    expect(world, active(&[1], 900), &[0]);
    expect(world, active(&[1], START_S + ISSUED_AHEAD_MAX_S + 1), &[0]);
    expect(world, active(&[1], 950), &[0, 1]);
    expect(world, active(&[2], 901), &[0, 1, 2]);
    expect(world, active(&[], 999), &[0, 1, 2]);
    assert!(matches!(world.put(0, active(&[3], 999)).outcome.reply, Err(Rejection::LimitExceeded { .. })));
}

#[test]
fn only_a_group_that_an_active_token_added_expires_and_naming_it_renews_it() {
    let world = &mut World::new();
    expect(world, active(&[0, 1, 2], 900), &[0, 1, 2]);
    expect(world, change(&[2], &[]), &[0, 1, 2]);
    world.clock += 9_999;
    assert!(world.put(0, active(&[0, 2], 900)).outcome.rows.is_empty(), "no renewal within a tenth of the time");
    world.clock += 1;
    expect(world, active(&[0, 2], 900), &[0, 1, 2]);
    world.clock += 89_999;
    expect(world, active(&[], 900), &[0, 1, 2]);
    world.clock += 1;
    expect(world, active(&[], 900), &[0, 2]);
    world.clock += 500_000;
    expect(world, active(&[0], 900), &[0, 2]);
    world.clock += 100_000;
    expect(world, active(&[], 900), &[2]);
}

proptest! {
    #[test]
    fn no_token_that_existed_before_a_removal_undoes_it(
        history in any_history(),
        is_deletion in any::<bool>(),
        tokens in vec((vec(0..4u8, 0..4), 0..3u64, 0..5_000u64), 1..9),
    ) {
        let mut world = World::new();
        history.iter().for_each(|step| drop(world.act(step)));
        let removed_s = world.put(0, if is_deletion { Intent::DeleteUser } else { change(&[], &[0]) }).outcome.at / 1_000;
        for (claimed, age_s, after_ms) in tokens {
            world.clock += after_ms;
            world.put(0, Intent::DropExpired);
            let done = world.put(0, claim(&claimed, removed_s - age_s));
            prop_assert!(done.after.members.is_subset(&done.before.members) && !done.after.members.contains(&group(0)));
        }
    }

    #[test]
    fn every_membership_is_reported_and_changes_no_presence(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let revision = world.ledger.revision;
            let done = world.act(step);
            let (before, after) = (&done.before, &done.after);
            prop_assert!(after.groups.expiring.keys().all(|group| after.members.contains(group)));
            prop_assert!(after.members.iter().eq(after.groups.ids()));
            prop_assert_eq!(after.known().groups as usize, after.members.len());
            prop_assert!(after.groups.mark.map(|mark| mark.at_s) >= before.groups.mark.map(|mark| mark.at_s));
            if done.outcome.rows.iter().any(|row| matches!(row, ChangedRow::Member { .. })) {
                prop_assert!(done.outcome.revision > revision);
            }
            if matches!(done.command.intent, Intent::ChangeGroups { .. } | Intent::SetGroups { .. } | Intent::UseGroups { .. }) {
                prop_assert_eq!((done.shown_after(), &after.history), (done.shown_before(), &before.history));
            }
        }
    }
}
