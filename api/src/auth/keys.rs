//! The keys that verify tokens. They are read from the files that the settings name. Each key has one algorithm and a list of
//! scopes that it may grant.
//!
//! A reload replaces the whole set at once, so a verification never sees a mix of two sets. Open connections are then notified to
//! check whether the key that signed their token is still valid.

use super::{
    claims::ClaimRules,
    key_changes::{KeyChangeListener, KeyChanges},
    permitted_rooms::PermittedRooms,
    rejection_log::RejectionLog,
    token::{self, Identity, TokenError, VerifiedToken},
    token_cache::TokenCache,
};
use crate::clock::TokenClock;
use jsonwebtoken::DecodingKey;
use parking_lot::RwLock;
use rollcall_config::{Algorithm, Auth, Limits, Scope, text_file};
use sha2::{Digest, Sha256};
use std::{
    collections::HashMap,
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

/// The shortest HMAC secret, bytes: the length of the hash.
pub const HMAC_MIN_BYTES: usize = 32;
/// The largest key file, bytes. This fits an RSA key of 16,384 bits in PEM.
const FILE_MAX_BYTES: u64 = 16 * 1_024;
/// The `kid` of the generated key.
pub const LOCAL_KID: &str = "local";

/// Why keys could not be loaded. Keys that are already in use stay in use.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// A key file cannot be read.
    #[error("key {kid}: cannot read {}: {source}", file.display())]
    Unreadable {
        /// The `kid` of the key.
        kid: String,
        /// The path of the file.
        file: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A key file does not contain a key for its algorithm.
    #[error("key {kid}: {} is not a PEM public key for {algorithm:?}: {why}", file.display())]
    NotAKey {
        /// The `kid` of the key.
        kid: String,
        /// The path of the file.
        file: PathBuf,
        /// The configured algorithm.
        algorithm: Algorithm,
        /// The cause.
        why: String,
    },
    /// A key file is too large to be a key.
    #[error("key {kid}: {} is too large for a key file (over {FILE_MAX_BYTES} bytes)", file.display())]
    TooLarge {
        /// The `kid` of the key.
        kid: String,
        /// The path of the file.
        file: PathBuf,
    },
    /// An HMAC secret is too short.
    #[error("key {kid}: the secret{} is {bytes} bytes long; it must be at least {HMAC_MIN_BYTES}", within(file.as_deref()))]
    TooShort {
        /// The `kid` of the key.
        kid: String,
        /// The path of the file, if it is known.
        file: Option<PathBuf>,
        /// The length of the secret, bytes.
        bytes: usize,
    },
    /// The HMAC secret is public key material.
    #[error(
        "key {kid}: {} a public key or certificate, which anyone could use as an HMAC secret to forge tokens: \
         list it under [[auth.keys]] with its algorithm (ES256, EdDSA or RS256), or replace it with a secret",
        file.as_ref().map_or_else(|| "the file contains".into(), |file| format!("{} contains", file.display()))
    )]
    PublicKeyAsSecret {
        /// The `kid` of the key.
        kid: String,
        /// The path of the file, if it is known.
        file: Option<PathBuf>,
    },
    /// Two keys have the same `kid`.
    #[error("key {0} is configured twice; each kid must be unique")]
    DuplicateKid(String),
    /// Two keys are marked as the default.
    #[error("keys {0} and {1} are both marked as the default; only one can be")]
    MultipleDefaults(String, String),
    /// No key is configured.
    #[error("no key is configured: add one under [[auth.keys]], or pass --auth-key")]
    None,
}

impl KeysError {
    /// The same error for a local key that was read from `path`.
    #[must_use]
    pub fn with_local_path(self, path: Option<&Path>) -> Self {
        match self {
            Self::TooShort { kid, file: None, bytes } => Self::TooShort { kid, file: path.map(Path::to_owned), bytes },
            Self::PublicKeyAsSecret { kid, file: None } => {
                Self::PublicKeyAsSecret { kid, file: path.map(Path::to_owned) }
            }
            other => other,
        }
    }
}

fn within(file: Option<&Path>) -> String {
    file.map_or_else(String::new, |file| format!(" in {}", file.display()))
}

/// Identifies the key that signed a token: its `kid`, and a digest of the key material and of all settings that decide whether a
/// token is valid.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyFingerprint {
    pub(crate) kid: String,
    digest: [u8; 32],
}

