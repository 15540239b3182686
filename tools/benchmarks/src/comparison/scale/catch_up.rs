//! A follower of a single partition is killed and restarted under a steady load: how soon it is in sync, and what the status says.
//!
//! Its lag is computed here from the committed and applied indexes, independently of the warning that is being checked.

use super::{
    ScalePlan,
    cluster::{NODES, POLL_INTERVAL, ScaleCluster, time_until},
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
};
use rollcall_tests::{Client, StatusAnswer};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A replica that is further behind must be in the warnings.
const LAG_MAX: Duration = Duration::from_secs(5);
/// The time that a node gets to notice that.
const WARNING_DELAY: Duration = Duration::from_secs(2);
const WARNING_CODE: &str = "replica_lagging";

/// Samples the status of the partition.
struct Observer {
    admin: Client,
    follower: String,
    /// The committed index at each sample.
    commits: Vec<(Instant, u64)>,
    /// The follower's applied index when it last reported one.
    applied: u64,
    /// The samples in which the follower reported and was too far behind, and those of them with the warning.
    lagging: u32,
    warned: u32,
}

impl Observer {
    /// Takes a sample. Returns whether the follower has applied what was committed at the previous one.
    async fn sample(&mut self) -> bool {
        let Some(status) = StatusAnswer::ask(&self.admin).await else { return false };
        let row = &status.0["partitions"][0];
        let previous = self.commits.last().map(|(_, committed)| *committed);
        let Some(committed) = row["committed"].as_u64() else { return false };
        self.commits.push((Instant::now(), committed));
        let Some(applied) = row["applied"][&self.follower].as_u64() else { return false };
        self.applied = applied;
        if self.lag() > LAG_MAX + WARNING_DELAY {
            let mut warnings = status.0["warnings"].as_array().into_iter().flatten();
            self.lagging += 1;
            self.warned += u32::from(warnings.any(|warning| warning["code"] == WARNING_CODE));
        }
        previous.is_some_and(|previous| applied >= previous) && self.lag() <= LAG_MAX
    }

    /// How long the oldest entry that the follower lacks has been committed.
    fn lag(&self) -> Duration {
        let oldest = self.commits.iter().find(|(_, committed)| *committed > self.applied);
        oldest.map_or(Duration::ZERO, |(at, _)| at.elapsed())
    }
}

pub(super) async fn measure(cluster: &mut ScaleCluster<'_>, rate: usize, results: &mut Results) {
    let ScalePlan { partition_users, away_seconds, deadline_seconds, .. } = cluster.plan.scale;
    let name = format!("a follower away for {away_seconds} s at {rate} writes/s");
    let settled = cluster.until_settled(Instant::now(), cluster.deadline()).await;
    let Some(status) = cluster.nodes.status(0).await.filter(|_| settled.is_some()) else {
        return results.add_time(format!("{name}: in sync beforehand"), None, AtMost(10.0));
    };
    let leads = |at: &usize| status.0["partitions"][0]["leader"] == cluster.nodes.name(*at);
    // The first node stays, because it is the one that is asked for the status.
    let follower = (1..NODES).find(|at| !leads(at)).expect("a follower");
    let (admin, follower_name) = (cluster.nodes.admin(0), cluster.nodes.name(follower).to_owned());
    let mut observer =
        Observer { admin, follower: follower_name, commits: Vec::new(), applied: 0, lagging: 0, warned: 0 };
    observer.sample().await;
    cluster.kill(&[follower]);
    let seconds = away_seconds + 2 * deadline_seconds;
    let options =
        format!("--load writes --reuse --users {partition_users} --changes-per-s {rate} --duration {seconds}s");
    let mut load = cluster.spawn_bench(&options);
    let killed = Instant::now();
    while killed.elapsed().as_secs() < away_seconds {
        observer.sample().await;
        sleep(POLL_INTERVAL).await;
    }
    cluster.probe.take_longest();
    let started = Instant::now();
    cluster.nodes.awake(follower);
    let mut status_command = cluster.client_command("status", 0);
    let mut waiting =
        status_command.args(["--wait", &format!("{deadline_seconds}s")]).spawn().expect("failed to start the binary");
    let (mut in_sync, mut exit) = (None, None);
    let is_over = async || {
        let exited = waiting.try_wait().expect("a child");
        if observer.sample().await {
            in_sync.get_or_insert(started.elapsed());
        }
        exit = exit.or(exited.map(|status| (status, observer.lag())));
        in_sync.is_some() && exit.is_some()
    };
    time_until(started, cluster.deadline(), is_over).await;
    // A load generator that gave up would have made it easy.
    let was_loaded = load.try_wait().expect("a child").is_none();
    results.add_time(format!("{name}: in sync after its restart"), in_sync.filter(|_| was_loaded), AtMost(10.0));
    results.add_time(format!("{name}: longest wait for a write"), Some(cluster.probe.take_longest()), Target::None);
    let lag = exit.filter(|(status, _)| status.success()).map(|(_, lag)| lag);
    results.add_time(format!("{name}: its lag when `status --wait` succeeds"), lag, AtMost(LAG_MAX.as_secs_f64()));
    let Observer { lagging, warned, .. } = observer;
    let what = format!("{name}: `{WARNING_CODE}` in the {lagging} statuses that showed it running and behind");
    results.add(
        what,
        Some(f64::from(warned)),
        "",
        if lagging > 0 { AtLeast(f64::from(lagging)) } else { Target::None },
    );
}
