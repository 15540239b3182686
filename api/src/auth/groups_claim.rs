//! Reads the groups that a token claims for its user.

use super::{
    claims::{ClaimError, ClaimMap, reject},
    conditions::is_set,
};
use crate::service::GroupScope;
use rollcall_config::token_rules::{GroupsMode, TokenRules};
use rollcall_presence::{GroupId, limits::USER_ID_MAX_BYTES};
use serde_json::Value;
use std::{
    fmt::Write as _,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

/// The groups that one token names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClaimedGroups {
    /// Sorted, without duplicates.
    pub(crate) groups: Arc<[GroupId]>,
    /// The token's `iat`.
    pub(crate) issued_at_s: u64,
    /// `groups_keep_s` if these are only the groups in use; `None` if they are all groups of the user.
    pub(crate) keep_s: Option<u64>,
    /// A hash of the other fields, which tells the tokens of one user apart.
    pub(crate) digest: u64,
}

/// Why groups of a valid token do not count, although the settings ask for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IgnoredGroups {
    /// The token has a pointer instead of the list.
    ListedElsewhere,
    /// Some names are not group ids.
    InvalidNames,
    /// Some names are too long for a group id.
    LongNames,
    /// Some names are empty or reserved, which escaping does not change.
    ReservedNames,
}

/// What a token means for groups.
#[derive(Debug, Default)]
pub(super) struct TokenGroups {
    /// `None` if the token leaves the user's groups alone.
    pub(super) claimed: Option<Arc<ClaimedGroups>>,
    pub(super) scope: GroupScope,
    pub(super) ignored: Option<IgnoredGroups>,
}

/// How the tokens of one key or provider name groups.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct GroupRules {
    claim: Option<String>,
    allow: Option<Vec<String>>,
    escapes: bool,
    reads_keys: bool,
    /// Set in the mode `active`.
    keep_s: Option<u64>,
}

impl GroupRules {
    pub(super) fn new(rules: &TokenRules) -> Self {
        Self {
            claim: rules.groups_claim.clone(),
            allow: rules.groups_allow.clone(),
            escapes: rules.groups_escape,
            reads_keys: rules.groups_from_keys,
            keep_s: (rules.groups_mode == GroupsMode::Active).then(|| rules.effective_groups_keep_s()),
        }
    }

    /// Whether both limit the groups of a token in the same way.
    pub(super) fn restricts_like(&self, other: &Self) -> bool {
        self.allow == other.allow && self.keep_s.is_some() == other.keep_s.is_some()
    }

    /// Reads the groups claim. `prefix` is the provider's, and `None` for a key. `limit` is `limits.groups`.
    ///
    /// # Errors
    /// The claim has the wrong type or too many groups, or the token has no `iat`.
    pub(super) fn read(
        &self,
        claims: &ClaimMap<'_>,
        prefix: Option<&str>,
        limit: u32,
    ) -> Result<TokenGroups, ClaimError> {
        let Some(claim) = &self.claim else { return Ok(TokenGroups::default()) };
        let scope = |groups| if self.keep_s.is_some() { GroupScope::Only(groups) } else { GroupScope::All };
        let mut names = match claims.non_null(claim)? {
            value if is_listed_elsewhere(claims, claim, value.is_some()) => {
                // The stored groups may include some that the user has left since.
                let (scope, ignored) = (GroupScope::Only(Arc::default()), Some(IgnoredGroups::ListedElsewhere));
                return Ok(TokenGroups { claimed: None, scope, ignored });
            }
            // Providers omit an empty list. A backend omits the claim in tokens that are not about groups.
            None if prefix.is_none() => {
                return Ok(TokenGroups { scope: scope(Arc::default()), ..TokenGroups::default() });
            }
            None => Vec::new(),
            Some(value) => self.names(value).or_else(|rule| reject(claim, rule))?,
        };
        names.retain(|name| self.allows(name));
        let mut groups: Vec<GroupId> =
            names.iter().filter_map(|name| self.id(prefix.unwrap_or_default(), name)).collect();
        let ignored = (groups.len() < names.len()).then(|| self.why_skipped(prefix.unwrap_or_default(), &names));
        groups.sort_unstable();
        groups.dedup();
        if groups.len() > limit as usize {
            return reject(claim, "has too many groups; list fewer, set groups_allow, or raise limits.groups");
        }
        let Some(issued_at_s) = claims.issued_at()? else {
            return reject("iat", "is missing; a token that sets groups must have the time at which it was issued");
        };
        let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one((&groups, issued_at_s, self.keep_s));
        let claimed = ClaimedGroups { groups: groups.into(), issued_at_s, keep_s: self.keep_s, digest };
        Ok(TokenGroups { scope: scope(claimed.groups.clone()), claimed: Some(Arc::new(claimed)), ignored })
    }

