//! Builds frames to the client. Each frame is one buffer that starts with the WebSocket header, so that a single write
//! sends it.
//!
//! Presences are already encoded and are only joined here. A frame contains at most [`WATCH_FRAME_MAX_IDS`] presences and
//! [`FRAME_MAX_BYTES`].

use crate::{
    base::clock::now_ms,
    http::problem::{Code, Problem},
    model::{refs, wire::EncodedPresence},
    routes::{dnd::DndJson, status::ManualStatusJson},
    service::{DndState, GoodbyeReason, Welcome},
};
use rollcall_presence::{StatusSetting, UserId, limits::WATCH_FRAME_MAX_IDS};
use serde::Serialize;
use std::{io::Cursor, sync::Arc};
use tokio_tungstenite::tungstenite::protocol::frame::{
    FrameHeader,
    coding::{Data, OpCode},
};
use utoipa::ToSchema;

/// The largest frame with presences, bytes.
pub(super) const FRAME_MAX_BYTES: usize = 256 * 1_024;
/// The longest WebSocket header that a server sends, bytes.
const HEADER_MAX_BYTES: usize = 10;
/// Space for the JSON around the presences of a frame, bytes.
const OVERHEAD_MAX_BYTES: usize = 96;

/// The bytes of a frame. The position marks how much of them was sent.
pub(crate) type Frame = Cursor<Vec<u8>>;

/// Builds a frame. `write` appends the payload, for which `capacity` bytes are reserved.
pub(super) fn frame(capacity: usize, write: impl FnOnce(&mut Vec<u8>)) -> Frame {
    let mut bytes = Vec::with_capacity(HEADER_MAX_BYTES + capacity);
    bytes.resize(HEADER_MAX_BYTES, 0);
    write(&mut bytes);
    let payload = (bytes.len() - HEADER_MAX_BYTES) as u64;
    let header = FrameHeader { opcode: OpCode::Data(Data::Text), ..FrameHeader::default() };
    let mut front = Cursor::new([0; HEADER_MAX_BYTES]);
    // A server's header has no mask, so ten bytes are always enough.
    let _ = header.format(payload, &mut front);
    let length = usize::try_from(front.position()).unwrap_or(HEADER_MAX_BYTES);
    let start = HEADER_MAX_BYTES - length;
    bytes[start..HEADER_MAX_BYTES].copy_from_slice(&front.get_ref()[..length]);
    let mut frame = Cursor::new(bytes);
    frame.set_position(start as u64);
    frame
}

/// The JSON of a frame.
pub(super) fn payload(frame: &Frame) -> &[u8] {
    frame.get_ref().get(HEADER_MAX_BYTES..).unwrap_or_default()
}

pub(super) fn object(body: &impl Serialize) -> Frame {
    // A struct of strings and numbers always serializes.
    frame(128, |bytes| serde_json::to_writer(bytes, body).unwrap_or_default())
}

/// The first frame of a connection.
#[derive(Serialize, ToSchema)]
pub(crate) struct WelcomeFrame<'a> {
    r#type: &'static str,
    #[schema(value_type = refs::UserId)]
    user: &'a str,
    /// The session ID, or null with session=false.
    #[schema(value_type = Option<refs::SessionId>)]
    session: Option<&'a str>,
    /// Whether the connection resumed an existing session.
    resumed: bool,
    #[schema(value_type = refs::NodeName)]
    node: &'a str,
    /// The server's ping interval, in milliseconds. Send a `ping` frame if nothing arrives for this long.
    ping_ms: u64,
    /// The token that resumes this session on the next connection.
    resume: Option<&'a str>,
    /// The node's time, in Unix milliseconds.
    now: u64,
    /// The protocol version in effect.
    protocol: u16,
}

pub(crate) fn welcome(user: &UserId, welcome: &Welcome, ping_ms: u64, protocol: u16) -> Frame {
    object(&WelcomeFrame {
        r#type: "welcome",
        user,
        session: welcome.session.as_deref(),
        resumed: welcome.resumed,
        node: &welcome.node,
        ping_ms,
        resume: welcome.resume.as_deref(),
        now: now_ms(),
        protocol,
    })
}

#[derive(Serialize)]
struct ResponseFrame {
    r#type: &'static str,
    id: Option<i64>,
}

