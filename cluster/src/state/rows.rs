//! The rows of one partition's state as one ordered map.
//!
//! Changes that are not on disk yet are in an overlay over the disk, so that a read always sees the latest value. The
//! digest always matches the rows. Keys are relative to the partition and its epoch. Values are in envelopes, and long
//! ones are cut into pieces.

use super::{
    cache::{CacheBudget, UserCache},
    format::{self, FormatError},
    merge::{Merged, ScannedRow, Unsynced},
    old_rows::OldRows,
    pieces::{Pieces, piece_key, pieces_of},
    read_error::ReadError,
};
use crate::{
    limits::VALUE_MAX_BYTES,
    store::{
        disk::{Bytes, ChangedRow, Disk},
        envelope::{self, ContentKind, EnvelopeError},
        key,
        metadata::Digest,
    },
};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, VecDeque},
    io,
    ops::Bound,
    sync::{Arc, Weak},
};

const THIS_STEP: u64 = u64::MAX;

/// The rows of one partition's state.
pub(crate) struct Rows {
    partition: PartitionId,
    disk: Arc<dyn Disk>,
    epoch: u32,
    digest: Digest,
    overlay: BTreeMap<Arc<[u8]>, Unsynced>,
    /// The keys that each step changed, until the step is on disk.
    steps: VecDeque<(u64, Vec<Arc<[u8]>>)>,
    /// Running streams, which must still see the rows as they were.
    streams: Vec<Weak<OldRows>>,
    /// The keys that the current step has changed, each once.
    touched: Vec<Arc<[u8]>>,
    pub(super) cache: UserCache,
}

impl Rows {
    /// The rows of `partition` in `epoch` on `disk`, with their `digest`. Their cache has a share of `cache`.
    #[must_use]
    pub(crate) fn new(
        partition: PartitionId,
        disk: Arc<dyn Disk>,
        epoch: u32,
        digest: Digest,
        cache: CacheBudget,
    ) -> Self {
        Self {
            partition,
            disk,
            epoch,
            digest,
            overlay: BTreeMap::new(),
            steps: VecDeque::new(),
            streams: Vec::new(),
            touched: Vec::new(),
            cache: UserCache::new(cache),
        }
    }

    /// The epoch.
    #[must_use]
    pub(crate) fn epoch(&self) -> u32 {
        self.epoch
    }

    /// The digest of the rows.
    #[must_use]
    pub(crate) fn digest(&self) -> Digest {
        self.digest
    }

    fn absolute(&self, relative: &[u8]) -> Vec<u8> {
        let mut key = key::state_prefix(self.partition, self.epoch);
        key.extend_from_slice(relative);
        key
    }

    /// The row at `key` in its envelope, or a piece of it.
    pub(super) fn raw(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        match self.overlay.get(key) {
            Some(unsynced) => Ok(unsynced.value.clone()),
            None => self.disk.get(&self.absolute(key)),
        }
    }

    fn corrupt(&self, reason: EnvelopeError) -> ReadError {
        ReadError::Corrupt { partition: self.partition, reason }
    }

    /// The error for a row that other rows imply, but that does not exist.
    pub(super) fn missing_row(&self) -> ReadError {
        self.corrupt(EnvelopeError::Malformed)
    }

    /// Adds the partition to an error of decoding.
    pub(super) fn decoded<T>(&self, result: Result<T, FormatError>) -> Result<T, ReadError> {
        let partition = self.partition;
        result.map_err(|error| match error {
            FormatError::Envelope(reason @ EnvelopeError::Newer { .. }) => ReadError::Newer { partition, reason },
            FormatError::Envelope(reason) => self.corrupt(reason),
            FormatError::Codec(reason) => ReadError::Undecodable { partition, reason },
        })
    }

    /// Opens the envelope of a row and decodes the value.
    ///
    /// # Errors
    /// When it is corrupt.
    pub(crate) fn decode<T: bincode::Decode<()>>(&self, sealed: &[u8]) -> Result<T, ReadError> {
        self.decoded(format::decode(sealed))
    }

