//! Reads the claims that set a user's profile. A value that a profile cannot hold is skipped, and never a reason to reject the token.

use super::claims::ClaimMap;
use crate::http::meta;
use rollcall_config::token_rules::TokenRules;
use rollcall_presence::{
    Intent, Meta,
    limits::{PROFILE_META_MAX_BYTES, PROFILE_NAME_MAX_BYTES},
    profile_claim::{MissingClaims, ProfileClaim},
};
use serde_json::{Map, Value};

/// What a token changes in its user's profile.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TokenProfile {
    pub(crate) claim: ProfileClaim,
    missing: Option<MissingClaims>,
}

impl TokenProfile {
    pub(crate) fn intent(&self) -> Intent {
        Intent::ClaimProfile(self.claim.clone(), self.missing.clone())
    }
}

/// The claims that set the profile.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ProfileRules {
    name: Option<String>,
    meta: Vec<String>,
    removes_missing: bool,
}

impl ProfileRules {
    pub(super) fn new(rules: &TokenRules) -> Self {
        Self {
            name: rules.name_claim.clone(),
            meta: rules.profile_claims.clone(),
            removes_missing: rules.profile_remove_missing,
        }
    }

    /// `None` if the token changes nothing, or has no `iat`.
    pub(super) fn read(&self, claims: &ClaimMap<'_>) -> Option<TokenProfile> {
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
        let missing = self.missing(claims);
        if name.is_none() && meta.is_none() && missing.is_none() {
            return None;
        }
        let claim =
            ProfileClaim { name, meta: meta.unwrap_or_else(Meta::empty), issued_at_s: claims.issued_at().ok()?? };
        Some(TokenProfile { claim, missing })
    }

    fn missing(&self, claims: &ClaimMap<'_>) -> Option<MissingClaims> {
        let is_missing = |claim: &String| self.removes_missing && matches!(claims.non_null(claim), Ok(None));
        let keys = self
            .meta
            .iter()
            .filter(|claim| is_missing(claim))
            .map(|claim| Value::from(claim.as_str()).to_string().into());
        let missing = MissingClaims { name: self.name.as_ref().is_some_and(is_missing), keys: keys.collect() };
        (missing != MissingClaims::default()).then_some(missing)
    }
}
