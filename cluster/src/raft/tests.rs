//! Tests of state machine, log and snapshots together, without a Raft group around them.

use super::{
    log::{LogStore, SharedLog},
    machine::{ApplyReceiver, StateMachine},
    observer::NoObserver,
    writer_guard::track_writers,
};
use crate::{
    protocol::{
        types::{LogId, Proposal, RaftEntry, TypeConfig},
        wire::StoredLogId,
    },
    state::{
        shared_state::SharedState,
        stream::{Chunk, ChunkSource},
    },
    storage::{
        checks::{self, ExpectedNode},
        data_dir::{self, OpenedDir},
        disk::Disks,
        layout::Engines,
        work::{BulkWork, LogWork},
        writer::Writer,
    },
};
use futures::stream;
use openraft::{
    EntryPayload, RaftLogReader, RaftSnapshotBuilder,
    entry::RaftEntry as _,
    storage::{IOFlushed, RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
};
use rollcall_presence::{
    Command, Correction, Entry, Intent, ListChanges, ListKind, ManualStatus, Meta, NodeName, PROTOCOL_VERSION,
    PartitionId, Policy, RequestKey, StatusWrite, UserId,
};
use std::{path::Path, sync::Arc};

const PARTITION: PartitionId = PartitionId(0);

/// One partition with a store of its own.
struct TestReplica {
    disks: Disks,
    writer: Arc<Writer>,
    state: Arc<SharedState>,
    log: LogStore,
    machine: StateMachine,
    _lock: crate::storage::lock::DirectoryLock,
}

fn opened(path: &Path) -> OpenedDir {
    let expected =
        ExpectedNode { node: NodeName::new("n1").unwrap(), partitions: 1, protocol_version: PROTOCOL_VERSION };
    data_dir::open(path, Engines::new(1 << 22), Some(&expected)).unwrap()
}

impl TestReplica {
    async fn open(path: &Path) -> Self {
        let OpenedDir { lock, disks, watermark, position, identity, log_summaries, states, .. } = opened(path);
        let ledger = position.logs.get(&PARTITION).cloned().unwrap_or_default();
        let on_fatal = Arc::new(|reason: &str| panic!("{reason}"));
        let writer = Writer::start(disks.clone(), watermark, position, on_fatal).unwrap();
        if identity.is_none() {
            let identity = crate::storage::metadata::StoredIdentity {
                cluster_id: "c".into(),
                node: NodeName::new("n1").unwrap(),
                raft_id: 1,
                generation: 1,
                partitions: 1,
                bootstraps: true,
                format: 1,
            };
            let sealed = crate::storage::metadata::MetadataRow::sealed(&identity);
            let (done, wait) = crate::storage::work::completion();
            writer.queue().log(LogWork::PutMetadata(crate::storage::key::IDENTITY.to_vec(), sealed, done));
            wait.await.unwrap();
        }
        let log = SharedLog::new(
            PARTITION,
            Arc::clone(&disks.log),
            &ledger,
            log_summaries.get(&PARTITION).copied().unwrap_or_default(),
        );
        let state = SharedState::new(
            PARTITION,
            Arc::clone(&disks.state),
            states.get(&PARTITION).cloned().unwrap_or_default(),
            1 << 20,
        );
        let (guard, _) = track_writers();
        let audience = ApplyReceiver::Observer(Arc::new(NoObserver));
        let machine =
            StateMachine::new(Arc::clone(&state), Arc::clone(&log), Arc::clone(&writer), audience, guard.clone())
                .unwrap();
        let log = LogStore::new(log, Arc::clone(&writer), guard);
        Self { disks, writer, state, log, machine, _lock: lock }
    }

    async fn append(&mut self, entries: Vec<RaftEntry>) {
        self.log.blocking_append(entries).await.unwrap();
    }

    async fn apply(&mut self, entries: Vec<RaftEntry>) {
        let entries = stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
        self.machine.apply(entries).await.unwrap();
    }

    async fn both(&mut self, entries: Vec<RaftEntry>) {
        self.append(entries.clone()).await;
        self.apply(entries).await;
    }

    fn close(&self) {
        self.writer.stop();
        self.disks.close();
    }
}

fn id(index: u64) -> LogId {
    StoredLogId { term: 1, index }.into()
}

/// An entry with one command. Commands of user 6 have request keys.
fn entry(index: u64, user: u64, intent: Intent) -> RaftEntry {
    let key = (user == 6).then(|| RequestKey::new(format!("{index}"), [6; 32]));
    let user = UserId::new(&format!("user{user}")).unwrap();
    let commands = vec![Command { user, term: 1, at: index, key, intent }];
    let entry =
        Entry { protocol_version: PROTOCOL_VERSION, policy: Policy::default(), correction: Correction::None, commands };
    RaftEntry::new(id(index), EntryPayload::Normal(Proposal::Presence(Arc::new(entry))))
}

fn status(index: u64, user: u64) -> RaftEntry {
    let text = Some(format!("at {index}").into());
    let intent = Intent::PutStatus(StatusWrite::new(ManualStatus::Away, text, Meta::empty(), None));
    entry(index, user, intent)
}

fn contacts(index: u64, user: u64) -> RaftEntry {
    let add = (0..200).map(|n| UserId::new(&format!("friend{n}-of-{user}")).unwrap()).collect();
    entry(index, user, Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove: Vec::new() }))
}

