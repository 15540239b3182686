//! The nodes of a run. They can be killed at any moment and started again with what their disks have kept.

use super::{
    checker::{RecordingObserver, RunRecord},
    cuts,
    disk::{DiskImage, SimDisk},
    incarnation::{CrashPoint, Incarnation},
    lock,
    nodes::{self, Commits, Features, RoomReceiver},
    timeouts::Timeouts,
};
use rollcall_cluster::{Cluster, Environment, NoPresence, Options, StartError};
use rollcall_node::process::serve::ServeError;
use rollcall_presence::NodeName;
use rollcall_testkit::{network::Network, rng::SeededRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The wall clocks' time at the start of a run, in Unix milliseconds.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;
/// How many log entries lead to a snapshot. There are few, so that every run takes and installs snapshots and purges logs.
const SNAPSHOT_ENTRIES: std::ops::Range<u64> = 20..400;
/// The bytes of log that a node retains for replicas that are behind. The seed selects one. With the first two, a replica that was away
/// usually needs a snapshot.
const RETAINED_LOG_BYTES: [u64; 3] = [0, 8 * 1_024, 1_024 * 1_024];
/// The values of `limits.resident_bytes`. They differ between the nodes of a run, and the last two hold no users or a few.
const RESIDENT_BYTES: [u64; 4] = [1 << 30, 1 << 30, 0, 3_000];
/// The values of `limits.roster`. One seed in five has the second, which rosters cross in both directions.
const ROSTER_LIMITS: [u32; 2] = [100, 4];
/// How long each part of a writer's batch takes, in microseconds.
const PART_US: std::ops::Range<u64> = 20..2_500;

/// How much of each node a run includes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The crate `cluster`. Clients propose commands to its partitions.
    #[default]
    Consensus,
    /// Everything below HTTP. Clients use the presence service.
    WholeNodes,
}

/// A node, running or not.
struct Host {
    incarnation: Option<Arc<Incarnation>>,
    cluster: Option<Arc<Cluster>>,
    disk_images: [DiskImage; 2],
    incarnations: u64,
    skew_ms: i64,
}

/// A snapshot of a node's disk.
pub(crate) struct DiskCopy {
    images: [DiskImage; 2],
    /// The files beside the stores.
    dir: PathBuf,
}

/// Why a node has refused to take part in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    OldCopy,
    Diverged,
}

/// All nodes of a run, and everything that they share.
pub(crate) struct World {
    pub(crate) scope: Scope,
    pub(crate) rng: Arc<SeededRng>,
    pub(crate) net: Arc<Network>,
    pub(crate) seen: Arc<Mutex<RunRecord>>,
    /// Recorded only for whole nodes.
    pub(crate) commits: Arc<Mutex<Commits>>,
    pub(crate) partitions: u16,
    pub(crate) nodes_at_first: u64,
    /// Whether the only faults of this run are cuts of single links and a dead node.
    pub(crate) cuts_links: bool,
    /// Whether this is one of [`OUTAGE_SEEDS`].
    pub(crate) is_outage: bool,
    /// Whether this is one of [`RESIZE_SEEDS`].
    pub(crate) resizes: bool,
    /// Whether partitions have five replicas, from the start or after a change.
    pub(crate) has_five_replicas: bool,
    /// The setting `cluster.replication`.
    pub(crate) replication_at_first: u8,
    /// Whether the faults of this run include suspended machines.
    pub(crate) suspends: bool,
    /// Whether the users of whole nodes are in groups.
    pub(crate) has_groups: bool,
    /// Whether whole nodes are overloaded before the faults begin.
    pub(crate) has_overload: bool,
    /// Whether some clients connect through gateways.
    pub(crate) has_gateways: bool,
    /// Whether a backend reads rooms, and sockets rejoin them.
    pub(crate) has_room_reads: bool,
    /// Whether partitions lose their quorum while most nodes and the gateways go on.
    pub(crate) loses_quorums: bool,
    /// The optional parts of the workload of whole nodes.
    pub(crate) features: Features,
    /// The receiver of the room webhook, if whole nodes have one.
    pub(crate) room_receiver: Option<Mutex<RoomReceiver>>,
    /// The setting `limits.roster`.
    pub(crate) roster_limit: u32,
    /// The election timeouts, if they differ between nodes and starts.
    pub(crate) timeouts: Option<Timeouts>,
    snapshot_entries: u64,
    retained_log_bytes: u64,
    seed: u64,
    began: Instant,
    clock_ahead_at: AtomicU64,
    root: PathBuf,
    hosts: Mutex<BTreeMap<u64, Host>>,
    /// Nodes that are being removed.
    leaving: Mutex<BTreeSet<u64>>,
    /// The nodes whose latest start has ended in a refusal. `None` until a disk was reverted.
    pub(crate) refusals: Mutex<Option<BTreeMap<u64, Refusal>>>,
    /// The number of the next node that joins.
    next: AtomicU64,
}

