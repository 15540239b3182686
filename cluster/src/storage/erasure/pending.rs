//! Remembers since when the files hold deleted data, also across restarts.

use crate::{
    base::time::wall_clock::unix_ms,
    protocol::envelope::ContentKind,
    storage::{key, metadata::MetadataRow, work::LogWork},
};
use bincode::{Decode, Encode};
use parking_lot::Mutex;
use rollcall_presence::UnixMs;

/// When the oldest data was deleted that the files may still hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct UnerasedRow(pub(crate) Option<UnixMs>);

impl MetadataRow for UnerasedRow {
    const KIND: ContentKind = ContentKind::Unerased;
}

/// What a node has yet to erase.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErasureStatus {
    /// When the oldest data was deleted that the files may still hold.
    pub pending_since: Option<UnixMs>,
    /// Why the last erasure has failed.
    pub failure: Option<String>,
}

#[derive(Default)]
struct State {
    status: ErasureStatus,
    /// The first deletion since the last erasure began.
    uncovered_since: Option<UnixMs>,
}

/// The deletions that await an erasure. Its methods pass the row to `store` under a lock, so that the last one is written last.
///
/// Nothing is recorded before [`begin_tracking`](Self::begin_tracking): offline commands and simulations do not erase.
#[derive(Default)]
pub(crate) struct PendingErasure(Mutex<Option<State>>);

fn row(since: Option<UnixMs>) -> LogWork {
    LogWork::PutMetadata(key::UNERASED.to_vec(), UnerasedRow(since).sealed(), Box::new(|| {}))
}

impl PendingErasure {
    pub(crate) fn begin_tracking(&self, pending_since: Option<UnixMs>, store: impl FnOnce(LogWork)) {
        let status = ErasureStatus { pending_since, failure: None };
        *self.0.lock() = Some(State { status, uncovered_since: None });
        store(row(pending_since));
    }

    /// Records that data was deleted just now.
    pub(in crate::storage) fn add(&self, store: impl FnOnce(LogWork)) {
        let mut state = self.0.lock();
        let Some(State { status, uncovered_since }) = &mut *state else { return };
        let since = *uncovered_since.get_or_insert_with(unix_ms);
        if status.pending_since.is_none() {
            status.pending_since = Some(since);
            store(row(Some(since)));
        }
    }

    /// Begins an erasure, which covers all deletions so far.
    pub(crate) fn begin(&self) {
        self.0.lock().iter_mut().for_each(|state| state.uncovered_since = None);
    }

    /// Ends the erasure that has begun last.
    pub(crate) fn end(&self, failure: Option<String>, store: impl FnOnce(LogWork)) {
        let mut state = self.0.lock();
        let Some(State { status, uncovered_since }) = &mut *state else { return };
        if failure.is_none() {
            status.pending_since = *uncovered_since;
            store(row(status.pending_since));
        }
        status.failure = failure;
    }

    pub(crate) fn status(&self) -> ErasureStatus {
        self.0.lock().as_ref().map(|state| state.status.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_successful_erasure_that_began_after_a_deletion_covers_it() {
        let pending = PendingErasure::default();
        pending.begin_tracking(Some(5), drop);
        pending.add(drop);
        pending.begin();
        pending.end(Some("no space".into()), |_| panic!("the row stays"));
        assert_eq!(pending.status(), ErasureStatus { pending_since: Some(5), failure: Some("no space".into()) });
        pending.begin();
        pending.add(drop);
        pending.end(None, drop);
        assert!(pending.status().pending_since > Some(5));
        pending.begin();
        pending.end(None, drop);
        assert_eq!(pending.status(), ErasureStatus::default());
    }
}
