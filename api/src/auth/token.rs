//! Verifies tokens and mints tokens with the generated key.
//!
//! `jsonwebtoken` checks the signatures. A token's header cannot choose an algorithm that its key is not meant for. Nothing that
//! a header refers to is ever fetched. The claims are checked in [`claims`](crate::auth::claims).

use super::{
    claims::{ClaimError, ClaimMap},
    fingerprint::KeyFingerprint,
    groups_claim::{ClaimedGroups, IgnoredGroups, TokenGroups},
    jwks,
    key_policy::KeyPolicy,
    key_set::{HMAC_MIN_BYTES, KeySet, LOCAL_KID, Provider, jwt_algorithm, secret_of},
    permitted_rooms::PermittedRooms,
    profile_claims::TokenProfile,
    signature_cache::{SignatureCache, TokenDigest},
};
use crate::service::GroupScope;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{DecodingKey, EncodingKey, Header, crypto, encode};
use rollcall_config::{Limits, Scope};
use rollcall_presence::{GroupId, RoomId, UnixMs, UserId, Viewer, restrictions::UserToken};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::{sync::Arc, time::Duration};

/// How many keys of a provider a token is tried against. Only a token without a `kid` has several, and each costs a signature check.
const CANDIDATES_MAX: usize = 3;

/// Why a token is rejected. The client receives these messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("missing token; send it in the Authorization header as Bearer TOKEN")]
    Missing,
    #[error("invalid Authorization header; send exactly one, as Bearer TOKEN")]
    Header,
    #[error("the token is malformed, or is not signed with a trusted key and algorithm")]
    Untrusted,
    #[error("the token has no kid, and auth.keys has no default key")]
    NoKid,
    #[error(
        "the token is not signed with a trusted key, and its iss is not exactly the issuer of an entry in auth.providers"
    )]
    UnknownIssuer,
    #[error("the token is not signed with a key in its identity provider's key set")]
    UnknownKey { issuer: String },
    #[error("the algorithm {0} is not supported for identity providers; make the provider sign with {all}", all = jwks::SUPPORTED_ALGORITHMS)]
    UnsupportedAlgorithm(&'static str),
    /// The token may well be valid.
    #[error("the keys of the token's identity provider could not be fetched yet; try again later")]
    NoKeySet { issuer: String },
    /// The signature is valid, so this is not an attempt to guess a token.
    #[error("{0}")]
    Claim(ClaimError),
}

impl TokenError {
    /// The issuer whose current key set might verify the token.
    pub(super) fn issuer_to_fetch(&self) -> Option<&str> {
        match self {
            Self::UnknownKey { issuer } | Self::NoKeySet { issuer } => Some(issuer),
            _ => None,
        }
    }
}

/// The settings that limit the lists in a token.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClaimLimits {
    pub(super) rooms: u32,
    pub(super) groups: u32,
}

impl From<&Limits> for ClaimLimits {
    fn from(limits: &Limits) -> Self {
        Self { rooms: limits.rooms, groups: limits.groups }
    }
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
    /// The token may read the cluster's status, statistics and events.
    pub(crate) monitor: bool,
    /// The rooms that the token names.
    pub(crate) rooms: PermittedRooms,
    /// The first ms at which the token is expired, leeway included.
    pub(crate) until: UnixMs,
    /// The token's `iat`, if it has a valid one.
    pub(crate) issued_at: Option<UnixMs>,
    /// Identifies the key that signed the token.
    pub(crate) key: Arc<KeyFingerprint>,
    /// The settings of that key when the token was verified.
    pub(crate) policy: Arc<KeyPolicy>,
    /// The groups that the user must have before the token is served. `None` if it leaves them alone.
    pub(crate) groups: Option<Arc<ClaimedGroups>>,
    /// Which of the user's stored groups the token may use.
    pub(crate) group_scope: GroupScope,
    /// What the token sets in its user's profile.
    pub(crate) profile: Option<Arc<TokenProfile>>,
}

impl Identity {
    /// The identity as a viewer, for the permission checks at the homes.
    pub(crate) fn viewer(&self) -> Viewer {
        Viewer { user: self.user.clone(), service: self.service }
    }

    /// What bans and revocations are checked against. `None` unless the scope is just `user`.
    pub(crate) fn user_token(&self) -> Option<UserToken> {
        (self.own && !self.service && !self.monitor)
            .then(|| UserToken { user: self.user.clone(), issued_at: self.issued_at })
    }

    /// The identity of a stream of the gateway that has this one: only the scope `user`, with the rooms of the gateway's key.
    pub(crate) fn of_stream(&self, user: UserId, rooms: PermittedRooms) -> Arc<Self> {
        Arc::new(Self { user, rooms, service: false, admin: false, monitor: false, ..self.clone() })
    }