/// Entries of every kind: lists, statuses, request keys, and the deletion of a user.
fn history() -> Vec<RaftEntry> {
    let mut entries = vec![RaftEntry::new_blank(id(0))];
    for index in 1..60 {
        entries.push(if index % 3 == 0 { contacts(index, index % 20) } else { status(index, index % 20) });
    }
    entries.push(entry(60, 6, Intent::DeleteUser));
    entries
}

#[tokio::test]
async fn replaying_the_log_gives_the_same_state() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut first = TestReplica::open(dir.path()).await;
    first.both(history()).await;
    let wanted = first.state.header();
    first.close();
    drop(first);

    let mut recovered = TestReplica::open(dir.path()).await;
    assert_eq!(recovered.state.header(), wanted);
    let log = recovered.log.get_log_reader().await.try_get_log_entries(..).await.unwrap();
    assert_eq!(log, history());
    let mut replayed = TestReplica::open(other.path()).await;
    replayed.apply(log).await;
    assert_eq!(replayed.state.header(), wanted);
    recovered.close();
    replayed.close();
}

#[tokio::test]
async fn a_snapshot_makes_earlier_releases_reject_the_directory_only_if_they_reject_its_source() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (mut source, mut target) = (TestReplica::open(dir.path()).await, TestReplica::open(other.path()).await);
    for (entry, is_rejected) in [(RaftEntry::new_blank(id(0)), false), (status(1, 9), true)] {
        source.both(vec![entry]).await;
        let snapshot = source.machine.build_snapshot().await.unwrap();
        target.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
        assert_eq!(target.writer.protocol_version() == PROTOCOL_VERSION, is_rejected);
    }
    source.close();
    target.close();
}

#[tokio::test]
async fn a_snapshot_is_point_in_time_and_installs_on_another_replica() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut source = TestReplica::open(dir.path()).await;
    source.both(history()).await;
    let mut snapshot = source.machine.build_snapshot().await.unwrap();
    let moment = source.state.header();
    let first = snapshot.snapshot.next().await.unwrap().unwrap();
    assert!(matches!(Chunk::opened(&first).unwrap(), Chunk::Header(header, _) if header == moment));
    // Later changes must not be part of the snapshot: changed, added and removed rows.
    source.both(vec![status(61, 1), contacts(62, 500), entry(63, 2, Intent::DeleteUser)]).await;
    assert_ne!(source.state.header().digest, moment.digest);

    let mut target = TestReplica::open(other.path()).await;
    target.both(vec![RaftEntry::new_blank(id(0)), status(1, 9), contacts(2, 9)]).await;
    let rest = Rejoined { first: Some(first), rest: snapshot.snapshot };
    target.machine.install_snapshot(&snapshot.meta, Box::new(rest)).await.unwrap();
    let installed = target.state.header();
    assert_eq!((installed.digest, installed.ledger), (moment.digest, moment.ledger));
    assert_eq!(target.machine.applied_state().await.unwrap().0, Some(id(60)));
    target.log.purge(id(60)).await.unwrap();
    target.append(vec![status(61, 1)]).await;
    target.apply(vec![status(61, 1)]).await;
    let wanted = target.state.header();
    target.close();
    drop(target);
    let target = TestReplica::open(other.path()).await;
    assert_eq!(target.state.header(), wanted);
    source.close();
    target.close();
}

/// Old values that waited for their turn would fill the memory during a slow transfer.
#[tokio::test]
async fn a_snapshot_sends_the_old_values_of_changed_rows_first() {
    let dir = tempfile::tempdir().unwrap();
    let mut source = TestReplica::open(dir.path()).await;
    source.both(history()).await;
    let mut snapshot = source.machine.build_snapshot().await.unwrap().snapshot;
    snapshot.next().await.unwrap();
    source.both(vec![entry(61, 2, Intent::DeleteUser)]).await;
    let Chunk::Rows(rows) = Chunk::opened(&snapshot.next().await.unwrap().unwrap()).unwrap() else {
        panic!("a header")
    };
    let mut users = rows.iter().filter_map(|(row, _)| crate::storage::key::user_of(row));
    assert!(users.next().unwrap().ends_with(b"2"));
    while snapshot.next().await.unwrap().is_some() {}
    assert!(snapshot.percent() > 50);
    source.close();
}

