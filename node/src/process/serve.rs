//! Starts a node in the order keys, store, groups, actors and API, and serves until it is stopped.

mod error;
mod node_core;
mod shutdown;

pub use crate::admin::cluster_settings::WrittenLimits;
pub use error::ServeError;
pub use node_core::{Instruments, NodeCore};

use super::{
    clock_warnings, data_dir, erasure_warnings, former_peers, key_sets,
    keys::{
        certificates::{self, CertificatesInUse},
        cluster_key::{self, ClusterSecrets},
        key_file, retirement,
        secret_files::{self, local_key},
    },
    peer_warnings, pressure_warnings,
    reload::{FileStamps, Reloader, SettingsSource},
    service::NodeService,
    signals, upgrade,
    welcome::WelcomeText,
};
use crate::{
    admin::{disk_space, open_files, unawaited_restore},
    base::trust_store,
    edge::node::Node,
    webhooks::{self, Webhooks},
};
use rollcall_api::{Api, ApiOptions, Certificates, Connections, Keys};
use rollcall_cluster::{Cluster, Environment, Options, TlsPem, spawn_critical, spawn_supervised};
use rollcall_config::Settings;
use rollcall_presence::{NodeName, ZoneName};
use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{net::TcpListener, runtime::Handle, sync::watch, task::JoinHandle};

/// Serves until it receives a stop signal, and prints where it listens. SIGHUP makes it read `source` again. Client connections run
/// in the runtime `clients`.
///
/// # Errors
/// [`ServeError`]: the node never started to serve.
pub async fn run(settings: Settings, source: SettingsSource, clients: Handle) -> Result<(), ServeError> {
    let signals::Signals { mut stop, reload } = signals::listen().map_err(ServeError::Signals)?;
    let started = tokio::select! {
        started = start_from(settings, source.triggered_by(reload), Environment::default(), clients) => started?,
        _ = stop.changed() => return Ok(()),
    };
    tokio::select! {
        () = started.listener_exited() => {}
        _ = stop.changed() => tokio::select! {
            () = started.wait_shutdown_delay() => {}
            _ = stop.changed() => {}
        },
    }
    // The channel closes with the second signal, so this is also ready if that signal has ended the delay above.
    started.stop_with(stop.changed()).await;
    Ok(())
}

pub struct RunningNode {
    http: String,
    core: NodeCore,
    api: Api,
    /// How long load balancers have to notice that it stops.
    shutdown_delay: Duration,
    stopping: watch::Sender<bool>,
    /// The tasks that serve clients and operators. Each ends once it has served its last request.
    serving: Vec<JoinHandle<()>>,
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
    start_from(settings, source, surroundings, Handle::current()).await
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
    let warnings = cluster_keys.as_ref().map(|keys| keys.as_ref().map(|keys| cluster_key::weaknesses(settings, keys)));
    let mut warnings = warnings.ok().flatten().unwrap_or_default();
    warnings.extend(secret_files::no_privileged_key(&settings.auth).map(str::to_owned));
    warnings.extend(retirement::warnings(settings));
    note(cluster_keys.map(drop).map_err(ServeError::from));
    note(trust_store::check(settings).map_err(ServeError::from));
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
        let local = secret_files::read_local_key(settings, key_file::read_or_create)?;
        let cluster_keys = ClusterSecrets::read_or_create(settings)?;
        let seen = FileStamps::of(source, [settings; 2]);
        let keys = Keys::load(&settings.auth, local.as_deref());
        let keys = keys.map_err(|error| error.with_local_path(local_key(settings).as_deref()))?;
        let keys = keys.with_limits(&settings.limits);
        let in_use = CertificatesInUse::default();
        let certificates = certificates::load_http(settings)?.map(|http| Arc::new(in_use.start_with(http)));
        let peer_tls = certificates::load_peer(settings)?.map(|peer| in_use.start_with(peer));
        trust_store::check(settings)?;
        let webhooks = Arc::new(Webhooks::new(&settings.webhooks)?);
        Ok(Self { keys, cluster_keys, certificates, peer_tls, in_use, webhooks, seen })
    }
}

