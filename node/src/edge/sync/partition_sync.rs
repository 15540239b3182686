//! Decides for one partition when to announce to its home, when to compare with it, and when its users are stale. It is pure: events and
//! the time go in, effects come out.
//!
//! It retries until a home that can confirm its lease has received everything, and concludes nothing from silence except that
//! presences may be stale.

use super::comparison::{Comparison, Verdict};
use crate::{
    base::limits::{COMPARE_INTERVAL_MS, COMPARE_RETRY_MS, HOME_LOST_MS, SYNC_RETRY_MS},
    wire::{digest::BucketDigest, leader_term::LeaderTerm, subscription::StreamPosition},
};
use rollcall_presence::NodeName;

/// The result of one exchange of digests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Compared {
    /// The home.
    pub(crate) leader_term: LeaderTerm,
    /// The number of the last batch that the home has sent.
    pub(crate) number: u64,
    /// The connections that only one side knows.
    pub(crate) difference: BucketDigest,
    /// Whether the home could not confirm its lease.
    pub(crate) stale: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SyncEvent {
    /// Another node leads the partition, or no leader is known anymore.
    Leader(Option<NodeName>),
    /// A node reports that it is now the home.
    TermStarted(LeaderTerm),
    /// A node reports that it leads the partition without a read lease.
    LeaseLapsed(NodeName),
    /// A batch was applied, with its number.
    UpdateBatch(LeaderTerm, u64),
    /// A batch could be applied only in part, because it builds on something that this node has missed.
    UnusableBatch(LeaderTerm, u64),
    /// The link to a node was established.
    Linked(NodeName),
    /// The link to a node was lost.
    Unlinked(NodeName),
    /// This node reaches a majority of the cluster again, or no longer does.
    ReachesMajority(bool),
    /// The home, with its lease, has confirmed all views and viewers. The number is that of its last batch before the announcement.
    Subscribed(LeaderTerm, u64),
    /// The whole announcement is complete.
    Announced {
        /// The home.
        leader_term: LeaderTerm,
        /// The number of the last batch that the home had sent when the announcement began.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// The home was not reached, or changed in the meantime.
    NotAnnounced,
    /// The home responded to a comparison.
    Compared(Box<Compared>),
    /// The home did not respond to a comparison.
    NotCompared,
    /// A presence was stored that no home has confirmed: it came through another node, from a replica, or from a home without a lease.
    Unconfirmed,
    /// The batches up to a barrier have not arrived in time.
    BarrierMissed,
    /// There is a reason to compare earlier than planned.
    CompareSoon,
    Tick {
        /// Whether this node has connections or watches for the partition. Otherwise there is nothing to compare.
        in_use: bool,
    },
}

/// What the caller must do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncEffect {
    /// Announce all connections, and subscribe again.
    Announce,
    Compare,
    /// Mark the partition's users as stale, or as fresh again.
    Stale(bool),
}

/// The batches received from one home, without a gap from the first to the last. An announcement may be in flight at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
struct BatchNumbers {
    leader_term: LeaderTerm,
    first: u64,
    last: u64,
}

/// The state of the synchronization with one partition's home.
#[derive(Debug)]
pub(crate) struct PartitionSync {
    leader: Option<NodeName>,
    leader_term: Option<LeaderTerm>,
    /// The term of the last [`SyncEvent::TermStarted`]. A reminder of it must not cause a slow announcement to be repeated.
    notified_term: Option<LeaderTerm>,
    batches: Option<BatchNumbers>,
    reaches_majority: bool,
    /// When everything must be announced, if it must be.
    announce_at: Option<u64>,
    busy: bool,
    compare_at: u64,
    comparing: bool,
    comparison: Option<Comparison>,
    lost_at: Option<u64>,
    stale: bool,
    /// Whether all views were confirmed by the home that `batches` come from, and none of its batches was lost since.
    is_current: bool,
    /// When the partition's users are marked as stale once more. Presences that a home sent before it knew everything were not marked the
    /// first time.
    mark_at: Option<u64>,
}

impl PartitionSync {
    /// Nothing is announced yet. `spread_ms` keeps the partitions from comparing all at the same time.
    #[must_use]
    pub(crate) fn new(now: u64, spread_ms: u64) -> Self {
        Self {
            leader: None,
            leader_term: None,
            notified_term: None,
            batches: None,
            reaches_majority: true,
            announce_at: None,
            busy: false,
            compare_at: now + COMPARE_INTERVAL_MS + spread_ms,
            comparing: false,
            comparison: None,
            lost_at: Some(now),
            stale: false,
            is_current: false,
            mark_at: None,
        }
    }

    /// Whether everything is announced, to a home that could confirm its lease.
    pub(crate) fn is_settled(&self) -> bool {
        self.announce_at.is_none() && !self.busy && self.lost_at.is_none()
    }

