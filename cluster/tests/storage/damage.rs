//! Starts nodes with a database that was cut short or has a flipped bit. They start with everything acknowledged, or they fail to start,
//! give the reason, and say what to do. They never lose data silently.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{TestNode, add_contacts, copy, files, open_session, put_status, user};
use rollcall_cluster::{Cluster, StartError};
use std::{
    fs::File,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

const USERS: u64 = 120;
const PLACES: u64 = 20;

/// Returns a stopped store with data, and a description of the data.
async fn filled() -> (TestNode, Vec<String>) {
    let bench = TestNode::new(4);
    let cluster = bench.start().await;
    for n in 0..USERS {
        bench.propose(&cluster, &user(n), open_session(n)).await.unwrap();
        bench.propose(&cluster, &user(n), add_contacts(40)).await.unwrap();
    }
    // Restarts in between, because sled then starts from an index file and reads only the newer part of its log.
    cluster.stop().await;
    let cluster = bench.start().await;
    for n in 0..USERS {
        bench.propose(&cluster, &user(n), put_status(n)).await.unwrap();
    }
    let everything = bench.dump(&cluster, USERS);
    cluster.stop().await;
    (bench, everything)
}

/// Starts from a corrupt copy. Returns whether the start was rejected. Panics if data was lost silently.
async fn start_damaged(bench: &TestNode, wanted: &[String], what: &str, damage: impl FnOnce(&Path)) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    copy(&bench.dir.path().join("data"), &path);
    damage(&path);
    let mut options = bench.options();
    options.data_dir = path;
    match bench.try_start(options).await {
        Ok(cluster) => {
            reads_all(bench, &cluster, wanted, what);
            cluster.stop().await;
            false
        }
        Err(error @ StartError::Corrupt { .. }) => {
            let text = error.to_string();
            assert!(text.contains("docs/operations/disk-snapshots.md"), "{what}: {text}");
            true
        }
        Err(other) => panic!("{what}: {other}"),
    }
}

fn reads_all(bench: &TestNode, cluster: &Cluster, wanted: &[String], what: &str) {
    let found = bench.dump(cluster, USERS);
    for (found, wanted) in found.iter().zip(wanted) {
        assert_eq!(found, wanted, "{what}");
    }
}

