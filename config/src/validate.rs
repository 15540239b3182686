//! Validates settings: each value against its constraint, and values that depend on each other.
//!
//! An error lists all violations at once, with their values, so that a file can be fixed in one pass.

use crate::{
    auth_rules,
    printable::redact_url,
    room_patterns::{PATTERNS_MAX, RoomPattern},
    settings::{Settings, Webhook, WebhookEvents},
    table::{as_toml, table},
};
use rollcall_presence::{NodeName, UserId};
use std::{collections::BTreeSet, fmt, path::PathBuf};

/// Why settings are rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct InvalidSettings {
    /// The broken rules, at least one.
    pub violations: Vec<InvalidSetting>,
}

impl fmt::Display for InvalidSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, violation) in self.violations.iter().enumerate() {
            if i > 0 {
                f.write_str("\n")?;
            }
            f.write_str(&violation.rule)?;
        }
        Ok(())
    }
}

/// One broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidSetting {
    /// The settings that the rule is about.
    pub keys: Vec<&'static str>,
    /// The values and the rule: `cluster.election_ms (300) must be at least 3 × cluster.heartbeat_ms (200)`.
    pub rule: String,
}

impl Settings {
    /// Checks all rules.
    ///
    /// # Errors
    /// [`InvalidSettings`] with all broken rules.
    pub fn validate(&self) -> Result<(), InvalidSettings> {
        let mut violations = self.constraint_violations();
        violations.extend(self.bad_pairs());
        let peer = &self.peer;
        let files = [
            ("peer.certificate", &peer.certificate),
            ("peer.private_key", &peer.private_key),
            ("peer.authorities", &peer.authorities),
        ];
        violations.extend(bad_certificates(&files));
        let http = [("http.certificate", &self.http.certificate), ("http.private_key", &self.http.private_key)];
        violations.extend(bad_certificates(&http));
        violations.extend(self.unreachable_peer());
        violations.extend(self.bad_keys());
        let auth = auth_rules::violations(&self.auth).into_iter();
        violations.extend(auth.map(|(key, rule)| InvalidSetting { keys: vec![key], rule }));
        violations.extend(self.bad_webhooks());
        violations.extend(self.bad_retention());
        if violations.is_empty() { Ok(()) } else { Err(InvalidSettings { violations }) }
    }

    fn constraint_violations(&self) -> Vec<InvalidSetting> {
        let values = self.as_value();
        let mut violations = Vec::new();
        for row in table() {
            let value = values.find_ref(row.key);
            if value.is_some_and(|v| row.constraint.allows(v)) {
                continue;
            }
            let found = value.map_or_else(|| "unreadable".into(), as_toml);
            violations.push(InvalidSetting {
                keys: vec![row.key],
                rule: format!("{} ({found}) must be {}", row.key, row.constraint.rule()),
            });
        }
        violations
    }

    fn bad_pairs(&self) -> Vec<InvalidSetting> {
        let mut violations = Vec::new();
        let mut require = |holds: bool, keys: [&'static str; 2], rule: String| {
            if !holds {
                violations.push(InvalidSetting { keys: keys.to_vec(), rule });
            }
        };
        let (election, heartbeat) = (self.cluster.election_ms, self.cluster.heartbeat_ms);
        require(
            election >= heartbeat.saturating_mul(3),
            ["cluster.election_ms", "cluster.heartbeat_ms"],
            format!("cluster.election_ms ({election}) must be at least 3 × cluster.heartbeat_ms ({heartbeat})"),
        );
        let (ttl, heartbeat) = (self.presence.session_ttl_ms, self.presence.heartbeat_ms);
        require(
            ttl >= heartbeat.saturating_mul(2),
            ["presence.session_ttl_ms", "presence.heartbeat_ms"],
            format!("presence.session_ttl_ms ({ttl}) must be at least 2 × presence.heartbeat_ms ({heartbeat})"),
        );
        let (http, peer) = (&self.http.listen, &self.peer.listen);
        require(
            http != peer || http.ends_with(":0"),
            ["http.listen", "peer.listen"],
            format!("http.listen ({http:?}) must differ from peer.listen ({peer:?})"),
        );
        let ops = self.http.ops_listen.as_ref();
        require(
            ops != Some(peer) || peer.ends_with(":0"),
            ["http.ops_listen", "peer.listen"],
            format!("http.ops_listen ({peer:?}) must differ from peer.listen ({peer:?})"),
        );
        violations
    }