    fn names(&self, claim: Value) -> Result<Vec<String>, &'static str> {
        match claim {
            Value::String(name) => Ok(vec![name]),
            Value::Object(members) if self.reads_keys => {
                let named = members.into_iter().filter(|(_, value)| !matches!(value, Value::Null | Value::Bool(false)));
                Ok(named.map(|(name, _)| name).collect())
            }
            Value::Object(_) => {
                Err("must be a string or an array of strings; for an object's keys, set groups_from_keys")
            }
            other => serde_json::from_value(other).or(Err("must be a string or an array of strings")),
        }
    }

    fn allows(&self, name: &str) -> bool {
        let matches = |entry: &String| entry.strip_suffix('*').map_or(entry == name, |start| name.starts_with(start));
        self.allow.as_ref().is_none_or(|entries| entries.iter().any(matches))
    }

    fn why_skipped(&self, prefix: &str, names: &[String]) -> IgnoredGroups {
        let mut skipped = names.iter().filter(|name| self.id(prefix, name).is_none());
        let is_long = |name: &String| prefix.len() + escape(name).len() > USER_ID_MAX_BYTES;
        if !self.escapes && !skipped.clone().all(is_long) {
            IgnoredGroups::InvalidNames
        } else if skipped.any(is_long) {
            IgnoredGroups::LongNames
        } else {
            IgnoredGroups::ReservedNames
        }
    }

    /// The id of the group with this name, if that is valid.
    fn id(&self, prefix: &str, name: &str) -> Option<GroupId> {
        let id = if self.escapes { format!("{prefix}{}", escape(name)) } else { format!("{prefix}{name}") };
        GroupId::new(&id).ok().filter(|_| !name.is_empty())
    }
}

/// Writes `~`, and each byte that a group id cannot contain, as `~XX`.
fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"._@+-|=".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            let _ = write!(escaped, "~{byte:02X}");
        }
    }
    escaped
}

/// Whether the token has a pointer for `claim`: a distributed claim of OpenID Connect, or Entra's `hasgroups`. The latter is about
/// `groups`, so another claim that is present, such as `tid`, still counts.
fn is_listed_elsewhere(claims: &ClaimMap<'_>, claim: &str, is_present: bool) -> bool {
    let value = |name| claims.non_null(name).ok().flatten();
    let outermost = claim.split_once('.').map_or(claim, |(first, _)| first);
    value("_claim_names").is_some_and(|names| names.get(claim).or_else(|| names.get(outermost)).is_some())
        || (!is_present || claim == "groups") && value("hasgroups").is_some_and(|flag| is_set(&flag))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Reads the claim `g` of a provider with the prefix `p-`, with a limit of three groups.
    fn read(mut rules: Value, mut claims: Value) -> TokenGroups {
        (rules["groups_claim"], claims["iat"]) = (json!("g"), json!(1));
        let rules = GroupRules::new(&serde_json::from_value(rules).unwrap());
        rules.read(&ClaimMap::parse(claims.to_string().as_bytes()).unwrap(), Some("p-"), 3).unwrap()
    }

    fn ids(read: &TokenGroups) -> Vec<&str> {
        read.claimed.as_ref().unwrap().groups.iter().map(GroupId::as_str).collect()
    }

    #[test]
    fn names_are_filtered_silently_before_they_are_escaped_prefixed_and_counted() {
        let rules = json!({"groups_allow": ["/B*", "a*b", "~é"], "groups_escape": true});
        let found = read(rules, json!({"g": ["/Back End", "a*b", "~é", "axb", "a*bc", "/b", ""]}));
        assert_eq!(ids(&found), ["p-a~2Ab", "p-~2FBack~20End", "p-~7E~C3~A9"]);
        assert_eq!(found.ignored, None);
        assert!(ids(&read(json!({"groups_allow": []}), json!({"g": "a"}))).is_empty());
    }

    #[test]
    fn exactly_the_tilde_and_the_bytes_outside_the_alphabet_are_escaped() {
        for name in (0..128).map(|byte: u8| format!("x{}", char::from(byte))) {
            assert_eq!(escape(&name) == name, name != "x~" && GroupId::new(&name).is_ok(), "{name:?}");
        }
        let too_long = read(json!({"groups_escape": true}), json!({"g": " ".repeat(43)}));
        assert_eq!(too_long.ignored, Some(IgnoredGroups::LongNames));
        let ignored = |escapes: bool, name: &str| read(json!({"groups_escape": escapes}), json!({"g": name})).ignored;
        assert_eq!(ignored(false, &"я".repeat(21)), Some(IgnoredGroups::InvalidNames));
        assert_eq!(ignored(false, &"я".repeat(22)), Some(IgnoredGroups::LongNames), "escaping would not help");
        assert_eq!(ignored(true, ""), Some(IgnoredGroups::ReservedNames));
    }

    #[test]
    fn an_object_names_its_keys_unless_their_value_is_false_or_null() {
        let claims = json!({"g": {"a": "org:admin", "b": false, "c": null, "d": {}, "e": []}});
        assert_eq!(ids(&read(json!({"groups_from_keys": true}), claims)), ["p-a", "p-d", "p-e"]);
    }

    #[test]
    fn only_a_pointer_for_the_groups_claim_leaves_the_groups_alone_and_grants_none() {
        for pointer in [json!({"_claim_names": {"g": "src1"}}), json!({"hasgroups": "true"})] {
            let found = read(json!({}), pointer);
            assert_eq!((found.claimed, found.scope), (None, GroupScope::Only(Arc::default())));
        }
        assert_eq!(ids(&read(json!({}), json!({"g": "a", "hasgroups": true}))), ["p-a"]);
        assert!(ids(&read(json!({}), json!({"hasgroups": false, "_claim_names": {"other": "src1"}}))).is_empty());
    }
}
