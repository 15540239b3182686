//! Starts a node: from its data directory to running groups.
//!
//! The order is: store, identity, links, joining or bootstrapping a cluster, groups, controller. Apart from the first join, a start never
//! waits for a step of another node.

use crate::{
    cluster::NodeIdentity,
    cluster_time::ClusterTime,
    group_ids::PLACEMENT,
    limits::{
        BOOTSTRAP_TIMEOUT_MS, COMPACTION_ADVICE_MIN_BYTES, COMPACTION_MIN_BYTES, FATAL_MARKER_TIMEOUT_MS,
        FENCE_START_MS, SCRUB_POLL_MS, STARTUP_CHECK_BYTES, STARTUP_PROBE_MS,
    },
    links::{
        Peers, PeersOptions,
        interface::{Peer, PeerAddress, PeerHandler, PeerLink, PresenceLane},
    },
    maintenance::{self, LogLimits, spawn_critical},
    membership::{
        Controller, ControllerContext, DuplicateSearch, JoinOutcome, JoinParams, WaitingNode, fenced_nodes::is_fenced,
        join, verify_cluster,
    },
    observer::Observer,
    options::{Environment, Options, WallClock, unix_ms},
    peer_handler::NodeHandler,
    raft::incoming_snapshot::delete_range,
    replicas::{
        clock_jumps::{ClockJumps, since_boot},
        on_disk::StoredGroups,
        pacing::pace_groups,
        replica_set::{self, ReplicaContext, ReplicaSet},
        vote_promise,
    },
    scrub::{CompactionAdvice, Scrubber},
    state::{apply_placement::placement, shared_state::SharedState},
    store::{
        compaction::Compaction,
        data_dir::{self, ExpectedNode, OpenTimes, OpenedDir, StartError},
        disk::{Disk, OpenDisk},
        key,
        lock::DirectoryLock,
        metadata::{MetadataRow, StoredIdentity},
        space::{Extent, FileSystemSpace, Measurement},
        wal_disk,
        watched_disk::{FailedRead, WatchedDisk},
        work::{BulkWork, LogWork, completion},
        writer::{OnFatal, Writer},
    },
};
use futures::future::try_join;
use rollcall_presence::{JoiningNode, PROTOCOL_VERSION, Placement, UnixMs};
use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinHandle, time::timeout};

/// All running parts of a node.
pub(crate) struct Started {
    pub(crate) identity: NodeIdentity,
    pub(crate) replica_set: Arc<ReplicaSet>,
    pub(crate) control: Arc<Controller>,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) peer_addr: SocketAddr,
    pub(crate) writer: Arc<Writer>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) healthy: watch::Receiver<bool>,
    pub(crate) advice: watch::Receiver<Option<CompactionAdvice>>,
    pub(crate) tasks: Vec<JoinHandle<()>>,
    pub(crate) lock: DirectoryLock,
}

/// The open store and its writer.
struct Store {
    writer: Arc<Writer>,
    disk: Arc<dyn Disk>,
    failed_read: FailedRead,
    lock: DirectoryLock,
    found: StoredGroups,
    identity: StoredIdentity,
    scrubber: Scrubber,
}

/// The links to other nodes.
struct StartedLinks {
    handler: Arc<NodeHandler>,
    link: Arc<dyn PeerLink>,
    addr: SocketAddr,
}