    /// A node that joins others must give them an address they can connect to. `0.0.0.0` and `[::]` are not such
    /// addresses.
    fn unreachable_peer(&self) -> Option<InvalidSetting> {
        let (listen, join) = (&self.peer.listen, &self.cluster.join);
        let is_wildcard = ["0.0.0.0:", "[::]:"].iter().any(|any| listen.starts_with(any));
        if !is_wildcard || join.is_empty() || self.peer.advertise.is_some() {
            return None;
        }
        let rule = format!(
            "peer.listen ({listen:?}) is a wildcard address that other nodes cannot connect to: peer.advertise \
             (none) must be set together with cluster.join ({join:?})"
        );
        Some(InvalidSetting { keys: vec!["peer.listen", "peer.advertise", "cluster.join"], rule })
    }

    fn bad_retention(&self) -> Option<InvalidSetting> {
        let rule = match (&self.retention.user_prefix, self.retention.inactive_s) {
            (Some(prefix), None) => format!("retention.user_prefix ({prefix:?}) requires retention.inactive_s (none)"),
            (None, Some(seconds)) => format!("retention.inactive_s ({seconds}) requires retention.user_prefix (none)"),
            (Some(prefix), _) if UserId::new(prefix).is_err() => {
                format!("retention.user_prefix ({prefix:?}) must be a user id prefix, such as \"guest-\"")
            }
            _ => return None,
        };
        Some(InvalidSetting { keys: vec!["retention.user_prefix", "retention.inactive_s"], rule })
    }

