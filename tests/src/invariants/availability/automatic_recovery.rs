//! The cluster recovers without intervention.
//!
//! After every fault, each user who writes has a write acknowledged within the time limit, and each user can be read again without being
//! stale. At the end every watcher is connected, and the cluster still hears from every user who did not leave. Nothing but the recorded
//! end of a fault helps the cluster to recover.

use crate::{
    history::{History, Micros, Op, OpKind, RequestOutcome, Sign},
    invariants::Verdict,
};
use rollcall_presence::{UserId, partition_of};
use std::collections::BTreeMap;

/// Checks all users who wrote or were read after a fault ended, and the state at the end. Nothing is guaranteed if another fault starts
/// before the time limit is over.
#[must_use]
pub fn automatic_recovery(history: &History) -> Verdict {
    let mut verdict = Verdict::of("the cluster recovers without intervention");
    check_moments(history, &ends(history), &mut verdict);
    if let Some(quiet) = history.quiet_at {
        check_end(history, quiet, &mut verdict);
    }
    verdict
}

/// A moment after which the cluster must serve all users again, with the time limit and the reason.
pub(crate) struct Moment<'a> {
    pub(crate) at: Micros,
    pub(crate) until: Micros,
    pub(crate) what: String,
    /// Nodes that are still lost. Reads there do not count, and nobody can serve users who have most of their replicas there.
    pub(crate) lost: &'a [String],
}

impl Moment<'_> {
    /// Whether most replicas of a user's partition are on nodes that are lost.
    fn is_unservable(&self, history: &History, user: &str) -> bool {
        let partitions = history.roles.iter().map(|role| role.partition + 1).max().unwrap_or(0);
        let (Ok(user), Ok(partitions)) = (UserId::new(user), u16::try_from(partitions)) else { return false };
        let partition = u64::from(partition_of(&user, partitions).0);
        let reported = history.roles.iter().take_while(|role| role.at <= self.at);
        let last = reported.filter(|role| role.partition == partition).last();
        last.is_some_and(|role| {
            let left = role.replicas.iter().filter(|node| !self.lost.contains(node)).count();
            left * 2 <= role.replicas.len() && !role.replicas.is_empty()
        })
    }
}

/// For each moment, checks the users who wrote and the users who were read after it.
pub(crate) fn check_moments(history: &History, moments: &[Moment<'_>], verdict: &mut Verdict) {
    let is_fresh = |op: &Op| op.seen.as_ref().is_some_and(|seen| !seen.stale);
    check_tries(history, moments, "has no acknowledged write", |op| op.kind.is_durable(), |_| true, verdict);
    check_tries(history, moments, "has only stale reads", |op| op.kind == OpKind::Read, is_fresh, verdict);
}

/// Checks the requests that `of` selects. For each user, one of them must be acknowledged and fulfil `is_resumable` within the time limit.
fn check_tries(
    history: &History,
    moments: &[Moment<'_>],
    how: &str,
    of: impl Fn(&Op) -> bool,
    is_good: impl Fn(&Op) -> bool,
    verdict: &mut Verdict,
) {
    let mut tries: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| of(op)) {
        tries.entry(&op.user).or_default().push(op);
    }
    for fault in moments {
        let Moment { at: moment, until, what, lost } = fault;
        let (moment, until) = (*moment, *until);
        for (user, ops) in tries.iter().filter(|(user, _)| lost.is_empty() || !fault.is_unservable(history, user)) {
            let counts = |op: &&&Op| op.kind != OpKind::Read || !lost.contains(&op.node);
            let ops: Vec<&Op> = ops.iter().filter(counts).copied().collect();
            // A user whose first attempt came late, or whose attempts ended early, is not checked.
            let late = moment + (until - moment) / 2;
            let tried = ops.iter().any(|op| op.start > moment && op.start < late);
            // Readers visit the users in turn, so one late read shows that they continued. A writer must have continued until the limit.
            let went_on = ops.iter().any(|op| match op.kind {
                OpKind::Read => op.start >= late && op.end <= until,
                _ => op.end >= until,
            });
            let good = |op: &&&Op| op.outcome == RequestOutcome::Ok && is_good(op) && op.start > moment;
            let first = ops.iter().filter(good).map(|op| op.end).min();
            match first {
                Some(end) if tried && end <= until => verdict.check(None),
                _ if tried && went_on => verdict.check(Some(format!(
                    "{what} at {moment} µs, and {user} {how} by {until} µs ({first:?} is the first)"
                ))),
                _ => verdict.unchecked += 1,
            }
        }
    }
}

/// Checks that at the end every watcher is connected and the cluster still hears from every user who did not leave.
fn check_end(history: &History, quiet: Micros, verdict: &mut Verdict) {
    for (watcher, connections) in history.connections() {
        let is_connected = connections.iter().any(|c| c.link.at <= quiet && quiet < c.until);
        verdict.check((!is_connected).then(|| format!("{watcher} has no connection at the end, at {quiet} µs")));
    }
    for (user, lives) in history.lives_by_user() {
        let last = lives.iter().rev().find(|life| life.at <= quiet);
        if let Some(last) = last.filter(|last| last.sign == Sign::Alive) {
            verdict.check((last.at.saturating_add(last.lasts_us) < quiet).then(|| {
                format!("{user}, who did not leave, was last seen at {} µs, before the end at {quiet} µs", last.at)
            }));
        }
    }
}

/// The ends of all faults, each with the time that healing may take.
fn ends(history: &History) -> Vec<Moment<'_>> {
    let ended = history.faults.iter().enumerate().filter_map(|(number, fault)| {
        let (at, until) = (fault.end?, fault.end? + history.guarantees.heal_us);
        let what = format!("{} of {} ended", fault.kind, fault.nodes.join(", "));
        is_alone(history, number, at, until).then_some(Moment { at, until, what, lost: &[] })
    });
    ended.collect()
}

