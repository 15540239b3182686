//! Verifies tokens and mints tokens with the generated key.
//!
//! `jsonwebtoken` checks the signatures. Each key has exactly one algorithm, so a token's header cannot choose another. Nothing that
//! a header refers to is ever fetched. The claims are checked in [`claims`](crate::auth::claims).

use super::{
    claims::{ClaimError, ClaimMap},
    key_set::{HMAC_MIN_BYTES, Key, KeyFingerprint, KeySet, LOCAL_KID, jwt_algorithm, secret_of},
    permitted_rooms::PermittedRooms,
    signature_cache::SignatureCache,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{DecodingKey, EncodingKey, Header, crypto, encode};
use rollcall_config::Scope;
use rollcall_presence::{RoomId, UnixMs, UserId, Viewer};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::{sync::Arc, time::Duration};

/// Why a token is rejected. The client receives these messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("missing token; send it in the Authorization header as Bearer TOKEN")]
    Missing,
    #[error("invalid Authorization header; send exactly one, as Bearer TOKEN")]
    Header,
    #[error("the token is malformed, or is not signed with a trusted key and algorithm")]
    Untrusted,
    #[error("the token has no kid, and auth.keys has no default key")]
    NoKid,
    /// The signature is valid, so this is not an attempt to guess a token.
    #[error("{0}")]
    Claim(ClaimError),
}

/// The user of a token, and what the token permits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) user: UserId,
    /// The token may act as its user.
    pub(crate) own: bool,
    /// The token may act for every user.
    pub(crate) service: bool,
    /// The token may use the cluster endpoints.
    pub(crate) admin: bool,
    /// The rooms that the token names.
    pub(crate) rooms: PermittedRooms,
    /// The first ms at which the token is expired, leeway included.
    pub(crate) until: UnixMs,
    /// Identifies the key that signed the token.
    pub(crate) key: Arc<KeyFingerprint>,
}

impl Identity {
    /// The identity as a viewer, for the permission checks at the homes.
    pub(crate) fn viewer(&self) -> Viewer {
        Viewer { user: self.user.clone(), service: self.service }
    }

    /// Whether the token's user may join a room. A service may join every one.
    pub(crate) fn may_join(&self, room: &RoomId) -> bool {
        self.service || self.rooms.has(room)
    }

    /// Whether a key that may grant `grants` could still grant all scopes of this identity.
    pub(crate) fn within(&self, grants: &[Scope]) -> bool {
        let GrantedScopes { service, admin, .. } = granted(&["service", "admin"], grants);
        !grants.is_empty() && (service || !self.service) && (admin || !self.admin)
    }
}

/// The scopes that a token has in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct GrantedScopes {
    user: bool,
    service: bool,
    admin: bool,
}

/// The header parameters that are used. All others are ignored whatever their value, including those that carry a key or point to
/// one (`jku`, `jwk`, `x5u`, `x5c`).
#[derive(Deserialize)]
struct TokenHeader {
    alg: jsonwebtoken::Algorithm,
    kid: Option<String>,
    /// Extensions that the verifier must understand. None is supported.
    crit: Option<IgnoredAny>,
}

impl TokenHeader {
    fn of(token: &str) -> Option<Self> {
        let (header, _) = token.split_once('.')?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok()
    }
}

/// A valid token.
pub(crate) struct VerifiedToken {
    pub(crate) identity: Identity,
    /// The scopes that the token requests and its key does not grant.
    pub(crate) dropped_scopes: Vec<&'static str>,
}

