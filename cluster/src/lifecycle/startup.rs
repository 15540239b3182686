//! Starts a node: from its data directory to running groups.
//!
//! The order is: store, identity, links, joining or bootstrapping a cluster, groups, control plane. Apart from the first join, a start never
//! waits for a step of another node.

mod fatal;
mod identity;
mod join;
mod links;
mod store;

pub use fatal::exit_process;
pub use identity::NodeIdentity;

use super::options::{Environment, Options};
use crate::{
    base::{
        group_ids::PLACEMENT,
        tasks::{OnFatal, spawn_critical},
        time::{
            clock_jumps::{ClockJumps, since_boot},
            cluster_time::ClusterTime,
            wall_clock::{WallClock, unix_ms},
        },
    },
    membership::{
        control_plane::{ControlPlane, ControlPlaneOptions},
        registration::NewCluster,
        verification::LocalCopy,
    },
    raft::observer::Observer,
    recovery::scrub::CompactionAdvice,
    replicas::{
        context::ReplicaContext,
        eraser, loader,
        maintenance::{self, LogLimits},
        pacing::pace_groups,
        replica_set::{self, ReplicaSet},
        vote_promise,
    },
    storage::{
        copy_markers,
        disk::Disks,
        lock::DirectoryLock,
        start_error::StartError,
        watched_disk::FailedRead,
        writer::{Writer, close_store},
    },
    transport::interface::{PeerLink, PresenceLane},
};
use fatal::fatal_handler;
use join::{ensure_membership, newcomer, record_bootstrap};
use links::{StartedLinks, start_links};
use rollcall_presence::JoiningNode;
use std::{net::SocketAddr, sync::Arc, time::Duration};
use store::{Store, open_store};
use tokio::{sync::watch, task::JoinHandle};

/// All running parts of a node.
pub(crate) struct Started {
    pub(crate) identity: NodeIdentity,
    pub(crate) replica_set: Arc<ReplicaSet>,
    pub(crate) control: ControlPlane,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) peer_addr: SocketAddr,
    pub(crate) writer: Arc<Writer>,
    pub(crate) disks: Disks,
    pub(crate) healthy: watch::Receiver<bool>,
    pub(crate) advice: watch::Receiver<Option<CompactionAdvice>>,
    pub(crate) tasks: Vec<JoinHandle<()>>,
    pub(crate) lock: DirectoryLock,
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
    let config = replica_set::config(options.heartbeat_ms, options.election_ms)?;
    let on_fatal = fatal_handler(&options, &mut environment);
    let mut store = open_store(&options, &mut environment, &on_fatal).await?;
    let (links, this_node, copy) = connect(&options, &mut store, lane, &mut environment, &on_fatal).await?;
    let lowering = store_vote_promise(&store, &config, &options).await?;
    let Store { writer, disks, failed_read, lock, found, identity, is_first_start, gate, scrubber, capacity, .. } =
        store;
    let (health_sender, healthy) = watch::channel(true);
    let logs = LogLimits::new(environment.snapshot_entries, environment.retained_log_bytes);
    let (wall_clock, clocks) = clocks(environment.wall_clock);
    let context = ReplicaContext {
        node: identity.node.clone(),
        raft_id: identity.raft_id,
        generation: identity.generation,
        oldest_protocol: *options.protocols.start(),
        budgets: Arc::default(),
        gate,
        clock_jumps: ClockJumps::new(clocks, environment.machine),
        disks: disks.clone(),
        writer: Arc::clone(&writer),
        link: Arc::clone(&links.link),
        observer,
        config,
        policy: options.policy.clone(),
        resident: capacity.resident_bytes().into(),
        writes_in_flight: options.writes_in_flight,
        cluster_time: Arc::new(ClusterTime::new(Arc::clone(&wall_clock))),
        health: healthy.clone(),
        capacity,
    };
    let replica_set = ReplicaSet::new(context, identity.partitions, found);
    // With a paced disk, the start checks every row, and there is no scrub.
    let is_unchecked = scrubber.measured.is_none() && !writer.is_paced();
    replica_set.partitions().iter().for_each(|partition| partition.set_unchecked(is_unchecked));
    links.handler.set_replicas(&replica_set);
    open_groups(&replica_set, identity.bootstraps).await?;
    let mut tasks = start_background_tasks(failed_read, &replica_set, health_sender, &on_fatal, &options, logs);
    tasks.push(spawn_critical("the read lease task", &on_fatal, lowering));
    let advice = scrubber.advice.subscribe();
    tasks.extend((!writer.is_paced()).then(|| scrubber.spawn(replica_set.partitions())));
    tasks.extend(eraser::spawn(&replica_set, options.erase_within_s, environment.erasure_step, &on_fatal));
    let new_cluster = NewCluster { replication: options.replication, await_restore: options.await_restore };
    let control = ControlPlane::start(ControlPlaneOptions {
        this_node,
        data_dir: options.data_dir.clone(),
        cluster_id: identity.cluster_id.clone(),
        partitions: identity.partitions,
        new_cluster: identity.bootstraps.then_some(new_cluster),
        join: options.join.clone(),
        cluster_name: options.cluster_name.clone(),
        protocols: options.protocols.clone(),
        copy,
        zone: options.zone.clone(),
        replace_after_ms: options.replace_after_ms,
        slow_ms: options.slow_ms,
        replica_set: Arc::clone(&replica_set),
        extra_peers: Arc::clone(&links.handler.extra_peers),
        before_transfer: environment.before_transfer,
        wall_clock,
        on_fatal,
    });
    links.handler.set_control_server(&control.server);
    if identity.bootstraps {
        record_bootstrap(replica_set.placement(), &writer, &identity, &options).await?;
    }
    let identity = NodeIdentity::new(identity, is_first_start, replica_set.context().gate.state().standing());
    let (link, peer_addr) = (links.link, links.addr);
    Ok(Started { identity, replica_set, control, link, peer_addr, writer, disks, healthy, advice, tasks, lock })
}

