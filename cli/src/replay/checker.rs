//! The checker of a replay: compares what each watcher received with what it should have received.
//!
//! Owns the version that each watcher knows of each contact, and each user's transitions. Pure: the caller provides the time.
//! Counts every notification that is missing, repeated or out of order, or that has a version or status that the user never had.

use super::{
    script::{Friends, UserIx},
    shown::Shown,
    transition_log::TransitionLog,
    verdict::{Verdict, Violation},
};
use crate::latency::Latency;
use rollcall_client::Status;
use std::{collections::BTreeSet, sync::Arc};

/// Which notifications the checker requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// Every transition must be shown, because steps wait for one another.
    EachTransition,
    /// A newer version may replace an older one.
    LatestState,
    /// The same, but nodes may fail: connections are lost and resumed, and the history shows which transitions happened.
    ThroughFaults,
}

/// One connection of a user. Events of the user's older connections are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionId {
    pub(crate) user: UserIx,
    number: u32,
}

/// What a watcher knows of one contact.
#[derive(Debug, Clone, Copy, Default)]
struct KnownState {
    first: u64,
    version: u64,
    received: u32,
    covered: bool,
    stale: bool,
    /// Known from an earlier connection, and not mentioned in the present one yet.
    unconfirmed: bool,
}

#[derive(Debug, Default)]
struct Watcher {
    number: u32,
    connected: bool,
    resuming: bool,
    held: Box<[KnownState]>,
    /// The contacts' last acknowledged versions when this connection was requested.
    floors: Box<[u64]>,
}

/// What one watcher was shown of one contact during one connection. It is counted when all versions are known.
#[derive(Debug)]
struct Observation {
    watcher: UserIx,
    subject: UserIx,
    first: u64,
    last: u64,
    due: u64,
    received: u32,
    /// It happened between two connections, and a snapshot covered it.
    covered: bool,
}

/// A transition that connected contacts must still see.
#[derive(Debug)]
struct PendingTransition {
    user: UserIx,
    status: Status,
    by: BTreeSet<UserIx>,
}

/// Records what is requested and received in a replay, and counts the violations.
#[derive(Debug)]
pub(crate) struct Checker {
    strictness: Strictness,
    friends: Arc<Friends>,
    logs: Vec<TransitionLog>,
    watchers: Vec<Watcher>,
    observations: Vec<Observation>,
    awaited: Option<PendingTransition>,
    latency: Latency,
    verdict: Verdict,
}

impl Checker {
    /// Creates a checker for users who are all offline, at the versions `bases`.
    pub(crate) fn new(strictness: Strictness, friends: Arc<Friends>, bases: &[u64]) -> Self {
        Self {
            strictness,
            friends,
            logs: bases.iter().map(|base| TransitionLog::new(*base)).collect(),
            watchers: bases.iter().map(|_| Watcher::default()).collect(),
            observations: Vec::new(),
            awaited: None,
            latency: Latency::default(),
            verdict: Verdict::default(),
        }
    }

    // --- transitions ---

    /// Records that `user` requests a transition. With [`Strictness::EachTransition`], every connected contact must now
    /// see it.
    pub(crate) fn begin(&mut self, user: UserIx, status: Status, now_us: u64) {
        self.logs[user as usize].begin(status, now_us);
        if self.strictness == Strictness::EachTransition {
            let by = self.friends.of(user).iter().copied().filter(|f| self.watchers[*f as usize].connected).collect();
            self.awaited = Some(PendingTransition { user, status, by });
        }
    }

    /// Forgets the last requested transition, because it failed.
    pub(crate) fn cancel(&mut self, user: UserIx) {
        self.logs[user as usize].cancel();
        self.awaited = None;
    }

    /// Records the server's presence after the last requested transition.
    pub(crate) fn done(&mut self, user: UserIx, actual: Shown, now_us: u64) {
        let log = &mut self.logs[user as usize];
        let done = match self.strictness {
            Strictness::ThroughFaults => log.acknowledge(actual, now_us),
            _ => log.done(actual),
        };
        if let Err(wrong) = done {
            self.verdict.add(Violation::Wrong, || format!("user #{user}: {wrong}"));
        }
    }

    /// Whether every contact that must see the last transition has seen it.
    pub(crate) fn all_seen(&self) -> bool {
        self.awaited.as_ref().is_none_or(|a| a.by.is_empty())
    }

    /// Stops waiting for the last transition. Each contact that has not seen it counts as a violation, even if it sees it
    /// later. Returns the number of these contacts.
    pub(crate) fn give_up(&mut self) -> usize {
        let Some(awaited) = self.awaited.take() else { return 0 };
        for watcher in &awaited.by {
            self.verdict.add(Violation::Wrong, || {
                format!("user #{} {:?}: contact #{watcher} was not notified in time", awaited.user, awaited.status)
            });
        }
        awaited.by.len()
    }