/// A snapshot whose first chunk was already taken.
struct Rejoined {
    first: Option<Vec<u8>>,
    rest: crate::state::stream::SnapshotStream,
}

impl ChunkSource for Rejoined {
    fn next(&mut self) -> futures::future::BoxFuture<'_, std::io::Result<Option<Vec<u8>>>> {
        match self.first.take() {
            Some(first) => Box::pin(std::future::ready(Ok(Some(first)))),
            None => self.rest.next(),
        }
    }
}

#[tokio::test]
async fn an_interrupted_install_leaves_the_state_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.both(history()).await;
    let before = replica.state.header();
    let mut snapshot = replica.machine.build_snapshot().await.unwrap();
    let header = snapshot.snapshot.next().await.unwrap();
    let half = Rejoined { first: header, rest: Box::new(Nothing) };
    assert!(replica.machine.install_snapshot(&snapshot.meta, Box::new(half)).await.is_err());
    assert_eq!(replica.state.header(), before);
    replica.close();
    drop(replica);
    let replica = TestReplica::open(dir.path()).await;
    assert_eq!(replica.state.header(), before);
    replica.close();
}

struct Nothing;

impl ChunkSource for Nothing {
    fn next(&mut self) -> futures::future::BoxFuture<'_, std::io::Result<Option<Vec<u8>>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

#[tokio::test]
async fn a_log_is_not_purged_before_its_state_is_durable() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.append(history()).await;
    // Nothing was applied yet, so the rows must stay although openraft purges them.
    replica.log.purge(id(30)).await.unwrap();
    replica.append(vec![status(61, 1)]).await;
    replica.close();
    drop(replica);
    let mut replica = TestReplica::open(dir.path()).await;
    let log = replica.log.get_log_reader().await.try_get_log_entries(..).await.unwrap();
    assert_eq!(log.len(), 62);
    replica.apply(history()).await;
    replica.machine.build_snapshot().await.unwrap();
    replica.log.purge(id(30)).await.unwrap();
    replica.append(vec![status(62, 1)]).await;
    replica.close();
    drop(replica);
    let mut replica = TestReplica::open(dir.path()).await;
    let state = replica.log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(30)), Some(id(62))));
    replica.close();
}

#[tokio::test]
async fn a_gap_in_a_log_and_an_old_vote_are_rejected() {
    let rejected = |path: &Path| {
        let expected =
            ExpectedNode { node: NodeName::new("n1").unwrap(), partitions: 1, protocol_version: PROTOCOL_VERSION };
        data_dir::open(path, Engines::new(1 << 22), Some(&expected)).err().unwrap().to_string()
    };
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.append(vec![RaftEntry::new_blank(id(0)), RaftEntry::new_blank(id(2))]).await;
    replica.close();
    drop(replica);
    assert!(rejected(dir.path()).contains("entry 1 is missing"), "{}", rejected(dir.path()));

    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.log.save_vote(&crate::protocol::types::Vote::new(0, 1)).await.unwrap();
    replica.append(vec![RaftEntry::new_blank(id(0))]).await;
    replica.close();
    drop(replica);
    assert!(rejected(dir.path()).contains("its vote has term 0, but its last entry has term 1"));
}

#[tokio::test]
async fn a_truncated_tail_is_gone_and_can_be_written_anew() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.append(history()).await;
    let flushed = IOFlushed::<TypeConfig>::noop();
    // These entries are truncated before they are on disk.
    replica.log.append(vec![status(61, 1), status(62, 1)], flushed).await.unwrap();
    replica.log.truncate_after(Some(id(40))).await.unwrap();
    replica.append(vec![status(41, 7)]).await;
    let read = replica.log.get_log_reader().await.try_get_log_entries(40..).await.unwrap();
    assert_eq!(read, [history()[40].clone(), status(41, 7)]);
    replica.close();
    drop(replica);
    let mut replica = TestReplica::open(dir.path()).await;
    let read = replica.log.get_log_reader().await.try_get_log_entries(40..).await.unwrap();
    assert_eq!(read, [history()[40].clone(), status(41, 7)]);
    replica.close();
}

