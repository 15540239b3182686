//! Measures how many bytes a status change writes to disk on one node, by kind of row.
//!
//! `cargo run --release -p rollcall-cluster --example disk_shares -- 300 60`: 300 writes/s for 60 seconds, spread over [`USERS`] users. With
//! a rate of 0, 256 clients write as fast as they can. The database's batches are recorded, then replayed with one kind of row omitted at a
//! time. The difference is the cost of that kind, including sled's overhead.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a benchmark prints its results and panics on failure"
)]

#[allow(unreachable_pub, reason = "a module of its own in each test file")]
#[path = "../tests/bench/mod.rs"]
mod bench;

use bench::{TestNode, open_session, put_status, user};
use rollcall_cluster::{
    Cluster, Environment,
    disk::{Batch, Bytes, ChangedRow, Disk, Scan, SledDisk},
};
use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

const USERS: u64 = 2_000;
const CLIENTS: u64 = 256;

type Rows = Vec<ChangedRow>;

/// What a row is for, by its key (`cluster/src/store/key.rs`).
fn kind(key: &[u8]) -> &'static str {
    match key {
        [0, b'r', ..] => "batch row",
        [0, b'l', ..] => "log metadata",
        [0, b's', ..] => "state headers",
        [0, ..] => "other metadata",
        [1, ..] => "log entries",
        [2, _, _, _, _, _, _, 0, 0, 1, rest @ ..] => {
            match rest.iter().position(|byte| *byte == 0).map(|at| rest[at + 1]) {
                Some(1) => "records",
                Some(4) => "history",
                _ => "other user rows",
            }
        }
        _ => "live index and others",
    }
}

/// A database that records what is written.
struct Recording(SledDisk, Arc<Mutex<Vec<Rows>>>);

impl Disk for Recording {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.0.get(key)
    }
    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        self.0.scan(from, to)
    }
    fn apply(&self, batch: Batch) -> io::Result<()> {
        let rows = batch.into_rows();
        lock(&self.1).push(rows.clone());
        self.0.apply(batch_of(rows))
    }
    fn flush(&self) -> io::Result<()> {
        self.0.flush()
    }
    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
    fn close(&self) {
        self.0.close();
    }
}

fn lock(batches: &Mutex<Vec<Rows>>) -> MutexGuard<'_, Vec<Rows>> {
    batches.lock().unwrap()
}

fn batch_of(rows: Rows) -> Batch {
    let mut batch = Batch::default();
    rows.into_iter().for_each(|(key, value)| batch.set(key.to_vec(), value.map(|value| value.to_vec())));
    batch
}

/// Bytes that this process has handed to the system, and those that went to a disk.
fn written() -> (u64, u64) {
    let stats = std::fs::read_to_string("/proc/self/io").unwrap();
    let of = |name: &str| stats.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap();
    (of("wchar:"), of("write_bytes:"))
}

fn size(store: &Path) -> u64 {
    std::fs::metadata(store.join("db")).unwrap().len()
}

/// Changes statuses until time is up. Returns how many.
async fn change(bench: Arc<TestNode>, cluster: Arc<Cluster>, per_s: u64, duration: Duration) -> u64 {
    let until = Instant::now() + duration;
    let clients = (0..CLIENTS).map(|client| {
        let (bench, cluster) = (Arc::clone(&bench), Arc::clone(&cluster));
        tokio::spawn(async move {
            let every = Duration::from_micros((CLIENTS * 1_000_000).checked_div(per_s).unwrap_or(1));
            tokio::time::sleep(every / u32::try_from(CLIENTS).unwrap() * u32::try_from(client).unwrap()).await;
            let (mut paced, mut done) = (tokio::time::interval(every), 0);
            while Instant::now() < until {
                if per_s > 0 {
                    paced.tick().await;
                }
                let name = user((client + done * CLIENTS) % USERS);
                bench.propose(&cluster, &name, put_status(done)).await.unwrap();
                done += 1;
            }
            done
        })
    });
    futures::future::join_all(clients).await.into_iter().map(Result::unwrap).sum()
}

/// Writes the batches to a new database, without those rows that are left out. Returns the bytes handed to the system and the growth of the
/// file, both from batch `from` on.
fn replay(batches: &[Rows], from: usize, keep: impl Fn(&[u8]) -> bool) -> (u64, u64) {
    let dir = tempfile::tempdir_in(".").unwrap();
    let disk = SledDisk::open(dir.path(), 1 << 24).unwrap();
    let mut before = (0, 0);
    for (n, rows) in batches.iter().enumerate() {
        if n == from {
            before = (written().0, size(dir.path()));
        }
        let rows: Rows = rows.iter().filter(|(key, _)| keep(key)).cloned().collect();
        if !rows.is_empty() {
            disk.apply(batch_of(rows)).unwrap();
            disk.flush().unwrap();
        }
    }
    let after = (written().0, size(dir.path()));
    disk.close();
    (after.0 - before.0, after.1 - before.1)
}

#[tokio::main]
async fn main() {
    let arguments: Vec<u64> = std::env::args().skip(1).map(|text| text.parse().unwrap()).collect();
    let (per_s, seconds) = (arguments.first().copied().unwrap_or(300), arguments.get(1).copied().unwrap_or(30));
    let (bench, batches) = (Arc::new(TestNode::new(32)), Arc::new(Mutex::new(Vec::new())));
    let (options, own) = (bench.options(), Arc::clone(&batches));
    let open =
        move |path: &Path| SledDisk::open(path, 1 << 24).map(|disk| Arc::new(Recording(disk, own)) as Arc<dyn Disk>);
    let environment = Environment { disk: Some(Box::new(open)), ..Environment::default() };
    let cluster = bench.start_with(options.clone(), environment).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    futures::future::join_all((0..USERS).map(|n| {
        let (bench, cluster) = (Arc::clone(&bench), Arc::clone(&cluster));
        async move { bench.propose(&cluster, &user(n), open_session(n)).await.unwrap() }
    }))
    .await;
    let store = options.data_dir.join("store");
    let (from, io, long) = (lock(&batches).len(), written(), size(&store));
    let changes = change(Arc::clone(&bench), Arc::clone(&cluster), per_s, Duration::from_secs(seconds)).await;
    let (io_after, long_after, batches) = (written(), size(&store), lock(&batches).clone());
    cluster.stop().await;
    let per_write = |bytes: u64| bytes / changes.max(1);
    println!("{changes} writes in {} batches; bytes per write:", batches.len() - from);
    println!(
        "  passed to the OS {}, written to disk {}, file growth {}",
        per_write(io_after.0 - io.0),
        per_write(io_after.1 - io.1),
        per_write(long_after - long)
    );
    let mut plain: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (key, value) in batches[from..].iter().flatten() {
        let sum = plain.entry(kind(key)).or_default();
        *sum = (sum.0 + 1, sum.1 + (key.len() + value.as_ref().map_or(0, |value| value.len())) as u64);
    }
    let all = replay(&batches, from, |_| true);
    println!("replayed: {} passed to the OS, file growth {}", per_write(all.0), per_write(all.1));
    println!("kind                  rows per write  row bytes   passed to OS  growth");
    for (name, (rows, bytes)) in plain {
        let left = replay(&batches, from, |key| kind(key) != name);
        let share = |all: u64, left: u64| (all as i64 - left as i64) / changes.max(1) as i64;
        println!(
            "{name:22} {:13.2} {:10} {:14} {:7}",
            rows as f64 / changes as f64,
            per_write(bytes),
            share(all.0, left.0),
            share(all.1, left.1)
        );
    }
}
