//! The requests that change a user. They go through the user's actor.

use super::request::HomeRequest;
use crate::{
    home::{
        actors::messages::{self, LeaderMsg},
        partition::HomePartition,
    },
    wire::error::HomeError,
};
use rollcall_presence::{CommandReply, Intent, RequestKey, SessionId, SessionUpdate, UserId, message_codec};
use std::sync::Arc;

/// Executes a write. The reply is sent once it is durable.
#[derive(Debug, Clone)]
pub struct Write {
    pub user: UserId,
    pub intent: Intent,
    /// The client's idempotency key.
    pub key: Option<RequestKey>,
}
message_codec!(Write { user, intent, key });

impl HomeRequest for Write {
    type Reply = CommandReply;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<CommandReply, HomeError> {
        home.write(self.user, self.intent, self.key).await
    }

    fn is_idempotent(&self) -> bool {
        self.key.is_some()
    }

    fn is_write(&self) -> bool {
        true
    }

    fn key_mut(&mut self) -> Option<&mut RequestKey> {
        self.key.as_mut()
    }
}

/// A heartbeat of an HTTP session. It is a write if it carries values.
#[derive(Debug, Clone)]
pub struct Heartbeat {
    pub user: UserId,
    pub session: SessionId,
    /// The values that the client has sent with it.
    pub update: SessionUpdate,
    /// The client's idempotency key.
    pub key: Option<RequestKey>,
}
message_codec!(Heartbeat { user, session, update, key });

impl HomeRequest for Heartbeat {
    type Reply = ();

    async fn serve(self, home: &Arc<HomePartition>) -> Result<(), HomeError> {
        // A heartbeat usually proposes nothing, so nothing else would reveal that this home is cut off. It would accept heartbeats while
        // another home ends the session.
        home.confirm_lease().await?;
        let Self { user, session, update, key } = self;
        let heartbeat = Box::new(messages::Heartbeat { session, update, key });
        home.call(|reply| LeaderMsg::Heartbeat { user, heartbeat, reply: Box::new(reply) }).await.map(drop)
    }

    fn is_idempotent(&self) -> bool {
        self.key.is_some() || self.update.is_empty()
    }

    fn is_write(&self) -> bool {
        !self.update.is_empty()
    }

    fn key_mut(&mut self) -> Option<&mut RequestKey> {
        self.key.as_mut().filter(|_| !self.update.is_empty())
    }
}
