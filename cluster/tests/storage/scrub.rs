//! A start checks the states only up to a budget. The scrub finds damage in the rest, and measures how much of the file is live.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{DEADLINE, TestNode, add_contacts, open_session, put_status, until, user};
use rollcall_cluster::{
    Cluster, Environment, NoObserver, NoPresence, Options, Role, StartError, compact,
    disk::{Batch, Bytes, Disk, FjallDisk},
    recover,
};
use rollcall_testkit::{
    cluster::{TestCluster, node},
    disk::{self, DiskFaults},
};
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::{sync::mpsc, time::timeout};

const USERS: u64 = 12;
/// The start of the keys of partition 1's state, in all epochs.
const STATE_1: [u8; 3] = [2, 0, 1];

/// Returns a stopped node with two partitions, and its data directory.
async fn filled(contacts: u64) -> (TestNode, PathBuf) {
    let bench = TestNode::new(2);
    let cluster = bench.start().await;
    for n in 0..USERS {
        bench.propose(&cluster, &user(n), open_session(n)).await.unwrap();
        bench.propose(&cluster, &user(n), add_contacts(contacts)).await.unwrap();
    }
    cluster.stop().await;
    let data = bench.options().data_dir;
    (bench, data)
}

fn database(data: &Path) -> FjallDisk {
    FjallDisk::open(&data.join("store/state"), 1 << 22).unwrap()
}

fn set(data: &Path, key: &[u8], value: Option<&[u8]>) {
    let (disk, mut batch) = (database(data), Batch::default());
    batch.set(key.to_vec(), value.map(<[u8]>::to_vec));
    disk.apply(batch).unwrap();
    disk.close();
}

/// Removes the last row before the key `end`, and returns it.
fn lose_row_before(data: &Path, end: &[u8]) -> (Bytes, Bytes) {
    let row = database(data).scan_back(&[], end).next().unwrap().unwrap();
    set(data, &row.0, None);
    row
}

/// An environment in which a start checks no partition, and the scrub begins at once. The channel receives the fatal errors.
fn unchecked() -> (Environment, mpsc::UnboundedReceiver<String>) {
    let (fatal, reasons) = mpsc::unbounded_channel();
    let environment = Environment {
        startup_check_bytes: Some(0),
        scrub_poll: Some(Duration::from_millis(10)),
        on_fatal: Some(Arc::new(move |reason: &str| drop(fatal.send(reason.to_owned())))),
        ..Environment::default()
    };
    (environment, reasons)
}

async fn rejection(bench: &TestNode, environment: Environment) -> String {
    match bench.start_with(bench.options(), environment).await {
        Err(error @ StartError::Corrupt { .. }) => error.to_string(),
        other => panic!("{:?}", other.map(drop)),
    }
}

/// A disk on which the first reads of a whole epoch of partition 1 fail with this error. Only the scrub reads such a range.
struct Interrupting(io::ErrorKind, AtomicU32);

impl Interrupting {
    fn open(environment: Environment, kind: io::ErrorKind, times: u32) -> Environment {
        Environment {
            state_disk: Some(disk::open_state_with(Arc::new(Self(kind, AtomicU32::new(times))))),
            ..environment
        }
    }
}

