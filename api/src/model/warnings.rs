//! Conditions that need an operator's attention but do not make the cluster unhealthy.
//!
//! Each node keeps its own warnings in memory. The cluster status merges those of all nodes, and `/metrics` counts those of one node.

use super::refs;
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use utoipa::ToSchema;

/// The kind of a warning. `docs/operations/monitor.md` says what to do about each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WarningCode {
    /// Nodes have different values for a setting that affects results.
    SettingsDiffer,
    /// Nodes have different keys.
    KeysDiffer,
    /// A certificate expires soon.
    CertificateExpiring,
    /// A certificate in use is outside its validity period.
    CertificateExpired,
    /// No key grants the scope `admin` or `service`.
    NoPrivilegedKey,
    /// A setting was changed that takes effect only after a restart.
    RestartRequired,
    /// The cluster stays at the previous protocol version until `rollcall finalize`.
    UpgradeNotFinalized,
    /// The receiver of a webhook responded with 410.
    WebhookGone,
    /// The receiver of a webhook rejects the changes of some users.
    WebhookRejectsUsers,
    /// The receiver of a webhook rejects `presence.reset`, which blocks all deliveries.
    WebhookRejectsReset,
    /// The disk of the data directory is nearly full.
    DiskNearlyFull,
    /// The database file is over twice the size that `rollcall compact` would leave.
    CompactionRecommended,
    /// Deleted data is still in the files after `cluster.erase_within_s`, or cannot be erased.
    ErasureLate,
    /// A node's replicas are several seconds behind their leaders.
    ReplicaLagging,
    /// The key set of an identity provider cannot be fetched, or has no usable key.
    KeySetUnavailable,
    /// Tokens have group names that are not valid ids, or a pointer instead of their groups.
    TokenGroupsIgnored,
    /// A node has rejected or delayed resumes.
    Overloaded,
    /// A node uses most of `limits.memory_bytes`.
    MemoryNearlyFull,
    /// The disk of the store is so full that growth is rejected.
    DiskFull,
    /// A node responds or syncs much more slowly than the rest.
    SlowNode,
    /// A node was slow, and does not lead again yet.
    NodeRecovering,
    /// The cluster rejects clients until a restore is complete.
    AwaitingRestore,
    /// A node has rejected its configuration file, or a file that the settings name.
    ReloadFailed,
    /// A node's clock differs from the others.
    ClockSkew,
    /// A node expected its new cluster to await a restore, but the cluster admits clients.
    RestoreNotAwaited,
    /// A member has committed other entries than the cluster.
    Diverged,
    /// A member has taken part in the cluster with an old copy of its data directory.
    OldCopy,
    /// A node of another cluster counts this node as its member, or runs at the address of one.
    ForeignCluster,
}

impl WarningCode {
    /// Every code.
    pub const ALL: &[Self] = &[
        Self::SettingsDiffer,
        Self::KeysDiffer,
        Self::CertificateExpiring,
        Self::CertificateExpired,
        Self::NoPrivilegedKey,
        Self::RestartRequired,
        Self::UpgradeNotFinalized,
        Self::WebhookGone,
        Self::WebhookRejectsUsers,
        Self::WebhookRejectsReset,
        Self::DiskNearlyFull,
        Self::CompactionRecommended,
        Self::ErasureLate,
        Self::ReplicaLagging,
        Self::KeySetUnavailable,
        Self::TokenGroupsIgnored,
        Self::Overloaded,
        Self::MemoryNearlyFull,
        Self::DiskFull,
        Self::SlowNode,
        Self::NodeRecovering,
        Self::AwaitingRestore,
        Self::ReloadFailed,
        Self::ClockSkew,
        Self::RestoreNotAwaited,
        Self::Diverged,
        Self::OldCopy,
        Self::ForeignCluster,
    ];

    /// The code as the API and the metrics spell it.
    pub fn name(self) -> &'static str {
        match self {
            Self::SettingsDiffer => "settings_differ",
            Self::KeysDiffer => "keys_differ",
            Self::CertificateExpiring => "certificate_expiring",
            Self::CertificateExpired => "certificate_expired",
            Self::NoPrivilegedKey => "no_privileged_key",
            Self::RestartRequired => "restart_required",
            Self::UpgradeNotFinalized => "upgrade_not_finalized",
            Self::WebhookGone => "webhook_gone",
            Self::WebhookRejectsUsers => "webhook_rejects_users",
            Self::WebhookRejectsReset => "webhook_rejects_reset",
            Self::DiskNearlyFull => "disk_nearly_full",
            Self::CompactionRecommended => "compaction_recommended",
            Self::ErasureLate => "erasure_late",
            Self::ReplicaLagging => "replica_lagging",
            Self::KeySetUnavailable => "key_set_unavailable",
            Self::TokenGroupsIgnored => "token_groups_ignored",
            Self::Overloaded => "overloaded",
            Self::MemoryNearlyFull => "memory_nearly_full",
            Self::DiskFull => "disk_full",
            Self::SlowNode => "slow_node",
            Self::NodeRecovering => "node_recovering",
            Self::AwaitingRestore => "awaiting_restore",
            Self::ReloadFailed => "reload_failed",
            Self::ClockSkew => "clock_skew",
            Self::RestoreNotAwaited => "restore_not_awaited",
            Self::Diverged => "diverged",
            Self::OldCopy => "old_copy",
            Self::ForeignCluster => "foreign_cluster",
        }
    }
}