#[tokio::test]
async fn truncation_lowers_the_durable_index() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.append(history()).await;
    replica.log.append(vec![status(61, 1), status(62, 1)], IOFlushed::<TypeConfig>::noop()).await.unwrap();
    replica.log.truncate_after(Some(id(40))).await.unwrap();
    assert_eq!(replica.log.durable(), 40, "entries after it would leave memory before they can be read from disk");
    replica.close();
}

/// A crash at this point must find a log that explains its gap.
#[tokio::test]
async fn an_entry_after_an_installed_snapshot_is_never_on_disk_without_the_purge() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut source = TestReplica::open(dir.path()).await;
    source.both(history()).await;
    let snapshot = source.machine.build_snapshot().await.unwrap();
    let mut target = TestReplica::open(other.path()).await;
    target.both(vec![RaftEntry::new_blank(id(0)), status(1, 9)]).await;
    target.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    // Other groups install snapshots too. Their bulk work waits, one piece for each batch.
    for n in 0..200u8 {
        let elsewhere = crate::storage::key::state_prefix(PartitionId(9), u32::from(n));
        target.writer.queue().bulk(BulkWork::Rows(vec![(elsewhere, Some(vec![n]))], Box::new(|| {})));
    }
    target.log.purge(id(60)).await.unwrap();
    target.append(vec![status(61, 1)]).await;
    let rows = checks::read_metadata(&*target.disks.log).unwrap();
    let log = checks::read_groups(&target.disks, &rows, 1).unwrap().logs.remove(&PARTITION).unwrap();
    assert_eq!((log.purged, log.last), (Some(id(60).into()), Some(id(61).into())));
    source.close();
    target.close();
}

#[tokio::test]
async fn a_writer_that_panics_ends_the_process() {
    let dir = tempfile::tempdir().unwrap();
    let OpenedDir { disks, watermark, position, .. } = opened(dir.path());
    let (fatal, reason) = std::sync::mpsc::channel();
    let on_fatal = Arc::new(move |reason: &str| fatal.send(reason.to_owned()).unwrap());
    let writer = Writer::start(disks.clone(), watermark, position, on_fatal).unwrap();
    let answered_badly = Box::new(|| panic!("whoever waited cannot be told"));
    writer.queue().log(LogWork::PutMetadata(crate::storage::key::IDENTITY.to_vec(), Vec::new(), answered_badly));
    let reason = reason.recv_timeout(std::time::Duration::from_secs(30)).unwrap();
    assert!(reason.contains("panicked"), "{reason}");
    writer.stop();
    disks.close();
}

#[tokio::test]
async fn building_a_snapshot_fails_instead_of_hanging_if_the_writer_is_dead() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    let answered_badly = Box::new(|| panic!("whoever waited cannot be told"));
    replica.writer.queue().log(LogWork::PutMetadata(
        crate::storage::key::IDENTITY.to_vec(),
        Vec::new(),
        answered_badly,
    ));
    replica.writer.queue().died().await;
    replica.apply(vec![status(0, 1)]).await;
    let built = tokio::time::timeout(std::time::Duration::from_secs(30), replica.machine.build_snapshot()).await;
    assert!(built.expect("it ends").is_err());
    replica.close();
}

#[tokio::test]
async fn a_log_knows_after_a_restart_how_much_was_appended_since_the_last_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.both(history()).await;
    replica.log.purge(id(40)).await.unwrap();
    replica.both(vec![status(61, 1)]).await;
    let grown = replica.log.shared.growth();
    replica.close();
    drop(replica);
    let again = TestReplica::open(dir.path()).await;
    let (bytes, entries) = again.log.shared.growth();
    assert_eq!(entries, 21, "those behind the purge");
    assert!(bytes > 0 && bytes < grown.0, "{bytes} of {grown:?}");
    again.close();
}

#[test]
fn nothing_is_found_in_a_new_directory() {
    let dir = tempfile::tempdir().unwrap();
    let opened = opened(dir.path());
    assert!(opened.states.is_empty() && opened.identity.is_none());
    assert!(opened.leftovers.is_empty() && opened.dropped.is_empty());
    opened.disks.close();
}

#[tokio::test]
async fn the_log_refuses_to_truncate_a_committed_entry() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = TestReplica::open(dir.path()).await;
    replica.append(history()).await;
    replica.log.save_committed(Some(id(50))).await.unwrap();
    let error = replica.log.truncate_after(Some(id(49))).await.unwrap_err();
    assert!(error.to_string().contains("committed up to 50"), "{error}");
    replica.log.truncate_after(Some(id(50))).await.unwrap();
    assert_eq!(replica.log.get_log_reader().await.try_get_log_entries(..).await.unwrap(), history()[..=50]);
    replica.close();
}
