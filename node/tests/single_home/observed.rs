//! A partition's group that counts what its home reads and proposes.

use futures::future::BoxFuture;
use rollcall_cluster::{
    NotHosted, NotLeader, Partition, PartitionReport, ProposeError, Role, View,
    backup::{BackupPage, BackupReader, ReadBackupError},
};
use rollcall_node::home::raft_group::RaftGroup;
use rollcall_presence::{Command, NodeName, Outcome, PartitionId, UnixMs};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::watch;

/// The group of a cluster of one node, which always holds its lease.
pub struct ObservedGroup {
    inner: Arc<Partition>,
    reads: AtomicUsize,
    proposals: AtomicUsize,
    during_recovery: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    /// While this is `true`, proposals wait.
    pub is_stalled: watch::Sender<bool>,
    /// While this is `true`, the outcomes of applied proposals wait.
    pub delays_outcomes: watch::Sender<bool>,
}

impl ObservedGroup {
    pub fn new(inner: Arc<Partition>) -> Arc<Self> {
        let (reads, proposals, during_recovery, is_stalled, delays_outcomes) = Default::default();
        Arc::new(Self { inner, reads, proposals, during_recovery, is_stalled, delays_outcomes })
    }

    /// Runs `work` right after a new home has read its first users. The read before that is of the revision.
    pub fn during_recovery(&self, work: impl FnOnce() + Send + 'static) {
        *self.during_recovery.lock().unwrap() = Some(Box::new(work));
    }

    pub fn reads(&self) -> usize {
        self.reads.load(Ordering::Relaxed)
    }

    pub fn proposed(&self) -> usize {
        self.proposals.load(Ordering::Relaxed)
    }
}

impl RaftGroup for ObservedGroup {
    fn id(&self) -> PartitionId {
        self.inner.id()
    }

    fn role(&self) -> watch::Receiver<Role> {
        self.inner.role()
    }

    fn set_leader_hint(&self, _: Option<NodeName>) {}

    fn propose(self: Arc<Self>, command: Command) -> BoxFuture<'static, Result<Arc<Outcome>, ProposeError>> {
        self.proposals.fetch_add(1, Ordering::Relaxed);
        if *self.delays_outcomes.borrow() {
            return Box::pin(async move {
                let outcome = self.inner.propose_until_applied(command).await;
                self.delays_outcomes.subscribe().wait_for(|delays| !delays).await.unwrap();
                outcome
            });
        }
        if !*self.is_stalled.borrow() {
            return self.inner.propose_until_applied(command);
        }
        Box::pin(async move {
            self.is_stalled.subscribe().wait_for(|is_stalled| !is_stalled).await.unwrap();
            self.inner.propose_until_applied(command).await
        })
    }

    fn is_confirmed(&self) -> bool {
        true
    }

    fn confirm(&self) -> BoxFuture<'_, Result<u64, NotLeader>> {
        Box::pin(self.inner.confirm())
    }

    fn view(&self, read: &mut dyn FnMut(&View<'_>)) -> Result<(), NotHosted> {
        self.inner.read(|view| read(view))?;
        let is_later = self.reads.fetch_add(1, Ordering::Relaxed) > 0;
        let work = self.during_recovery.lock().unwrap().take_if(|_| is_later);
        if let Some(work) = work {
            work();
        }
        Ok(())
    }

    fn begin_backup(&self, _: u64, _: UnixMs) -> Result<BackupReader, NotHosted> {
        Err(NotHosted)
    }

    fn read_backup(&self, reader: &mut BackupReader) -> Result<BackupPage, ReadBackupError> {
        self.inner.read_backup(reader)
    }

    fn status(&self) -> Option<PartitionReport> {
        None
    }
}
