//! The exits that wait because an awaited gateway may still hold a member of their user. It is pure.

use crate::base::limits::{GRACE_CHECK_MS, HELD_EXIT_READ_MS};
use rollcall_presence::{GatewayId, occupancy::Occupant};
use std::collections::BTreeSet;

/// While any gateway is awaited, an exit is held until a read of its user has released it.
#[derive(Debug, Default)]
pub(super) struct HeldExits {
    awaited: BTreeSet<GatewayId>,
    held: BTreeSet<Occupant>,
    /// Those of them whose users have not been read yet.
    unread: Vec<Occupant>,
    released: BTreeSet<Occupant>,
    /// When the users of all were last read, ms of the monotonic clock. Their sessions may have ended since.
    read_at: u64,
}

impl HeldExits {
    pub(super) fn is_waiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Applies the awaited gateways. Returns the exits that must be decided anew.
    pub(super) fn set_awaited(&mut self, awaited: &BTreeSet<GatewayId>) -> BTreeSet<Occupant> {
        let before = std::mem::replace(&mut self.awaited, awaited.clone());
        if before.is_subset(awaited) { BTreeSet::new() } else { std::mem::take(&mut self.held) }
    }

    /// Returns whether this exit has to wait.
    pub(super) fn hold(&mut self, occupant: &Occupant) -> bool {
        let waits = !self.released.remove(occupant) && self.is_waiting();
        if waits && self.held.insert(occupant.clone()) {
            self.unread.push(occupant.clone());
        }
        waits
    }

    pub(super) fn contains(&self, occupant: &Occupant) -> bool {
        self.held.contains(occupant)
    }

    /// Lets the next exit of an occupant pass.
    pub(super) fn release(&mut self, occupant: Occupant) {
        self.held.remove(&occupant);
        self.released.insert(occupant);
    }

    /// Forgets an occupant whose members have changed.
    pub(super) fn forget(&mut self, occupant: &Occupant) {
        self.held.remove(occupant);
        self.released.remove(occupant);
    }

    /// The exits whose users are to be read now.
    pub(super) fn take_due(&mut self, now: u64) -> Vec<Occupant> {
        let unread = std::mem::take(&mut self.unread);
        if now < self.read_at + GRACE_CHECK_MS.max(self.held.len() as u64 * HELD_EXIT_READ_MS) {
            return unread;
        }
        self.read_at = now;
        self.held.iter().cloned().collect()
    }
}
