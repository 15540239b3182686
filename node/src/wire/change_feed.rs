//! The messages between homes and the nodes that stream the change feed to backends.

use super::retired::Retired;
use bincode::{Decode, Encode};
use rollcall_presence::{
    NodeName, PublicPresence, UserId,
    occupancy::NamedRooms,
    webhook::{WebhookState, WebhookUpdate},
};

/// A request to a home about the changes of its users.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ChangesRequest {
    /// The present revision.
    Now,
    /// The changes after this revision. The home waits a while for one.
    After(u64),
    /// A page of the users who have changed since a revision.
    Since {
        /// The revision; 0 for all users.
        revision: u64,
        /// Only users after this one.
        after: Option<UserId>,
        /// Only users who are not offline or show a text.
        is_shown: bool,
    },
    /// Reserves its tag.
    SaveProgress(Retired),
    /// Reserves its tag.
    RequestReset(Retired),
    /// Stores an update of a webhook. The response is `At` with the number of the pending reset, or 0.
    UpdateWebhook { webhook: String, update: WebhookUpdate },
    /// For the home of the first partition: `node` offers to send a webhook's pending reset. The response is `At` with the number of that
    /// reset, or 0 if there is none or another node sends it.
    ClaimReset {
        webhook: String,
        /// The node that offers.
        node: NodeName,
    },
    /// Reads the stored state of a webhook.
    WebhookState { webhook: String },
    /// The next page of deleted users. If they do not fill one, the response is the first page of `Since` with the remaining ones.
    Deletions {
        /// That of `Since`.
        revision: u64,
        /// Only deletions after this revision.
        after: u64,
    },
    /// Raises the revision to the floor. The response is `At`.
    RaiseRevision {
        /// Whether a revision that has jumped before stays as it is.
        only_once: bool,
    },
}

/// The response of a home.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ChangesReply {
    /// To `Now`, and to the requests about webhooks.
    At(u64),
    /// Who has changed, each with the latest state. A deleted user looks like one who was never seen, but with the version of the deletion.
    Changed {
        presences: Vec<PublicPresence>,
        /// The revision up to which they are complete, once there is no next page.
        up_to: u64,
        /// The last user of this page. The next page begins after it.
        next: Option<UserId>,
    },
    /// The changes after that revision are too many to list in order, or precede this home: use `Since`.
    Evicted,
    /// The changes since that revision are unknown: users were lost or restored.
    Unknown,
    /// To `WebhookState`: the state, and the rooms that the partition records for the webhook.
    WebhookState(Box<(WebhookState, NamedRooms)>),
    /// To `Deletions`: a full page.
    Deleted {
        /// The latest states of the users.
        presences: Vec<PublicPresence>,
        /// The revision of the last deletion.
        last: u64,
    },
}
