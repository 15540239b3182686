//! Tests what the layouts cost, and how users are converted.

mod events;
mod groups;
mod guests;
mod history;
mod model;
mod occupancy;
mod replica;
mod resident;
mod restore;
mod sweep;
mod tombstones;

pub(crate) use replica::Replica;

use super::read_error::ReadError;
use crate::{
    protocol::envelope,
    storage::{
        key::{self, UserRowKind},
        sled_disk::SledDisk,
    },
};
use replica::MemoryDisk;
use rollcall_presence::{
    Activity, Device, Intent, ListChanges, ListKind, ManualStatus, Meta, SessionId, SessionSpec, StatusWrite, UserId,
};
use std::{ops::Range, sync::Arc};

pub(crate) fn id(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

pub(crate) fn put_status(text: &str) -> Intent {
    Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, Some(text.into()), Meta::empty(), None))
}

pub(crate) fn change_list(list: ListKind, add: Vec<UserId>, remove: Vec<UserId>) -> Intent {
    Intent::ChangeList(ListChanges { list, add, remove })
}

pub(crate) fn open(session: &str) -> Intent {
    let (session, device) = (SessionId::new(session).unwrap(), Device::new("web").unwrap());
    SessionSpec::Http(session, device, Activity::Active.into()).into()
}

/// Ids of `len` bytes that share only a short prefix.
pub(crate) fn ids(numbers: Range<usize>, len: usize) -> Vec<UserId> {
    numbers.map(|n| id(&format!("{n:04}{}", "x".repeat(len - 4)))).collect()
}

fn add(numbers: Range<usize>) -> Intent {
    change_list(ListKind::Contacts, ids(numbers, 25), Vec::new())
}

/// The gets, scans and changed rows of a command for alice, who is not in memory.
fn cost(disk: &MemoryDisk, replica: &mut Replica, intent: Intent) -> (usize, usize, usize) {
    *disk.reads.lock() = (0, 0);
    replica.run(5, &id("alice"), intent);
    let (gets, scans) = *disk.reads.lock();
    (gets, scans, replica.changed)
}

fn counted() -> (Arc<MemoryDisk>, Replica) {
    let disk = Arc::new(MemoryDisk::default());
    (Arc::clone(&disk), Replica::on(disk, 0))
}

#[test]
fn a_change_of_a_cold_user_reads_and_writes_only_the_record() {
    let (disk, mut replica) = counted();
    replica.run(5, &id("alice"), put_status("first"));
    assert_eq!(cost(&disk, &mut replica, open("a")), (2, 0, 2), "with the ban and the live index");
    let costs: Vec<_> = (0..200).map(|n| cost(&disk, &mut replica, put_status(&format!("text {n}")))).collect();
    assert!(costs.iter().filter(|cost| **cost == (1, 0, 1)).count() >= 175, "{costs:?}");
    assert!(costs.iter().all(|(gets, scans, _)| *gets <= 2 && *scans == 0), "{costs:?}");
    assert!(replica.rows().len() <= 10);
}

#[test]
fn a_command_reads_and_writes_each_chunk_once() {
    let (disk, mut replica) = counted();
    replica.run(5, &id("alice"), put_status("first"));
    assert_eq!(cost(&disk, &mut replica, add(0..44)), (1, 0, 2));
    assert_eq!(cost(&disk, &mut replica, add(44..45)), (2, 0, 2));
    assert_eq!(cost(&disk, &mut replica, add(45..1_000)), (2, 0, 14));
    assert_eq!(cost(&disk, &mut replica, add(0..1_000)), (1, 13, 0));
    replica.run(5, &id("alice"), change_list(ListKind::Contacts, Vec::new(), ids(3..997, 25)));
    assert_eq!(replica.rows().len(), 3, "the record, one chunk, and the conversion's mark");
}

#[test]
fn a_conversion_resumes_after_restarts_and_leaves_no_old_row() {
    let (disk, mut replica) = counted();
    for user in ids(0..40, 8) {
        replica.run(4, &user, add(0..9));
        replica.run(4, &user, put_status("old"));
    }
    assert!(replica.rows().iter().all(|(_, value)| value[3] == 1), "old log entries write only format 1");
    let (ledger, mut steps) = (replica.state.header().ledger, 0);
    while replica.state.read(|view| view.needs_conversion()) {
        replica.run(5, &id("nobody"), Intent::ConvertRows { rows: 30 });
        replica.restart();
        steps += 1;
        assert!(steps <= 14);
    }
    assert_eq!((steps, replica.state.header().ledger), (14, ledger));
    replica.run(4, &id("late"), add(0..9));
    let rows = replica.rows();
    assert_eq!(rows.iter().filter(|(key, value)| key::user_of(key).is_some() && value[3] == 2).count(), 2 * 41);
    assert_eq!(rows.len(), 2 * 41 + 1);
    *disk.reads.lock() = (0, 0);
    assert!(replica.state.read(|view| view.changed_users(0, None, 99)).unwrap().is_end);
    assert_eq!(*disk.reads.lock(), (0, 1), "a scan over users is one pass");
}

#[test]
fn a_newer_row_is_not_reported_as_corrupt() {
    let (mut replica, alice) = (Replica::new(0), id("alice"));
    let (key, sealed) = (key::user_row(&alice, UserRowKind::Record), envelope::seal_row(3, |_| {}));
    replica.step(|state| Ok(state.rows.store_sealed(&key, &Default::default(), &sealed)));
    let error = replica.state.read(|view| view.record(&alice)).unwrap_err();
    assert!(matches!(error, ReadError::Newer { .. }) && error.to_string().contains("newer version"), "{error}");
}

#[test]
fn the_largest_rows_create_no_blob_while_leaves_split_and_merge() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SledDisk::open(dir.path(), 1 << 24).unwrap());
    let (mut replica, users) = (Replica::on(disk, 0), ids(0..6, 128));
    let assert_no_blob = || assert_eq!(SledDisk::blobs(dir.path()).unwrap().len(), 0);
    for user in &users {
        replica.run(5, user, open("a"));
        replica.run(5, user, change_list(ListKind::Blocks, ids(0..400, 128), Vec::new()));
        (0..200).for_each(|n| replica.run(5, user, put_status(&format!("{n:0512}"))));
        assert_no_blob();
    }
    for user in &users {
        replica.run(5, user, change_list(ListKind::Blocks, Vec::new(), ids(0..400, 128)));
        assert_no_blob();
    }
    for user in users.iter().step_by(2) {
        replica.run(5, user, Intent::DeleteUser);
        assert_no_blob();
    }
}
