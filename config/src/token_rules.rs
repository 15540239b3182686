//! The fields that keys and identity providers have in common: which tokens are accepted, and which groups and rooms they grant.

use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The default of `groups_keep_s`: a day, so that a member who signs in daily stays listed.
const GROUPS_KEEP_S: u64 = 86_400;

/// Declares a struct with its own fields and the common ones. With `#[serde(flatten)]`, errors would lose the names of the fields.
macro_rules! with_token_rules {
    (rooms_claim = $rooms_claim:literal; $(#[$attribute:meta])* pub struct $name:ident { $($own:tt)* }) => {
        $(#[$attribute])*
        pub struct $name {
            $($own)*
            /// The claims that a token must have.
            #[serde(default)]
            pub require: $crate::token_rules::ClaimConditions,
            /// The claims that a token must not have.
            #[serde(default)]
            pub reject: $crate::token_rules::ClaimConditions,
            /// The claim that lists the user's groups.
            pub groups_claim: Option<String>,
            /// If set, only these claimed groups count. An entry that ends in `*` is a prefix.
            pub groups_allow: Option<Vec<String>>,
            /// Whether bytes that a group id cannot contain are escaped as `~XX`.
            #[serde(default)]
            pub groups_escape: bool,
            /// Whether the groups claim may be an object, whose keys are the groups.
            #[serde(default)]
            pub groups_from_keys: bool,
            /// Whether the groups claim lists all groups, or those in use.
            #[serde(default)]
            pub groups_mode: $crate::token_rules::GroupsMode,
            /// In the mode `active`, how long a group is kept after a token last named it, in seconds.
            pub groups_keep_s: Option<u64>,
            /// The rooms that all its users may join.
            #[serde(default)]
            pub rooms: Vec<String>,
            /// The claim that grants rooms. No claim does if it is empty. Defaults to `rooms` for a key, and to none for a provider.
            pub rooms_claim: Option<String>,
            /// The claim that sets the name in the user's profile.
            pub name_claim: Option<String>,
            /// The claims that are copied into the `meta` of the user's profile.
            #[serde(default)]
            pub profile_claims: Vec<String>,
            /// Whether a name or profile claim that is missing or `null` removes the value.
            #[serde(default)]
            pub profile_remove_missing: bool,
        }

        impl $name {
            /// The fields that keys and providers have in common.
            pub fn token_rules(&self) -> $crate::token_rules::TokenRules {
                $crate::token_rules::TokenRules {
                    require: self.require.clone(),
                    reject: self.reject.clone(),
                    groups_claim: self.groups_claim.clone(),
                    groups_allow: self.groups_allow.clone(),
                    groups_escape: self.groups_escape,
                    groups_from_keys: self.groups_from_keys,
                    groups_mode: self.groups_mode,
                    groups_keep_s: self.groups_keep_s,
                    rooms: self.rooms.clone(),
                    rooms_claim: self.rooms_claim.clone().or_else(|| Some($rooms_claim.to_owned())),
                    name_claim: self.name_claim.clone(),
                    profile_claims: self.profile_claims.clone(),
                    profile_remove_missing: self.profile_remove_missing,
                }
            }
        }
    };
}
pub(crate) use with_token_rules;

with_token_rules! {
    rooms_claim = "rooms";
    /// The rules for the tokens of one key or provider.
    #[derive(Debug, Clone, Default, PartialEq, Deserialize)]
    pub struct TokenRules {}
}

impl TokenRules {
    /// `groups_keep_s`, or its default.
    pub fn effective_groups_keep_s(&self) -> u64 {
        self.groups_keep_s.unwrap_or(GROUPS_KEEP_S)
    }

    /// The claim that grants rooms, if any does.
    pub fn effective_rooms_claim(&self) -> Option<&str> {
        Some(self.rooms_claim.as_deref().unwrap_or("rooms")).filter(|claim| !claim.is_empty())
    }
}

/// What a token's groups claim lists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupsMode {
    /// All groups of the user.
    #[default]
    All,
    /// Only the groups in use, such as the active organization.
    Active,
}

/// The entries of `require` or `reject`, by the name of the claim.
pub type ClaimConditions = BTreeMap<String, ClaimCondition>;

/// When a claim matches an entry of `require` or `reject`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "must be true or a list, such as [\"a\", 0]; put a claim name with dots in quotes")]
pub enum ClaimCondition {
    /// It has a value that is neither empty nor false. Only `true` is valid.
    IsSet(bool),
    /// It, or one of its elements, is one of these values.
    OneOf(Vec<ClaimValue>),
}

impl ClaimCondition {
    /// The listed values in their string form, by which claims are compared. `None` if there is no list.
    pub fn values(&self) -> Option<BTreeSet<String>> {
        match self {
            Self::IsSet(_) => None,
            Self::OneOf(values) => Some(values.iter().map(ToString::to_string).collect()),
        }
    }
}

/// A value that a claim is compared with.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ClaimValue {
    Boolean(bool),
    Integer(i64),
    Float(f64),
    String(String),
}

impl fmt::Display for ClaimValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Float(value) => write!(f, "{value}"),
            Self::String(value) => f.write_str(value),
        }
    }
}
