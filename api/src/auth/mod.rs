//! Authentication: finds the token of a request in its `Authorization` header or in a browser's WebSocket subprotocol,
//! and verifies it.

pub(crate) mod claims;
pub(crate) mod key_changes;
pub mod keys;
pub(crate) mod loaded_keys;
pub(crate) mod permitted_rooms;
pub(crate) mod refusal_log;
pub(crate) mod token;
pub(crate) mod verified;

use crate::{
    http::header_list,
    problem::{Code, Problem},
};
use http::{HeaderMap, header};
use keys::Keys;
use std::sync::Arc;
use token::{Identity, RefusedToken};

/// The WebSocket subprotocol of the API.
pub(crate) const SUBPROTOCOL: &str = "rollcall.v1";
const BEARER: &str = "bearer.";

impl From<RefusedToken> for Problem {
    fn from(refused: RefusedToken) -> Self {
        let code = if matches!(refused, RefusedToken::Claim(_)) { Code::ClaimRefused } else { Code::Unauthenticated };
        Self::new(code, refused.to_string())
    }
}

/// The identity that the `Authorization` header proves.
pub(crate) fn by_header(keys: &Keys, headers: &HeaderMap) -> Result<Arc<Identity>, RefusedToken> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next().ok_or(RefusedToken::Missing)?;
    let only = values.next().is_none();
    match value.to_str().ok().and_then(|v| v.split_once(' ')) {
        Some((scheme, token)) if only && scheme.eq_ignore_ascii_case("bearer") => keys.verify(token.trim()),
        _ => Err(keys.refuse(RefusedToken::Header)),
    }
}

/// The subprotocols that a WebSocket handshake offers.
pub(crate) fn offered(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    header_list::members(headers, &header::SEC_WEBSOCKET_PROTOCOL)
}

/// The token that a WebSocket handshake passes as a subprotocol. Browsers cannot set an `Authorization` header there.
pub(crate) fn offered_token(headers: &HeaderMap) -> Option<&str> {
    offered(headers).find_map(|p| p.strip_prefix(BEARER))
}
