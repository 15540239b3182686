//! At the session limit, a new session displaces one that is in its grace period.
//!
//! Only the home knows which those are, so it names them in the command. Both changes are one command, so the user never goes offline.

use crate::{
    UnixMs,
    gateway::{OpenStream, StreamRef},
    id::{Device, SessionId},
    record::{Activity, ConnectionRef, SessionKind, SessionStatus, SessionUpdate},
};
use alloc::boxed::Box;
use bincode::{Decode, Encode};

/// A session in its grace period.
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
