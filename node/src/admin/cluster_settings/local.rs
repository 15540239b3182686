//! Builds this node's report from the settings and the keys that it uses now.

use crate::{
    webhooks,
    wire::settings::{Fingerprint, ReportVersion, SettingsReport},
};
use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use rollcall_api::{Keys, LoadedKey, keys::LOCAL_KID};
use rollcall_cluster::NodeIdentity;
use rollcall_config::{
    Auth, AuthProvider, Scope, Settings, Webhook,
    token_rules::{ClaimConditions, TokenRules},
};
use rollcall_presence::codec;
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The longest value in a report, bytes: a warning must stay readable. A longer one is cut, and ends in a hash of the whole.
const VALUE_MAX_BYTES: usize = 160;
/// The name under which the key with the `kid` `local` is compared.
pub(super) const LOCAL_KEY: &str = "auth.key_file";

/// The sources of this node's report.
pub(crate) struct LocalSettings {
    /// The settings at startup.
    pub(super) settings: Settings,
    pub(super) in_effect: Mutex<Settings>,
    identity: NodeIdentity,
    keys: Arc<Keys>,
    pub(super) cluster_keys: Mutex<Vec<Vec<u8>>>,
    /// The last valid secrets of each webhook, which stay in use while its file is unusable.
    webhook_secrets: Mutex<BTreeMap<String, Vec<Vec<u8>>>>,
}

impl LocalSettings {
    pub(crate) fn new(settings: Settings, identity: NodeIdentity, keys: Arc<Keys>, cluster_keys: Vec<Vec<u8>>) -> Self {
        let in_effect = Mutex::new(settings.clone());
        Self {
            settings,
            in_effect,
            identity,
            keys,
            cluster_keys: Mutex::new(cluster_keys),
            webhook_secrets: Mutex::default(),
        }
    }

    /// The current report, with sequence number 0. Reads the secret files of the webhooks.
    pub(super) fn report(&self) -> SettingsReport {
        let (auth, keys) = self.keys.loaded();
        let settings = Settings { auth, ..self.in_effect.lock().clone() };
        let mut values = settings.compared();
        let (mut entries, mut secrets) = (BTreeSet::new(), BTreeMap::new());
        // Both loops name every field, so that a new field does not compile until it is compared.
        for LoadedKey { kid, algorithm, mut scopes, is_default, material } in keys {
            if settings.auth.keys.iter().all(|key| key.kid != kid) {
                // The scopes of the key `local` cannot be configured, and stored reports have them without `monitor`.
                scopes.retain(|scope| *scope != Scope::Monitor);
            }
            let name = if kid == LOCAL_KID { LOCAL_KEY.to_owned() } else { format!("auth.keys[{kid}]") };
            values.insert(format!("{name} (algorithm)"), format!("{algorithm:?}"));
            values.insert(format!("{name} (scopes)"), scope_list(&scopes));
            values.insert(format!("{name} (default)"), is_default.to_string());
            secrets.insert(name.clone(), material);
            entries.insert(name);
        }
        add_token_rules(&settings.auth, &mut entries, &mut values, &mut secrets);
        for webhook in &settings.webhooks {
            let Webhook { name, url, users, events, rooms, secret_file: _, ca_file: _ } = webhook;
            let name = format!("webhooks[{name}]");
            values.insert(format!("{name}.users"), users.as_ref().map_or("none".into(), |users| format!("{users:?}")));
            values.insert(format!("{name}.events"), format!("{:?}", BTreeSet::from_iter(events)).to_lowercase());
            values.insert(format!("{name}.rooms"), format!("{:?}", BTreeSet::from_iter(rooms)));
            // Any part of a URL may be a credential.
            secrets.insert(format!("{name}.url"), url.clone().into_bytes());
            let mut in_use = self.webhook_secrets.lock();
            in_use.extend(webhooks::secrets_of(webhook).map(|read| (name.clone(), read)));
            secrets.insert(format!("{name}.secret_file"), codec::encode(&in_use.get(&name)));
            entries.insert(name);
        }
        let under = |key: &Vec<u8>| {
            let all = secrets.iter().map(|(name, secret)| (name.clone(), fingerprint(key, name, secret)));
            (fingerprint(key, "", &[]), all.collect())
        };
        let fingerprints = self.cluster_keys.lock().iter().map(under).collect();
        let generates_key = settings.auth.keys.is_empty() && settings.auth.key_file.is_none();
        SettingsReport {
            node: self.identity.node.clone(),
            raft_id: self.identity.raft_id,
            version: ReportVersion { generation: self.identity.generation, sequence: 0 },
            visibility: settings.presence.visibility,
            history_entries: settings.limits.history_entries,
            history_age_s: settings.limits.history_age_s,
            joins_with_generated_key: generates_key && !settings.cluster.join.is_empty(),
            entries,
            values: values.into_iter().map(|(name, value)| (name, shortened(value))).collect(),
            fingerprints,
        }
    }
}

