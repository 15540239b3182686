//! Tests the checkers for groups on a small history, with one thing changed in each test.
//!
//! Alice and Bob are in one group. Alice follows it, and holds version 1 of both. All times are in milliseconds.

use crate::history::{
    FinalMember, GroupEnd, GroupRecord, HeldViews, History, Presence, Presences, Record, Relation, RelationChange,
    RequestOutcome::{self, Fail, Unknown},
    RosterFrame,
    RosterFrameKind::{self, Changes, Followed, Roster, Unfollowed},
};

const MS: u64 = 1_000;
const ACKNOWLEDGED: RequestOutcome = RequestOutcome::Ok;

fn acme() -> Relation {
    Relation::MemberOf("acme".into())
}

/// A request that takes 10 ms.
fn change(at: u64, user: &str, relation: Relation, holds: bool, outcome: RequestOutcome) -> GroupRecord {
    let (start, end) = (at * MS, (at + 10) * MS);
    GroupRecord::Change(RelationChange { user: user.into(), relation, holds, start, end, outcome })
}

fn leaves(at: u64, user: &str) -> GroupRecord {
    change(at, user, acme(), false, ACKNOWLEDGED)
}

fn blocks(at: u64, user: &str, other: &str) -> GroupRecord {
    change(at, user, Relation::Blocks(other.into()), true, ACKNOWLEDGED)
}

fn writes(at: u64, user: &str, version: u64) -> GroupRecord {
    GroupRecord::Write { text: format!("{user}-{version}"), start: at * MS }
}

fn presence(user: &str, version: u64) -> Presence {
    Presence { status: "dnd".into(), text: Some(format!("{user}-{version}")), version, stale: false, digest: 0 }
}

fn presences(versions: &[(&str, u64)]) -> Presences {
    versions.iter().map(|(user, version)| ((*user).to_owned(), presence(user, *version))).collect()
}

/// Alice's watch shows a version of Bob.
fn sees(at: u64, version: u64) -> GroupRecord {
    GroupRecord::Seen { viewer: "alice".into(), at: at * MS, presences: presences(&[("bob", version)]) }
}

fn frame(at: u64, kind: RosterFrameKind, shown: &[(&str, u64)], gone: &[&str], online: usize) -> GroupRecord {
    let (viewer, group, presences) = ("alice".into(), "acme".into(), presences(shown));
    let gone = gone.iter().map(|user| (*user).to_owned()).collect();
    GroupRecord::Frame(RosterFrame { viewer, connection: 1, at: at * MS, kind, group, presences, gone, online })
}

/// The end at which both are members and hold version 1, after `edit` has changed Alice.
fn end(edit: impl FnOnce(&mut FinalMember)) -> GroupRecord {
    let member = |user: &str, other: &str| {
        let rosters = [("acme".to_owned(), presences(&[("alice", 1), ("bob", 1)]))].into();
        let held = HeldViews { rosters, watches: presences(&[(other, 1)]) };
        FinalMember { relations: [acme()].into(), presence: presence(user, 1), held }
    };
    let mut alice = member("alice", "bob");
    edit(&mut alice);
    let members = [("alice".to_owned(), alice), ("bob".to_owned(), member("bob", "alice"))].into();
    GroupRecord::End(GroupEnd { at: 60_000 * MS, members })
}

fn history(more: impl IntoIterator<Item = GroupRecord>) -> Vec<GroupRecord> {
    let mut records = Vec::from(["alice", "bob"].map(|user| change(0, user, acme(), true, ACKNOWLEDGED)));
    records.extend([writes(2_000, "alice", 1), writes(2_000, "bob", 1)]);
    records.push(frame(3_000, Followed, &[("alice", 1), ("bob", 1)], &[], 2));
    records.extend(more);
    records
}

/// All violations in the history with these further records.
fn violations(more: impl IntoIterator<Item = GroupRecord>) -> String {
    let verdicts = super::check(&history(more));
    verdicts.into_iter().flat_map(|verdict| verdict.violations).map(|violation| violation.0).collect()
}

#[track_caller]
fn assert_holds(more: impl IntoIterator<Item = GroupRecord>) {
    assert_eq!(violations(more), "");
}

#[track_caller]
fn assert_caught(more: impl IntoIterator<Item = GroupRecord>, reason: &str) {
    let found = violations(more);
    assert!(found.contains(reason), "{found:?}");
}

#[test]
fn a_correct_history_exercises_every_checker_and_one_without_groups_none() {
    let verdicts = super::check(&history([end(|_| ())]));
    assert!(
        verdicts.len() == 3 && verdicts.iter().all(|verdict| verdict.holds() && verdict.checked > 0),
        "{verdicts:?}"
    );
    assert_eq!(super::check(&[]), []);
}

