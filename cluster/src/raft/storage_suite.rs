//! openraft's own storage tests, run on this crate's store.

use super::{
    log::{LogStore, SharedLog},
    machine::{ApplyReceiver, StateMachine},
    observer::NoObserver,
    writer_guard::track_writers,
};
use crate::{
    protocol::types::{GroupMember, TypeConfig},
    state::shared_state::SharedState,
    storage::{
        batch_writer::WriterState,
        checks::LogSummary,
        disk::Disks,
        layout::Engines,
        metadata::{LogMetadata, StateHeader},
        watermark::Watermark,
        writer::Writer,
    },
};
use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
};
use rollcall_presence::{NodeName, PartitionId};
use std::sync::Arc;

/// The suite needs default members.
impl Default for GroupMember {
    fn default() -> Self {
        Self { name: NodeName::new("nobody").unwrap() }
    }
}

struct Stores;

/// Closes the store and removes its directory.
struct Guard {
    writer: Arc<Writer>,
    disks: Disks,
    _dir: tempfile::TempDir,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.writer.stop();
        self.disks.close();
    }
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, Guard> for Stores {
    async fn build(&self) -> Result<(Guard, LogStore, StateMachine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let Engines { log, state } = Engines::new(1 << 20);
        let disks =
            Disks { log: log(&dir.path().join("store")).unwrap(), state: state(&dir.path().join("state")).unwrap() };
        let watermark = Watermark::create(&dir.path().join("watermark")).unwrap();
        let on_fatal = Arc::new(|reason: &str| panic!("{reason}"));
        let writer = Writer::start(disks.clone(), watermark, WriterState::default(), on_fatal).unwrap();
        let partition = PartitionId(3);
        let log = SharedLog::new(partition, Arc::clone(&disks.log), &LogMetadata::default(), LogSummary::default());
        let state = SharedState::new(partition, Arc::clone(&disks.state), StateHeader::default(), 0);
        let (guard, _) = track_writers();
        let store = LogStore::new(Arc::clone(&log), Arc::clone(&writer), guard.clone());
        let receiver = ApplyReceiver::Observer(Arc::new(NoObserver));
        let machine = StateMachine::new(state, log, Arc::clone(&writer), receiver, guard).unwrap();
        Ok((Guard { writer, disks, _dir: dir }, store, machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_passes_the_openraft_storage_suite() {
    Suite::test_all(Stores).await.unwrap();
}
