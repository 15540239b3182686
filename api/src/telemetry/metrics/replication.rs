//! The metrics of replication, storage and admission.

use crate::model::stats::NodeStats;
use prometheus_client::{
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};
use std::fmt;

pub(super) fn encode(stats: &NodeStats, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let mut put = |name: &str, help: &str, metric: &dyn EncodeMetric| {
        metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
    };
    let (sent, received) = (stats.snapshots_sent, stats.snapshots_received);
    for (name, help, count) in [
        ("rollcall_snapshots_sent", "Snapshots sent to other nodes", sent.completed),
        ("rollcall_snapshots_received", "Snapshots received and installed", received.completed),
        ("rollcall_snapshot_sent_bytes", "Bytes of snapshots sent", sent.bytes),
        ("rollcall_snapshot_received_bytes", "Bytes of snapshots received", received.bytes),
        ("rollcall_snapshot_send_failures", "Outgoing snapshot transfers that failed", sent.failed),
        ("rollcall_snapshot_receive_failures", "Incoming snapshot transfers that failed", received.failed),
        ("rollcall_resyncs", "First announcements of a partition's connections and watches to its home", stats.resyncs),
        ("rollcall_resumed_announcements", "Later announcements, after a loss", stats.resumed_announcements),
        ("rollcall_feed_scans", "Scans of all users of a partition for the change feed or a webhook", stats.feed_scans),
        ("rollcall_guests_deleted", "Inactive guests deleted by the homes on this node", stats.guests_deleted),
        ("rollcall_checkpoint_waits", "Write batches that waited for a checkpoint", stats.checkpoint_waits),
        (
            "rollcall_admission_rejections",
            "Connections and watches rejected for lack of capacity",
            stats.admission_rejections,
        ),
        ("rollcall_admission_abandoned", "WebSocket handshakes whose clients gave up", stats.admission_abandoned),
        ("rollcall_resident_evictions", "Users evicted from memory", stats.evictions),
        ("rollcall_state_disk_reads", "Reads of the state store", stats.state_disk_reads),
    ] {
        put(name, help, &ConstCounter::new(count))?;
    }
    for (name, help, value) in [
        (
            "rollcall_admission_waiting",
            "Connections that wait to authenticate, to open a session or to subscribe",
            stats.admission_waiting,
        ),
        (
            "rollcall_admission_isolated_partitions",
            "Partitions without a reachable home, whose connections wait separately",
            stats.admission_isolated_partitions,
        ),
        ("rollcall_overloaded", "1 while this node rejects or delays resumes", u64::from(stats.is_overloaded)),
        ("rollcall_grace_pause_seconds", "Time until grace periods continue", stats.grace_pause_ms.div_ceil(1_000)),
        ("rollcall_sessions_in_grace", "Disconnected sessions homed on this node", stats.sessions_in_grace),
        ("rollcall_memory_bytes", "Memory that counts against the limit", stats.memory_bytes),
        ("rollcall_memory_limit_bytes", "The memory limit in effect; 0 for none", stats.memory_limit_bytes),
        ("rollcall_resident_bytes", "Estimated memory of the users held in memory", stats.resident_bytes),
        ("rollcall_resident_limit_bytes", "Budget for the users held in memory", stats.resident_limit_bytes),
        ("rollcall_resident_users", "Users held in memory", stats.resident_users),
        ("rollcall_replicas_loading", "Replicas that are still being loaded into memory", stats.loading_replicas),
    ] {
        put(name, help, &ConstGauge::new(value))?;
    }
    let waited = ConstCounter::new(stats.checkpoint_wait_time.as_secs_f64());
    put("rollcall_checkpoint_wait_seconds", "Time that write batches waited for checkpoints", &waited)?;
    let retained = ConstGauge::new(stats.retained_log_bytes);
    put("rollcall_log_retained_bytes", "Raft log retained for replicas that are behind", &retained)?;
    let help = "When a client last confirmed that it had stored a backup, as Unix time; 0 if none has";
    put("rollcall_last_backup_timestamp_seconds", help, &ConstGauge::new(stats.last_backup_at.unwrap_or(0) / 1_000))?;
    if let Some(bytes) = stats.database_bytes {
        put("rollcall_database_bytes", "Size of the log store and the state store", &ConstGauge::new(bytes))?;
    }
    let help = "Age of the oldest committed entry that a node lacks, in the partitions led by this node";
    let mut seconds = encoder.encode_descriptor("rollcall_replica_lag_seconds", help, None, MetricType::Gauge)?;
    for (node, lag) in &stats.replica_lag {
        ConstGauge::new(lag.behind.as_secs_f64()).encode(seconds.encode_family(&[("node", node.as_str())])?)?;
    }
    let help = "Committed entries that a node lacks, in the partitions led by this node";
    let mut entries = encoder.encode_descriptor("rollcall_replica_lag_entries", help, None, MetricType::Gauge)?;
    for (node, lag) in &stats.replica_lag {
        ConstGauge::new(lag.entries).encode(entries.encode_family(&[("node", node.as_str())])?)?;
    }
    Ok(())
}
