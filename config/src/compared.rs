//! Which settings must be the same on all nodes of a cluster.
//!
//! Every setting is compared unless it is listed here, so a new setting is compared by default.

use crate::{
    settings::Settings,
    table::{as_toml, table},
};
use figment::value::Value;
use std::collections::BTreeMap;

/// Settings that are specific to one node, its host or its network addresses.
const LOCAL: &[&str] = &[
    "node.name",
    "node.zone",
    "node.data_dir",
    "node.watch_config",
    "http.listen",
    "http.advertise",
    "http.ops_listen",
    "http.certificate",
    "http.private_key",
    "http.header_timeout_ms",
    "http.keep_alive_timeout_ms",
    "http.body_timeout_ms",
    "http.shutdown_delay_ms",
    "http.trusted_proxies",
    "peer.listen",
    "peer.advertise",
    "peer.certificate",
    "peer.private_key",
    "peer.authorities",
    "cluster.name", // only a node's first join checks it
    "cluster.join",
    "cluster.replication", // only the node that creates the cluster uses it
    "cluster.auto_finalize",
    "cluster.await_restore", // only the node that creates the cluster uses it
    "cluster.key_file",
    "cluster.old_key_file",
    "limits.bulk_work_per_core",
    "limits.connections",
    "limits.connects_in_flight",
    "limits.heads_in_flight",
    "limits.memory_bytes",
    "limits.resident_bytes",
    "limits.store_cache_bytes",
    "limits.compaction_s",
    "log.format",
    "log.filter",
    "log.slow_request_ms",
];

/// Settings that name files, may contain credentials or are lists of tables. The node compares them entry by entry, and secrets by fingerprint.
const WITH_SECRETS: &[&str] = &["auth.keys", "auth.key_file", "auth.providers", "webhooks"];

impl Settings {
    /// The settings that nodes compare by value, in TOML syntax. Lists are sorted, because their order has no effect.
    pub fn compared(&self) -> BTreeMap<String, String> {
        let values = self.as_value();
        let keys = table().map(|row| row.key).filter(|key| !LOCAL.contains(key) && !WITH_SECRETS.contains(key));
        keys.filter_map(|key| Some((key.to_owned(), normalized(values.find_ref(key)?)))).collect()
    }
}

fn normalized(value: &Value) -> String {
    let Some(items) = value.as_array() else { return as_toml(value) };
    let mut items: Vec<String> = items.iter().map(as_toml).collect();
    items.sort_unstable();
    items.dedup();
    format!("[{}]", items.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{Constraint, row};

    #[test]
    fn every_setting_is_compared_or_listed_and_no_path_is_compared() {
        let compared = Settings::default().compared();
        assert!(LOCAL.iter().chain(WITH_SECRETS).all(|key| row(key).is_some()));
        assert_eq!(compared.len() + LOCAL.len() + WITH_SECRETS.len(), table().count());
        for key in compared.keys() {
            let constraint = row(key).unwrap().constraint;
            assert!(
                !matches!(constraint, Constraint::Path | Constraint::OptionalPath { .. }),
                "{key} is a path: list it"
            );
        }
    }

    #[test]
    fn list_order_is_ignored_in_comparisons() {
        let with = |origins: &[&str]| {
            let mut settings = Settings::default();
            settings.http.allowed_origins = origins.iter().map(|origin| (*origin).to_owned()).collect();
            settings.compared()
        };
        assert_eq!(with(&["https://a", "https://b"]), with(&["https://b", "https://a"]));
        assert_ne!(with(&["https://a", "https://b"]), with(&["https://a"]));
    }
}