    // --- watchers ---

    /// `user` is about to connect, and knows nothing of the contacts.
    pub(crate) fn arriving(&mut self, user: UserIx) -> ConnectionId {
        let contacts = self.friends.of(user).len();
        let number = self.watchers[user as usize].number + 1;
        let held = vec![KnownState::default(); contacts].into_boxed_slice();
        let floors = self.floors(user);
        self.watchers[user as usize] = Watcher { number, held, floors, ..Watcher::default() };
        ConnectionId { user, number }
    }

    /// `user` is about to reconnect, and still knows the contacts' presences.
    pub(crate) fn resuming(&mut self, user: UserIx) -> ConnectionId {
        let floors = self.latest_of_contacts(user);
        let watcher = &mut self.watchers[user as usize];
        watcher.number += 1;
        watcher.resuming = true;
        watcher.held.iter_mut().for_each(|held| held.unconfirmed = true);
        watcher.floors = floors;
        ConnectionId { user, number: watcher.number }
    }

    /// The contacts of `connection`'s user, with the versions that the user knows.
    pub(crate) fn known(&self, connection: ConnectionId) -> Vec<(UserIx, u64)> {
        let held = self.watchers[connection.user as usize].held.iter().map(|h| h.version);
        self.friends.of(connection.user).iter().copied().zip(held).collect()
    }

    /// Records a part of a snapshot. It is the last one unless `more` is set.
    pub(crate) fn snapshot(&mut self, connection: ConnectionId, seen: &[(UserIx, Shown)], more: bool) {
        for &(subject, shown) in seen {
            let Some(held) = self.held(connection, subject) else { continue };
            let before = *held;
            held.covered = true;
            held.unconfirmed = false;
            held.stale = shown.stale;
            held.version = shown.version;
            self.observe(subject, shown);
            if self.strictness == Strictness::ThroughFaults {
                self.check_snapshot_entry(connection, subject, before, shown);
            } else if before.covered && shown.version <= before.version {
                self.violation(
                    Violation::Duplicated,
                    connection,
                    subject,
                    shown,
                    "was in the snapshot although already known",
                );
            }
        }
        if more {
            return;
        }
        let watcher = &mut self.watchers[connection.user as usize];
        if watcher.number != connection.number {
            return;
        }
        watcher.connected = true;
        watcher.resuming = false;
        for ((held, floor), subject) in
            watcher.held.iter_mut().zip(&watcher.floors).zip(self.friends.of(connection.user))
        {
            (held.first, held.received) = (held.version, 0);
            let (covered, user, version) = (held.covered, connection.user, held.version);
            // Through faults, each presence was compared with its floor when it arrived, because a stale one may be older.
            if !covered || (version < *floor && self.strictness != Strictness::ThroughFaults) {
                held.covered = true;
                self.verdict.add(Violation::Wrong, || {
                    format!(
                        "user #{user}: the snapshot has version {version} of contact #{subject}, expected at least \
                     {floor}"
                    )
                });
            }
        }
        watcher.floors = Box::default();
    }

    /// Records changes that were shown. Returns whether the last contact that must see a transition has now seen it.
    pub(crate) fn change(&mut self, connection: ConnectionId, seen: &[(UserIx, Shown)], now_us: u64) -> bool {
        let mut completed = false;
        for &(subject, shown) in seen {
            let Some(held) = self.held(connection, subject) else { continue };
            let before = *held;
            if before.covered && shown.version == before.version {
                (held.stale, held.unconfirmed) = (shown.stale, false);
                // After a reconnect, a node may repeat a known version: it cannot know whether the client took it for stale.
                if before.stale == shown.stale && !(before.unconfirmed && self.strictness == Strictness::ThroughFaults)
                {
                    self.violation(Violation::Duplicated, connection, subject, shown, "was received twice");
                } else {
                    self.verdict.restated += 1;
                }
            } else if !before.covered || shown.version < before.version {
                let violation = if before.covered { Violation::OutOfOrder } else { Violation::Wrong };
                self.violation(violation, connection, subject, shown, "was received out of order");
            } else {
                let received = before.received + 1;
                *held =
                    KnownState { version: shown.version, stale: shown.stale, received, unconfirmed: false, ..before };
                self.observe(subject, shown);
                let log = &self.logs[subject as usize];
                // A transition that a fault caused was never requested, so it has no latency.
                if self.strictness != Strictness::ThroughFaults || log.requested(shown.status) {
                    self.latency.record(now_us.saturating_sub(log.requested_us(shown.status)));
                }
                completed |= self.credit(connection, subject, shown);
            }
        }
        completed
    }