#[test]
fn a_change_after_its_user_left_or_blocked_is_caught_at_once() {
    assert_holds([leaves(5_000, "bob"), writes(5_005, "bob", 2), sees(9_000, 2)]);
    assert_caught([leaves(5_000, "bob"), writes(5_011, "bob", 2), sees(5_020, 2)], "the user was in []");
    assert_caught([blocks(5_000, "bob", "alice"), writes(5_011, "bob", 2), sees(5_020, 2)], "had blocked");
}

#[test]
fn a_change_over_a_second_after_the_viewer_left_is_caught() {
    assert_holds([leaves(5_000, "alice"), writes(6_009, "bob", 2), sees(9_000, 2)]);
    assert_caught([leaves(5_000, "alice"), writes(6_011, "bob", 2), sees(6_020, 2)], "the viewer in []");
}

#[test]
fn another_shared_group_permits_a_watch_but_not_the_roster() {
    let joins = |user| change(4_000, user, Relation::MemberOf("other".into()), true, ACKNOWLEDGED);
    let with = |shown| [joins("alice"), joins("bob"), leaves(5_000, "bob"), writes(6_000, "bob", 2), shown];
    assert_holds(with(sees(7_000, 2)));
    assert_caught(with(frame(7_000, Changes, &[("bob", 2)], &[], 2)), "of bob in acme");
}

#[test]
fn a_join_that_may_have_taken_effect_permits_the_view() {
    let with = |at, outcome| {
        [change(at, "bob", acme(), true, outcome), leaves(50_000, "bob"), writes(51_000, "bob", 2), sees(53_000, 2)]
    };
    assert_holds(with(52_000, ACKNOWLEDGED));
    assert_holds(with(49_000, Unknown));
    for (at, outcome) in [(52_000, Fail), (54_000, ACKNOWLEDGED), (49_000, ACKNOWLEDGED), (10_000, Unknown)] {
        assert_caught(with(at, outcome), "the user was in []");
    }
    assert_holds([change(5_000, "bob", acme(), false, Unknown), writes(50_000, "bob", 2), sees(51_000, 2)]);
}

#[test]
fn an_inconsistent_frame_is_caught() {
    assert_caught([frame(4_000, Changes, &[], &[], 3)], "2 are held and 3 online");
    assert_caught([frame(4_000, Changes, &[], &["carol"], 2)], "without being held");
    let version = |at, version| frame(at, Changes, &[("bob", version)], &[], 2);
    assert_caught([version(4_000, 3), version(5_000, 2)], "falls from version 3 to 2");
    let unfollowed = || frame(4_000, Unfollowed, &[], &[], 0);
    assert_caught([unfollowed(), version(5_000, 1)], "not followed");
    assert_holds([unfollowed(), frame(5_000, Followed, &[("bob", 1)], &[], 1)]);
}

#[test]
fn a_member_is_gone_only_for_a_reason() {
    let gone = || frame(6_000, Changes, &[], &["bob"], 1);
    let offline = |version| GroupRecord::Offline { user: "bob".into(), version };
    for reason in [leaves(5_000, "bob"), blocks(5_000, "bob", "alice"), blocks(5_000, "alice", "bob"), offline(2)] {
        assert_holds([reason, gone()]);
    }
    assert_caught([gone()], "no reason to be gone");
    assert_caught([frame(6_000, Roster, &[("alice", 1)], &[], 1)], "no reason to be gone");
    assert_caught([gone(), leaves(7_000, "bob")], "no reason to be gone");
    assert_caught([gone(), writes(7_000, "bob", 2), sees(8_000, 2), offline(3)], "no reason to be gone");
}

#[test]
fn every_difference_at_the_end_is_caught() {
    let roster = |versions| end(|alice| alice.held.rosters = [("acme".to_owned(), presences(versions))].into());
    assert_caught([roster(&[("alice", 1)])], "alice has the rosters");
    assert_caught([roster(&[("alice", 1), ("bob", 1), ("carol", 1)])], "alice has the rosters");
    assert_caught([end(|alice| alice.held.rosters.clear())], "alice has the rosters");
    assert_caught([end(|alice| alice.presence.version = 2)], "bob has the rosters");
    assert_caught([end(|alice| alice.presence.status = "offline".into())], "bob has the rosters");
    let blocked = end(|alice| alice.relations.extend([Relation::Blocks("bob".into())]));
    assert_caught([blocks(5_000, "alice", "bob"), blocked], "bob has the rosters");
    let stale = end(|alice| alice.held.watches.values_mut().for_each(|bob| bob.stale = true));
    assert_caught([stale], "alice has the watches");
    assert_caught([leaves(5_000, "bob"), end(|_| ())], "contrary to what was acknowledged");
}

#[test]
fn a_saved_history_keeps_its_groups() {
    let mut saved = History::default();
    let records = history([sees(4_000, 1), GroupRecord::Offline { user: "bob".into(), version: 2 }, end(|_| ())]);
    records.iter().for_each(|record| saved.push(Record::Group(record.clone())));
    let file = tempfile::NamedTempFile::new().expect("a file");
    saved.keep(file.path()).expect("a writable file");
    assert_eq!(History::kept(file.path()).expect("a history").groups, records);
}
