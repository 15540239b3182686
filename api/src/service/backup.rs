//! The pieces in which a node streams a backup to the API.

use crate::http::stall::StallLimit;
use bytes::Bytes;
use std::time::Duration;

/// How long the client of a backup may accept no data. Its buffers hold megabytes, so a slow reader looks stalled for minutes at a time.
/// The limit only has to free the connection: a stalled backup does not block the next one.
pub(crate) const STALL_LIMIT: StallLimit = StallLimit(Duration::from_secs(86_400));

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
