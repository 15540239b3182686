//! Backups, writes, deletions, reconnects and restores in any order lose no block, invisibility or deletion, and bring back nothing removed.

use crate::{
    restoring::parts,
    step::{device, meta, session, user},
    world::{Stored, World},
};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    Activity, Audience, CommandReply, GroupId, Intent, ListChanges, ListKind, ManualStatus, Meta, Profile,
    RestoreOutcome, RestorePart, RestoreTerms, SessionSpec, StatusWrite, UnixMs, UserId, groups::ActiveGroups,
    limits::REMOVALS_MAX, time_in_status::StatusTally,
};
use std::collections::{BTreeMap, BTreeSet};

/// Something that a user has or lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    Listed(ListKind, usize),
    Group(usize),
    Invisible,
    HidesLastSeen,
}

const FACTS: [Fact; 8] = [
    Fact::Listed(ListKind::Contacts, 1),
    Fact::Listed(ListKind::Contacts, 2),
    Fact::Listed(ListKind::Blocks, 1),
    Fact::Listed(ListKind::Blocks, 2),
    Fact::Group(1),
    Fact::Group(2),
    Fact::Invisible,
    Fact::HidesLastSeen,
];

fn group(number: usize) -> GroupId {
    GroupId::new(&format!("g{number}")).unwrap()
}

impl Fact {
    fn is_setting(self) -> bool {
        matches!(self, Self::Invisible | Self::HidesLastSeen)
    }

    fn write(self, holds: bool) -> Intent {
        fn add_or_remove<T>(one: T, adds: bool) -> (Vec<T>, Vec<T>) {
            if adds { (vec![one], Vec::new()) } else { (Vec::new(), vec![one]) }
        }
        match self {
            Self::Listed(list, other) => {
                let (add, remove) = add_or_remove(user(other), holds);
                Intent::ChangeList(ListChanges { list, add, remove })
            }
            Self::Group(number) => {
                let (add, remove) = add_or_remove(group(number), holds);
                Intent::ChangeGroups { add, remove, max: 9 }
            }
            Self::Invisible if holds => {
                Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None))
            }
            Self::Invisible => Intent::ClearStatus,
            Self::HidesLastSeen => Intent::PutPrivacy {
                last_seen: Some(if holds { Audience::Nobody } else { Audience::Contacts }),
                devices: None,
            },
        }
    }

    fn holds(self, stored: &Stored) -> bool {
        match self {
            Self::Listed(list, other) => stored.lists.contains_key(&(list, user(other))),
            Self::Group(number) => stored.members.contains(&group(number)),
            Self::Invisible => stored.known().setting.status == ManualStatus::Invisible,
            Self::HidesLastSeen => stored.known().privacy.last_seen == Audience::Nobody,
        }
    }
}

#[derive(Debug, Clone)]
enum Action {
    Write(Fact, bool),
    Reconnect,
    Delete,
    BackUp,
    LoseCluster,
    /// The first attempt sends only this many parts.
    Restore {
        backup: prop::sample::Index,
        overwrite: bool,
        interrupted_after: usize,
    },
}

fn action() -> impl Strategy<Value = Action> {
    let restore = (any::<prop::sample::Index>(), prop::bool::weighted(0.25), 0..4usize);
    prop_oneof![
        10 => (prop::sample::select(&FACTS[..]), prop::bool::weighted(0.65)).prop_map(|(fact, holds)| Action::Write(fact, holds)),
        2 => Just(Action::Reconnect),
        1 => Just(Action::Delete),
        3 => Just(Action::BackUp),
        2 => Just(Action::LoseCluster),
        4 => restore.prop_map(|(backup, overwrite, interrupted_after)| Action::Restore { backup, overwrite, interrupted_after }),
    ]
}

/// What the manual says about one user in one cluster.
#[derive(Debug, Clone, Default)]
struct Model {
    /// What holds, and since when.
    facts: BTreeMap<Fact, UnixMs>,
    /// The settings that were written here, and the entries that were removed here.
    decided: BTreeSet<Fact>,
    stored_at: Option<UnixMs>,
    restored_as_of: Option<UnixMs>,
    deleted_at: Option<UnixMs>,
}

