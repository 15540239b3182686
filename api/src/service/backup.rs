//! The pieces in which a node streams a backup to the API.

use bytes::Bytes;

/// The next bytes of a backup.
#[derive(Debug, Clone)]
pub struct BackupChunk {
    /// The bytes to send.
    pub bytes: Bytes,
    /// Whether they end a complete backup. A backup that fails has no such chunk.
    pub is_end: bool,
}

/// A chunk that does not end the backup.
impl From<Vec<u8>> for BackupChunk {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes: bytes.into(), is_end: false }
    }
}
