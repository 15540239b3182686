//! Decides which entries and exits a home records for room webhooks. It is pure.
//!
//! The stored occupants follow the members at the home. A new home may lack members that are in their grace period, so it holds back exits
//! until it has all of them. Entries are never held back.

use super::held_exits::HeldExits;
use crate::{
    base::injected_bugs::{self, InjectedBug},
    time::grace_clock::{Elapsed, Holder},
};
use rollcall_presence::{
    GatewayId, RoomId,
    occupancy::{NamedRooms, OCCUPANTS_PER_UPDATE, Occupant},
};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// How complete the members at a home are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Completeness {
    /// Some live node has not announced its members.
    Partial,
    /// All live nodes have, but users of lost nodes may be in their grace period.
    LiveNodes,
    /// A read of rooms would not be stale.
    Fresh,
}

/// How far a home has come in trusting its members. It never goes back: from then on, the home itself keeps the members of a lost node for
/// their grace period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trust {
    /// No exit is recorded.
    None,
    /// The exits of users that this home has seen are recorded.
    Seen,
    /// So are those of stored occupants that no node has announced.
    All,
}

/// The stored occupants of a partition, and how they differ from the members at its home.
#[derive(Debug)]
pub(super) struct OccupancyTracker {
    rooms: NamedRooms,
    /// How long a user may take to join again, ms.
    grace_ms: u64,
    /// The occupants in the store, once the changes that were taken are committed.
    stored: BTreeSet<Occupant>,
    /// Occupants whose members have changed since the current round began.
    changed: BTreeSet<Occupant>,
    /// The rest of the current round. Rounds keep a busy room from starving the others.
    round: BTreeSet<Occupant>,
    /// Exits that wait for [`Trust::Seen`].
    held: BTreeSet<Occupant>,
    /// Stored occupants that this home has not seen. They wait for [`Trust::All`].
    unseen: BTreeSet<Occupant>,
    /// Exits that wait for a gateway.
    pub(super) for_gateways: HeldExits,
    trust: Trust,
    /// When the home first had the members of all live nodes, ms of the monotonic clock.
    announced_at: Option<u64>,
    /// How many rounds have begun with a complete list of members.
    trusted_rounds: u64,
    wakeups: watch::Sender<()>,
}

impl OccupancyTracker {
    /// Starts from the `stored` occupants. The caller must then [`note`](Self::note) all members.
    pub(super) fn new(rooms: NamedRooms, mut stored: BTreeSet<Occupant>, grace_ms: u64) -> Self {
        if injected_bugs::is_active(InjectedBug::StoredOccupantsIgnored) {
            stored.clear();
        }
        // Rooms that are no longer named have no receiver, so their occupants are dropped at once.
        let (unseen, changed) = stored.iter().cloned().partition(|occupant| rooms.contains(&occupant.room));
        Self {
            rooms,
            grace_ms,
            stored,
            changed,
            round: BTreeSet::new(),
            held: BTreeSet::new(),
            unseen,
            for_gateways: HeldExits::default(),
            trust: Trust::None,
            announced_at: None,
            trusted_rounds: 0,
            wakeups: watch::Sender::new(()),
        }
    }

    pub(super) fn is_named(&self, room: &RoomId) -> bool {
        self.rooms.contains(room)
    }

    /// Signals when there are changes to take. It closes when the tracker is dropped.
    pub(super) fn wakeups(&self) -> watch::Receiver<()> {
        self.wakeups.subscribe()
    }

    /// Notes that a member of this occupant has joined or left.
    pub(super) fn note(&mut self, occupant: Occupant) {
        self.unseen.remove(&occupant);
        self.for_gateways.forget(&occupant);
        self.changed.insert(occupant);
        self.wakeups.send_replace(());
    }

    /// Notes that no gateway holds a member of this occupant that the home lacks.
    pub(super) fn release(&mut self, occupant: Occupant) {
        if self.for_gateways.is_waiting() && self.stored.contains(&occupant) {
            self.note(occupant.clone());
            self.for_gateways.release(occupant);
        }
    }

    /// Applies the gateways whose members the home may lack.
    pub(super) fn set_awaited(&mut self, awaited: &BTreeSet<GatewayId>) {
        self.changed.append(&mut self.for_gateways.set_awaited(awaited));
    }

    /// Whether the store has had everyone who is in the rooms or in their grace period.
    pub(super) fn has_recorded_everyone(&self) -> bool {
        self.trusted_rounds > 1
    }

    /// Whether [`take`](Self::take) has nothing to do until the next wakeup, except to release exits that are held back.
    pub(super) fn is_idle(&self) -> bool {
        self.trusted_rounds != 1 && self.changed.is_empty() && self.round.is_empty()
    }

