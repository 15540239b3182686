//! The opening of a session, and what happens in the same step.

use crate::{
    command::Intent,
    displacement::{Displace, Displaceable},
    dnd::QuietWindow,
    gateway::{OpenStream, StreamCommand, StreamRef},
    id::{Device, SessionId},
    record::{Activity, ConnectionRef, SessionStatus, SessionUpdate},
};
use alloc::{boxed::Box, vec::Vec};

/// Opens a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opening {
    /// The session.
    pub session: SessionSpec,
    /// Which session gives way at the limit.
    pub displace: Displace,
    /// Does [`Intent::AdvanceDnd`] too, so that a session that opens during quiet hours is never shown as online.
    pub quiet_window: Option<QuietWindow>,
}

/// A session to open. The node that received the request has generated its id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionSpec {
    /// An HTTP session, with its first values.
    Http(SessionId, Device, SessionUpdate),
    /// The session of a WebSocket, with the connection that holds it and the SHA-256 of its resume token.
    WebSocket(SessionId, Device, Activity, Option<ConnectionRef>, Option<[u8; 32]>),
    /// The session of a gateway's stream, as in [`StreamCommand::Open`].
    Stream(StreamRef, OpenStream),
}

impl SessionSpec {
    /// The session status that it begins with, if it sets one.
    #[must_use]
    pub fn session_status(&self) -> Option<&SessionStatus> {
        if let Self::Http(.., update) = self { update.session_status.as_ref() } else { None }
    }
}

impl From<SessionSpec> for Intent {
    fn from(session: SessionSpec) -> Self {
        Self::OpenSession(Box::new(Opening { session, displace: Displace::InGrace(Vec::new()), quiet_window: None }))
    }
}

impl Intent {
    /// Whether this opens a session.
    #[must_use]
    pub fn opens_session(&self) -> bool {
        match self {
            Self::Stream(_, command) => matches!(**command, StreamCommand::Open(_)),
            other => matches!(other, Self::OpenSession(_)),
        }
    }

    /// The opening, if this opens a session. A stream's command is converted to one first.
    pub fn make_opening(&mut self) -> Option<&mut Opening> {
        if let Self::Stream(stream, command) = self
            && let StreamCommand::Open(open) = &**command
        {
            *self = SessionSpec::Stream(*stream, open.clone()).into();
        }
        if let Self::OpenSession(opening) = self { Some(opening) } else { None }
    }

    /// If this opens a session, lets it displace one of `sessions`.
    #[must_use]
    pub fn displacing(mut self, sessions: &[Displaceable]) -> Self {
        if !sessions.is_empty()
            && let Some(Opening { displace: Displace::InGrace(candidates), .. }) = self.make_opening()
        {
            *candidates = sessions.to_vec();
        }
        self
    }
}