pub(crate) fn ok(id: i64) -> Frame {
    object(&ResponseFrame { r#type: "ok", id: Some(id) })
}

pub(crate) fn pong(id: Option<i64>) -> Frame {
    object(&ResponseFrame { r#type: "pong", id })
}

/// The request was rejected and changed nothing.
#[derive(Serialize, ToSchema)]
pub(crate) struct ErrorFrame<'a> {
    r#type: &'static str,
    /// The ID of the client frame that this frame responds to.
    id: Option<i64>,
    #[schema(value_type = refs::ProblemCode)]
    code: &'static str,
    /// An explanation for developers.
    detail: &'a str,
    /// Milliseconds to wait before retrying.
    after_ms: Option<u64>,
    /// Present with `forbidden` if the user is banned. Do not retry.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    banned: bool,
}

pub(crate) fn error(id: Option<i64>, problem: &Problem) -> Frame {
    let Problem { code, detail, after_ms } = problem;
    object(&ErrorFrame {
        r#type: "error",
        id,
        code: code.name(),
        detail,
        after_ms: *after_ms,
        banned: *code == Code::Banned,
    })
}

/// Users who were removed from the contacts and are no longer watched.
#[derive(Serialize, ToSchema)]
pub(crate) struct UnwatchedFrame<'a> {
    r#type: &'static str,
    #[schema(value_type = Vec<refs::UserId>)]
    users: &'a [UserId],
}

pub(crate) fn unwatched(users: &[UserId]) -> Frame {
    object(&UnwatchedFrame { r#type: "unwatched", users })
}

/// Changes of the user's contact list. It is sent only after `track_contacts`.
#[derive(Serialize, ToSchema)]
pub(crate) struct ContactsFrame<'a> {
    r#type: &'static str,
    #[schema(value_type = Vec<refs::UserId>)]
    added: Vec<&'a UserId>,
    #[schema(value_type = Vec<refs::UserId>)]
    removed: Vec<&'a UserId>,
}

pub(crate) fn contacts(changes: &[(UserId, bool)]) -> Frame {
    let users = |added: bool| changes.iter().filter(|change| change.1 == added).map(|(user, _)| user).collect();
    object(&ContactsFrame { r#type: "contacts", added: users(true), removed: users(false) })
}

/// The user's manual status. With setting=true, it is sent after the welcome and after every change.
#[derive(Serialize, ToSchema)]
pub(crate) struct SettingFrame<'a> {
    r#type: &'static str,
    setting: ManualStatusJson<'a>,
}

pub(crate) fn setting(setting: &StatusSetting) -> Frame {
    object(&SettingFrame { r#type: "setting", setting: setting.into() })
}

/// The user's snooze and quiet hours. With setting=true, it is sent after the welcome if there are any, and after each call that changes them.
#[derive(Serialize, ToSchema)]
pub(crate) struct DndFrame<'a> {
    r#type: &'static str,
    dnd: DndJson<'a>,
}

pub(crate) fn dnd(state: &DndState) -> Frame {
    object(&DndFrame { r#type: "dnd", dnd: state.into() })
}

pub(crate) fn goodbye(reason: GoodbyeReason, after_ms: u64) -> Frame {
    let json = goodbye_json(reason, after_ms);
    frame(json.len(), |bytes| bytes.extend_from_slice(json.as_bytes()))
}

/// The JSON object of a goodbye.
pub(crate) fn goodbye_json(reason: GoodbyeReason, after_ms: u64) -> String {
    let reconnect = !matches!(reason, GoodbyeReason::Replaced | GoodbyeReason::Displaced | GoodbyeReason::Revoked);
    let flag = if reason == GoodbyeReason::Displaced { ",\"displaced\":true" } else { "" };
    let reason = reason.name();
    format!("{{\"type\":\"goodbye\",\"reason\":\"{reason}\",\"reconnect\":{reconnect},\"after_ms\":{after_ms}{flag}}}")
}

/// How many of `presences` fit into one frame.
pub(crate) fn fit_count(presences: &[Arc<EncodedPresence>]) -> usize {
    fit_count_beside(OVERHEAD_MAX_BYTES, presences)
}

/// The same for a frame that has `bytes` of other content.
pub(super) fn fit_count_beside(mut bytes: usize, presences: &[Arc<EncodedPresence>]) -> usize {
    let fits = |presence: &&Arc<EncodedPresence>| {
        bytes += presence.json.len() + 1;
        bytes <= FRAME_MAX_BYTES
    };
    let count = presences.iter().take(WATCH_FRAME_MAX_IDS).take_while(fits).count();
    // A presence has a few KiB, so one always fits.
    count.max(1).min(presences.len())
}

/// A frame with `presences` between `head` and `tail`.
pub(super) fn listed(head: &str, presences: &[Arc<EncodedPresence>], tail: &str) -> Frame {
    let capacity = presences.iter().map(|p| p.json.len() + 1).sum::<usize>() + head.len() + tail.len();
    frame(capacity, |bytes| {
        bytes.extend_from_slice(head.as_bytes());
        for (at, presence) in presences.iter().enumerate() {
            if at > 0 {
                bytes.push(b',');
            }
            bytes.extend_from_slice(presence.json.as_bytes());
        }
        bytes.extend_from_slice(tail.as_bytes());
    })
}

/// What is left to send of a snapshot.
pub(crate) struct SnapshotParts<'a> {
    pub(crate) presences: &'a [Arc<EncodedPresence>],
    pub(crate) unconfirmed: &'a [UserId],
}

impl<'a> SnapshotParts<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.presences.is_empty() && self.unconfirmed.is_empty()
    }

    /// Takes what fits a frame: presences, and the JSON member `unconfirmed` after a comma, unless that is empty.
    pub(crate) fn take(&mut self) -> (&'a [Arc<EncodedPresence>], String) {
        let (users, presences);
        (users, self.unconfirmed) = self.unconfirmed.split_at(self.unconfirmed.len().min(WATCH_FRAME_MAX_IDS));
        let member =
            if users.is_empty() { String::new() } else { format!(",\"unconfirmed\":{}", serde_json::json!(users)) };
        let count = fit_count_beside(OVERHEAD_MAX_BYTES + member.len(), self.presences);
        (presences, self.presences) = self.presences.split_at(count);
        (presences, member)
    }
}

/// The next frame of a snapshot.
pub(crate) fn snapshot(id: Option<i64>, rest: &mut SnapshotParts<'_>) -> Frame {
    let (presences, unconfirmed) = rest.take();
    let id = id.map_or_else(|| "null".to_owned(), |id| id.to_string());
    let head = format!("{{\"type\":\"snapshot\",\"id\":{id}{unconfirmed},\"presences\":[");
    listed(&head, presences, if rest.is_empty() { "],\"more\":false}" } else { "],\"more\":true}" })
}

/// The first frame of changed presences, and the presences for the following frames.
pub(crate) fn presences(changed: &[Arc<EncodedPresence>]) -> (Frame, &[Arc<EncodedPresence>]) {
    let (now, later) = changed.split_at(fit_count(changed));
    (listed("{\"type\":\"presence\",\"presences\":[", now, "]}"), later)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn presence(user: &str, bytes: usize) -> Arc<EncodedPresence> {
        let json = format!("{{\"user\":\"{user}\",\"x\":\"{}\"}}", "x".repeat(bytes)).into();
        Arc::new(EncodedPresence { user: UserId::new(user).unwrap(), version: 1, stale: false, json })
    }

    fn payload(frame: &Frame) -> serde_json::Value {
        let bytes = &frame.get_ref()[HEADER_MAX_BYTES..];
        serde_json::from_slice(bytes).unwrap()
    }

    #[test]
    fn the_frame_header_immediately_precedes_the_payload() {
        for (capacity, header) in [(10, 2), (200, 4), (70_000, 10)] {
            let frame = frame(capacity, |b| b.resize(HEADER_MAX_BYTES + capacity, b'x'));
            let sent = &frame.get_ref()[usize::try_from(frame.position()).unwrap()..];
            assert_eq!((sent.len(), sent[0]), (capacity + header, 0x81));
        }
    }

    #[test]
    fn a_snapshot_is_split_by_count_and_by_size_and_sets_the_more_flag() {
        let many: Vec<_> = (0..501).map(|n| presence(&n.to_string(), 1)).collect();
        let mut rest = SnapshotParts { presences: &many, unconfirmed: &[] };
        let first = snapshot(Some(7), &mut rest);
        assert_eq!(payload(&first)["presences"].as_array().unwrap().len(), 500);
        assert_eq!((&payload(&first)["more"], &payload(&first)["id"]), (&true.into(), &7.into()));
        let last = snapshot(Some(7), &mut rest);
        assert_eq!(payload(&last)["more"], false);
        assert!(rest.is_empty());
        let large: Vec<_> = (0..100).map(|n| presence(&n.to_string(), 5_000)).collect();
        let users: Vec<_> = (0..501).map(|n| UserId::new(&format!("{n:0100}")).unwrap()).collect();
        let mut rest = SnapshotParts { presences: &large, unconfirmed: &users };
        let first = snapshot(None, &mut rest);
        assert!(first.get_ref().len() <= FRAME_MAX_BYTES + HEADER_MAX_BYTES);
        assert_eq!(payload(&first)["unconfirmed"], serde_json::json!(users[..500]));
        assert!(!rest.presences.is_empty() && rest.unconfirmed == &users[500..]);
    }

    #[test]
    fn an_empty_snapshot_is_one_frame() {
        let frame = snapshot(None, &mut SnapshotParts { presences: &[], unconfirmed: &[] });
        let json = std::str::from_utf8(&frame.get_ref()[HEADER_MAX_BYTES..]).unwrap();
        assert_eq!(json, r#"{"type":"snapshot","id":null,"presences":[],"more":false}"#);
    }
}
