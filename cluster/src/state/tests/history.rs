//! Tests what trimming a history costs, and what it keeps.

use super::{MemoryDisk, Replica, id, put_status};
use crate::state::step::apply_entry;
use rollcall_presence::{Command, Correction, Entry, Policy};
use std::sync::Arc;

const WRITES: usize = 320;

/// Writes an entry per ms. Returns the disk reads of the last [`WRITES`], and the fewest and the most entries that were stored meanwhile.
fn write(protocol_version: u16, policy: Policy) -> (usize, u64, u64) {
    let (disk, user) = (Arc::new(MemoryDisk::default()), id("alice"));
    let (mut replica, mut lengths) = (Replica::on(disk.clone(), 1 << 20), Vec::new());
    for number in 0..2 * WRITES {
        if number == WRITES {
            (*disk.reads.lock(), lengths) = Default::default();
        }
        let (at, intent) = (1 + number as u64, put_status(&number.to_string()));
        let commands = vec![Command { user: user.clone(), term: 1, at, key: None, intent }];
        replica.apply(&Entry { protocol_version, policy, correction: Correction::None, commands });
        replica.sync();
        replica.state.read(|view| {
            let record = view.record(&user).unwrap().unwrap();
            lengths.push(record.history_next - record.history_first);
            assert_eq!(view.expired(None, 9, at, u64::MAX, policy.history_max).unwrap().users, [], "no sweep is due");
        });
    }
    lengths.sort_unstable();
    let (gets, _) = *disk.reads.lock();
    (gets, lengths[0], lengths[WRITES - 1])
}

#[test]
fn a_full_or_old_history_is_trimmed_in_batches_from_version_8() {
    let (young, ..) = write(8, Policy::default());
    for policy in
        [Policy { history_max: 100, ..Policy::default() }, Policy { history_age_ms: 100, ..Policy::default() }]
    {
        assert!(matches!(write(7, policy), (WRITES.., 100, 100)));
        let (reads, fewest, most) = write(8, policy);
        println!("{WRITES} writes: {reads} reads, {young} with a young history, {} in version 7", write(7, policy).0);
        assert_eq!((fewest, most), (100, 131));
        assert!(reads <= young + WRITES / 16);
    }
}

#[test]
fn a_lowered_limit_applies_with_the_next_write() {
    let (mut replica, user) = (Replica::on(Arc::new(MemoryDisk::default()), 1 << 20), id("alice"));
    for at in 1..=90_u64 {
        let policy = Policy { history_max: if at < 90 { 100 } else { 40 }, ..Policy::default() };
        let intent = put_status(&at.to_string());
        let commands = vec![Command { user: user.clone(), term: 1, at, key: None, intent }];
        replica.apply(&Entry { protocol_version: 8, policy, correction: Correction::None, commands });
    }
    replica.state.read(|view| {
        let record = view.record(&user).unwrap().unwrap();
        assert_eq!(record.history_next - record.history_first, 40);
    });
}

#[test]
fn a_write_reads_the_disk_only_before_it_takes_the_lock() {
    let full = Policy { history_max: 100, ..Policy::default() };
    let old = Policy { history_age_ms: 100, ..Policy::default() };
    for (protocol_version, policy, width) in
        [(8, Policy::default(), 1), (8, full, 1), (8, old, 20), (8, full, 130), (7, full, 1)]
    {
        let disk = Arc::new(MemoryDisk::default());
        let (mut replica, mut reference) = (Replica::on(disk.clone(), 1 << 20), Replica::new(1 << 20));
        for at in 1..=WRITES as u64 {
            let commands = vec![Command {
                user: id("alice"),
                term: 1,
                at,
                key: None,
                intent: put_status(&format!("{at:x>width$}")),
            }];
            let entry = Entry { protocol_version, policy, correction: Correction::None, commands };
            replica.state.read_ahead(&entry);
            let before = *disk.reads.lock();
            replica.step(|state| apply_entry(state, 1, &entry));
            assert_eq!(*disk.reads.lock(), before, "write {at} of {width} bytes with {policy:?}");
            replica.sync();
            reference.step(|state| apply_entry(state, 1, &entry));
        }
        assert!(disk.reads.lock().0 > 0);
        assert_eq!(
            (replica.rows(), replica.state.header().digest),
            (reference.rows(), reference.state.header().digest)
        );
    }
}

#[test]
fn a_checkpoint_between_the_read_and_its_step_loses_no_entry() {
    let (mut replica, mut reference) = (Replica::new(1 << 20), Replica::new(1 << 20));
    for at in 1..=WRITES as u64 {
        let commands = vec![Command { user: id("alice"), term: 1, at, key: None, intent: put_status(&at.to_string()) }];
        let policy = Policy { history_max: 30, ..Policy::default() };
        let entry = Entry { protocol_version: 8, policy, correction: Correction::None, commands };
        replica.state.read_ahead(&entry);
        replica.sync();
        for replica in [&mut replica, &mut reference] {
            replica.step(|state| apply_entry(state, 1, &entry));
        }
        assert_eq!(replica.rows(), reference.rows());
    }
}