    /// Records that a transition was seen. Returns whether all contacts that must see it have now done so.
    fn credit(&mut self, connection: ConnectionId, subject: UserIx, shown: Shown) -> bool {
        if self.strictness != Strictness::EachTransition {
            return false;
        }
        let owed = self
            .awaited
            .as_mut()
            .is_some_and(|a| a.user == subject && a.status == shown.status && a.by.remove(&connection.user));
        if !owed {
            self.violation(Violation::Wrong, connection, subject, shown, "was received unexpectedly");
        }
        owed && self.all_seen()
    }

    /// What `connection` must be shown before it may leave: the contacts' last acknowledged versions.
    pub(crate) fn due(&self, connection: ConnectionId) -> Box<[u64]> {
        self.latest_of_contacts(connection.user)
    }

    /// Whether `connection` knows all versions in `due`.
    pub(crate) fn caught_up(&self, connection: ConnectionId, due: &[u64]) -> bool {
        self.watchers[connection.user as usize].held.iter().zip(due).all(|(held, due)| held.version >= *due)
    }

    /// Records the end of `connection`. With `due`, it should know these versions. Without, a later snapshot covers what is
    /// missing.
    pub(crate) fn left(&mut self, connection: ConnectionId, due: Option<&[u64]>) {
        let watcher = &mut self.watchers[connection.user as usize];
        if watcher.number != connection.number || !watcher.connected {
            return;
        }
        watcher.connected = false;
        for (at, (held, subject)) in watcher.held.iter_mut().zip(self.friends.of(connection.user)).enumerate() {
            let due = due.and_then(|d| d.get(at)).copied().unwrap_or(0);
            if held.first != held.version || due > held.version {
                let (first, last, received) = (held.first, held.version, held.received);
                let (watcher, subject) = (connection.user, *subject);
                self.observations.push(Observation { watcher, subject, first, last, due, received, covered: false });
            }
            (held.first, held.received) = (held.version, 0);
        }
    }

    // --- findings ---

    /// Counts a violation that only the player can detect.
    pub(crate) fn report(&mut self, violation: Violation, describe: impl FnOnce() -> String) {
        self.verdict.add(violation, describe);
    }

    pub(crate) fn log(&self, user: UserIx) -> &TransitionLog {
        &self.logs[user as usize]
    }

    pub(crate) fn latency(&self) -> &Latency {
        &self.latency
    }

    /// The number of violations found so far.
    pub(crate) fn violations(&self) -> u64 {
        self.verdict.violations()
    }

    /// The oldest versions of the contacts that a new connection of `user` may be shown.
    fn floors(&self, user: UserIx) -> Box<[u64]> {
        let mut floors = self.latest_of_contacts(user);
        if self.strictness == Strictness::ThroughFaults {
            self.raise_to_seen(user, &mut floors);
        }
        floors
    }

    fn latest_of_contacts(&self, user: UserIx) -> Box<[u64]> {
        self.friends.of(user).iter().map(|f| self.logs[*f as usize].latest()).collect()
    }

    /// What `connection` knows of `subject`. `None` if the connection is over, or if `subject` is not a contact, which is a violation.
    fn held(&mut self, connection: ConnectionId, subject: UserIx) -> Option<&mut KnownState> {
        let watcher = &mut self.watchers[connection.user as usize];
        if watcher.number != connection.number {
            return None;
        }
        match self.friends.of(connection.user).binary_search(&subject) {
            Ok(at) => watcher.held.get_mut(at),
            Err(_) => {
                self.verdict.add(Violation::Wrong, || {
                    format!("user #{} received user #{subject}, who is not a contact", connection.user)
                });
                None
            }
        }
    }

    fn observe(&mut self, subject: UserIx, shown: Shown) {
        if let Err(wrong) = self.logs[subject as usize].observe(shown) {
            self.verdict.add(Violation::Wrong, || format!("user #{subject}: {wrong}"));
        }
    }

    fn violation(&mut self, violation: Violation, connection: ConnectionId, subject: UserIx, shown: Shown, what: &str) {
        self.verdict.add(violation, || {
            format!("user #{}: contact #{subject} {:?} version {} {what}", connection.user, shown.status, shown.version)
        });
    }
}

#[path = "checker_counts.rs"]
mod counts;
#[path = "checker_through_faults.rs"]
mod through_faults;

#[cfg(test)]
#[path = "checker_tests.rs"]
mod tests;