    /// The value at `key`, if there is one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub(crate) fn get<T: bincode::Decode<()>>(&self, key: &[u8]) -> Result<Option<T>, ReadError> {
        self.raw(key)?.map(|sealed| self.decode(&sealed)).transpose()
    }

    /// The long value at `key`, put together from its pieces, if there is one.
    ///
    /// # Errors
    /// When it cannot be read.
    pub(crate) fn get_long<T: bincode::Decode<()>>(&self, key: &[u8]) -> Result<Option<T>, ReadError> {
        Ok(self.load_long(key)?.0)
    }

    /// Like [`get_long`](Self::get_long), and also returns the pieces for [`store_long`](Self::store_long).
    ///
    /// # Errors
    /// When it cannot be read.
    pub(crate) fn load_long<T: bincode::Decode<()>>(&self, key: &[u8]) -> Result<(Option<T>, Pieces), ReadError> {
        let pieces = self.pieces(key)?;
        let value = pieces.joined().map(|sealed| self.decode(&sealed)).transpose()?;
        Ok((value, pieces))
    }

    /// The pieces of the long value at `key`.
    pub(super) fn pieces(&self, key: &[u8]) -> Result<Pieces, ReadError> {
        let Some(first) = self.raw(&piece_key(key, 0))? else { return Ok(Pieces::default()) };
        let count = pieces_of(&first).map_err(|reason| self.corrupt(reason))?;
        let mut pieces = vec![first];
        for piece in 1..count {
            let more = self.raw(&piece_key(key, piece))?;
            pieces.push(more.ok_or_else(|| self.missing_row())?);
        }
        Ok(Pieces(pieces))
    }

    /// The rows of `from..to` in their envelopes. Long values come as pieces.
    pub(crate) fn scan(&self, from: &[u8], to: &[u8]) -> impl Iterator<Item = ScannedRow> {
        let disk = self.disk.scan(&self.absolute(from), &self.absolute(to)).map(relative);
        Merged { disk: disk.peekable(), overlay: self.overlay_of(from, to).peekable(), backwards: false }
    }

    /// Like [`scan`](Self::scan), but from the end.
    pub(crate) fn scan_back(&self, from: &[u8], to: &[u8]) -> impl Iterator<Item = ScannedRow> {
        let disk = self.disk.scan(&self.absolute(from), &self.absolute(to)).rev().map(relative);
        Merged { disk: disk.peekable(), overlay: self.overlay_of(from, to).rev().peekable(), backwards: true }
    }

    fn overlay_of(&self, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = (&Arc<[u8]>, &Unsynced)> {
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        // `BTreeMap::range` panics when `from` is after `to`. Here such a range is empty.
        (from < to).then(|| self.overlay.range::<[u8], _>(bounds)).into_iter().flatten()
    }

    /// Sets the row at `key`.
    ///
    /// # Errors
    /// When the old row cannot be read. Nothing has changed then.
    pub(crate) fn set<T: bincode::Encode>(&mut self, key: &[u8], value: &T) -> Result<(), ReadError> {
        let sealed = envelope::seal_value(ContentKind::StateRow, value);
        Ok(self.put(key, Some(&sealed))?)
    }

    /// Removes the row at `key`.
    ///
    /// # Errors
    /// When the old row cannot be read. Nothing has changed then.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Result<(), ReadError> {
        Ok(self.put(key, None)?)
    }

    /// Sets a row that does not exist yet. This saves reading the old one.
    pub(crate) fn set_new<T: bincode::Encode>(&mut self, key: &[u8], value: &T) {
        let sealed = envelope::seal_value(ContentKind::StateRow, value);
        self.replace(key, None, Some(sealed.into()));
    }

    /// Sets or removes the long value at `key`.
    ///
    /// # Errors
    /// When the old value cannot be read. Nothing has changed then.
    pub(crate) fn set_long<T: bincode::Encode>(&mut self, key: &[u8], value: Option<&T>) -> Result<(), ReadError> {
        let old = self.pieces(key)?;
        self.store_long(key, &old, value);
        Ok(())
    }

    /// Like [`set_long`](Self::set_long), without reading the old value. `old` has its pieces; they must have been
    /// loaded in this step and not changed since. Returns the new pieces.
    pub(crate) fn store_long<T: bincode::Encode>(&mut self, key: &[u8], old: &Pieces, value: Option<&T>) -> Pieces {
        let sealed = value.map(|v| envelope::seal_value(ContentKind::StateRow, v)).unwrap_or_default();
        self.store_sealed(key, old, &sealed)
    }

    /// Like [`store_long`](Self::store_long), for a value in its envelope. No bytes remove the value.
    pub(super) fn store_sealed(&mut self, key: &[u8], old: &Pieces, sealed: &[u8]) -> Pieces {
        let new: Vec<Bytes> = sealed.chunks(VALUE_MAX_BYTES).map(Bytes::from).collect();
        for (piece, index) in (0..=u8::MAX).zip(0..new.len().max(old.0.len())) {
            self.replace(&piece_key(key, piece), old.0.get(index).map(|piece| &**piece), new.get(index).cloned());
        }
        Pieces(new)
    }

    /// Removes all rows whose key starts with `prefix`.
    ///
    /// # Errors
    /// When they cannot be read.
    pub(crate) fn remove_all(&mut self, prefix: &[u8]) -> Result<(), ReadError> {
        for (key, old) in self.scan(prefix, &key::after(prefix)).collect::<io::Result<Vec<_>>>()? {
            self.replace(&key, Some(&old), None);
        }
        Ok(())
    }

    /// Changes one stored row.
    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let old = self.raw(key)?;
        self.replace(key, old.as_deref(), value.map(Bytes::from));
        Ok(())
    }

    /// Changes one stored row from `old` to `value`, and updates digest, cache, overlay and streams.
    pub(super) fn replace(&mut self, key: &[u8], old: Option<&[u8]>, value: Option<Bytes>) {
        if old == value.as_deref() {
            return;
        }
        self.cache.invalidate(key);
        if let Some(old) = old {
            self.digest.remove(key, old);
        }
        if let Some(new) = &value {
            self.digest.add(key, new);
        }
        self.streams.retain(|stream| match stream.upgrade() {
            Some(kept) => {
                kept.keep(key, old);
                true
            }
            None => false,
        });
        let shared: Arc<[u8]> = Arc::from(key);
        let unsynced = Unsynced { seq: THIS_STEP, value };
        let before = self.overlay.insert(Arc::clone(&shared), unsynced);
        if before.is_none_or(|unsynced| unsynced.seq != THIS_STEP) {
            self.touched.push(shared);
        }
    }

    /// Ends a step. Returns the rows that it changed, each once, and remembers them as step `seq` until that is on
    /// disk.
    pub(crate) fn end_step(&mut self, seq: u64) -> Vec<ChangedRow> {
        let touched = std::mem::take(&mut self.touched);
        let mut changed = Vec::with_capacity(touched.len());
        for key in &touched {
            if let Some(unsynced) = self.overlay.get_mut(key) {
                unsynced.seq = seq;
                let value = unsynced.value.clone();
                changed.push((self.absolute(key).into(), value));
            }
        }
        if !touched.is_empty() {
            self.steps.push_back((seq, touched));
        }
        changed
    }

    /// Removes the changes of the steps up to `seq` from the overlay, because they are on disk now.
    pub(crate) fn synced(&mut self, seq: u64) {
        while self.steps.front().is_some_and(|(step, _)| *step <= seq)
            && let Some((step, keys)) = self.steps.pop_front()
        {
            for key in keys {
                if self.overlay.get(&key).is_some_and(|unsynced| unsynced.seq == step) {
                    self.overlay.remove(&key);
                }
            }
        }
    }

    /// Registers a stream, which sees the rows as they are now.
    pub(crate) fn watch(&mut self, kept: &Arc<OldRows>) {
        self.streams.push(Arc::downgrade(kept));
    }

    /// Switches to the rows of another epoch, which are all on disk.
    pub(crate) fn switch(&mut self, epoch: u32, digest: Digest) {
        for kept in self.streams.drain(..).filter_map(|s| s.upgrade()) {
            kept.abort();
        }
        self.epoch = epoch;
        self.digest = digest;
        self.cache.clear();
        self.overlay.clear();
        self.steps.clear();
    }
}

