//! Compares both layouts, and a conversion between them, with a model that keeps lists and history in maps.

use super::{Replica, change_list, id, put_status};
use crate::{
    base::limits::{LIST_CHUNK_MAX_BYTES, VALUE_MAX_BYTES},
    state::{format, republish::republish, view::View},
    storage::{
        key::{self, UserRowKind},
        metadata::Digest,
    },
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rollcall_presence::{
    BackupRecord, ChangedRow, Command, Correction, Entry, HistoryEntry, Intent, KeyTable, Ledger, ListKind, Outcome,
    Policy, Relations, RestorePart, RestoreProgress, UnixMs, UserGroups, UserId, UserRecord, apply,
    protocol::PROTOCOL_WITH_PACKED_ROWS, restrictions::Restrictions,
};
use std::collections::BTreeMap;

const LISTS: [ListKind; 2] = [ListKind::Contacts, ListKind::Blocks];
const USERS: [&str; 4] = ["al", "al+", "bo", "cy"];
const STEPS: usize = 900;

#[derive(Default)]
struct User {
    record: Option<UserRecord>,
    lists: [BTreeMap<UserId, UnixMs>; 2],
    history: BTreeMap<u64, HistoryEntry>,
    ahead_until: UnixMs,
}

impl Relations for User {
    fn protocol_version(&self) -> u16 {
        PROTOCOL_WITH_PACKED_ROWS // the newest of the replicas
    }

    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs> {
        self.lists[list as usize].get(other).copied()
    }
    fn history_at(&self, seq: u64) -> Option<UnixMs> {
        self.history.get(&seq).map(|entry| entry.at)
    }
    fn history(&self, seq: u64) -> Option<HistoryEntry> {
        self.history.get(&seq).cloned()
    }
    fn ahead_until(&self) -> UnixMs {
        self.ahead_until
    }
    fn listed(&self, list: ListKind) -> Vec<UserId> {
        self.lists[list as usize].keys().cloned().collect()
    }
    fn groups(&self) -> UserGroups {
        UserGroups::default()
    }
    fn restrictions(&self) -> Restrictions {
        Restrictions::default()
    }

    fn deletion(&self) -> Option<rollcall_presence::deletion::DeletionMark> {
        None
    }

    fn edits(&self) -> rollcall_presence::edits::Edits {
        Default::default()
    }

    fn restored_from(&self) -> Option<u64> {
        None
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        None
    }
    fn part(&self, _: u32) -> Option<RestorePart> {
        None
    }

    fn profile(&self) -> Option<rollcall_presence::Profile> {
        None
    }

    fn lease(&self, _: rollcall_presence::GatewayId) -> Option<rollcall_presence::gateway::Lease> {
        None
    }
}

impl User {
    fn apply(&mut self, ledger: &mut Ledger, entry: &Entry) -> Outcome {
        let mut record = self.record.clone();
        let outcome = apply(ledger, 1, &entry.policy, &mut record, &mut KeyTable::default(), self, &entry.commands[0]);
        if outcome.deleted {
            *self = Self::default();
        }
        self.record = record;
        for row in outcome.rows.clone() {
            match row {
                ChangedRow::Listed { list, other, added: None } => {
                    self.lists[list as usize].remove(&other);
                }
                ChangedRow::Listed { list, other, added: Some(added) }
                | ChangedRow::ListTimeCorrected { list, other, added } => {
                    self.lists[list as usize].insert(other, added);
                }
                ChangedRow::History(entry) | ChangedRow::HistoryTimeCorrected(entry) => {
                    self.history.insert(entry.seq, entry);
                }
                ChangedRow::HistoryDropped { from, first } => {
                    self.history.retain(|seq, _| !(from..first).contains(seq))
                }
                ChangedRow::Groups(_) => {} // the mark of a deletion
                other => panic!("{other:?}"),
            }
        }
        outcome
    }

    /// A backup of this user that lacks some history entries.
    fn backup(&self) -> Intent {
        let record = self.record.clone().unwrap_or_else(UserRecord::unknown);
        let [contacts, blocks] = self.lists.clone().map(|list| list.into_iter().collect());
        Intent::Restore(
            Box::new(RestorePart {
                backup: 1,
                part: 0,
                overwrite: true,
                history_first: record.history_first,
                history_next: record.history_next,
                contacts,
                blocks,
                history: self.history.values().filter(|entry| entry.seq % 11 != 5).cloned().collect(),
                groups: UserGroups::default(),
                last: Some(Box::new(BackupRecord::of(&record, None))),
            }),
            None,
        )
    }

    /// Compares random reads.
    fn assert_reads(&self, view: &View<'_>, user: &UserId, rng: &mut ChaCha8Rng) {
        assert_eq!(view.record(user).unwrap(), self.record);
        let (list, probe, limit) =
            (LISTS[rng.random_range(0..2)], other(rng.random_range(0..400)), rng.random_range(0..90));
        assert_eq!(view.added_at(user, list, &probe).unwrap(), self.added_at(list, &probe));
        assert_eq!(view.is_listed(user, list, &probe).unwrap(), self.added_at(list, &probe).is_some());
        let page = self.lists[list as usize].iter().filter(|(id, _)| **id > probe).take(limit);
        assert!(view.list(user, list, Some(&probe), limit).unwrap().iter().map(|(id, at)| (id, at)).eq(page));
        let now = view.ledger().now;
        let (from, to) = (now - rng.random_range(0..9_000), now + 500 - rng.random_range(0..3_000));
        // A time correction stops at a missing entry. The history is then out of order, and cannot be searched by time.
        let has_gaps = self.history.keys().zip(self.history.keys().skip(1)).any(|(seq, next)| seq + 1 != *next);
        let is_searchable = !has_gaps || self.history.values().is_sorted_by_key(|entry| entry.at);
        let (from, to) = if is_searchable { (from, to) } else { (0, UnixMs::MAX) };
        let before = self.history.keys().nth(rng.random_range(0..150)).copied();
        let page =
            self.history.values().rev().filter(|e| (from..to).contains(&e.at) && before.is_none_or(|b| e.seq < b));
        assert!(view.history(user, from, to, before, limit).unwrap().iter().eq(page.take(limit)));
    }

    /// Compares everything.
    fn assert_all(&self, view: &View<'_>, user: &UserId) {
        for list in LISTS {
            assert_eq!(
                view.list(user, list, None, usize::MAX).unwrap(),
                Vec::from_iter(self.lists[list as usize].clone())
            );
        }
        assert_eq!(view.contacts(user, usize::MAX).unwrap(), self.listed(ListKind::Contacts));
        assert!(view.history(user, 0, u64::MAX, None, usize::MAX).unwrap().iter().eq(self.history.values().rev()));
    }
}

/// Short ids fill a chunk by their number, long ones by their size.
fn other(n: usize) -> UserId {
    id(&format!("{n:03}{}", "x".repeat(if n < 250 { 0 } else { n % 126 })))
}

fn intent(rng: &mut ChaCha8Rng, users: &[User]) -> Intent {
    let run = |rng: &mut ChaCha8Rng| {
        let (first, len) = (rng.random_range(0..400), [0, 1, 5, 60, 300][rng.random_range(0..5)]);
        (first..first + len).map(|n| other(n % 400)).collect()
    };
    match rng.random_range(0..200) {
        0 => Intent::DeleteUser,
        1..4 => users[rng.random_range(0..users.len())].backup(),
        4..14 => Intent::DropExpired,
        14..50 => change_list(LISTS[rng.random_range(0..2)], run(rng), run(rng)),
        50..60 => Intent::ClearStatus,
        n => put_status(&["a", "b"][n % 2].repeat([1, 9, 512][rng.random_range(0..3)])),
    }
}

/// Checks the limits and the digest, and that no entry is stored that the model has dropped.
fn assert_rows(replica: &Replica, users: &[User]) {
    let (mut digest, mut chunk) = (Digest::default(), Vec::new());
    for (key, value) in replica.rows() {
        digest.add(&key, &value);
        assert!(value.len() <= VALUE_MAX_BYTES);
        let Some((user, kind)) = key::user_and_kind_of(&key) else { continue };
        let user = &users[USERS.iter().position(|name| *name == user).unwrap()];
        if kind == UserRowKind::HistoryChunk as u8 {
            chunk.extend(value);
            if let Ok(entries) = format::history::open(&chunk) {
                assert!(!entries.is_empty() && entries.iter().all(|e| user.history.get(&e.seq) == Some(e)));
                chunk.clear();
            }
        } else if kind == UserRowKind::Contact as u8 {
            assert!(value.len() <= LIST_CHUNK_MAX_BYTES);
        }
    }
    assert_eq!((digest, chunk.len()), (replica.state.header().digest, 0));
}

/// Only protocol version 5 stores the mark of a deletion, and so only there can it affect the next one.
fn without_mark(outcome: &Outcome) -> Outcome {
    let rows = outcome.rows.iter().filter(|row| !matches!(row, ChangedRow::Groups(_))).cloned().collect();
    Outcome { rows, ..outcome.clone() }
}

fn compare(seed: u64) {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let (mut users, mut ledger, mut now) = (USERS.map(|_| User::default()), Ledger::default(), 1_000_000);
    // Unpacked, packed, and two that are converted midway. Those differ only in their budgets, syncs and restarts.
    let mut replicas = [1 << 24, 1 << 20, 1 << 20, [0, 45_000, 1 << 20][seed as usize]].map(Replica::new);
    for step in 0..STEPS {
        let (at, intent) = (rng.random_range(0..USERS.len()), intent(rng, &users));
        let user = id(USERS[at]);
        let is_corrected = step % 400 == 399;
        now = if is_corrected { now - 2_500 } else { ledger.now.max(now) + rng.random_range(0..30) };
        let correction = if is_corrected { Correction::Present(now) } else { Correction::None };
        let policy = Policy { history_max: [70, 1_000][step / 300 % 2], history_age_ms: 7_000, ..Policy::default() };
        let commands = vec![Command { user: user.clone(), term: 1, at: now, key: None, intent }];
        let entry = Entry { protocol_version: 4, policy, correction, commands };
        let midway = if step > STEPS / 2 && step % 7 == 0 { 5 } else { 4 };
        let mut outcomes = Vec::new();
        for (replica, protocol_version) in replicas.iter_mut().zip([4, 5, midway, midway]) {
            outcomes.push(replica.apply(&Entry { protocol_version, ..entry.clone() }));
        }
        if is_corrected {
            ledger.correct(now);
        }
        users[at].ahead_until = replicas[0].state.read(|view| view.ahead_until());
        let expected = users[at].apply(&mut ledger, &entry);
        assert!(
            outcomes.iter().all(|outcome| without_mark(outcome) == without_mark(&expected)),
            "seed {seed}, step {step}"
        );
        if step > STEPS / 2 && step % 9 == 0 {
            replicas[2..].iter_mut().for_each(|replica| replica.run(5, &user, Intent::ConvertRows { rows: 1 }));
            replicas[3].restart();
        }
        assert_eq!(replicas[2].state.header().digest, replicas[3].state.header().digest);
        let replica = &mut replicas[rng.random_range(0..4)];
        replica.state.read(|view| users[at].assert_reads(view, &user, rng));
        replica.sync();
        if step % 3 == 0 {
            replica.state.with_rows(|rows| rows.load_slice()).unwrap();
        }
        if step % 60 == 59 {
            replicas.iter().for_each(|replica| assert_state(replica, &users, ledger));
        }
    }
    assert!(replicas[0].state.read(|view| view.needs_conversion()));
    ledger.revision += 9;
    users.iter_mut().filter_map(|user| user.record.as_mut()).filter(|r| r.shown.version > 0).for_each(|record| {
        record.shown.version = ledger.revision;
    });
    for replica in &mut replicas {
        assert_eq!(replica.step(|state| republish(state, ledger.revision, None, 9)), None);
        assert_state(replica, &users, ledger);
    }
    assert!(replicas[1..].iter().all(|replica| !replica.state.read(|view| view.needs_conversion())));
}

fn assert_state(replica: &Replica, users: &[User], ledger: Ledger) {
    assert_rows(replica, users);
    replica.state.read(|view| {
        assert_eq!(view.ledger(), ledger);
        users.iter().zip(USERS).for_each(|(user, name)| user.assert_all(view, &id(name)));
        let those = |wanted: &dyn Fn(&User, &UserRecord) -> bool| -> Vec<UserId> {
            let is_wanted = |(user, _): &(&User, _)| user.record.as_ref().is_some_and(|record| wanted(user, record));
            users.iter().zip(USERS).filter(is_wanted).map(|(_, name)| id(name)).collect()
        };
        let changed = view.changed_users(0, None, 9).unwrap().presences.into_iter().map(|(_, presence)| presence.user);
        assert_eq!(Vec::from_iter(changed), those(&|_, record| record.shown.version > 0));
        if view.ahead_until() <= ledger.now {
            let old =
                those(&|user, record| user.history_at(record.history_first).is_some_and(|at| at + 5_000 <= ledger.now));
            assert_eq!(view.expired(None, 9, ledger.now, 5_000, u32::MAX).unwrap().users, old);
        }
    });
}

#[test]
fn both_layouts_and_a_conversion_agree_with_the_model() {
    (0..3).for_each(compare);
}
