//! Each user is linearizable.
//!
//! The texts that reads return, except stale ones, fit one order of all writes in which each request takes effect between its start and its
//! answer. The checker of `todc-utils` searches for such an order (Wing and Gong's algorithm with Lowe's cache).
//!
//! Its running time rises steeply with the number of requests. A user's requests are therefore split into windows. A window ends with a
//! write that no other request overlaps, and the next window starts with the text of that write. If there is no such write within
//! [`WINDOW_MAX`] requests, the window is checked as it is, and the requests up to the next such write are not checked.
//!
//! A write without an answer may take effect at any time after its start, or never. It is added to the window in which its text is read.

use crate::{
    history::{History, Micros, Op, OpKind, RequestOutcome},
    invariants::Verdict,
};
use std::collections::BTreeMap;
use todc_utils::{Action, History as Actions, Specification, WGLChecker};

/// How many requests a window has before a write may end it.
const WINDOW_MIN: usize = 48;
/// The most requests in a window. The checker's running time is at least cubic in this number.
const WINDOW_MAX: usize = 256;

/// The number of a text. 0 means no text.
type Text = u32;

#[derive(Debug, Clone, Copy)]
enum UserStep {
    Write(Text),
    Read(Text),
}

struct Register;

impl Specification for Register {
    type State = Text;
    type Operation = UserStep;

    fn init() -> Text {
        0
    }

    fn apply(step: &UserStep, state: &Text) -> (bool, Text) {
        match step {
            UserStep::Write(text) => (true, *text),
            UserStep::Read(text) => (text == state, *state),
        }
    }
}

/// A request as the checker sees it.
#[derive(Debug, Clone, Copy)]
struct Timed {
    step: UserStep,
    start: Micros,
    /// The latest time at which it takes effect. `Micros::MAX` if there is no limit.
    end: Micros,
}

/// Checks every user. All requests in searched windows count as checked.
#[must_use]
pub fn linearizability(history: &History) -> Verdict {
    let mut verdict = Verdict::of("each user is linearizable");
    for (user, ops) in history.ops_by_user() {
        let (known, unknown) = timed(&ops);
        Windows { user, known, unknown, window: Vec::new(), first: 0, open: true }.check(&mut verdict);
    }
    verdict
}

/// Splits a user's requests into those with an answer, ordered by their start, and writes without one.
fn timed(ops: &[&Op]) -> (Vec<Timed>, Vec<Timed>) {
    let mut numbers: BTreeMap<String, Text> = BTreeMap::new();
    let mut number = |text: Option<&str>| match text {
        Some(text) => {
            let next = Text::try_from(numbers.len() + 1).unwrap_or(Text::MAX);
            *numbers.entry(text.to_owned()).or_insert(next)
        }
        None => 0,
    };
    let (mut known, mut unknown) = (Vec::new(), Vec::new());
    for op in ops {
        let step = match (op.kind, op.outcome) {
            (_, RequestOutcome::Fail) | (OpKind::Read, RequestOutcome::Unknown) => continue,
            (OpKind::SetStatus, _) => UserStep::Write(number(op.serial.as_deref())),
            (OpKind::ClearStatus, _) => UserStep::Write(0),
            (OpKind::Read, RequestOutcome::Ok) => match &op.seen {
                // The text is hidden while the user is shown offline, and a stale presence guarantees nothing.
                Some(seen) if !seen.stale && !seen.is_offline() => UserStep::Read(number(seen.text.as_deref())),
                _ => continue,
            },
            _ => continue,
        };
        let timed = Timed { step, start: op.start, end: op.latest() };
        if op.outcome == RequestOutcome::Unknown { unknown.push(timed) } else { known.push(timed) }
    }
    known.sort_by_key(|op| op.start);
    (known, unknown)
}

/// Splits one user's requests into windows and checks each.
struct Windows<'a> {
    user: &'a str,
    known: Vec<Timed>,
    /// Writes without an answer whose text was not read so far.
    unknown: Vec<Timed>,
    window: Vec<Timed>,
    /// The text at the start of the window.
    first: Text,
    /// Whether that text is known. If not, requests are not checked.
    open: bool,
}

impl Windows<'_> {
    fn check(mut self, verdict: &mut Verdict) {
        let known = std::mem::take(&mut self.known);
        let mut latest = 0;
        for (at, op) in known.iter().enumerate() {
            let alone = op.start > latest && known.get(at + 1).is_none_or(|next| next.start > op.end);
            latest = latest.max(op.end);
            if self.open {
                self.window.push(*op);
            } else {
                verdict.unchecked += 1;
            }
            match op.step {
                UserStep::Write(text) if alone && (!self.open || self.window.len() >= WINDOW_MIN) => {
                    self.close(verdict, Micros::MAX);
                    self.first = text;
                    self.open = true;
                }
                _ if self.open && self.window.len() >= WINDOW_MAX => {
                    // Requests that are still unanswered when this one starts are treated as if they had no answer.
                    self.close(verdict, op.start);
                    self.open = false;
                }
                _ => {}
            }
        }
        self.close(verdict, Micros::MAX);
    }

    /// Checks the requests that were answered by `until`, and empties the window.
    fn close(&mut self, verdict: &mut Verdict, until: Micros) {
        let window = std::mem::take(&mut self.window);
        let (mut ops, late): (Vec<Timed>, Vec<Timed>) = window.into_iter().partition(|op| op.end <= until);
        let begins = ops.iter().map(|op| op.start).min().unwrap_or(0);
        let ends = ops.iter().map(|op| op.end).max().unwrap_or(0);
        verdict.unchecked += late.len();
        verdict.checked += ops.len();
        // A write whose text is never read can always be ordered last, so it can be left out.
        let is_shown = |write: &Timed| match write.step {
            UserStep::Write(text) if write.start <= ends => {
                ops.iter().any(|op| matches!(op.step, UserStep::Read(shown) if shown == text))
            }
            _ => false,
        };
        let (shown, unseen): (Vec<Timed>, Vec<Timed>) = self.unknown.drain(..).partition(is_shown);
        self.unknown = unseen;
        let late = late.into_iter().filter(is_shown).map(|op| Timed { end: Micros::MAX, ..op });
        let more: Vec<Timed> = shown.into_iter().chain(late).collect();
        ops.extend(more);
        if !WGLChecker::<Register>::is_linearizable(actions(self.first, &ops)) {
            verdict.checked -= 1;
            let count = ops.len();
            let user = self.user;
            verdict.check(Some(format!(
                "no order of the {count} ops on {user} from {begins} to {ends} µs is consistent with the reads"
            )));
        }
    }
}

