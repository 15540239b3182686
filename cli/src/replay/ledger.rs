//! Checks one user's history in a replay through faults.
//!
//! Owns the transitions that the server acknowledged, as they were read back, and the faults that affected the user. Finds
//! a history that lacks an acknowledged transition, or that has more entries than the faults explain. Pure: the caller
//! provides the time.

use super::shown::Shown;
use rollcall_client::Status;
use serde::Deserialize;

/// How long the session of an unacknowledged open may keep its user online, in µs. With default settings, the grace period,
/// the detection of a dead node and a failover take half of it.
const ORPHAN_MAX_US: u64 = 60_000_000;
/// Entries that one fault explains: an ending and an opening, as when a session could not be resumed.
const ENTRIES_PER_FAULT: usize = 2;

/// Why the server made an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    Connected,
    Disconnected,
    Expired,
    NodeLost,
    #[serde(other)]
    Other,
}

/// One entry of the server's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) struct Entry {
    pub(crate) version: u64,
    pub(crate) status: Status,
    pub(crate) reason: Reason,
}

/// The server's history of a user, oldest entry first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct History {
    pub(crate) entries: Vec<Entry>,
    /// Whether it still has its oldest entries.
    pub(crate) complete: bool,
}

/// A fault, as the user's client noticed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// A connection ended unexpectedly. Its session waits to be resumed.
    Lost,
    /// It is unknown whether a request took effect. It may have left an orphan: a session that no client holds.
    Unknown,
}

/// A session that had ended before it could be resumed, as the server says.
#[derive(Debug)]
struct Ended {
    /// The user's version when the connection was lost.
    after: u64,
    /// How many transitions were acknowledged before.
    acknowledged: usize,
}

/// What is known for certain about one user.
#[derive(Debug, Default)]
pub(crate) struct HistoryLedger {
    acknowledged: Vec<(u64, Status)>,
    /// The user's version at each fault.
    faults: Vec<u64>,
    disturbed_us: Option<u64>,
    orphaned_us: Option<u64>,
    ended: Vec<Ended>,
}

impl HistoryLedger {
    /// Records a fault that affected the user at version `known`.
    pub(crate) fn disturb(&mut self, disturbance: Disturbance, known: u64, now_us: u64) {
        self.faults.push(known);
        self.disturbed_us = Some(now_us);
        if disturbance == Disturbance::Unknown {
            self.orphaned_us = Some(now_us);
        }
    }

    /// Whether a fault may still have effects.
    pub(crate) fn is_disturbed(&self, now_us: u64) -> bool {
        self.disturbed_us.is_some_and(|at| now_us.saturating_sub(at) <= ORPHAN_MAX_US)
    }

    /// Whether an orphaned session may keep the user online.
    pub(crate) fn may_have_orphans(&self, now_us: u64) -> bool {
        self.orphaned_us.is_some_and(|at| now_us.saturating_sub(at) <= ORPHAN_MAX_US)
    }

    /// Records that the server did not resume a session, because it had ended. The history must then have an ending,
    /// unless an orphaned session may have kept the user online.
    pub(crate) fn ended(&mut self, known: u64, now_us: u64) {
        if !self.may_have_orphans(now_us) {
            self.ended.push(Ended { after: known, acknowledged: self.acknowledged.len() });
        }
    }

    /// Records that the server acknowledged a transition to `requested`, and that a later read returned `actual`. Returns an
    /// error if they are inconsistent.
    pub(crate) fn acknowledge(
        &mut self,
        requested: Status,
        actual: Shown,
        base: u64,
        now_us: u64,
    ) -> Result<(), String> {
        let known = self.acknowledged.last().copied().unwrap_or((base, Status::Offline));
        if actual.version < known.0 {
            return Err(format!("a read returned version {} after version {}", actual.version, known.0));
        }
        self.acknowledged.push((actual.version, actual.status));
        if actual.status != requested && !(requested == Status::Offline && self.may_have_orphans(now_us)) {
            return Err(format!("{requested:?} was acknowledged, but a read returned {:?}", actual.status));
        }
        if actual.version == known.0 && actual.status != known.1 {
            return Err(format!("{requested:?} was acknowledged, but the version stayed {}", actual.version));
        }
        Ok(())
    }

