//! Cuts the power while clients write. Every acknowledged write must be there afterwards.
//!
//! The test mounts a file system that is stored in a file. A child process writes to it and reports what was acknowledged. Then
//! the file system is shut down without flushing anything. Without the last sync, the same test must lose writes, otherwise it
//! proves nothing. In another test the disk fails before the power cut, while the kernel's cache still has the data.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use super::{
    compaction::{USERS, eager, mostly_deleted, size},
    erasing::{alice, files_with_marker, words},
};
use crate::{
    support::{self, DEADLINE, TestNode, add_contacts, open_session, until, user},
    volume::{Volume, power_cuts, volume_or_skip},
};
use futures::future::join_all;
use rollcall_cluster::{Cluster, CompactionStep, Environment, ErasureStep, Options, StartError, disk::Disk};
use rollcall_presence::{Intent, ListKind, ManualStatus, Meta, StatusWrite};
use rollcall_testkit::{
    disk::{self, DiskFaults},
    skip::not_run,
};
use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
};

const DIRECTORY: &str = "ROLLCALL_TEST_POWER_CUT_DIRECTORY";
const SYNCED: &str = "ROLLCALL_TEST_POWER_CUT_SYNCED";
const PARTITIONS: &str = "ROLLCALL_TEST_POWER_CUT_PARTITIONS";
const LAST_STEP: &str = "ROLLCALL_TEST_POWER_CUT_LAST_STEP";
/// Numbers of users for the different kinds of writes.
const LONE: u64 = 8;
const CROWD: u64 = 50;

/// Skips every sync. sled's own flush does not survive a power cut.
struct Unsynced;

impl DiskFaults for Unsynced {
    fn sync(&self, _: &dyn Disk) -> io::Result<()> {
        Ok(())
    }
}

fn say(text: &str) {
    let mut out = io::stdout().lock();
    // The parent may end this process at any time.
    let _ = writeln!(out, "\nACK {text}").and_then(|()| out.flush());
}

fn status(n: u64) -> Intent {
    let meta = Meta::from_compact_json(format!("{{\"n\":\"{}\"}}", "x".repeat(1_500)), 2_048).unwrap();
    Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, Some(n.to_string().into()), meta, None))
}

/// Not a test by itself: the child process runs it, with the directory in its environment.
#[test]
#[ignore = "runs as the child process of another test"]
fn the_child_writes_until_the_power_goes() {
    let Some(directory) = std::env::var_os(DIRECTORY) else { return not_run("only its parent test can start it") };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(write_for_ever(PathBuf::from(directory), std::env::var_os(SYNCED).is_some()));
}

async fn write_for_ever(directory: PathBuf, synced: bool) {
    let bench = Arc::new(TestNode::new(4));
    let mut options = bench.options();
    options.data_dir = directory;
    // Logs are purged all the time, and every second child holds few users in memory.
    let mut environment = Environment { snapshot_entries: Some(50), ..Environment::default() };
    if std::process::id().is_multiple_of(2) {
        options.resident_bytes = Some(200_000);
    }
    if !synced {
        environment.disk = Some(disk::open_with(Arc::new(Unsynced)));
    }
    let last_step = std::env::var(LAST_STEP).ok();
    if let Some(last) = last_step.clone() {
        options.erase_within_s = 1;
        environment.erasure_step = Some(Arc::new(move |step| stand_still_after(&last, step)));
    }
    let cluster = bench.start_with(options, environment).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    for intent in words().into_iter().chain([Intent::DeleteUser]).filter(|_| last_step.is_some()) {
        bench.propose(&cluster, &alice(), intent).await.unwrap();
    }
    let mut tasks = Vec::new();
    for lone in 0..LONE {
        let (bench, cluster) = (Arc::clone(&bench), Arc::clone(&cluster));
        tasks.push(tokio::spawn(async move {
            let name = user(lone);
            for n in 1..=u64::MAX {
                bench.propose(&cluster, &name, status(n)).await.unwrap();
                say(&format!("status {lone} {n}"));
            }
        }));
    }
    let (crowd_bench, crowd_cluster) = (Arc::clone(&bench), Arc::clone(&cluster));
    tasks.push(tokio::spawn(async move {
        for round in 0..=u64::MAX {
            let openings = (0..CROWD).map(|n| {
                let name = user(1_000 + n);
                let (bench, cluster) = (Arc::clone(&crowd_bench), Arc::clone(&crowd_cluster));
                async move { bench.propose(&cluster, &name, open_session(round % 30)).await.map(|_| n) }
            });
            for n in join_all(openings).await {
                say(&format!("session {} {}", 1_000 + n.unwrap(), round % 30));
            }
        }
    }));
    tasks.push(tokio::spawn(async move {
        for n in 2_000..=u64::MAX {
            bench.propose(&cluster, &user(n), add_contacts(1_000)).await.unwrap();
            say(&format!("contacts {n} 1000"));
        }
    }));
    join_all(tasks).await;
}

