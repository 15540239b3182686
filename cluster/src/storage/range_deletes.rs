//! Removes ranges of rows, a part with each batch.

use super::{
    disk::{Batch, Disk},
    work::Done,
};
use std::{collections::VecDeque, io};

/// The ranges being removed, for example the old rows after a snapshot was installed.
#[derive(Default)]
pub(super) struct RangeDeletes(VecDeque<(Vec<u8>, Vec<u8>, Done)>);

impl RangeDeletes {
    pub(super) fn push(&mut self, from: Vec<u8>, to: Vec<u8>, done: Done) {
        self.0.push_back((from, to, done));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the next part, of about `max_bytes`, to `batch`. Returns the callback of a range that ends with it.
    pub(super) fn step(&mut self, disk: &dyn Disk, batch: &mut Batch, max_bytes: usize) -> io::Result<Option<Done>> {
        let Some((from, to, done)) = self.0.pop_front() else { return Ok(None) };
        let Some(next) = remove(disk, batch, &from, &to, max_bytes, |_, _| {})? else { return Ok(Some(done)) };
        self.0.push_front((next, to, done));
        Ok(None)
    }
}

/// Adds the removal of the rows `from..to` to `batch`, until they have `max_bytes`. Returns the first key that is left.
///
/// # Errors
/// When the disk fails.
pub(crate) fn remove(
    disk: &dyn Disk,
    batch: &mut Batch,
    from: &[u8],
    to: &[u8],
    max_bytes: usize,
    mut removed: impl FnMut(&[u8], &[u8]),
) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = 0;
    for row in disk.scan(from, to) {
        let (key, value) = row?;
        if bytes >= max_bytes {
            return Ok(Some(key.to_vec()));
        }
        bytes += key.len() + value.len();
        removed(&key, &value);
        batch.set(key.to_vec(), None);
    }
    Ok(None)
}