    /// Compares the records with the server's history after version `base`. Returns how many entries only faults
    /// explain. Everything that is wrong goes to `wrong`.
    pub(crate) fn reconcile(&self, base: u64, history: &History, mut wrong: impl FnMut(String)) -> u64 {
        let entries = &history.entries;
        // If old entries were dropped, nothing before the oldest remaining one can be checked.
        let oldest = if history.complete { 0 } else { entries.first().map_or(0, |e| e.version) };
        for pair in entries.windows(2) {
            if pair[1].version <= pair[0].version || pair[1].status == pair[0].status {
                wrong(format!("the history has {:?} after {:?}", pair[1], pair[0]));
            }
        }
        for (version, status) in self.acknowledged.iter().filter(|(v, _)| *v > base && *v >= oldest) {
            let found = entries.iter().find(|e| e.version == *version);
            if found.is_none_or(|e| e.status != *status) {
                wrong(format!("{status:?} was acknowledged as version {version}, but the history has {found:?}"));
            }
        }
        for ended in self.ended.iter().filter(|e| e.after >= oldest) {
            let next = self.acknowledged.get(ended.acknowledged).map_or(u64::MAX, |a| a.0);
            let same = || self.ended.iter().filter(|e| e.acknowledged == ended.acknowledged);
            let after = same().map(|e| e.after).min().unwrap_or(ended.after);
            let between = |e: &&Entry| e.version > after && e.version < next && e.status == Status::Offline;
            if entries.iter().filter(between).count() < same().count() {
                wrong(format!(
                    "a session was not resumed after version {after}, but the history does not show that it ended"
                ));
            }
        }
        self.explained(entries, wrong)
    }

