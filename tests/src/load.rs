//! A recorded load on a cluster while a test disturbs it, and what must always hold, no matter what the test does to the nodes.
//!
//! Every user always has a connection or resumes the last one, and repeats each write until it is acknowledged. So a kill, a restart or a cut
//! may cost time, and nothing else.

use crate::{
    history::{
        Guarantees, History, Observed, ObservedPlan, Op, OpKind, Presence, RecordedUser, Recorder, RequestOutcome,
    },
    invariants::{
        Verdict, convergence, durability, exactly_once_history, monotonic_versions, no_phantom_values, no_rollback,
        validity,
    },
    servers::endpoints::Endpoints,
};
use std::{collections::BTreeMap, time::Duration};

/// The invariants that hold without a record of the faults.
const CHECKERS: [fn(&History) -> Verdict; 6] =
    [durability, exactly_once_history, no_phantom_values, no_rollback, monotonic_versions, convergence];
/// How many cases of each kind a failed test prints.
const SHOWN_MAX: usize = 5;

/// The size and pace of a load.
#[derive(Debug, Clone)]
pub struct LoadPlan {
    /// The prefix of the users' ids. Each load on a cluster needs its own, so that its users are new.
    pub stem: String,
    /// How many users there are. Each has a connection and a writer.
    pub users: usize,
    /// How long a writer waits between an answer and its next write.
    pub pace: Duration,
    /// How many watchers there are. Each watches all users, and they are spread over the nodes.
    pub watchers: usize,
}

impl Default for LoadPlan {
    fn default() -> Self {
        Self { stem: "load".into(), users: 24, pace: Duration::from_millis(60), watchers: 3 }
    }
}

/// A running load.
#[derive(Debug)]
pub struct Load {
    recorder: Recorder,
    endpoints: Endpoints,
    observed: Observed,
}

impl Load {
    /// Starts the load. All users are online and watched before the first write.
    ///
    /// # Panics
    /// If the users do not get online.
    pub async fn begin(endpoints: Endpoints, plan: LoadPlan) -> Self {
        let LoadPlan { stem, users, pace, watchers } = plan;
        let plan = ObservedPlan {
            stem,
            users,
            watchers,
            pace,
            friends: 0,
            readers: 0,
            passing: 0,
            read_every: None,
            attempts_max: u32::MAX,
            ..ObservedPlan::default()
        };
        let recorder = Recorder::new(Guarantees { load_min: 1, ..Guarantees::default() }, &[]);
        let observed = Observed::begin(&recorder, &endpoints, &plan).await;
        Self { recorder, endpoints, observed }
    }

    /// The users of this load.
    #[must_use]
    pub fn users(&self) -> &[String] {
        self.observed.users()
    }

    /// The nodes that clients go to. A test may change them while the load runs.
    #[must_use]
    pub fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// The time since the start of the load. The times of the result are relative to the same start.
    #[must_use]
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.recorder.now())
    }

    /// Waits for this many more acknowledged writes.
    pub async fn more(&self, count: usize) {
        self.observed.more(count).await;
    }

    /// Stops writing, waits until everything has come to rest, and reads every history.
    ///
    /// # Panics
    /// If a client panicked.
    pub async fn settle(self) -> LoadResult {
        let people = self.observed.people().to_vec();
        let users = people.len();
        let history = self.observed.settle().await;
        LoadResult {
            history,
            foreign: self.recorder.foreign(),
            users,
            reconnects: people.iter().map(RecordedUser::connections).sum::<usize>().saturating_sub(users),
            not_resumed: people.iter().map(RecordedUser::not_resumed).sum(),
        }
    }
}

/// What a load has led to.
#[derive(Debug)]
pub struct LoadResult {
    history: History,
    /// Responses that the API does not allow.
    foreign: Vec<String>,
    /// How many users there were.
    pub users: usize,
    /// How many connections were opened again.
    pub reconnects: usize,
    /// How many of these did not resume their session.
    pub not_resumed: usize,
}

impl LoadResult {
    fn acknowledged(&self) -> impl Iterator<Item = &Op> {
        self.history.acknowledged(OpKind::SetStatus)
    }

    /// Among writes that were sent more than once, the longest time from the first attempt to the acknowledgement.
    #[must_use]
    pub fn longest_failing(&self) -> Duration {
        let failing = self.acknowledged().filter(|op| op.attempts > 1).map(|op| op.end - op.start);
        Duration::from_micros(failing.max().unwrap_or_default())
    }

    /// For each user, the time from `at` to the first acknowledgement of a write that was sent or repeated after `at`. This includes a
    /// write that had started earlier, since its user is waiting for it.
    #[must_use]
    pub fn first_sent_after(&self, at: Duration) -> BTreeMap<String, Duration> {
        let mut first = BTreeMap::new();
        for op in self.acknowledged().filter(|op| op.attempts > 1 || Duration::from_micros(op.start) > at) {
            if let Some(waited) = Duration::from_micros(op.end).checked_sub(at) {
                first.entry(op.user.clone()).or_insert(waited);
            }
        }
        first
    }

