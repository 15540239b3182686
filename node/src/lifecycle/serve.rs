//! Starts a node in the order keys, store, groups, actors and API, and serves until it is stopped.

mod shutdown;

use super::{
    alive,
    assembly::{AssembledNode, NodeParts},
    certificate_validity::InvalidCertificate,
    certificates::{self, CertificatesInUse},
    cluster_key::{self, ClusterKeyError, ClusterSecrets},
    data_dir,
    key_file::{self, KeyFileError},
    last_seen_file, open_files,
    reload::{FileStamps, Reloader, SettingsSource},
    secret_files::{self, local_key},
    signals,
    welcome::WelcomeText,
};
use crate::{
    clock::{Clock, ClusterClock},
    cluster_settings::{self, ClusterSettings, ClusterSettingsParts, LocalSettings},
    disk_space,
    home::{effective_settings::EffectiveSettings, fanout::Fanout, group::RaftGroup},
    lane::LaneServer,
    node::Node,
    peers::cluster_links::ClusterLinks,
    service::NodeService,
    status::ClusterView,
    webhooks::{self, WebhookError, Webhooks},
};
use rollcall_api::{Api, ApiOptions, Certificates, CertificatesError, Connections, Keys, TokenClock, keys::KeysError};
use rollcall_cluster::{
    Cluster, Environment, Options, Role, StartError, TlsPem, exit_process, spawn_critical, spawn_supervised,
};
use rollcall_config::Settings;
use rollcall_presence::{InvalidId, NodeInstance, NodeName, PartitionId, ZoneName};
use std::{convert::Infallible, io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

/// How long a starting node waits for its partitions to have homes before it reports that it is ready, ms: a few elections.
const HOMES_WAIT_MS: u64 = 10_000;

/// Why a node does not serve. Data that was acknowledged earlier is not affected.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The name in the settings is not a valid node name.
    #[error("node.name: {0}")]
    Name(#[from] InvalidId),
    /// Webhooks cannot be sent.
    #[error(transparent)]
    Webhook(#[from] WebhookError),
    /// The data directory cannot be created.
    #[error("data directory {path}: {source}")]
    DataDir {
        /// The directory.
        path: String,
        /// The cause.
        source: io::Error,
    },
    /// A key file cannot be read or created.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// The cluster key cannot be used.
    #[error(transparent)]
    ClusterKey(#[from] ClusterKeyError),
    /// The keys for tokens cannot be used.
    #[error(transparent)]
    Keys(#[from] KeysError),
    /// A certificate cannot be used.
    #[error(transparent)]
    Certificates(#[from] CertificatesError),
    /// A certificate is expired or not valid yet. Only `config --check` reports this; a node starts with a warning.
    #[error(transparent)]
    Validity(#[from] InvalidCertificate),
    /// The store or the Raft groups do not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The node cannot listen on an address.
    #[error("cannot listen on {address}: {source}; is another process using it?")]
    Listen {
        /// The address.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The actors do not start.
    #[error("cannot start the actors: {0}")]
    Actors(#[from] ractor::SpawnErr),
    /// The process cannot receive signals.
    #[error("cannot install signal handlers: {0}")]
    Signals(io::Error),
}

impl ServeError {
    /// Whether the settings are wrong. The process then exits with 2.
    #[must_use]
    pub fn is_configuration(&self) -> bool {
        match self {
            Self::Name(_) | Self::Keys(_) | Self::ClusterKey(ClusterKeyError::Empty(_)) => true,
            Self::Certificates(error) => !error.is_transient(),
            Self::Webhook(error) => error.is_configuration(),
            Self::KeyFile(error) | Self::ClusterKey(ClusterKeyError::File(error)) => error.is_missing(),
            _ => false,
        }
    }
}

/// Serves until it receives a stop signal, and prints where it listens. SIGHUP makes it read `source` again.
///
/// # Errors
/// [`ServeError`]: the node never started to serve.
pub async fn run(settings: Settings, source: SettingsSource) -> Result<(), ServeError> {
    let signals::Signals { mut stop, reload } = signals::listen().map_err(ServeError::Signals)?;
    let started = tokio::select! {
        started = start_from(settings, source.triggered_by(reload), Environment::default()) => started?,
        _ = stop.changed() => return Ok(()),
    };
    tokio::select! {
        () = started.listener_exited() => {}
        _ = stop.changed() => tokio::select! {
            () = started.wait_shutdown_delay() => {}
            _ = stop.changed() => {}
        },
    }
    started.stop().await;
    Ok(())
}

/// A node that serves.
pub struct RunningNode {
    http: String,
    node: Arc<Node>,
    cluster: Arc<Cluster>,
    assembled: AssembledNode,
    api: Api,
    /// How long load balancers have to notice that it stops.
    shutdown_delay: Duration,
    stopping: watch::Sender<bool>,
    /// The file for the times when sessions were last seen.
    seen_file: PathBuf,
    /// The tasks that serve clients and operators. Each ends once it has served its last request.
    serving: Vec<JoinHandle<()>>,
    tasks: Vec<JoinHandle<()>>,
}

/// Starts a node. It serves when this returns.
///
/// # Errors
/// [`ServeError`].
pub async fn start(settings: Settings) -> Result<RunningNode, ServeError> {
    start_within(settings, Environment::default()).await
}

/// The same, with links, disk and the end of the process passed in.
///
/// # Errors
/// [`ServeError`].
pub async fn start_within(settings: Settings, surroundings: Environment) -> Result<RunningNode, ServeError> {
    let source = SettingsSource::fixed(settings.clone());
    start_from(settings, source, surroundings).await
}

/// Checks that the keys and certificates that the settings name can be used. Creates none. Returns what a start would warn of.
///
/// # Errors
/// Every [`ServeError`] that a start could return for them, and those that a start only warns of.
pub fn check_files(settings: &Settings) -> Result<Vec<String>, Vec<ServeError>> {
    let mut errors = Vec::new();
    let mut note = |checked: Result<(), ServeError>| errors.extend(checked.err());
    let path = settings.node.data_dir.display().to_string();
    note(data_dir::check(&settings.node.data_dir).map_err(|source| ServeError::DataDir { path, source }));
    note(check_signing_keys(settings));
    let cluster_keys = cluster_key::check(settings);
    let warnings =
        cluster_keys.as_ref().map(|keys| keys.as_ref().map(|keys| cluster_key::key_weaknesses(settings, keys)));
    let mut warnings = warnings.ok().flatten().unwrap_or_default();
    warnings.extend(secret_files::no_privileged_key(&settings.auth).map(str::to_owned));
    note(cluster_keys.map(drop).map_err(ServeError::from));
    note(webhooks::check(&settings.webhooks).map_err(ServeError::from));
    let http = certificates::load_http(settings).map(|loaded| loaded.map(|http| http.validity));
    let peer = certificates::load_peer(settings).map(|loaded| loaded.map(|peer| peer.validity));
    let mut validities = Vec::new();
    for loaded in [http, peer] {
        note(loaded.map(|validity| validities.extend(validity.unwrap_or_default())).map_err(ServeError::from));
    }
    for validity in validities {
        note(validity.check(certificates::now_s()).map_err(ServeError::from));
        warnings.extend(validity.warning(certificates::now_s()).map(|(_, detail)| detail));
    }
    if errors.is_empty() { Ok(warnings) } else { Err(errors) }
}

fn check_signing_keys(settings: &Settings) -> Result<(), ServeError> {
    let local = match (local_key(settings), &settings.auth.key_file) {
        (Some(generated), None) if !generated.exists() => None,
        (file, _) => file.map(|file| key_file::read(&file)).transpose()?,
    };
    if local.is_some() || !settings.auth.keys.is_empty() {
        Keys::load(&settings.auth, local.as_deref())
            .map_err(|error| error.with_local_path(local_key(settings).as_deref()))?;
    }
    Ok(())
}

/// What a node reads from files that its settings name.
struct Secrets {
    keys: Keys,
    cluster_keys: ClusterSecrets,
    certificates: Option<Arc<Certificates>>,
    peer_tls: Option<TlsPem>,
    in_use: CertificatesInUse,
    webhooks: Arc<Webhooks>,
    /// The files from before they were read.
    seen: FileStamps,
}

impl Secrets {
    /// Reads all files that the settings name. Generates the keys for which they name none.
    fn read_or_create(settings: &Settings, source: &SettingsSource) -> Result<Self, ServeError> {
        let local = match (local_key(settings), &settings.auth.key_file) {
            (Some(file), None) => Some(key_file::read_or_create(&file)?),
            (file, _) => file.map(|file| key_file::read(&file)).transpose()?,
        };
        let cluster_keys = ClusterSecrets::read_or_create(settings)?;
        let seen = FileStamps::of(source, settings);
        let keys = Keys::load(&settings.auth, local.as_deref());
        let keys = keys.map_err(|error| error.with_local_path(local_key(settings).as_deref()))?;
        let keys = keys.with_rooms_limit(settings.limits.rooms);
        let in_use = CertificatesInUse::default();
        let certificates = certificates::load_http(settings)?.map(|http| Arc::new(in_use.start_with(http)));
        let peer_tls = certificates::load_peer(settings)?.map(|peer| in_use.start_with(peer));
        let webhooks = Arc::new(Webhooks::new(&settings.webhooks)?);
        Ok(Self { keys, cluster_keys, certificates, peer_tls, in_use, webhooks, seen })
    }
}

async fn start_from(
    mut settings: Settings,
    source: SettingsSource,
    surroundings: Environment,
) -> Result<RunningNode, ServeError> {
    let name = NodeName::new(&settings.node.name)?;
    let started = settings.clone();
    let sockets_max = open_files::fit(&mut settings.limits);
    let data_dir = settings.node.data_dir.clone();
    data_dir::prepare(&data_dir)
        .map_err(|source| ServeError::DataDir { path: data_dir.display().to_string(), source })?;
    secret_files::warn_if_exposed(&settings);
    let Secrets { keys, cluster_keys, certificates, peer_tls, in_use, webhooks, seen } =
        Secrets::read_or_create(&settings, &source)?;
    let (listener, http, ops) = listeners(&settings).await?;
    let advertised = settings.http.advertise.clone().unwrap_or_else(|| http.clone());
    let options = options(&settings, name.clone(), advertised.clone(), &cluster_keys, peer_tls).await?;
    for weakness in cluster_key::weaknesses(&settings, &cluster_keys, options.peer_listen) {
        tracing::warn!("{weakness}");
    }
    let starting = serve_while_starting(&listener, ops.as_ref(), certificates.as_ref(), &settings.http.allowed_origins);
    let (cluster, assembled, keys, cluster_settings) = tokio::select! {
        assembled = assemble(&settings, options, keys, surroundings) => assembled?,
        never = starting => match never {},
    };
    let node = assembled.node.clone();
    node.admission.set_drain_delay_ms(settings.http.shutdown_delay_ms);
    let peer = settings.peer.advertise.clone().unwrap_or_else(|| cluster.peer_addr().to_string());
    let view =
        ClusterView::new(cluster.identity().cluster_id.clone(), advertised, peer).with_data_dir(data_dir.clone());
    let service = NodeService::new(node.clone(), view, cluster.clone()).with_webhooks(webhooks.clone());
    let api = api(&settings, sockets_max, service.with_certificates(in_use.clone()), &keys, certificates.clone());
    node.admission.set_starting(true);
    let (stopping, stopped) = watch::channel(false);
    let (mut serving, vital) = (Vec::new(), &assembled.on_fatal);
    if let Some(ops) = ops {
        let server = rollcall_api::serve_ops(ops, api.clone(), until(stopped.clone()));
        serving.push(spawn_critical("serving health checks and metrics", vital, server));
    }
    serving.push(spawn_critical("serving clients", vital, rollcall_api::serve(listener, api.clone(), until(stopped))));
    let config = source.file().map(ToOwned::to_owned);
    let reloading = Reloader {
        source,
        keys,
        certificates,
        in_use,
        retry_at_s: None,
        cluster: cluster.clone(),
        cluster_settings: cluster_settings.clone(),
        cluster_keys,
        started,
        settings: settings.clone(),
        seen,
        warnings: node.warnings.clone(),
    };
    let mut tasks = vec![spawn_supervised("reloading keys and certificates", move || reloading.clone().run())];
    tasks.push(cluster_settings.spawn());
    if !wait_ready(&node, &cluster, &cluster_settings).await {
        tasks.iter().for_each(JoinHandle::abort);
        assembled.stop();
        cluster.stop().await;
        return Err(StartError::Removed(data_dir).into());
    }
    tasks.extend(webhooks.start(&node).await);
    node.admission.set_starting(false);
    WelcomeText { http: &http, settings: &settings, config: config.as_deref() }.print();
    tasks.extend(spawn_disk_tasks(&data_dir, &node, &cluster));
    let seen_file = data_dir.join(last_seen_file::FILE);
    last_seen_file::remove(&seen_file);
    let shutdown_delay = Duration::from_millis(settings.http.shutdown_delay_ms);
    Ok(RunningNode { http, node, cluster, assembled, api, shutdown_delay, stopping, seen_file, serving, tasks })
}

/// Starts the tasks that maintain the data directory.
fn spawn_disk_tasks(data_dir: &std::path::Path, node: &Node, cluster: &Cluster) -> [JoinHandle<()>; 2] {
    let (alive, homes) = (data_dir.join(alive::FILE), node.homes.clone());
    let (data_dir, warnings, advice) = (data_dir.to_owned(), node.warnings.clone(), cluster.compaction_advice());
    [
        spawn_supervised("updating the alive-until file", move || alive::run(alive.clone(), homes.clone())),
        spawn_supervised("monitoring disk space", move || {
            disk_space::monitor(data_dir.clone(), advice.clone(), warnings.clone())
        }),
    ]
}

fn api(
    settings: &Settings,
    sockets_max: u32,
    service: NodeService,
    keys: &Arc<Keys>,
    certificates: Option<Arc<Certificates>>,
) -> Api {
    Api::new(ApiOptions {
        http: settings.http.clone(),
        presence: settings.presence.clone(),
        limits: settings.limits.clone(),
        sockets_max,
        service: Arc::new(service),
        keys: keys.clone(),
        certificates,
        connections: Connections::default(),
    })
}

/// Responds to clients and operators that the node is alive and starting, for as long as this future is polled.
async fn serve_while_starting(
    clients: &TcpListener,
    operators: Option<&TcpListener>,
    certificates: Option<&Arc<Certificates>>,
    origins: &[String],
) -> Infallible {
    let at_ops = async {
        match operators {
            Some(ops) => rollcall_api::serve_while_starting(ops, None, &[]).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        never = rollcall_api::serve_while_starting(clients, certificates, origins) => never,
        never = at_ops => never,
    }
}

/// Starts the cluster with the Raft groups of this node, and builds the node on top of them.
async fn assemble(
    settings: &Settings,
    options: Options,
    keys: Keys,
    surroundings: Environment,
) -> Result<(Arc<Cluster>, AssembledNode, Arc<Keys>, Arc<ClusterSettings>), ServeError> {
    let policy = watch::Sender::new(cluster_settings::initial_policy(&settings.limits));
    let cluster_keys = options.cluster_keys.clone();
    let options = Options { policy: policy.subscribe(), ..options };
    let (fanout, lane) = (Arc::new(Fanout::default()), Arc::new(LaneServer::default()));
    let on_fatal = surroundings.on_fatal.clone().unwrap_or_else(exit_process);
    let (before_transfer, fatal) = (Some(lane.transfer_hook()), Some(on_fatal.clone()));
    let surroundings = Environment { before_transfer, on_fatal: fatal, ..surroundings };
    let cluster = Cluster::start_with(options, fanout.clone(), lane.clone(), surroundings).await?;
    let clock: Arc<dyn Clock> = Arc::new(ClusterClock::new(cluster.clone()));
    let identity = cluster.identity();
    let groups = (0..cluster.partitions()).map(|p| cluster.partition(PartitionId(p)).clone() as Arc<dyn RaftGroup>);
    let parts = NodeParts {
        instance: NodeInstance { node: identity.node.clone(), generation: identity.generation },
        groups: groups.collect(),
        fanout,
        lane: lane.clone(),
        links: ClusterLinks::new(cluster.clone()),
        clock,
        presence: settings.presence.clone(),
        limits: settings.limits.clone(),
        effective: EffectiveSettings::initial(settings.presence.visibility),
        last_seen: last_seen_file::read(&settings.node.data_dir.join(last_seen_file::FILE)),
        on_fatal,
        alive_until: alive::read(&settings.node.data_dir.join(alive::FILE)),
    };
    let assembled = AssembledNode::new(parts).await?;
    let present = cluster.clone();
    let keys = Arc::new(keys.with_clock(TokenClock::new(move || present.steady_unix_ms())));
    let local = LocalSettings::new(settings.clone(), identity.clone(), keys.clone(), cluster_keys);
    let (node, home_sync) = (assembled.node.clone(), assembled.home_sync.clone());
    let cluster_settings = ClusterSettings::new(ClusterSettingsParts { local, node, home_sync, policy });
    lane.begin_settings(&cluster_settings);
    Ok((cluster, assembled, keys, cluster_settings))
}

impl RunningNode {
    /// The address for clients.
    #[must_use]
    pub fn http(&self) -> &str {
        &self.http
    }

    /// The node's cluster.
    #[must_use]
    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    /// The node.
    #[must_use]
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }
}

async fn resolve(address: &str) -> Result<SocketAddr, ServeError> {
    let failed = |source| ServeError::Listen { address: address.to_owned(), source };
    let resolved = tokio::net::lookup_host(address).await.map_err(failed)?.next();
    resolved.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))
}

/// The socket for clients with its address, and that for operators if they have one of their own.
async fn listeners(settings: &Settings) -> Result<(TcpListener, String, Option<TcpListener>), ServeError> {
    let clients = listen(&settings.http.listen).await?;
    let http = clients.local_addr().map_or_else(|_| settings.http.listen.clone(), |a| a.to_string());
    Ok(match &settings.http.ops_listen {
        Some(address) => (clients, http, Some(listen(address).await?)),
        None => (clients, http, None),
    })
}

async fn listen(address: &str) -> Result<TcpListener, ServeError> {
    let failed = |source| ServeError::Listen { address: address.to_owned(), source };
    rollcall_api::bind(resolve(address).await?).map_err(failed)
}

async fn options(
    settings: &Settings,
    node: NodeName,
    http: String,
    keys: &ClusterSecrets,
    peer_tls: Option<TlsPem>,
) -> Result<Options, ServeError> {
    Ok(Options {
        partitions: settings.cluster.partitions,
        heartbeat_ms: settings.cluster.heartbeat_ms,
        election_ms: settings.cluster.election_ms,
        writes_in_flight: settings.limits.writes_in_flight as usize,
        cache_bytes: settings.limits.store_cache_bytes,
        join: settings.cluster.join.clone(),
        replication: settings.cluster.replication,
        peer_listen: resolve(&settings.peer.listen).await?,
        peer_advertise: settings.peer.advertise.clone(),
        http_advertise: http,
        version: env!("CARGO_PKG_VERSION").into(),
        cluster_keys: keys.all(),
        replace_after_ms: settings.cluster.replace_after_ms,
        // It was checked with the settings.
        zone: settings.node.zone.as_deref().and_then(|zone| ZoneName::new(zone).ok()),
        erase_within_s: settings.cluster.erase_within_s,
        compaction_ms: settings.limits.compaction_s.map(|s| s.saturating_mul(1_000)),
        peer_tls,
        ..Options::new(settings.node.data_dir.clone(), node)
    })
}

/// Waits until every partition has a home and the placement has a leader, so that the commands in the welcome text work and the first
/// status is correct. The wait is limited: a node that waits for others still reports where it listens. Returns `false` if the cluster
/// says that this node was removed.
async fn wait_ready(node: &Node, cluster: &Cluster, cluster_settings: &ClusterSettings) -> bool {
    let mut removal = cluster.removal();
    let found = async {
        for partition in node.homes.partitions() {
            let known = |role: &Role| !matches!(role, Role::Follower { leader: None });
            // A group that has ended will not get a home.
            let _ = partition.group().role().wait_for(known).await;
        }
        let _ = cluster.quorum_contact().wait_for(|quorum_contact| quorum_contact.confirmed).await;
        cluster_settings.exchanged().await;
    };
    tokio::select! {
        _ = removal.wait_for(|removed| *removed) => return false,
        found = tokio::time::timeout(Duration::from_millis(HOMES_WAIT_MS), found) => if found.is_err() {
            tracing::warn!("some partitions or the placement group have no leader yet");
        },
    }
    true
}

async fn until(mut stopped: watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stop| *stop).await;
}