    fn bad_webhooks(&self) -> Vec<InvalidSetting> {
        let mut violations = Vec::new();
        let mut reject = |rule: String| violations.push(InvalidSetting { keys: vec!["webhooks"], rule });
        let mut seen = BTreeSet::new();
        if self.webhooks.len() > WEBHOOKS_MAX {
            reject(format!("webhooks has {} entries, but must have at most {WEBHOOKS_MAX}", self.webhooks.len()));
        }
        for (i, webhook) in self.webhooks.iter().enumerate() {
            let (name, url) = (&webhook.name, &webhook.url);
            if NodeName::new(name).is_err() {
                reject(format!("webhooks[{i}].name ({name:?}) must be 1 to 64 bytes of A-Z a-z 0-9 . _ -"));
            }
            if !seen.insert(name) {
                reject(format!("webhooks[{i}].name ({name:?}) must be unique; an earlier webhook uses it"));
            }
            let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
            let is_host =
                |host: &str| host.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[') && has_valid_port(host);
            if !host.is_some_and(is_host) {
                let url = redact_url(url);
                reject(format!("webhooks[{i}].url ({url:?}) must be a URL, such as https://crm.example.net/presence"));
            }
            if let Some(users) = webhook.users.as_ref().filter(|users| UserId::new(users).is_err()) {
                reject(format!("webhooks[{i}].users ({users:?}) must be a user id prefix, such as \"eu-\""));
            }
            if webhook.secret_file.as_os_str().is_empty() {
                reject(format!("webhooks[{i}].secret_file (\"\") must be a path"));
            }
            if webhook.ca_file.as_ref().is_some_and(|file| file.as_os_str().is_empty()) {
                reject(format!("webhooks[{i}].ca_file (\"\") must be a path"));
            }
            bad_webhook_events(webhook).into_iter().for_each(|rule| reject(format!("webhooks[{i}].{rule}")));
        }
        violations
    }

    fn bad_keys(&self) -> Vec<InvalidSetting> {
        let mut violations = Vec::new();
        let mut reject = |rule: String| violations.push(InvalidSetting { keys: vec!["auth.keys"], rule });
        let mut seen = BTreeSet::new();
        for (i, key) in self.auth.keys.iter().enumerate() {
            let kid = &key.kid;
            if kid.is_empty() || kid.len() > KID_MAX_BYTES || !kid.bytes().all(|b| b.is_ascii_graphic()) {
                reject(format!("auth.keys[{i}].kid ({kid:?}) must be 1 to {KID_MAX_BYTES} visible ASCII characters"));
            }
            if !seen.insert(kid) {
                reject(format!("auth.keys[{i}].kid ({kid:?}) must be unique; an earlier key uses it"));
            }
            if key.file.as_os_str().is_empty() {
                reject(format!("auth.keys[{i}].file (\"\") must be a path"));
            }
            if key.scopes.is_empty() {
                reject(format!("auth.keys[{i}].scopes ([]) must name at least one scope"));
            }
            if kid == "local" && self.auth.key_file.is_some() {
                reject(format!("auth.keys[{i}].kid (\"local\") must not be \"local\" when auth.key_file is set"));
            }
        }
        let default: Vec<&str> = self.auth.keys.iter().filter(|k| k.default).map(|k| k.kid.as_str()).collect();
        if let [first, second, ..] = default[..] {
            reject(format!(
                "auth.keys: at most one key may be the default; {first:?} and {second:?} both have default = true"
            ));
        }
        violations
    }
}

/// The files of a certificate must be given together or not at all.
fn bad_certificates(files: &[(&'static str, &Option<PathBuf>)]) -> Option<InvalidSetting> {
    let given = files.iter().filter(|(_, file)| file.is_some()).count();
    if given == 0 || given == files.len() {
        return None;
    }
    let value = |file: &Option<PathBuf>| file.as_ref().map_or_else(|| "none".into(), |f| format!("{f:?}"));
    let found: Vec<String> = files.iter().map(|(key, file)| format!("{key} ({})", value(file))).collect();
    let rule = format!("{} must be set together or not at all", found.join(", "));
    Some(InvalidSetting { keys: files.iter().map(|(key, _)| *key).collect(), rule })
}

/// Longest `kid`, bytes. Every token's header contains it.
const KID_MAX_BYTES: usize = 128;
/// The rules that a webhook's `events` and `rooms` break, each starting with the name of the field.
fn bad_webhook_events(Webhook { events, rooms, .. }: &Webhook) -> Vec<String> {
    let mut rules = Vec::new();
    if events.is_empty() {
        rules.push("events ([]) must contain \"presence\", \"rooms\" or both".to_owned());
    }
    match (events.contains(&WebhookEvents::Rooms), rooms.len()) {
        (true, 0) => rules.push("rooms is required with the events \"rooms\", such as rooms = [\"call-*\"]".into()),
        (false, 1..) => rules.push("rooms has no effect; add \"rooms\" to the webhook's events".into()),
        (true, count) if count > PATTERNS_MAX => {
            rules.push(format!("rooms has {count} entries, but must have at most {PATTERNS_MAX}"));
        }
        _ => {}
    }
    for (i, pattern) in rooms.iter().enumerate() {
        rules.extend(RoomPattern::parse(pattern).err().map(|error| format!("rooms[{i}] ({pattern:?}) {error}")));
    }
    rules
}

/// The maximum number of webhooks. Each one reads the whole change feed.
const WEBHOOKS_MAX: usize = 16;

/// Whether an address without its scheme has no port, or one that exists.
fn has_valid_port(address: &str) -> bool {
    let host = address.split(['/', '?', '#']).next().unwrap_or_default();
    let port = host.rsplit_once(':').map(|(_, port)| port).filter(|port| !port.contains([']', '@']));
    port.is_none_or(|port| port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Algorithm, AuthKey};

    fn rejection(change: impl FnOnce(&mut Settings)) -> String {
        let mut settings = Settings::default();
        change(&mut settings);
        settings.validate().unwrap_err().to_string()
    }

    #[test]
    fn the_defaults_are_valid() {
        assert_eq!(Settings::default().validate(), Ok(()));
    }

    #[test]
    fn an_error_names_both_values_and_the_rule() {
        assert_eq!(
            rejection(|s| s.cluster.election_ms = 300),
            "cluster.election_ms (300) must be at least 3 × cluster.heartbeat_ms (200)"
        );
        assert_eq!(
            rejection(|s| s.presence.session_ttl_ms = 50_000),
            "presence.session_ttl_ms (50000) must be at least 2 × presence.heartbeat_ms (30000)"
        );
        assert_eq!(
            rejection(|s| s.peer.listen = "127.0.0.1:7700".into()),
            "http.listen (\"127.0.0.1:7700\") must differ from peer.listen (\"127.0.0.1:7700\")"
        );
    }

    #[test]
    fn a_joining_node_must_advertise_a_dialable_address() {
        let join = |s: &mut Settings| {
            s.peer.listen = "0.0.0.0:7701".into();
            s.cluster.join = vec!["10.0.0.1:7701".into()];
        };
        let rejection = rejection(join);
        assert!(rejection.contains("\"0.0.0.0:7701\"") && rejection.contains("10.0.0.1:7701"), "{rejection}");
        let mut settings = Settings::default();
        join(&mut settings);
        settings.peer.advertise = Some("10.0.0.2:7701".into());
        assert_eq!(settings.validate(), Ok(()));
    }

    #[test]
    fn a_webhook_needs_a_unique_name_a_url_and_a_secret() {
        let hook = |name: &str, url: &str| Webhook {
            name: name.into(),
            url: url.into(),
            secret_file: "s".into(),
            ca_file: None,
            users: None,
            events: vec![WebhookEvents::Presence],
            rooms: Vec::new(),
        };
        let url = "https://crm.example.net/presence";
        assert!(rejection(|s| s.webhooks = vec![hook("a b", url)]).contains("webhooks[0].name (\"a b\")"));
        assert!(rejection(|s| s.webhooks = vec![hook("a", url), hook("a", url)]).contains("must be unique"));
        for bad in ["crm.example.net", "http://127.0.0.1:99999/x", "http://[::1]:x"] {
            assert!(rejection(|s| s.webhooks = vec![hook("a", bad)]).contains("must be a URL, such as https"), "{bad}");
        }
        assert!(
            rejection(|s| s.webhooks = vec![Webhook { users: Some("a b".into()), ..hook("a", url) }])
                .contains("user id prefix")
        );
        assert!(
            rejection(|s| s.webhooks = vec![Webhook { secret_file: "".into(), ..hook("a", url) }]).contains("path")
        );
    }

    #[test]
    fn an_out_of_range_value_is_reported_with_its_limit() {
        assert_eq!(rejection(|s| s.cluster.partitions = 1_025), "cluster.partitions (1025) must be 1 to 1024");
        assert_eq!(rejection(|s| s.cluster.partitions = 0), "cluster.partitions (0) must be 1 to 1024");
        assert_eq!(rejection(|s| s.cluster.replication = 2), "cluster.replication (2) must be 1 or 3 or 5");
        assert_eq!(
            rejection(|s| s.presence.grace_ms = 3_600_001),
            "presence.grace_ms (3600001) must be 0 to 3600000 ms"
        );
        assert_eq!(rejection(|s| s.http.listen = "7700".into()), "http.listen (\"7700\") must be host:port");
        assert_eq!(
            rejection(|s| s.node.name = "node one".into()),
            "node.name (\"node one\") must be 1 to 64 bytes of A-Z a-z 0-9 . _ -"
        );
        assert!(rejection(|s| s.cluster.join = vec!["n2".into()]).starts_with("cluster.join ([\"n2\"]) must be"));
        assert!(
            rejection(|s| s.http.allowed_origins = vec!["https://a/".into()]).starts_with("http.allowed_origins (")
        );
    }

    #[test]
    fn all_violated_rules_are_reported_together() {
        let rejection = rejection(|s| {
            s.limits.sessions = 0;
            s.cluster.replication = 4;
            s.log.filter = String::new();
        });
        assert_eq!(rejection.lines().count(), 3, "{rejection}");
    }

    #[test]
    fn certificate_files_must_be_set_together() {
        let alone = rejection(|s| s.http.certificate = Some("c.pem".into()));
        assert_eq!(alone, "http.certificate (\"c.pem\"), http.private_key (none) must be set together or not at all");
        assert!(rejection(|s| s.peer.private_key = Some("k".into())).contains("peer.authorities (none)"));
    }

    #[test]
    fn key_ids_are_unique_and_at_most_one_key_is_the_default() {
        let key = |kid: &str, default| AuthKey { default, ..AuthKey::new(kid, Algorithm::HS256, "k") };
        assert!(rejection(|s| s.auth.keys = vec![key("a", false), key("a", false)]).contains("must be unique"));
        assert!(rejection(|s| s.auth.keys = vec![key("a", true), key("b", true)]).contains("\"a\" and \"b\""));
        assert!(rejection(|s| s.auth.keys = vec![key("", false)]).contains("auth.keys[0].kid (\"\")"));
        let both = rejection(|s| {
            s.auth.keys = vec![key("local", false)];
            s.auth.key_file = Some("k".into());
        });
        assert!(both.contains("auth.key_file"), "{both}");
    }
}
