//! The report of a run: the injected faults, how soon writes worked again, and the verdicts.

use super::{FaultKind, host::equipment::NotRun};
use rollcall_tests::{
    history::{History, Micros, OpKind, RequestOutcome},
    invariants::{Finding, Summary},
};
use std::{collections::BTreeMap, fmt, process::ExitCode};

/// A fault that was injected and has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Injected {
    /// The kind of the fault.
    pub(crate) kind: FaultKind,
    /// When it started, in microseconds.
    pub(crate) start: Micros,
    /// When its end began, in microseconds.
    pub(crate) end: Micros,
}

/// Everything that a run found out.
#[derive(Debug)]
pub(crate) struct Report {
    /// All injected faults.
    pub(crate) injected: Vec<Injected>,
    /// The kinds that the host cannot inject, and the reasons.
    pub(crate) not_run: Vec<NotRun>,
    /// What clients saw, and what else went wrong.
    pub(crate) history: History,
    /// The verdicts on this history.
    pub(crate) summary: Summary,
}

impl Report {
    /// The overall result. A violation counts even in a run that proves nothing otherwise.
    #[must_use]
    pub(crate) fn finding(&self) -> Finding {
        match self.summary.finding() {
            Finding::Holds if self.injected.is_empty() => Finding::Invalid,
            other => other,
        }
    }

    /// 0 if every guarantee holds, 1 if one is broken, 2 if the run proves nothing.
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self.finding() {
            Finding::Holds => ExitCode::SUCCESS,
            Finding::Violated => ExitCode::from(1),
            Finding::Invalid => ExitCode::from(2),
        }
    }
}

/// The time from `since` until every writing user has had a write acknowledged that started after `since`. `None` if this never happens for
/// one of the users.
#[must_use]
pub(crate) fn all_written_after(history: &History, since: Micros) -> Option<Micros> {
    let mut first: BTreeMap<&str, Option<Micros>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.kind == OpKind::SetStatus) {
        let first = first.entry(&op.user).or_default();
        if op.start >= since && op.outcome == RequestOutcome::Ok && first.is_none() {
            *first = Some(op.end - since);
        }
    }
    first.into_values().collect::<Option<Vec<Micros>>>()?.into_iter().max()
}

fn seconds(micros: Option<Option<Micros>>) -> String {
    micros.map_or_else(String::new, |worst| {
        worst.map_or_else(|| "never".into(), |us| format!("{}.{:02} s", us / 1_000_000, us / 10_000 % 100))
    })
}

/// The largest of several times. `None`, which means never, is larger than any time.
fn worst(all: impl Iterator<Item = Option<Micros>>) -> Option<Option<Micros>> {
    all.reduce(|a, b| a.zip(b).map(|(a, b)| a.max(b)))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let history = &self.history;
        writeln!(f, "{:<16} {:>5}  {:>17} {:>17}  description", "fault", "count", "max from start", "max from end")?;
        for kind in FaultKind::all() {
            let times: Vec<&Injected> = self.injected.iter().filter(|i| i.kind == kind).collect();
            if !times.is_empty() {
                let begun = worst(times.iter().map(|i| all_written_after(history, i.start)));
                let ended = worst(times.iter().map(|i| all_written_after(history, i.end)));
                let (begun, ended) = (seconds(begun), seconds(ended));
                writeln!(f, "{kind:<16} {:>5}  {begun:>17} {ended:>17}  {}", times.len(), kind.what())?;
            }
        }
        for (kind, why) in &self.not_run {
            writeln!(f, "{kind:<16} not run: {why}")?;
        }
        let of = |outcome| history.ops.iter().filter(|op| op.outcome == outcome).count();
        let (ok, fail, unknown) = (of(RequestOutcome::Ok), of(RequestOutcome::Fail), of(RequestOutcome::Unknown));
        let (frames, connections) = (history.sightings.len(), history.links.iter().filter(|link| link.up).count());
        writeln!(f, "\n{} operations: {ok} acknowledged, {fail} rejected, {unknown} unknown", history.ops.len())?;
        writeln!(f, "{frames} presences received over {connections} watcher connections\n")?;
        write!(f, "{}", self.summary)?;
        if self.injected.is_empty() {
            writeln!(f, "\ninvalid: nothing was injected")?;
        }
        writeln!(f, "\noverall: {:?}", self.finding())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_tests::invariants::{check, sample::holding};

    fn report() -> Report {
        let history = holding();
        let summary = check(&history);
        let injected = vec![Injected { kind: FaultKind::Kill, start: 1, end: 2 }];
        Report { injected, not_run: vec![], history, summary }
    }

    #[test]
    fn a_run_without_any_fault_is_invalid() {
        let mut report = report();
        assert_eq!(report.finding(), Finding::Holds);
        report.injected.clear();
        assert_eq!(report.finding(), Finding::Invalid);
    }

    #[test]
    fn a_fault_that_was_not_run_is_never_shown_as_one_that_was() {
        let mut report = report();
        report.not_run.push((FaultKind::Loss, "needs root".into()));
        let printed = report.to_string();
        let line = printed.lines().find(|line| line.starts_with("loss")).expect("a line");
        assert!(line.contains("not run: needs root"), "{line}");
    }

    #[test]
    fn recovery_time_is_that_of_the_last_user_and_none_if_a_user_never_recovers() {
        let history = holding();
        let last = history.ops.iter().map(|op| op.end).max().expect("ops");
        assert_eq!(all_written_after(&history, last + 1), None);
        let first = history.ops.iter().filter(|op| op.kind == OpKind::SetStatus).map(|op| op.start).min();
        assert!(all_written_after(&history, first.expect("a write")).is_some());
    }
}