    /// The guarantees that were broken, each with its cases.
    fn faults(&self) -> BTreeMap<&'static str, Vec<String>> {
        let mut faults = BTreeMap::from([("responses conform to the API", self.foreign.clone())]);
        faults.insert("the load proves something", validity(&self.history));
        for verdict in CHECKERS.map(|check| check(&self.history)) {
            faults.insert(verdict.guarantee, verdict.violations.into_iter().map(|violation| violation.0).collect());
        }
        let shown = self.history.sightings.iter().filter(|s| s.presence.as_ref().is_none_or(Presence::is_offline));
        faults.insert("nobody is shown offline", shown.map(|sighting| format!("{sighting:?}")).collect());
        let mut without_cause = Vec::new();
        for pages in &self.history.pages {
            // A user comes once, and does not leave. All else in the history is written.
            let others = pages.entries.iter().filter(|entry| entry.reason != "status_set").skip(1);
            without_cause.extend(others.map(|entry| format!("{}: {entry:?}", pages.user)));
        }
        faults.insert("no event is without a cause", without_cause);
        let mut fallen = Vec::new();
        for (user, ops) in self.history.ops_by_user() {
            let acknowledged = ops.into_iter().filter(|op| op.outcome == RequestOutcome::Ok);
            let versions: Vec<u64> = acknowledged.filter_map(|op| op.version).collect();
            fallen.extend(versions.windows(2).filter(|pair| pair[1] < pair[0]).map(|pair| format!("{user}: {pair:?}")));
        }
        faults.insert("acknowledged versions rise", fallen);
        faults.retain(|_, cases| !cases.is_empty());
        faults
    }

    /// All figures in one line.
    #[must_use]
    pub fn summary(&self) -> String {
        let cases: usize = self.faults().values().map(Vec::len).sum();
        let shown = self.history.sightings.iter().filter_map(|sighting| sighting.presence.as_ref());
        format!(
            "{} writes acknowledged; {cases} faults; {} reconnects, {} without their session; {} presences shown as stale",
            self.acknowledged().count(),
            self.reconnects,
            self.not_resumed,
            shown.filter(|presence| presence.stale).count()
        )
    }

    /// Checks that no acknowledged write was lost, that no connected user was shown offline, and that versions only rose.
    ///
    /// # Panics
    /// If one of these does not hold; prints the cases.
    pub fn must_be_faultless(&self) {
        let told = |(what, cases): (&str, Vec<String>)| {
            format!("{what}: {} cases, such as {:#?}\n", cases.len(), &cases[..cases.len().min(SHOWN_MAX)])
        };
        let faults: String = self.faults().into_iter().map(told).collect();
        assert!(faults.is_empty(), "{faults}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{holding, presence, write};

    /// What is left of a history that keeps every guarantee if nobody is ever offline, with `mutate` applied.
    fn faults(mutate: impl FnOnce(&mut LoadResult)) -> Vec<&'static str> {
        let mut history = holding();
        history.guarantees.required_faults.clear();
        history.faults.clear();
        history.ops.retain(|op| op.kind == OpKind::SetStatus && op.outcome == RequestOutcome::Ok);
        history.links.retain(|link| link.watcher == "w1");
        history.sightings.retain(|s| s.watcher == "w1" && s.subject == "alice" && s.at != 7_500_000);
        history.reads.retain(|read| read.user == "alice");
        history.pages.retain(|pages| pages.user == "alice");
        history.pages[0].entries.retain(|entry| entry.version != 4);
        let mut result = LoadResult { history, foreign: Vec::new(), users: 1, reconnects: 0, not_resumed: 0 };
        mutate(&mut result);
        result.faults().into_keys().collect()
    }

    #[test]
    fn any_client_visible_anomaly_is_reported_as_a_fault() {
        assert_eq!(faults(|_| ()), [] as [&str; 0]);
        assert_eq!(faults(|r| r.foreign.push("500".into())), ["responses conform to the API"]);
        assert_eq!(faults(|r| r.history.quiet_at = None), ["the load proves something"]);
        let gone = |r: &mut LoadResult| drop(r.history.pages[0].entries.remove(1));
        assert!(faults(gone).contains(&"acknowledged writes are never lost"));
        let offline = |r: &mut LoadResult| r.history.sightings[1].presence = Some(presence("offline", None, 2));
        assert_eq!(faults(offline), ["nobody is shown offline"]);
        let came_and_went = |r: &mut LoadResult| {
            let mut expired = r.history.pages[0].entries[0].clone();
            expired.reason = "expired".into();
            r.history.pages[0].entries.insert(1, expired);
        };
        assert_eq!(faults(came_and_went), ["no event is without a cause"]);
        let fallen = |r: &mut LoadResult| r.history.ops.swap(0, 1);
        assert_eq!(faults(fallen), ["acknowledged versions rise"]);
    }

    #[test]
    fn client_wait_times_during_a_node_outage_are_measured() {
        let mut history = holding();
        history.ops = vec![
            write(1, 1_000, RequestOutcome::Ok, Some(2), "n1"),
            Op { attempts: 3, end: 4_500_000, ..write(2, 1_900, RequestOutcome::Ok, Some(3), "n2") },
            write(3, 5_000, RequestOutcome::Ok, Some(4), "n2"),
        ];
        let result = LoadResult { history, foreign: Vec::new(), users: 1, reconnects: 0, not_resumed: 0 };
        assert_eq!(result.longest_failing(), Duration::from_millis(2_600));
        let waits = |at_ms| result.first_sent_after(Duration::from_millis(at_ms)).remove("alice");
        assert_eq!(waits(2_000), Some(Duration::from_millis(2_500)), "sent before, and repeated");
        assert_eq!(waits(4_600), Some(Duration::from_millis(500)));
        assert_eq!(waits(5_050), None, "sent before, and answered at once");
    }
}
