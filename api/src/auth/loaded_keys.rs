//! Describes the keys that are in use, so that a node can compare them with those of other nodes.

use super::keys::Keys;
use jsonwebtoken::DecodingKeyKind;
use rollcall_config::{Algorithm, Auth, Scope};

/// A key that is in use. It has no `Debug`, because `material` may be a secret.
pub struct LoadedKey {
    pub kid: String,
    pub algorithm: Algorithm,
    /// The scopes that it may grant.
    pub scopes: Vec<Scope>,
    /// Whether it verifies tokens without a `kid`.
    pub is_default: bool,
    /// The secret or the public key. It does not depend on how the file was saved.
    pub material: Vec<u8>,
}

impl Keys {
    /// The keys in use, and the settings that they were last loaded from.
    pub fn loaded(&self) -> (Auth, Vec<LoadedKey>) {
        let active = self.active.read().clone();
        let set = &active.set;
        let keys = set.by_kid.iter().map(|(kid, key)| LoadedKey {
            kid: kid.clone(),
            algorithm: key.algorithm,
            scopes: key.policy.grants.clone(),
            is_default: set.find(None).is_some_and(|default| default.fingerprint.kid == *kid),
            material: match key.trimmed.as_ref().unwrap_or(&key.decoding).kind() {
                DecodingKeyKind::SecretOrDer(bytes) => bytes.clone(),
                DecodingKeyKind::RsaModulusExponent { n, e } => [&n[..], &e[..]].concat(),
            },
        });
        (set.auth.clone(), keys.collect())
    }
}
