//! `rollcall backup` and `rollcall restore`: save a running cluster's users to a file, and load them from it.
//!
//! Owns the file and what is printed. The format is defined in `rollcall_cluster::backup`. A backup gets its name only when
//! it is complete, and a restore checks the whole file before it sends anything.

use super::{
    atomic_file::AtomicFile,
    client::{self, Credentials, WithHint as _},
    command_line::{BackupOptions, RestoreOptions},
    failure::Failure,
    stop,
};
use rollcall_client::{Client, ClientError};
use rollcall_cluster::backup::{BackupError, BackupValidator, Item, ValidatedBackup};
use serde::Deserialize;
use std::{
    fs::File,
    io::{BufReader, Seek as _, Write as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Read timeout during a backup. Long enough for the server to restart a partition's transfer several times.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum size of the users in one request, below the API's limit on request bodies.
const BATCH_MAX_BYTES: usize = 240 * 1_024;
/// How many times a failed request is retried, and the delay before each retry. Together they outlast a failover.
const RETRIES_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Why no backup was made, or why a restore is incomplete.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    /// Nothing was changed.
    #[error("{} already exists; use --overwrite to replace it", .0.display())]
    Exists(PathBuf),
    /// No backup was made, or nothing was sent.
    #[error("{}: {source}", .file.display())]
    File { file: PathBuf, source: std::io::Error },
    /// Nothing was sent.
    #[error("{} is not a complete backup: {why}; nothing was restored", .file.display())]
    Incomplete { file: PathBuf, why: BackupError },
    /// No backup was made.
    #[error("backup failed: {0}; no file was written")]
    Unfinished(String),
    /// Some users are restored. Running the command again restores the rest.
    #[error(
        "{}; {restored} users restored so far. Rerun the command to restore the rest (with --overwrite, it starts \
         over)",
        .source.with_hint()
    )]
    Stopped { restored: u64, source: ClientError },
    /// Some users are restored. Running the command again restores the rest.
    #[error(
        "interrupted; {restored} users restored so far. Rerun the command to restore the rest (with --overwrite, \
         it starts over)"
    )]
    Interrupted { restored: u64 },
}

/// Writes a backup.
pub(crate) async fn back_up(options: &BackupOptions) -> Result<(), Failure> {
    let server = client::server(&options.client)?;
    let credentials = Credentials::of(&options.client)?;
    let client = Client::new(server, credentials.admin().map_err(ClientError::from)?)?;
    let started = Instant::now();
    let file = |source| FileError::File { file: options.file.clone(), source };
    let mut partial = AtomicFile::create(&options.file, options.overwrite).map_err(|source| match source.kind() {
        std::io::ErrorKind::AlreadyExists => FileError::Exists(options.file.clone()),
        _ => file(source),
    })?;
    let checked = tokio::select! {
        received = receive(&client, &mut partial, &options.file) => received?,
        () = stop::signaled() => return Err(FileError::Unfinished("interrupted".into()).into()),
    };
    partial.commit().map_err(file)?;
    let ValidatedBackup { cluster_id, totals, bytes, .. } = checked;
    let text = format!(
        "backed up {} users and {} history entries from cluster {cluster_id} to {} ({bytes} bytes) in {:.1} s",
        totals.users,
        totals.history,
        options.file.display(),
        started.elapsed().as_secs_f64()
    );
    writeln!(anstream::stdout(), "{text}").map_err(Failure::output)
}

/// Receives a backup, and checks it on the way.
async fn receive(client: &Client, partial: &mut AtomicFile, name: &Path) -> Result<ValidatedBackup, Failure> {
    let unfinished = |why: BackupError| FileError::Unfinished(why.to_string());
    let mut response = client.open("/v1/cluster/backup").await?;
    let (mut check, mut pending) = (BackupValidator::default(), Vec::new());
    loop {
        let next = tokio::time::timeout(READ_TIMEOUT, response.chunk()).await;
        let bytes = match next {
            Ok(Ok(Some(bytes))) => bytes,
            Ok(Ok(None)) => break,
            Ok(Err(error)) => return Err(FileError::Unfinished(error.to_string()).into()),
            Err(_) => return Err(FileError::Unfinished("timed out waiting for data from the server".into()).into()),
        };
        partial.write(&bytes).map_err(|source| FileError::File { file: name.to_owned(), source })?;
        pending.extend_from_slice(&bytes);
        let mut at = 0;
        while let Some((len, item)) = Item::split_off(&pending[at..]).map_err(unfinished)? {
            check.push(len, &item).map_err(unfinished)?;
            at += len;
        }
        pending.drain(..at);
    }
    if !pending.is_empty() {
        return Err(unfinished(BackupError::Truncated).into());
    }
    Ok(check.finish().map_err(unfinished)?)
}

