//! The log store's rows in sled. sled's cost is mostly per row, so consecutive entries of a log share one.
//!
//! A stored key is [`PREFIX`], the key of the last row in it, and [`SINGLE`] or [`PACK`]. No key of the log store is the prefix of
//! another, so stored rows have the order of their content.

use super::{
    disk::{Batch, Bytes, Disk, Row, Scan, guarded_scan},
    erasure::step::ErasureStep,
    key,
    metadata::{BatchRow, Digest, MetadataRow},
    sled_disk::SledDisk,
};
use crate::{
    base::limits::{LOG_CACHE_BYTES, VALUE_MAX_BYTES},
    protocol::envelope::{self, ContentKind},
};
use rollcall_presence::codec;
use std::{collections::BTreeMap, io, path::Path, sync::Arc};

/// Above all keys of the [single-store layout](super::layout).
const PREFIX: u8 = 3;
/// The value is that of one row.
const SINGLE: u8 = 0;
/// The value is a sequence of keys and values.
const PACK: u8 = 1;
/// The most bytes that a pack needs for the lengths of a key and a value.
const LENGTHS_BYTES: usize = 4;
/// The length of the part of a key that names a log.
const LOG_PREFIX_BYTES: usize = 3;

/// Opens the log store under `path` without its WAL, or creates it. One with the single-store layout stays unpacked.
///
/// # Errors
/// Those of [`SledDisk::open`].
pub fn open(path: &Path) -> io::Result<Arc<dyn Disk>> {
    let is_new = !path.join("db").try_exists()?;
    let sled = Arc::new(SledDisk::open(path, LOG_CACHE_BYTES)?);
    if is_new {
        let mut batch = Batch::default();
        markers().into_iter().for_each(|(key, value)| batch.push((key, Some(value))));
        sled.apply(batch)?;
    }
    let [(key, marker), _] = markers();
    Ok(if sled.get(&key)? == Some(marker) { Arc::new(PackedDisk(sled)) } else { sled })
}

/// The only rows that releases before 0.2.0 see. The identity has a newer format, so they reject the store as newer. The batch is after
/// all records of the WAL, so they replay none before that.
fn markers() -> [(Bytes, Bytes); 2] {
    let (mut identity, mut digest) = (Vec::new(), Digest::default());
    envelope::append_version(&mut identity, ContentKind::Identity, 2, |_| {});
    digest.add(key::IDENTITY, &identity);
    let batch = BatchRow { number: u64::MAX / 2, digest };
    [(key::IDENTITY.into(), identity.into()), (key::LAST_BATCH.into(), batch.sealed().into())]
}

/// All stored rows of a log store that holds these sorted rows.
pub(super) fn stored_rows(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    markers().into_iter().map(Ok).chain(pack(rows))
}

fn stored_key(key: &[u8], suffix: &[u8]) -> Vec<u8> {
    [&[PREFIX], key, suffix].concat()
}

/// Turns sorted rows into stored rows.
fn pack(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    let size = |(key, value): &(Bytes, Bytes)| key.len() + value.len() + LENGTHS_BYTES;
    let mut rows = rows.peekable();
    std::iter::from_fn(move || {
        Some(rows.next()?.map(|mut last| {
            let mut packed = Vec::new();
            while let Some(Ok(next)) = rows.next_if(|next| {
                next.as_ref().is_ok_and(|next| {
                    let is_same_log = last.0.starts_with(key::LOGS)
                        && last.0.get(..LOG_PREFIX_BYTES) == next.0.get(..LOG_PREFIX_BYTES);
                    is_same_log && packed.len() + size(&last) + size(next) <= VALUE_MAX_BYTES
                })
            }) {
                codec::append(&mut packed, &(&*last.0, &*last.1));
                last = next;
            }
            if packed.is_empty() {
                return (stored_key(&last.0, &[SINGLE]).into(), last.1);
            }
            codec::append(&mut packed, &(&*last.0, &*last.1));
            (stored_key(&last.0, &[PACK]).into(), packed.into())
        }))
    })
}

/// The rows in a stored row; at least one.
fn unpack(stored_key: &[u8], stored: Bytes) -> io::Result<Vec<(Bytes, Bytes)>> {
    if let [PREFIX, key @ .., SINGLE] = stored_key {
        return Ok(vec![(key.into(), stored)]);
    }
    let (mut rows, mut rest) = (Vec::new(), &*stored);
    while rows.is_empty() || !rest.is_empty() {
        let decoded = bincode::borrow_decode_from_slice::<(&[u8], &[u8]), _>(rest, bincode::config::standard());
        let ((key, value), used) =
            decoded.map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "a row of log entries is malformed"))?;
        rows.push((key.into(), value.into()));
        rest = &rest[used..];
    }
    Ok(rows)
}