    pub(crate) fn announce_soon(&mut self, now: u64) {
        self.announce_at.get_or_insert(now + SYNC_RETRY_MS);
    }

    /// Whether the home was lost, and no announcement has succeeded since.
    pub(crate) fn is_lost(&self) -> bool {
        self.lost_at.is_some()
    }

    /// Whether an announcement has ever been completed.
    pub(crate) fn has_announced(&self) -> bool {
        self.leader_term.is_some()
    }

    /// How far the batches have come that keep all subscriptions current; `None` while something may be missing before them.
    pub(crate) fn position(&self) -> Option<StreamPosition> {
        let batches = self.batches.as_ref().filter(|_| self.is_current)?;
        Some(StreamPosition { term: batches.leader_term.id(), number: batches.last })
    }

    /// Whether a later home has been heard from. It sends this node again what `leader_term` has sent about users.
    pub(crate) fn is_superseded(&self, leader_term: &LeaderTerm) -> bool {
        self.batches.as_ref().is_some_and(|batches| batches.leader_term.is_after(leader_term))
    }

    /// Whether everything was announced to a later home.
    pub(crate) fn is_outdated(&self, leader_term: &LeaderTerm) -> bool {
        self.leader_term.as_ref().is_some_and(|known| known.is_after(leader_term))
    }

    pub(crate) fn on(&mut self, event: SyncEvent, now: u64) -> Vec<SyncEffect> {
        match event {
            SyncEvent::Leader(leader) => self.set_leader(leader, now),
            SyncEvent::TermStarted(leader_term) => self.term_started(leader_term, now),
            SyncEvent::LeaseLapsed(sender) if self.leader.as_ref() == Some(&sender) => self.compare_early(now),
            SyncEvent::BarrierMissed => self.compare_early(now),
            SyncEvent::UpdateBatch(leader_term, number) => self.received(leader_term, number, now),
            SyncEvent::UnusableBatch(leader_term, number) => self.missed(leader_term, number, now),
            SyncEvent::Linked(peer) if self.leader.as_ref() == Some(&peer) => self.announce_at = Some(now),
            SyncEvent::Unlinked(peer) if self.leader.as_ref() == Some(&peer) => self.mark_lost(now),
            // That node may have become the home without this node hearing of it.
            SyncEvent::Linked(_) => self.compare_at = now,
            SyncEvent::Unlinked(_) | SyncEvent::LeaseLapsed(_) => {}
            SyncEvent::ReachesMajority(reaches_majority) => {
                self.reaches_majority = reaches_majority;
                if reaches_majority {
                    self.announce_at = Some(now);
                } else {
                    self.mark_lost(now);
                }
            }
            SyncEvent::Subscribed(leader_term, number) => self.is_current = self.has_no_gap(&leader_term, number),
            SyncEvent::Announced { leader_term, number, stale } => {
                return self.announced(leader_term, number, stale, now);
            }
            SyncEvent::NotAnnounced => {
                self.busy = false;
                // A home that was found in the meantime is not kept waiting.
                self.announce_at = self.announce_at.or(Some(now + SYNC_RETRY_MS));
                self.mark_lost(now);
            }
            SyncEvent::Compared(compared) => self.compared(&compared, now),
            SyncEvent::NotCompared => {
                self.comparing = false;
                self.compare_at = now + COMPARE_RETRY_MS;
                self.mark_lost(now);
                self.announce_at = self.announce_at.or(Some(now + SYNC_RETRY_MS));
            }
            SyncEvent::Unconfirmed => {
                self.mark_lost(now);
                self.announce_at = self.announce_at.or(Some(now + SYNC_RETRY_MS));
            }
            SyncEvent::CompareSoon => self.compare_at = now,
            SyncEvent::Tick { in_use } => return self.tick(in_use, now),
        }
        Vec::new()
    }

    fn mark_lost(&mut self, now: u64) {
        self.lost_at = self.lost_at.or(Some(now));
        if self.stale {
            self.mark_at = self.mark_at.or(Some(now + HOME_LOST_MS));
        }
    }

    fn term_started(&mut self, leader_term: LeaderTerm, now: u64) {
        let is_old = |known: &LeaderTerm| *known == leader_term || known.is_after(&leader_term);
        let is_handled = self.busy && self.notified_term.as_ref() == Some(&leader_term);
        if !is_handled && !self.leader_term.as_ref().is_some_and(is_old) {
            self.leader = Some(leader_term.instance.node.clone());
            (self.notified_term, self.announce_at) = (Some(leader_term), Some(now));
        }
    }

    /// A comparison in progress keeps its pace, which its verdict depends on.
    fn compare_early(&mut self, now: u64) {
        if self.comparison.is_none() {
            self.compare_at = now;
        }
    }