impl DiskFaults for Interrupting {
    fn before_scan(&self, from: &[u8], to: &[u8]) -> io::Result<()> {
        let is_scrub = from.starts_with(&STATE_1) && (from.len(), to.len()) == (7, 7);
        if is_scrub && self.1.load(Ordering::Relaxed) > 0 {
            self.1.fetch_sub(1, Ordering::Relaxed);
            return Err(self.0.into());
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_finds_damage_beyond_the_budget_and_the_next_start_rejects_it() {
    let (bench, data) = filled(3).await;
    let (key, value) = lose_row_before(&data, &[2, 0, 2]);
    assert!(rejection(&bench, Environment::default()).await.contains("digest mismatch"), "a small store is checked");
    assert!(compact::compact(&data).unwrap_err().to_string().contains("digest mismatch"));
    assert!(rejection(&bench, unchecked().0).await.contains("digest mismatch"), "damage that was found stays known");
    std::fs::remove_file(data.join("check-required")).unwrap();

    let (environment, mut reasons) = unchecked();
    // More interruptions than the scrub has attempts in a row. This kind of error is not fatal.
    let environment = Interrupting::open(environment, io::ErrorKind::NotConnected, 8);
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    let reason = timeout(DEADLINE, reasons.recv()).await.unwrap().unwrap();
    assert!(reason.contains("partition 1 is corrupt") && reason.contains("Restart the node"), "{reason}");
    cluster.stop().await;
    for _ in 0..2 {
        let rejected = rejection(&bench, unchecked().0).await;
        assert!(
            rejected.contains("partition 1: digest mismatch") && rejected.contains("as a new member"),
            "{rejected}"
        );
    }
    assert!(recover::inspect(&data).await.unwrap_err().to_string().contains("digest mismatch"));

    set(&data, &key, Some(&value));
    bench.start_with(bench.options(), unchecked().0).await.unwrap().stop().await;
    assert!(!data.join("check-required").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_has_lost_a_row_is_neither_read_nor_the_home() {
    let (bench, data) = filled(3).await;
    // The last row of a user, in the first epoch.
    lose_row_before(&data, &[&STATE_1[..], &[0, 0, 0, 0, 0, 0, 2]].concat());
    let (environment, mut reasons) = unchecked();
    let environment = Environment { scrub_poll: Some(10 * DEADLINE), ..environment };
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    let damaged = cluster.partition(rollcall_presence::PartitionId(1));
    let mut role = damaged.role();
    let is_found = async {
        assert!(reasons.recv().await.unwrap().contains("partition 1 is corrupt"));
        until("it is elected", || damaged.status().is_some_and(|status| status.leader.is_some())).await;
    };
    tokio::select! {
        _ = role.wait_for(|role| matches!(role, Role::Leader { .. })) => panic!("it leads without the row"),
        found = timeout(DEADLINE, is_found) => found.unwrap(),
    }
    assert!(damaged.read(|_| ()).is_err() && damaged.confirm().await.is_err());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_a_replica_that_has_lost_a_row_fails() {
    let (bench, data) = filled(3).await;
    lose_row_before(&data, &[2, 0, 2]);
    let cluster = bench.start_with(bench.options(), unchecked().0).await.unwrap();
    let back_up = |id| {
        let partition = cluster.partition(rollcall_presence::PartitionId(id));
        let mut reader = partition.begin_backup(1, 0).unwrap();
        while !partition.read_backup(&mut reader).map_err(|error| error.to_string())?.is_end {}
        Ok::<_, String>(())
    };
    assert_eq!(back_up(0), Ok(()));
    assert!(back_up(1).unwrap_err().contains("digest"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_failed_read_the_next_start_checks_every_row() {
    let (bench, data) = filled(3).await;
    lose_row_before(&data, &[2, 0, 2]);
    let (environment, mut reasons) = unchecked();
    let environment = Interrupting::open(environment, io::ErrorKind::InvalidData, u32::MAX);
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    let reason = timeout(DEADLINE, reasons.recv()).await.unwrap().unwrap();
    assert!(reason.contains("cannot read stored data"), "{reason}");
    cluster.stop().await;
    assert!(rejection(&bench, unchecked().0).await.contains("digest mismatch"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_budget_a_start_still_removes_leftovers_and_checks_the_placement() {
    let (bench, data) = filled(3).await;
    let leftovers = [[0, 0, 0, 255], [0, 0, 1, 0], [255; 4]].map(|epoch| [&STATE_1[..], &epoch, b"row"].concat());
    leftovers.iter().for_each(|key| set(&data, key, Some(b"left over")));
    let disk = Arc::new(database(&data));
    let own: Arc<dyn Disk> = disk.clone();
    let environment = Environment { state_disk: Some(Box::new(|_: &Path| Ok(own))), ..unchecked().0 };
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    until("the leftovers are removed", || leftovers.iter().all(|key| disk.get(key).unwrap().is_none())).await;
    cluster.stop().await;
    bench.start().await.stop().await;

    let (key, value) = lose_row_before(&data, &[3]);
    set(&data, &[&key[..], b"moved"].concat(), Some(&value));
    let rejected = rejection(&bench, unchecked().0).await;
    assert!(rejected.contains("placement") && rejected.contains("digest mismatch"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_passes_during_writes_and_is_repeated_when_the_file_has_doubled() {
    const LARGE: u64 = 32 << 20;
    // Each partition has more than one chunk.
    let (bench, data) = filled(1_000).await;
    let saved = data.join("store-size");
    std::fs::remove_file(&saved).unwrap();
    let (environment, mut reasons) = unchecked();
    let environment = Environment { compaction_min_bytes: Some(LARGE), ..environment };
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    let mut advice = cluster.compaction_advice();
    let writes = async {
        for n in 0..=u64::MAX {
            // A busy machine may stall the disk, which rejects a write.
            let _ = bench.propose(&cluster, &user(n % USERS), put_status(n)).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        () = writes => {}
        reason = reasons.recv() => panic!("{reason:?}"),
        () = until("the scrub has finished", || saved.exists()) => {}
    }
    assert_eq!(*advice.borrow(), None, "the file is small");

    let file = File::options().write(true).open(data.join("store/db")).unwrap();
    file.set_len(2 * LARGE).unwrap();
    let advised = *timeout(DEADLINE, advice.wait_for(Option::is_some)).await.unwrap().unwrap();
    file.set_len(LARGE / 2).unwrap();
    timeout(DEADLINE, advice.wait_for(Option::is_none)).await.unwrap().unwrap();
    cluster.stop().await;
    assert!(reasons.try_recv().is_err());

    let after = compact::compact(&data).unwrap().after_bytes;
    // sled extends the file to a whole segment.
    assert!(after < advised.unwrap().compacted_bytes + (1 << 20), "{after} bytes after {advised:?}");
}

/// A disk on which no scrub gets through.
struct NeverScrubbed;

impl DiskFaults for NeverScrubbed {
    fn before_scan(&self, from: &[u8], to: &[u8]) -> io::Result<()> {
        let is_scrub = from.starts_with(&STATE_1[..2]) && (from.len(), to.len()) == (7, 7);
        if is_scrub { Err(io::ErrorKind::NotConnected.into()) } else { Ok(()) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unchecked_replica_that_wins_an_election_hands_the_partition_to_a_checked_one() {
    let nodes = TestCluster::new(24);
    for n in 1..=3 {
        nodes.start(n).await;
    }
    nodes.settled(3, 3, 0).await;
    for user in 0..USERS {
        nodes.write(user).await;
    }
    nodes.stop(3).await;
    let environment = Environment {
        startup_check_bytes: Some(0),
        state_disk: Some(disk::open_state_with(Arc::new(NeverScrubbed))),
        ..nodes.environment(3, b"key")
    };
    let options = Options { cluster_keys: vec![b"key".to_vec()], ..nodes.options(3, &[1, 2]) };
    let unchecked =
        Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), environment).await.unwrap();
    nodes.adopt(3, &unchecked);
    nodes.all_led().await;
    // Node 3 wins some of the elections for the twelve partitions of node 1.
    nodes.kill(1).await;
    nodes.all_led().await;
    assert_eq!(nodes.led().get(&node(2)), Some(&24));
    nodes.stop_all().await;
}