/// The most nodes that a cluster has after others join. With five replicas it has one more, so that replicas can move.
const NODES_MAX: usize = 5;

/// Seeds that have one power cut of all nodes instead of random faults. After it, every gateway is slow to join its rooms again.
pub(crate) const OUTAGE_SEEDS: std::ops::Range<u64> = 1_000_000..1_001_000;

/// Seeds of whole nodes whose cluster grows from one member to three, and shrinks again.
pub(crate) const RESIZE_SEEDS: std::ops::Range<u64> = 2_000_000..2_100_000;

/// Whether a seed cuts single links. Few do: these runs take ten times as long, since they have more nodes for a longer time.
pub(crate) fn cuts_links(seed: u64) -> bool {
    seed % 8 == 2 && !RESIZE_SEEDS.contains(&seed)
}

/// Whether a seed of whole nodes has groups. Seeds alternate in blocks of eight, because the remainder selects other variations. The
/// others draw no random number for groups, and keep the views that only contacts and blocks decide.
pub(crate) fn has_groups(seed: u64) -> bool {
    seed % 16 >= 8
}

/// Whether a seed of whole nodes has a room webhook. Seeds alternate in blocks of sixteen, so half of them also have groups. The others
/// draw no random number for it.
pub(crate) fn has_room_webhook(seed: u64) -> bool {
    seed % 32 >= 16
}

/// Whether a seed of whole nodes has gateways.
pub(crate) fn has_gateways(seed: u64) -> bool {
    seed % 7 < 3
}

/// Whether a seed of whole nodes has room reads, and sockets that rejoin, some of them slowly. The others draw no random number for that.
pub(crate) fn has_room_reads(seed: u64) -> bool {
    !(3..10).contains(&(seed % 13))
}

/// Whether a seed has five replicas. The others draw no random number for that.
pub(crate) fn has_five_replicas(seed: u64) -> bool {
    matches!(seed % 11, 3 | 4) && !RESIZE_SEEDS.contains(&seed)
}

pub(crate) fn name(n: u64) -> NodeName {
    // A letter followed by digits is a valid name.
    #[allow(clippy::expect_used, reason = "the input is a valid constant format")]
    NodeName::new(&format!("n{n}")).expect("a name")
}

fn address(n: u64) -> String {
    format!("n{n}:7701")
}

/// Copies the small files that a whole node keeps beside its store.
fn copy_files(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).into_iter().flatten().flatten().filter(|entry| entry.path().is_file()) {
        if let Err(error) = std::fs::copy(file.path(), to.join(file.file_name())) {
            panic!("cannot copy {}: {error}", file.path().display());
        }
    }
}

