//! What shows that a data directory has gone back in time: its own runs, and how far its node has seen its peers.
//!
//! A batch number alone would not do. An old copy writes batches too, and would overtake the number that its peers remember. So each
//! start begins a *run* with a random id, and a position counts only within its run. Earlier releases ignore both rows.

use super::{
    key,
    metadata::{MetadataError, MetadataRow},
};
use crate::{
    base::limits::LINEAGE_RUNS_MAX,
    protocol::{envelope::ContentKind, messages::SyncPosition},
};
use bincode::{Decode, Encode};
use rollcall_presence::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// The latest runs of a data directory, oldest first. Each is stored as the position at which it began.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Lineage(Vec<SyncPosition>);

impl Lineage {
    /// Begins the run `run` in a directory whose last batch is `batch`.
    pub(crate) fn begin(&mut self, run: u64, batch: u64) {
        self.0.push(SyncPosition { run, batch });
        self.0.drain(..self.0.len().saturating_sub(LINEAGE_RUNS_MAX));
    }

    /// The id of the current run.
    pub(crate) fn run(&self) -> u64 {
        self.0.last().map_or(0, |start| start.run)
    }

    /// Whether the directory, which has now synced the batch `synced`, has everything that it had at `position`.
    pub(crate) fn covers(&self, position: SyncPosition, synced: u64) -> bool {
        let end = match self.0.iter().position(|start| start.run == position.run) {
            Some(at) => self.0.get(at + 1).map_or(synced, |next| next.batch),
            None if self.0.len() < LINEAGE_RUNS_MAX => return false,
            // It may be a run that was forgotten.
            None => self.0[0].batch,
        };
        position.batch <= end
    }
}

/// What a node remembers of its peers, by Raft id.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct PeerRecords {
    /// The furthest position at which each was seen.
    pub(crate) positions: BTreeMap<u64, SyncPosition>,
    /// Those that had taken part in a group as old copies before this node met them.
    pub(crate) old_copies: BTreeSet<u64>,
    /// Those that have exited because their logs contradict the cluster's.
    pub(crate) diverged: BTreeSet<u64>,
    /// The name and the cluster of a foreign node whose calls suspend this one.
    pub(crate) suspended_by: Option<(NodeName, String)>,
}

impl MetadataRow for Lineage {
    const KIND: ContentKind = ContentKind::Lineage;
}

impl MetadataRow for PeerRecords {
    const KIND: ContentKind = ContentKind::PeerRecords;
}

/// Finds both rows among the metadata. A directory of an earlier release has neither.
///
/// # Errors
/// When a row cannot be read.
pub(crate) fn read(metadata: &BTreeMap<Vec<u8>, Vec<u8>>) -> Result<(Lineage, PeerRecords), MetadataError> {
    let lineage = metadata.get(key::LINEAGE).map(|sealed| Lineage::opened(sealed)).transpose()?;
    let records = metadata.get(key::PEER_RECORDS).map(|sealed| PeerRecords::opened(sealed)).transpose()?;
    Ok((lineage.unwrap_or_default(), records.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::random::random_cluster_id;
    use crate::{base::limits::VALUE_MAX_BYTES, protocol::envelope::HEADER_BYTES};
    use rollcall_presence::limits::MEMBERS_MAX;
    use rollcall_presence::limits::NODE_NAME_MAX_BYTES;

    fn at(run: u64, batch: u64) -> SyncPosition {
        SyncPosition { run, batch }
    }

    #[test]
    fn a_copy_never_covers_what_followed_it_however_far_it_gets() {
        let mut copy = Lineage::default();
        copy.begin(1, 0);
        copy.begin(2, 50);
        assert!(copy.covers(at(1, 50), 900) && copy.covers(at(2, 900), 900));
        assert!(!copy.covers(at(1, 51), 900), "it was copied during that run");
        assert!(!copy.covers(at(3, 50), 900), "it was copied before that run");
        assert!(!copy.covers(at(2, 901), 900), "it was copied with its process");
    }

    #[test]
    fn a_forgotten_run_is_compared_by_its_batch() {
        let mut lineage = Lineage::default();
        (1..=200).for_each(|run| lineage.begin(run, run * 10));
        assert!(lineage.covers(at(1, 20), 2_000));
        assert!(!lineage.covers(at(999, 1_990), 2_000));
    }

    #[test]
    fn the_largest_rows_fit_in_one_value() {
        let (mut lineage, ids) = (Lineage::default(), || (0..MEMBERS_MAX as u64).map(|n| u64::MAX - n));
        (0..1_000).for_each(|_| lineage.begin(u64::MAX, u64::MAX));
        let positions = ids().map(|id| (id, at(u64::MAX, u64::MAX))).collect();
        let suspended_by = Some((NodeName::new(&"n".repeat(NODE_NAME_MAX_BYTES)).unwrap(), random_cluster_id()));
        let records = PeerRecords { positions, old_copies: ids().collect(), diverged: ids().collect(), suspended_by };
        assert!(lineage.sealed().len().max(records.sealed().len()) <= VALUE_MAX_BYTES);
    }

    #[test]
    fn the_stored_rows_are_pinned() {
        let lineage = Lineage(vec![at(7, 8)]).sealed();
        assert_eq!((key::LINEAGE, lineage[2], &lineage[HEADER_BYTES..]), (&b"\0n"[..], 17, &[1, 7, 8][..]));
        let records = PeerRecords {
            positions: [(2, at(7, 8))].into(),
            old_copies: [3].into(),
            diverged: [4].into(),
            suspended_by: Some((NodeName::new("n").unwrap(), "c".into())),
        };
        let (records, payload) = (records.sealed(), [1, 2, 7, 8, 1, 3, 1, 4, 1, 1, b'n', 1, b'c']);
        assert_eq!((key::PEER_RECORDS, records[2], &records[HEADER_BYTES..]), (&b"\0o"[..], 18, &payload[..]));
    }
}
