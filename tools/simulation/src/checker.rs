//! Records a run: the responses that clients got, and what every replica published.
//!
//! Each invariant has a named check; [`nodes`](super::nodes) has more for whole nodes. An injected bug must be caught by the right one.
//! - `acknowledged-is-kept`: an acknowledged status or contact is still there at the end.
//! - `once`: nothing is committed twice, without a request, or after a rejection. A write without a response has one effect or none.
//! - `one-home`: only one node acknowledges writes in a term of a partition, and a status takes effect only in the term it was made in.
//! - `versions-rise`: the versions that a replica publishes of a user rise, and each version has the same presence everywhere.
//! - `published-is-committed`: a confirmed read returns something from the committed history.
//! - `linearizable`: the confirmed reads and the writes of a user fit one order in which each takes effect between its start and its end.
//! - `replicas-equal`: after everything has come to rest, all replicas have exactly the same content.
//! - `time-is-put-right`: a minute after the last wrong clock, no partition's time is ahead.
//! - `starts-again`: every node starts with what a power cut or a kill has left.
//! - `heals-without-help`: soon after the last fault every partition has a home, and later all its replicas in the right places.
//! - `leaders-balanced`: after the last fault the preferred leaders are spread evenly, and each leads its partitions.
//! - `serves-in-a-cut`: while single links are cut, every group with a majority has a leader, and each node knows whether it reaches one.
//! - [`slow_node`](super::slow_node) has the checks for a node behind a thin link.
//! - [`reverts`](super::losses::reverts) has the checks for disks that go back in time.
//! - `runs-on`, `no-panic`, `forms`: no node ends itself, nothing panics, and undisturbed nodes form a cluster.

use super::{
    history::{Read, Violation, Write},
    nodes::Commits,
};
use rollcall_cluster::Observer;
use rollcall_presence::{CommandReply, Outcome, PartitionId, UserId, limits::RESTORED_VERSION_GAP};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::{Arc, Mutex},
};

/// The most violations that a run reports. Later ones often follow from the first.
const VIOLATIONS_MAX: usize = 20;

/// Everything that is recorded about a run.
#[derive(Default)]
pub(crate) struct RunRecord {
    pub(crate) writes: BTreeMap<UserId, Vec<Write>>,
    pub(crate) reads: BTreeMap<UserId, Vec<Read>>,
    /// The acknowledged additions to each user's contacts.
    pub(crate) contacts: BTreeMap<UserId, Vec<UserId>>,
    pub(crate) violations: Vec<Violation>,
    /// For each partition and term, the node that acknowledged writes.
    homes: BTreeMap<(PartitionId, u64), u64>,
    /// For each user and version, the published presence.
    published: BTreeMap<(UserId, u64), String>,
    /// The partitions that may have lost their quorum permanently. A repair commits its source's whole log, which may differ from what the
    /// lost replicas committed. No home serves those versions: they are raised before a leader is ready.
    pub(crate) forked: BTreeSet<PartitionId>,
    /// The checks that still count once a quorum may have forgotten committed entries. All others assume a single history.
    pub(crate) only_checks: Option<&'static [&'static str]>,
    log: Log,
}

/// The log of the run. Its digest is always computed; the lines are printed only on request.
struct Log {
    digest: u64,
    lines: u64,
    is_verbose: bool,
}

impl Default for Log {
    fn default() -> Self {
        Self { digest: 0xcbf2_9ce4_8422_2325, lines: 0, is_verbose: false }
    }
}

impl RunRecord {
    pub(crate) fn verbose(is_verbose: bool) -> Self {
        Self { log: Log { is_verbose, ..Log::default() }, ..Self::default() }
    }

