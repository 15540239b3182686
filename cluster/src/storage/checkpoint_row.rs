//! The row that ties the state store to the log store.
//!
//! Each checkpoint adds a row with its number to the state store, and removes that of its predecessor. Once it is synced, the log store
//! records the number. So a state store that has lost its end is behind that record, and one that has lost earlier batches has two rows.

use super::{
    disk::{Batch, Disk},
    key,
    metadata::MetadataRow,
};
use crate::protocol::envelope::ContentKind;
use bincode::{Decode, Encode};

/// The position of a state store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct CheckpointRow {
    /// Identifies the store. A rewritten copy has another id.
    pub store: u64,
    /// The number of its last checkpoint; 0 before the first.
    pub number: u64,
}

impl MetadataRow for CheckpointRow {
    const KIND: ContentKind = ContentKind::Checkpoint;
}

impl CheckpointRow {
    /// Its key in the state store.
    pub(super) fn key(self) -> Vec<u8> {
        [key::CHECKPOINT, &self.number.to_be_bytes()].concat()
    }

    /// Makes `batch` the next checkpoint.
    pub(super) fn advance(&mut self, batch: &mut Batch) {
        batch.set(self.key(), None);
        self.number += 1;
        batch.set(self.key(), Some(self.sealed()));
    }

    /// The position of `state`, or why that store cannot be the one of which this row was recorded.
    pub(super) fn find_in(self, state: &dyn Disk) -> Result<Self, String> {
        let rows = state.scan(key::CHECKPOINT, &key::after(key::CHECKPOINT)).take(2);
        let found = match &rows.collect::<Result<Vec<_>, _>>().map_err(|error| format!("cannot be read: {error}"))?[..]
        {
            [] => Self { number: 0, ..self },
            [(_, sealed)] => Self::opened(sealed).map_err(|error| format!("cannot be read: {error}"))?,
            _ => return Err("has lost a checkpoint".into()),
        };
        if found.store != self.store {
            return Err("belongs to another node, or to another copy of this directory".into());
        }
        if found.number < self.number {
            return Err(format!(
                "ends at checkpoint {}, but checkpoint {} was recorded as durable",
                found.number, self.number
            ));
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::fjall_disk::FjallDisk;

    #[test]
    fn a_store_that_lacks_any_recorded_checkpoint_is_rejected() {
        for (lost, wanted) in [(0, Ok(4)), (4, Ok(3)), (3, Err("has lost a checkpoint".to_owned()))] {
            let dir = tempfile::tempdir().unwrap();
            let (disk, mut row) = (FjallDisk::open(dir.path(), 1 << 20).unwrap(), CheckpointRow::default());
            while row.number < 4 {
                let mut batch = Batch::default();
                row.advance(&mut batch);
                if row.number != lost {
                    disk.apply(batch).unwrap();
                }
            }
            assert_eq!(CheckpointRow { store: 0, number: 3 }.find_in(&disk).map(|found| found.number), wanted);
            assert_eq!(row.find_in(&disk).is_ok(), lost == 0);
            assert!(CheckpointRow { store: 1, number: 1 }.find_in(&disk).is_err());
        }
    }
}
