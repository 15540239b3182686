//! The metrics of the node in the Prometheus text format. They name no user. `docs/reference/metrics.md` lists all of them.
//!
//! Counting only increments a counter that was looked up before. The node's statistics are read on each scrape.

pub(crate) mod client_requests;
mod health;
mod key_sets;
pub(crate) mod meter;
mod replication;
pub(crate) mod transports;
mod users;

use crate::{
    base::latency::LatencyHistogram,
    http::problem::Code,
    model::{stats::NodeStats, warnings::WarningCode},
    service::GoodbyeReason,
};
use client_requests::{ClientRequests, is_client_route};
use http::Method;
use meter::{CLASSES, Meter};
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, prometheus_text},
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};
use std::{array, fmt, sync::Arc};
use transports::TransportMetrics;

/// Metric labels. All names and values are compile-time constants, so clients cannot create new ones.
type Labels = Vec<(&'static str, &'static str)>;
type Durations = Family<Labels, LatencyHistogram>;

/// The counters of one API. They start at zero with the process.
pub(crate) struct Metrics {
    registry: Registry,
    stats: Arc<Mutex<(NodeStats, u64)>>,
    requests: Family<Labels, Counter>,
    duration_s: Durations,
    unrouted: Meter,
    pub(crate) client_requests: ClientRequests,
    rejections: [Counter; Code::ALL.len()],
    goodbyes: [Counter; GoodbyeReason::ALL.len()],
    pub(crate) transports: TransportMetrics,
    pub(crate) bulk_waiting: Gauge,
    pub(crate) frames_in: Counter,
    pub(crate) frames_out: Counter,
    pub(crate) delivered: Counter,
    pub(crate) conflated: Counter,
    pub(crate) group_syncs: Counter,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let stats = Arc::new(Mutex::new((NodeStats::default(), 0)));
        registry.register_collector(Box::new(StatsCollector(stats.clone())));
        let (requests, rejections, goodbyes) =
            (Family::<Labels, Counter>::default(), Family::<Labels, Counter>::default(), Family::default());
        let duration_s = Durations::new_with_constructor(LatencyHistogram::for_requests);
        registry.register(
            "rollcall_http_requests",
            "HTTP requests by route, method and status class",
            requests.clone(),
        );
        let help = "Latency from request headers to response headers, by route and method, in seconds";
        registry.register("rollcall_http_request_duration_seconds", help, duration_s.clone());
        registry.register("rollcall_refusals", "Rejected requests and frames, by error code", rejections.clone());
        registry.register("rollcall_goodbyes", "Connections closed by this node, by reason", goodbyes.clone());
        let bulk_waiting = Gauge::default();
        registry.register("rollcall_admission_bulk_waiting", "Bulk calls that wait to start", bulk_waiting.clone());
        let mut counter = |name: &str, help: &str| {
            let counter = Counter::default();
            registry.register(name, help, counter.clone());
            counter
        };
        let frames_in =
            counter("rollcall_websocket_frames_received", "WebSocket text and binary frames received from clients");
        let frames_out = counter("rollcall_websocket_frames_sent", "WebSocket text frames sent to clients");
        let delivered = counter("rollcall_presences_delivered", "Presence updates written to connections");
        let conflated =
            counter("rollcall_presences_conflated", "Pending presence updates replaced by newer ones before delivery");
        let group_syncs =
            counter("rollcall_group_syncs", "Comparisons of a token's groups claim with the stored groups");
        let code = |at: usize| rejections.get_or_create_owned(&vec![("code", Code::ALL[at].name())]);
        let reason = |at: usize| goodbyes.get_or_create_owned(&vec![("reason", GoodbyeReason::ALL[at].name())]);
        let (unrouted, client_requests) = (meter(&requests, &duration_s, "unrouted", "any"), ClientRequests::default());
        // These include requests that were rate limited before routing, and those whose handler panicked.
        client_requests.include("unrouted", "any", &unrouted);
        Self {
            unrouted,
            client_requests,
            rejections: array::from_fn(code),
            goodbyes: array::from_fn(reason),
            transports: TransportMetrics::new(&mut registry),
            registry,
            stats,
            requests,
            duration_s,
            bulk_waiting,
            frames_in,
            frames_out,
            delivered,
            conflated,
            group_syncs,
        }
    }
}

fn meter(
    requests: &Family<Labels, Counter>,
    duration_s: &Durations,
    route: &'static str,
    method: &'static str,
) -> Meter {
    let labels = vec![("route", route), ("method", method)];
    let responses = CLASSES.map(|class| {
        let mut labels = labels.clone();
        labels.push(("class", class));
        requests.get_or_create_owned(&labels)
    });
    Meter::new((method, route), responses, duration_s.get_or_create_owned(&labels))
}