impl Model {
    fn write(&mut self, fact: Fact, holds: bool, now: UnixMs) {
        if holds {
            self.facts.entry(fact).or_insert(now);
        } else {
            self.facts.remove(&fact);
        }
        self.decided.extend((fact.is_setting() || !holds).then_some(fact));
    }

    fn restore(&mut self, backup: &Backup, overwrite: bool) {
        let taken_at = Some(backup.taken_at);
        let came_later = self.stored_at.is_none() || (self.stored_at > taken_at && self.restored_as_of < taken_at);
        if self.deleted_at >= taken_at || !(overwrite || came_later) {
            return;
        }
        let mut restored = backup.facts.clone();
        restored.retain(|fact, _| overwrite || !self.decided.contains(fact));
        self.facts.retain(|fact, since| match (fact, overwrite) {
            (Fact::Invisible | Fact::HidesLastSeen, true) => {
                self.decided.contains(fact) || self.restored_as_of > taken_at
            }
            (Fact::Listed(ListKind::Blocks, _), true) => *since >= backup.taken_at,
            (_, true) => false,
            (_, false) => !fact.is_setting() || self.decided.contains(fact),
        });
        self.decided.extend(self.facts.keys().filter(|fact| fact.is_setting()));
        restored.append(&mut self.facts);
        (self.facts, self.restored_as_of) = (restored, taken_at);
    }
}

struct Backup {
    taken_at: UnixMs,
    stored: Stored,
    facts: BTreeMap<Fact, UnixMs>,
}

impl Backup {
    fn of(world: &mut World) -> Self {
        world.clock += 10;
        let backup = Self { taken_at: world.clock, stored: world.users[0].clone(), facts: BTreeMap::new() };
        world.clock += 10;
        backup
    }

    /// Sends the first `count` parts, and returns the outcome of the last.
    fn send(&self, world: &mut World, overwrite: bool, revives: bool, count: usize) -> Option<RestoreOutcome> {
        let terms = RestoreTerms { taken_at: self.taken_at, revives, groups_max: 9 };
        let mut last = None;
        for part in parts(&self.stored, 2, overwrite).into_iter().take(count) {
            let intent = Intent::Restore(Box::new(RestorePart { backup: self.taken_at, ..part }), Some(terms));
            let Ok(CommandReply::Restored(outcome)) = world.put(0, intent).outcome.reply else {
                panic!("it was rejected")
            };
            last = Some(outcome);
        }
        last
    }

    fn restore(&self, world: &mut World) -> RestoreOutcome {
        self.send(world, false, false, usize::MAX).unwrap()
    }
}

fn connect() -> Intent {
    SessionSpec::Http(session(0), device(0), Activity::Active.into()).into()
}

fn facts_of(world: &World) -> Vec<Fact> {
    FACTS.into_iter().filter(|fact| fact.holds(&world.users[0])).collect()
}

/// A new cluster, a little later.
fn successor(lost: &World) -> World {
    World { clock: lost.clock + 1_000, ..World::new() }
}

fn restore_and_compare(world: &mut World, backup: &Backup, overwrite: bool, interrupted_after: usize) {
    let mut uninterrupted = world.clone();
    backup.send(&mut uninterrupted, overwrite, false, usize::MAX);
    let is_partial = interrupted_after < parts(&backup.stored, 2, overwrite).len();
    backup.send(world, overwrite, false, interrupted_after);
    backup.send(world, overwrite, false, usize::MAX);
    assert_eq!(facts_of(world), facts_of(&uninterrupted));
    // An overwrite that is repeated in full writes new versions.
    assert!(
        (overwrite && !is_partial) || world.users == uninterrupted.users,
        "{:#?} {:#?}",
        world.users[0],
        uninterrupted.users[0]
    );
}