impl KeyFingerprint {
    fn new(kid: &str, algorithm: Algorithm, material: &[u8], auth: &Auth) -> Self {
        let mut digest = Sha256::new();
        let required = |text: &Option<String>| format!("{text:?}");
        let unconfigured = auth.refuse_unconfigured_audience.to_string();
        for part in [format!("{algorithm:?}"), required(&auth.issuer), required(&auth.audience), unconfigured] {
            digest.update((part.len() as u64).to_le_bytes());
            digest.update(part);
        }
        digest.update(material);
        Self { kid: kid.to_owned(), digest: digest.finalize().into() }
    }
}

/// One key, with the scopes that it may grant.
pub(crate) struct Key {
    pub(crate) fingerprint: Arc<KeyFingerprint>,
    pub(crate) decoding: DecodingKey,
    /// The same secret without surrounding quotes or whitespace, if the file has any.
    pub(crate) trimmed: Option<DecodingKey>,
    pub(crate) algorithm: Algorithm,
    pub(crate) grants: Vec<Scope>,
}

/// The keys of one load.
#[derive(Default)]
pub(crate) struct KeySet {
    pub(super) by_kid: HashMap<String, Arc<Key>>,
    default: Option<Arc<Key>>,
    /// The claims that the settings require.
    pub(crate) claim_rules: ClaimRules,
    /// The settings that the set was loaded from.
    pub(super) auth: Auth,
    verified: TokenCache,
    /// Set once the warning about unchecked audiences was logged.
    audience_warned: OnceLock<()>,
}

impl KeySet {
    /// The key with this `kid`, or the default key if there is no `kid`.
    pub(crate) fn find(&self, kid: Option<&str>) -> Option<&Arc<Key>> {
        kid.map_or(self.default.as_ref(), |kid| self.by_kid.get(kid))
    }

    /// Logs a warning, once for each set, that tokens name an audience that is not checked.
    pub(crate) fn warn_unchecked_audience(&self) {
        self.audience_warned.get_or_init(|| {
            tracing::warn!(
                "tokens have an aud claim that is not checked: set auth.audience, or tokens for other services \
                 will be accepted"
            );
        });
    }

    fn load(auth: &Auth, local: Option<&[u8]>) -> Result<Self, KeysError> {
        let mut keys = Self { claim_rules: ClaimRules::new(auth), auth: auth.clone(), ..Self::default() };
        let mut default: Option<Arc<Key>> = None;
        for key in &auth.keys {
            let content = read(&key.kid, &key.file)?;
            let decoding = decoding(&key.kid, key.algorithm, &key.file, &content)?;
            let fingerprint = KeyFingerprint::new(&key.kid, key.algorithm, secret_of(&content), auth);
            let trimmed = if key.algorithm == Algorithm::HS256 { trimmed(&key.kid, &content) } else { None };
            let loaded = keys.add(fingerprint, (decoding, trimmed), key.algorithm, key.scopes.clone())?;
            if key.default {
                if let Some(other) = &default {
                    return Err(KeysError::MultipleDefaults(other.fingerprint.kid.clone(), key.kid.clone()));
                }
                default = Some(loaded);
            }
        }
        let file = auth.key_file.as_ref().map(|file| read(LOCAL_KID, file)).transpose()?;
        if let Some(secret) = file.as_deref().or(local) {
            let all = vec![Scope::User, Scope::Service, Scope::Admin];
            let fingerprint = KeyFingerprint::new(LOCAL_KID, Algorithm::HS256, secret_of(secret), auth);
            let secrets = (hmac(LOCAL_KID, auth.key_file.as_deref(), secret)?, trimmed(LOCAL_KID, secret));
            let loaded = keys.add(fingerprint, secrets, Algorithm::HS256, all)?;
            default = default.or(Some(loaded));
        }
        if keys.by_kid.is_empty() {
            return Err(KeysError::None);
        }
        keys.default = default;
        Ok(keys)
    }

    fn add(
        &mut self,
        fingerprint: KeyFingerprint,
        (decoding, trimmed): (DecodingKey, Option<DecodingKey>),
        algorithm: Algorithm,
        grants: Vec<Scope>,
    ) -> Result<Arc<Key>, KeysError> {
        let key = Arc::new(Key { fingerprint: Arc::new(fingerprint), decoding, trimmed, algorithm, grants });
        match self.by_kid.insert(key.fingerprint.kid.clone(), key.clone()) {
            None => Ok(key),
            Some(_) => Err(KeysError::DuplicateKid(key.fingerprint.kid.clone())),
        }
    }
}