    /// Adds a line to the log. `at` is the time since the start in microseconds.
    #[allow(clippy::print_stdout, reason = "--verbose prints the log")]
    pub(crate) fn note(&mut self, at: u64, what: std::fmt::Arguments<'_>) {
        let mut line = String::new();
        // Writing to a string cannot fail.
        let _ = write!(line, "{:>10.3} s  {what}", at as f64 / 1e6);
        for byte in line.bytes() {
            self.log.digest = (self.log.digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
        self.log.lines += 1;
        if self.log.is_verbose {
            println!("{line}");
        }
    }

    /// A hash of the whole log. Two runs with the same digest were the same.
    pub(crate) fn digest(&self) -> u64 {
        self.log.digest
    }

    /// Records a violation.
    pub(crate) fn record_violation(&mut self, at: u64, check: &'static str, reason: String) {
        if self.only_checks.is_some_and(|checks| !checks.contains(&check)) {
            return;
        }
        self.note(at, format_args!("VIOLATION {check}: {reason}"));
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push((check, reason));
        }
    }

    /// Records that `node` acknowledged a write as the home of `id` in `term`.
    pub(crate) fn acknowledged(&mut self, at: u64, node: u64, id: PartitionId, term: u64) {
        let home = *self.homes.entry((id, term)).or_insert(node);
        if home != node {
            self.record_violation(
                at,
                "one-home",
                format!("n{home} and n{node} both acknowledged in term {term} of {id}"),
            );
        }
    }
}

/// The term in which a text was made, if the text contains it.
fn term_of(text: &str) -> Option<u64> {
    text.split_once('@').and_then(|(_, term)| term.parse().ok())
}

/// Observes what one start of a node publishes.
pub(crate) struct RecordingObserver {
    pub(crate) node: u64,
    pub(crate) seen: Arc<Mutex<RunRecord>>,
    /// Gets every outcome, in a run of whole nodes.
    pub(crate) commits: Option<Arc<Mutex<Commits>>>,
    pub(crate) now: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Returns whether the node is still alive. It is called at each publication, and the call itself may be the moment at which the node
    /// dies.
    pub(crate) alive: Arc<dyn Fn() -> bool + Send + Sync>,
    pub(crate) versions: Mutex<BTreeMap<UserId, u64>>,
}

impl Observer for RecordingObserver {
    fn applied(&self, id: PartitionId, term: u64, outcomes: &[Arc<Outcome>]) {
        if !(self.alive)() {
            return;
        }
        let (at, mut seen) = ((self.now)(), super::lock(&self.seen));
        let count = outcomes.len();
        seen.note(at, format_args!("n{} applies {count} commands to {id} in term {term}", self.node));
        for outcome in outcomes {
            if let Some(commits) = &self.commits {
                super::lock(commits).record(at, outcome);
                for session in &outcome.ended {
                    seen.note(at, format_args!("{session} has ended: {:?}", outcome.end_cause));
                }
            }
            if let Ok(CommandReply::Status { setting, .. }) = &outcome.reply
                && let Some(made) = setting.text.as_deref().and_then(term_of).filter(|made| *made != term)
            {
                let text = setting.text.as_deref().unwrap_or_default();
                seen.record_violation(
                    at,
                    "one-home",
                    format!("{text} was proposed in term {made} but applied in term {term} of {id}"),
                );
            }
            // A deleted user has version 0, and continues above their earlier versions if they return.
            let Some(presence) = outcome.presence.as_ref().filter(|_| !outcome.deleted) else { continue };
            let shown = format!("{presence:?}");
            let key = (outcome.user.clone(), presence.version);
            let before = seen.published.insert(key, shown.clone());
            let last = super::lock(&self.versions).insert(outcome.user.clone(), presence.version);
            // A replica that is rebuilt goes through old versions again, which have all been published before.
            if before.is_none() && last.is_some_and(|last| last >= presence.version) {
                let now = presence.version;
                seen.record_violation(
                    at,
                    "versions-rise",
                    format!("n{}: {} went from {last:?} to {now}", self.node, outcome.user),
                );
            }
            let may_differ = seen.forked.contains(&id) && presence.version < RESTORED_VERSION_GAP;
            if !may_differ && before.as_ref().is_some_and(|before| *before != shown) {
                let reason = format!("n{}: {before:?} was published before, now {shown}", self.node);
                seen.record_violation(at, "versions-rise", reason);
            }
        }
    }
}