/// A condition that needs an operator's attention. It does not affect `healthy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ClusterWarning)]
pub struct Warning {
    /// The kind of warning, such as `settings_differ`. Later versions may add codes.
    // The name of a `WarningCode`. It is a string because newer nodes may report codes that this one does not know.
    pub code: String,
    /// What is wrong and what to do.
    pub detail: String,
    /// The affected nodes, sorted.
    #[schema(value_type = Vec<refs::NodeName>)]
    pub nodes: Vec<NodeName>,
}

impl Warning {
    /// Merges warnings with the same code and detail into one that names all their nodes. The result is sorted.
    pub fn merge(warnings: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut merged: BTreeMap<(String, String), BTreeSet<NodeName>> = BTreeMap::new();
        for Self { code, detail, nodes } in warnings {
            merged.entry((code, detail)).or_default().extend(nodes);
        }
        let warning = |((code, detail), nodes): (_, BTreeSet<_>)| Self { code, detail, nodes: Vec::from_iter(nodes) };
        merged.into_iter().map(warning).collect()
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Raised {
    detail: String,
    /// Empty if the warning is about this node.
    nodes: Vec<NodeName>,
}

/// The current warnings of one node. Clones share them.
///
/// A warning is identified by its code and a subject, such as the name of a setting or a webhook. Subjects come from the configuration,
/// never from clients, which limits their number.
#[derive(Debug, Clone, Default)]
pub struct Warnings(Arc<Mutex<BTreeMap<(WarningCode, String), Raised>>>);

impl Warnings {
    /// Raises or updates a warning about this node. It is logged unless it is unchanged.
    pub fn raise(&self, code: WarningCode, subject: &str, detail: impl Into<String>) {
        self.raise_about(code, subject, detail, Vec::new());
    }

    /// Raises or updates a warning about `nodes`.
    pub fn raise_about(&self, code: WarningCode, subject: &str, detail: impl Into<String>, nodes: Vec<NodeName>) {
        let detail = detail.into();
        let previous = self.0.lock().insert((code, subject.to_owned()), Raised { detail: detail.clone(), nodes });
        if previous.is_none_or(|previous| previous.detail != detail) {
            tracing::warn!(code = code.name(), "{detail}");
        }
    }

    /// Clears a warning, if it is raised.
    pub fn clear(&self, code: WarningCode, subject: &str) {
        self.retain(code, |raised| raised != subject);
    }

    /// Clears the warnings with this code whose subject `keep` rejects. `keep` must not use these warnings.
    pub fn retain(&self, code: WarningCode, mut keep: impl FnMut(&str) -> bool) {
        self.0.lock().retain(|(raised, subject), _| {
            let stays = *raised != code || keep(subject);
            if !stays {
                tracing::info!(code = code.name(), subject, "warning cleared");
            }
            stays
        });
    }

    /// The current warnings of the node named `this`.
    pub fn list(&self, this: &NodeName) -> Vec<Warning> {
        let raised = self.0.lock();
        let warnings = raised.iter().map(|((code, _), Raised { detail, nodes })| Warning {
            code: code.name().to_owned(),
            detail: detail.clone(),
            nodes: if nodes.is_empty() { vec![this.clone()] } else { nodes.clone() },
        });
        warnings.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> NodeName {
        NodeName::new(name).unwrap()
    }

    #[test]
    fn a_warning_is_replaced_and_cleared_by_code_and_subject() {
        let warnings = Warnings::default();
        warnings.raise(WarningCode::WebhookGone, "crm", "first");
        warnings.raise(WarningCode::WebhookGone, "crm", "second");
        warnings.raise(WarningCode::WebhookGone, "push", "other subject");
        warnings.raise(WarningCode::WebhookRejectsUsers, "push", "other code");
        warnings.clear(WarningCode::WebhookGone, "push");
        let details: Vec<String> = warnings.list(&name("n1")).into_iter().map(|warning| warning.detail).collect();
        assert_eq!(details, ["second", "other code"]);
    }

    #[test]
    fn equal_warnings_of_several_nodes_are_merged() {
        let warnings = Warnings::default();
        warnings.raise(WarningCode::DiskNearlyFull, "data", "full");
        warnings.raise_about(WarningCode::SettingsDiffer, "limits.rooms", "differs", vec![name("n3")]);
        let merged = Warning::merge(["n2", "n1"].into_iter().flat_map(|node| warnings.list(&name(node))));
        let nodes: Vec<_> = merged.iter().map(|warning| (warning.code.as_str(), warning.nodes.clone())).collect();
        assert_eq!(nodes, [("disk_nearly_full", vec![name("n1"), name("n2")]), ("settings_differ", vec![name("n3")])]);
    }
}