    /// Whether the token's user may join a room, whatever their groups are. A service may join every one.
    pub(crate) fn may_join(&self, room: &RoomId) -> bool {
        self.service || self.rooms.has(room) || self.policy.rooms.permits(room)
    }

    /// The group whose members the key's `{group}` patterns permit in `room`, if the token may use it. The caller
    /// checks the membership.
    pub(crate) fn group_for_room(&self, room: &RoomId) -> Option<GroupId> {
        self.policy.rooms.group_for(room).filter(|group| self.group_scope.includes(group))
    }

    /// The detail of the `forbidden` error for a room that the user may not join.
    pub(crate) fn forbidden_detail(&self, room: &RoomId) -> String {
        match self.policy.rooms.group_for(room) {
            Some(group) if !self.group_scope.includes(&group) => {
                format!("the token does not permit the room {room}: use a token that names the group {group}")
            }
            Some(group) => {
                format!("the token does not permit the room {room}, which is for members of the group {group}")
            }
            None => self.rooms.forbidden_detail(room),
        }
    }

    /// The identity provider whose key signed the token. `None` for a key from a file.
    pub(crate) fn issuer(&self) -> Option<&str> {
        self.policy.provider.as_ref().map(|provider| provider.issuer.as_str())
    }

    /// Whether a key that may grant `grants` could still grant the scopes that a connection of this identity uses.
    pub(crate) fn within(&self, grants: &[Scope]) -> bool {
        let GrantedScopes { user, service, admin, .. } = granted(&["user", "service", "admin"], grants);
        user && (service || !self.service) && (admin || !self.admin)
    }
}

/// The scopes that a token has in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct GrantedScopes {
    user: bool,
    service: bool,
    admin: bool,
    monitor: bool,
}

/// The header parameters that are used. All others are ignored whatever their value, including those that carry a key or point to
/// one (`jku`, `jwk`, `x5u`, `x5c`).
#[derive(Deserialize)]
struct TokenHeader {
    alg: String,
    kid: Option<String>,
    /// Any value is accepted, except that of a logout token.
    typ: Option<serde_json::Value>,
    /// Extensions that the verifier must understand. None is supported.
    crit: Option<IgnoredAny>,
}

impl TokenHeader {
    fn of(token: &str) -> Option<Self> {
        let (header, _) = token.split_once('.')?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok()
    }
}

pub(crate) struct VerifiedToken {
    pub(crate) identity: Identity,
    /// The scopes that the token requests and its key does not grant.
    pub(crate) dropped_scopes: Vec<&'static str>,
    pub(super) ignored_groups: Option<IgnoredGroups>,
}

/// The key that signed a token.
struct Signer<'a> {
    key: Arc<KeyFingerprint>,
    policy: &'a Arc<KeyPolicy>,
    /// What to add to the signature cache if the claims are valid too.
    uncached: Option<TokenDigest>,
}

/// A token whose signature is not checked yet.
struct Unverified<'a> {
    token: &'a str,
    header: TokenHeader,
    signatures: &'a SignatureCache,
}

impl Unverified<'_> {
    /// The signer, if one of `forms` of the key has signed the token, or the cache has `digest`. The caller has checked the algorithm.
    fn signed_by<'k>(
        &self,
        (key, policy): (&Arc<KeyFingerprint>, &'k Arc<KeyPolicy>),
        forms: [Option<&DecodingKey>; 2],
        digest: Option<TokenDigest>,
    ) -> Option<Signer<'k>> {
        let (message, signature) = self.token.rsplit_once('.')?;
        let algorithm = self.header.alg.parse().ok()?;
        let verifies = |form| crypto::verify(signature, message.as_bytes(), form, algorithm).unwrap_or(false);
        let is_cached = digest.is_some_and(|digest| self.signatures.contains(digest));
        let is_valid = is_cached || forms.into_iter().flatten().any(verifies);
        is_valid.then(|| Signer { key: key.clone(), policy, uncached: digest.filter(|_| !is_cached) })
    }

    /// Finds the signer among the keys from files.
    fn configured_signer<'k>(&self, keys: &'k KeySet) -> Result<Signer<'k>, TokenError> {
        let unknown = if self.header.kid.is_none() { TokenError::NoKid } else { TokenError::Untrusted };
        let key = keys.find(self.header.kid.as_deref()).ok_or(unknown)?;
        if self.header.alg.parse().ok() != Some(jwt_algorithm(key.algorithm)) {
            return Err(TokenError::Untrusted);
        }
        let (forms, digest) = ([Some(&key.decoding), key.trimmed.as_ref()], self.signatures.digest(key, self.token));
        self.signed_by((&key.fingerprint, &key.policy), forms, digest).ok_or(TokenError::Untrusted)
    }

    /// Finds the signer among the keys of a provider.
    fn provider_signer<'k>(&self, provider: &'k Provider) -> Result<Signer<'k>, TokenError> {
        let (TokenHeader { alg, kid, .. }, issuer) = (&self.header, || provider.keys.issuer.clone());
        let Some(alg) = alg.parse().ok().filter(|alg| jwks::is_supported(*alg)) else {
            return Err(jwks::unsupported(alg).map_or(TokenError::Untrusted, TokenError::UnsupportedAlgorithm));
        };
        let set = provider.keys.keys().ok_or_else(|| TokenError::NoKeySet { issuer: issuer() })?;
        let named = set.0.iter().filter(|key| kid.as_ref().is_none_or(|kid| *kid == key.fingerprint.kid));
        for key in named.filter(|key| key.algorithms.contains(&alg)).take(CANDIDATES_MAX) {
            let digest = self.signatures.public_key_digest(&key.fingerprint, self.token);
            if let Some(signer) =
                self.signed_by((&key.fingerprint, &provider.policy), [Some(&key.decoding), None], digest)
            {
                return Ok(signer);
            }
        }
        // Also for a known `kid`: some providers keep it when they replace the key.
        Err(TokenError::UnknownKey { issuer: issuer() })
    }
}

