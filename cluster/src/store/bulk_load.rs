//! Creates a sled database from sorted rows, by writing each page of its tree once.
//!
//! sled has no bulk load. Each insert appends to its log, each split rewrites an index page, and its garbage collector stops when a segment
//! is half live. So this module writes the file itself, in the format of sled 0.34.7, which is pinned: a sequence of segments, each with a
//! header and one message per page. The caller must read the result back through sled before it relies on it.

use super::disk::Bytes;
use sled::{MAX_MSG_HEADER_LEN, MINIMUM_ITEMS_PER_SEGMENT, SEG_HEADER_LEN, Serialize as _};
use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

/// Rows in a leaf. sled splits a leaf above 16, so the first inserts split nothing.
const LEAF_ROWS: usize = 12;
/// Children of an index page. sled splits such a page above 256, and merges it below 64.
const INDEX_CHILDREN: usize = 160;

/// sled's default size of a segment, with which every store is opened.
const SEGMENT_BYTES: usize = 512 * 1_024;
/// The longest page that sled keeps in a segment. It would move a longer one to a blob file.
const PAGE_MAX_BYTES: usize = SEGMENT_BYTES / MINIMUM_ITEMS_PER_SEGMENT - SEG_HEADER_LEN - MAX_MSG_HEADER_LEN;
/// The page that maps the names of trees to their roots.
const META_PAGE: u64 = 0;
/// The page of sled's id generator.
const COUNTER_PAGE: u64 = 1;
const DEFAULT_TREE: &[u8] = b"__sled__default";

/// The kinds of messages, with sled's numbers.
#[derive(Clone, Copy)]
enum MessageKind {
    /// Fills the rest of a segment.
    Cap = 2,
    Counter = 5,
    Meta = 6,
    Node = 8,
}

/// Creates a database in the empty directory `path`. The keys of `rows` must ascend. The file is not synced.
///
/// # Errors
/// When a row is an error or too long, or the disk fails.
pub(super) fn create(path: &Path, rows: impl Iterator<Item = io::Result<(Bytes, Bytes)>>) -> io::Result<()> {
    let log = SegmentWriter::new(File::create_new(path.join("db"))?);
    let mut tree = TreeWriter { log, open: Vec::new(), last_page: COUNTER_PAGE };
    tree.add_level();
    for row in rows {
        let (key, value) = row?;
        put_bytes(tree.add_key(0, key)?, &value);
    }
    tree.finish()
}

/// A page that is being filled.
#[derive(Default)]
struct Page {
    id: u64,
    /// The lowest key that belongs in this page; empty in the first page of a level.
    low: Bytes,
    keys: Vec<Bytes>,
    /// The encoded values of a leaf, or the encoded ids of an index page's children.
    values: Vec<u8>,
}

impl Page {
    /// The stored form. `high` and `next` are the lowest key and the id of the next page of this level, or empty and 0.
    fn encode(&self, is_index: bool, high: &[u8], next: u64) -> Vec<u8> {
        let prefix = u8::try_from(common_prefix(&self.low, high)).unwrap_or(u8::MAX);
        let mut out = Vec::with_capacity(self.values.len() + 1_024);
        put_integer(&mut out, next);
        out.extend([0, 0, prefix]); // neither a child nor the page itself is being merged
        put_bytes(&mut out, &self.low);
        put_bytes(&mut out, high);
        out.push(u8::from(is_index));
        put_integer(&mut out, self.keys.len() as u64);
        for key in &self.keys {
            put_bytes(&mut out, &key[usize::from(prefix)..]);
        }
        out.extend_from_slice(&self.values);
        out
    }
}

/// Builds the tree from the leaves up.
struct TreeWriter {
    log: SegmentWriter,
    /// The last page of each level, beginning with the leaves.
    open: Vec<Page>,
    last_page: u64,
}

impl TreeWriter {
    fn new_page(&mut self, low: Bytes) -> Page {
        self.last_page += 1;
        Page { id: self.last_page, low, ..Page::default() }
    }

