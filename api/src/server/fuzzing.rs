//! Decoders of bytes that clients send. The fuzz targets in `fuzz/` and the test of their saved inputs call them.
//!
//! This module is compiled only for fuzzing and tests. Its functions never panic on any input unless accepted input breaks
//! a limit of the API.

use crate::{
    auth::keys::Keys,
    http::{json_object::ObjectMembers, path_normalization, query::Query},
    routes::{cursor, status},
    websocket,
};
use http::Uri;
use percent_encoding::percent_decode_str;
use rollcall_config::Auth;
use rollcall_presence::{ListKind, limits};
use std::sync::OnceLock;

/// A secret that no token in the corpus was signed with.
const SECRET: &[u8] = b"the secret that fuzzed tokens are tried against";

pub fn client_frame(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        websocket::read_any_frame(text);
    }
}

/// Decodes a frame of a gateway, with the frames of its streams.
pub fn gateway_frame(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = websocket::gateway::inbound::parse(text, limits::ROOMS_MAX);
    }
}

/// Decodes and verifies a token, as it comes in a header, a subprotocol or a frame.
pub fn token(bytes: &[u8]) {
    static KEYS: OnceLock<Option<Keys>> = OnceLock::new();
    let keys = KEYS.get_or_init(|| Keys::load(&Auth::default(), Some(SECRET)).ok());
    if let (Ok(text), Some(keys)) = (std::str::from_utf8(bytes), keys) {
        let _ = keys.verify(text);
    }
}

/// Decodes a list cursor, an event id, a query that contains them, and a path.
pub fn cursor(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    for list in [ListKind::Contacts, ListKind::Blocks] {
        if let Ok(user) = cursor::to_user(list, text) {
            assert!(user.len() <= limits::USER_ID_MAX_BYTES);
            assert_eq!(cursor::to_user(list, &cursor::after_user(list, &user)).ok(), Some(user));
        }
    }
    if let Ok(seq) = cursor::to_entry(text) {
        assert_eq!(cursor::to_entry(&cursor::before_entry(seq)).ok(), Some(seq));
    }
    if let Ok(place) = cursor::to_position(text) {
        assert_eq!(cursor::to_position(&cursor::after_position(&place)).ok(), Some(place));
    }
    if let Ok(uri) = text.parse::<Uri>()
        && let Some(plain) = path_normalization::plain(&uri)
    {
        let decoded = |uri: &Uri| percent_decode_str(uri.path()).collect::<Vec<u8>>();
        assert_eq!((decoded(&plain), plain.query()), (decoded(&uri), uri.query()));
    }
    if let Ok(query) = Query::parse(Some(text), &["limit", "cursor", "from", "to"]) {
        assert!(
            query.limit().is_ok_and(|limit| (1..=limits::PAGE_MAX).contains(&limit)) || query.get("limit").is_some()
        );
    }
}

/// Decodes the body of a poll or a send.
pub fn poll_request(bytes: &[u8]) {
    let _ = websocket::polling::connection_in(bytes);
    let _ = websocket::polling::parse_receive(bytes);
    if let Ok((_, sent)) = websocket::polling::parse_send(bytes) {
        assert!(sent.frames.len() <= websocket::polling::FRAMES_MAX);
        sent.frames.iter().for_each(|frame| websocket::read_any_frame(frame));
    }
}

pub fn request_body(bytes: &[u8]) {
    let members = || ObjectMembers::parse(bytes, "body");
    let _ = members().and_then(|mut body| status::read_status(&mut body));
    let _ = members().and_then(|mut body| body.users("users"));
    let _ = members().and_then(|mut body| body.watches("users"));
    let _ = members().and_then(|mut body| body.echo("id"));
    if let Ok(Some(name)) = members().and_then(|mut body| body.single_line("name", limits::PROFILE_NAME_MAX_BYTES)) {
        assert!(!name.is_empty() && name.len() <= limits::PROFILE_NAME_MAX_BYTES);
    }
    if let Ok(meta) = members().and_then(|mut body| body.meta("meta", limits::PROFILE_META_MAX_BYTES)) {
        assert!(meta.as_json().len() <= limits::PROFILE_META_MAX_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};
    use std::{fs, path::Path};

    type Read = fn(&[u8]);

    #[test]
    fn every_corpus_input_is_parsed_without_a_panic() {
        let targets: [(&str, Read); 6] = [
            ("poll_request", super::poll_request),
            ("gateway_frame", super::gateway_frame),
            ("client_frame", super::client_frame),
            ("token", super::token),
            ("cursor", super::cursor),
            ("request_body", super::request_body),
        ];
        for (name, read) in targets {
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../fuzz/inputs/{name}.txt"));
            let packed = fs::read_to_string(&file).unwrap();
            assert!(!packed.is_empty(), "{} is empty", file.display());
            for line in packed.lines() {
                read(&STANDARD.decode(line.rsplit_once(':').unwrap().1).unwrap());
            }
        }
    }
}
