//! Keeps in a file, for the next start, when sessions were last seen. While a node runs, this is only in its memory.
//!
//! Before a node stops, it sends this to the next homes. The file is for partitions that it could not transfer, such as those of a
//! cluster's only node. If the file is missing or damaged, only `last_seen` is less exact, as after a crash.

use crate::{routing::homes::Homes, wire::message::SessionSeen};
use rollcall_cluster::atomic_file;
use rollcall_presence::{PartitionId, codec};
use std::{fs, io, path::Path};

/// The name of the file in the data directory.
pub const FILE: &str = "last-heard";
/// The size of the length before each record, in little-endian order.
const LENGTH_BYTES: usize = 4;
/// The fixed bytes before and after the content of a record.
const RECORD_START: [u8; 1] = [3];
const RECORD_END: [u8; 2] = [3, 1];

/// When sessions were last seen, for each partition.
pub type SavedLastSeen = Vec<(PartitionId, Vec<SessionSeen>)>;

/// Writes the file for the partitions that this node leads.
///
/// # Errors
/// The file cannot be written. An earlier file may be left unchanged.
pub async fn write(path: &Path, homes: &Homes) -> io::Result<()> {
    let mut records = SavedLastSeen::new();
    for home in homes.partitions() {
        records.extend(home.last_seen(true).await.into_iter().map(|last_seen| (home.id(), last_seen)));
    }
    if records.is_empty() {
        return Ok(());
    }
    let mut content = Vec::new();
    for (partition, last_seen) in records {
        let record = codec::encode(&(RECORD_START, partition, last_seen, RECORD_END));
        content.extend(u32::try_from(record.len()).map_err(io::Error::other)?.to_le_bytes());
        content.extend(record);
    }
    atomic_file::replace(path, &content)
}

/// Reads the file, as far as it can be read.
#[must_use]
pub fn read(path: &Path) -> SavedLastSeen {
    fs::read(path).map(|bytes| parse(&bytes)).unwrap_or_default()
}

/// Removes the file, and one that was not completely written. A node that serves has newer knowledge.
pub fn remove(path: &Path) {
    for path in [path, &atomic_file::temp_path(path)] {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(path = %path.display(), %error, "cannot remove the last-heard file");
            }
            _ => {}
        }
    }
}

fn parse(mut bytes: &[u8]) -> SavedLastSeen {
    let mut saved = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<LENGTH_BYTES>() {
        let length = u32::from_le_bytes(*length) as usize;
        let Some((record, rest)) = rest.split_at_checked(length) else { break };
        let Ok((RECORD_START, partition, last_seen, RECORD_END)) = codec::decode(record) else { break };
        saved.push((partition, last_seen));
        bytes = rest;
    }
    if !bytes.is_empty() {
        tracing::warn!(left = bytes.len(), "the last-heard file is partly unreadable; last_seen may be less accurate");
    }
    saved
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{SessionId, UserId};

    #[test]
    fn a_torn_file_is_read_up_to_the_last_intact_record() {
        let last_seen = |at| {
            let (user, session) = (UserId::new("alice").unwrap(), SessionId::new("s").unwrap());
            vec![SessionSeen { user, session, at, ago_ms: 1 }]
        };
        let record = |at: u8| [&b"\x0f\0\0\0\x03\x03\x01\x05alice\x01s"[..], &[at], b"\x01\x03\x01"].concat();
        let bytes = [record(1), record(2)].concat();
        let both = vec![(PartitionId(3), last_seen(1)), (PartitionId(3), last_seen(2))];
        assert_eq!(parse(&bytes), both);
        assert_eq!(parse(&bytes[..bytes.len() - 1]), both[..1]);
        assert_eq!(parse(&[255; 9]), []);
    }
}