/// Whether no other fault is in effect between `from` and `to`. If there is one, the time limit does not apply.
pub(crate) fn is_alone(history: &History, number: usize, from: Micros, to: Micros) -> bool {
    let mut others = history.faults.iter().enumerate().filter(|(other, _)| *other != number).map(|(_, fault)| fault);
    !others.any(|fault| fault.start <= to && fault.end.unwrap_or(Micros::MAX) >= from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Presence,
        invariants::sample::{broken_by, holding, presence, read, write},
    };

    /// Removes the answers to Alice's writes between these times.
    fn silent(history: &mut History, from: Micros, to: Micros) {
        let ops = history.ops.iter_mut().filter(|op| op.kind.is_durable() && op.start >= from && op.start < to);
        ops.for_each(|op| op.outcome = RequestOutcome::Unknown);
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = automatic_recovery(&holding());
        assert!(verdict.holds() && verdict.checked == 6, "{verdict:?}");
    }

    #[test]
    fn a_user_not_served_in_time_after_a_fault_is_detected() {
        let told = broken_by(automatic_recovery, |h| silent(h, 8_000_000, 14_000_000));
        assert!(told.contains("kill of n3 ended at 8000000 µs, and alice has no acknowledged write"), "{told}");
    }

    #[test]
    fn a_user_with_only_stale_reads_after_a_fault_is_detected() {
        let told = broken_by(automatic_recovery, |h| {
            let stale = Presence { stale: true, ..presence("dnd", Some("s-a-4"), 5) };
            h.ops.retain(|op| op.kind != OpKind::Read);
            h.ops.extend([8_500, 12_900, 16_000].map(|at| read(at, stale.clone(), "n2")));
        });
        assert!(told.contains("alice has only stale reads"), "{told}");
    }

    #[test]
    fn a_watcher_or_user_left_disconnected_at_the_end_is_detected() {
        let told = broken_by(automatic_recovery, |h| {
            let mut gone = h.links[0].clone();
            (gone.up, gone.at) = (false, 26_000_000);
            h.links.push(gone);
        });
        assert!(told.contains("w1 has no connection at the end"), "{told}");
        let told = broken_by(automatic_recovery, |h| h.lives.retain(|l| l.user != "alice" || l.at < 26_000_000));
        assert!(told.contains("alice, who did not leave"), "{told}");
    }

    #[test]
    fn one_user_who_is_served_does_not_make_up_for_another() {
        let told = broken_by(automatic_recovery, |h| {
            let carols = |start, outcome| Op { user: "carol".into(), ..write(40, start, outcome, Some(3), "n1") };
            h.ops.extend([carols(8_500, RequestOutcome::Unknown), carols(15_000, RequestOutcome::Ok)]);
        });
        assert!(told.contains("carol"), "{told}");
    }

    #[test]
    fn a_user_whose_first_request_is_just_before_the_deadline_is_not_checked() {
        let mut history = holding();
        let carols = |start, outcome| Op { user: "carol".into(), ..write(40, start, outcome, Some(3), "n1") };
        history.ops.extend([carols(12_950, RequestOutcome::Ok), carols(15_000, RequestOutcome::Ok)]);
        assert!(automatic_recovery(&history).holds());
    }

    #[test]
    fn while_the_next_fault_is_under_way_nothing_is_guaranteed() {
        let mut history = holding();
        silent(&mut history, 8_000_000, 14_000_000);
        history.faults[1].start = 9_000_000;
        assert!(automatic_recovery(&history).holds());
    }
}
