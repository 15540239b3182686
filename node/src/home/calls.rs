//! Passes writes and one-way messages to a partition's actor, which forwards those about a user to the user's actor.

use super::{
    actors::{
        messages::{LeaderMsg, UserMsg},
        responder::{ActorReply, ActorResult, Responder},
    },
    partition::HomePartition,
    term::TermEvent,
};
use crate::{
    base::limits::HOME_DEADLINE_MS,
    wire::{batch::HomeMessage, error::HomeError},
};
use rollcall_presence::{CommandReply, Intent, RequestKey, UserId};
use std::time::Duration;

impl HomePartition {
    /// Handles a message that needs no reply. It takes effect before every request that is served after this call.
    pub fn handle_message(&self, message: HomeMessage) {
        self.mailbox.event(match message {
            HomeMessage::Disconnect { user, at, cause } => TermEvent::Disconnected { user, at, cause },
            HomeMessage::Touch { user, session, at } => TermEvent::Touched { user, session, at },
            HomeMessage::UnsubscribeGroup { instance, group } => TermEvent::GroupUnsubscribed { instance, group },
            HomeMessage::Unsubscribe { instance, subjects } => return self.mailbox.unwatch(instance, subjects),
        });
    }

    /// Sends the partition's actor a request that a user's actor may finish, and waits for the response.
    pub(crate) async fn call(&self, message: impl FnOnce(Responder) -> LeaderMsg) -> ActorResult {
        let (reply, response) = Responder::new();
        self.mailbox.request(message(reply))?;
        match tokio::time::timeout(Duration::from_millis(HOME_DEADLINE_MS), response).await {
            Ok(Ok(response)) => response,
            // The group does not respond, so the outcome is unknown.
            Ok(Err(_)) | Err(_) => Err(HomeError::OutcomeUnknown),
        }
    }

    /// Returns once the write is durable.
    pub(crate) async fn write(
        &self,
        user: UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Result<CommandReply, HomeError> {
        if self.reads.repeats_profile(&user, &intent)? {
            return Ok(CommandReply::Done); // nearly every token repeats what is stored
        }
        let message = |reply| Box::new(UserMsg::Write { intent, key, reply });
        match self.call(|reply| LeaderMsg::Forward { user, message: message(reply) }).await? {
            ActorReply::Written(reply) => Ok(reply),
            _ => Err(HomeError::OutcomeUnknown),
        }
    }
}
