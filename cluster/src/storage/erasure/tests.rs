//! Erases both engines while they are written and read, and interrupts that.

use super::step::ErasureStep;
use crate::storage::{
    disk::{Batch, Disk},
    fjall_disk::FjallDisk,
    page_cache::files,
    sled_disk::SledDisk,
};
use std::{
    fs,
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

const SECRET: &[u8] = b"deleted-long-ago";
const ROWS: u64 = 2_000;

type Open = fn(&Path) -> Arc<dyn Disk>;
const SLED: Open = |path| Arc::new(SledDisk::open(path, 1 << 20).unwrap());
const FJALL: Open = |path| Arc::new(FjallDisk::open(path, 1 << 20).unwrap());

fn write(disk: &dyn Disk, rows: impl Iterator<Item = (u64, Option<Vec<u8>>)>) {
    let mut batch = Batch::default();
    rows.for_each(|(key, value)| batch.set(key.to_be_bytes().into(), value));
    disk.apply(batch).and_then(|()| disk.flush()).and_then(|()| disk.sync()).unwrap();
}

fn has_secret(directory: &Path) -> bool {
    let contains = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(str::from_utf8(SECRET).unwrap());
    files(directory).unwrap().iter().filter_map(|file| fs::read(file).ok()).any(contains)
}

/// Deletes obsolete files, as the check of the disk does in a node.
fn keep_reclaiming(disk: Weak<dyn Disk>) {
    std::thread::spawn(move || {
        while disk.upgrade().map(|disk| disk.reclaim()).is_some() {
            std::thread::sleep(Duration::from_millis(50));
        }
    });
}

fn erase_under_writes(open: Open) {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path());
    keep_reclaiming(Arc::downgrade(&disk));
    write(&*disk, (0..ROWS).map(|key| (key, Some(SECRET.repeat(50)))));
    // The second erasure finds the secret in a table, and not in the journal.
    disk.erase(&drop).unwrap();
    assert!(has_secret(dir.path()));
    write(&*disk, (0..ROWS).map(|key| (key, key.is_multiple_of(2).then(|| vec![1; 800]))));
    let is_done = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let keys = (ROWS..).take_while(|_| !is_done.load(Relaxed));
            // Each row replaces the one before it.
            keys.inspect(|key| write(&*disk, [(*key, Some(vec![2])), (key - 1, None)].into_iter())).last()
        });
        let erased = disk.erase(&|_| assert!(disk.get(&0u64.to_be_bytes()).unwrap().is_some()));
        is_done.store(true, Relaxed);
        erased.map(|()| writer.join().unwrap().unwrap()).unwrap()
    });
    assert!(!has_secret(dir.path()));
    disk.close();
    let keys = open(dir.path())
        .scan(&[0], &[u8::MAX])
        .map(|row| u64::from_be_bytes((*row.unwrap().0).try_into().unwrap()))
        .collect::<Vec<_>>();
    assert!(keys.into_iter().eq((0..ROWS).step_by(2).chain([written])));
}

#[test]
fn sled_drops_old_pages_and_keeps_what_is_written_meanwhile() {
    erase_under_writes(SLED);
}

#[test]
fn fjall_drops_old_rows_and_keeps_what_is_written_meanwhile() {
    erase_under_writes(FJALL);
}

#[test]
fn a_close_ends_a_merge_and_removes_its_output() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, tables) =
        (Arc::new(FjallDisk::open(dir.path(), 1 << 20).unwrap()), dir.path().join("keyspaces/1/tables"));
    write(&*disk, (0..ROWS).map(|key| (key, Some(vec![1; 800]))));
    let before = parking_lot::Mutex::new(Vec::new());
    let erased = disk.erase(&|step| {
        assert_eq!(step, ErasureStep::JournalReplaced);
        disk.begin_closing();
        *before.lock() = files(&tables).unwrap();
    });
    assert_eq!(erased.unwrap_err().kind(), std::io::ErrorKind::NotConnected);
    assert!(files(&tables).unwrap().iter().all(|file| before.lock().contains(file)));
    disk.close();
    assert_eq!(FJALL(dir.path()).scan(&[0], &[u8::MAX]).count() as u64, ROWS);
}

#[test]
fn a_full_memtable_is_flushed_without_fjalls_worker_during_a_merge() {
    let dir = tempfile::tempdir().unwrap();
    let disk = FJALL(dir.path());
    keep_reclaiming(Arc::downgrade(&disk));
    let erased = disk.erase(&|step| {
        // The step is reported before flushes return to fjall's worker.
        for round in (0..3).filter(|_| step == ErasureStep::Merged) {
            write(&*disk, (0..9).map(|key| (round * 9 + key, Some(vec![1; 4 << 20]))));
            let tables = files(&dir.path().join("keyspaces/1/tables")).unwrap();
            assert!(
                tables.iter().filter(|file| fs::metadata(file).is_ok_and(|it| it.len() > 1 << 20)).count() as u64
                    > round
            );
        }
    });
    erased.unwrap();
    assert_eq!(disk.scan(&[0], &[u8::MAX]).count(), 27);
}
