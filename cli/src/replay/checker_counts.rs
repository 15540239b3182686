//! The checker's counts: it compares states with reads, and adds up the notifications of whole connections.
//!
//! Owns the arithmetic from versions to notifications expected, received, superseded, covered and missing. It needs the
//! version of every transition.

use super::{Checker, Shown, Strictness, UserIx, Verdict, Violation};

impl Checker {
    /// Whether every connected watcher knows the contacts' last acknowledged versions.
    pub(crate) fn all_caught_up(&self) -> bool {
        let connected = self.watchers.iter().zip(0..).filter(|(w, _)| w.connected);
        connected.into_iter().all(|(watcher, user)| {
            let contacts = self.friends.of(user).iter();
            watcher.held.iter().zip(contacts).all(|(h, c)| h.version >= self.logs[*c as usize].latest())
        })
    }

    /// Compares what every connected watcher knows with `actual`, which has a presence for each user. Returns the number
    /// of pairs.
    pub(crate) fn compare(&mut self, actual: &[Shown]) -> u64 {
        let mut pairs = 0;
        for (shown, user) in actual.iter().zip(0..) {
            self.observe(user, *shown);
        }
        for (user, watcher) in self.watchers.iter().enumerate().filter(|(_, w)| w.connected) {
            for (held, subject) in watcher.held.iter().zip(self.friends.of(user as UserIx)) {
                pairs += 1;
                let (version, shown) = (held.version, actual[*subject as usize]);
                if version == shown.version {
                    continue;
                }
                self.verdict.add(Violation::Missing, || {
                    format!(
                        "user #{user} has version {version} of contact #{subject}, but a read returned {}",
                        shown.version
                    )
                });
            }
        }
        pairs
    }

    /// The final counts. Every user must have left, and every transition's version must be known.
    pub(crate) fn verdict(&self) -> Verdict {
        let mut verdict = self.verdict.clone();
        for observation in &self.observations {
            let chain = &self.logs[observation.subject as usize];
            let (first, last, due) =
                (chain.index(observation.first), chain.index(observation.last), chain.index(observation.due));
            let steps = (last - first.min(last)) as u64;
            if observation.covered {
                verdict.covered += steps;
                continue;
            }
            let received = u64::from(observation.received).min(steps);
            let skipped = steps - received;
            let mut missing = (due - due.min(last)) as u64;
            verdict.expected += steps + missing;
            verdict.received += received;
            match self.strictness {
                Strictness::EachTransition => missing += skipped,
                _ => verdict.superseded += skipped,
            }
            verdict.count(Violation::Missing, missing, || {
                format!("user #{} missed {missing} changes of contact #{}", observation.watcher, observation.subject)
            });
        }
        for (user, chain) in self.logs.iter().enumerate() {
            for shown in chain.unexplained() {
                verdict.add(Violation::Wrong, || {
                    format!("user #{user} was observed as {shown:?}, which matches no transition")
                });
            }
        }
        verdict
    }
}