/// Verifies `token` at the time `now`.
pub(super) fn verify(
    keys: &KeySet,
    signatures: &SignatureCache,
    token: &str,
    now: UnixMs,
    limits: ClaimLimits,
) -> Result<VerifiedToken, TokenError> {
    let header = TokenHeader::of(token).filter(|header| header.crit.is_none()).ok_or(TokenError::Untrusted)?;
    let payload = payload_of(token).ok_or(TokenError::Untrusted)?;
    let unverified = Unverified { token, header, signatures };
    let (signer, claims) = match unverified.configured_signer(keys) {
        Ok(signer) => (signer, ClaimMap::parse(&payload).map_err(TokenError::Claim)?),
        Err(rejected) if keys.providers.is_empty() => return Err(rejected),
        Err(rejected) => {
            // Until the signature is checked, `iss` only selects among the configured providers.
            let Ok(claims) = ClaimMap::parse(&payload) else { return Err(rejected) };
            let Ok(Some(issuer)) = claims.non_null("iss") else { return Err(rejected) };
            let provider = issuer.as_str().and_then(|issuer| keys.provider(issuer)).ok_or(TokenError::UnknownIssuer)?;
            (unverified.provider_signer(provider)?, claims)
        }
    };
    let Signer { key, policy, uncached } = signer;
    claims.reject_logout(unverified.header.typ.as_ref().and_then(|typ| typ.as_str())).map_err(TokenError::Claim)?;
    let claimed = match &policy.provider {
        Some(provider) => provider.validate(&claims, now),
        None => keys.claim_rules.validate(&claims, now),
    };
    let claimed = claimed.map_err(TokenError::Claim)?;
    if let Some(digest) = uncached {
        signatures.insert(digest, claimed.until, now);
    }
    policy.conditions.check(&claims).map_err(TokenError::Claim)?;
    let requested: Vec<&str> = claimed.scope.iter().map(String::as_str).collect();
    let mut scopes = granted(&requested, &policy.grants);
    // A provider's `service` and `admin` are often meant for other services, so they do not lock a user out.
    let is_for_monitoring = scopes.monitor || requested.contains(&Scope::Monitor.name());
    scopes.user |= policy.provider.is_some() && !is_for_monitoring && Scope::User.is_granted_by(&policy.grants);
    let GrantedScopes { user: own, service, admin, monitor } = scopes;
    let prefix = policy.provider.as_ref().map(|provider| provider.prefix.as_str());
    let groups =
        if own && !service { policy.groups.read(&claims, prefix, limits.groups) } else { Ok(TokenGroups::default()) };
    let TokenGroups { claimed: groups, scope: group_scope, ignored: ignored_groups } =
        groups.map_err(TokenError::Claim)?;
    let dropped_scopes = dropped(&requested, scopes);
    let rooms = policy.rooms_claim.as_ref().map_or(PermittedRooms::Disabled, |claim| claims.rooms(claim, limits.rooms));
    let profile = (own && !service).then(|| policy.profile.read(&claims)).flatten().map(Arc::new);
    let (until, policy) = (claimed.until, policy.clone());
    let identity = Identity {
        user: claimed.user,
        issued_at: claims.issued_at_ms().ok().flatten(),
        own,
        service,
        admin,
        monitor,
        rooms,
        until,
        key,
        policy,
        groups,
        group_scope,
        profile,
    };
    Ok(VerifiedToken { identity, dropped_scopes, ignored_groups })
}

