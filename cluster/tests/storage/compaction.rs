//! A start copies a database of which little is in use into a smaller file. However the start ends, one whole database is left.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{TestNode, add_contacts, copy, open_session, put_status, until, user};
use rollcall_cluster::{Cluster, CompactionStep, Environment, Options};
use rollcall_presence::{Intent, PartitionId};
use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

/// All users. Most of them are deleted.
pub(crate) const USERS: u64 = 40;
const STAY: u64 = 15;

pub(crate) fn size(data_dir: &Path) -> u64 {
    rollcall_cluster::database_bytes(data_dir)
}

fn unfinished(data_dir: &Path) -> PathBuf {
    data_dir.join("store").join("compacting")
}

/// Surroundings in which a store of any size is worth compacting.
pub(crate) fn eager(step: impl Fn(CompactionStep) + Send + Sync + 'static) -> Environment {
    Environment { compaction_min_bytes: Some(0), compaction_step: Some(Arc::new(step)), ..Environment::default() }
}

/// Writes until it is acknowledged: on a busy machine the disk may stall, and the node gives its homes up for a moment.
async fn write(bench: &TestNode, cluster: &Cluster, n: u64, intent: Intent) {
    while bench.propose(cluster, &user(n), intent.clone()).await.is_err() {
        bench.home(cluster, bench.partition_of(&user(n))).await;
    }
}

/// Leaves a stopped store of which little is in use. Returns what can be read in it.
pub(crate) async fn mostly_deleted(bench: &TestNode, mut options: Options) -> Vec<String> {
    options.erase_within_s = 1;
    let cluster = bench.try_start(options.clone()).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    for n in 0..USERS {
        write(bench, &cluster, n, open_session(n)).await;
        write(bench, &cluster, n, add_contacts(1_000)).await;
    }
    // A stop puts all rows into the database. Those that are deleted while they are only in the WAL would never take space there.
    cluster.stop().await;
    drop(cluster);
    let cluster = bench.try_start(options).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    for n in STAY..USERS {
        write(bench, &cluster, n, Intent::DeleteUser).await;
    }
    let ids = || (0..bench.partitions).map(PartitionId);
    let upto: Vec<_> = ids().map(|id| cluster.partition(id).status().unwrap().applied).collect();
    let purged = |id: PartitionId| cluster.partition(id).status().is_some_and(|s| s.purged >= upto[usize::from(id.0)]);
    until("logs are given up", || ids().all(purged)).await;
    let everything = bench.dump(&cluster, USERS);
    cluster.stop().await;
    everything
}

async fn start(bench: &TestNode, options: Options, environment: Environment) -> Arc<Cluster> {
    let cluster = bench.start_with(options, environment).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_space_comes_back_after_users_are_deleted() {
    let bench = TestNode::new(2);
    let everything = mostly_deleted(&bench, bench.options()).await;
    let data = bench.options().data_dir;

    let mut never = bench.options();
    never.compaction_ms = Some(0);
    let cluster = start(&bench, never, eager(|step| panic!("{step:?}, although it is turned off"))).await;
    assert_eq!(bench.dump(&cluster, USERS), everything);
    cluster.stop().await;
    // Measured only now, because sled may have truncated free segments at the end of its file.
    let kept = size(&data);

    let last = Arc::new(Mutex::new(None));
    let seen = Arc::clone(&last);
    // With an explicit time limit, a start measures the rows itself, however many there are.
    std::fs::remove_file(data.join("store-size")).unwrap();
    let environment = eager(move |step| *seen.lock().unwrap() = Some(step));
    let cluster = start(&bench, bench.options(), Environment { startup_check_bytes: Some(0), ..environment }).await;
    assert_eq!(*last.lock().unwrap(), Some(CompactionStep::Replaced));
    assert!(size(&data) < kept, "{} after {kept}", size(&data));
    assert!(!unfinished(&data).exists());
    assert_eq!(bench.dump(&cluster, USERS), everything);
    write(&bench, &cluster, 1, put_status(1)).await;
    let everything = bench.dump(&cluster, USERS);
    cluster.stop().await;

    let cluster = start(&bench, bench.options(), Environment::default()).await;
    assert_eq!(bench.dump(&cluster, USERS), everything);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kill_at_any_step_leaves_one_intact_store() {
    let bench = TestNode::new(2);
    let everything = mostly_deleted(&bench, bench.options()).await;
    let (data, killed) = (bench.options().data_dir, bench.dir.path().join("killed"));
    let (from, to, steps) = (data.clone(), killed.clone(), Arc::new(Mutex::new(Vec::new())));
    let seen = Arc::clone(&steps);
    // What a killed process leaves is what its files hold at that moment.
    let keep = move |step: CompactionStep| {
        if step == CompactionStep::Copied {
            let half = to.join("Half");
            copy(&from, &half);
            let copied = File::options().write(true).open(unfinished(&half).join("db")).unwrap();
            copied.set_len(copied.metadata().unwrap().len() / 2).unwrap();
            seen.lock().unwrap().push("Half".to_owned());
        }
        copy(&from, &to.join(format!("{step:?}")));
        seen.lock().unwrap().push(format!("{step:?}"));
    };
    start(&bench, bench.options(), eager(keep)).await.stop().await;

    let steps = steps.lock().unwrap().clone();
    assert_eq!(steps, ["Half", "Copied", "Checked", "Unindexed", "Replaced"]);
    // Without its index, sled may find the old database empty.
    File::create(killed.join("Unindexed/store/db")).unwrap();
    for step in steps {
        let mut options = bench.options();
        (options.data_dir, options.compaction_ms) = (killed.join(&step), Some(0));
        let left = options.data_dir.clone();
        assert!(unfinished(&left).exists(), "{step}");
        let cluster = start(&bench, options, Environment::default()).await;
        assert_eq!(bench.dump(&cluster, USERS), everything, "{step}");
        assert!(!unfinished(&left).exists(), "{step}");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_on_another_disk_stays_there() {
    let bench = TestNode::new(1);
    let everything = mostly_deleted(&bench, bench.options()).await;
    let (data, elsewhere) = (bench.options().data_dir, bench.dir.path().join("elsewhere"));
    let before = size(&data);
    std::fs::rename(data.join("store"), &elsewhere).unwrap();
    std::os::unix::fs::symlink(&elsewhere, data.join("store")).unwrap();
    let cluster = start(&bench, bench.options(), eager(|_| {})).await;
    assert_eq!(bench.dump(&cluster, USERS), everything);
    cluster.stop().await;
    assert!(data.join("store").is_symlink());
    assert!(std::fs::metadata(elsewhere.join("db")).unwrap().len() < before);
}