/// Starts a node.
///
/// # Errors
/// [`StartError`], which says what to do.
pub(crate) async fn start(
    options: Options,
    observer: Arc<dyn Observer>,
    lane: Arc<dyn PresenceLane>,
    mut environment: Environment,
) -> Result<Started, StartError> {
    options.check()?;
    let config = replica_set::config(&options)?;
    let on_fatal = fatal_handler(&options, &mut environment);
    let mut store = open_store(&options, &mut environment, &on_fatal).await?;
    let connected = connect(&options, &mut store, lane, &mut environment, &on_fatal).await;
    if connected.is_err() {
        close_store(&store.writer, &store.disk).await;
    }
    let (links, this_node) = connected?;
    let lowering = store_vote_promise(&store, &config, &options).await?;
    let Store { writer, disk, failed_read, lock, found, identity, scrubber } = store;
    let (health_sender, healthy) = watch::channel(true);
    let logs = LogLimits::of(&environment);
    let (wall_clock, clocks) = clocks(environment.wall_clock);
    let cluster_time = Arc::new(ClusterTime::new(Arc::clone(&wall_clock)));
    let context = ReplicaContext {
        node: identity.node.clone(),
        raft_id: identity.raft_id,
        generation: identity.generation,
        clock_jumps: ClockJumps::new(clocks, environment.machine),
        disk: Arc::clone(&disk),
        writer: Arc::clone(&writer),
        link: Arc::clone(&links.link),
        observer,
        config,
        policy: options.policy.clone(),
        user_cache: options.cache_bytes.into(),
        writes_in_flight: options.writes_in_flight,
        cluster_time: Arc::clone(&cluster_time),
        health: healthy.clone(),
    };
    let replica_set = ReplicaSet::new(context, identity.partitions, found);
    links.handler.set_replicas(&replica_set);
    open_groups(&replica_set, identity.bootstraps).await?;
    let watched = (Arc::clone(&writer), failed_read);
    let mut tasks = start_background_tasks(watched, &replica_set, health_sender, &on_fatal, &options, logs);
    tasks.push(spawn_critical("the read lease task", &on_fatal, lowering));
    let advice = scrubber.advice.subscribe();
    tasks.extend((!writer.is_paced()).then(|| scrubber.spawn(replica_set.partitions())));
    let control = Controller::start(ControllerContext {
        this_node,
        data_dir: options.data_dir.clone(),
        cluster_id: identity.cluster_id.clone(),
        partitions: identity.partitions,
        replication: options.replication,
        bootstraps: identity.bootstraps,
        join: options.join.clone(),
        zone: options.zone.clone(),
        replace_after_ms: options.replace_after_ms,
        replica_set: Arc::clone(&replica_set),
        link: Arc::clone(&links.link),
        handler: links.handler,
        before_transfer: environment.before_transfer,
        wall_clock,
        cluster_time,
        on_fatal,
    });
    if identity.bootstraps {
        record_bootstrap(&control, &writer, &identity, &options).await?;
    }
    let StoredIdentity { cluster_id, node, raft_id, generation, .. } = identity;
    let identity = NodeIdentity { cluster_id, node, raft_id, generation };
    let (link, peer_addr) = (links.link, links.addr);
    Ok(Started { identity, replica_set, control, link, peer_addr, writer, disk, healthy, advice, tasks, lock })
}

/// Starts the links, and makes sure that this node belongs to a cluster.
async fn connect(
    options: &Options,
    store: &mut Store,
    lane: Arc<dyn PresenceLane>,
    environment: &mut Environment,
    on_fatal: &OnFatal,
) -> Result<(StartedLinks, JoiningNode), StartError> {
    let links = start_links(options, &store.identity, lane, environment, on_fatal).await?;
    let this_node = newcomer(options, &store.identity, links.addr);
    if let Err(error) = ensure_membership(options, store, &links, &this_node).await {
        links.link.stop().await;
        return Err(error);
    }
    Ok((links, this_node))
}

/// Stores this start's vote promise. Returns the task that lowers a longer one of an earlier start after it has expired.
async fn store_vote_promise(
    store: &Store,
    config: &Arc<openraft::Config>,
    options: &Options,
) -> Result<impl Future<Output = ()> + use<>, StartError> {
    let stored = vote_promise::raise(&*store.disk, &store.writer, config).await;
    stored.map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    Ok(vote_promise::lower(Arc::clone(&store.disk), Arc::clone(&store.writer), Arc::clone(config)))
}

/// Opens the replicas on disk, and those that a new node begins with.
async fn open_groups(replica_set: &Arc<ReplicaSet>, bootstraps: bool) -> Result<(), StartError> {
    replica_set.open_stored().await?;
    match bootstraps {
        true => replica_set.bootstrap_all().await?,
        false => replica_set.open(PLACEMENT).await?,
    }
    Ok(())
}