    fn add_level(&mut self) {
        let first = self.new_page(Bytes::default());
        self.open.push(first);
    }

    /// Adds a key to a level. Returns the buffer to which the caller must append its value.
    fn add_key(&mut self, level: usize, key: Bytes) -> io::Result<&mut Vec<u8>> {
        let keys = &self.open[level].keys;
        if keys.last().is_some_and(|last| *last >= key) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the rows are out of order"));
        }
        if keys.len() == if level == 0 { LEAF_ROWS } else { INDEX_CHILDREN } {
            // Leaves are separated by the shortest key that will do. An index page must begin with its first key.
            let length = if level == 0 { common_prefix(&keys[LEAF_ROWS - 1], &key) + 1 } else { key.len() };
            let next = self.new_page(key[..length].into());
            let page = self.open[level].encode(level > 0, &next.low, next.id);
            let full = std::mem::replace(&mut self.open[level], next);
            self.log.append(MessageKind::Node, full.id, &page)?;
            self.add_to_parent(level, full)?;
        }
        let page = &mut self.open[level];
        page.keys.push(key);
        Ok(&mut page.values)
    }

    fn add_to_parent(&mut self, level: usize, page: Page) -> io::Result<()> {
        if level + 1 == self.open.len() {
            self.add_level();
        }
        put_integer(self.add_key(level + 1, page.low)?, page.id);
        Ok(())
    }

    /// Writes the last page of each level, and the pages that lead sled to the root.
    fn finish(mut self) -> io::Result<()> {
        let mut level = 0;
        let root = loop {
            let last = std::mem::take(&mut self.open[level]);
            self.log.append(MessageKind::Node, last.id, &last.encode(level > 0, &[], 0))?;
            // The root is an index page even if there is only one leaf.
            if level > 0 && level + 1 == self.open.len() {
                break last.id;
            }
            self.add_to_parent(level, last)?;
            level += 1;
        };
        let mut meta = Vec::new();
        put_bytes(&mut meta, DEFAULT_TREE);
        put_integer(&mut meta, root);
        self.log.append(MessageKind::Meta, META_PAGE, &meta)?;
        self.log.append(MessageKind::Counter, COUNTER_PAGE, &[0])?;
        self.log.write_segment()
    }
}

/// Writes messages to the file, one segment at a time.
struct SegmentWriter {
    file: File,
    /// The number of the current segment.
    number: u64,
    /// The messages of the current segment, after room for its header.
    segment: Vec<u8>,
}

impl SegmentWriter {
    fn new(file: File) -> Self {
        Self { file, number: 0, segment: vec![0; SEG_HEADER_LEN] }
    }

    fn append(&mut self, kind: MessageKind, page: u64, body: &[u8]) -> io::Result<()> {
        if body.len() > PAGE_MAX_BYTES {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the rows are too long for a page"));
        }
        // Room for the header of this message and that of a cap always remains.
        let left = SEGMENT_BYTES - self.segment.len();
        if body.len() + 2 * MAX_MSG_HEADER_LEN >= left {
            self.put_message(MessageKind::Cap, u64::MAX, &vec![0; left - MAX_MSG_HEADER_LEN]);
            self.segment.resize(SEGMENT_BYTES, 0);
            self.write_segment()?;
        }
        self.put_message(kind, page, body);
        Ok(())
    }

    fn put_message(&mut self, kind: MessageKind, page: u64, body: &[u8]) {
        let mut header = vec![kind as u8];
        for field in [body.len() as u64, self.number, page] {
            put_integer(&mut header, field);
        }
        self.segment.extend(checksum(body, &header));
        self.segment.extend(header);
        self.segment.extend_from_slice(body);
    }

