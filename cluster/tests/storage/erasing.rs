//! Once the time to erase has passed, no row, no log and no file contains any text of a deleted user.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{TestNode, files, open_session, put_status, test_cluster::TestCluster, until, user};
use rollcall_cluster::{
    Cluster, compact,
    disk::{Disk as _, FjallDisk, open_log_store},
};
use rollcall_presence::{Intent, ManualStatus, Meta, PartitionId, Profile, StatusWrite, UserId};
use std::{io::Read as _, path::Path};

/// A text that only the deleted user wrote.
const MARKER: &[u8] = b"what-only-alice-said";
/// Longer than any test, so that nothing is erased because of its age.
const NEVER_S: u64 = 86_400;

pub(super) fn alice() -> UserId {
    UserId::new("alice").unwrap()
}

/// Writes the text into a status, and thereby the history, and into a profile.
pub(super) fn words() -> [Intent; 3] {
    let text = |of: &str| Some(format!("{} {of}", str::from_utf8(MARKER).unwrap()).into());
    let meta = Meta::from_compact_json(format!(r#"{{"note":"{}"}}"#, str::from_utf8(MARKER).unwrap()), 512).unwrap();
    [
        open_session(1),
        Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, text("status"), meta.clone(), None)),
        Intent::PutProfile(Profile { name: text("name"), meta }),
    ]
}

async fn speak_and_go(bench: &TestNode, cluster: &Cluster) {
    for intent in words() {
        bench.propose(cluster, &alice(), intent).await.unwrap();
    }
    let store = bench.options().data_dir.join("store/state/0.jnl");
    let start_of_journal =
        || std::io::BufReader::new(std::fs::File::open(&store).unwrap()).bytes().take(1 << 16).map(Result::unwrap);
    until("a checkpoint has the text", || holds_marker(&start_of_journal().collect::<Vec<_>>())).await;
    bench.propose(cluster, &alice(), Intent::DeleteUser).await.unwrap();
}

fn holds_marker(bytes: &[u8]) -> bool {
    bytes.windows(MARKER.len()).any(|window| window == MARKER)
}

pub(super) fn files_with_marker(data_dir: &Path) -> usize {
    let contains = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(str::from_utf8(MARKER).unwrap());
    files(data_dir).iter().filter(|file| std::fs::read(file).is_ok_and(contains)).count()
}

/// The keys of the rows that contain the text, in the logs and states of a stopped node.
fn rows_with_marker(data_dir: &Path) -> Vec<String> {
    let disk = open_log_store(&data_dir.join("store")).unwrap();
    let state = FjallDisk::open(&data_dir.join("store/state"), 1 << 20).unwrap();
    let rows: Vec<_> =
        disk.scan(&[], &[u8::MAX]).chain(state.scan(&[0], &[u8::MAX])).collect::<Result<_, _>>().unwrap();
    assert!(!rows.is_empty());
    let found = rows.iter().filter(|(key, value)| holds_marker(key) || holds_marker(value));
    let found = found.map(|(key, _)| format!("{key:?}")).collect();
    disk.close();
    found
}

/// Whether the log of a partition is purged up to the entry `upto`.
fn is_erased(cluster: &Cluster, id: PartitionId, upto: u64) -> bool {
    cluster.partition(id).status().is_some_and(|status| status.purged >= Some(upto))
}

fn applied(cluster: &Cluster, id: PartitionId) -> u64 {
    cluster.partition(id).status().unwrap().applied.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_users_data_is_purged_from_the_log_of_an_idle_group() {
    let bench = TestNode::new(1);
    let mut options = bench.options();
    options.erase_within_s = 1;
    let data_dir = options.data_dir.clone();
    let cluster = bench.try_start(options).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    speak_and_go(&bench, &cluster).await;
    let deleted = applied(&cluster, PartitionId(0));
    until("erased", || is_erased(&cluster, PartitionId(0), deleted)).await;
    // The partition still works.
    bench.propose(&cluster, &user(1), put_status(1)).await.unwrap();
    let before = bench.dump(&cluster, 2);
    until("the files are erased", || cluster.erasure().pending_since.is_none()).await;
    assert_eq!(files_with_marker(&data_dir), 0);
    cluster.stop().await;
    let cluster = bench.start().await;
    assert_eq!(bench.dump(&cluster, 2), before);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pending_erasure_survives_a_restart() {
    let bench = TestNode::new(2);
    let mut options = bench.options();
    options.erase_within_s = NEVER_S;
    let data_dir = options.data_dir.clone();
    let cluster = bench.try_start(options.clone()).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    let id = bench.partition_of(&alice());
    speak_and_go(&bench, &cluster).await;
    let deleted = applied(&cluster, id);
    cluster.stop().await;
    let left = rows_with_marker(&data_dir);
    assert!(left.len() >= 2, "the log has them until it is given up: {left:?}");
    let cluster = bench.try_start(options).await.unwrap();
    until("erased", || is_erased(&cluster, id, deleted)).await;
    cluster.stop().await;
    assert_eq!(rows_with_marker(&data_dir), Vec::<String>::new());
    assert!(files_with_marker(&data_dir) > 0);
    compact::compact(&data_dir).unwrap();
    assert_eq!(files_with_marker(&data_dir), 0, "compaction leaves no deleted data in any file");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_purges_the_log_of_every_replica() {
    let mut several = TestCluster::new(1);
    several.erase_within_s = 1;
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for intent in words() {
        several.propose(&alice(), intent).await;
    }
    several.propose(&alice(), Intent::DeleteUser).await;
    let deleted = several.running().iter().map(|cluster| applied(cluster, PartitionId(0))).max().unwrap();
    until("erased everywhere", || several.running().iter().all(|c| is_erased(c, PartitionId(0), deleted))).await;
    several.stop_all().await;
    for n in 1..=3 {
        assert_eq!(rows_with_marker(&several.dir.path().join(format!("n{n}"))), Vec::<String>::new());
    }
}
