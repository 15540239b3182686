//! Checks a store before a node starts from it.
//!
//! Each log must be complete from the point where it was purged, and match its digest. No vote may be older than the log's last entry. No
//! state may end before its log begins. The rows of the states are checked against their digests as far as a budget allows.

use super::{
    disk::{Disk, Disks},
    key,
    metadata::{
        Digest, LastVoteRow, LogMetadata, MetadataError, MetadataRow, ProbationRow, StateHeader, StoredIdentity,
        generation,
    },
    space::RowTotals,
    start_error::StartError,
};
use crate::{
    base::group_ids::{PLACEMENT, name_of},
    protocol::{
        deletions::deletes,
        envelope::{self, EnvelopeError},
        wire::{StoredLogId, StoredVote, open_entry},
    },
};
use rollcall_presence::{NodeName, PartitionId};
use std::{collections::BTreeMap, io};

/// The node that the directory must belong to. A new directory is created for it. Without this, any node's directory is
/// accepted.
#[derive(Debug, Clone)]
pub(crate) struct ExpectedNode {
    pub node: NodeName,
    pub partitions: u16,
    /// The newest protocol version that the node supports.
    pub protocol_version: u16,
}

/// Why a store is rejected.
#[derive(Debug)]
pub(crate) enum StoreRejection {
    /// Rows that were acknowledged are missing or corrupt.
    Corrupt(String),
    /// A newer release wrote it.
    Newer(String),
    /// Another reason to reject a start.
    Other(StartError),
}

impl From<io::Error> for StoreRejection {
    fn from(error: io::Error) -> Self {
        unreadable(&error)
    }
}

/// The rejection for a disk that cannot be read.
#[must_use]
pub(crate) fn unreadable(error: &io::Error) -> StoreRejection {
    StoreRejection::Corrupt(format!("read failed: {error}"))
}

/// The rejection for a metadata row that cannot be read. `what` names the row.
#[must_use]
pub(crate) fn metadata_error(what: &str, error: &MetadataError) -> StoreRejection {
    match error {
        MetadataError::Envelope(EnvelopeError::Newer { .. }) => StoreRejection::Newer(format!("{what}: {error}")),
        _ => StoreRejection::Corrupt(format!("{what}: {error}")),
    }
}

/// Checks that the directory belongs to the expected node. Until a cluster has admitted the node, any name and partition count will do.
///
/// # Errors
/// When it does not, naming both values.
pub(crate) fn identity(found: &StoredIdentity, expected: &ExpectedNode) -> Result<(), StoreRejection> {
    if found.cluster_id.is_empty() {
        return Ok(());
    }
    if found.node != expected.node {
        return Err(StoreRejection::Other(StartError::Name {
            stored: found.node.clone(),
            configured: expected.node.clone(),
        }));
    }
    if found.partitions != expected.partitions {
        let (stored, configured) = (found.partitions, expected.partitions);
        return Err(StoreRejection::Other(StartError::Partitions { stored, configured }));
    }
    Ok(())
}

/// Reads the metadata rows by key, without the last batch.
///
/// # Errors
/// When the disk fails.
pub(crate) fn read_metadata(disk: &dyn Disk) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreRejection> {
    let mut rows = BTreeMap::new();
    for row in disk.scan(&[0], &[1]) {
        let (key, sealed) = row?;
        if key != key::LAST_BATCH {
            rows.insert(key.to_vec(), sealed.to_vec());
        }
    }
    Ok(rows)
}

/// What reading a whole log shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LogSummary {
    /// The length of the log, bytes.
    pub bytes: u64,
    /// The index of the last entry that deletes a user.
    pub last_deletion: Option<u64>,
    pub on_probation: bool,
}

/// The result of reading all groups.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    pub logs: BTreeMap<PartitionId, LogMetadata>,
    /// The last votes of replicas that were dropped.
    pub last_votes: BTreeMap<PartitionId, StoredVote>,
    /// What reading the logs showed.
    pub log_summaries: BTreeMap<PartitionId, LogSummary>,
    pub states: BTreeMap<PartitionId, StateHeader>,
    /// Ranges of rows that belong to no current state: an install did not finish, or replaced the state.
    pub leftovers: Vec<(Vec<u8>, Vec<u8>)>,
    /// Ranges of rows of replicas that were being dropped. No metadata row mentions them anymore.
    pub dropped: Vec<(Vec<u8>, Vec<u8>)>,
    /// The rows of all logs.
    pub log_rows: RowTotals,
}

