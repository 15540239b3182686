//! Backups and restores.

use super::error::ServiceFuture;
use bytes::Bytes;
use futures::stream::BoxStream;
use rollcall_presence::{RequestKey, UnixMs, UserId};
use serde::Serialize;
use utoipa::ToSchema;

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

/// How users are restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreOptions {
    /// Whether existing users are replaced.
    pub overwrite: bool,
    /// Whether users who were deleted after the backup come back.
    pub revives: bool,
    /// When the backup was started. The default is the latest time in each user's data.
    pub taken_at: Option<UnixMs>,
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, ToSchema)]
pub struct RestoreCounts {
    /// The number of users restored from the backup.
    pub restored: u64,
    /// How many of them had come to this cluster first, and were merged with the backup.
    pub merged: u64,
    /// How many of those exceed the limit of blocks, or lack contacts or groups because of a limit.
    pub over_limit: u64,
    /// The first 100 of those.
    #[schema(value_type = Vec<crate::model::refs::UserId>)]
    pub over_limit_users: Vec<UserId>,
    /// The number of users who were skipped.
    pub left_alone: u64,
    /// How many of the skipped users were restored from the same backup earlier.
    pub restored_earlier: u64,
    /// How many of the skipped users were deleted after the backup.
    pub deleted: u64,
    /// The first 100 of the other skipped users. They existed when the backup was taken.
    #[schema(value_type = Vec<crate::model::refs::UserId>)]
    pub skipped_users: Vec<UserId>,
}

/// Backups and restores.
pub trait BackupService: Send + Sync {
    /// Streams a backup of all users of the cluster. The backup is produced while it is read, and dropping the stream ends it. The
    /// last bytes of an incomplete backup say that it is incomplete.
    ///
    /// # Errors
    /// `Unavailable` if another backup is running.
    fn backup(&self) -> ServiceFuture<'_, BoxStream<'static, BackupChunk>>;

    /// Records the current time as that of the last good backup.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    fn confirm_backup(&self) -> ServiceFuture<'_, ()>;

    /// Restores the users in `items`, which is a part of a backup. Existing users are replaced only with `overwrite`.
    ///
    /// # Errors
    /// After `Malformed` or `Conflict` nothing changed. After `Unavailable` some users may be restored; it is safe to repeat the
    /// call.
    fn restore(
        &self,
        items: Bytes,
        options: RestoreOptions,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'_, RestoreCounts>;

    /// Ends the cluster's wait for a restore, if it awaits one.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    fn complete_restore(&self) -> ServiceFuture<'_, ()>;
}