    fn set_leader(&mut self, leader: Option<NodeName>, now: u64) {
        if self.leader == leader {
            return;
        }
        match &leader {
            Some(_) => self.announce_at = Some(now),
            None => {
                self.mark_lost(now);
                // Search for a home.
                self.announce_at = self.announce_at.or(Some(now + SYNC_RETRY_MS));
            }
        }
        self.leader = leader;
    }

    fn received(&mut self, leader_term: LeaderTerm, number: u64, now: u64) {
        match &mut self.batches {
            Some(batches) if batches.leader_term == leader_term && number <= batches.last + 1 => {
                batches.last = batches.last.max(number);
            }
            // It comes late from an earlier home. The later home has reported what became of it.
            Some(batches) if batches.leader_term.is_after(&leader_term) => {}
            _ => self.restart_batches(BatchNumbers { leader_term, first: number, last: number }, now),
        }
    }

    /// Counts a batch as lost, so that only an announcement that begins after it is complete.
    fn missed(&mut self, leader_term: LeaderTerm, number: u64, now: u64) {
        self.received(leader_term.clone(), number, now);
        if let Some(BatchNumbers { last, .. }) = self.batches.take_if(|batches| batches.leader_term == leader_term) {
            self.restart_batches(BatchNumbers { leader_term, first: last + 1, last }, now);
        }
    }

    fn restart_batches(&mut self, batches: BatchNumbers, now: u64) {
        (self.batches, self.is_current) = (Some(batches), false);
        if !self.busy {
            self.announce_at = Some(now);
        }
    }

    /// Whether every batch has arrived that the home sent after `number`, the last one before an announcement began. Nothing is missing
    /// then.
    fn has_no_gap(&mut self, leader_term: &LeaderTerm, number: u64) -> bool {
        match &mut self.batches {
            Some(batches) if batches.leader_term == *leader_term => {
                batches.last = batches.last.max(number);
                batches.first <= number + 1
            }
            Some(batches) if batches.leader_term.is_after(leader_term) => false,
            _ => {
                self.batches = Some(BatchNumbers { leader_term: leader_term.clone(), first: number + 1, last: number });
                self.is_current = false;
                true
            }
        }
    }

    fn announced(&mut self, leader_term: LeaderTerm, number: u64, stale: bool, now: u64) -> Vec<SyncEffect> {
        self.busy = false;
        self.comparing = false;
        self.compare_at = now + COMPARE_INTERVAL_MS;
        let has_no_gap = self.has_no_gap(&leader_term, number);
        self.is_current &= !stale;
        if !has_no_gap {
            self.announce_at = Some(now + SYNC_RETRY_MS);
        }
        self.leader = Some(leader_term.instance.node.clone());
        self.leader_term = Some(leader_term);
        if stale || !self.reaches_majority {
            self.mark_lost(now);
            self.announce_at = self.announce_at.or(Some(now + COMPARE_RETRY_MS));
            return Vec::new();
        }
        if !has_no_gap {
            return Vec::new(); // the presences here may be older than a lost batch
        }
        self.lost_at = None;
        self.mark_at = None;
        // Even if the partition as a whole was not stale, a single presence may have come from a replica.
        self.stale = false;
        vec![SyncEffect::Stale(false)]
    }

    fn compared(&mut self, Compared { leader_term, number, difference, stale }: &Compared, now: u64) {
        self.comparing = false;
        self.compare_at = now + COMPARE_RETRY_MS;
        if *stale {
            return self.mark_lost(now);
        }
        if self.lost_at.is_some() || self.leader_term.as_ref() != Some(leader_term) {
            self.announce_at = Some(now);
        }
        if !self.is_settled() {
            return;
        }
        let received = self.batches.as_ref().filter(|p| p.leader_term == *leader_term).map_or(0, |p| p.last);
        match self.comparison.get_or_insert_with(|| Comparison::new(*number)).add(difference, received) {
            Verdict::Undecided => {}
            Verdict::Diverged => self.announce_at = Some(now),
            Verdict::Agreed => (self.comparison, self.compare_at) = (None, now + COMPARE_INTERVAL_MS),
        }
    }

    fn tick(&mut self, in_use: bool, now: u64) -> Vec<SyncEffect> {
        let mut effects = Vec::new();
        if !self.busy && self.announce_at.is_some_and(|at| at <= now) {
            self.announce_at = None;
            self.busy = true;
            self.comparison = None;
            effects.push(SyncEffect::Announce);
        } else if in_use && !self.busy && !self.comparing && self.leader.is_some() && self.compare_at <= now {
            self.comparing = true;
            effects.push(SyncEffect::Compare);
        }
        let is_lost = !self.stale && self.lost_at.is_some_and(|at| now.saturating_sub(at) >= HOME_LOST_MS);
        if is_lost || self.mark_at.is_some_and(|at| at <= now) {
            (self.stale, self.mark_at) = (true, None);
            effects.push(SyncEffect::Stale(true));
        }
        effects
    }
}

#[cfg(test)]
#[path = "partition_sync_tests.rs"]
mod tests;
