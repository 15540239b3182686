//! A directory of release 0.1.0 is migrated at the start, whatever interrupts that.

use super::compaction::{USERS, eager};
use crate::{
    support::{TestNode, copy},
    volume::volume_or_skip,
};
use rollcall_cluster::{
    CompactionStep, FileSystemSpace, Options,
    disk::{Disk, SledDisk},
};
use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// A stopped node with a directory of release 0.1.0, and what can be read in it after an uninterrupted migration.
pub(crate) async fn unmigrated() -> (TestNode, Vec<String>) {
    let (bench, reference) = (TestNode::new(8), TestNode::new(8));
    for node in [&bench, &reference] {
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/compat/v5/data"), &node.options().data_dir);
    }
    let cluster = reference.start().await;
    let everything = reference.dump(&cluster, USERS);
    cluster.stop().await;
    assert!(everything.iter().any(|line| line.starts_with("user12: Some")));
    assert!(!has_states_in_sled(&reference.options().data_dir));
    (bench, everything)
}

fn has_states_in_sled(data_dir: &Path) -> bool {
    SledDisk::open(&data_dir.join("store"), 1 << 20).unwrap().scan(&[2], &[3]).next().is_some()
}

/// The state store and its copies.
fn state_dirs(data_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_dir.join("store")).unwrap().map(Result::unwrap);
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("state")).map(|entry| entry.path()).collect()
}

async fn assert_migrates(bench: &TestNode, data_dir: &Path, everything: &[String]) {
    let cluster = bench.try_start(Options { data_dir: data_dir.to_owned(), ..bench.options() }).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    assert_eq!(bench.dump(&cluster, USERS), everything, "{}", data_dir.display());
    cluster.stop().await;
    assert_eq!(state_dirs(data_dir), [data_dir.join("store/state")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_that_is_killed_at_any_step_continues_with_its_copy() {
    let (bench, everything) = unmigrated().await;
    let killed = bench.dir.path().join("killed");
    let (from, to) = (bench.options().data_dir, killed.clone());
    let environment = eager(move |step| copy(&from, &to.join(format!("{step:?}"))));
    bench.start_with(Options { compaction_ms: Some(0), ..bench.options() }, environment).await.unwrap().stop().await;
    use CompactionStep::{Checked, Copied, Replaced, Unindexed};
    for step in [Copied, Checked, Unindexed, Replaced] {
        let data_dir = killed.join(format!("{step:?}"));
        assert!(step > Checked || has_states_in_sled(&data_dir));
        let of_copy = File::open(state_dirs(&data_dir)[0].join("version")).unwrap();
        assert_migrates(&bench, &data_dir, &everything).await;
        assert_eq!(of_copy.metadata().unwrap().nlink(), 1, "{step:?}: the copy was discarded");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_space_for_the_copy_nothing_changes() {
    let Some(volume) = volume_or_skip() else { return };
    let (bench, everything) = unmigrated().await;
    let (data_dir, filler) = (volume.point.join("data"), volume.point.join("filler"));
    copy(&bench.options().data_dir, &data_dir);
    let bytes = FileSystemSpace::of(&data_dir).unwrap().available_bytes - (20 << 20);
    rustix::fs::fallocate(File::create(&filler).unwrap(), rustix::fs::FallocateFlags::empty(), 0, bytes).unwrap();
    let error =
        bench.try_start(Options { data_dir: data_dir.clone(), ..bench.options() }).await.err().unwrap().to_string();
    assert!(error.contains("MB of free disk space") && error.contains("No data was changed"), "{error}");
    assert!(has_states_in_sled(&data_dir) && state_dirs(&data_dir).is_empty());
    fs::remove_file(filler).unwrap();
    assert_migrates(&bench, &data_dir, &everything).await;
}
