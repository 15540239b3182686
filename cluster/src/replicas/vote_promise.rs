//! The voter's side of the read lease: the promise to withhold its vote after each append.
//!
//! While the node runs, openraft keeps the promise: it rejects votes for the longest election timeout. A restart may come with a shorter
//! timeout, so the promise is stored before it is first sent. The stored value is lowered only after the longer promise has expired.

use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        off_worker::off_worker,
    },
    protocol::{
        envelope::ContentKind,
        types::{TypeConfig, Vote},
    },
    storage::{
        disk::Disk,
        key,
        metadata::MetadataRow,
        work::{LogWork, completion},
        writer::Writer,
    },
};
use bincode::{Decode, Encode};
use openraft::{Config, raft::VoteRequest};
use std::{io, sync::Arc, time::Duration};

/// The longest promise that may still be in force. Earlier releases ignore this row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct PromiseRow {
    withheld_ms: u64,
}

impl MetadataRow for PromiseRow {
    const KIND: ContentKind = ContentKind::VotePromise;
}

/// How long a node with this configuration withholds its vote after an append, ms.
pub(crate) fn promised_ms(config: &Config) -> u64 {
    config.election_timeout_max
}

/// How long a replica that starts now must withhold its vote.
///
/// # Errors
/// When the stored promise cannot be read.
pub(crate) fn withheld_at_start(disk: &dyn Disk, config: &Config) -> io::Result<Duration> {
    let earlier_ms =
        if injected::is_active(InjectedClusterBug::PromiseForgottenAtRestart) { 0 } else { stored_ms(disk)? };
    Ok(Duration::from_millis(earlier_ms.max(promised_ms(config))))
}

/// The leader that has transferred its leadership to the sender of `request`, if a voter whose vote is `own` follows that leader. This
/// releases the voter from its promise.
///
/// The wire does not name the leader. But a term has only one, and its successor campaigns in the next term. So a delayed request cannot
/// override the lease of a later leader.
pub(crate) fn transferring_leader(request: &VoteRequest<TypeConfig>, own: Vote) -> Option<Vote> {
    let from = request.leadership_transfer_from?;
    (own.committed && own.leader_id.term == from.leader_id.term).then_some(own)
}

/// Stores the promise of this start if it is longer than the stored one. It is durable when this returns.
///
/// # Errors
/// When the disk fails.
pub(crate) async fn raise(disk: &dyn Disk, writer: &Writer, config: &Config) -> io::Result<()> {
    if stored_ms(disk)? < promised_ms(config) { store(writer, promised_ms(config)).await } else { Ok(()) }
}

/// Waits until a longer promise of an earlier start has expired, then stores the current one, so that later restarts wait less.
pub(crate) async fn lower(disk: Arc<dyn Disk>, writer: Arc<Writer>, config: Arc<Config>) {
    // A failed disk terminates the process, and a promise that stays too long is safe.
    let Ok(earlier_ms) = stored_ms(&*disk) else { return };
    if earlier_ms > promised_ms(&config) {
        tracing::info!(
            earlier_ms,
            "cluster.election_ms was lowered; this node withholds its vote until leases granted under the \
             previous value expire"
        );
        tokio::time::sleep(Duration::from_millis(earlier_ms)).await;
        let _ = store(&writer, promised_ms(&config)).await;
    }
}

fn stored_ms(disk: &dyn Disk) -> io::Result<u64> {
    let Some(sealed) = off_worker(|| disk.get(key::VOTE_PROMISE))? else { return Ok(0) };
    PromiseRow::opened(&sealed).map(|row| row.withheld_ms).map_err(io::Error::other)
}

async fn store(writer: &Writer, withheld_ms: u64) -> io::Result<()> {
    let (done, durable) = completion();
    writer.queue().log(LogWork::PutMetadata(key::VOTE_PROMISE.to_vec(), PromiseRow { withheld_ms }.sealed(), done));
    durable.await.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the disk failed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::envelope::HEADER_BYTES;

    #[test]
    fn the_stored_row_is_pinned() {
        let sealed = PromiseRow { withheld_ms: 1_200 }.sealed();
        assert_eq!((key::VOTE_PROMISE, sealed[2]), (&b"\0w"[..], 15));
        assert_eq!(sealed[HEADER_BYTES..], [251, 176, 4]);
    }
}
