//! At the session limit, a new session displaces one that is in its grace period.
//!
//! Only the home knows which those are, so it names them in the command. Both changes are one command, so the user never goes offline.
//! If there is none, a client may ask to displace an idle session instead.

use crate::{UnixMs, id::SessionId};
use alloc::vec::Vec;
use bincode::{Decode, Encode};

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

/// Which session gives way to a new one at the limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Displace {
    /// The first of these that is still in its grace period, if any.
    InGrace(Vec<Displaceable>),
    /// The oldest idle WebSocket session without a session status.
    Idle,
}
