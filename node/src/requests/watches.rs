//! The requests with which a node begins to watch users, and polls the member feed of rosters.

use super::request::{HomeRequest, StoreRead, in_task};
use crate::{
    home::{
        actors::{messages::LeaderMsg, responder::ActorReply},
        partition::HomePartition,
        reads::{blocked, public_presence},
    },
    wire::{
        error::HomeError,
        member_feed::{FeedReply, FeedRequest},
        update::CheckedUser,
        user_state::UserState,
    },
};
use bincode::{Decode, Encode};
use rollcall_cluster::ReadError;
use rollcall_presence::{
    ConnectionRef, GroupId, NodeInstance, PublicPresence, UserId, UserRecord, Viewer, message_codec,
};
use std::sync::Arc;

/// A value that was read at a revision of its partition.
#[derive(Debug, Encode, Decode)]
pub struct AtRevision<T> {
    pub value: T,
    pub revision: u64,
    /// Whether it was read without a confirmed lease.
    pub stale: bool,
}

/// Reads the user's contacts. The connection is sent their later changes.
#[derive(Debug, Clone)]
pub struct Follow {
    pub user: UserId,
    pub at: ConnectionRef,
}
message_codec!(Follow { user, at });

impl HomeRequest for Follow {
    /// The contacts, and the revision of the user's partition.
    type Reply = (Vec<CheckedUser>, u64);

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let Self { user, at } = self;
        match home.call(|reply| LeaderMsg::Follow { user, at, reply: Box::new(reply) }).await? {
            ActorReply::Contacts(contacts) => Ok(contacts),
            _ => Err(HomeError::OutcomeUnknown),
        }
    }
}

/// The viewer's half of the visibility decision.
#[derive(Debug, Clone)]
pub struct CheckBlocks {
    pub viewer: UserId,
    pub subjects: Vec<UserId>,
}
message_codec!(CheckBlocks { viewer, subjects });

impl StoreRead for CheckBlocks {
    /// Whether the viewer blocks each subject.
    type Reply = AtRevision<Vec<bool>>;
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        home.group().read(|view| {
            let value = blocked(view, &self.viewer, &self.subjects)?;
            Ok(AtRevision { value, revision: view.ledger().revision, stale })
        })?
    }
}

/// Like [`CheckBlocks`], with the viewer's groups.
#[derive(Debug, Clone)]
pub struct CheckViewer {
    pub viewer: UserId,
    pub subjects: Vec<UserId>,
}
message_codec!(CheckViewer { viewer, subjects });

impl StoreRead for CheckViewer {
    /// The groups are sorted.
    type Reply = (AtRevision<Vec<bool>>, Vec<GroupId>);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        home.group().read(|view| {
            let (value, groups) = (blocked(view, &self.viewer, &self.subjects)?, view.groups(&self.viewer)?.to_vec());
            Ok((AtRevision { value, revision: view.ledger().revision, stale }, groups))
        })?
    }
}

/// The subjects' half of the visibility decision, and their presences. The node is sent all later changes of both.
#[derive(Debug, Clone)]
pub struct Subscribe {
    /// The node that holds the socket.
    pub instance: NodeInstance,
    pub viewer: Viewer,
    /// The subjects, all of this partition.
    pub subjects: Vec<UserId>,
}
message_codec!(Subscribe { instance, viewer, subjects });

/// The reply of a subject's home about one subject.
#[derive(Debug)]
pub struct Grant {
    /// Whether the subject allows the viewer.
    pub allowed: bool,
    /// The presence. It is sent even if it is not allowed, since other viewers on the node may see it.
    pub presence: PublicPresence,
}
message_codec!(Grant { allowed, presence });

impl Subscribe {
    fn grants(&self, home: &HomePartition, stale: bool) -> Result<AtRevision<Vec<Grant>>, HomeError> {
        home.group().read(|view| {
            let grant = |subject| {
                let (allowed, record) = home.reads.check_watch(view, &self.viewer, subject)?;
                Ok(Grant { allowed, presence: public_presence(subject, record.as_deref()) })
            };
            let value = self.subjects.iter().map(grant).collect::<Result<_, ReadError>>()?;
            Ok(AtRevision { value, revision: view.ledger().revision, stale })
        })?
    }
}

// The watch is sent before the read, so that the node gets every change that is applied after the read.
impl HomeRequest for Subscribe {
    /// A grant for each subject.
    type Reply = AtRevision<Vec<Grant>>;
    const MAY_BE_STALE: bool = true;
    const BEGINS_WATCH: bool = true;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let stale = home.confirm_lease().await.is_err();
        home.mailbox.watch(&self.instance, &self.subjects).await?;
        self.grants(home, stale)
    }

    fn serve_now(&self, home: &HomePartition) -> Option<Result<Self::Reply, HomeError>> {
        let is_watched = home.group().is_confirmed() && home.mailbox.try_watch(&self.instance, self.subjects.clone());
        is_watched.then(|| self.grants(home, false))
    }

    fn serve_stale(&self, home: &HomePartition) -> Result<Self::Reply, HomeError> {
        self.grants(home, true)
    }

    fn needs_visibility(&self) -> bool {
        !self.viewer.service
    }

    /// That home cannot send its changes to this node, so the presences are stale from the start.
    fn mark_relayed(reply: &mut Self::Reply) {
        reply.stale = true;
    }
}

/// Reads the states of users. The node is sent their changes while they have a session or a connection.
#[derive(Debug, Clone)]
pub struct Track {
    pub instance: NodeInstance,
    /// The users, all of this partition.
    pub users: Vec<UserId>,
}
message_codec!(Track { instance, users });

impl HomeRequest for Track {
    /// In request order.
    type Reply = Vec<UserState>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Vec<UserState>, HomeError> {
        home.confirm_lease().await?;
        let reader = home.clone();
        // Read in the actor: every entry that is applied after the read is still to be published.
        let tracking = home.mailbox.ask(move |state, _| {
            reader.group().read(|view| {
                let track = |user| {
                    let record = view.record(user)?.unwrap_or_else(UserRecord::unknown);
                    Ok(state.track_user(&self.instance, user, &record, view.ledger().revision))
                };
                self.users.iter().map(track).collect::<Result<_, HomeError>>()
            })
        });
        tracking.await??
    }
}

impl HomeRequest for FeedRequest {
    /// `None` if the home has no such subscription.
    type Reply = Option<FeedReply>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Option<FeedReply>, HomeError> {
        let home = home.clone();
        in_task(async move { home.member_feed.serve_member_feed(self).await }).await
    }
}