fn read(kid: &str, file: &PathBuf) -> Result<Vec<u8>, KeysError> {
    let unreadable = |source| KeysError::Unreadable { kid: kid.to_owned(), file: file.clone(), source };
    if std::fs::metadata(file).map_err(unreadable)?.len() > FILE_MAX_BYTES {
        return Err(KeysError::TooLarge { kid: kid.to_owned(), file: file.clone() });
    }
    std::fs::read(file).map_err(unreadable)
}

/// The HMAC secret in a key file: the content without one trailing newline. A binary secret that would be too short without its
/// last bytes is kept whole.
#[must_use]
pub fn secret_of(content: &[u8]) -> &[u8] {
    let line = content.strip_suffix(b"\n").unwrap_or(content);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let is_raw = line.len() < HMAC_MIN_BYTES && content.len() >= HMAC_MIN_BYTES && std::str::from_utf8(line).is_err();
    if is_raw { content } else { line }
}

fn hmac(kid: &str, file: Option<&Path>, content: &[u8]) -> Result<DecodingKey, KeysError> {
    let secret = secret_of(content);
    let text = text_file::decode(content).unwrap_or_default();
    if text.contains("-----BEGIN") && (text.contains("PUBLIC KEY-----") || text.contains("CERTIFICATE-----")) {
        return Err(KeysError::PublicKeyAsSecret { kid: kid.to_owned(), file: file.map(Path::to_owned) });
    }
    if secret.len() < HMAC_MIN_BYTES {
        return Err(KeysError::TooShort { kid: kid.to_owned(), file: file.map(Path::to_owned), bytes: secret.len() });
    }
    Ok(DecodingKey::from_secret(secret))
}

/// The secret in `content` without surrounding quotes, whitespace or byte-order mark, if it is text and has any of these. Developers
/// omit them when they copy the secret into their backend.
#[must_use]
pub fn bare_secret_of(content: &[u8]) -> Option<String> {
    let secret = text_file::bare_secret(content)?;
    let differs = secret.len() >= HMAC_MIN_BYTES && secret.as_bytes() != secret_of(content);
    differs.then_some(secret)
}

/// The key for tokens that are signed with the bare secret, if that differs from the file's content.
fn trimmed(kid: &str, content: &[u8]) -> Option<DecodingKey> {
    let secret = bare_secret_of(content)?;
    tracing::warn!(
        kid,
        "the key file has quotes, whitespace or a byte-order mark around the secret, or is UTF-16; tokens signed \
         with either the raw content or the bare secret are accepted. Save only the secret, as UTF-8"
    );
    Some(DecodingKey::from_secret(secret.as_bytes()))
}

fn decoding(kid: &str, algorithm: Algorithm, file: &Path, content: &[u8]) -> Result<DecodingKey, KeysError> {
    let pem = text_file::pem(content);
    let content = if algorithm == Algorithm::HS256 { content } else { &pem };
    let key = match algorithm {
        Algorithm::HS256 => return hmac(kid, Some(file), content),
        Algorithm::ES256 => DecodingKey::from_ec_pem(content),
        Algorithm::EdDSA => DecodingKey::from_ed_pem(content),
        Algorithm::RS256 => DecodingKey::from_rsa_pem(content),
    };
    let not_a_key = |why: String| KeysError::NotAKey { kid: kid.to_owned(), file: file.to_owned(), algorithm, why };
    let key = key.map_err(|e| not_a_key(e.to_string()))?;
    // A key may parse and still be unable to verify, for example a private key or one of another curve. Without this check it
    // would reject every token later.
    token::check_usable(algorithm, &key).map_err(|e| not_a_key(e.to_string()))?;
    Ok(key)
}

/// The keys that are in use now.
pub struct Keys {
    pub(super) set: RwLock<Arc<KeySet>>,
    changes: Arc<KeyChanges>,
    clock: TokenClock,
    /// `limits.rooms`, which also limits the `rooms` claim.
    rooms_limit: u32,
    // One log limit for each kind, so that a flood of one kind does not hide the others.
    rejections: RejectionLog,
    dropped_scopes: RejectionLog,
    invalid_rooms: RejectionLog,
}