/// Verifies `token` at the time `now`. `rooms_limit` is `limits.rooms`.
pub(super) fn verify(
    keys: &KeySet,
    signatures: &SignatureCache,
    token: &str,
    now: UnixMs,
    rooms_limit: u32,
) -> Result<VerifiedToken, TokenError> {
    let header = TokenHeader::of(token).filter(|header| header.crit.is_none()).ok_or(TokenError::Untrusted)?;
    let unknown = if header.kid.is_none() { TokenError::NoKid } else { TokenError::Untrusted };
    let key = keys.find(header.kid.as_deref()).ok_or(unknown)?;
    let digest = signatures.digest(key, token);
    let is_cached = digest.is_some_and(|digest| signatures.contains(digest));
    let payload = verified_payload(token, &header, key, is_cached).ok_or(TokenError::Untrusted)?;
    let claims = ClaimMap::parse(&payload).map_err(TokenError::Claim)?;
    let claimed = keys.claim_rules.validate(&claims, now).map_err(TokenError::Claim)?;
    if let Some(digest) = digest.filter(|_| !is_cached) {
        signatures.insert(digest, claimed.until, now);
    }
    if claimed.has_unchecked_audience {
        keys.warn_unchecked_audience();
    }
    let requested: Vec<&str> = claimed.scope.iter().map(String::as_str).collect();
    let scopes = granted(&requested, &key.grants);
    let GrantedScopes { user: own, service, admin } = scopes;
    let (rooms, until) = (claims.rooms(rooms_limit), claimed.until);
    let identity = Identity { user: claimed.user, own, service, admin, rooms, until, key: key.fingerprint.clone() };
    Ok(VerifiedToken { identity, dropped_scopes: dropped(&requested, scopes) })
}

/// The payload of `token` if `key` signed it. A token with more than three parts fails, because `.` is not valid in base64. With
/// `is_cached`, the signature is known to be valid.
fn verified_payload(token: &str, header: &TokenHeader, key: &Key, is_cached: bool) -> Option<Vec<u8>> {
    let (message, signature) = token.rsplit_once('.')?;
    let (_, payload) = message.split_once('.')?;
    let algorithm = jwt_algorithm(key.algorithm);
    let is_signed_by =
        |key: &DecodingKey| crypto::verify(signature, message.as_bytes(), key, algorithm).unwrap_or(false);
    let is_valid = header.alg == algorithm
        && (is_cached || is_signed_by(&key.decoding) || key.trimmed.as_ref().is_some_and(is_signed_by));
    URL_SAFE_NO_PAD.decode(payload).ok().filter(|_| is_valid)
}

/// Returns the scopes that the token requests and its key may grant. A wider scope includes the narrower ones.
fn granted(requested: &[&str], grants: &[Scope]) -> GrantedScopes {
    let requests = |word: &str| requested.contains(&word);
    let has = |scope: Scope| grants.contains(&scope);
    let none = !["user", "service", "admin"].into_iter().any(requests);
    let admin = requests("admin") && has(Scope::Admin);
    let service = admin || requests("service") && (has(Scope::Service) || has(Scope::Admin));
    let user = service || (none || requests("user")) && !grants.is_empty();
    GrantedScopes { user, service, admin }
}

/// The scopes that a token would have if its key granted all of them, but does not have. A scope that is only implied by a dropped
/// one is not listed.
fn dropped(requested: &[&str], scopes: GrantedScopes) -> Vec<&'static str> {
    let all = [("user", scopes.user), ("service", scopes.service), ("admin", scopes.admin)];
    let names_none = !all.iter().any(|(name, _)| requested.contains(name));
    let is_requested = |name: &str| requested.contains(&name) || names_none && name == "user";
    all.into_iter().filter(|(name, is_granted)| is_requested(name) && !is_granted).map(|(name, _)| name).collect()
}