proptest! {
    #[test]
    fn any_order_of_backups_writes_deletions_and_restores_agrees_with_the_model(actions in vec(action(), 1..60)) {
        let (mut world, mut model, mut backups) = (World::new(), Model::default(), Vec::new());
        for action in actions {
            world.clock += 10;
            match action {
                Action::Write(fact, holds) => {
                    world.put(0, fact.write(holds));
                    model.write(fact, holds, world.clock);
                }
                Action::Reconnect => drop(world.put(0, connect())),
                Action::Delete => {
                    world.put(0, Intent::DeleteAndRevoke);
                    model = Model { deleted_at: Some(world.clock), ..Model::default() };
                }
                Action::BackUp if model.stored_at.is_some() => {
                    // A user without any data is not restored.
                    backups.extend((!model.facts.is_empty()).then(|| Backup { facts: model.facts.clone(), ..Backup::of(&mut world) }));
                }
                Action::LoseCluster => (world, model) = (successor(&world), Model::default()),
                Action::Restore { backup, overwrite, interrupted_after } if !backups.is_empty() => {
                    restore_and_compare(&mut world, backup.get(&backups), overwrite, interrupted_after);
                    model.restore(backup.get(&backups), overwrite);
                }
                Action::BackUp | Action::Restore { .. } => {}
            }
            let stored = &world.users[0];
            if stored.record.is_some() {
                model.stored_at.get_or_insert(world.clock);
            } else {
                model.restored_as_of = None;
            }
            prop_assert_eq!(facts_of(&world), Vec::from_iter(model.facts.keys().copied()));
            prop_assert_eq!(stored.deletion.map(|mark| mark.deleted_at), model.deleted_at);
            let record = stored.known();
            let counts = [ListKind::Contacts, ListKind::Blocks].map(|list| stored.count(list));
            prop_assert_eq!([record.contacts as usize, record.blocks as usize], counts);
            prop_assert!(stored.history.keys().copied().eq(record.history_first..record.history_next));
            prop_assert!(stored.history.values().map(|entry| entry.at).is_sorted());
        }
    }
}

fn change_list(list: ListKind, numbers: std::ops::Range<usize>, adds: bool) -> Intent {
    let ids = Vec::from_iter(numbers.map(|number| UserId::new(&format!("u{number}")).unwrap()));
    let (add, remove) = if adds { (ids, Vec::new()) } else { (Vec::new(), ids) };
    Intent::ChangeList(ListChanges { list, add, remove })
}

#[test]
fn a_merge_over_the_limits_keeps_all_blocks_and_the_newer_contacts() {
    let mut old = World::new();
    for list in [ListKind::Contacts, ListKind::Blocks] {
        old.put(0, change_list(list, 0..3, true));
    }
    let (backup, mut new) = (Backup::of(&mut old), successor(&old));
    for list in [ListKind::Contacts, ListKind::Blocks] {
        new.put(0, change_list(list, 5..8, true));
    }
    assert_eq!(backup.restore(&mut new), RestoreOutcome::MergedOverLimit);
    let contacts = new.users[0].lists.keys().filter(|(list, _)| *list == ListKind::Contacts);
    assert_eq!(Vec::from_iter(contacts.map(|(_, id)| id.as_str())), ["u0", "u5", "u6", "u7"]);
    assert_eq!(new.users[0].count(ListKind::Blocks), 6);
}

#[test]
fn after_more_removals_than_are_remembered_a_merge_adds_only_blocks() {
    let mut old = World::new();
    old.put(0, change_list(ListKind::Contacts, REMOVALS_MAX..REMOVALS_MAX + 1, true));
    old.put(0, change_list(ListKind::Blocks, 0..1, true));
    let (backup, mut new) = (Backup::of(&mut old), successor(&old));
    new.put(0, change_list(ListKind::Contacts, 0..REMOVALS_MAX, false));
    new.put(0, change_list(ListKind::Contacts, REMOVALS_MAX..REMOVALS_MAX + 1, false));
    assert_eq!(backup.restore(&mut new), RestoreOutcome::MergedOverLimit);
    assert_eq!([ListKind::Contacts, ListKind::Blocks].map(|list| new.users[0].count(list)), [0, 1]);
}