/// Restores a backup.
pub(crate) async fn restore(options: &RestoreOptions) -> Result<(), Failure> {
    let name = &options.file;
    let server = client::server(&options.client)?;
    let credentials = Credentials::of(&options.client)?;
    let client = Client::new(server, credentials.admin_tokens())?;
    let started = Instant::now();
    let source = File::open(name).map_err(|source| FileError::File { file: name.clone(), source })?;
    let incomplete = |why| FileError::Incomplete { file: name.clone(), why };
    let mut items = BufReader::new(source);
    let checked = check(&mut items).map_err(incomplete)?;
    items.rewind().map_err(|source| FileError::File { file: name.clone(), source })?;
    let mut restorer = Restorer { client, overwrite: options.overwrite, done: RestoreResponse::default() };
    let sent = tokio::select! {
        sent = restorer.send_all(&mut items, &checked, name) => Some(sent),
        () = stop::signaled() => None,
    };
    sent.ok_or(FileError::Interrupted { restored: restorer.done.restored })??;
    let RestoreResponse { restored, left_alone } = restorer.done;
    let text = format!(
        "{restored} users restored and {left_alone} skipped (already present), of {} users and {} history entries \
         in {}; took {:.1} s",
        checked.totals.users,
        checked.totals.history,
        name.display(),
        started.elapsed().as_secs_f64()
    );
    writeln!(anstream::stdout(), "{text}").map_err(Failure::output)
}

/// Checks that a file is a complete backup.
fn check(items: &mut BufReader<File>) -> Result<ValidatedBackup, BackupError> {
    let mut check = BackupValidator::default();
    while let Some((len, item)) = Item::read(items)? {
        check.push(len, &item)?;
    }
    check.finish()
}

/// The response to a restore request.
#[derive(Debug, Default, Deserialize)]
struct RestoreResponse {
    restored: u64,
    left_alone: u64,
}

/// A restore in progress.
struct Restorer {
    client: Client,
    overwrite: bool,
    done: RestoreResponse,
}

impl Restorer {
    /// Sends all users of a checked backup, in batches.
    async fn send_all(
        &mut self,
        items: &mut BufReader<File>,
        checked: &ValidatedBackup,
        name: &Path,
    ) -> Result<(), FileError> {
        let incomplete = |why| FileError::Incomplete { file: name.to_owned(), why };
        let (mut at, mut batch) = (0_u64, Vec::new());
        while let Some((len, item)) = Item::read(items).map_err(incomplete)? {
            let is_void = checked.canceled.iter().any(|void| void.contains(&at));
            at += len as u64;
            if is_void || !matches!(item, Item::User { .. }) {
                continue;
            }
            if batch.len() + len > BATCH_MAX_BYTES {
                self.send(std::mem::take(&mut batch)).await?;
            }
            batch.extend_from_slice(&item.sealed());
        }
        if batch.is_empty() { Ok(()) } else { self.send(batch).await }
    }

    /// Sends a batch of users, and retries after transient errors. A retry is harmless: users that were already restored are
    /// skipped or overwritten with the same data.
    async fn send(&mut self, batch: Vec<u8>) -> Result<(), FileError> {
        let stopped = |restored, source: ClientError| FileError::Stopped { restored, source };
        let restored = self.done.restored;
        let path = format!("/v1/cluster/restore?overwrite={}", self.overwrite);
        let mut retries_left = RETRIES_MAX;
        loop {
            match self.client.post_bytes(&path, batch.clone()).await {
                Ok(text) => {
                    let counts: RestoreResponse = self.client.read(&text).map_err(|e| stopped(restored, e))?;
                    self.done.restored += counts.restored;
                    self.done.left_alone += counts.left_alone;
                    return Ok(());
                }
                Err(error) if retries_left > 0 && is_transient(&error) => {
                    retries_left -= 1;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(stopped(restored, error)),
            }
        }
    }
}

/// Whether the same request may succeed later.
fn is_transient(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { status, .. } => matches!(status, 429 | 503),
        ClientError::CutOff { .. } => true,
        _ => false,
    }
}
