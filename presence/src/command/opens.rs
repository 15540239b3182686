//! Builds and inspects the intents that open a session.

use super::Intent;
use crate::{
    displacement::{Displace, Displaceable},
    gateway::StreamCommand,
    opening::{Opening, SessionSpec},
};
use alloc::{boxed::Box, vec::Vec};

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