    /// Writes the current segment, and begins the next.
    fn write_segment(&mut self) -> io::Result<()> {
        // The header has the segment's log sequence number, which is its offset here, and the last one that was stable before it.
        let lsn = self.number * SEGMENT_BYTES as u64;
        let numbers = [lsn, lsn.wrapping_sub(1)].map(|lsn| (lsn ^ (u64::MAX >> 1)).to_le_bytes()).concat();
        self.segment[..SEG_HEADER_LEN].copy_from_slice(&[&checksum(&numbers, &[])[..], &numbers].concat());
        self.file.write_all(&self.segment)?;
        self.segment.truncate(SEG_HEADER_LEN);
        self.number += 1;
        Ok(())
    }
}

fn checksum(first: &[u8], second: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(first);
    hasher.update(second);
    (!hasher.finalize()).to_le_bytes()
}

fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Appends an integer in sled's variable-length encoding.
fn put_integer(out: &mut Vec<u8>, integer: u64) {
    let start = out.len();
    out.resize(start + integer.serialized_size() as usize, 0);
    integer.serialize_into(&mut &mut out[start..]);
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_integer(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{
        disk::{Batch, Disk},
        layout::indexes,
        sled_disk::SledDisk,
    };
    use std::collections::BTreeMap;

    type Rows = BTreeMap<Bytes, Bytes>;

    /// Rows with long common prefixes, of which some are the prefix of the next.
    fn rows(count: usize) -> Rows {
        let row = |n: usize| {
            let key = format!("user-{:08}{}", n / 3, "+".repeat(n % 3));
            (key.as_bytes().into(), vec![n as u8; if n.is_multiple_of(7) { 4_096 } else { n % 300 }].into())
        };
        (0..count).map(row).collect()
    }

    fn open_and_compare(path: &Path, rows: &Rows) -> SledDisk {
        let disk = SledDisk::open(path, 1 << 22).unwrap();
        assert!(disk.scan(&[], &[u8::MAX]).map(Result::unwrap).eq(rows.clone()), "{} rows", rows.len());
        disk
    }

    #[test]
    fn sled_reads_trees_of_every_height() {
        let full_index = LEAF_ROWS * INDEX_CHILDREN;
        for count in [0, 1, LEAF_ROWS, LEAF_ROWS + 1, full_index, full_index + 1] {
            let (dir, rows) = (tempfile::tempdir().unwrap(), rows(count));
            create(dir.path(), rows.clone().into_iter().map(Ok)).unwrap();
            open_and_compare(dir.path(), &rows).close();
        }
    }

    #[test]
    fn the_file_is_dense_and_sled_can_split_and_merge_its_pages() {
        let (dir, mut rows) = (tempfile::tempdir().unwrap(), rows(3 * LEAF_ROWS * INDEX_CHILDREN));
        create(dir.path(), rows.clone().into_iter().map(Ok)).unwrap();
        let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(std::fs::metadata(dir.path().join("db")).unwrap().len() < bytes as u64 * 105 / 100);

        let (disk, mut batch) = (open_and_compare(dir.path(), &rows), Batch::default());
        for (n, key) in rows.clone().into_keys().enumerate() {
            let (key, value) = match n {
                ..1_500 => ([&key[..], b"!"].concat().into(), Some(Bytes::from(b"new"))),
                1_500..4_500 => (key, None),
                _ => continue,
            };
            batch.push((key.clone(), value.clone()));
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        disk.apply(batch).unwrap();
        disk.close();
        open_and_compare(dir.path(), &rows).close();
        indexes(dir.path()).unwrap().iter().for_each(|index| std::fs::remove_file(index).unwrap());
        open_and_compare(dir.path(), &rows).close();
    }

    #[test]
    fn rows_that_sled_could_not_use_are_rejected() {
        let create = |rows: &[(&[u8], usize)]| {
            let rows = rows.iter().map(|(key, length)| Ok(((*key).into(), vec![0; *length].into())));
            create(tempfile::tempdir().unwrap().path(), rows).unwrap_err().to_string()
        };
        assert!(create(&[(b"b", 1), (b"a", 1)]).contains("out of order"));
        assert!(create(&[(b"a", PAGE_MAX_BYTES)]).contains("too long"));
    }
}