impl Keys {
    /// Loads the keys that the settings name. `local` is the content of the generated key's file. It gets the `kid` `local` and
    /// all scopes, unless the settings name another file for it.
    ///
    /// # Errors
    /// [`KeysError`], which names the key and the problem.
    pub fn load(auth: &Auth, local: Option<&[u8]>) -> Result<Self, KeysError> {
        let set = RwLock::new(Arc::new(KeySet::load(auth, local)?));
        Ok(Self {
            set,
            changes: Arc::default(),
            clock: TokenClock::default(),
            rooms_limit: Limits::default().rooms,
            rejections: RejectionLog::default(),
            dropped_scopes: RejectionLog::default(),
            invalid_rooms: RejectionLog::default(),
        })
    }

    /// Sets `limits.rooms`: a `rooms` claim may have that many entries.
    #[must_use]
    pub fn with_rooms_limit(self, rooms_limit: u32) -> Self {
        Self { rooms_limit, ..self }
    }

    /// Uses `clock` to check token times. A node passes the cluster time, which is correct even if its own clock is wrong.
    #[must_use]
    pub fn with_clock(self, clock: TokenClock) -> Self {
        Self { clock, ..self }
    }

    /// Loads the keys again and replaces the current set. Tokens of removed keys are rejected from then on. Open connections that
    /// depend on a removed key end within two seconds.
    ///
    /// # Errors
    /// [`KeysError`]; the keys in use stay.
    pub fn reload(&self, auth: &Auth, local: Option<&[u8]>) -> Result<(), KeysError> {
        let keys = Arc::new(KeySet::load(auth, local)?);
        *self.set.write() = keys;
        self.changes.notify();
        Ok(())
    }

    /// Returns the identity that a token proves.
    pub(crate) fn verify(&self, token: &str) -> Result<Arc<Identity>, TokenError> {
        let keys = self.set.read().clone();
        let now = self.clock.now_ms();
        if let Some(identity) = keys.verified.look_up(token, now) {
            return Ok(identity);
        }
        let verified = token::verify(&keys, token, now, self.rooms_limit).map_err(|rejected| self.reject(rejected))?;
        self.log_ignored_claims(&verified);
        let identity = Arc::new(verified.identity);
        keys.verified.remember(token, &identity);
        Ok(identity)
    }

    /// Logs what a valid token claims but does not get. The `kid` is that of the configured key, so no text of the token is logged.
    fn log_ignored_claims(&self, VerifiedToken { identity, dropped_scopes }: &VerifiedToken) {
        let kid = &identity.key.kid;
        if !dropped_scopes.is_empty() {
            self.dropped_scopes.log(|left_out| {
                tracing::warn!(
                    %kid,
                    dropped = %dropped_scopes.join(","),
                    left_out,
                    "a token requests scopes that its key does not grant; if it should have them, add them to the key's scopes in auth.keys"
                );
            });
        }
        if let PermittedRooms::Invalid(error) = &identity.rooms {
            self.invalid_rooms
                .log(|left_out| tracing::warn!(%kid, left_out, "the rooms claim of a token is ignored: {error}"));
        }
    }

    /// Logs why a token is rejected, because the client may not show the reason to anyone. The log line contains nothing of the
    /// token.
    pub(crate) fn reject(&self, why: TokenError) -> TokenError {
        self.rejections.log(|left_out| tracing::info!(%why, left_out, "token rejected"));
        why
    }

    /// Whether the key that signed the token of `identity` is still configured and unchanged, and may still grant the same
    /// scopes.
    pub(crate) fn trusts(&self, identity: &Identity) -> bool {
        let keys = self.set.read();
        let key = keys.find(Some(&identity.key.kid)).filter(|key| key.fingerprint == identity.key);
        key.is_some_and(|key| identity.within(&key.grants))
    }

    /// Creates a listener for reloads.
    pub(crate) fn subscribe(&self) -> KeyChangeListener {
        self.changes.subscribe()
    }