fn database(path: &Path) -> (File, u64) {
    let file = File::options().read(true).write(true).open(path.join("store").join("db")).unwrap();
    let len = file.metadata().unwrap().len();
    (file, len)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_database_is_intact_or_rejected() {
    let (bench, wanted) = filled().await;
    let mut rejected = 0;
    for place in 0..PLACES {
        rejected += u64::from(
            start_damaged(&bench, &wanted, &format!("cut {place}"), |path| {
                let (file, len) = database(path);
                file.set_len(len * place / PLACES).unwrap();
            })
            .await,
        );
    }
    assert!(rejected > 0, "nothing that was cut off was missed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_with_a_flipped_bit_is_intact_or_rejected() {
    let (bench, wanted) = filled().await;
    let (_, len) = database(&bench.dir.path().join("data"));
    let mut rejected = 0;
    for place in 0..PLACES {
        let at = len * place / PLACES + 37 + place * 911 % 4_096;
        rejected += u64::from(start_damaged(&bench, &wanted, &format!("bit {at}"), |path| flip(path, at)).await);
    }
    assert!(rejected > 0, "nothing that was flipped was missed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_segment_that_affects_no_row_makes_one_start_rebuild_the_log_store() {
    const SEGMENT_BYTES: u64 = 512 * 1_024;
    let (bench, mut wanted) = filled().await;
    let data = bench.options().data_dir;
    for (n, is_damaged) in (0..).zip([false, true, false]) {
        // While this handle is open, no other file gets its inode.
        let (old, len) = database(&data);
        if is_damaged {
            old.write_all_at(&[1; 64], len.next_multiple_of(SEGMENT_BYTES)).unwrap();
        }
        let cluster = bench.start().await;
        reads_all(&bench, &cluster, &wanted, &format!("start {n}"));
        let inodes = [&old, &database(&data).0].map(|file| file.metadata().unwrap().ino());
        assert_eq!(inodes[0] != inodes[1], is_damaged, "start {n}");
        bench.propose(&cluster, &user(n), put_status(USERS + n)).await.unwrap();
        wanted = bench.dump(&cluster, USERS);
        cluster.stop().await;
    }
}

fn flip(path: &Path, at: u64) {
    let (file, _) = database(path);
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], at).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_to_any_file_of_the_state_store_is_harmless_or_rejected() {
    let (bench, _) = filled().await;
    let data = bench.options().data_dir;
    // Some rows are then in a table file, and newer ones in the journal.
    rollcall_cluster::compact::compact(&data).unwrap();
    let cluster = bench.start().await;
    for n in 0..USERS {
        bench.propose(&cluster, &user(n), put_status(n + 1)).await.unwrap();
    }
    let wanted = bench.dump(&cluster, USERS);
    cluster.stop().await;
    let mut rejected = 0;
    for file in files(&data.join("store/state")) {
        let (name, content) = (file.strip_prefix(&data).unwrap(), std::fs::read(&file).unwrap());
        let flipped = |third: usize| {
            let mut content = content.clone();
            let at = content.len() * third / 3;
            content.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 0x10);
            Some(content)
        };
        for damaged in [None, Some(content[..content.len() / 2].to_vec()), flipped(1), flipped(2)] {
            let damage = |path: &Path| match damaged {
                Some(content) => std::fs::write(path.join(name), content).unwrap(),
                None => std::fs::remove_file(path.join(name)).unwrap(),
            };
            rejected += u64::from(start_damaged(&bench, &wanted, &name.to_string_lossy(), damage).await);
        }
    }
    assert!(rejected >= 8, "the journal and the table are both needed, but only {rejected} starts failed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_and_outdated_files_are_rejected() {
    let bench = TestNode::new(2);
    let cluster = bench.start().await;
    bench.propose(&cluster, &user(1), open_session(1)).await.unwrap();
    cluster.stop().await;
    let data = bench.dir.path().join("data");
    let old = bench.dir.path().join("old");
    copy(&data, &old);
    let cluster = bench.start().await;
    bench.propose(&cluster, &user(1), put_status(1)).await.unwrap();
    let wanted = bench.dump(&cluster, USERS);
    cluster.stop().await;

    let database_is_older = |path: &Path| {
        std::fs::remove_dir_all(path.join("store")).unwrap();
        copy(&old.join("store"), &path.join("store"));
    };
    let missing = |file: PathBuf| move |path: &Path| std::fs::remove_file(path.join(file)).unwrap();
    assert!(start_damaged(&bench, &wanted, "an older database", database_is_older).await);
    assert!(start_damaged(&bench, &wanted, "no watermark", missing("watermark".into())).await);
    assert!(start_damaged(&bench, &wanted, "no database", missing("store/db".into())).await);
    let no_store = |path: &Path| std::fs::remove_dir_all(path.join("store")).unwrap();
    assert!(start_damaged(&bench, &wanted, "no store", no_store).await);
    let other = TestNode::new(2);
    other.start().await.stop().await;
    for replacement in [
        None,
        Some(old.join("store/state")),
        Some(other.options().data_dir.join("store/state")),
        Some(old.join("store/blobs")),
    ] {
        let replace = |path: &Path| {
            std::fs::remove_dir_all(path.join("store/state")).unwrap();
            replacement.iter().for_each(|state| copy(state, &path.join("store/state")));
        };
        assert!(
            start_damaged(&bench, &wanted, "a missing, older, foreign or empty state", replace).await,
            "{replacement:?}"
        );
    }
    assert!(!start_damaged(&bench, &wanted, "untouched", |_| {}).await);
}

fn index(data: &Path) -> PathBuf {
    let files = std::fs::read_dir(data.join("store")).unwrap().map(|file| file.unwrap().path());
    let mut indexes = files.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("snap."));
    indexes.next().expect("a store that was opened twice has an index")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_torn_index_is_named_in_the_error_and_deleting_it_loses_no_data() {
    let (bench, everything) = filled().await;
    let data = bench.dir.path().join("data");
    let torn = index(&data);
    File::options().write(true).open(&torn).unwrap().set_len(100).unwrap();
    let rejected = bench.try_start(bench.options()).await.err().expect("the index is torn").to_string();
    assert!(rejected.contains(&torn.display().to_string()), "{rejected}");
    std::fs::remove_file(&torn).unwrap();
    let cluster = bench.try_start(bench.options()).await.unwrap();
    reads_all(&bench, &cluster, &everything, "without the index");
    cluster.stop().await;
}

/// sled replaces its index at a start. If the node is stopped meanwhile, it leaves a newer but incomplete index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_that_was_still_being_written_does_not_prevent_startup() {
    let (bench, everything) = filled().await;
    let data = bench.dir.path().join("data");
    std::fs::write(data.join("store/snap.FFFFFFFFFFFFFFFF.generating"), [0; 100]).unwrap();
    let cluster = bench.try_start(bench.options()).await.unwrap();
    reads_all(&bench, &cluster, &everything, "with half an index");
    cluster.stop().await;
}
