//! The settings of token verification: keys, identity providers and scopes.

use super::section::section;
use crate::{
    constraint::Constraint,
    token_rules::{ClaimConditions, GroupsMode, with_token_rules},
};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

section! {
    /// Token verification.
    Auth as "auth" {
        /// Required `iss` claim. Not checked if unset.
        issuer: Option<String> = None, Constraint::OptionalText { example: "https://login.example.net" },
            "Rejects tokens that another issuer signed with the same key";
        /// Required `aud` claim. If unset, tokens must have none.
        audience: Option<String> = None, Constraint::OptionalText { example: "rollcall" },
            "Rejects tokens intended for another service";
        /// Whether to reject tokens that have an `aud` claim while `auth.audience` is unset.
        refuse_unconfigured_audience: bool = true, Constraint::Flag,
            "Such a token may be intended for another service";
        /// Keys that verify tokens. Without any key, the node generates `auth.key` in the data directory (`kid` `local`, all scopes).
        keys: Vec<AuthKey> = Vec::new(), Constraint::Keys,
            "Each `kid` must be unique. At most one key is the default for tokens without a `kid`";
        /// File with an HMAC secret (`kid` `local`, all scopes) to use instead of the generated key. Flag: `--auth-key`.
        key_file: Option<PathBuf> = None, Constraint::OptionalPath { example: "/etc/rollcall/auth.key" },
            "All nodes of a cluster must use the same key";
        /// Claim that lists all groups of the user, in tokens of the key `local`. A token without it changes no membership.
        groups_claim: Option<String> = None, Constraint::OptionalText { example: "groups" },
            "Unset by default, so that only a service changes membership. Entries of `auth.keys` and `auth.providers` have their own";
        /// Rooms that every user of the key `local` may join, in addition to the token's `rooms` claim. `{group}` stands for each of the
        /// user's groups.
        rooms: Vec<String> = Vec::new(), Constraint::RoomPatterns,
            "`{group}` must be followed by `:` and come after the same text in every pattern, so that one group's rooms are never \
             another's";
        /// OpenID Connect providers whose tokens are accepted. Their keys are fetched and refreshed automatically.
        providers: Vec<AuthProvider> = Vec::new(), Constraint::Providers,
            "Each needs an `issuer` and an `audience`. With several providers, each also needs a `prefix`";
    }
}

with_token_rules! {
    rooms_claim = "rooms";
    /// A key that verifies tokens.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct AuthKey {
        /// The key id, matched against the token's `kid` header.
        pub kid: String,
        /// The only algorithm it is used with.
        pub algorithm: Algorithm,
        /// The file with the key: an HMAC secret, or a public key in PEM.
        pub file: PathBuf,
        /// The scopes that its tokens can be granted. Defaults to `["user"]`.
        #[serde(default = "user_scope")]
        pub scopes: Vec<Scope>,
        /// Whether it is used for tokens without a `kid`.
        #[serde(default)]
        pub default: bool,
    }
}

impl AuthKey {
    /// A key whose other fields have their defaults.
    #[must_use]
    pub fn new(kid: &str, algorithm: Algorithm, file: impl Into<PathBuf>) -> Self {
        Self {
            kid: kid.to_owned(),
            algorithm,
            file: file.into(),
            scopes: user_scope(),
            default: false,
            require: ClaimConditions::new(),
            reject: ClaimConditions::new(),
            groups_claim: None,
            groups_allow: None,
            groups_escape: false,
            groups_from_keys: false,
            groups_mode: GroupsMode::All,
            groups_keep_s: None,
            rooms: Vec::new(),
            rooms_claim: None,
            name_claim: None,
            profile_claims: Vec::new(),
            profile_remove_missing: false,
        }
    }
}

with_token_rules! {
    // A provider's tokens serve other applications too, and its `prefix` does not apply to rooms.
    rooms_claim = "";
    /// An identity provider that publishes its keys as a JSON Web Key Set.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct AuthProvider {
        /// The exact `iss` claim of its tokens.
        pub issuer: String,
        /// The accepted values of the audience claim.
        pub audience: Vec<String>,
        /// The URL of its key set. Defaults to the one in the issuer's discovery document.
        #[serde(default)]
        pub jwks_url: Option<String>,
        /// The claim that names the audience.
        #[serde(default = "audience_claim")]
        pub audience_claim: String,
        /// The claim with the user id.
        #[serde(default = "user_claim")]
        pub user_claim: String,
        /// The claim with the scopes.
        #[serde(default = "scope_claim")]
        pub scope_claim: String,
        /// The scopes that its tokens can be granted.
        #[serde(default = "user_scope")]
        pub scopes: Vec<Scope>,
        /// Precedes its user and group ids.
        #[serde(default)]
        pub prefix: Option<String>,
        /// A PEM file with more certificates to trust when its keys are fetched.
        #[serde(default)]
        pub ca_file: Option<PathBuf>,
    }
}

fn audience_claim() -> String {
    "aud".into()
}

fn user_claim() -> String {
    "sub".into()
}

fn scope_claim() -> String {
    "scope".into()
}

fn user_scope() -> Vec<Scope> {
    vec![Scope::User]
}

/// A supported signature algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Algorithm {
    HS256,
    ES256,
    EdDSA,
    RS256,
}

/// What a token may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// Act as the user in its `sub`.
    User,
    /// Act for every user.
    Service,
    /// Use the cluster endpoints, and everything that a service may do.
    Admin,
    /// Read the cluster's status, statistics and events, but no user data.
    Monitor,
}

impl Scope {
    /// Every scope. The key `local` grants them all.
    pub const ALL: [Self; 4] = [Self::User, Self::Service, Self::Admin, Self::Monitor];

    /// The scope's word in a token and in the settings.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Service => "service",
            Self::Admin => "admin",
            Self::Monitor => "monitor",
        }
    }

    /// The scope with this [`name`](Self::name).
    #[must_use]
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scope| scope.name() == word)
    }

    /// Whether a key with the scopes `grants` can grant this one. A wider scope includes the narrower ones, but `monitor` must be
    /// listed: an issuer may use that word for another service, and its tokens must not change their meaning.
    #[must_use]
    pub fn is_granted_by(self, grants: &[Self]) -> bool {
        grants.iter().any(|grant| {
            *grant == self
                || matches!((grant, self), (Self::Admin, Self::Service | Self::User) | (Self::Service, Self::User))
        })
    }
}
