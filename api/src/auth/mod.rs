//! Authentication: finds the token of a request in its `Authorization` header or in a browser's WebSocket subprotocol,
//! and verifies it.

mod claim_warnings;
pub(crate) mod claims;
mod conditions;
mod fingerprint;
mod groups_claim;
mod jwks;
pub(crate) mod key_changes;
mod key_policy;
mod key_set;
pub mod keys;
pub(crate) mod loaded_keys;
pub(crate) mod permitted_rooms;
mod profile_claims;
mod provider_claims;
#[cfg(test)]
mod provider_tests;
mod remote_key_set;
mod signature_cache;
pub(crate) mod synced_claims;
pub(crate) mod token;
pub(crate) mod token_cache;
pub(crate) mod token_check;

use crate::http::{
    header_list,
    problem::{Code, Problem},
};
use http::{HeaderMap, header};
use keys::Keys;
use std::sync::Arc;
use token::{Identity, TokenError};

/// The WebSocket subprotocol of the API.
pub(crate) const SUBPROTOCOL: &str = "rollcall.v1";
const BEARER: &str = "bearer.";
const RESUME: &str = "resume.";

impl From<TokenError> for Problem {
    fn from(rejected: TokenError) -> Self {
        let code = match rejected {
            TokenError::Claim(_) => Code::ClaimRejected,
            TokenError::NoKeySet { .. } => Code::Unavailable,
            _ => Code::Unauthenticated,
        };
        Self::new(code, rejected.to_string())
    }
}

/// The identity that the `Authorization` header proves.
pub(crate) async fn authenticate(keys: &Keys, headers: &HeaderMap) -> Result<Arc<Identity>, TokenError> {
    keys.verify_or_fetch(bearer_token(keys, headers)?).await
}

fn bearer_token<'a>(keys: &Keys, headers: &'a HeaderMap) -> Result<&'a str, TokenError> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next().ok_or(TokenError::Missing)?;
    let only = values.next().is_none();
    match value.to_str().ok().and_then(|v| v.split_once(' ')) {
        Some((scheme, token)) if only && scheme.eq_ignore_ascii_case("bearer") => Ok(token.trim()),
        _ => Err(keys.reject(TokenError::Header)),
    }
}

/// The subprotocols that a WebSocket handshake offers.
pub(crate) fn offered_subprotocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    header_list::members(headers, &header::SEC_WEBSOCKET_PROTOCOL)
}

/// The token that a WebSocket handshake passes as a subprotocol. Browsers cannot set an `Authorization` header there.
pub(crate) fn offered_token(headers: &HeaderMap) -> Option<&str> {
    offered_subprotocols(headers).find_map(|p| p.strip_prefix(BEARER))
}

/// The resume token that a WebSocket handshake proposes for its session.
pub(crate) fn proposed_resume(headers: &HeaderMap) -> Option<&str> {
    offered_subprotocols(headers).find_map(|p| p.strip_prefix(RESUME))
}