impl Metrics {
    pub(crate) fn route(&self, path: &'static str, method: &Method) -> Meter {
        let method = match *method {
            Method::GET => "GET",
            Method::POST => "POST",
            Method::PUT => "PUT",
            Method::DELETE => "DELETE",
            _ => "any",
        };
        let meter = meter(&self.requests, &self.duration_s, path, method);
        if is_client_route(path) {
            self.client_requests.include(path, method, &meter);
        }
        meter
    }

    /// The counters of requests without a route.
    pub(crate) fn unrouted(&self) -> &Meter {
        &self.unrouted
    }

    /// Encodes all metrics, with the node's current `stats` and its number of open `connections`.
    pub(crate) fn encode(&self, stats: NodeStats, connections: u64) -> Result<String, fmt::Error> {
        *self.stats.lock() = (stats, connections);
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.registry)?;
        Ok(text)
    }

    /// Counts a rejected request or frame.
    pub(crate) fn count_rejection(&self, code: Code) {
        if let Some(at) = Code::ALL.iter().position(|c| c.name() == code.name()) {
            self.rejections[at].inc();
        }
    }

    /// Counts a connection that the server closes.
    pub(crate) fn goodbye(&self, reason: GoodbyeReason) {
        if let Some(at) = GoodbyeReason::ALL.iter().position(|r| r.name() == reason.name()) {
            self.goodbyes[at].inc();
        }
    }
}

/// The node's statistics and the number of open connections, as of the last scrape.
#[derive(Debug)]
struct StatsCollector(Arc<Mutex<(NodeStats, u64)>>);

impl Collector for StatsCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (stats, connections) = self.0.lock().clone();
        let mut put = |name: &str, help: &str, metric: &dyn EncodeMetric| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        };
        let count = |n: u64| ConstCounter::new(n);
        let gauge = |n: u64| ConstGauge::new(n);
        put("rollcall_uptime_seconds", "Time since the node started", &gauge(stats.uptime_s))?;
        put("rollcall_connections", "Open WebSockets, polling connections and event streams", &gauge(connections))?;
        put("rollcall_gateways", "Gateways connected to this node", &gauge(stats.gateways))?;
        put("rollcall_gateway_streams", "Open streams of those gateways", &gauge(stats.gateway_streams))?;
        put("rollcall_sessions", "Live sessions of the users homed on this node", &gauge(stats.sessions))?;
        put("rollcall_rooms", "Rooms homed on this node", &gauge(stats.rooms))?;
        put("rollcall_room_members", "Members of the rooms homed on this node", &gauge(stats.room_members))?;
        put("rollcall_user_actors", "Users with live sessions or work in flight", &gauge(stats.user_actors))?;
        put(
            "rollcall_partitions_led",
            "Partitions that this node leads with a confirmed lease",
            &gauge(stats.partitions_led),
        )?;
        put("rollcall_partitions_held", "Partitions with a replica on this node", &gauge(stats.partitions_held))?;
        put(
            "rollcall_partitions_leaderless",
            "Partitions for which no reachable node has a confirmed lease",
            &gauge(stats.partitions_leaderless),
        )?;
        put(
            "rollcall_partitions_short",
            "Under-replicated partitions led by this node: too few replicas on live nodes",
            &gauge(stats.partitions_under_replicated),
        )?;
        put("rollcall_peers", "Other nodes in the cluster", &gauge(stats.peers))?;
        put("rollcall_peers_up", "Other nodes that this node considers up", &gauge(stats.peers_up))?;
        if let Some(files) = stats.open_files {
            put("rollcall_open_files", "Open file descriptors", &gauge(files))?;
        }
        if let Some(files) = stats.open_files_max {
            put("rollcall_open_files_max", "Limit on open file descriptors", &gauge(files))?;
        }
        if let Some(bytes) = stats.store_bytes {
            put("rollcall_store_bytes", "Size of the data directory on disk", &gauge(bytes))?;
        }
        if let Some(disk) = stats.disk {
            put("rollcall_disk_available_bytes", "Free space on the data volume", &gauge(disk.available_bytes))?;
            put("rollcall_disk_size_bytes", "Total size of the data volume", &gauge(disk.size_bytes))?;
        }
        let help = "Age of the oldest deletion that is not yet erased from the files";
        put("rollcall_unerased_age_seconds", help, &gauge(stats.unerased_age_s))?;
        put("rollcall_watches", "Active watches of this node's connections", &gauge(stats.watches))?;
        put("rollcall_proposals", "Commands proposed to the partitions' Raft groups", &count(stats.proposals))?;
        put("rollcall_commits", "Proposed commands that were committed and applied", &count(stats.commits))?;
        if let Some(bytes) = stats.rss_bytes {
            put("rollcall_rss_bytes", "Resident memory of the process", &gauge(bytes))?;
        }
        let help = "Frames sent by the homes on this node, by watching node";
        let kind = prometheus_client::metrics::MetricType::Counter;
        let mut frames = encoder.encode_descriptor("rollcall_frames_sent", help, None, kind)?;
        for (node, sent) in &stats.frames_sent {
            count(*sent).encode(frames.encode_family(&[("node", node.as_str())])?)?;
        }
        warnings(&stats, &mut encoder)?;
        users::encode(stats.users, &mut encoder)?;
        replication::encode(&stats, &mut encoder)?;
        health::encode(&stats, &mut encoder)?;
        commit_durations(&stats, &mut encoder)?;
        delivery_durations(&stats, &mut encoder)?;
        webhooks(&stats, &mut encoder)?;
        certificates(&stats, &mut encoder)?;
        key_sets::encode(&stats.key_sets, &mut encoder)?;
        build_info(&stats, &mut encoder)
    }
}