/// Adds the providers, and the token rules of the keys.
fn add_token_rules(
    auth: &Auth,
    entries: &mut BTreeSet<String>,
    values: &mut BTreeMap<String, String>,
    secrets: &mut BTreeMap<String, Vec<u8>>,
) {
    for key in &auth.keys {
        let fields = rule_values(&key.token_rules());
        values.extend(fields.map(|(field, value)| (format!("auth.keys[{}] ({field})", key.kid), value)));
    }
    for provider in &auth.providers {
        // The other fields are the token rules, and `ca_file`, which is a path on this node.
        let AuthProvider {
            issuer, audience, jwks_url, audience_claim, user_claim, scope_claim, scopes, prefix, ..
        } = provider;
        let name = format!("auth.providers[{issuer}]");
        let fields = [
            ("audience", sorted(audience.iter().cloned())),
            ("audience_claim", format!("{audience_claim:?}")),
            ("user_claim", format!("{user_claim:?}")),
            ("scope_claim", format!("{scope_claim:?}")),
            ("scopes", scope_list(scopes)),
            ("prefix", format!("{:?}", prefix.as_deref().unwrap_or_default())),
        ];
        let fields = fields.into_iter().chain(rule_values(&provider.token_rules()));
        values.extend(fields.map(|(field, value)| (format!("{name}.{field}"), value)));
        // Its query may contain an API key.
        secrets.insert(format!("{name}.jwks_url"), optional(jwks_url.as_deref()).into_bytes());
        entries.insert(name);
    }
}

/// The effective value of each rule. Every field is named, so that a new field does not compile until it is compared.
fn rule_values(rules: &TokenRules) -> [(&'static str, String); 12] {
    let TokenRules {
        require,
        reject,
        groups_claim,
        groups_allow,
        groups_escape,
        groups_from_keys,
        groups_mode,
        groups_keep_s: _,
        rooms,
        rooms_claim: _,
        name_claim,
        profile_claims,
        profile_remove_missing,
    } = rules;
    // Not an entry of its own, so that the default has the same text as in stored reports.
    let removal = if *profile_remove_missing { " with profile_remove_missing" } else { "" };
    [
        ("require", condition_list(require)),
        ("reject", condition_list(reject)),
        ("groups_claim", optional(groups_claim.as_deref())),
        ("groups_allow", groups_allow.as_ref().map_or("none".into(), |names| sorted(names.iter().cloned()))),
        ("groups_escape", groups_escape.to_string()),
        ("groups_from_keys", groups_from_keys.to_string()),
        ("groups_mode", format!("{groups_mode:?}").to_lowercase()),
        ("groups_keep_s", rules.effective_groups_keep_s().to_string()),
        ("rooms", sorted(rooms.iter().cloned())),
        ("name_claim", optional(name_claim.as_deref())),
        ("profile_claims", sorted(profile_claims.iter().cloned()) + removal),
        ("rooms_claim", optional(rules.effective_rooms_claim())),
    ]
}

fn condition_list(conditions: &ClaimConditions) -> String {
    let entries = conditions.iter().map(|(claim, condition)| {
        format!("{claim:?} = {}", condition.values().map_or("true".into(), |values| sorted(values.into_iter())))
    });
    format!("{{{}}}", Vec::from_iter(entries).join(", "))
}

fn optional(text: Option<&str>) -> String {
    text.map_or("none".into(), |text| format!("{text:?}"))
}

/// A list whose order has no effect.
fn sorted(items: impl Iterator<Item = String>) -> String {
    format!("{:?}", Vec::from_iter(items.collect::<BTreeSet<_>>()))
}

fn scope_list(scopes: &[Scope]) -> String {
    sorted(scopes.iter().map(|scope| scope.name().to_owned()))
}

fn fingerprint(cluster_key: &[u8], name: &str, secret: &[u8]) -> Fingerprint {
    let mut truncated = [0; 16];
    // HMAC accepts a key of any length.
    if let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(cluster_key) {
        mac.update(&codec::encode(&("rollcall settings fingerprint", name, secret)));
        truncated.copy_from_slice(&mac.finalize().into_bytes()[..16]);
    }
    Fingerprint(truncated)
}

fn shortened(value: String) -> String {
    if value.len() <= VALUE_MAX_BYTES {
        return value;
    }
    let hash = base16ct::lower::encode_string(&Sha256::digest(&value)[..8]);
    let end = (0..=VALUE_MAX_BYTES).rev().find(|end| value.is_char_boundary(*end)).unwrap_or(0);
    format!("{}… (hash {hash})", &value[..end])
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::NodeName;

    #[test]
    fn the_generated_key_is_reported_as_by_a_node_without_the_monitor_scope() {
        let keys = Arc::new(Keys::load(&Auth::default(), Some(&[b'k'; 32])).unwrap());
        let node = NodeName::new("n1").unwrap();
        let identity = NodeIdentity {
            cluster_id: "c".into(),
            node,
            raft_id: 1,
            generation: 1,
            is_first_start: true,
            is_readmitted: false,
            is_founder: true,
        };
        let report = LocalSettings::new(Settings::default(), identity, keys, Vec::new()).report();
        assert_eq!(report.values[&format!("{LOCAL_KEY} (scopes)")], r#"["admin", "service", "user"]"#);
    }

    #[test]
    fn the_url_of_a_key_set_is_compared_as_a_secret() {
        let provider = r#"{"issuer":"idp","audience":["app"],"jwks_url":"https://keys.example/?apikey=hunter2"}"#;
        let auth = Auth { providers: vec![serde_json::from_str(provider).unwrap()], ..Auth::default() };
        let (mut values, mut secrets) = (BTreeMap::new(), BTreeMap::new());
        add_token_rules(&auth, &mut BTreeSet::new(), &mut values, &mut secrets);
        assert!(values.values().all(|value| !value.contains("hunter2")), "{values:?}");
        assert!(String::from_utf8_lossy(&secrets["auth.providers[idp].jwks_url"]).contains("hunter2"));
    }
}