/// Why a token could not be minted.
#[derive(Debug, thiserror::Error)]
pub enum MintError {
    /// The secret is too short.
    #[error("the key is {0} bytes long; it must be at least {HMAC_MIN_BYTES}")]
    TooShort(usize),
    /// The token could not be signed.
    #[error("cannot sign the token: {0}")]
    Sign(#[from] jsonwebtoken::errors::Error),
}

/// Mints a token for `user` with `scopes` that is valid for `ttl`. It is signed with HS256 and the `kid` `local`. `key_file` is the
/// content of an HMAC key file.
///
/// # Errors
/// [`MintError`].
pub fn mint(key_file: &[u8], user: &UserId, scopes: &[Scope], now: UnixMs, ttl: Duration) -> Result<String, MintError> {
    #[derive(Serialize)]
    struct Minted<'a> {
        sub: &'a UserId,
        scope: String,
        iat: u64,
        exp: u64,
    }
    let secret = secret_of(key_file);
    if secret.len() < HMAC_MIN_BYTES {
        return Err(MintError::TooShort(secret.len()));
    }
    let words: Vec<&str> = scopes
        .iter()
        .map(|s| match s {
            Scope::User => "user",
            Scope::Service => "service",
            Scope::Admin => "admin",
        })
        .collect();
    let iat = now / 1_000;
    let claims = Minted { sub: user, scope: words.join(" "), iat, exp: iat.saturating_add(ttl.as_secs()) };
    let header = Header { kid: Some(LOCAL_KID.to_owned()), ..Header::new(jsonwebtoken::Algorithm::HS256) };
    Ok(encode(&header, &claims, &EncodingKey::from_secret(secret))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::keys::Keys;
    use rollcall_config::Auth;

    #[test]
    fn half_a_character_in_a_signed_token_is_no_guess_at_a_signature() {
        let secret = [b'k'; HMAC_MIN_BYTES];
        let keys = Keys::load(&Auth::default(), Some(&secret)).unwrap();
        let verified = |claims: &str| {
            let parts = [r#"{"alg":"HS256"}"#, claims].map(|part| URL_SAFE_NO_PAD.encode(part));
            let message = parts.join(".");
            let key = EncodingKey::from_secret(&secret);
            let signature = crypto::sign(message.as_bytes(), &key, jsonwebtoken::Algorithm::HS256).unwrap();
            keys.verify(&format!("{message}.{signature}"))
        };
        assert!(verified(r#"{"sub":"alice","exp":253402300799,"name":"Ana \ud83d"}"#).is_ok());
        let rejected = verified(r#"{"sub":"Ana \ud83d","exp":253402300799}"#).unwrap_err();
        assert!(matches!(rejected, TokenError::Claim(_)), "{rejected:?}");
        assert!(rejected.to_string().starts_with("sub: contains a truncated character"), "{rejected}");
    }

    #[test]
    fn dropped_scopes_are_those_requested_and_not_granted() {
        let lost = |requested: &[&str], grants: &[Scope]| dropped(requested, granted(requested, grants)).join(" ");
        assert_eq!(lost(&["openid"], &[Scope::User]), "");
        assert_eq!(lost(&["user", "service"], &[Scope::Admin]), "");
        assert_eq!(lost(&["user", "service", "admin"], &[Scope::User]), "service admin");
        assert_eq!(lost(&["admin"], &[Scope::Service]), "admin");
        assert_eq!(lost(&[], &[]), "user");
    }

    #[test]
    fn scopes_are_granted_as_far_as_the_key_goes() {
        let granted = |requested: &str, grants| granted(&Vec::from_iter(requested.split(' ')), grants);
        let scopes = |user, service, admin| GrantedScopes { user, service, admin };
        let (user, service, admin) = (&[Scope::User][..], &[Scope::Service][..], &[Scope::Admin][..]);
        assert_eq!(granted("", user), scopes(true, false, false));
        assert_eq!(granted("other words", user), scopes(true, false, false));
        assert_eq!(granted("service", user), scopes(false, false, false));
        assert_eq!(granted("user service", user), scopes(true, false, false));
        assert_eq!(granted("service", service), scopes(true, true, false));
        assert_eq!(granted("admin", service), scopes(false, false, false));
        assert_eq!(granted("admin", admin), scopes(true, true, true));
        assert_eq!(granted("service", admin), scopes(true, true, false));
        assert_eq!(granted("user", admin), scopes(true, false, false));
    }
}