    /// The clock used to check token times.
    pub(crate) fn clock(&self) -> TokenClock {
        self.clock.clone()
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.set.read().by_kid.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_config::AuthKey;

    fn key(kid: &str, file: &std::path::Path, default: bool) -> AuthKey {
        let (algorithm, scopes) = (Algorithm::HS256, vec![Scope::User]);
        AuthKey { kid: kid.into(), algorithm, file: file.into(), scopes, default }
    }

    fn error(keys: Vec<AuthKey>) -> String {
        Keys::load(&Auth { keys, ..Auth::default() }, None).unwrap_err().to_string()
    }

    #[test]
    fn what_cannot_be_loaded_names_the_key_and_the_reason() {
        let dir = tempfile::tempdir().unwrap();
        let (long, short) = (dir.path().join("long"), dir.path().join("short"));
        std::fs::write(&long, [b'k'; 32]).unwrap();
        std::fs::write(&short, format!("{}\n", "k".repeat(31))).unwrap();
        assert!(error(vec![key("a", &short, false)]).contains("/short is 31 bytes long"));
        assert!(error(vec![key("a", &dir.path().join("none"), false)]).contains("key a: cannot read"));
        assert!(error(vec![key("a", &long, false), key("a", &long, false)]).contains("key a is configured twice"));
        assert!(error(vec![key("a", &long, true), key("b", &long, true)]).contains("keys a and b are both"));
        assert!(error(vec![]).contains("no key is configured"));
        let pem = AuthKey { algorithm: Algorithm::RS256, ..key("r", &long, false) };
        assert!(error(vec![pem]).contains("not a PEM public key for RS256"));
    }

    #[test]
    fn an_identity_is_trusted_as_long_as_its_key_is_the_same_and_grants_as_much() {
        let dir = tempfile::tempdir().unwrap();
        let (file, other) = (dir.path().join("k"), dir.path().join("o"));
        std::fs::write(&file, [b'k'; 32]).unwrap();
        std::fs::write(&other, [b'o'; 32]).unwrap();
        let with = |file: &std::path::Path, scopes: &[Scope]| Auth {
            keys: vec![AuthKey { scopes: scopes.to_vec(), ..key("a", file, false) }],
            ..Auth::default()
        };
        let keys = Keys::load(&with(&file, &[Scope::User, Scope::Service]), None).unwrap();
        let fingerprint = keys.set.read().find(Some("a")).unwrap().fingerprint.clone();
        let user = rollcall_presence::UserId::new("alice").unwrap();
        let identity = Identity {
            user,
            own: true,
            service: true,
            admin: false,
            rooms: Default::default(),
            until: 9,
            key: fingerprint,
        };
        let trusts = |auth: Auth| keys.reload(&auth, None).map(|()| keys.trusts(&identity)).unwrap();
        assert!(trusts(with(&file, &[Scope::User, Scope::Service])));
        assert!(trusts(with(&file, &[Scope::Admin])), "more than it was");
        assert!(!trusts(with(&file, &[Scope::User])));
        assert!(!trusts(with(&other, &[Scope::User, Scope::Service])), "another key of that name");
        assert!(!trusts(Auth { issuer: Some("x".into()), ..with(&file, &[Scope::Service]) }));
        assert!(!trusts(Auth { keys: vec![key("b", &file, false)], ..Auth::default() }));
        assert!(trusts(with(&file, &[Scope::Service])));
    }

    #[test]
    fn a_public_key_is_no_secret() {
        for kind in ["PUBLIC KEY", "RSA PUBLIC KEY", "CERTIFICATE"] {
            let pem = format!("-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n", "A".repeat(64));
            let rejected = Keys::load(&Auth::default(), Some(pem.as_bytes())).map(drop);
            assert!(matches!(rejected, Err(KeysError::PublicKeyAsSecret { .. })), "{kind}: {rejected:?}");
        }
    }

    #[test]
    fn a_secret_is_the_file_without_its_trailing_newline() {
        assert_eq!(secret_of(b"abc\n"), b"abc");
        assert_eq!(secret_of(b"abc\r\n"), b"abc");
        assert_eq!(secret_of(b"abc \n\n"), b"abc \n");
    }

    #[test]
    fn a_secret_counts_with_and_without_what_an_editor_put_around_it() {
        let secret = "k".repeat(HMAC_MIN_BYTES);
        let user = rollcall_presence::UserId::new("alice").unwrap();
        let now = crate::clock::now_ms();
        let signed =
            |key: &[u8]| token::mint(key, &user, &[Scope::User], now, std::time::Duration::from_secs(60)).unwrap();
        for content in [format!("\u{feff}{secret}\r\n\r\n"), format!(" {secret} \n"), format!("{secret}\n")] {
            let keys = Keys::load(&Auth::default(), Some(content.as_bytes())).unwrap();
            assert!(keys.verify(&signed(content.as_bytes())).is_ok(), "{content:?}, as it is");
            assert!(keys.verify(&signed(secret.as_bytes())).is_ok(), "{content:?}, trimmed");
            assert!(keys.verify(&signed("x".repeat(HMAC_MIN_BYTES).as_bytes())).is_err(), "{content:?}, another");
        }
    }
}
