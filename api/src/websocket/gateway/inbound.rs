//! Parses the frames of a gateway. What is wrong with one stream's entry concerns only that stream.

use crate::{
    auth::permitted_rooms::PermittedRooms,
    http::{
        json_object::{ObjectMembers, signed_integer},
        problem::{Code, Problem},
    },
    routes::sessions::ACTIVITIES,
    service::StreamRequest,
    websocket::{
        inbound::{self, ClientRequest, RejectedFrame},
        socket::CLIENT_FRAME_MAX_BYTES,
    },
};
use rollcall_presence::{Device, UserId, limits::GATEWAY_FRAME_MAX_ENTRIES};
use serde_json::Value;

/// An entry of an `open` frame.
#[derive(Debug)]
pub(crate) struct StreamOptions {
    pub(super) request: StreamRequest,
    pub(super) rooms: PermittedRooms,
}

/// An entry of a `send` frame.
#[derive(Debug)]
pub(crate) struct InnerFrame {
    pub(super) bytes: usize,
    pub(super) id: Option<i64>,
    pub(super) request: Result<ClientRequest, Problem>,
}

/// A request from a gateway. Each entry has the number of its stream.
#[derive(Debug)]
pub(crate) enum GatewayFrame {
    Open(Vec<(i64, Result<StreamOptions, Problem>)>),
    Send(Vec<(i64, InnerFrame)>),
    Close { streams: Vec<i64>, grace: bool },
    Synced,
    Token(String),
    Ping,
}

/// Parses a text frame into its id and request. `rooms_limit` is `limits.rooms`.
pub(crate) fn parse(text: &str, rooms_limit: u32) -> Result<(Option<i64>, GatewayFrame), RejectedFrame> {
    inbound::parse_with(text, |kind, _, frame| {
        Some(match kind {
            "open" => entries(frame, "streams", |entry| stream_options(entry, rooms_limit)).map(GatewayFrame::Open),
            "send" => entries(frame, "frames", inner_frame).map(GatewayFrame::Send),
            "close" => close(frame),
            "synced" => Ok(GatewayFrame::Synced),
            "token" => frame.text("token").and_then(|token| required("token", token)).map(GatewayFrame::Token),
            "ping" => Ok(GatewayFrame::Ping),
            _ => return None,
        })
    })
}

fn required<T>(name: &str, value: Option<T>) -> Result<T, Problem> {
    value.ok_or_else(|| Problem::invalid(name, "is required"))
}

fn flag(members: &mut ObjectMembers<'_>, name: &str) -> Result<bool, Problem> {
    Ok(members.keyword(name, "must be true or false")?.unwrap_or(false))
}

fn entries<T>(
    frame: &mut ObjectMembers<'_>,
    name: &str,
    read: impl Fn(ObjectMembers<'_>) -> T,
) -> Result<Vec<(i64, T)>, Problem> {
    let entries = frame.elements(name, GATEWAY_FRAME_MAX_ENTRIES)?.into_iter().map(|json| {
        let mut entry = ObjectMembers::parse(json.get().as_bytes(), "each entry")?;
        Ok((required("stream", entry.echo("stream")?)?, read(entry)))
    });
    entries.collect()
}

fn stream_options(mut entry: ObjectMembers<'_>, rooms_limit: u32) -> Result<StreamOptions, Problem> {
    let request = StreamRequest {
        user: required("user", entry.id("user", UserId::new)?)?,
        device: entry.id("device", Device::new)?,
        activity: entry.keyword("activity", ACTIVITIES)?,
        watch_contacts: match entry.text("watch")?.as_deref() {
            None | Some("contacts") => true,
            Some("none") => false,
            Some(_) => return Err(Problem::invalid("watch", "must be \"contacts\" or \"none\"")),
        },
        setting: flag(&mut entry, "setting")?,
    };
    let rooms = entry.keyword::<Vec<String>>("rooms", "must be an array of strings")?.map(Value::from);
    let rooms = rooms
        .map(|rooms| PermittedRooms::parse(&rooms, rooms_limit))
        .transpose()
        .map_err(|error| Problem::invalid("rooms", error))?;
    entry.finish().map(|()| StreamOptions { request, rooms: rooms.unwrap_or_default() })
}

fn inner_frame(mut entry: ObjectMembers<'_>) -> InnerFrame {
    let json = entry.raw("frame").unwrap_or("null");
    let (id, request) = if json.len() > CLIENT_FRAME_MAX_BYTES {
        let id = ObjectMembers::parse(json.as_bytes(), "frame").and_then(|mut frame| frame.echo("id"));
        (
            id.ok().flatten(),
            Err(Problem::new(Code::PayloadTooLarge, format!("frame: must be at most {CLIENT_FRAME_MAX_BYTES} bytes"))),
        )
    } else {
        match inbound::parse(json) {
            Ok((id, ClientRequest::Token(_))) => {
                (id, Err(Problem::invalid("type", "a stream has no token; renew that of the gateway")))
            }
            Ok((id, request)) => (id, entry.finish().map(|()| request)),
            Err(RejectedFrame { id, problem, .. }) => (id, Err(problem)),
        }
    };
    InnerFrame { bytes: json.len(), id, request }
}

fn close(frame: &mut ObjectMembers<'_>) -> Result<GatewayFrame, Problem> {
    let streams = frame
        .elements("streams", GATEWAY_FRAME_MAX_ENTRIES)?
        .into_iter()
        .map(|json| signed_integer("streams", json.get()));
    Ok(GatewayFrame::Close { streams: streams.collect::<Result<_, _>>()?, grace: flag(frame, "grace")? })
}
