//! The opening of a session, and what happens in the same step.

use crate::{
    displacement::Displace,
    dnd::QuietWindow,
    gateway::{OpenStream, StreamRef},
    id::{Device, SessionId},
    record::{Activity, ConnectionRef, SessionStatus, SessionUpdate},
};

/// Opens a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opening {
    /// The session.
    pub session: SessionSpec,
    /// Which session gives way at the limit.
    pub displace: Displace,
    /// Does [`AdvanceDnd`](crate::Intent::AdvanceDnd) too, so that a session that opens during quiet hours is never shown as online.
    pub quiet_window: Option<QuietWindow>,
}

/// A session to open. The node that received the request has generated its id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionSpec {
    /// An HTTP session, with its first values.
    Http(SessionId, Device, SessionUpdate),
    /// The session of a WebSocket, with the connection that holds it and the SHA-256 of its resume token.
    WebSocket(SessionId, Device, Activity, Option<ConnectionRef>, Option<[u8; 32]>),
    /// The session of a gateway's stream, as in [`StreamCommand::Open`](crate::gateway::StreamCommand::Open).
    Stream(StreamRef, OpenStream),
}

impl SessionSpec {
    /// The session status that it begins with, if it sets one.
    #[must_use]
    pub fn session_status(&self) -> Option<&SessionStatus> {
        if let Self::Http(.., update) = self { update.session_status.as_ref() } else { None }
    }
}
