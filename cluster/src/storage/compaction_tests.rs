//! Reasons for which a compaction is abandoned. A successful one is tested with whole nodes, in `cluster/tests/storage/compaction.rs`.

use super::*;
use crate::{
    base::limits::COMPACTION_ESTIMATE_AFTER_MS,
    lifecycle::cluster::Cluster,
    lifecycle::options::{Environment, Options},
    raft::observer::NoObserver,
    storage::{
        data_dir,
        disk::{Batch, Disk},
        files::COPY_DIR,
        fjall_disk::FjallDisk,
        layout::Engines,
        replacement::CompactionStep,
        space::RowTotals,
    },
    transport::interface::NoPresence,
};
use rollcall_presence::NodeName;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    sync::{Arc, Mutex},
};

/// The free space that a database is given.
const FREE_BYTES: u64 = 8 << 20;

/// Collects what is logged.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Leaves the directory of a stopped node.
async fn stopped(path: &Path) {
    let mut options = Options::new(path.to_owned(), NodeName::new("n1").unwrap());
    options.partitions = 1;
    let (nobody, environment) = (Arc::new(NoObserver), Environment::default());
    Cluster::start_with(options, nobody, Arc::new(NoPresence), environment).await.unwrap().stop().await;
}

/// Runs a compaction, and returns what it logs.
fn run(path: &Path, compaction: &Compaction) -> String {
    run_opened(path, compaction, data_dir::open(path, Engines::new(1 << 22), None).unwrap())
}

fn run_opened(path: &Path, compaction: &Compaction, opened: OpenedDir) -> String {
    let (round, lines) = (opened.position.last_batch, Lines::default());
    // Free space. sled gives up what is at the end of its file when it opens it, so it is made afterwards.
    let file = File::options().write(true).open(path.join("store/db")).unwrap();
    file.set_len(file.metadata().unwrap().len() + FREE_BYTES).unwrap();
    let own = lines.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || own.clone()).finish();
    let left = tracing::subscriber::with_default(subscriber, || compaction.run(path, opened)).unwrap();
    data_dir::check_copy(&left.disks, round.number, u64::MAX).unwrap();
    left.disks.close();
    assert!(!path.join("store").join(COPY_DIR).exists());
    String::from_utf8(lines.0.lock().unwrap().clone()).unwrap()
}

#[tokio::test]
async fn a_node_that_cannot_compact_its_database_reports_why_and_continues() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path()).await;
    let eager = || Compaction { min_bytes: 0, ..Compaction::new(Duration::from_secs(60), 1 << 22) };
    let said =
        run(dir.path(), &Compaction { rewrite: Rewrite { spare_bytes: u64::MAX, ..eager().rewrite }, ..eager() });
    assert!(said.contains("free up space, then restart this node"), "{said}");
    assert_eq!(run(dir.path(), &Compaction::new(Duration::from_secs(60), 1 << 22)), "", "it is small");
    assert_eq!(
        run(dir.path(), &Compaction { min_bytes: 0, ..Compaction::new(Duration::ZERO, 1 << 22) }),
        "",
        "it is turned off"
    );
    let said = run(dir.path(), &eager());
    assert!(said.contains("compaction finished in"), "{said}");
}

#[tokio::test]
async fn a_compacted_copy_that_is_no_smaller_does_not_replace_the_database() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path()).await;
    let store = dir.path().join("store");
    let inode = || fs::metadata(store.join("db")).unwrap().ino();
    let (before, copy) = (inode(), store.join(COPY_DIR).join("db"));
    let lengthen = move |step| {
        if step == CompactionStep::Copied {
            File::options().write(true).open(&copy).unwrap().set_len(2 * FREE_BYTES).unwrap();
        }
    };
    let eager = Compaction { min_bytes: 0, ..Compaction::new(Duration::from_secs(60), 1 << 22) };
    let said =
        run(dir.path(), &Compaction { rewrite: Rewrite { after: Some(Arc::new(lengthen)), ..eager.rewrite }, ..eager });
    assert!(said.contains("the compacted copy is not smaller"), "{said}");
    assert_eq!(inode(), before);
}

#[tokio::test]
async fn by_default_only_a_short_compaction_is_started_unless_the_disk_is_nearly_full() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path()).await;
    let at_startup = |configured_ms, is_nearly_full| Compaction {
        min_bytes: 0,
        ..Compaction::at_startup(configured_ms, 150_000, is_nearly_full, 1 << 22)
    };
    let run_unmeasured = |compaction: &Compaction| {
        let opened = data_dir::open(dir.path(), Engines::new(1 << 22), None).unwrap();
        run_opened(dir.path(), compaction, OpenedDir { live: None, ..opened })
    };
    let save = |rows| {
        let extent = Extent { file_bytes: 2 * FREE_BYTES, users: 0 };
        Measurement { live: RowTotals { rows, bytes: 1_000 }, extent }.save(dir.path());
    };
    let (brief, urgent) = (at_startup(None, false), at_startup(None, true));
    let (configured, disabled) = (at_startup(Some(1_000), false), at_startup(Some(0), true));
    let measures = || [&brief, &urgent, &configured, &disabled].map(|c| c.needs_measurement(dir.path()));

    fs::remove_file(dir.path().join("store-size")).unwrap();
    assert_eq!(measures(), [false, true, true, false]);
    assert_eq!(run_unmeasured(&brief), "", "nothing is known about the rows");
    save(600_000);
    assert_eq!(measures(), [false, true, true, false]);
    let said = run_unmeasured(&brief);
    assert!(said.contains("skipping compaction") && !said.contains("compacting"), "{said}");
    assert!(run_unmeasured(&urgent).contains("compaction finished in"));
    save(100);
    assert!(run_unmeasured(&brief).contains("compaction finished in"));
}

#[tokio::test]
async fn rows_that_wait_for_their_removal_are_not_copied() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path()).await;
    let (disk, mut rows) = (FjallDisk::open(&dir.path().join("store/state"), 1 << 22).unwrap(), Batch::default());
    let leftover = crate::storage::key::state_prefix(rollcall_presence::PartitionId(0), 9);
    rows.set(leftover.clone(), Some(vec![1]));
    disk.apply(rows).unwrap();
    disk.close();
    crate::compact::compact(dir.path()).unwrap();
    assert_eq!(FjallDisk::open(&dir.path().join("store/state"), 1 << 22).unwrap().get(&leftover).unwrap(), None);
}

#[test]
fn a_compaction_that_would_take_too_long_is_aborted_early() {
    let compaction = Compaction::new(Duration::from_secs(10), 1 << 22);
    let (soon, midway) =
        (Duration::from_millis(COMPACTION_ESTIMATE_AFTER_MS - 1), Duration::from_millis(COMPACTION_ESTIMATE_AFTER_MS));
    assert!(compaction.rewrite.check_duration(soon, 1, 1_000).is_ok());
    assert!(compaction.rewrite.check_duration(midway, 500, 1_000).is_ok());
    let rejected = compaction.rewrite.check_duration(midway, 100, 1_000).unwrap_err().to_string();
    assert!(rejected.contains("about 20 s, above the limit of 10 s"), "{rejected}");
}