/// The payload of `token`. A token with more than three parts has none, because `.` is not valid in base64.
fn payload_of(token: &str) -> Option<Vec<u8>> {
    let (message, _) = token.rsplit_once('.')?;
    let (_, payload) = message.split_once('.')?;
    URL_SAFE_NO_PAD.decode(payload).ok()
}

/// Returns the scopes that the token requests and its key may grant. A wider scope includes the narrower ones.
fn granted(requested: &[&str], grants: &[Scope]) -> GrantedScopes {
    let requests = |scope: Scope| requested.contains(&scope.name());
    let gets = |scope: Scope| requests(scope) && scope.is_granted_by(grants);
    let admin = gets(Scope::Admin);
    let service = admin || gets(Scope::Service);
    let monitor = admin || gets(Scope::Monitor);
    let none = !Scope::ALL.into_iter().any(requests);
    let user = service || (none || requests(Scope::User)) && Scope::User.is_granted_by(grants);
    GrantedScopes { user, service, admin, monitor }
}

/// The scopes that a token would have if its key granted all of them, but does not have. A scope that is only implied by a dropped
/// one is not listed.
fn dropped(requested: &[&str], scopes: GrantedScopes) -> Vec<&'static str> {
    let all =
        [("user", scopes.user), ("service", scopes.service), ("admin", scopes.admin), ("monitor", scopes.monitor)];
    let names_none = !all.iter().any(|(name, _)| requested.contains(name));
    let is_requested = |name: &str| requested.contains(&name) || names_none && name == "user";
    all.into_iter().filter(|(name, is_granted)| is_requested(name) && !is_granted).map(|(name, _)| name).collect()
}

/// Why a token could not be minted.
#[derive(Debug, thiserror::Error)]
pub enum MintError {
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
    mint_for_rooms(key_file, user, scopes, &[], now, ttl)
}

/// Mints a token as [`mint`] does, with the claim `rooms` unless that is empty.
///
/// # Errors
/// [`MintError`].
pub fn mint_for_rooms(
    key_file: &[u8],
    user: &str,
    scopes: &[Scope],
    rooms: &[String],
    now: UnixMs,
    ttl: Duration,
) -> Result<String, MintError> {
    #[derive(Serialize)]
    struct Minted<'a> {
        sub: &'a str,
        scope: String,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        rooms: &'a [String],
        iat: u64,
        exp: u64,
    }
    let secret = secret_of(key_file);
    if secret.len() < HMAC_MIN_BYTES {
        return Err(MintError::TooShort(secret.len()));
    }
    let words: Vec<&str> = scopes.iter().map(|scope| scope.name()).collect();
    let iat = now / 1_000;
    let claims = Minted { sub: user, scope: words.join(" "), rooms, iat, exp: iat.saturating_add(ttl.as_secs()) };
    let header = Header { kid: Some(LOCAL_KID.to_owned()), ..Header::new(jsonwebtoken::Algorithm::HS256) };
    Ok(encode(&header, &claims, &EncodingKey::from_secret(secret)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::keys::Keys;
    use rollcall_config::Auth;

    #[test]
    fn a_lone_surrogate_in_a_signed_token_is_a_claim_error_not_a_signature_error() {
        let secret = [b'k'; HMAC_MIN_BYTES];
        let keys = Keys::load(&Auth::default(), Some(&secret)).unwrap();
        let verified = |claims: &str| {
            let parts = [r#"{"alg":"HS256"}"#, claims].map(|part| URL_SAFE_NO_PAD.encode(part));
            let message = parts.join(".");
            let key = EncodingKey::from_secret(&secret).unwrap();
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
    fn monitor_counts_only_if_the_key_lists_it_and_never_implies_another_scope() {
        let got = |requested: &[&str], grants: &[Scope]| {
            let scopes = granted(requested, grants);
            (scopes.user, scopes.monitor, dropped(requested, scopes).join(" "))
        };
        assert_eq!(got(&["monitor"], &Scope::ALL), (false, true, String::new()));
        assert_eq!(got(&["monitor", "user"], &Scope::ALL), (true, true, String::new()));
        assert_eq!(got(&["monitor"], &[Scope::User]), (false, false, "monitor".into()));
        assert_eq!(got(&["monitor"], &[Scope::Admin]), (false, false, "monitor".into()));
        assert_eq!(got(&["monitor", "admin"], &[Scope::Admin]), (true, true, String::new()));
        assert_eq!(got(&[], &[Scope::Monitor]), (false, false, "user".into()));
        assert_eq!(got(&["monitor", "user"], &[Scope::Monitor]), (false, true, "user".into()));
    }

    #[test]
    fn granted_scopes_are_limited_to_those_the_key_allows() {
        let granted = |requested: &str, grants| granted(&Vec::from_iter(requested.split(' ')), grants);
        let scopes = |user, service, admin| GrantedScopes { user, service, admin, monitor: admin };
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