/// Starts the links, and makes sure that this node belongs to a cluster. Closes the store if that fails.
async fn connect(
    options: &Options,
    store: &mut Store,
    lane: Arc<dyn PresenceLane>,
    environment: &mut Environment,
    on_fatal: &OnFatal,
) -> Result<(StartedLinks, JoiningNode, Arc<LocalCopy>), StartError> {
    let connecting = async {
        let links = start_links(options, &store.identity, lane, environment, on_fatal).await?;
        let this_node = newcomer(options, &store.identity, links.addr);
        match ensure_membership(options, store, &links, &this_node).await {
            Ok(copy) => Ok((links, this_node, copy)),
            Err(error) => {
                if matches!(error, StartError::OldCopy { .. }) {
                    copy_markers::mark_old_copy(&options.data_dir);
                }
                links.link.stop().await;
                Err(error)
            }
        }
    };
    let connected = connecting.await;
    if connected.is_err() {
        close_store(&store.writer, &store.disks).await;
    }
    connected
}

/// Stores this start's vote promise. Returns the task that lowers a longer one of an earlier start after it has expired.
async fn store_vote_promise(
    store: &Store,
    config: &Arc<openraft::Config>,
    options: &Options,
) -> Result<impl Future<Output = ()> + use<>, StartError> {
    let stored = vote_promise::raise(&*store.disks.log, &store.writer, config).await;
    stored.map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    Ok(vote_promise::lower(Arc::clone(&store.disks.log), Arc::clone(&store.writer), Arc::clone(config)))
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
    failed_read: FailedRead,
    replica_set: &Arc<ReplicaSet>,
    health_sender: watch::Sender<bool>,
    on_fatal: &OnFatal,
    options: &Options,
    logs: LogLimits,
) -> Vec<JoinHandle<()>> {
    let store = (Arc::clone(&replica_set.context().writer), failed_read);
    let watching = maintenance::watch_store(store, Arc::clone(replica_set), health_sender, Arc::clone(on_fatal));
    let erasing = maintenance::erase(Arc::clone(replica_set), Duration::from_secs(options.erase_within_s));
    let heartbeat = Duration::from_millis(options.heartbeat_ms);
    let pacing = pace_groups(Arc::clone(replica_set), heartbeat, Duration::from_millis(options.election_ms));
    vec![
        spawn_critical("the disk monitor", on_fatal, watching),
        spawn_critical("the Raft ticker", on_fatal, pacing),
        spawn_critical("the state loader", on_fatal, loader::run(Arc::clone(replica_set))),
        spawn_critical("the snapshot task", on_fatal, maintenance::maintain_logs(Arc::clone(replica_set), logs)),
        spawn_critical("the log erasure task", on_fatal, erasing),
    ]
}
