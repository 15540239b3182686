//! Injected bugs, which prove that the tests detect such bugs.
//!
//! They exist only in builds with the feature `planted-faults`, and there only the named one is active.

/// A bug that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    /// A new home counts the silence of sessions from their last durable liveness signal, not from the takeover.
    TtlNotRestartedAtTakeover,
    /// A node does not announce its connections and watches to a new home, but behaves as if it had.
    ReAnnounceDropped,
    /// A decision about visibility takes effect even if a newer one came before it.
    LateFrameAfterRevoke,
    /// A connection that ends also ends its session, even if a newer connection has taken the session over.
    AttachmentNumberIgnored,
    /// Clients are not notified who has left a room.
    LeaveNotSent,
    /// A node announces to a new home that no one is in its rooms.
    RoomsNotAnnounced,
    /// The members of a dead node stay in their rooms.
    DeadStayInRooms,
}

/// All bugs by name.
pub const ALL: [(&str, InjectedBug); 7] = [
    ("ttl-not-restarted-at-takeover", InjectedBug::TtlNotRestartedAtTakeover),
    ("re-announce-dropped", InjectedBug::ReAnnounceDropped),
    ("late-frame-after-revoke", InjectedBug::LateFrameAfterRevoke),
    ("attachment-number-ignored", InjectedBug::AttachmentNumberIgnored),
    ("leaving-untold", InjectedBug::LeaveNotSent),
    ("rooms-not-announced", InjectedBug::RoomsNotAnnounced),
    ("dead-stay-in-rooms", InjectedBug::DeadStayInRooms),
];

/// Whether bugs can be injected in this build.
pub const IS_BUILT_IN: bool = cfg!(feature = "planted-faults");

/// The active bug, for all nodes of this process.
#[cfg(feature = "planted-faults")]
static ACTIVE_BUG: parking_lot::Mutex<Option<InjectedBug>> = parking_lot::Mutex::new(None);

/// Keeps a bug active until it is dropped.
#[derive(Debug)]
pub struct InjectedBugGuard(());

/// Activates the bug with this name. Returns `None` if there is no such bug, if another one is active, or if bugs are not built in.
#[must_use]
pub fn inject(name: &str) -> Option<InjectedBugGuard> {
    let (_, bug) = ALL.iter().find(|(known, _)| *known == name)?;
    activate(*bug).then_some(InjectedBugGuard(()))
}

#[cfg(feature = "planted-faults")]
fn activate(bug: InjectedBug) -> bool {
    let mut active = ACTIVE_BUG.lock();
    active.is_none() && active.insert(bug) == &bug
}

#[cfg(not(feature = "planted-faults"))]
const fn activate(_: InjectedBug) -> bool {
    false
}

impl Drop for InjectedBugGuard {
    fn drop(&mut self) {
        #[cfg(feature = "planted-faults")]
        ACTIVE_BUG.lock().take();
    }
}

/// Whether this bug is active.
#[cfg(feature = "planted-faults")]
pub(crate) fn is_active(bug: InjectedBug) -> bool {
    *ACTIVE_BUG.lock() == Some(bug)
}

/// Whether this bug is active: never in this build.
#[cfg(not(feature = "planted-faults"))]
pub(crate) const fn is_active(_: InjectedBug) -> bool {
    false
}