pub(super) async fn start_from(
    mut settings: Settings,
    source: SettingsSource,
    surroundings: Environment,
    clients: Handle,
) -> Result<RunningNode, ServeError> {
    let name = NodeName::new(&settings.node.name)?;
    let started = settings.clone();
    let sockets_max = open_files::fit(&mut settings.limits);
    let data_dir = settings.node.data_dir.clone();
    let data_dir_error = |source| ServeError::DataDir { path: data_dir.display().to_string(), source };
    data_dir::prepare(&data_dir).map_err(data_dir_error)?;
    secret_files::warn_if_exposed(&settings);
    // No other node has a key that this start generates.
    let is_key_given = cluster_key::file(&settings).exists() || settings.cluster.old_key_file.is_some();
    let Secrets { keys, cluster_keys, certificates, peer_tls, in_use, webhooks, seen } =
        Secrets::read_or_create(&settings, &source)?;
    let (listener, http, ops) = listeners(&settings, &clients).await?;
    let advertised = settings.http.advertise.clone().unwrap_or_else(|| http.clone());
    let options = options(&settings, name.clone(), advertised, &cluster_keys, peer_tls).await?;
    for warning in [cluster_key::weaknesses(&settings, &cluster_keys), retirement::warnings(&settings)].concat() {
        tracing::warn!("{warning}");
    }
    let starting = serve_while_starting(&listener, ops.as_ref(), certificates.as_ref(), &settings.http.allowed_origins);
    let core = tokio::select! {
        core = NodeCore::start(&settings, source.written_limits(), options, keys, surroundings, Instruments::default()) => core?,
        never = starting => match never {},
    };
    source.record_start(&settings);
    core.adopt([key_sets::start(&core.keys, &data_dir, &core.node().warnings)]);
    let service = core.service().with_webhooks(webhooks.clone()).with_certificates(in_use.clone());
    let api = api(&settings, sockets_max, service, &core.keys, certificates.clone());
    core.set_stats_sources(&api, webhooks.clone());
    let cluster = Arc::downgrade(core.cluster());
    api.on_backlog(move || cluster.upgrade().iter().for_each(|cluster| cluster.report_cpu_shortage()));
    let (stopping, stopped) = watch::channel(false);
    let serving = serve_in(&clients, &core, &api, listener, ops, stopped);
    let config = source.file().map(ToOwned::to_owned);
    let reloading = Reloader {
        source,
        api: api.clone(),
        webhooks: webhooks.clone(),
        keys: core.keys.clone(),
        certificates,
        in_use,
        retry_at_s: None,
        cluster: core.cluster.clone(),
        cluster_settings: core.cluster_settings.clone(),
        cluster_keys,
        in_effect: started.clone(),
        wanted: started,
        rejection: None,
        seen,
        warnings: core.node().warnings.clone(),
    };
    core.adopt([spawn_supervised("reloading keys and certificates", move || reloading.clone().run())]);
    start_monitors(&core, &settings);
    former_peers::wait(core.cluster(), &data_dir, is_key_given).await.map_err(data_dir_error)?;
    core.wait_ready().await?;
    if !settings.cluster.auto_finalize {
        core.adopt(upgrade::warn_until_finalized(&core.cluster, &core.node().warnings));
    }
    core.start_webhooks(&webhooks).await;
    core.admit_clients();
    WelcomeText { http: &http, settings: &settings, config: config.as_deref() }.print();
    let (warnings, cluster) = (core.node().warnings.clone(), core.cluster.clone());
    let (advice, disk) = (cluster.compaction_advice(), move || cluster.disk());
    let monitor = move || disk_space::monitor(data_dir.clone(), advice.clone(), disk.clone(), warnings.clone());
    core.adopt([spawn_supervised("monitoring disk space", monitor)]);
    let shutdown_delay = Duration::from_millis(settings.http.shutdown_delay_ms);
    Ok(RunningNode { http, core, api, shutdown_delay, stopping, serving })
}

/// Starts the tasks that raise warnings even before the node is ready.
fn start_monitors(core: &NodeCore, settings: &Settings) {
    let (cluster, warnings) = (core.cluster.clone(), core.node().warnings.clone());
    let pressure = pressure_warnings::run(cluster.clone(), warnings.clone());
    core.adopt([spawn_critical("monitoring memory and disk pressure", &core.assembled.on_fatal, pressure)]);
    let (erasing, within_s, own) = (cluster.clone(), settings.cluster.erase_within_s, warnings.clone());
    core.adopt([spawn_supervised("monitoring erasures", move || {
        erasure_warnings::run(erasing.clone(), within_s, own.clone())
    })]);
    core.adopt([peer_warnings::spawn(&cluster, core.node())]);
    core.adopt(unawaited_restore::spawn(settings, &cluster, &warnings));
    core.adopt([spawn_supervised("monitoring clocks", move || clock_warnings::run(cluster.clone(), warnings.clone()))]);
}