fn stand_still_after(last: &str, step: impl std::fmt::Debug) {
    if format!("{step:?}") == last {
        say("stands still");
        std::thread::sleep(2 * DEADLINE);
    }
}

/// Not a test by itself: the child process starts a node that copies its database, and is suspended after one step.
#[test]
#[ignore = "runs as the child process of another test"]
fn the_child_compacts_until_the_power_goes() {
    let (Some(directory), Ok(last)) = (std::env::var_os(DIRECTORY), std::env::var(LAST_STEP)) else {
        return not_run("only its parent test can start it");
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let environment = eager(move |step| stand_still_after(&last, step));
    let bench = TestNode::new(std::env::var(PARTITIONS).unwrap().parse().unwrap());
    let mut options = bench.options();
    options.data_dir = PathBuf::from(directory);
    drop(runtime.block_on(bench.start_with(options, environment)));
}

/// The highest acknowledged number for each kind of write and user.
type Acknowledged = BTreeMap<(String, u64), u64>;

fn note(acknowledged: &mut Acknowledged, line: &str) -> bool {
    let Some(rest) = line.strip_prefix("ACK ") else { return false };
    let mut words = rest.split(' ');
    if let (Some(kind), Some(Ok(user)), Some(Ok(n))) =
        (words.next(), words.next().map(str::parse), words.next().map(str::parse::<u64>))
    {
        let known = acknowledged.entry((kind.to_owned(), user)).or_insert(n);
        *known = n.max(*known);
    }
    true
}

/// A command that runs one of the tests above in a process of its own.
fn command(test: &str, directory: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--ignored", "--nocapture"]);
    command.env(DIRECTORY, directory).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

fn child(directory: &Path, synced: bool) -> Child {
    let mut command = command("storage::power_cut::the_child_writes_until_the_power_goes", directory);
    if synced {
        command.env(SYNCED, "1");
    }
    command.spawn().unwrap()
}

/// Lets a child process write, cuts the power after `writes` acknowledged writes, and mounts the volume again.
fn write_and_cut(volume: &Volume, synced: bool, writes: usize, acknowledged: &mut Acknowledged) {
    let directory = volume.point.join("data");
    let mut child = child(&directory, synced);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let seen = lines.by_ref().filter(|line| note(acknowledged, line)).take(writes).count();
    assert_eq!(seen, writes, "the child ended early");
    volume.cut_power();
    let _ = child.kill();
    for line in lines {
        note(acknowledged, &line);
    }
    child.wait().unwrap();
    volume.remount().unwrap();
}

/// The number of acknowledged writes that are missing, or the reason why the node does not start.
async fn missing(volume: &Volume, acknowledged: &Acknowledged) -> Result<usize, StartError> {
    let bench = TestNode::new(4);
    let mut options = bench.options();
    options.data_dir = volume.point.join("data");
    let cluster = bench.try_start(options).await?;
    bench.wait_for_all_homes(&cluster).await;
    let missing = acknowledged.iter().filter(|((kind, name), n)| !there(&bench, &cluster, kind, *name, **n)).count();
    cluster.stop().await;
    Ok(missing)
}

fn there(bench: &TestNode, cluster: &Cluster, kind: &str, name: u64, n: u64) -> bool {
    let name = user(name);
    cluster
        .partition(bench.partition_of(&name))
        .read(|view| {
            let Some(record) = view.record(&name).unwrap() else { return false };
            match kind {
                "status" => record.setting.text.is_some_and(|text| text.parse::<u64>().unwrap() >= n),
                "session" => record.sessions.iter().any(|s| s.id.as_str() == format!("session{n}")),
                _ => view.list(&name, ListKind::Contacts, None, 5_000).unwrap().len() as u64 == n,
            }
        })
        .unwrap()
}

fn files_under(path: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(path).map(|entries| entries.map(|e| e.unwrap().path()).collect());
    entries.unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_acknowledged_survives_a_power_cut() {
    let Some(volume) = volume_or_skip() else { return };
    let mut acknowledged = Acknowledged::new();
    for cut in 0..power_cuts(3) as usize {
        let writes = [400, 1_000, 2_500][cut % 3] + cut * 37 % 500;
        // Each child starts its status numbers again. Those of the last child were checked after its power cut.
        acknowledged.retain(|(kind, _), _| kind != "status");
        write_and_cut(&volume, true, writes, &mut acknowledged);
        assert_eq!(missing(&volume, &acknowledged).await.unwrap(), 0, "of {}", acknowledged.len());
        assert_eq!(files_under(&volume.point.join("data/store/blobs")), Vec::<PathBuf>::new());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_last_sync_a_power_cut_loses_writes_and_the_next_start_detects_it() {
    // Unsynced data may reach the disk anyway, so not every cut loses some.
    for _ in 0..10 {
        let Some(volume) = volume_or_skip() else { return };
        let mut acknowledged = Acknowledged::new();
        write_and_cut(&volume, false, 400, &mut acknowledged);
        match missing(&volume, &acknowledged).await {
            Err(StartError::Corrupt { .. }) => return,
            Err(other) => panic!("{other}"),
            Ok(missing) => assert_eq!(missing, 0, "of {} writes were lost without an error", acknowledged.len()),
        }
    }
    panic!("no power cut lost a write");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_at_any_step_of_a_compaction_leaves_one_intact_store() {
    let Some(volume) = volume_or_skip() else { return };
    let bench = TestNode::new(2);
    let mut options = bench.options();
    let everything = mostly_deleted(&bench, options.clone()).await;
    let original = std::mem::replace(&mut options.data_dir, volume.point.join("data"));
    let before = size(&original);
    options.compaction_ms = Some(0); // only the child compacts
    cut_power_at_each_step(&volume, &bench, &original, &options, &everything).await;
    // sled has added to the file at the start since.
    assert!(size(&options.data_dir) < before, "{} after {before}", size(&options.data_dir));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_at_any_step_of_a_migration_leaves_one_intact_store() {
    let Some(volume) = volume_or_skip() else { return };
    let (bench, everything) = super::migration::unmigrated().await;
    let options = Options { data_dir: volume.point.join("data"), ..bench.options() };
    cut_power_at_each_step(&volume, &bench, &bench.options().data_dir, &options, &everything).await;
}

/// Lets a child process write and erase, and ends it after each step of the erasure with `end`.
async fn interrupt_each_step_of_an_erasure(parent: &Path, end: impl Fn(&mut Child)) {
    use {CompactionStep::*, ErasureStep::*};
    let directory = parent.join("data");
    for step in [Purged, WalWiped, Log(Copied), Log(Checked), Log(Unindexed), Log(Replaced), JournalReplaced, Merged] {
        let _ = std::fs::remove_dir_all(&directory);
        let mut command = command("storage::power_cut::the_child_writes_until_the_power_goes", &directory);
        let mut child = command.env(SYNCED, "1").env(LAST_STEP, format!("{step:?}")).spawn().unwrap();
        let (mut lines, mut acknowledged) =
            (BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok), Acknowledged::new());
        let stands =
            lines.by_ref().filter(|line| note(&mut acknowledged, line)).any(|line| line.ends_with("stands still"));
        end(&mut child);
        assert!(stands, "{step:?} was not reached");
        lines.for_each(|line| _ = note(&mut acknowledged, &line));
        let bench = TestNode::new(4);
        let cluster = bench
            .try_start(Options { data_dir: directory.clone(), erase_within_s: 1, ..bench.options() })
            .await
            .unwrap();
        bench.wait_for_all_homes(&cluster).await;
        assert!(acknowledged.iter().all(|((kind, name), n)| there(&bench, &cluster, kind, *name, *n)), "{step:?}");
        until("the erasure is finished", || cluster.erasure().pending_since.is_none()).await;
        assert_eq!(files_with_marker(&directory), 0, "{step:?}");
        cluster.stop().await;
    }
}

fn kill(child: &mut Child) {
    let _ = child.kill();
    child.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kill_at_any_step_of_an_erasure_loses_nothing_and_the_start_finishes_it() {
    interrupt_each_step_of_an_erasure(tempfile::tempdir().unwrap().path(), kill).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_at_any_step_of_an_erasure_loses_nothing_and_the_start_finishes_it() {
    let Some(volume) = volume_or_skip() else { return };
    let cut = |child: &mut Child| {
        volume.cut_power();
        kill(child);
        volume.remount().unwrap();
    };
    interrupt_each_step_of_an_erasure(&volume.point, cut).await;
}

async fn cut_power_at_each_step(
    volume: &Volume,
    bench: &TestNode,
    original: &Path,
    options: &Options,
    everything: &[String],
) {
    use CompactionStep::{Checked, Copied, Replaced, Unindexed};
    for step in [Copied, Checked, Unindexed, Replaced] {
        // Each step begins with the same store. sled may shrink its file at a restart, and then there is nothing to compact.
        let _ = std::fs::remove_dir_all(&options.data_dir);
        assert!(Command::new("cp").arg("-a").args([original, &options.data_dir]).status().unwrap().success());
        volume.remount().unwrap();
        let mut command = command("storage::power_cut::the_child_compacts_until_the_power_goes", &options.data_dir);
        let mut child =
            command.env(PARTITIONS, bench.partitions.to_string()).env(LAST_STEP, format!("{step:?}")).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
        let stands = lines.any(|line| line.starts_with("ACK"));
        volume.cut_power();
        let _ = child.kill();
        child.wait().unwrap();
        assert!(stands, "{step:?} was not reached");
        volume.remount().unwrap();
        let cluster = bench.try_start(options.clone()).await.unwrap();
        bench.wait_for_all_homes(&cluster).await;
        assert_eq!(bench.dump(&cluster, USERS), everything, "{step:?}");
        cluster.stop().await;
    }
}

/// A child process on a disk that may fail. It is killed when the test ends, even by a panic.
struct Writer<'a> {
    process: Child,
    volume: &'a Volume,
}

impl Writer<'_> {
    /// Whether the process has ended. Its threads may still be in the kernel, which may wait for the disk.
    fn has_ended(&self) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.id()));
        stat.is_ok_and(|stat| stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with('Z')))
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.volume.fail_writes(None);
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The kernel treats a failed write as done: it still shows the data to readers, and has nothing left to sync.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_write_left_in_the_page_cache_is_not_trusted_at_the_next_start() {
    // If the write made a file longer, some kernels fail to read that file. Nothing may be lost then either, but only a node that starts
    // could trust the cache.
    for _ in 0..100 {
        let Some(volume) = volume_or_skip() else { return };
        if starts_after_a_failed_write(&volume).await {
            return;
        }
    }
    panic!("the node never started before its disk was mounted again");
}

/// Lets a write fail, starts the node, cuts the power, and checks that nothing is lost. Returns whether that first start succeeded.
async fn starts_after_a_failed_write(volume: &Volume) -> bool {
    let first_of_files = volume.first_of_files();
    let mut writer = Writer { process: child(&volume.point.join("data"), true), volume };
    let lines = BufReader::new(writer.process.stdout.take().unwrap()).lines().map_while(Result::ok);
    let (enough, seen) = std::sync::mpsc::channel();
    let noting = std::thread::spawn(move || {
        let mut acknowledged = Acknowledged::new();
        for line in lines {
            if note(&mut acknowledged, &line) {
                let _ = enough.send(()); // fails once the test has ended
            }
        }
        acknowledged
    });
    (0..400).for_each(|_| seen.recv_timeout(DEADLINE).expect("the child writes"));
    volume.fail_writes(Some(first_of_files));
    support::until("a failed sync ends the node", || writer.has_ended()).await;
    drop(writer);
    let acknowledged = noting.join().unwrap();

    let started = missing(volume, &acknowledged).await;
    match &started {
        Ok(missing) => assert_eq!(*missing, 0, "of {}", acknowledged.len()),
        Err(error) => assert!(error.to_string().contains("remount it"), "{error}"),
    }
    volume.cut_power();
    volume.remount().unwrap();
    assert_eq!(missing(volume, &acknowledged).await.unwrap(), 0, "of {}", acknowledged.len());
    started.is_ok()
}