/// The starts and ends of requests in order of time, after a write of `first`. At equal times starts come first, since the requests may be
/// concurrent.
fn actions(first: Text, ops: &[Timed]) -> Actions<UserStep> {
    let mut events: Vec<(Micros, bool, usize)> = Vec::new();
    for (process, op) in (1..).zip(ops) {
        events.push((op.start, false, process));
        events.push((op.end, true, process));
    }
    events.sort_unstable();
    let begin = UserStep::Write(first);
    let mut actions = vec![(0, Action::Call(begin)), (0, Action::Response(begin))];
    actions.extend(events.into_iter().map(|(_, answered, process)| {
        let step = ops[process - 1].step;
        (process, if answered { Action::Response(step) } else { Action::Call(step) })
    }));
    Actions::from_actions(actions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding, presence, read, write};

    /// A read from `start_ms` on that returns Alice's text with this number.
    fn shows(number: u32, start_ms: Micros) -> Op {
        read(start_ms, presence("dnd", Some(&format!("s-a-{number}")), u64::from(number)), "n1")
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = linearizability(&holding());
        assert!(verdict.holds() && verdict.checked == 7, "{verdict:?}");
    }

    #[test]
    fn a_read_of_an_overwritten_value_is_detected() {
        let told = broken_by(linearizability, |h| h.ops.push(shows(1, 3_300)));
        assert!(told.contains("no order"), "{told}");
    }

    #[test]
    fn two_reads_that_disagree_about_the_order_of_concurrent_writes_are_detected() {
        broken_by(linearizability, |h| {
            let both = |number| Op { end: 52_000_000, ..write(number, 50_000, RequestOutcome::Ok, Some(9), "n1") };
            h.ops.extend([both(20), both(21)]);
            h.ops.extend([shows(20, 50_200), shows(21, 50_400), shows(20, 50_600)]);
        });
    }

    #[test]
    fn a_write_with_an_unknown_outcome_may_take_effect_late_but_only_once() {
        let mut history = holding();
        // s-a-3 had no answer. It is read long afterwards, and then it stays.
        history.ops.extend([shows(3, 7_600), shows(3, 7_800)]);
        assert!(linearizability(&history).holds());
        history.ops.push(shows(2, 8_000));
        assert!(!linearizability(&history).holds(), "back to what it had overwritten");
    }

    #[test]
    fn a_violation_is_detected_after_any_number_of_windows() {
        let mut history = History::default();
        for number in 0..500 {
            let start = u64::from(number) * 1_000;
            history.ops.push(write(number, start, RequestOutcome::Ok, Some(u64::from(number) + 1), "n1"));
            history.ops.push(shows(number, start + 300));
        }
        let verdict = linearizability(&history);
        assert!(verdict.holds() && verdict.checked == 1_000 && verdict.unchecked == 0, "{verdict:?}");
        history.ops.push(shows(350, 400_500));
        assert!(!linearizability(&history).holds());
    }

    #[test]
    fn a_write_with_an_unknown_outcome_cannot_take_effect_in_two_windows() {
        let mut history = History::default();
        history.ops.push(write(900, 0, RequestOutcome::Unknown, None, "n1"));
        history.ops.push(shows(900, 500));
        for number in 1..200 {
            history.ops.push(write(
                number,
                u64::from(number) * 1_000,
                RequestOutcome::Ok,
                Some(u64::from(number)),
                "n1",
            ));
        }
        assert!(linearizability(&history).holds());
        history.ops.push(shows(900, 150_500));
        assert!(!linearizability(&history).holds());
    }

    #[test]
    fn a_history_that_never_quiesces_is_checked_up_to_the_limit_and_unchecked_beyond() {
        let mut history = History::default();
        // Each write overlaps the next one.
        for number in 0..600 {
            let op = write(number, u64::from(number) * 80, RequestOutcome::Ok, Some(u64::from(number) + 1), "n1");
            history.ops.push(op);
        }
        let verdict = linearizability(&history);
        assert!(verdict.holds() && verdict.unchecked > 300 && verdict.checked > 200, "{verdict:?}");
        let unread = shows(900, 10_050);
        history.ops.push(unread);
        assert!(!linearizability(&history).holds(), "within the bound all is searched");
    }
}