/// Starts the tasks of the listeners in `runtime`, and returns them.
fn serve_in(
    runtime: &Handle,
    core: &NodeCore,
    api: &Api,
    listener: TcpListener,
    ops: Option<TcpListener>,
    stopped: watch::Receiver<bool>,
) -> Vec<JoinHandle<()>> {
    let (_in_runtime, vital) = (runtime.enter(), &core.assembled.on_fatal);
    core.adopt([spawn_critical("probing the runtime of clients", vital, core.node().client_stalls.clone().probe())]);
    let ops = ops.map(|ops| rollcall_api::serve_ops(ops, api.clone(), until(stopped.clone())));
    let mut serving = Vec::from_iter(ops.map(|ops| spawn_critical("serving health checks and metrics", vital, ops)));
    serving.push(spawn_critical("serving clients", vital, rollcall_api::serve(listener, api.clone(), until(stopped))));
    serving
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
        slow_request_ms: settings.log.slow_request_ms,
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

impl RunningNode {
    pub fn http(&self) -> &str {
        &self.http
    }

    pub fn cluster(&self) -> &Arc<Cluster> {
        self.core.cluster()
    }

    /// Creates a presence service, for calls that bypass the API.
    pub fn service(&self) -> NodeService {
        self.core.service()
    }

    pub fn node(&self) -> &Arc<Node> {
        self.core.node()
    }
}

async fn resolve(address: &str) -> Result<SocketAddr, ServeError> {
    let failed = |source| ServeError::Listen { address: address.to_owned(), source };
    let resolved = tokio::net::lookup_host(address).await.map_err(failed)?.next();
    resolved.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))
}

/// The socket for clients with its address, and that for operators if they have one of their own.
async fn listeners(
    settings: &Settings,
    runtime: &Handle,
) -> Result<(TcpListener, String, Option<TcpListener>), ServeError> {
    let clients = listen(&settings.http.listen, runtime).await?;
    let http = clients.local_addr().map_or_else(|_| settings.http.listen.clone(), |a| a.to_string());
    // The clients' address names their socket, unless port 0 asks for another free port.
    let is_separate = |address: &&String| **address != settings.http.listen || address.ends_with(":0");
    Ok(match settings.http.ops_listen.as_ref().filter(is_separate) {
        Some(address) => (clients, http, Some(listen(address, runtime).await?)),
        None => (clients, http, None),
    })
}

async fn listen(address: &str, runtime: &Handle) -> Result<TcpListener, ServeError> {
    let failed = |source| ServeError::Listen { address: address.to_owned(), source };
    let resolved = resolve(address).await?;
    let _in_runtime = runtime.enter();
    rollcall_api::bind(resolved).map_err(failed)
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
        resident_bytes: settings.limits.resident_bytes,
        memory_bytes: settings.limits.memory_bytes,
        join: settings.cluster.join.clone(),
        cluster_name: settings.cluster.name.clone(),
        replication: settings.cluster.replication,
        peer_listen: resolve(&settings.peer.listen).await?,
        peer_advertise: settings.peer.advertise.clone(),
        http_advertise: http,
        version: rollcall_api::release::current().label(),
        auto_finalize: settings.cluster.auto_finalize,
        await_restore: settings.cluster.await_restore,
        cluster_keys: keys.all(),
        replace_after_ms: settings.cluster.replace_after_ms,
        slow_ms: settings.cluster.slow_ms,
        // It was checked with the settings.
        zone: settings.node.zone.as_deref().and_then(|zone| ZoneName::new(zone).ok()),
        erase_within_s: settings.cluster.erase_within_s,
        compaction_ms: settings.limits.compaction_s.map(|s| s.saturating_mul(1_000)),
        peer_tls,
        ..Options::new(settings.node.data_dir.clone(), node)
    })
}

async fn until(mut stopped: watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stop| *stop).await;
}