    /// The next entries and exits to record. The caller must commit them before it calls this again.
    pub(super) fn take(
        &mut self,
        completeness: Completeness,
        now: u64,
        elapsed: Elapsed<'_>,
        is_member: impl Fn(&Occupant) -> bool,
    ) -> Vec<(Occupant, bool)> {
        self.update_trust(completeness, now, elapsed);
        if self.round.is_empty() {
            self.round = std::mem::take(&mut self.changed);
            let is_complete = self.trust > Trust::None && !self.for_gateways.is_waiting();
            self.trusted_rounds += u64::from(is_complete || self.trusted_rounds > 0);
        }
        let mut changes = Vec::new();
        while changes.len() < OCCUPANTS_PER_UPDATE
            && let Some(occupant) = self.round.pop_first()
        {
            let is_named = self.is_named(&occupant.room);
            if is_named && is_member(&occupant) {
                if self.stored.insert(occupant.clone()) {
                    changes.push((occupant, true));
                }
            } else if is_named && self.trust == Trust::None && self.stored.contains(&occupant) {
                self.held.insert(occupant);
            } else if self.stored.contains(&occupant) && !(is_named && self.for_gateways.hold(&occupant)) {
                self.stored.remove(&occupant);
                changes.push((occupant, false));
            }
        }
        changes
    }

    fn update_trust(&mut self, completeness: Completeness, now: u64, elapsed: Elapsed<'_>) {
        if completeness != Completeness::Partial {
            self.announced_at.get_or_insert(now);
        }
        let is_fresh = completeness == Completeness::Fresh || self.trust > Trust::None;
        let holder = if is_fresh { Holder::Current } else { Holder::Unknown };
        let grace_periods = self.announced_at.map_or(0, |at| elapsed(at, holder) / self.grace_ms.max(1));
        let trust = match (is_fresh, grace_periods) {
            _ if injected_bugs::is_active(InjectedBug::ExitsNotHeld) => Trust::All,
            // A node that keeps restarting keeps reads stale. It must not hold back exits forever.
            (true, 1..) | (false, 2..) => Trust::All,
            (true, 0) => Trust::Seen,
            (false, _) => Trust::None,
        };
        self.trust = self.trust.max(trust);
        if self.trust >= Trust::Seen {
            self.changed.append(&mut self.held);
        }
        if self.trust == Trust::All {
            self.changed.append(&mut self.unseen);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests {
    use super::{Completeness::*, *};
    use rollcall_presence::UserId;

    const GRACE_MS: u64 = 1_000;

    fn occupant(name: &str) -> Occupant {
        let (room, user) = name.split_once('/').unwrap();
        Occupant { room: RoomId::new(room).unwrap(), user: UserId::new(user).unwrap() }
    }

    fn tracker(stored: &[&str]) -> OccupancyTracker {
        let rooms = [&"call-*".to_owned()].into_iter().collect();
        OccupancyTracker::new(rooms, stored.iter().map(|name| occupant(name)).collect(), GRACE_MS)
    }

    fn take(tracker: &mut OccupancyTracker, completeness: Completeness, now: u64, members: &[&str]) -> Vec<String> {
        let changes = tracker
            .take(completeness, now, &|since, _| now - since, |occupant| members.contains(&&*occupant.to_string()));
        changes.iter().map(|(occupant, is_present)| format!("{occupant} {is_present}")).collect()
    }

    #[test]
    fn exits_wait_for_a_complete_list_and_entries_do_not() {
        let mut tracker = tracker(&["call-1/left", "call-1/unseen", "call-1/late", "chat/unnamed"]);
        tracker.note(occupant("call-1/left"));
        tracker.note(occupant("call-1/new"));
        assert_eq!(take(&mut tracker, Partial, 0, &["call-1/new"]), ["call-1/new true", "chat/unnamed false"]);
        assert!(take(&mut tracker, Partial, 60_000, &["call-1/new"]).is_empty());
        assert!(take(&mut tracker, LiveNodes, 60_000, &["call-1/new"]).is_empty());
        assert_eq!(take(&mut tracker, Fresh, 60_999, &["call-1/new"]), ["call-1/left false"]);
        assert!(!tracker.has_recorded_everyone(), "the changes are not committed yet");

        tracker.note(occupant("call-1/late"));
        assert_eq!(take(&mut tracker, Partial, 61_000, &["call-1/new", "call-1/late"]), ["call-1/unseen false"]);
        assert!(tracker.is_idle());
    }

    #[test]
    fn reads_that_stay_stale_hold_exits_for_two_grace_periods() {
        let mut tracker = tracker(&["call-1/gone"]);
        assert!(take(&mut tracker, LiveNodes, 0, &[]).is_empty());
        assert!(take(&mut tracker, LiveNodes, 2 * GRACE_MS - 1, &[]).is_empty());
        assert_eq!(take(&mut tracker, Partial, 2 * GRACE_MS, &[]), ["call-1/gone false"]);
    }

    #[test]
    fn a_busy_room_does_not_overtake_the_rest_of_a_round() {
        let mut tracker = tracker(&[]);
        (0..=OCCUPANTS_PER_UPDATE).for_each(|number| tracker.note(occupant(&format!("call-2/{number:03}"))));
        assert_eq!(tracker.take(Fresh, 0, &|_, _| 0, |_| true).len(), OCCUPANTS_PER_UPDATE);
        tracker.note(occupant("call-1/bob"));
        assert_eq!(tracker.take(Fresh, 0, &|_, _| 0, |_| true), [(occupant("call-2/400"), true)]);
        assert_eq!(tracker.take(Fresh, 0, &|_, _| 0, |_| true), [(occupant("call-1/bob"), true)]);
    }
}