/// Reads and checks the metadata and the logs of all groups.
///
/// # Errors
/// When something does not match.
pub(crate) fn read_groups(
    disks: &Disks,
    rows: &BTreeMap<Vec<u8>, Vec<u8>>,
    partitions: u16,
) -> Result<Groups, StoreRejection> {
    let mut groups = Groups::default();
    for partition in (0..partitions).map(PartitionId).chain([PLACEMENT]) {
        let what = |part: &str| format!("the {part} of {}", name_of(partition));
        if let Some(sealed) = rows.get(&key::last_vote(partition)) {
            let last = LastVoteRow::opened(sealed).map_err(|e| metadata_error(&what("last vote"), &e))?;
            groups.last_votes.insert(partition, last.vote);
        }
        if !is_held(rows, partition) {
            groups.dropped.extend(rows_left(disks, partition)?);
            continue;
        }
        let mut log = match rows.get(&key::log_metadata(partition)) {
            Some(sealed) => LogMetadata::opened(sealed).map_err(|e| metadata_error(&what("log"), &e))?,
            None => LogMetadata::default(),
        };
        // Releases up to 0.6.0 could store the end of a tail that a snapshot had replaced.
        log.last = log.last.map(|last| log.purged.map_or(last, |purged| purged.or_later(Some(last))));
        let state = read_header(&*disks.state, rows, partition)?;
        if let (Some(vote), Some(last)) = (log.vote, log.last)
            && vote.term < last.term
        {
            let text = format!("its vote has term {}, but its last entry has term {}", vote.term, last.term);
            return Err(StoreRejection::Corrupt(format!("{}: {text}", what("log"))));
        }
        if state.applied.map(|id| id.index) < log.purged.map(|id| id.index) {
            return Err(StoreRejection::Corrupt(format!("{} ends before the log begins", what("state"))));
        }
        let mut summary = check_log(&*disks.log, partition, &log, &mut groups.log_rows)
            .map_err(|reason| StoreRejection::Corrupt(format!("{}: {reason}", what("log"))))?;
        let probation = rows.get(&key::probation(partition)).map(|sealed| ProbationRow::opened(sealed)).transpose();
        let probation = probation.map_err(|e| metadata_error(&what("probation"), &e))?;
        summary.on_probation = probation.is_some_and(|row| row.generation == generation(rows));
        groups.log_summaries.insert(partition, summary);
        groups.leftovers.extend(other_epochs(&*disks.state, partition, state.epoch)?);
        groups.logs.insert(partition, log);
        groups.states.insert(partition, state);
    }
    Ok(groups)
}

/// The header in the state store. It may be ahead of the one that the log store has recorded, but not behind it.
fn read_header(
    state: &dyn Disk,
    rows: &BTreeMap<Vec<u8>, Vec<u8>>,
    partition: PartitionId,
) -> Result<StateHeader, StoreRejection> {
    let (key, what) = (key::state_header(partition), format!("the state of {}", name_of(partition)));
    let open =
        |sealed: Option<&[u8]>| sealed.map(StateHeader::opened).transpose().map_err(|e| metadata_error(&what, &e));
    let (found, recorded) = (open(state.get(&key)?.as_deref())?, open(rows.get(&key).map(Vec::as_slice))?);
    let applied = |header: &Option<StateHeader>| header.as_ref().map(|header| header.applied.map(|id| id.index));
    if applied(&found) < applied(&recorded) {
        return Err(StoreRejection::Corrupt(format!("{what} is missing, or older than its last checkpoint")));
    }
    Ok(found.unwrap_or_default())
}

/// Whether this node has a replica of the partition.
fn is_held(rows: &BTreeMap<Vec<u8>, Vec<u8>>, partition: PartitionId) -> bool {
    rows.contains_key(&key::log_metadata(partition)) || rows.contains_key(&key::state_header(partition))
}

/// The ranges of a partition that still contain rows.
fn rows_left(disks: &Disks, partition: PartitionId) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut left = Vec::new();
    for (from, to) in key::replica_ranges(partition) {
        if disks.of_range(&from).scan(&from, &to).next().transpose()?.is_some() {
            left.push((from, to));
        }
    }
    Ok(left)
}

