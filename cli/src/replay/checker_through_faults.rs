//! The checker's rules for `--through-faults`: reconnects, and histories as the record of what happened.
//!
//! After a reconnect, a watcher must be shown exactly what is newer than what it knows, and never anything older. Each
//! user's history is compared with what was acknowledged. Pure, like the rest of the checker.

use super::{Checker, ConnectionId, KnownState, Observation, Shown, TransitionLog, UserIx, Violation};
use crate::replay::ledger::{Disturbance, History};

impl Checker {
    /// Records a fault that affected `user`. From now on, the history may have a few entries more than were requested.
    pub(crate) fn disturb(&mut self, user: UserIx, disturbance: Disturbance, now_us: u64) {
        self.logs[user as usize].disturb(disturbance, now_us);
    }

    /// Records that the server did not resume `user`'s session, because it had ended after version `known`. The history
    /// must show that.
    pub(crate) fn ended(&mut self, user: UserIx, known: u64, now_us: u64) {
        self.logs[user as usize].ended(known, now_us);
    }

    /// Whether a fault that affected `user` may still have effects.
    pub(crate) fn is_disturbed(&self, user: UserIx, now_us: u64) -> bool {
        self.log(user).ledger().is_disturbed(now_us)
    }

    /// Whether an orphaned session may keep `user` online.
    pub(crate) fn may_have_orphans(&self, user: UserIx, now_us: u64) -> bool {
        self.log(user).ledger().may_have_orphans(now_us)
    }

    /// Compares `history` with what was acknowledged, and then takes it as the list of `user`'s transitions.
    pub(crate) fn apply_history(&mut self, user: UserIx, history: &History) {
        let (chain, verdict): (&mut TransitionLog, _) = (&mut self.logs[user as usize], &mut self.verdict);
        let explained =
            chain.apply_history(history, |wrong| verdict.add(Violation::Wrong, || format!("user #{user}: {wrong}")));
        verdict.explained += explained;
    }

    /// The number of pairs of a connected watcher and a contact whose version differs from `actual`, which has a
    /// presence for each user.
    pub(crate) fn differences(&self, actual: &[Shown]) -> u64 {
        let connected = self.watchers.iter().zip(0..).filter(|(w, _)| w.connected);
        let differing = connected.map(|(watcher, user)| {
            let contacts = self.friends.of(user).iter();
            watcher.held.iter().zip(contacts).filter(|(h, c)| h.version != actual[**c as usize].version).count() as u64
        });
        differing.sum()
    }

    /// Raises `floors` to the versions that `user` was shown in earlier connections.
    pub(super) fn raise_to_seen(&self, user: UserIx, floors: &mut [u64]) {
        let watcher = &self.watchers[user as usize];
        for (floor, held) in floors.iter_mut().zip(&watcher.held) {
            *floor = held.version.max(*floor);
        }
        // Also applies the floors of an attempt that failed before its snapshot was complete.
        for (floor, earlier) in floors.iter_mut().zip(&watcher.floors) {
            *floor = (*earlier).max(*floor);
        }
    }

    /// Checks a presence that a snapshot showed to a watcher. `before` is what the watcher knew.
    pub(super) fn check_snapshot_entry(
        &mut self,
        connection: ConnectionId,
        subject: UserIx,
        before: KnownState,
        shown: Shown,
    ) {
        let watcher = &mut self.watchers[connection.user as usize];
        let Ok(at) = self.friends.of(connection.user).binary_search(&subject) else { return };
        let floor = watcher.floors.get(at).copied().unwrap_or(0);
        let Some(held) = watcher.held.get_mut(at) else { return };
        // A client keeps the higher version.
        held.version = before.version.max(shown.version);
        if before.covered && shown.version < before.version {
            self.violation(
                Violation::OutOfOrder,
                connection,
                subject,
                shown,
                "was in the snapshot although a newer version was known",
            );
        } else if before.covered && shown.version == before.version {
            // This node cannot know whether another one has marked the presence as stale for the client.
            if shown.stale || before.stale {
                self.verdict.restated += 1;
            } else {
                self.violation(
                    Violation::Duplicated,
                    connection,
                    subject,
                    shown,
                    "was in the snapshot although already known",
                );
            }
        } else if shown.version < floor && !shown.stale {
            self.violation(
                Violation::OutOfOrder,
                connection,
                subject,
                shown,
                "was in the snapshot, but is older than the last known version",
            );
        } else if before.covered {
            let (watcher, first, last) = (connection.user, before.version, shown.version);
            let observation = Observation { watcher, subject, first, last, due: 0, received: 0, covered: true };
            self.observations.push(observation);
        }
    }
}

#[cfg(test)]
#[path = "checker_through_faults_tests.rs"]
mod tests;