impl World {
    pub(crate) fn new(seed: u64, scope: Scope, root: &Path, seen: RunRecord) -> Arc<Self> {
        let rng = Arc::new(SeededRng::new(seed));
        let cuts_links = cuts_links(seed);
        let has_gateways = scope == Scope::WholeNodes && has_gateways(seed);
        let resizes = scope == Scope::WholeNodes && RESIZE_SEEDS.contains(&seed);
        let loses_quorums = has_gateways && seed.is_multiple_of(3) && !resizes;
        let nodes_at_first = match cuts_links {
            true => rng.within(cuts::NODES),
            false if resizes => 1,
            false if loses_quorums => NODES_MAX as u64,
            false => 3 + u64::from(rng.percent(20)),
        };
        let has_five_replicas = has_five_replicas(seed);
        let nodes_at_first = if has_five_replicas { nodes_at_first.max(5) } else { nodes_at_first };
        let replication_at_first = if has_five_replicas && (cuts_links || rng.percent(50)) { 5 } else { 3 };
        let partitions = u16::try_from(rng.within(if loses_quorums { 3..6 } else { 1..5 })).unwrap_or(1);
        let snapshot_entries = rng.within(SNAPSHOT_ENTRIES);
        Arc::new(Self {
            scope,
            commits: Arc::default(),
            net: Network::simulated(Arc::clone(&rng)),
            rng,
            seen: Arc::new(Mutex::new(seen)),
            partitions,
            nodes_at_first,
            cuts_links,
            is_outage: OUTAGE_SEEDS.contains(&seed),
            resizes,
            has_five_replicas,
            replication_at_first,
            suspends: seed.is_multiple_of(8),
            has_groups: has_groups(seed),
            has_overload: seed % 5 == 2,
            has_gateways,
            has_room_reads: has_room_reads(seed),
            loses_quorums,
            features: if scope == Scope::WholeNodes { Features::of(seed) } else { Features::default() },
            room_receiver: (scope == Scope::WholeNodes && has_room_webhook(seed)).then(Mutex::default),
            roster_limit: ROSTER_LIMITS[usize::from(seed.is_multiple_of(5))],
            timeouts: Timeouts::of(seed),
            snapshot_entries,
            retained_log_bytes: RETAINED_LOG_BYTES[(seed % 3) as usize],
            seed,
            began: Instant::now(),
            clock_ahead_at: AtomicU64::new(u64::MAX),
            root: root.to_owned(),
            hosts: Mutex::default(),
            leaving: Mutex::default(),
            refusals: Mutex::default(),
            next: AtomicU64::new(nodes_at_first + 1),
        })
    }