#[test]
fn a_merge_keeps_the_history_of_both_clusters_and_the_gap_is_unknown() {
    let mut old = World::new();
    old.policy.history_max = 99;
    old.put(0, connect());
    let (began, backup, mut new) = (old.clock, Backup::of(&mut old), World { policy: old.policy, ..successor(&old) });
    new.put(0, connect());
    let reconnected = new.clock;
    new.clock += 500;
    assert_eq!(backup.restore(&mut new), RestoreOutcome::Merged);
    assert_eq!(backup.restore(&mut new), RestoreOutcome::RestoredEarlier);
    let history = &new.users[0].history;
    assert_eq!(Vec::from_iter(history.values().map(|entry| entry.at)), [began, reconnected]);
    let mut tally = StatusTally::new(began..new.clock, new.clock);
    history.values().rev().for_each(|entry| tally.add(entry));
    assert_eq!(
        (tally.time().online, tally.time().unknown),
        (backup.taken_at - began + 500, reconnected - backup.taken_at)
    );
}

#[test]
fn a_profile_that_only_a_token_has_set_is_completed_from_the_backup() {
    let mut old = World::new();
    old.put(0, Intent::PutProfile(Profile { name: Some("old".into()), meta: meta(r#"{"team":"a"}"#) }));
    let (backup, mut new) = (Backup::of(&mut old), successor(&old));
    let claimed = Profile { name: Some("new".into()), meta: Meta::empty() };
    new.put(0, connect());
    new.users[0].profile = Some(claimed.clone());
    let mut written = new.clone();
    backup.restore(&mut new);
    assert_eq!(new.users[0].profile, Some(Profile { meta: meta(r#"{"team":"a"}"#), ..claimed }));
    written.put(0, Intent::DeleteProfile);
    written.users[0].profile = None;
    backup.restore(&mut written);
    assert_eq!(written.users[0].profile, None);
}

#[test]
fn only_a_revival_brings_back_a_deleted_user_and_nothing_brings_back_a_deleted_contact() {
    let (mut world, contact) = (World::new(), Fact::Listed(ListKind::Contacts, 1));
    world.put(0, contact.write(true));
    let backup = Backup::of(&mut world);
    world.put(0, Intent::RemoveDeletedContact { contact: user(1), backed_up_at: None });
    for revives in [false, true] {
        backup.send(&mut world, true, revives, usize::MAX);
        assert!(!contact.holds(&world.users[0]));
    }
    world.put(0, Intent::DeleteAndRevoke);
    assert_eq!(backup.send(&mut world, true, false, usize::MAX), Some(RestoreOutcome::Deleted));
    assert_eq!(backup.send(&mut world, false, true, usize::MAX), Some(RestoreOutcome::Accepted));
    assert!(world.users[0].deletion.unwrap().issued_before.is_some(), "the old tokens stay revoked");
    let other = Backup { taken_at: backup.taken_at - 1, ..backup };
    assert_eq!(other.restore(&mut world), RestoreOutcome::Skipped, "the user no longer counts as deleted");
}

#[test]
fn repeated_overwrites_keep_the_invisibility_of_a_newer_backup() {
    let mut old = World::new();
    old.put(0, Fact::Group(1).write(true));
    let older = Backup::of(&mut old);
    old.put(0, Fact::Invisible.write(true));
    let (newer, mut new) = (Backup::of(&mut old), successor(&old));
    newer.restore(&mut new);
    for _ in 0..2 {
        older.send(&mut new, true, false, usize::MAX);
        assert_eq!(facts_of(&new), [Fact::Group(1), Fact::Invisible]);
    }
}

#[test]
fn a_claim_has_the_same_effect_before_and_after_a_restore() {
    let mut old = World::new();
    old.clock += 100_000;
    old.put(0, Intent::ChangeGroups { add: vec![group(1), group(2)], remove: vec![group(3)], max: 9 });
    let (backup, marked_s) = (Backup::of(&mut old), old.clock / 1_000);
    for issued_at_s in [marked_s - 50, marked_s + 50] {
        let groups = vec![group(1), group(3)];
        let active = ActiveGroups { groups: groups.clone(), issued_at_s, keep_s: 999 };
        for claim in [Intent::SetGroups { groups, issued_at_s, max: 9 }, Intent::UseGroups { claim: active, max: 9 }] {
            let [mut early, mut late] = [(); 2].map(|()| World { clock: old.clock + 60_000, ..World::new() });
            early.put(0, claim.clone());
            assert_eq!(backup.restore(&mut early), RestoreOutcome::Merged);
            backup.restore(&mut late);
            late.put(0, claim.clone());
            assert_eq!(early.users[0].members, late.users[0].members, "{claim:?}");
        }
    }
}
