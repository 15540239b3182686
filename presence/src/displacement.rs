//! At the session limit, a new session displaces one that is in its grace period.
//!
//! Only the home knows which those are, so it names them in the command. Both changes are one command, so the user never goes offline.
//! If there is none, a client may ask to displace an idle session instead.

use crate::{
    UnixMs,
    gateway::{OpenStream, StreamRef},
    id::{Device, SessionId},
    record::{Activity, ConnectionRef, SessionKind, SessionStatus, SessionUpdate},
};
use alloc::boxed::Box;
use bincode::{Decode, Encode};

/// The first protocol version in which a connection may displace an idle session, and name its previous one.
pub const PROTOCOL_WITH_IDLE_DISPLACEMENT: u16 = 10;

/// A session that a new one may displace.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Displaceable {
    /// Its id.
    pub session: SessionId,
    /// With another attachment, it has been resumed since.
    pub attachment: u32,
    /// When it was last seen.
    pub last_contact: UnixMs,
}

/// The intents that open a session, with the same fields. A nested `Intent` would let the decoder recurse without a limit. Tags on disk
/// are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Opening {
    /// `Intent::OpenSession`.
    Plain(SessionId, Device, Activity, SessionKind, Option<ConnectionRef>, Option<[u8; 32]>),
    /// `Intent::OpenSessionWithStatus`.
    WithStatus(SessionId, Device, Activity, SessionStatus),
    /// `Intent::OpenSessionWithMeta`.
    WithMeta(SessionId, Device, Box<SessionUpdate>),
    /// `StreamCommand::Open`.
    Stream(StreamRef, OpenStream),
}
