//! Reads the claims that set a user's profile. A value that a profile cannot hold is skipped, and never a reason to reject the token.

use super::claims::ClaimMap;
use crate::http::meta;
use rollcall_config::token_rules::TokenRules;
use rollcall_presence::{
    Meta,
    limits::{PROFILE_META_MAX_BYTES, PROFILE_NAME_MAX_BYTES},
    profile_claim::ProfileClaim,
};
use serde_json::{Map, Value};

/// The names of those claims.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ProfileRules {
    name: Option<String>,
    meta: Vec<String>,
}

impl ProfileRules {
    pub(super) fn new(rules: &TokenRules) -> Self {
        Self { name: rules.name_claim.clone(), meta: rules.profile_claims.clone() }
    }

    /// `None` if the token has none of them, or no `iat`.
    pub(super) fn read(&self, claims: &ClaimMap<'_>) -> Option<ProfileClaim> {
        let value = |claim: &String| claims.non_null(claim).ok().flatten();
        let is_valid =
            |name: &&str| (1..=PROFILE_NAME_MAX_BYTES).contains(&name.len()) && !name.contains(char::is_control);
        let name = self.name.as_ref().and_then(value).as_ref().and_then(Value::as_str).filter(is_valid).map(Box::from);
        let (mut object, mut meta) = (Map::new(), None);
        for (claim, value) in self.meta.iter().filter_map(|claim| Some((claim, value(claim)?))) {
            object.insert(claim.clone(), value);
            match meta::compact(&serde_json::to_string(&object).ok()?, PROFILE_META_MAX_BYTES) {
                Ok(extended) => meta = Some(extended),
                Err(_) => drop(object.remove(claim)),
            }
        }
        if name.is_none() && meta.is_none() {
            return None;
        }
        Some(ProfileClaim { name, meta: meta.unwrap_or_else(Meta::empty), issued_at_s: claims.issued_at().ok()?? })
    }
}