/// Makes sure that this node belongs to a cluster: the one that it knows, or one that it joins or bootstraps.
async fn ensure_membership(
    options: &Options,
    store: &mut Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<(), StartError> {
    let unique = reject_duplicate(options, store, links, this_node);
    if must_join(store) {
        unique.await?;
        return join_or_bootstrap(options, store, links, this_node).await;
    }
    try_join(unique, verify_membership(options, store, links, this_node)).await.map(drop)
}

/// The placement as this node last stored it.
fn stored_placement(options: &Options, store: &Store) -> Result<Placement, StartError> {
    let header = store.found.states.get(&PLACEMENT).cloned().unwrap_or_default();
    let known = SharedState::new(PLACEMENT, Arc::clone(&store.disk), header, 0).with_rows(placement);
    known.map_err(|error| StartError::Corrupt { path: options.data_dir.clone(), reason: error.to_string() })
}

/// Fails if another process runs with this node's identity. This process does not identify itself yet, so any response is from another.
async fn reject_duplicate(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    me: &JoiningNode,
) -> Result<(), StartError> {
    let (cluster_id, path) = (&store.identity.cluster_id, options.data_dir.clone());
    if cluster_id.is_empty() {
        return Ok(());
    }
    let known = stored_placement(options, store)?;
    let search = DuplicateSearch { link: &*links.link, cluster_id, me, placement: &known, join: &options.join };
    match search.find(|_, _| true).await {
        Some(address) => {
            data_dir::mark_duplicate(&path);
            Err(StartError::Duplicate { name: me.name.clone(), address, path })
        }
        None => Ok(()),
    }
}

/// The wall clock, and all clocks that can show that this machine was suspended.
fn clocks(passed_in: Option<WallClock>) -> (WallClock, Vec<WallClock>) {
    match passed_in {
        Some(clock) => (Arc::clone(&clock), vec![clock]),
        None => {
            let clock: WallClock = Arc::new(unix_ms);
            (Arc::clone(&clock), std::iter::once(clock).chain(since_boot()).collect())
        }
    }
}

/// Starts the background tasks. The first one watches the disk, and ends last.
fn start_background_tasks(
    store: (Arc<Writer>, FailedRead),
    replica_set: &Arc<ReplicaSet>,
    health_sender: watch::Sender<bool>,
    on_fatal: &OnFatal,
    options: &Options,
    logs: LogLimits,
) -> Vec<JoinHandle<()>> {
    let watching = maintenance::watch_store(store, Arc::clone(replica_set), health_sender, Arc::clone(on_fatal));
    let erasing = maintenance::erase(Arc::clone(replica_set), Duration::from_secs(options.erase_within_s));
    let heartbeat = Duration::from_millis(options.heartbeat_ms);
    let pacing = pace_groups(Arc::clone(replica_set), heartbeat, Duration::from_millis(options.election_ms));
    vec![
        spawn_critical("the Raft ticker", on_fatal, pacing),
        spawn_critical("the disk monitor", on_fatal, watching),
        spawn_critical("the snapshot task", on_fatal, maintenance::maintain_logs(Arc::clone(replica_set), logs)),
        spawn_critical("the log erasure task", on_fatal, erasing),
    ]
}

/// Whether this node knows nothing of its cluster yet. A node that was admitted, and stopped before it received the placement, joins again.
fn must_join(store: &Store) -> bool {
    store.identity.cluster_id.is_empty() || (!store.identity.bootstraps && !store.found.logs.contains_key(&PLACEMENT))
}

/// Records that the bootstrap is committed, so that it is never repeated: replicas that this node no longer keeps are kept by other nodes.
async fn record_bootstrap(
    control: &Controller,
    writer: &Writer,
    identity: &StoredIdentity,
    options: &Options,
) -> Result<(), StartError> {
    let mut placement = control.placement();
    let bootstrapped = placement.wait_for(|placement| placement.is_bootstrapped());
    if timeout(Duration::from_millis(BOOTSTRAP_TIMEOUT_MS), bootstrapped).await.is_err() {
        tracing::warn!("cluster bootstrap has not completed yet");
        return Ok(());
    }
    write_identity(writer, &StoredIdentity { bootstraps: false, ..identity.clone() }, options).await
}

async fn open_store(options: &Options, environment: &mut Environment, on_fatal: &OnFatal) -> Result<Store, StartError> {
    let (opened, measured) = open(options, environment).await?;
    let OpenedDir {
        lock,
        disk,
        watermark,
        position,
        identity,
        log_summaries,
        states,
        last_votes,
        leftovers,
        dropped,
        ..
    } = opened;
    let found = StoredGroups { states, logs: position.logs.clone(), log_summaries, last_votes };
    let (disk, failed_read) = WatchedDisk::watch(disk);
    let scrubber = Scrubber {
        measured,
        disk: Arc::clone(&disk),
        data_dir: options.data_dir.clone(),
        poll: environment.scrub_poll.unwrap_or(Duration::from_millis(SCRUB_POLL_MS)),
        compaction_min_bytes: environment.compaction_min_bytes.unwrap_or(COMPACTION_MIN_BYTES),
        advice_min_bytes: environment.compaction_min_bytes.unwrap_or(COMPACTION_ADVICE_MIN_BYTES),
        advice: watch::Sender::new(None),
        on_fatal: Arc::clone(on_fatal),
    };
    let (own_disk, on_fatal) = (Arc::clone(&disk), Arc::clone(on_fatal));
    let writer = match environment.pace.take() {
        None => Writer::start(own_disk, watermark, position, on_fatal),
        Some(pace) => Ok(Writer::start_paced(own_disk, watermark, position, on_fatal, pace)),
    };
    let writer = writer.map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    let now_ms = environment.wall_clock.as_ref().map_or_else(unix_ms, |clock| clock());
    let identity = next_identity(identity, options, now_ms);
    write_identity(&writer, &identity, options).await?;
    for (partition, log) in &found.logs {
        // Resumes a purge that a stop interrupted. In an idle group nothing else would do it.
        if let Some(purged) = log.purged.filter(|purged| log.first <= purged.index) {
            writer.queue().log(LogWork::Purge(*partition, purged));
        }
    }
    for (from, to) in leftovers {
        writer.queue().bulk(BulkWork::DeleteRange(from, to, Box::new(|| {})));
    }
    for (from, to) in dropped {
        delete_range(&writer, from, to).await.map_err(|_| disk_failed(options))?;
    }
    Ok(Store { writer, disk, failed_read, lock, found, identity, scrubber })
}

/// Makes waiting writes durable and closes the disk. A writer with threads of its own is closed on a thread for blocking work.
pub(crate) async fn close_store(writer: &Arc<Writer>, disk: &Arc<dyn Disk>) {
    if writer.is_paced() {
        writer.stop_paced().await;
        disk.close();
        return;
    }
    let (writer, disk) = (Arc::clone(writer), Arc::clone(disk));
    let closed = tokio::task::spawn_blocking(move || {
        writer.stop();
        disk.close();
    });
    if let Err(error) = closed.await {
        tracing::error!(%error, "the store did not close cleanly");
    }
}

/// Creates the links to peers: those that were passed in, or streams over sockets.
async fn start_links(
    options: &Options,
    identity: &StoredIdentity,
    lane: Arc<dyn PresenceLane>,
    environment: &mut Environment,
    on_fatal: &OnFatal,
) -> Result<StartedLinks, StartError> {
    let handler = NodeHandler::new(lane);
    let (name, raft_id, generation) = (identity.node.clone(), identity.raft_id, identity.generation);
    let (me, peer_handler) = (Peer { name, raft_id, generation }, Arc::clone(&handler) as Arc<dyn PeerHandler>);
    if let Some(make) = environment.link.take() {
        return Ok(StartedLinks { link: make(me, peer_handler), handler, addr: options.peer_listen });
    }
    let peers = Peers::bind(PeersOptions {
        tls: options.peer_tls.clone(),
        dial: environment.dial.take(),
        ..PeersOptions::new(options.peer_listen, options.cluster_keys.clone())
    });
    let peers = peers.await.map_err(|error| StartError::Links(error.to_string()))?;
    let (addr, link) = (peers.local_addr(), peers.serve(me, peer_handler, on_fatal));
    if !identity.cluster_id.is_empty() {
        // Peers that dial meanwhile must not take this node for one without a cluster.
        link.set_members(&identity.cluster_id, Vec::new());
    }
    Ok(StartedLinks { link, handler, addr })
}

fn newcomer(options: &Options, identity: &StoredIdentity, addr: SocketAddr) -> JoiningNode {
    // Every address needs a port, even that of a node without links.
    let addr = SocketAddr::new(addr.ip(), addr.port().max(1));
    JoiningNode {
        name: identity.node.clone(),
        raft_id: identity.raft_id,
        generation: identity.generation,
        http: options.http_advertise.clone(),
        peer: options.peer_advertise.clone().unwrap_or_else(|| addr.to_string()),
        version: options.version.clone(),
        protocol_version: PROTOCOL_VERSION,
    }
}

/// Joins a cluster or bootstraps it, and records that on disk.
async fn join_or_bootstrap(
    options: &Options,
    store: &mut Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<(), StartError> {
    let cluster_id = Some(store.identity.cluster_id.clone()).filter(|id| !id.is_empty());
    let params =
        JoinParams { addresses: &options.join, cluster_id, partitions: options.partitions, newcomer: this_node };
    if params.cluster_id.is_none() {
        links.handler.set_waiting(Some(WaitingNode { raft_id: this_node.raft_id, join: options.join.clone() }));
    }
    let joined = join(&*links.link, &params, Duration::from_millis(options.join_timeout_ms)).await?;
    links.handler.set_waiting(None);
    let accepted = match joined {
        JoinOutcome::Admitted(accepted) => accepted,
        JoinOutcome::Bootstrap => {
            (store.identity.cluster_id, store.identity.bootstraps) = (random_cluster_id(), true);
            tracing::info!(
                cluster = store.identity.cluster_id,
                "bootstrapping a new cluster: all nodes in cluster.join are waiting for one"
            );
            write_identity(&store.writer, &store.identity, options).await?;
            links.link.set_members(&store.identity.cluster_id, Vec::new());
            return Ok(());
        }
    };
    tracing::info!(cluster = accepted.cluster_id, members = accepted.members.len(), "joined the cluster");
    store.identity.cluster_id = accepted.cluster_id;
    write_identity(&store.writer, &store.identity, options).await?;
    links.handler.introduce(&accepted.members);
    let others = accepted.members.into_iter().filter(|member| member.name != this_node.name);
    let others = others.map(|member| PeerAddress { name: member.name, address: member.peer });
    links.link.set_members(&store.identity.cluster_id, others.collect());
    Ok(())
}

/// Makes sure that the addresses in `cluster.join` do not belong to another cluster, and that no repair has fenced this node.
async fn verify_membership(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<(), StartError> {
    let cluster_id = Some(store.identity.cluster_id.clone());
    let params =
        JoinParams { addresses: &options.join, cluster_id, partitions: options.partitions, newcomer: this_node };
    verify_cluster(&*links.link, &params, Duration::from_millis(STARTUP_PROBE_MS)).await?;
    let (path, max_wait) = (options.data_dir.clone(), Duration::from_millis(FENCE_START_MS));
    let known = stored_placement(options, store)?;
    if is_fenced(&*links.link, &known, this_node.raft_id, &options.join, max_wait).await {
        data_dir::mark_removed(&path).map_err(|source| StartError::Io { path: path.clone(), source })?;
        return Err(StartError::Removed(path));
    }
    Ok(())
}

/// Logs the reason and terminates the process, because a half-working node must not continue.
#[must_use]
pub fn exit_process() -> OnFatal {
    Arc::new(|reason| {
        tracing::error!(reason, "fatal error, exiting");
        std::process::exit(1);
    })
}

/// The handler of fatal errors. It first marks the directory for a full check at the next start, because damage that the startup check
/// skipped can fail a read, a group or the scrub.
fn fatal_handler(options: &Options, environment: &mut Environment) -> OnFatal {
    let on_fatal = environment.on_fatal.take().unwrap_or_else(exit_process);
    if environment.pace.is_some() {
        return on_fatal; // such a store is always checked in full
    }
    let path = options.data_dir.clone();
    Arc::new(move |reason| {
        // On a thread of its own, because the disk may hang. Its end disconnects the channel.
        let (path, (running, ended)) = (path.clone(), mpsc::channel::<()>());
        let _ = std::thread::Builder::new().spawn(move || {
            data_dir::mark_check_required(&path);
            drop(running);
        });
        let _ = ended.recv_timeout(Duration::from_millis(FATAL_MARKER_TIMEOUT_MS));
        on_fatal(reason);
    })
}

/// The compaction limits for this start. The cluster replaces this node's replicas if it is down for long, and the rest of the start also
/// takes time.
fn compaction(options: &Options, environment: &mut Environment) -> Compaction {
    let is_nearly_full =
        FileSystemSpace::of(&options.data_dir.join("store")).is_ok_and(FileSystemSpace::is_nearly_full);
    let max_ms = options.replace_after_ms / 2;
    let mut compaction = Compaction::at_startup(options.compaction_ms, max_ms, is_nearly_full, options.cache_bytes);
    compaction.after = environment.compaction_step.take();
    if let Some(min_bytes) = environment.compaction_min_bytes {
        compaction.min_bytes = min_bytes;
    }
    compaction
}

/// Opens the data directory, and compacts it if that is due. Returns also its measurement, if all rows were read.
async fn open(
    options: &Options,
    environment: &mut Environment,
) -> Result<(OpenedDir, Option<Measurement>), StartError> {
    let (path, cache_bytes) = (options.data_dir.clone(), options.cache_bytes);
    let expected = ExpectedNode { node: options.node.clone(), partitions: options.partitions };
    let compaction = environment.disk.is_none().then(|| compaction(options, environment));
    let open_wal = move |path: &Path| wal_disk::open(path, cache_bytes);
    let open_disk: OpenDisk = environment.disk.take().unwrap_or_else(|| Box::new(open_wal));
    if environment.pace.is_some() {
        // Such a disk never blocks, and has no scrub.
        return Ok((data_dir::open(&path, open_disk, Some(&expected))?, None));
    }
    let budget = environment.startup_check_bytes.unwrap_or(STARTUP_CHECK_BYTES);
    let opening = tokio::task::spawn_blocking(move || {
        let needs_measurement = compaction.as_ref().is_some_and(|compaction| compaction.needs_measurement(&path));
        let budget = if needs_measurement { u64::MAX } else { budget };
        let mut opened = data_dir::open_with_budget(&path, open_disk, Some(&expected), budget)?;
        let since = Instant::now();
        if let Some(compaction) = compaction {
            opened = compaction.run(&path, opened)?;
        }
        log_phases(&opened, since.elapsed());
        let measured = opened.live.map(|live| Measurement { live, extent: Extent::of(&path, opened.states.values()) });
        Ok((opened, measured.inspect(|measured| measured.save(&path))))
    });
    opening.await.unwrap_or_else(|panic| {
        let reason = format!("panic while reading it: {panic}");
        Err(StartError::Corrupt { path: options.data_dir.clone(), reason })
    })
}

/// Logs how long each phase of opening took, unless the directory is new.
fn log_phases(opened: &OpenedDir, compaction: Duration) {
    let OpenTimes { sync, recovery, logs, states } = opened.times;
    let [sync_ms, recovery_ms, log_check_ms, state_check_ms, compaction_ms] =
        [sync, recovery, logs, states, compaction].map(|phase| phase.as_millis());
    if opened.identity.is_some() {
        let fully_checked = opened.live.is_some();
        tracing::info!(
            sync_ms,
            recovery_ms,
            log_check_ms,
            state_check_ms,
            compaction_ms,
            fully_checked,
            "opened the store"
        );
    }
}

/// A cluster id that is unique.
pub(crate) fn random_cluster_id() -> String {
    format!("{:016x}{:016x}", random_u64(), random_u64())
}

/// A random number, so that no other node has the same.
pub(crate) fn random_u64() -> u64 {
    let mut bytes = [0; 8];
    if getrandom::fill(&mut bytes).is_err() {
        // Some machines have no randomness at boot. Time and process id still tell nodes apart.
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        return now.as_nanos() as u64 ^ u64::from(std::process::id()).rotate_left(32);
    }
    u64::from_le_bytes(bytes)
}

/// The identity of this start. A node without a cluster bootstraps one, unless it has addresses to join. Then it has no cluster until it is
/// admitted.
///
/// No setting is binding before admission. Only the Raft id carries over, so that a join whose response was lost yields one member.
fn next_identity(found: Option<StoredIdentity>, options: &Options, now_ms: UnixMs) -> StoredIdentity {
    // An identity with a cluster has passed the check against both settings.
    let mut identity = match found.filter(|found| found.node == options.node) {
        Some(found) => StoredIdentity { generation: found.generation + 1, partitions: options.partitions, ..found },
        None => StoredIdentity {
            cluster_id: String::new(),
            node: options.node.clone(),
            raft_id: random_u64(),
            // Another node may have had this name, and peers remember its latest start. Nodes start less often than once a second.
            generation: (now_ms / 1_000).max(1),
            partitions: options.partitions,
            bootstraps: false,
        },
    };
    if identity.cluster_id.is_empty() && options.join.is_empty() {
        identity.cluster_id = random_cluster_id();
        identity.bootstraps = true;
    }
    identity
}

async fn write_identity(writer: &Writer, identity: &StoredIdentity, options: &Options) -> Result<(), StartError> {
    let (done, wait) = completion();
    writer.queue().log(LogWork::PutMetadata(key::IDENTITY.to_vec(), identity.sealed(), done));
    wait.await.map_err(|_| disk_failed(options))
}

fn disk_failed(options: &Options) -> StartError {
    let source = std::io::Error::new(std::io::ErrorKind::BrokenPipe, "the disk failed");
    StartError::Io { path: options.data_dir.clone(), source }
}