fn relative(row: io::Result<(Bytes, Bytes)>) -> ScannedRow {
    row.map(|(key, value)| (key[key::STATE_PREFIX_BYTES..].to_vec(), value.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::disk::{Batch, SledDisk};

    fn rows(dir: &tempfile::TempDir) -> (Arc<dyn Disk>, Rows) {
        let disk: Arc<dyn Disk> = Arc::new(SledDisk::open(dir.path(), 1 << 20).unwrap());
        (Arc::clone(&disk), Rows::new(PartitionId(1), disk, 0, Digest::default(), 0.into()))
    }

    fn sync(disk: &Arc<dyn Disk>, rows: &mut Rows, seq: u64) {
        let mut batch = Batch::default();
        for (key, value) in rows.end_step(seq) {
            batch.push((key, value));
        }
        disk.apply(batch).unwrap();
    }

    fn keys(scan: impl Iterator<Item = ScannedRow>) -> Vec<u8> {
        scan.map(|row| row.unwrap().0[0]).collect()
    }

    #[test]
    fn a_scan_sees_disk_and_overlay_as_one() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, mut rows) = rows(&dir);
        for key in [b"a", b"c", b"e"] {
            rows.set(key, &1u64).unwrap();
        }
        sync(&disk, &mut rows, 1);
        rows.synced(1);
        assert!(rows.overlay.is_empty());
        rows.set(b"b", &2u64).unwrap();
        rows.set(b"c", &2u64).unwrap();
        rows.remove(b"e").unwrap();
        assert_eq!(keys(rows.scan(b"a", b"z")), b"abc");
        assert_eq!(keys(rows.scan_back(b"a", b"z")), b"cba");
        assert_eq!(keys(rows.scan(b"b", b"c")), b"b");
        assert_eq!(keys(rows.scan(b"z", b"a")), b"");
        assert_eq!(rows.get::<u64>(b"c").unwrap(), Some(2));
        assert_eq!(rows.get::<u64>(b"e").unwrap(), None);
    }

    #[test]
    fn what_changed_again_before_its_sync_stays_in_the_overlay() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, mut rows) = rows(&dir);
        rows.set(b"a", &1u64).unwrap();
        sync(&disk, &mut rows, 1);
        rows.set(b"a", &2u64).unwrap();
        rows.synced(1);
        assert_eq!(rows.get::<u64>(b"a").unwrap(), Some(2));
        sync(&disk, &mut rows, 2);
        rows.synced(2);
        assert_eq!((rows.overlay.len(), rows.get::<u64>(b"a").unwrap()), (0, Some(2)));
    }

    #[test]
    fn long_values_are_cut_and_leave_nothing_behind_when_they_shrink() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, mut rows) = rows(&dir);
        let long = vec![7u8; 3 * VALUE_MAX_BYTES];
        rows.set_long(b"k", Some(&long)).unwrap();
        sync(&disk, &mut rows, 1);
        rows.synced(1);
        assert_eq!(rows.scan(b"", b"z").count(), 4);
        assert!(rows.scan(b"", b"z").all(|row| row.unwrap().1.len() <= VALUE_MAX_BYTES));
        assert_eq!(rows.get_long::<Vec<u8>>(b"k").unwrap(), Some(long));
        rows.set_long(b"k", Some(&vec![1u8])).unwrap();
        assert_eq!(rows.scan(b"", b"z").count(), 1);
        rows.set_long::<Vec<u8>>(b"k", None).unwrap();
        assert_eq!((rows.scan(b"", b"z").count(), rows.digest()), (0, Digest::default()));
    }
}
