//! What a connection remembers while it reads frames that queued up behind an [`activity`](super::activity) frame.

use rollcall_presence::SessionUpdate;
use tokio_tungstenite::tungstenite::{Error, Message};

pub(super) type Received = Option<Result<Message, Error>>;

/// The last committed activity, kept only until the socket has no more frames to read.
pub(super) struct ActivityBacklog {
    pub(super) committed: SessionUpdate,
    /// A frame that was read ahead to detect the backlog.
    pub(super) peeked: Option<Received>,
}
