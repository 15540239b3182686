//! Injected bugs, which prove that the tests detect such bugs.
//!
//! They exist only in builds with debug assertions or the feature `injected-bugs`, so no release contains them. Only tests inject one.

use std::sync::atomic::{AtomicU8, Ordering};

/// A bug that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    /// A new home counts the silence of sessions from their last durable liveness signal, not from the takeover.
    TtlNotRestartedAtTakeover,
    /// A node does not announce its connections and watches to a new home, but behaves as if it had.
    ReAnnounceDropped,
    /// An answer's relation takes effect even if a newer edit of the lists came before it.
    LateFrameAfterRevoke,
    /// A connection that ends also ends its session, even if a newer connection has taken the session over.
    AttachmentNumberIgnored,
    /// Clients are not notified who has left a room.
    LeaveNotSent,
    /// A node announces to a new home that no one is in its rooms.
    RoomsNotAnnounced,
    /// The members of a dead node stay in their rooms.
    DeadStayInRooms,
    /// After a gap, a node takes a user's new view, but keeps the relations that it had.
    RecoveryIgnoresLists,
    /// A watch goes on using the groups that its subject had before leaving one.
    GroupKeptAfterLeaving,
    /// A node acts on a viewer's groups although the viewer's home has not confirmed them within the last second.
    GroupLeaseIgnored,
    /// When a node lists a group again, it keeps the members who have left or gone offline in the meantime.
    GroupListOnlyAdds,
    /// A new home records the exit of every stored occupant that it has no member of, without waiting for announcements or grace periods.
    ExitsNotHeld,
    /// A new home does not read the stored occupants, so it never records the exit of one who does not return.
    StoredOccupantsIgnored,
    /// Grace periods run while a node is overloaded.
    GraceDoesNotPause,
    /// A pause of grace periods never ends.
    GraceNeverContinues,
    /// A home does not send the changes of private states.
    PrivateStateNotSent,
    /// A stream sees what its gateway's token may see.
    StreamSeesAll,
    /// The close of a replaced gateway connection ends the gateway's sessions.
    ReplacedGatewayEndsSessions,
    /// Rooms wait for a resumed gateway only as long as for a socket.
    GatewaysNotAwaited,
    /// Room reads are fresh as soon as the live nodes have announced their members, although a node was just lost.
    NodeLossesIgnored,
    /// A home does not read the tombstone of an announced session that has ended, so a revoked one counts as expired.
    TombstonesIgnored,
    /// A node's retry of a write has another idempotency key, so it takes effect again.
    RetryChangesKey,
    /// A node without a replica keeps using a deposed leader that it still reaches.
    SuccessorNotSearched,
}

/// All bugs by name.
pub const ALL: [(&str, InjectedBug); 23] = [
    ("ttl-not-restarted-at-takeover", InjectedBug::TtlNotRestartedAtTakeover),
    ("re-announce-dropped", InjectedBug::ReAnnounceDropped),
    ("late-frame-after-revoke", InjectedBug::LateFrameAfterRevoke),
    ("attachment-number-ignored", InjectedBug::AttachmentNumberIgnored),
    ("leaving-untold", InjectedBug::LeaveNotSent),
    ("rooms-not-announced", InjectedBug::RoomsNotAnnounced),
    ("dead-stay-in-rooms", InjectedBug::DeadStayInRooms),
    ("recovery-ignores-lists", InjectedBug::RecoveryIgnoresLists),
    ("group-kept-after-leaving", InjectedBug::GroupKeptAfterLeaving),
    ("group-lease-ignored", InjectedBug::GroupLeaseIgnored),
    ("group-list-only-adds", InjectedBug::GroupListOnlyAdds),
    ("exits-not-held", InjectedBug::ExitsNotHeld),
    ("stored-occupants-ignored", InjectedBug::StoredOccupantsIgnored),
    ("grace-does-not-pause", InjectedBug::GraceDoesNotPause),
    ("grace-never-continues", InjectedBug::GraceNeverContinues),
    ("private-state-not-sent", InjectedBug::PrivateStateNotSent),
    ("stream-sees-all", InjectedBug::StreamSeesAll),
    ("replaced-gateway-ends-sessions", InjectedBug::ReplacedGatewayEndsSessions),
    ("gateways-not-awaited", InjectedBug::GatewaysNotAwaited),
    ("node-losses-ignored", InjectedBug::NodeLossesIgnored),
    ("tombstones-ignored", InjectedBug::TombstonesIgnored),
    ("retry-changes-key", InjectedBug::RetryChangesKey),
    ("successor-not-searched", InjectedBug::SuccessorNotSearched),
];

/// Whether bugs can be injected in this build.
pub const IS_BUILT_IN: bool = cfg!(any(debug_assertions, feature = "injected-bugs"));

const NONE: u8 = u8::MAX;

/// The active bug, for all nodes of this process.
static ACTIVE_BUG: AtomicU8 = AtomicU8::new(NONE);

/// Keeps a bug active until it is dropped.
#[derive(Debug)]
pub struct InjectedBugGuard(());

/// Activates the bug with this name. Returns `None` if there is no such bug, if another one is active, or if bugs are not built in.
#[must_use]
pub fn inject(name: &str) -> Option<InjectedBugGuard> {
    let (_, bug) = ALL.iter().find(|(known, _)| IS_BUILT_IN && *known == name)?;
    ACTIVE_BUG.compare_exchange(NONE, *bug as u8, Ordering::SeqCst, Ordering::SeqCst).ok()?;
    Some(InjectedBugGuard(()))
}

impl Drop for InjectedBugGuard {
    fn drop(&mut self) {
        ACTIVE_BUG.store(NONE, Ordering::SeqCst);
    }
}

/// Whether this bug is active. In a release this is the constant `false`.
pub(crate) fn is_active(bug: InjectedBug) -> bool {
    IS_BUILT_IN && ACTIVE_BUG.load(Ordering::SeqCst) == bug as u8
}
