//! Merges the overlay with the rows on disk, in order, forwards or backwards.

use crate::store::disk::Bytes;
use std::{cmp::Ordering, io, iter::Peekable, sync::Arc};

/// A changed row that is not on disk yet.
#[derive(Debug, Clone)]
pub(super) struct Unsynced {
    /// The step that changed it; `u64::MAX` while that step continues.
    pub(super) seq: u64,
    /// The new value; `None` if the row was removed.
    pub(super) value: Option<Bytes>,
}

/// A row of a scan: its key, and its value in the envelope, or a piece of it.
pub(crate) type ScannedRow = io::Result<(Vec<u8>, Vec<u8>)>;

/// Two sorted sources as one. If both have a key, the overlay wins; it may also say that the row was removed.
pub(super) struct Merged<D: Iterator, O: Iterator> {
    pub(super) disk: Peekable<D>,
    pub(super) overlay: Peekable<O>,
    pub(super) backwards: bool,
}

impl<'a, D, O> Iterator for Merged<D, O>
where
    D: Iterator<Item = ScannedRow>,
    O: Iterator<Item = (&'a Arc<[u8]>, &'a Unsynced)>,
{
    type Item = ScannedRow;

    fn next(&mut self) -> Option<ScannedRow> {
        loop {
            let order = match (self.disk.peek(), self.overlay.peek()) {
                (Some(Err(_)), _) | (_, None) => Ordering::Less,
                (None, _) => Ordering::Greater,
                (Some(Ok((disk, _))), Some((overlay, _))) => {
                    let order = disk.as_slice().cmp(overlay);
                    if self.backwards { order.reverse() } else { order }
                }
            };
            if order == Ordering::Less {
                return self.disk.next();
            }
            if order == Ordering::Equal {
                self.disk.next();
            }
            let (key, unsynced) = self.overlay.next()?;
            if let Some(value) = &unsynced.value {
                return Some(Ok((key.to_vec(), value.to_vec())));
            }
        }
    }
}
