//! Checks a WebSocket handshake and creates its response. tungstenite creates the response, but it reads only one line of a header that
//! is a list. These headers are therefore checked here. Source: RFC 6455, section 4.2.

use crate::{
    auth::{self, SUBPROTOCOL},
    http::header_list,
};
use axum::body::Body;
use http::{
    HeaderMap, HeaderValue, Request, Response,
    header::{CONNECTION, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE},
};
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;

/// The response that upgrades the connection, with our subprotocol if the client offers it. `None` if `request` is not a valid
/// handshake.
pub(crate) fn upgrade_response<T>(request: &Request<T>) -> Option<Response<Body>> {
    let headers = request.headers();
    // Some clients separate the words only with spaces.
    let mut connection = header_list::members(headers, &CONNECTION).flat_map(str::split_ascii_whitespace);
    let wants_upgrade = connection.any(|word| word.eq_ignore_ascii_case("upgrade"));
    if !wants_upgrade || !header_list::has(headers, &UPGRADE, "websocket") {
        return None;
    }
    let mut plain = Request::new(());
    (*plain.method_mut(), *plain.version_mut()) = (request.method().clone(), request.version());
    let lines = plain.headers_mut();
    lines.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    lines.insert(UPGRADE, HeaderValue::from_static("websocket"));
    for name in [SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION] {
        lines.insert(name.clone(), headers.get(name)?.clone());
    }
    let mut response = create_response_with_body(&plain, Body::empty).ok()?;
    if auth::offered_subprotocols(headers).any(|protocol| protocol == SUBPROTOCOL) {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(SUBPROTOCOL));
    }
    Some(response)
}

/// Whether the client offers our subprotocol or none at all.
pub(crate) fn offers_our_subprotocol(headers: &HeaderMap) -> bool {
    let mut offered = auth::offered_subprotocols(headers).peekable();
    offered.peek().is_none() || offered.any(|protocol| protocol == SUBPROTOCOL)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrades(lines: &[(&str, &str)]) -> bool {
        let key = [("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="), ("sec-websocket-version", "13")];
        let request = key.iter().chain(lines).fold(Request::builder(), |r, (name, value)| r.header(*name, *value));
        upgrade_response(&request.body(()).unwrap()).is_some_and(|response| response.status() == 101)
    }

    #[test]
    fn an_upgrade_is_recognized_in_any_form_of_its_header_lists() {
        const WEBSOCKET: (&str, &str) = ("upgrade", "websocket");
        const SAME: [&[&str]; 4] =
            [&["Upgrade"], &["keep-alive, Upgrade"], &["keep-alive", "upgrade"], &["keep-alive upgrade"]];
        for connection in SAME {
            let lines: Vec<_> = connection.iter().map(|value| ("connection", *value)).chain([WEBSOCKET]).collect();
            assert!(upgrades(&lines), "{lines:?}");
        }
        assert!(upgrades(&[("connection", "upgrade"), ("upgrade", "h2c"), ("upgrade", "WebSocket")]));
        assert!(upgrades(&[("connection", "upgrade"), ("upgrade", "h2c, websocket")]));
        assert!(!upgrades(&[("connection", "keep-alive"), WEBSOCKET]) && !upgrades(&[WEBSOCKET]));
        assert!(!upgrades(&[("connection", "upgrade"), ("upgrade", "h2c")]) && !upgrades(&[("connection", "upgrade")]));
    }
}