fn build_info(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let release = crate::base::release::current();
    let (commit, protocol) = (release.commit.unwrap_or("unknown"), release.protocol.to_string());
    let build =
        [("version", release.version), ("node", stats.node.as_str()), ("build", commit), ("protocol", &protocol)];
    let kind = prometheus_client::metrics::MetricType::Gauge;
    let mut info = encoder.encode_descriptor(
        "rollcall_build_info",
        "Version, commit and protocol version; always 1",
        None,
        kind,
    )?;
    ConstGauge::new(1_u64).encode(info.encode_family(&build)?)
}

/// The number of warnings for every code, so that a cleared warning reads as 0.
fn warnings(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let kind = prometheus_client::metrics::MetricType::Gauge;
    let mut family =
        encoder.encode_descriptor("rollcall_warnings", "Current warnings of this node, by code", None, kind)?;
    for code in WarningCode::ALL {
        let raised = stats.warnings.iter().filter(|warning| warning.code == code.name()).count();
        ConstGauge::new(raised as u64).encode(family.encode_family(&[("code", code.name())])?)?;
    }
    Ok(())
}

fn commit_durations(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let help = "Latency from proposing a command until it is committed and applied, in seconds";
    let kind = prometheus_client::metrics::MetricType::Histogram;
    stats.commit_durations.encode(encoder.encode_descriptor("rollcall_commit_duration_seconds", help, None, kind)?)
}

fn delivery_durations(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let name = "rollcall_delivery_duration_seconds";
    let help = "Latency of sampled presence changes from their home to a watcher's socket, in seconds";
    let kind = prometheus_client::metrics::MetricType::Histogram;
    stats.delivery_durations.encode(encoder.encode_descriptor(name, help, None, kind)?)
}

fn certificates(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let name = "rollcall_certificate_expiry_timestamp_seconds";
    let help = "Earliest expiry in a certificate chain in use, as Unix time";
    let mut expiry = encoder.encode_descriptor(name, help, None, prometheus_client::metrics::MetricType::Gauge)?;
    for (certificate, at_s) in &stats.certificate_expiry_s {
        ConstGauge::new(*at_s).encode(expiry.encode_family(&[("certificate", *certificate)])?)?;
    }
    Ok(())
}

/// The delivery metrics of each webhook.
fn webhooks(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let counter = prometheus_client::metrics::MetricType::Counter;
    let mut sent = encoder.encode_descriptor(
        "rollcall_webhook_sent",
        "Webhook requests that the endpoint accepted",
        None,
        counter,
    )?;
    for (name, of) in &stats.webhooks {
        ConstCounter::new(of.sent).encode(sent.encode_family(&[("webhook", name.as_str())])?)?;
    }
    let help = "Webhook requests that failed and will be retried";
    let mut failed = encoder.encode_descriptor("rollcall_webhook_failed", help, None, counter)?;
    for (name, of) in &stats.webhooks {
        ConstCounter::new(of.failed).encode(failed.encode_family(&[("webhook", name.as_str())])?)?;
    }
    let help = "Time for which webhook delivery has been stalled on at least one partition";
    let gauge = prometheus_client::metrics::MetricType::Gauge;
    let mut behind = encoder.encode_descriptor("rollcall_webhook_behind_seconds", help, None, gauge)?;
    for (name, of) in &stats.webhooks {
        ConstGauge::new(of.behind_s.unwrap_or(0)).encode(behind.encode_family(&[("webhook", name.as_str())])?)?;
    }
    Ok(())
}
