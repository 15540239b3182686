//! A visibility decision, as updates and announcements carry it.

use bincode::{Decode, Encode};
use rollcall_presence::UserId;

/// One half of the decision about a viewer and a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Permission {
    /// The other one of the two: the viewer where the subject decides, the subject where the viewer decides.
    pub user: UserId,
    /// Whether the viewer may see the subject.
    pub allowed: bool,
}
