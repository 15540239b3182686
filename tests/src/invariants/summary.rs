//! All verdicts on a history, as a table and as one overall result.

use super::{CHECKERS, Verdict, groups, validity};
use crate::history::History;
use std::{fmt, process::ExitCode};

/// The most violations of each promise that the table shows.
const SHOWN_MAX: usize = 5;

/// The overall result for a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finding {
    /// Every promise was kept.
    Holds,
    /// A promise was broken.
    Violated,
    /// No promise was broken, but the run proves nothing.
    Invalid,
}

/// All verdicts on a history.
#[derive(Debug, Clone)]
pub struct Judgement {
    /// One verdict for each promise.
    pub verdicts: Vec<Verdict>,
    /// Wrong behaviour of nodes that clients do not see. Each entry is a violation.
    pub findings: Vec<String>,
    /// The reasons why the run proves nothing, if there are any.
    pub invalid: Vec<String>,
}

/// Judges a history with every checker.
#[must_use]
pub fn judge(history: &History) -> Judgement {
    let verdicts = CHECKERS.iter().map(|check| check(history)).chain(groups::check(&history.groups)).collect();
    Judgement { verdicts, findings: history.findings.clone(), invalid: validity(history) }
}

impl Judgement {
    /// The overall result. A broken promise counts even in an invalid run.
    #[must_use]
    pub fn finding(&self) -> Finding {
        if !self.findings.is_empty() || self.verdicts.iter().any(|v| !v.holds()) {
            Finding::Violated
        } else if self.invalid.is_empty() {
            Finding::Holds
        } else {
            Finding::Invalid
        }
    }

    /// 0 if every promise holds, 1 if one is broken, 3 if the run proves nothing.
    #[must_use]
    pub fn exit_code(&self) -> ExitCode {
        match self.finding() {
            Finding::Holds => ExitCode::SUCCESS,
            Finding::Violated => ExitCode::from(1),
            Finding::Invalid => ExitCode::from(3),
        }
    }

    /// The verdict on the promise with this sentence.
    #[must_use]
    pub fn verdict(&self, promise: &str) -> Option<&Verdict> {
        self.verdicts.iter().find(|v| v.promise == promise)
    }
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<58} {:>9} {:>9} {:>9}", "invariant", "checked", "unchecked", "violated")?;
        for verdict in &self.verdicts {
            let Verdict { promise, judged, unjudged, broken, .. } = verdict;
            let untried = if *judged == 0 { "  never tried" } else { "" };
            writeln!(f, "{promise:<58} {judged:>9} {unjudged:>9} {broken:>9}{untried}")?;
        }
        for verdict in self.verdicts.iter().filter(|v| !v.holds()) {
            writeln!(f, "\n{}:", verdict.promise)?;
            for violation in verdict.violations.iter().take(SHOWN_MAX) {
                writeln!(f, "  {}", violation.0)?;
            }
        }
        self.findings.iter().try_for_each(|what| writeln!(f, "\nviolated: {what}"))?;
        self.invalid.iter().try_for_each(|reason| writeln!(f, "\ninvalid: {reason}"))?;
        writeln!(f, "\n{:?}", self.finding())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{history::Promises, invariants::planted::holding};

    #[test]
    fn the_holding_history_holds_and_every_promise_is_tried() {
        let judgement = judge(&holding());
        assert_eq!(judgement.finding(), Finding::Holds, "{judgement}");
        let untried: Vec<&str> = judgement.verdicts.iter().filter(|v| v.judged == 0).map(|v| v.promise).collect();
        assert_eq!(untried, [] as [&str; 0]);
    }

    #[test]
    fn a_broken_promise_is_violated_and_shown() {
        let mut history = holding();
        history.pages[0].entries.remove(1);
        history.quiet_at = None;
        let judgement = judge(&history);
        assert_eq!(judgement.finding(), Finding::Violated, "also where the run is invalid");
        assert!(judgement.to_string().contains("s-a-1 of alice"), "{judgement}");
    }

    #[test]
    fn what_a_run_found_and_what_it_did_not_get_done_counts_whatever_clients_saw() {
        let mut history = holding();
        history.failures.push("a cut hit no packet".into());
        assert_eq!(judge(&history).finding(), Finding::Invalid);
        history.findings.push("n2 exited unexpectedly".into());
        let judgement = judge(&history);
        assert_eq!(judgement.finding(), Finding::Violated);
        assert!(judgement.to_string().contains("violated: n2 exited unexpectedly"), "{judgement}");
    }

    #[test]
    fn an_empty_run_is_invalid_and_says_that_nothing_was_tried() {
        let judgement = judge(&History::new(Promises::default()));
        assert_eq!(judgement.finding(), Finding::Invalid);
        assert!(judgement.to_string().contains("never tried"), "{judgement}");
    }
}