    /// Assigns the entries without an acknowledged transition to the faults before them.
    fn explained(&self, entries: &[Entry], mut wrong: impl FnMut(String)) -> u64 {
        let mut explained = 0;
        for entry in entries.iter().filter(|e| self.acknowledged.iter().all(|(v, _)| *v != e.version)) {
            let allowance = self.faults.iter().filter(|known| **known < entry.version).count() * ENTRIES_PER_FAULT;
            if explained < allowance && entry.reason != Reason::Other {
                explained += 1;
            } else {
                wrong(format!("history entry {entry:?} matches no transition and no fault"));
            }
        }
        explained as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Disturbance::{Lost, Unknown};
    use Status::{Offline, Online};

    fn read(version: u64, status: Status) -> Shown {
        Shown { version, status, stale: false, digest: None }
    }

    fn history(entries: &[(u64, Status, Reason)]) -> History {
        let entries = entries.iter().map(|&(version, status, reason)| Entry { version, status, reason }).collect();
        History { entries, complete: true }
    }

    /// A user who came online as version 3 and went offline as version 5, both acknowledged.
    fn visited() -> HistoryLedger {
        let mut account = HistoryLedger::default();
        account.acknowledge(Online, read(3, Online), 0, 0).unwrap();
        account.acknowledge(Offline, read(5, Offline), 0, 0).unwrap();
        account
    }

    /// Returns how many entries faults explain, and how many things are wrong.
    fn reconcile(account: &HistoryLedger, history: &History) -> (u64, usize) {
        let mut wrong = 0;
        (account.reconcile(0, history, |_| wrong += 1), wrong)
    }

    const CAME: (u64, Status, Reason) = (3, Online, Reason::Connected);
    const WENT: (u64, Status, Reason) = (5, Offline, Reason::Disconnected);

    #[test]
    fn a_history_of_exactly_the_acknowledged_transitions_is_valid() {
        assert_eq!(reconcile(&visited(), &history(&[CAME, WENT])), (0, 0));
    }

    #[test]
    fn a_lost_acknowledged_transition_is_detected() {
        assert_eq!(reconcile(&visited(), &history(&[CAME])), (0, 1));
        assert!(reconcile(&visited(), &history(&[WENT])).1 >= 1);
        let mut disturbed = visited();
        disturbed.disturb(Lost, 0, 0);
        assert!(reconcile(&disturbed, &history(&[CAME])).1 >= 1, "no fault excuses it");
        assert!(reconcile(&visited(), &history(&[CAME, (5, Online, Reason::Connected)])).1 >= 1, "another status");
    }

    #[test]
    fn only_an_earlier_fault_explains_extra_history_entries_and_at_most_two() {
        let again = [(7, Online, Reason::Connected), (8, Offline, Reason::NodeLost)];
        let more = history(&[CAME, WENT, again[0], again[1]]);
        assert_eq!(reconcile(&visited(), &more), (0, 2));
        let mut disturbed = visited();
        disturbed.disturb(Lost, 8, 0);
        assert_eq!(reconcile(&disturbed, &more), (0, 2), "the fault came later");
        let mut disturbed = visited();
        disturbed.disturb(Lost, 5, 0);
        assert_eq!(reconcile(&disturbed, &more), (2, 0));
        let third = [(9, Online, Reason::Connected)];
        let most: Vec<_> = [CAME, WENT].into_iter().chain(again).chain(third).collect();
        assert_eq!(reconcile(&disturbed, &history(&most)), (2, 1));
        let set = history(&[CAME, WENT, (7, Online, Reason::Other)]);
        assert_eq!(reconcile(&disturbed, &set), (0, 1), "no fault sets a status");
    }

    #[test]
    fn an_entry_that_changes_nothing_or_does_not_increase_the_version_is_detected() {
        let mut disturbed = visited();
        disturbed.disturb(Unknown, 0, 0);
        assert_eq!(reconcile(&disturbed, &history(&[CAME, (4, Online, Reason::Connected), WENT])), (1, 1));
        assert!(reconcile(&visited(), &history(&[WENT, CAME])).1 >= 1);
    }

    #[test]
    fn a_session_that_was_not_resumed_must_have_ended_unless_another_kept_the_user_online() {
        for orphan in [false, true] {
            let mut account = HistoryLedger::default();
            account.acknowledge(Online, read(3, Online), 0, 0).unwrap();
            account.disturb(if orphan { Unknown } else { Lost }, 3, 0);
            account.ended(3, 0);
            account.acknowledge(Offline, read(9, Offline), 0, 0).unwrap();
            let went = (9, Offline, Reason::Disconnected);
            let ended = [(5, Offline, Reason::Expired), (6, Online, Reason::Connected)];
            assert_eq!(reconcile(&account, &history(&[CAME, ended[0], ended[1], went])), (2, 0));
            assert_eq!(reconcile(&account, &history(&[CAME, went])), (0, usize::from(!orphan)));
        }
    }

    #[test]
    fn an_acknowledged_session_end_must_be_visible_unless_an_orphan_session_may_remain() {
        let mut account = HistoryLedger::default();
        account.acknowledge(Online, read(3, Online), 0, 0).unwrap();
        assert!(account.acknowledge(Offline, read(3, Online), 0, 0).is_err());
        account.disturb(Unknown, 3, 0);
        assert!(account.acknowledge(Offline, read(3, Online), 0, ORPHAN_MAX_US).is_ok());
        assert!(account.acknowledge(Offline, read(3, Online), 0, ORPHAN_MAX_US + 1).is_err());
        assert!(account.acknowledge(Online, read(3, Online), 0, 0).is_ok(), "the orphan is online already");
        assert!(account.acknowledge(Online, read(2, Online), 0, 0).is_err(), "the version fell");
        assert!(account.acknowledge(Offline, read(3, Offline), 0, 0).is_err(), "the version stayed");
    }

    #[test]
    fn entries_trimmed_from_the_history_do_not_count_as_lost() {
        let cut = History { complete: false, ..history(&[WENT]) };
        assert_eq!(reconcile(&visited(), &cut), (0, 0));
    }
}
