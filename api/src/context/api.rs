//! The state that all requests of a node share: options, limits and metrics.

use super::{shutdown::Shutdown, socket_writer::SocketWriters};
use crate::{
    admission::{
        bulk::BulkQueue,
        handshakes::Admission,
        rates::{Cost, RateLimits},
        uploads::UploadBudget,
    },
    auth::{keys::Keys, synced_claims::SyncedClaims, token::Identity, token_check::TokenChecker},
    http::{certificates::Certificates, cors::Cors, problem::Problem},
    service::{Caller, PresenceService},
    telemetry::{
        audit::AuditLog,
        callers::Callers,
        failures::FailureLog,
        metrics::{Metrics, client_requests::ClientRequests},
        slow_requests::SlowRequestLog,
    },
};
use bytes::Bytes;
use ipnet::IpNet;
use rollcall_config::{Http, Limits, Presence, Settings, table::network};
use rollcall_presence::groups::ActiveGroups;
use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::timeout;

/// How long a request waits for its token to set the profile: many commits, but less than a failover.
const PROFILE_WAIT: Duration = Duration::from_millis(500);

/// Everything that a node passes to its API.
#[derive(Clone)]
pub struct ApiOptions {
    /// The listen address and timeouts for clients.
    pub http: Http,
    /// Heartbeat intervals and other timing of sessions.
    pub presence: Presence,
    /// Limits on what clients may use.
    pub limits: Limits,
    /// Requests that take longer are logged, ms; 0 for none.
    pub slow_request_ms: u64,
    /// The largest number of open client connections of any kind. Each takes a file descriptor.
    pub sockets_max: u32,
    pub service: Arc<dyn PresenceService>,
    /// The keys that verify tokens.
    pub keys: Arc<Keys>,
    /// The TLS certificate for clients. Without one the API serves plain HTTP.
    pub certificates: Option<Arc<Certificates>>,
    /// The counter of open WebSockets and event streams. The node reads it for its status.
    pub connections: Connections,
}

impl fmt::Debug for ApiOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiOptions").field("http", &self.http).field("keys", &self.keys).finish_non_exhaustive()
    }
}

/// Counts the open WebSockets and event streams of a node. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct Connections(Arc<AtomicU64>);

impl Connections {
    pub fn open(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts one more connection until the returned guard is dropped.
    pub(crate) fn enter(&self) -> CountedConnection {
        self.0.fetch_add(1, Ordering::Relaxed);
        CountedConnection(self.0.clone())
    }
}

/// Keeps one connection counted.
#[derive(Debug)]
pub(crate) struct CountedConnection(Arc<AtomicU64>);

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The API of one node. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Api(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    options: ApiOptions,
    bulk: BulkQueue,
    uploads: UploadBudget,
    cors: Cors,
    socket_writers: SocketWriters,
    admission: Admission,
    rates: RateLimits,
    trusted_proxies: Vec<IpNet>,
    metrics: Metrics,
    document: OnceLock<Bytes>,
    shutdown: Shutdown,
    failures: FailureLog,
    callers: Arc<Callers>,
    slow_requests: SlowRequestLog,
    audit: Arc<AuditLog>,
    synced_groups: SyncedClaims,
    synced_profiles: SyncedClaims,
    token_checker: TokenChecker,
}

impl Api {
    /// Creates an API with these options.
    #[must_use]
    pub fn new(options: ApiOptions) -> Self {
        let cors = Cors::new(&options.http.allowed_origins);
        let rates = RateLimits::new(&options.limits);
        // The settings were validated: every entry is a network.
        let trusted_proxies = options.http.trusted_proxies.iter().filter_map(|text| network(text)).collect();
        Self(Arc::new(Shared {
            bulk: BulkQueue::new(options.limits.bulk_work_per_core),
            uploads: UploadBudget::default(),
            slow_requests: SlowRequestLog::new(options.slow_request_ms),
            options,
            cors,
            socket_writers: SocketWriters::new(),
            admission: Admission::new(),
            rates,
            trusted_proxies,
            metrics: Metrics::default(),
            document: OnceLock::new(),
            shutdown: Shutdown::default(),
            failures: FailureLog::default(),
            callers: Arc::default(),
            audit: Arc::default(),
            synced_groups: SyncedClaims::default(),
            synced_profiles: SyncedClaims::default(),
            token_checker: TokenChecker::default(),
        }))
    }

    /// Announces that the node will stop. From now on `/readyz` returns 503 and each connection closes after its next response;
    /// everything else continues. Returns whether `/readyz` was ever requested, because then a load balancer needs time to notice.
    #[must_use]
    pub fn announce_shutdown(&self) -> bool {
        self.0.shutdown.announce()
    }

    /// The counters of the responses to clients.
    pub fn client_requests(&self) -> ClientRequests {
        self.0.metrics.client_requests.clone()
    }

