//! Decides which placement the leader of a group may act on: none that is older than its leadership.
//!
//! An earlier leader of the group may have applied a later change already, which this node has not seen. So this node waits for the
//! response to the first heartbeat that it has sent as leader of the group. That response specifies which epoch is needed. Later responses
//! do not raise it, so a node that applies the placement more slowly than it changes still gets there. The fence is pure: the caller
//! supplies the time.

use super::quorum_contact::Confirmed;
use rollcall_presence::PartitionId;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// The leadership of one group in one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LeaderTerm {
    term: u64,
    /// When this node first saw that it leads.
    since: Instant,
    /// The epoch that the placement needs, once that is known.
    required_epoch: Option<u64>,
}

/// Whether a placement is new enough for a leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The leader may act on it.
    Fresh,
    /// It is not known yet which epoch is needed.
    Unconfirmed,
    /// A newer placement is needed, and on its way.
    Behind,
}

/// The leaderships of this node.
#[derive(Debug, Default)]
pub(crate) struct EpochFence(BTreeMap<PartitionId, LeaderTerm>);

impl EpochFence {
    /// Records that this node leads the group `id` in `term`.
    pub(crate) fn leads(&mut self, id: PartitionId, term: u64, now: Instant) {
        if self.0.get(&id).is_none_or(|led| led.term != term) {
            self.0.insert(id, LeaderTerm { term, since: now, required_epoch: None });
        }
    }

    /// Records that this node does not lead the group `id`.
    pub(crate) fn lost(&mut self, id: PartitionId) {
        self.0.remove(&id);
    }

    /// Records a response of the placement leader.
    pub(crate) fn confirmed(&mut self, confirmed: Confirmed) {
        for led in self.0.values_mut().filter(|led| confirmed.sent_at >= led.since) {
            led.required_epoch.get_or_insert(confirmed.epoch);
        }
    }

    /// Whether a placement of `epoch` is new enough for the leadership of the group `id` in `term`.
    pub(crate) fn freshness(&self, id: PartitionId, term: u64, epoch: u64) -> Freshness {
        match self.0.get(&id).filter(|led| led.term == term).and_then(|led| led.required_epoch) {
            None => Freshness::Unconfirmed,
            Some(required_epoch) if epoch >= required_epoch => Freshness::Fresh,
            Some(_) => Freshness::Behind,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const ID: PartitionId = PartitionId(0);

    #[test]
    fn the_first_confirmation_as_leader_sets_the_required_epoch_and_later_ones_do_not() {
        let (mut fence, begun) = (EpochFence::default(), Instant::now());
        let at = |ms| begun + Duration::from_millis(ms);
        fence.leads(ID, 5, at(10));
        assert_eq!(fence.freshness(ID, 5, 100), Freshness::Unconfirmed);
        fence.confirmed(Confirmed { sent_at: at(9), epoch: 3 });
        assert_eq!(fence.freshness(ID, 5, 100), Freshness::Unconfirmed, "asked before");
        fence.confirmed(Confirmed { sent_at: at(10), epoch: 7 });
        assert_eq!(fence.freshness(ID, 5, 6), Freshness::Behind);
        assert_eq!(fence.freshness(ID, 5, 7), Freshness::Fresh);
        fence.confirmed(Confirmed { sent_at: at(20), epoch: 9 });
        assert_eq!(fence.freshness(ID, 5, 7), Freshness::Fresh);
    }

    #[test]
    fn leadership_regained_in_a_new_term_needs_a_new_confirmation() {
        let (mut fence, begun) = (EpochFence::default(), Instant::now());
        fence.leads(ID, 5, begun);
        fence.confirmed(Confirmed { sent_at: begun, epoch: 7 });
        assert_eq!(fence.freshness(ID, 7, 100), Freshness::Unconfirmed, "nothing is known of that term");
        let later = begun + Duration::from_millis(1);
        fence.leads(ID, 7, later);
        fence.confirmed(Confirmed { sent_at: begun, epoch: 7 });
        assert_eq!(fence.freshness(ID, 7, 100), Freshness::Unconfirmed);
        fence.confirmed(Confirmed { sent_at: later, epoch: 8 });
        assert_eq!(fence.freshness(ID, 7, 8), Freshness::Fresh);
        fence.leads(ID, 7, later + Duration::from_millis(1));
        assert_eq!(fence.freshness(ID, 7, 8), Freshness::Fresh, "still the same");
    }
}