/// The key of a stored row, and the rows in it.
type Unpacked = (Bytes, Vec<(Bytes, Bytes)>);

#[derive(Clone)]
struct PackedDisk(Arc<SledDisk>);

impl PackedDisk {
    /// The first stored row that ends at or after `key`.
    fn seek(&self, key: &[u8]) -> io::Result<Option<Unpacked>> {
        let stored = self.0.scan(&stored_key(key, &[]), &[PREFIX + 1]).next().transpose()?;
        stored.map(|(key, value)| unpack(&key, value).map(|rows| (key, rows))).transpose()
    }
}

impl Disk for PackedDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let mut rows = self.seek(key)?.into_iter().flat_map(|(_, rows)| rows);
        Ok(rows.find(|row| row.0 == key).map(|(_, value)| value))
    }

    /// Seeks each stored row anew, so that a batch that packs rows differently meanwhile neither hides nor repeats one.
    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let (disk, mut from, to) = (self.clone(), from.to_vec(), to.to_vec());
        let next_rows = move || match (from < to).then(|| disk.seek(&from))?.transpose()? {
            Ok((_, rows)) => {
                let first = std::mem::replace(&mut from, [&rows.last()?.0[..], &[PACK + 1]].concat());
                Some(rows.into_iter().filter(|(key, _)| **key >= *first && **key < *to).map(Ok).collect())
            }
            Err(error) => Some(vec![Err(error)]),
        };
        guarded_scan(Ok(std::iter::from_fn(next_rows).flatten()))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        let (mut changes, mut stored) = (batch.into_sorted().into_iter().peekable(), Batch::default());
        while let Some((first, _)) = changes.peek() {
            // The next changes fall into a stored row, which is rewritten, or into the gap before it.
            let (mut rows, end) = match self.seek(first)? {
                Some((_, rows)) if rows[0].0 > *first => (BTreeMap::new(), rows[0].0.to_vec()),
                Some((key, rows)) => {
                    stored.push((key.clone(), None));
                    (BTreeMap::from_iter(rows), key[1..].to_vec())
                }
                None => (BTreeMap::new(), vec![u8::MAX]),
            };
            while let Some((key, value)) = changes.next_if(|(key, _)| **key < *end) {
                match value {
                    Some(value) => rows.insert(key, value),
                    None => rows.remove(&key),
                };
            }
            for row in pack(rows.into_iter().map(Ok)) {
                stored.push(row.map(|(key, value)| (key, Some(value)))?);
            }
        }
        self.0.apply(stored)
    }

    fn flush(&self) -> io::Result<()> {
        self.0.flush()
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn erase(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        self.0.erase(done)
    }

    fn close(&self) {
        self.0.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};
    use rollcall_presence::PartitionId;

    #[test]
    fn appends_truncations_and_purges_agree_with_a_map_and_share_rows() {
        let (dir, rng) = (tempfile::tempdir().unwrap(), &mut rand_chacha::ChaCha8Rng::seed_from_u64(1));
        let (disk, mut model) = (open(dir.path()).unwrap(), BTreeMap::<Bytes, Bytes>::new());
        let key = |n: u64| Bytes::from(key::log(PartitionId((n / 200) as u16), n % 200, 0));
        for step in 0..300 {
            let (first, removes, mut batch) = (rng.random_range(0..600), rng.random_bool(0.3), Batch::default());
            for key in (first..first + rng.random_range(1..80)).map(key) {
                let len = if rng.random_bool(0.02) { VALUE_MAX_BYTES } else { rng.random_range(0..300) };
                let value = (!removes).then(|| Bytes::from(vec![step as u8; len]));
                batch.push((key.clone(), value.clone()));
                match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
            }
            disk.apply(batch).unwrap();
            let [from, to] = [0..300, 300..700].map(|range| key(rng.random_range(range)));
            assert_eq!(disk.get(&from).unwrap().as_ref(), model.get(&from));
            let found = disk.scan(&from, &to).map(Result::unwrap);
            assert!(found.eq(model.range(from..to).map(|(key, value)| (key.clone(), value.clone()))), "step {step}");
        }
        disk.close();
        let stored: Vec<_> =
            SledDisk::open(dir.path(), 1 << 20).unwrap().scan(&[], &[u8::MAX]).map(Result::unwrap).collect();
        assert!(stored.iter().all(|(_, value)| value.len() <= VALUE_MAX_BYTES));
        assert!(stored.len() * 3 < model.len(), "{} rows for {} entries", stored.len(), model.len());
    }
}
