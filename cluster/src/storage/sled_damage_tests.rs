//! Damages real files of sled. The rebuild is tested with whole nodes, in `cluster/tests/storage/damage.rs`.

use super::*;
use crate::storage::{
    disk::{Batch, Disk},
    sled_disk::SledDisk,
};
use std::{fs, os::unix::fs::FileExt as _};

/// The kind of message that holds a whole page.
const PAGE: u8 = 8;

fn open(dir: &Path) -> SledDisk {
    SledDisk::open(dir, 8 << 20).unwrap()
}

/// Writes a row, and reads it, which splits its page if that is due.
fn put(disk: &SledDisk, key: &str, len: usize) {
    let mut batch = Batch::default();
    batch.set(key.into(), Some(vec![7; len]));
    disk.apply(batch).unwrap();
    disk.get(key.as_bytes()).unwrap();
    disk.flush().unwrap();
}

/// Seeks each row anew, like the log store.
fn keys(disk: &SledDisk) -> Vec<String> {
    let seek =
        |from: &str| Some(String::from_utf8(disk.scan(from.as_bytes(), b"z").next()?.unwrap().0.to_vec()).unwrap());
    std::iter::successors(seek(""), |key| seek(&format!("{key}!"))).collect()
}

fn flip(db: &Path, offset: usize) {
    let byte = fs::read(db).unwrap()[offset];
    File::options().write(true).open(db).unwrap().write_all_at(&[byte ^ 1], offset as u64).unwrap();
}

/// The kind and the offset of each message in the first segment.
fn messages(db: &Path) -> Vec<(u8, usize)> {
    let (bytes, mut offset) = (fs::read(db).unwrap(), SEGMENT_HEADER_BYTES);
    let next = || {
        let (kind, len) = message(&bytes[offset..], 0)?;
        offset += len;
        Some((kind, offset - len))
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn a_lost_half_of_a_split_breaks_later_scans_and_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let (db, disk) = (dir.path().join("db"), open(dir.path()));
    // sled would move the pages out of a segment in which few are live.
    (100..300).for_each(|n| put(&disk, &format!("b{n}"), 10));
    // A split writes the right half, the left half and their parent, after the row that has filled the page.
    let split = (0..99).find_map(|n| {
        put(&disk, &format!("a{n:02}"), 10);
        match messages(&db)[..] {
            [.., (_, row), (PAGE, _), (PAGE, _), (PAGE, _)] if n > 20 => Some((n, row)),
            _ => None,
        }
    });
    let (last, offset) = split.unwrap();
    // Later segments replace the right half and the parents, but not the left half.
    while fs::metadata(&db).unwrap().len() <= 2 * SEGMENT_BYTES as u64 {
        put(&disk, &format!("a{last}"), 4_000);
    }
    (last..last + 12).for_each(|n| put(&disk, &format!("a{n}"), 10));
    let before = keys(&disk);
    disk.close();
    assert!(!has_damaged_segment(&db).unwrap());

    flip(&db, offset);
    assert!(has_damaged_segment(&db).unwrap());
    let disk = open(dir.path());
    assert_eq!(keys(&disk), before, "no check of the rows can find it");
    let mut purge = Batch::default();
    (0..=last).for_each(|n| purge.set(format!("a{n:02}").into(), None));
    disk.apply(purge).unwrap();
    let is_hidden = !keys(&disk).contains(&before[last + 1]);
    assert!(is_hidden, "sled no longer skips damage, so this module can go");
}

#[test]
fn only_damage_before_the_newest_segment_counts() {
    let dir = tempfile::tempdir().unwrap();
    let db = dir.path().join("db");
    assert!(!has_damaged_segment(&db).unwrap());
    // With restarts, and with segments that are freed and reused.
    for _ in 0..3 {
        let disk = open(dir.path());
        (0..400).for_each(|n| put(&disk, &format!("{:03}", n % 150), n * 10));
        disk.close();
        assert!(!has_damaged_segment(&db).unwrap());
    }
    let bytes = fs::read(&db).unwrap();
    let used = bytes.chunks(SEGMENT_BYTES).enumerate().filter_map(|(at, it)| Some((segment_number(it)?, at)));
    let [oldest, newest] = [used.clone().min(), used.max()].map(|it| it.unwrap().1 * SEGMENT_BYTES);
    for (offset, counts) in [(oldest + 5, true), (oldest + 22, true), (newest + 5, true), (newest + 22, false)] {
        flip(&db, offset);
        assert_eq!(has_damaged_segment(&db).unwrap(), counts, "at {offset}");
        flip(&db, offset);
    }
    for (len, counts) in [(SEGMENT_HEADER_BYTES, true), (SEGMENT_BYTES, false)] {
        let mut zeroed = bytes.clone();
        zeroed[oldest..][..len].fill(0);
        fs::write(&db, zeroed).unwrap();
        assert_eq!(has_damaged_segment(&db).unwrap(), counts, "with {len} zeros");
    }
    let mut truncated = bytes[newest..].to_vec();
    truncated.resize(SEGMENT_BYTES, 0);
    truncated.extend(&bytes[oldest..][..999]);
    fs::write(&db, truncated).unwrap();
    assert!(has_damaged_segment(&db).unwrap(), "the file ends inside an older segment");
}
