//! What a connection keeps about one watch. It is packed into one word, because a node has tens of millions of watches.

use bitfield_struct::{bitenum, bitfield};
use rollcall_presence::visibility::Relation;

/// The sent version while the client has nothing of the subject. Real versions stay below 2^53.
const NOTHING_SENT: u64 = (1 << SlotState::SENT_BITS) - 1;

/// Why a user is watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
#[bitenum]
pub enum WatchReason {
    /// The client watches the user explicitly.
    Explicit,
    /// The user is a contact.
    Contact,
    #[fallback]
    Both,
}

impl WatchReason {
    pub(super) fn includes(self, other: Self) -> bool {
        self == other || self == Self::Both
    }

    /// What remains without `other`.
    pub(super) fn without(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Both, Self::Explicit) => Some(Self::Contact),
            (Self::Both, Self::Contact) => Some(Self::Explicit),
            _ => (!other.includes(self)).then_some(self),
        }
    }
}

/// Whether a slot's changes are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
#[bitenum]
pub(super) enum Phase {
    /// Not before the snapshot that is the response to the watch.
    #[fallback]
    AwaitsSnapshot,
    Idle,
    /// It is in the outbox's queue.
    Pending,
}

#[bitfield(u64)]
#[derive(PartialEq, Eq)]
pub(super) struct SlotState {
    #[bits(2)]
    pub(super) reason: WatchReason,
    /// Where the viewer stands on the lists of the subject's held view; `None` while that is not known.
    #[bits(3, from = unpack_relation, into = pack_relation)]
    pub(super) relation: Option<Relation>,
    /// Whether the watch began without an answer from the subject's home, so that the view may be older than the watch.
    pub(super) is_unconfirmed: bool,
    #[bits(2)]
    pub(super) phase: Phase,
    /// Whether what the client has is stale.
    pub(super) is_sent_stale: bool,
    #[bits(55, default = NOTHING_SENT)]
    sent: u64,
}

impl SlotState {
    /// The version that the client was last sent, or says that it has.
    pub(super) fn sent_version(self) -> Option<u64> {
        Some(self.sent()).filter(|version| *version != NOTHING_SENT)
    }

    /// Whether the client has exactly this.
    pub(super) fn has_sent(self, version: u64, stale: bool) -> bool {
        (self.sent_version(), self.is_sent_stale()) == (Some(version), stale)
    }

    /// Records what the client has. The API rejects versions that do not fit; they would stay above all real ones.
    pub(super) fn record_sent(&mut self, version: u64, stale: bool) {
        self.set_sent(version.min(NOTHING_SENT - 1));
        self.set_is_sent_stale(stale);
    }
}

const fn pack_relation(relation: Option<Relation>) -> u8 {
    match relation {
        None => 0,
        Some(Relation { is_contact, is_blocked }) => 0b100 | (is_contact as u8) << 1 | is_blocked as u8,
    }
}

const fn unpack_relation(bits: u8) -> Option<Relation> {
    if bits == 0 { None } else { Some(Relation { is_contact: bits & 0b10 != 0, is_blocked: bits & 0b01 != 0 }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_relation_is_kept_beside_any_version() {
        let known = [(false, false), (false, true), (true, false), (true, true)];
        let known = known.map(|(is_contact, is_blocked)| Some(Relation { is_contact, is_blocked }));
        for relation in known.into_iter().chain([None]) {
            let mut state = SlotState::new().with_relation(relation);
            assert_eq!((state.sent_version(), state.phase()), (None, Phase::AwaitsSnapshot));
            state.record_sent(1 << 53, true);
            assert!(state.has_sent(1 << 53, true) && state.relation() == relation);
            state.record_sent(u64::MAX, false);
            assert!(state.sent_version() > Some(1 << 53) && state.relation() == relation);
        }
    }
}
