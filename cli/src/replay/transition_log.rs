//! One user's transitions in a replay, and what clients were shown of them.
//!
//! Owns the transitions with the versions that the server gave them, and the first presence shown for each version. Finds
//! versions that were shown with different bytes, and versions that no transition explains.

use super::{
    ledger::{Disturbance, History, HistoryLedger},
    shown::Shown,
};
use rollcall_client::Status;

/// The transitions of one user, in order. Each starts after the last one has ended.
#[derive(Debug, Default)]
pub(crate) struct TransitionLog {
    /// The version before the first transition.
    base: u64,
    begun: Vec<Status>,
    done: Vec<u64>,
    shown: Vec<Shown>,
    online_requested_us: u64,
    offline_requested_us: u64,
    /// Only used in a replay through faults.
    ledger: HistoryLedger,
    /// Versions below this one cannot be checked, because the server has dropped their history.
    oldest: u64,
}

impl TransitionLog {
    pub(crate) fn new(base: u64) -> Self {
        Self { base, ..Self::default() }
    }

    /// Records that a transition is requested.
    pub(crate) fn begin(&mut self, status: Status, now_us: u64) {
        self.begun.push(status);
        match status {
            Status::Offline => self.offline_requested_us = now_us,
            _ => self.online_requested_us = now_us,
        }
    }

    /// Forgets the last requested transition, because it failed.
    pub(crate) fn cancel(&mut self) {
        if self.begun.len() > self.done.len() {
            self.begun.pop();
        }
    }

    /// Records the presence after the last requested transition. Returns an error if it does not fit.
    pub(crate) fn done(&mut self, actual: Shown) -> Result<(), String> {
        let latest = self.latest();
        let Some(requested) = self.begun.get(self.done.len()).copied() else {
            return Err("a transition completed that was never started".into());
        };
        if actual.version <= latest {
            self.cancel();
            return Err(format!("{requested:?} was acknowledged, but the version stayed {}", actual.version));
        }
        self.done.push(actual.version);
        if actual.status != requested {
            return Err(format!("{requested:?} was acknowledged, but a read returned {:?}", actual.status));
        }
        self.observe(actual)
    }

    /// Records a presence that a client was shown. Returns an error if the same version was shown differently before.
    pub(crate) fn observe(&mut self, seen: Shown) -> Result<(), String> {
        let at = self.shown.partition_point(|s| s.version < seen.version);
        match self.shown.get_mut(at) {
            Some(known) if known.version == seen.version => {
                if known.status != seen.status {
                    return Err(format!(
                        "version {} was observed as both {:?} and {:?}",
                        seen.version, seen.status, known.status
                    ));
                }
                match (known.digest, seen.digest) {
                    (Some(a), Some(b)) if a != b => {
                        return Err(format!("version {} was observed with different contents", seen.version));
                    }
                    (None, Some(_)) => known.digest = seen.digest,
                    _ => {}
                }
            }
            _ => self.shown.insert(at, seen),
        }
        Ok(())
    }

    /// [`TransitionLog::done`] for a replay through faults: a transition may have happened twice, or may not be visible.
    pub(crate) fn acknowledge(&mut self, actual: Shown, now_us: u64) -> Result<(), String> {
        let requested = self.begun.last().copied().unwrap_or(Status::Offline);
        if actual.version > self.latest() {
            self.done.push(actual.version);
        }
        let acknowledged = self.ledger.acknowledge(requested, actual, self.base, now_us);
        self.observe(actual).and(acknowledged)
    }

    /// Records a fault that affected the user.
    pub(crate) fn disturb(&mut self, disturbance: Disturbance, now_us: u64) {
        self.ledger.disturb(disturbance, self.latest(), now_us);
    }

    /// Records that the server did not resume the user's session, because it had ended after version `known`.
    pub(crate) fn ended(&mut self, known: u64, now_us: u64) {
        self.ledger.ended(known, now_us);
    }