/// Reads a group's log. It must be complete, in order, and match its metadata. Adds its rows to `totals`.
fn check_log(
    disk: &dyn Disk,
    partition: PartitionId,
    metadata: &LogMetadata,
    totals: &mut RowTotals,
) -> Result<LogSummary, String> {
    let mut summary = LogSummary::default();
    let mut digest = Digest::default();
    let mut next = metadata.purged.map_or(0, |id| id.index + 1);
    let mut last = metadata.purged;
    let mut sealed: Vec<u8> = Vec::new();
    for row in disk.scan(&key::log(partition, 0, 0), &key::log(partition, u64::MAX, u16::MAX)) {
        let (key, value) = row.map_err(|e| e.to_string())?;
        digest.add(&key, &value);
        totals.count(key.len(), &value);
        let index = key::log_index(&key).ok_or("a key has no index")?;
        if index < next {
            continue; // purged; the row is removed later
        }
        if index > next {
            return Err(format!("entry {next} is missing"));
        }
        sealed.extend_from_slice(&value);
        summary.bytes += value.len() as u64;
        if envelope::sealed_len(&sealed).map_err(|e| format!("entry {index}: {e}"))? > sealed.len() {
            continue;
        }
        let entry = open_entry(&sealed).map_err(|e| format!("entry {index}: {e}"))?;
        let id = StoredLogId::from(entry.log_id);
        if id.index != index || last.is_some_and(|last| id.term < last.term) {
            return Err(format!("entry {index} is out of order"));
        }
        if deletes(&entry) {
            summary.last_deletion = Some(index);
        }
        last = Some(id);
        next += 1;
        sealed.clear();
    }
    if !sealed.is_empty() {
        return Err(format!("entry {next} is truncated"));
    }
    if last != metadata.last {
        return Err(format!("its last entry is {last:?}, but should be {:?}", metadata.last));
    }
    if digest != metadata.digest { Err("digest mismatch".into()) } else { Ok(summary) }
}

/// The ranges of a partition's epochs that have rows, except `epoch`. Reads one row of each.
fn other_epochs(disk: &dyn Disk, partition: PartitionId, epoch: u32) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let (mut from, to) = key::state_range(partition);
    let mut ranges = Vec::new();
    while from < to
        && let Some((first, _)) = disk.scan(&from, &to).next().transpose()?
    {
        let prefix = &first[..key::STATE_PREFIX_BYTES.min(first.len())];
        from = key::after(prefix);
        if prefix != key::state_prefix(partition, epoch) {
            ranges.push((prefix.to_vec(), from.clone()));
        }
    }
    Ok(ranges)
}

/// Checks the state of the placement, and the other states until `budget` bytes of them are read. Returns the rows of all logs and states
/// if the budget was enough.
///
/// # Errors
/// When a state does not match its header, or cannot be read.
pub(crate) fn check_states(
    disk: &dyn Disk,
    groups: &Groups,
    mut budget: u64,
) -> Result<Option<RowTotals>, StoreRejection> {
    let mut live = groups.log_rows;
    let (placement, partitions): (Vec<_>, Vec<_>) = groups.states.iter().partition(|(id, _)| **id == PLACEMENT);
    for (id, header) in placement.into_iter().chain(partitions) {
        let mut unlimited = u64::MAX;
        let budget = if *id == PLACEMENT { &mut unlimited } else { &mut budget };
        let checked = check_state(disk, *id, header, budget)
            .map_err(|reason| StoreRejection::Corrupt(format!("the state of {}: {reason}", name_of(*id))))?;
        let Some(rows) = checked else { return Ok(None) };
        live += rows;
    }
    Ok(Some(live))
}

/// Reads a group's state, which must match its header. Returns its rows, or `None` if the budget runs out first. Rows of other epochs must
/// be readable too, or they could not be removed.
fn check_state(
    disk: &dyn Disk,
    partition: PartitionId,
    header: &StateHeader,
    budget: &mut u64,
) -> Result<Option<RowTotals>, String> {
    let (mut digest, mut totals) = (Digest::default(), RowTotals::default());
    let prefix = key::state_prefix(partition, header.epoch);
    let (from, to) = key::state_range(partition);
    for row in disk.scan(&from, &to) {
        let (key, value) = row.map_err(|e| e.to_string())?;
        let Some(left) = budget.checked_sub((key.len() + value.len()) as u64) else { return Ok(None) };
        *budget = left;
        if let Some(relative) = key.strip_prefix(prefix.as_slice()) {
            digest.add(relative, &value);
            totals.count(key.len(), &value);
        }
    }
    if digest == header.digest { Ok(Some(totals)) } else { Err("digest mismatch".into()) }
}
