//! Decides for one partition when to announce to its home, when to compare with it, and when its users are stale. It is pure: events and
//! the time go in, effects come out.
//!
//! It retries until a home that can confirm its lease has received everything, and concludes nothing from silence except that
//! presences may be stale.

use crate::{
    bounds::{COMPARE_AGAIN_MS, COMPARE_EVERY_MS, HOME_LOST_MS, SYNC_RETRY_MS},
    messages::tenure::Tenure,
};
use rollcall_presence::NodeName;

/// Comparisons in a row that must differ before everything is announced again. One may differ only because messages are in flight.
const STRIKES_MAX: u8 = 3;

/// What has happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SyncEvent {
    /// Another node leads the partition, or no leader is known anymore.
    Leader(Option<NodeName>),
    /// A node reports that it is now the home.
    TakenUp(Tenure),
    /// A batch arrived, with its number; 0 if it came from this node itself.
    UpdateBatch(Tenure, u64),
    /// The link to a node was established.
    Linked(NodeName),
    /// The link to a node was lost.
    Unlinked(NodeName),
    /// This node reaches a majority of the cluster again, or no longer does.
    ReachesMajority(bool),
    /// The home knows all connections and watches, and its decisions about who may see its users are applied. It remains to check which
    /// users the viewers block.
    Decided {
        /// The home.
        tenure: Tenure,
        /// The number of the last batch that the home had sent when the announcement began.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// The whole announcement is complete.
    Announced {
        /// The home.
        tenure: Tenure,
        /// The number of the last batch that the home had sent when the announcement began.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// The home was not reached, or changed in the meantime.
    NotAnnounced,
    /// The home responded to a comparison.
    Compared {
        /// The home.
        tenure: Tenure,
        /// The number of the last batch that the home has sent.
        number: u64,
        /// Whether the home knows the same connections and watches.
        same: bool,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// The home did not respond a comparison.
    NotCompared,
    /// A presence was stored that no home has confirmed: it came through another node, from a replica, or from a home without a lease.
    Doubted,
    /// This node is the home, and its effective visibility has changed: its earlier decisions may be wrong.
    VisibilityChanged,
    /// There is a reason to compare earlier than planned.
    CompareSoon,
    /// Time has passed.
    Tick {
        /// Whether this node has connections or watches for the partition. Otherwise there is nothing to compare.
        in_use: bool,
    },
}

/// What the caller must do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncEffect {
    /// Announce everything.
    Announce,
    /// Compare digests.
    Compare,
    /// Mark the partition's users as stale, or as fresh again.
    Stale(bool),
    /// Note that all of the home's decisions about the partition's users are known.
    Decided,
}

/// The batches received from one home, without a gap from the first to the last. An announcement may be in flight at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
struct BatchNumbers {
    tenure: Tenure,
    first: u64,
    last: u64,
}

/// The state of the synchronization with one partition's home.
#[derive(Debug)]
pub(crate) struct PartitionSync {
    leader: Option<NodeName>,
    tenure: Option<Tenure>,
    batches: Option<BatchNumbers>,
    reaches_majority: bool,
    /// When everything must be announced, if it must be.
    wants_at: Option<u64>,
    busy: bool,
    compare_at: u64,
    comparing: bool,
    strikes: u8,
    lost_at: Option<u64>,
    stale: bool,
    /// Whether batches were lost, or came from a home that did not know everything, and no announcement has repaired that yet.
    behind: bool,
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
            tenure: None,
            batches: None,
            reaches_majority: true,
            wants_at: None,
            busy: false,
            compare_at: now + COMPARE_EVERY_MS + spread_ms,
            comparing: false,
            strikes: 0,
            lost_at: Some(now),
            stale: false,
            behind: false,
            mark_at: None,
        }
    }

    /// Whether everything is announced, to a home that could confirm its lease.
    #[must_use]
    pub(crate) fn is_settled(&self) -> bool {
        self.wants_at.is_none() && !self.busy && self.lost_at.is_none()
    }

    /// Whether this node knows all decisions that the home had made before it sent batch `number`, the last one received.
    #[must_use]
    pub(crate) fn has_all_decisions(&self, tenure: &Tenure, number: u64) -> bool {
        // This node loses no batches to itself, once its own home knows all its connections and watches.
        if number == 0 { self.tenure.as_ref() == Some(tenure) } else { !self.behind }
    }

    /// Whether a batch comes late from an earlier leader term of this node as the home. The later home, to which everything was announced,
    /// has sent this node the same.
    #[must_use]
    pub(crate) fn is_outdated(&self, tenure: &Tenure, number: u64) -> bool {
        number == 0 && self.tenure.as_ref().is_some_and(|known| known.is_after(tenure))
    }

    /// Handles an event.
    pub(crate) fn on(&mut self, event: SyncEvent, now: u64) -> Vec<SyncEffect> {
        match event {
            SyncEvent::Leader(leader) => self.leads(leader, now),
            SyncEvent::TakenUp(tenure) => {
                if self.tenure.as_ref() != Some(&tenure) {
                    self.leader = Some(tenure.instance.node);
                    self.wants_at = Some(now);
                }
            }
            SyncEvent::UpdateBatch(tenure, number) => self.received(tenure, number, now),
            SyncEvent::Linked(peer) if self.leader.as_ref() == Some(&peer) => self.wants_at = Some(now),
            SyncEvent::Unlinked(peer) if self.leader.as_ref() == Some(&peer) => self.lose(now),
            // That node may have become the home without this node hearing of it.
            SyncEvent::Linked(_) => self.compare_at = now,
            SyncEvent::Unlinked(_) => {}
            SyncEvent::ReachesMajority(reaches_majority) => {
                self.reaches_majority = reaches_majority;
                if reaches_majority {
                    self.wants_at = Some(now);
                } else {
                    self.lose(now);
                }
            }
            SyncEvent::Decided { tenure, number, stale } => {
                if self.is_whole(&tenure, number) {
                    self.tenure = Some(tenure);
                    return if stale { Vec::new() } else { vec![SyncEffect::Decided] };
                }
            }
            SyncEvent::Announced { tenure, number, stale } => return self.announced(tenure, number, stale, now),
            SyncEvent::NotAnnounced => {
                self.busy = false;
                self.wants_at = Some(now + SYNC_RETRY_MS);
                self.lose(now);
            }
            SyncEvent::Compared { tenure, number, same, stale } => self.compared(&tenure, number, same, stale, now),
            SyncEvent::NotCompared => {
                self.comparing = false;
                self.compare_at = now + COMPARE_AGAIN_MS;
                self.lose(now);
                self.wants_at = self.wants_at.or(Some(now + SYNC_RETRY_MS));
            }
            SyncEvent::Doubted => {
                self.lose(now);
                self.wants_at = self.wants_at.or(Some(now + SYNC_RETRY_MS));
            }
            SyncEvent::VisibilityChanged => (self.tenure, self.wants_at) = (None, Some(now)),
            SyncEvent::CompareSoon => self.compare_at = now,
            SyncEvent::Tick { in_use } => return self.tick(in_use, now),
        }
        Vec::new()
    }

    fn lose(&mut self, now: u64) {
        self.lost_at = self.lost_at.or(Some(now));
        if self.stale {
            self.mark_at = self.mark_at.or(Some(now + HOME_LOST_MS));
        }
    }

    fn leads(&mut self, leader: Option<NodeName>, now: u64) {
        if self.leader == leader {
            return;
        }
        match &leader {
            Some(_) => self.wants_at = Some(now),
            None => {
                self.lose(now);
                // Search for a home.
                self.wants_at = self.wants_at.or(Some(now + SYNC_RETRY_MS));
            }
        }
        self.leader = leader;
    }

    fn received(&mut self, tenure: Tenure, number: u64, now: u64) {
        if number == 0 {
            return;
        }
        match &mut self.batches {
            Some(batches) if batches.tenure == tenure && number <= batches.last + 1 => {
                batches.last = batches.last.max(number);
                return;
            }
            // It comes late from an earlier home. The later home has reported what became of it.
            Some(batches) if batches.tenure.is_after(&tenure) => return,
            _ => self.batches = Some(BatchNumbers { tenure, first: number, last: number }),
        }
        self.behind = true;
        if !self.busy {
            self.wants_at = Some(now);
        }
    }

    /// Whether every batch has arrived that the home sent after `number`, the last one before an announcement began. Nothing is missing
    /// then.
    fn is_whole(&mut self, tenure: &Tenure, number: u64) -> bool {
        self.behind = match &mut self.batches {
            Some(batches) if batches.tenure == *tenure => {
                batches.last = batches.last.max(number);
                batches.first > number + 1
            }
            Some(batches) if batches.tenure.is_after(tenure) => true,
            _ => {
                self.batches = Some(BatchNumbers { tenure: tenure.clone(), first: number + 1, last: number });
                false
            }
        };
        !self.behind
    }

    fn announced(&mut self, tenure: Tenure, number: u64, stale: bool, now: u64) -> Vec<SyncEffect> {
        self.busy = false;
        self.comparing = false;
        self.strikes = 0;
        self.compare_at = now + COMPARE_EVERY_MS;
        let is_whole = self.is_whole(&tenure, number);
        if !is_whole {
            self.wants_at = Some(now + SYNC_RETRY_MS);
        }
        self.leader = Some(tenure.instance.node.clone());
        self.tenure = Some(tenure);
        if stale || !self.reaches_majority {
            self.lose(now);
            self.wants_at = self.wants_at.or(Some(now + COMPARE_AGAIN_MS));
            return Vec::new();
        }
        if !is_whole {
            return Vec::new(); // the presences here may be older than a lost batch
        }
        self.lost_at = None;
        self.mark_at = None;
        // Even if the partition as a whole was not stale, a single presence may have come from a replica.
        self.stale = false;
        vec![SyncEffect::Stale(false)]
    }

    fn compared(&mut self, tenure: &Tenure, number: u64, same: bool, stale: bool, now: u64) {
        self.comparing = false;
        self.compare_at = now + COMPARE_EVERY_MS;
        if stale {
            self.lose(now);
            self.compare_at = now + COMPARE_AGAIN_MS;
        } else if self.lost_at.is_some() || self.tenure.as_ref() != Some(tenure) {
            self.wants_at = Some(now);
        }
        let known = self.batches.as_ref().filter(|p| p.tenure == *tenure).map_or(0, |p| p.last);
        if same && known >= number {
            self.strikes = 0;
            return;
        }
        self.strikes += 1;
        self.compare_at = now + COMPARE_AGAIN_MS;
        if self.strikes >= STRIKES_MAX {
            self.strikes = 0;
            self.wants_at = Some(now);
        }
    }

    fn tick(&mut self, in_use: bool, now: u64) -> Vec<SyncEffect> {
        let mut effects = Vec::new();
        if !self.busy && self.wants_at.is_some_and(|at| at <= now) {
            self.wants_at = None;
            self.busy = true;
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