    pub(crate) fn ledger(&self) -> &HistoryLedger {
        &self.ledger
    }

    /// Compares the server's history with what was acknowledged, and then takes it as the list of transitions. Returns
    /// how many entries only faults explain. Everything that is wrong goes to `wrong`.
    pub(crate) fn apply_history(&mut self, history: &History, wrong: impl FnMut(String)) -> u64 {
        let explained = self.ledger.reconcile(self.base, history, wrong);
        self.oldest = if history.complete { 0 } else { history.entries.first().map_or(0, |e| e.version) };
        self.done = history.entries.iter().map(|e| e.version).collect();
        self.begun = history.entries.iter().map(|e| e.status).collect();
        explained
    }

    /// Whether the last requested transition was to `status`.
    pub(crate) fn requested(&self, status: Status) -> bool {
        self.begun.last() == Some(&status)
    }

    /// The version of the last acknowledged transition.
    pub(crate) fn latest(&self) -> u64 {
        self.done.last().copied().unwrap_or(self.base)
    }

    /// The number of transitions up to `version`.
    pub(crate) fn index(&self, version: u64) -> usize {
        self.done.partition_point(|v| *v <= version)
    }

    /// When the last transition to `status` was requested.
    pub(crate) fn requested_us(&self, status: Status) -> u64 {
        if status == Status::Offline { self.offline_requested_us } else { self.online_requested_us }
    }

    /// The presences shown that no transition explains, or that had the wrong status.
    pub(crate) fn unexplained(&self) -> impl Iterator<Item = Shown> + '_ {
        self.shown.iter().copied().filter(|s| s.version >= self.oldest).filter(|seen| {
            match self.done.binary_search(&seen.version) {
                Ok(index) => self.begun.get(index) != Some(&seen.status),
                Err(_) => (seen.version != self.base && seen.version != 0) || seen.status != Status::Offline,
            }
        })
    }

    /// The versions and statuses of the transitions, oldest first.
    pub(crate) fn transitions(&self) -> impl DoubleEndedIterator<Item = (u64, Status)> + '_ {
        self.done.iter().copied().zip(self.begun.iter().copied())
    }

    /// The version before the first transition.
    pub(crate) fn base(&self) -> u64 {
        self.base
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(version: u64, status: Status, digest: u32) -> Shown {
        Shown { version, status, stale: false, digest: Some(digest) }
    }

    #[test]
    fn versions_must_increase_and_have_the_requested_status() {
        let mut chain = TransitionLog::new(5);
        chain.begin(Status::Online, 0);
        assert!(chain.done(shown(5, Status::Online, 1)).is_err(), "the version did not rise");
        chain.begin(Status::Online, 0);
        assert!(chain.done(shown(6, Status::Offline, 1)).is_err(), "the status is another");
        chain.begin(Status::Offline, 0);
        assert!(chain.done(shown(9, Status::Offline, 2)).is_ok());
        assert_eq!((chain.index(5), chain.index(6), chain.index(8), chain.index(9)), (0, 1, 1, 2));
    }

    #[test]
    fn one_version_has_one_presence_and_one_reason() {
        let mut chain = TransitionLog::new(0);
        chain.begin(Status::Online, 0);
        assert!(chain.observe(shown(3, Status::Online, 1)).is_ok());
        assert!(chain.observe(shown(3, Status::Online, 2)).is_err(), "other bytes");
        assert!(chain.observe(shown(3, Status::Away, 1)).is_err(), "other status");
        assert_eq!(chain.unexplained().count(), 1, "not yet acknowledged");
        assert!(chain.done(shown(3, Status::Online, 1)).is_ok());
        assert_eq!(chain.unexplained().count(), 0);
        assert!(chain.observe(shown(4, Status::Away, 1)).is_ok());
        assert_eq!(chain.unexplained().count(), 1, "it was not requested");
    }
}