    /// The time since the start in microseconds.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub(crate) fn note(&self, what: std::fmt::Arguments<'_>) {
        lock(&self.seen).note(self.now(), what);
    }

    pub(crate) fn record_violation(&self, check: &'static str, reason: String) {
        // Paths are removed, since they differ between two runs of a seed.
        let reason = reason.replace(&self.root.display().to_string(), "");
        lock(&self.seen).record_violation(self.now(), check, reason);
    }

    /// The running nodes.
    pub(crate) fn running(&self) -> Vec<(u64, Arc<Incarnation>, Arc<Cluster>)> {
        let hosts = lock(&self.hosts);
        let running = hosts.iter().filter_map(|(n, host)| Some((*n, host.incarnation.clone()?, host.cluster.clone()?)));
        running.collect()
    }

    /// All nodes that were ever started and are not removed.
    pub(crate) fn all(&self) -> Vec<u64> {
        lock(&self.hosts).keys().copied().collect()
    }

    pub(crate) fn incarnation(&self, n: u64) -> Option<Arc<Incarnation>> {
        lock(&self.hosts).get(&n)?.incarnation.clone()
    }

    /// The wall clock of node `n` in Unix milliseconds, including its error.
    pub(crate) fn clock(&self, n: u64) -> u64 {
        self.clock_at(n, self.now())
    }

    fn clock_at(&self, n: u64, now: u64) -> u64 {
        let skew_ms = lock(&self.hosts).get(&n).map_or(0, |host| host.skew_ms);
        (EPOCH_MS + now / 1_000).saturating_add_signed(skew_ms)
    }

    /// When a wall clock was first ahead, in microseconds since the start. `u64::MAX` if none has been.
    pub(crate) fn clock_ahead_at(&self) -> u64 {
        self.clock_ahead_at.load(Ordering::SeqCst)
    }

    pub(crate) fn skew(&self, n: u64, skew_ms: i64) {
        if skew_ms > 0 {
            self.clock_ahead_at.fetch_min(self.now(), Ordering::SeqCst);
        }
        if let Some(host) = lock(&self.hosts).get_mut(&n) {
            host.skew_ms = skew_ms;
        }
    }

    /// Starts one more node, which joins the cluster. Returns `false` if the cluster has too many nodes already.
    pub(crate) fn join(self: &Arc<Self>) -> bool {
        let is_room = self.all().len() < NODES_MAX + usize::from(self.has_five_replicas);
        if is_room {
            self.start(self.next.fetch_add(1, Ordering::SeqCst));
        }
        is_room
    }

    /// Marks node `n` as being removed. It ends after it has handed everything over.
    pub(crate) fn leaving(&self, n: u64) {
        lock(&self.leaving).insert(n);
    }

    /// Ends the nodes that were to be removed and are no longer members.
    pub(crate) fn stop_removed(&self, members: &BTreeSet<NodeName>) {
        let gone: Vec<u64> = lock(&self.leaving).iter().copied().filter(|n| !members.contains(&name(*n))).collect();
        for n in gone {
            self.kill(n, false);
            lock(&self.leaving).remove(&n);
            lock(&self.hosts).remove(&n);
            self.note(format_args!("n{n} is no longer a member"));
        }
    }

    /// Starts node `n` with the content of its disk, without waiting for it. Tries again if the node could not join yet.
    pub(crate) fn start(self: &Arc<Self>, n: u64) {
        let Some(incarnation) = self.begin_incarnation(n) else { return };
        let world = Arc::clone(self);
        tokio::spawn(async move {
            world.note(format_args!("n{n} starts"));
            let options = world.options(n, &incarnation.dir);
            let (observer, environment) = (world.witness(&incarnation), world.environment(&incarnation));
            let started = match world.scope {
                Scope::Consensus => {
                    Cluster::start_with(options, observer, Arc::new(NoPresence), environment).await.map_err(Into::into)
                }
                Scope::WholeNodes => nodes::start(&world, &incarnation, options, observer, environment).await,
            };
            match started {
                Ok(cluster) if incarnation.is_alive() => {
                    world.note(format_args!("n{n} is running"));
                    if let Some(host) = lock(&world.hosts).get_mut(&n) {
                        host.cluster = Some(cluster);
                    }
                }
                Ok(cluster) => incarnation.stop(&cluster).await,
                Err(_) if !incarnation.is_alive() => {}
                Err(error) => {
                    let is_expected = matches!(error, ServeError::Start(StartError::JoinTimedOut { .. }));
                    // A node that is being removed may be rejected when it starts.
                    if !world.record_refusal(n, &error.to_string())
                        && !is_expected
                        && !lock(&world.leaving).contains(&n)
                    {
                        world.record_violation("starts-again", format!("n{n} failed to start: {error}"));
                    }
                    world.end(n, &incarnation, None);
                    sleep(Duration::from_secs(1)).await;
                    if is_expected {
                        world.start(n);
                    }
                }
            }
        });
    }

    /// Records the exit of node `n` if its `reason` is a refusal, and returns whether it is.
    fn record_refusal(&self, n: u64, reason: &str) -> bool {
        let known = [("is an old copy", Refusal::OldCopy), ("has diverged", Refusal::Diverged)];
        let Some((_, refusal)) = known.into_iter().find(|(text, _)| reason.contains(text)) else { return false };
        self.note(format_args!("n{n} exits: {refusal:?}"));
        if lock(&self.refusals).as_mut().map(|refusals| refusals.insert(n, refusal)).is_none() {
            self.record_violation("fenced-only-after-a-revert", format!("n{n}: {reason}"));
        }
        true
    }

    /// Takes a snapshot of the disk of the running node `n`. With `is_synced`, it lacks what is only in the page cache.
    pub(crate) fn copy_disk(&self, n: u64, is_synced: bool) -> Option<DiskCopy> {
        let (incarnation, dir) = (self.incarnation(n)?, self.root.join(format!("n{n}-copy")));
        std::fs::create_dir_all(&dir).ok()?;
        copy_files(&incarnation.dir, &dir);
        self.note(format_args!("the disk of n{n} is copied"));
        Some(DiskCopy { images: incarnation.disks.each_ref().map(|disk| disk.image(is_synced)), dir })
    }

    /// Kills node `n`, and puts `copy` in the place of its disk.
    pub(crate) fn revert_disk(&self, n: u64, copy: DiskCopy) {
        self.kill(n, false);
        lock(&self.refusals).get_or_insert_default();
        let dir = self.next_dir(n);
        let files = std::fs::read_dir(&dir).into_iter().flatten().flatten().filter(|entry| entry.path().is_file());
        files.for_each(|file| drop(std::fs::remove_file(file.path())));
        copy_files(&copy.dir, &dir);
        if let Some(host) = lock(&self.hosts).get_mut(&n) {
            host.disk_images = copy.images;
        }
        self.note(format_args!("the disk of n{n} is reverted"));
    }

    /// The data directory with which the stopped node `n` starts next.
    pub(crate) fn next_dir(&self, n: u64) -> PathBuf {
        self.dir(n, lock(&self.hosts).get(&n).map_or(0, |host| host.incarnations))
    }

    fn begin_incarnation(&self, n: u64) -> Option<Arc<Incarnation>> {
        let mut hosts = lock(&self.hosts);
        let fresh =
            || Host { incarnation: None, cluster: None, disk_images: Default::default(), incarnations: 0, skew_ms: 0 };
        let host = hosts.entry(n).or_insert_with(fresh);
        if host.incarnation.is_some() {
            return None;
        }
        if let Some(refusals) = &mut *lock(&self.refusals) {
            refusals.remove(&n);
        }
        let dir = self.dir(n, host.incarnations);
        let incarnation = Incarnation::new(n, host.disk_images.clone().map(SimDisk::new), dir);
        host.incarnation = Some(Arc::clone(&incarnation));
        Some(incarnation)
    }

    fn dir(&self, n: u64, incarnations: u64) -> PathBuf {
        self.root.join(format!("n{n}")).join(incarnations.to_string())
    }

    fn options(&self, n: u64, dir: &Path) -> Options {
        let mut options = Options::new(dir.to_owned(), name(n));
        options.partitions = self.partitions;
        options.replication = self.replication_at_first;
        options.join = match n {
            1 => Vec::new(),
            // Any of the earlier nodes may have been removed.
            _ if self.resizes => (1..n).map(address).collect(),
            _ => vec![address(1), address(2)],
        };
        options.resident_bytes = Some(RESIDENT_BYTES[((self.seed / 3 + n) % 4) as usize]);
        options.peer_advertise = Some(address(n));
        if let Some(timeouts) = &self.timeouts {
            options.election_ms = timeouts.election_ms(n, dir == self.dir(n, 0));
            self.note(format_args!("n{n} has an election timeout of {} ms", options.election_ms));
            if !timeouts.sends_promises(n) {
                self.net.strip_promises(name(n));
            }
        }
        options
    }

    fn witness(self: &Arc<Self>, incarnation: &Arc<Incarnation>) -> Arc<RecordingObserver> {
        let (world, seen, node) = (Arc::clone(self), Arc::clone(&self.seen), incarnation.number);
        let now = Arc::new(move || world.now());
        let (world, own) = (Arc::clone(self), Arc::clone(incarnation));
        let alive = Arc::new(move || world.survives(&own, CrashPoint::Publish));
        let commits = (self.scope == Scope::WholeNodes).then(|| Arc::clone(&self.commits));
        Arc::new(RecordingObserver { node, seen, commits, now, alive, versions: Mutex::default() })
    }

    /// Whether the node survives this moment.
    fn survives(&self, incarnation: &Arc<Incarnation>, moment: CrashPoint) -> bool {
        if incarnation.is_alive()
            && let Some(power) = incarnation.should_crash(moment)
        {
            self.note(format_args!("n{} dies at {moment:?}", incarnation.number));
            self.end(incarnation.number, incarnation, Some(power));
        }
        incarnation.is_alive()
    }

    fn environment(self: &Arc<Self>, incarnation: &Arc<Incarnation>) -> Environment {
        let n = incarnation.number;
        let (disks, [log, state]) = (incarnation.disks.clone(), incarnation.disks.clone());
        let (world, own) = (Arc::clone(self), Arc::clone(incarnation));
        let pace = move |part| {
            if !world.survives(&own, CrashPoint::Batch(part)) {
                return Err(io::Error::other("the simulated node is dead"));
            }
            let stall = own.stalled_until.load(Ordering::SeqCst).saturating_sub(world.now());
            Ok(Duration::from_micros(stall.max(world.rng.within(PART_US))))
        };
        let (world, own) = (Arc::clone(self), Arc::clone(incarnation));
        // A whole node's timers run on during a pause. They must see the time jump when it ends.
        let wall_clock = move || match world.scope {
            Scope::Consensus => world.clock(n),
            Scope::WholeNodes => world.clock_at(n, own.awake_until(world.now())),
        };
        let (dying, own) = (Arc::clone(self), Arc::clone(incarnation));
        let on_fatal = move |reason: &str| {
            if own.is_alive() {
                if !dying.record_refusal(n, reason) {
                    dying.record_violation("runs-on", format!("n{n} exited with a fatal error: {reason}"));
                }
                dying.end(n, &own, Some(false));
            }
        };
        Environment {
            link: Some(self.net.link_factory(&address(n), &[])),
            disk: Some(Box::new(move |path| {
                if !path.join("db").exists() {
                    // The store is new, or the start has removed one that was never in use.
                    std::fs::create_dir_all(path)?;
                    std::fs::write(path.join("db"), [])?;
                    disks.iter().for_each(|disk| disk.wipe());
                }
                Ok(log)
            })),
            state_disk: Some(Box::new(move |_| Ok(state))),
            pace: Some(Arc::new(pace)),
            wall_clock: Some(Arc::new(wall_clock)),
            machine: Some(incarnation.clock),
            snapshot_entries: Some(self.snapshot_entries),
            retained_log_bytes: Some(self.retained_log_bytes),
            on_fatal: Some(Arc::new(on_fatal)),
            ..Environment::default()
        }
    }

    /// Kills node `n`. Nothing that it does afterwards has an effect. With `power` the disk also loses some or all of the data that was not
    /// synced. Returns whether the node was running.
    pub(crate) fn kill(&self, n: u64, power: bool) -> bool {
        self.incarnation(n).map(|incarnation| self.end(n, &incarnation, Some(power))).is_some()
    }

    /// Stops a whole node as SIGTERM does. Returns whether it was running.
    pub(crate) async fn shut_down(&self, n: u64) -> bool {
        let Some(incarnation) = self.incarnation(n) else { return false };
        let Some(node) = incarnation.node.get() else { return false };
        let stopping = async {
            node.core.transfer_leadership().await;
            node.core.shut_down(std::future::ready(())).await;
        };
        tokio::select! {
            () = incarnation.ended() => {}
            () = stopping => self.end(n, &incarnation, None),
        }
        true
    }

    /// Ends one start of a node. `power` is `None` if the node ended by itself.
    fn end(&self, n: u64, incarnation: &Arc<Incarnation>, power: Option<bool>) {
        if !incarnation.end() {
            return;
        }
        self.net.detach(&name(n));
        self.note(format_args!("n{n} is dead, power cut: {power:?}"));
        // The two stores lose writes independently.
        let disk_images = incarnation.disks.each_ref().map(|disk| {
            if power != Some(true) {
                return disk.kill();
            }
            let kept = self.rng.within(0..disk.unsynced() as u64 + 1);
            self.note(format_args!("a store of n{n} keeps {kept} of {} unsynced batches", disk.unsynced()));
            disk.cut_power(usize::try_from(kept).unwrap_or(0))
        });
        let gone = {
            let mut hosts = lock(&self.hosts);
            let Some(host) = hosts.get_mut(&n) else { return };
            host.incarnations += 1;
            (host.disk_images, host.incarnation) = (disk_images, None);
            let next = self.dir(n, host.incarnations);
            let copied = std::fs::create_dir_all(next.join("store/state"))
                .and_then(|()| std::fs::write(next.join("store").join("db"), []))
                .and_then(|()| std::fs::copy(incarnation.dir.join("watermark"), next.join("watermark")));
            match copied {
                Ok(_) if self.scope == Scope::WholeNodes => copy_files(&incarnation.dir, &next),
                Ok(_) => {}
                // It died before the file existed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => drop(std::fs::remove_dir_all(&next)),
                Err(error) => panic!("cannot copy the watermark: {error}"),
            }
            host.cluster.take()
        };
        if let Some(gone) = gone {
            let incarnation = Arc::clone(incarnation);
            tokio::spawn(async move { incarnation.stop(&gone).await });
        }
    }
}
