//! Returns the response of a user's actor to the caller. The actor may stop at any moment, because its home moves or because it fails. The
//! caller then gets the best response known so far: a committed write still counts, and a write that was never proposed can go to the next
//! home.

use crate::wire::error::HomeError;
use rollcall_cluster::ProposeError;
use rollcall_presence::{CommandReply, Outcome, Session};
use std::sync::Arc;
use tokio::sync::oneshot;

impl From<ProposeError> for HomeError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Busy => Self::Busy,
            ProposeError::NotLeader { .. } => Self::NoHome,
            ProposeError::Unknown => Self::OutcomeUnknown,
        }
    }
}

/// What the actors of a home respond with.
#[derive(Debug)]
pub(crate) enum ActorReply {
    Written(CommandReply),
    /// To a heartbeat that has changed nothing.
    Done,
    Connected {
        session: Session,
        /// Whether an existing session was resumed.
        resumed: bool,
    },
}

pub(crate) type ActorResult = Result<ActorReply, HomeError>;

/// The response channel of one request. It responds exactly once, even if the actor stops.
#[derive(Debug)]
pub(crate) struct Responder {
    to: Option<oneshot::Sender<ActorResult>>,
    /// The response to give if this is dropped.
    fallback: ActorResult,
}

impl Responder {
    /// A new reply, and the receiver of its response.
    #[must_use]
    pub(crate) fn new() -> (Self, oneshot::Receiver<ActorResult>) {
        let (to, response) = oneshot::channel();
        (Self { to: Some(to), fallback: Err(HomeError::NoHome) }, response)
    }

    /// The request was proposed: from now on it may take effect.
    pub(crate) fn mark_proposed(&mut self) {
        self.fallback = Err(HomeError::OutcomeUnknown);
    }

    /// The result of the proposal is known.
    pub(crate) fn set_result(&mut self, result: &Result<Arc<Outcome>, ProposeError>) {
        self.set_response(response(result).map(ActorReply::Written));
    }

    /// Sets the response that is sent by [`finish`](Self::finish), or when this is dropped.
    pub(crate) fn set_response(&mut self, response: ActorResult) {
        self.fallback = response;
    }

    /// Sends the response. Returns whether the caller was still waiting.
    pub(crate) fn send(mut self, response: ActorResult) -> bool {
        self.to.take().is_some_and(|to| to.send(response).is_ok())
    }

    /// Sends the response that was set. Returns whether the caller was still waiting.
    pub(crate) fn finish(mut self) -> bool {
        let response = std::mem::replace(&mut self.fallback, Err(HomeError::OutcomeUnknown));
        self.send(response)
    }

    /// Whether the caller has stopped waiting.
    pub(crate) fn is_closed(&self) -> bool {
        self.to.as_ref().is_none_or(oneshot::Sender::is_closed)
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        let Some(to) = self.to.take() else { return };
        let fallback = std::mem::replace(&mut self.fallback, Err(HomeError::OutcomeUnknown));
        // If the actor panics on this request, do not let the caller send it to the next home.
        let _ = to.send(if std::thread::panicking() { Err(HomeError::OutcomeUnknown) } else { fallback });
    }
}

/// The caller's response for the result of a proposal.
pub(crate) fn response(result: &Result<Arc<Outcome>, ProposeError>) -> Result<CommandReply, HomeError> {
    match result {
        Ok(outcome) => outcome.reply.clone().map_err(HomeError::Rejected),
        Err(error) => Err(error.clone().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use rollcall_presence::{Command, Intent, Ledger, UserId};

    fn left(change: impl FnOnce(&mut Responder)) -> ActorResult {
        let (mut reply, response) = Responder::new();
        change(&mut reply);
        drop(reply);
        response.now_or_never().unwrap().unwrap()
    }

    #[test]
    fn a_dropped_responder_sends_the_outcome_as_far_as_it_is_known() {
        assert!(matches!(left(|_| ()), Err(HomeError::NoHome)), "nothing was done: the request goes to the next home");
        assert!(matches!(left(Responder::mark_proposed), Err(HomeError::OutcomeUnknown)));
        let moved = Err(ProposeError::NotLeader { leader: None });
        assert!(matches!(left(|reply| reply.set_result(&moved)), Err(HomeError::NoHome)));
        let user = UserId::new("alice").unwrap();
        let command = Command { user, term: 1, at: 1, key: None, intent: Intent::ClearStatus };
        let outcome = Outcome::unchanged(&Ledger::default(), &command, Ok(CommandReply::Done));
        let committed = Ok(Arc::new(outcome));
        assert!(matches!(left(|reply| reply.set_result(&committed)), Ok(ActorReply::Written(_))));
    }

    #[test]
    fn a_request_that_panics_its_actor_has_an_unknown_outcome_and_is_not_retried() {
        let (reply, response) = Responder::new();
        let failing = std::panic::catch_unwind(std::panic::AssertUnwindSafe(move || {
            let _reply = reply;
            panic!("on purpose");
        }));
        assert!(failing.is_err());
        assert!(matches!(response.now_or_never().unwrap().unwrap(), Err(HomeError::OutcomeUnknown)));
    }
}