    /// Replaces the rate limits, the limit on bulk work, the allowed origins and the slow request threshold.
    pub fn reload(&self, settings: &Settings) {
        self.0.rates.set_limits(&settings.limits);
        self.0.bulk.set_limit(settings.limits.bulk_work_per_core);
        self.0.cors.set_origins(&settings.http.allowed_origins);
        self.0.slow_requests.set_threshold(settings.log.slow_request_ms);
    }

    /// Limits the bulk work in flight.
    pub(crate) fn bulk(&self) -> &BulkQueue {
        &self.0.bulk
    }

    /// Limits the bytes of large requests and frames in flight.
    pub(crate) fn uploads(&self) -> &UploadBudget {
        &self.0.uploads
    }

    /// The counters of the heaviest callers.
    pub fn callers(&self) -> &Arc<Callers> {
        &self.0.callers
    }

    /// Where failed requests are logged.
    pub(crate) fn failures(&self) -> &FailureLog {
        &self.0.failures
    }

    /// Where slow requests are logged.
    pub(crate) fn slow_requests(&self) -> &SlowRequestLog {
        &self.0.slow_requests
    }

    /// Where administrative calls are logged.
    pub(crate) fn audit(&self) -> &Arc<AuditLog> {
        &self.0.audit
    }

    /// Whether the node is about to stop.
    pub(crate) fn shutdown(&self) -> &Shutdown {
        &self.0.shutdown
    }

    /// The options that the node passed.
    pub(crate) fn options(&self) -> &ApiOptions {
        &self.0.options
    }

    /// The web origins that may use the API.
    pub(crate) fn cors(&self) -> &Cors {
        &self.0.cors
    }

    /// Sets the function that is called repeatedly while a socket writer is behind. Only the first one counts.
    pub fn on_backlog(&self, listener: impl Fn() + Send + Sync + 'static) {
        self.0.socket_writers.listener.0.get_or_init(|| Box::new(listener));
    }

    /// The tasks that write to WebSockets.
    pub(crate) fn socket_writers(&self) -> &SocketWriters {
        &self.0.socket_writers
    }

    /// Paces handshakes and disconnects.
    pub(crate) fn admission(&self) -> &Admission {
        &self.0.admission
    }

    /// Enforces bans and revocations.
    pub(crate) fn token_checker(&self) -> &TokenChecker {
        &self.0.token_checker
    }

    pub(crate) fn rates(&self) -> &RateLimits {
        &self.0.rates
    }

    /// The proxies whose `X-Forwarded-For` header is trusted.
    pub(crate) fn trusted_proxies(&self) -> &[IpNet] {
        &self.0.trusted_proxies
    }

    /// The counters for `/metrics`.
    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// The OpenAPI document as JSON. `make` builds it on the first call, because this type does not know the routes.
    pub(crate) fn document(&self, make: fn() -> Bytes) -> Bytes {
        self.0.document.get_or_init(make).clone()
    }

    /// Stores what the token claims about its user.
    pub(crate) async fn sync_claims(&self, caller: &Caller, identity: &Identity) -> Result<(), Problem> {
        self.sync_groups(caller, identity).await?;
        let (user, synced) = (&identity.user, &self.0.synced_profiles);
        if let Some(profile) = identity.profile.as_deref()
            && !synced.contains(user, profile.claim.issued_at_s)
            && self.rates().user(identity, Cost::default()).is_ok()
        {
            let (service, owner, intent) = (self.options().service.clone(), user.clone(), profile.intent());
            let caller = caller.clone();
            let writing = async move { service.write(&caller, &owner, intent, None).await };
            // The request is served either way. After a failure, a request tries again once the entry has expired.
            let _ = timeout(PROFILE_WAIT, tokio::spawn(writing)).await;
            synced.insert(user, profile.claim.issued_at_s, None);
        }
        Ok(())
    }

    /// Stores the groups that the token claims, if it claims any and this node has not just done so.
    ///
    /// # Errors
    /// 429, and 503 if a needed change cannot be committed.
    async fn sync_groups(&self, caller: &Caller, identity: &Identity) -> Result<(), Problem> {
        let (user, synced) = (&identity.user, &self.0.synced_groups);
        let Some(claimed) = identity.groups.as_ref().filter(|claimed| !synced.contains(user, claimed.digest)) else {
            return Ok(());
        };
        // The request itself is charged later, so a user over the limit would otherwise still cause a read with each one.
        self.rates().user(identity, Cost::default())?;
        self.metrics().group_syncs.inc();
        synced.remove(user);
        let (groups, issued_at_s) = (claimed.groups.to_vec(), claimed.issued_at_s);
        match claimed.keep_s {
            None => self.service().sync_groups(caller, user, groups, issued_at_s).await?,
            Some(keep_s) => {
                self.service().use_groups(caller, user, ActiveGroups { groups, issued_at_s, keep_s }).await?
            }
        }
        synced.insert(user, claimed.digest, claimed.keep_s);
        Ok(())
    }

    pub(crate) fn service(&self) -> &dyn PresenceService {
        &*self.0.options.service
    }
}
