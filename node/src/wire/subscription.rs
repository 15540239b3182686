//! The questions with which a node subscribes to users and groups, and the answers of a partition.
//!
//! A home registers the subscription before it reads, so the node is sent every change after the answer.

use super::user_view::{UserView, ViewWithBlocks};
use crate::base::limits::{LISTS_QUESTION_WEIGHT, SUBJECTS_PER_REQUEST};
use bincode::{Decode, Encode};
use rollcall_presence::{GroupId, UserId, message_codec, visibility::Relation};
use sha2::{Digest as _, Sha256};

/// How far the numbered batches from a home to a node have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamPosition {
    /// The [id](super::leader_term::LeaderTerm::id) of the home's leader term.
    pub term: [u64; 3],
    /// The number of the last batch.
    pub number: u64,
}

/// Identifies the content of a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ViewStamp {
    /// The version of the presence.
    pub version: u64,
    pub lists_revision: u64,
}

/// Asks for a user's view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    pub user: UserId,
    /// The view that the node has.
    pub known: Option<ViewStamp>,
    /// Whether a home has registered the subscription already.
    pub is_subscribed: bool,
    /// Whether to send the whole lists, unless they have the known revision.
    pub wants_lists: bool,
}
message_codec!(Question { user, known, is_subscribed, wants_lists });

/// How many presences are as large as the response to `questions` can be. A response has a size limit of its own.
pub(crate) fn response_weight<'a>(questions: impl IntoIterator<Item = &'a Question>) -> usize {
    let weights = questions.into_iter().map(|question| if question.wants_lists { LISTS_QUESTION_WEIGHT } else { 1 });
    weights.sum::<usize>().min(SUBJECTS_PER_REQUEST)
}

/// Stands for an entry of a list. It can grant access, and users may choose their IDs, so it is half of a cryptographic hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct EntryDigest([u8; 16]);

impl EntryDigest {
    pub(crate) fn of(user: &UserId) -> Self {
        let hash = Sha256::digest(user.as_bytes());
        Self(std::array::from_fn(|at| hash[at]))
    }
}

/// A user's contacts and blocks, each sorted. They give a node the relations of all its viewers at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListDigests {
    pub contacts: Vec<EntryDigest>,
    pub blocks: Vec<EntryDigest>,
}
message_codec!(ListDigests { contacts, blocks });

impl ListDigests {
    pub(crate) fn relation_of(&self, viewer: &UserId) -> Relation {
        let digest = EntryDigest::of(viewer);
        Relation {
            is_contact: self.contacts.binary_search(&digest).is_ok(),
            is_blocked: self.blocks.binary_search(&digest).is_ok(),
        }
    }
}

/// The answer to a [`Question`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// `None` if it is the known one. It is sent whether or not the viewer may see it, since other viewers on the node may.
    pub view: Option<Box<UserView>>,
    /// The relation of the request's viewer, if it has one.
    pub relation: Option<Relation>,
    pub lists: Option<Box<ListDigests>>,
}
message_codec!(Answer { view, relation, lists });

/// Who has answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The home, with a confirmed lease.
    Home,
    /// The same, but through a third node: its updates do not arrive.
    Relay,
    /// A replica, or a home without a lease.
    Replica,
}
message_codec!(enum Source {
    0 => Home,
    1 => Relay,
    2 => Replica,
});

/// The answers of one partition, all read at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answers {
    pub source: Source,
    pub revision: u64,
    /// The barrier: the batches up to here have every change that was acknowledged before the request.
    pub barrier: Option<StreamPosition>,
    /// For the first questions, and at least one. The node asks the others again, which did not fit into the response.
    pub answers: Vec<Answer>,
}
message_codec!(Answers { source, revision, barrier, answers });

/// Asks for a page of a group's members who are not offline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageQuestion {
    pub group: GroupId,
    /// Only members after this one.
    pub after: Option<UserId>,
}
message_codec!(PageQuestion { group, after });

/// The answer to a [`PageQuestion`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberPage {
    /// The revision at which it was read.
    pub revision: u64,
    /// In byte order.
    pub online: Vec<ViewWithBlocks>,
    /// The last member that was looked at; `None` at the end of the group.
    pub last: Option<UserId>,
}
message_codec!(MemberPage { revision, online, last });
