//! The entries of a user's history.

use crate::{UnixMs, id::Device, status::TrueStatus};
use alloc::boxed::Box;
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use core::ops::Range;
use serde::{Deserialize, Serialize};

/// One entry of a user's history. Without `end` and `gap`, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEntry {
    /// The entry's number in the user's history; it orders the entries.
    pub seq: u64,
    /// The version of the public presence after the change.
    pub version: u64,
    /// When the change happened.
    pub at: UnixMs,
    /// The user's true status, also while invisible.
    pub status: TrueStatus,
    /// The text that goes with the status.
    pub text: Option<Box<str>>,
    /// What caused the entry.
    pub reason: Reason,
    /// The end of a session, if that caused the entry. Since protocol version 10.
    pub end: Option<SessionEnd>,
    /// The time after this entry of which nothing is known: from a backup until its restore. Since protocol version 11.
    pub gap: Option<Range<UnixMs>>,
}

// The flags for the optional fields of an encoded entry.
const WITH_TEXT: u8 = 1;
const WITH_END: u8 = 2;
const WITH_GAP: u8 = 4;

impl Encode for HistoryEntry {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { seq, version, at, status, text, reason, end, gap } = self;
        let flags = u8::from(text.is_some()) * WITH_TEXT
            + u8::from(end.is_some()) * WITH_END
            + u8::from(gap.is_some()) * WITH_GAP;
        (seq, version, at, status, flags).encode(encoder)?;
        gap.iter().try_for_each(|gap| gap.encode(encoder))?;
        end.iter().try_for_each(|end| end.encode(encoder))?;
        text.iter().try_for_each(|text| text.encode(encoder))?;
        reason.encode(encoder)
    }
}

impl<C> Decode<C> for HistoryEntry {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (seq, version, at, status, flags): (_, _, _, _, u8) = Decode::decode(decoder)?;
        if flags & !(WITH_TEXT | WITH_END | WITH_GAP) != 0 {
            return Err(DecodeError::Other("flags"));
        }
        let gap = (flags & WITH_GAP != 0).then(|| Decode::decode(decoder)).transpose()?;
        let end = (flags & WITH_END != 0).then(|| Decode::decode(decoder)).transpose()?;
        let text = (flags & WITH_TEXT != 0).then(|| Decode::decode(decoder)).transpose()?;
        Ok(Self { seq, version, at, status, text, reason: Decode::decode(decoder)?, end, gap })
    }
}

bincode::impl_borrow_decode!(HistoryEntry);

/// Which session ended, and why.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionEnd {
    /// The session's device.
    pub device: Device,
    /// `None` if the home did not learn what happened to the connection.
    pub cause: Option<Cause>,
}

/// What happened to a session or its connection. It is only recorded: [`EndCause`](crate::EndCause) decides the effects of an end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The client closed its socket or stream, or an HTTP session was deleted.
    Closed = 0,
    /// The connection broke, or was closed with a code other than 1000.
    ConnectionLost = 1,
    /// The client did not respond to pings.
    PingTimeout = 2,
    /// The connection's token expired, or its key was removed.
    TokenExpired = 3,
    /// The client did not keep up with its frames.
    Slow = 4,
    /// The client sent malformed or oversized frames.
    ProtocolError = 5,
    /// An HTTP session got no heartbeat within its TTL.
    HeartbeatTimeout = 6,
    /// The session of a socket or stream was deleted, the user was banned, or tokens were revoked.
    Revoked = 7,
    /// A new session took its place at the session limit.
    Displaced = 8,
    /// The gateway did not resume, or did not open the stream again.
    GatewayLost = 9,
    /// The connection's node died, stopped, was drained or was cut off.
    NodeLost = 10,
    /// The session was live in a backup, which was restored. Its device is not known.
    Restored = 11,
}

/// What caused a history entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The first session opened.
    Connected = 0,
    /// The last session was closed.
    Disconnected = 1,
    /// The last session timed out.
    Expired = 2,
    /// The node that held the last session died.
    NodeLost = 3,
    /// No session is active any more.
    Idle = 4,
    /// A session is active again.
    Active = 5,
    /// The manual status was replaced.
    StatusSet = 6,
    /// The manual status was cleared.
    StatusCleared = 7,
    /// The manual status expired.
    StatusExpired = 8,
    /// Only the devices changed.
    DeviceChanged = 9,
    /// A session status or its text changed. Since
    /// protocol version 4.
    SessionStatus = 10,
    /// A snooze or quiet hours started or ended. Since protocol version 8.
    DndChanged = 11,
    /// A scheduled status started, ended or was edited. Since
    /// protocol version 9.
    ScheduledStatus = 12,
}

impl Reason {
    /// Whether the entry was caused by a change of the manual status.
    #[must_use]
    pub fn is_manual_status_change(self) -> bool {
        matches!(self, Self::StatusSet | Self::StatusCleared | Self::StatusExpired)
    }
}
