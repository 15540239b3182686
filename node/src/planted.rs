//! Injected bugs, which prove that the tests detect such bugs.
//!
//! They exist only in builds with the feature `planted-faults`, and there only the named one is active.

/// A bug that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedFault {
    /// A new home counts the silence of sessions from their last durable liveness signal, not from the takeover.
    TtlNotRestartedAtTakeover,
    /// A node does not announce its connections and watches to a new home, but behaves as if it had.
    ReAnnounceDropped,
    /// A decision about visibility takes effect even if a newer one came before it.
    LateFrameAfterRevoke,
    /// A connection that ends also ends its session, even if a newer connection has taken the session over.
    AttachmentNumberIgnored,
    /// Clients are not notified who has left a room.
    LeavingUntold,
    /// A node announces to a new home that no one is in its rooms.
    RoomsNotAnnounced,
    /// The members of a dead node stay in their rooms.
    DeadStayInRooms,
}

/// All bugs by name.
pub const ALL: [(&str, PlantedFault); 7] = [
    ("ttl-not-restarted-at-takeover", PlantedFault::TtlNotRestartedAtTakeover),
    ("re-announce-dropped", PlantedFault::ReAnnounceDropped),
    ("late-frame-after-revoke", PlantedFault::LateFrameAfterRevoke),
    ("attachment-number-ignored", PlantedFault::AttachmentNumberIgnored),
    ("leaving-untold", PlantedFault::LeavingUntold),
    ("rooms-not-announced", PlantedFault::RoomsNotAnnounced),
    ("dead-stay-in-rooms", PlantedFault::DeadStayInRooms),
];

/// Whether bugs can be injected in this build.
pub const IS_BUILT_IN: bool = cfg!(feature = "planted-faults");

/// The active bug, for all nodes of this process.
#[cfg(feature = "planted-faults")]
static PLANTED: parking_lot::Mutex<Option<PlantedFault>> = parking_lot::Mutex::new(None);

/// Keeps a bug active until it is dropped.
#[derive(Debug)]
pub struct Planted(());

/// Activates the bug with this name. Returns `None` if there is no such bug, if another one is active, or if bugs are not built in.
#[must_use]
pub fn plant(name: &str) -> Option<Planted> {
    let (_, fault) = ALL.iter().find(|(known, _)| *known == name)?;
    put(*fault).then_some(Planted(()))
}

#[cfg(feature = "planted-faults")]
fn put(fault: PlantedFault) -> bool {
    let mut planted = PLANTED.lock();
    planted.is_none() && planted.insert(fault) == &fault
}

#[cfg(not(feature = "planted-faults"))]
const fn put(_: PlantedFault) -> bool {
    false
}

impl Drop for Planted {
    fn drop(&mut self) {
        #[cfg(feature = "planted-faults")]
        PLANTED.lock().take();
    }
}

/// Whether this bug is active.
#[cfg(feature = "planted-faults")]
pub(crate) fn is(fault: PlantedFault) -> bool {
    *PLANTED.lock() == Some(fault)
}

/// Whether this bug is active: never in this build.
#[cfg(not(feature = "planted-faults"))]
pub(crate) const fn is(_: PlantedFault) -> bool {
    false
}
