//! Groups: onboarding, the latency and memory of rosters, and the count of a group that is too large for one.

mod clients;
mod latency;
mod onboarding;
mod workload;

use super::{
    super::Plan,
    GroupPart,
    cluster::{ScaleCluster, time_until},
    results::{
        Results,
        Target::{self, AtMost},
    },
};
use clients::{Clients, Parsing};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use workload::{FRIENDS, Workload};

/// Up to this many online members, rosters are not paced.
const UNPACED_MAX: usize = 200;
/// The targets for p99 latency, without and with pacing.
const P99_MS: [f64; 2] = [50.0, 1_500.0];
/// About how many followers of one large group parse their frames.
const SAMPLE: usize = 30;
/// How many members change the count at once.
const COUNT_STEP: usize = 100;
/// The pause after connecting, in which paced rosters catch up.
const REST: Duration = Duration::from_secs(2);

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let options = &plan.scale.groups;
    let has = |part| options.group_parts.contains(&part);
    if has(GroupPart::Onboarding) {
        for members in &options.onboarded_members {
            onboarding::measure(plan, *members, results).await;
        }
    }
    if has(GroupPart::Roster) {
        for members in &options.roster_members {
            roster(plan, usize::from(*members), results).await;
        }
    }
    if has(GroupPart::Many) {
        let (groups, connected) = (options.many_groups as usize, options.many_connected as usize);
        let (members, target) = (options.many_members, AtMost(P99_MS[0]));
        assert!(connected <= groups * members, "--many-connected exceeds the members of all groups");
        let name = format!("{groups} groups of {members}, {connected} connected");
        changes(plan, &name, Workload::Groups { groups, members, connected }, 1, target, results).await;
    }
    if has(GroupPart::Count) {
        count(plan, options.count_members as usize, results).await;
    }
}

async fn start_cluster<'a>(plan: &'a Plan, name: &str) -> ScaleCluster<'a> {
    let directory = name.replace(", ", "-").replace(' ', "-");
    ScaleCluster::start_unprobed(plan, &directory, plan.scale.partitions, &[]).await
}

async fn settle(cluster: &ScaleCluster<'_>) {
    cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not settle");
}

async fn roster(plan: &Plan, members: usize, results: &mut Results) {
    // A stride that is a multiple of three would sample only one node.
    let stride = members / SAMPLE / 3 * 3 + 1;
    let (name, target) = (format!("a group of {members}"), AtMost(P99_MS[usize::from(members > UNPACED_MAX)]));
    let memory = changes(plan, &name, Workload::one_group(members), stride, target, results).await;
    let (reference, friends) =
        (format!("{members} users with {FRIENDS} friends"), Workload::Friends { users: members });
    let reference = changes(plan, &reference, friends, stride, Target::None, results).await;
    let ratio = (memory > 0.0 && reference > 0.0).then(|| memory / reference);
    results.add(format!("{name}: memory per connection against {FRIENDS} friends"), ratio, "×", AtMost(1.5));
}

/// Connects the users of a workload, and has them change their status. Every `stride`th parses its frames. Returns the memory per
/// connection in KB.
async fn changes(
    plan: &Plan,
    name: &str,
    workload: Workload,
    stride: usize,
    p99: Target,
    results: &mut Results,
) -> f64 {
    let cluster = start_cluster(plan, name).await;
    workload.import(&cluster).await;
    settle(&cluster).await;
    let before = cluster.total_memory_kb();
    let clients = Clients::connect(&cluster, workload, Parsing::Changes { stride }).await;
    sleep(REST).await;
    let usage = cluster.usage();
    let (times, missing) = latency::measure(plan, &clients, workload).await;
    let (nodes, generator) = cluster.usage().cores_since(&usage);
    eprintln!(
        "  {} sampled deliveries; the nodes used {nodes:.2} cores and the generator {generator:.2}",
        times.count()
    );
    let memory = (cluster.total_memory_kb() - before) / workload.connected() as f64;
    for (percent, target) in [(50.0, Target::None), (99.0, p99)] {
        let latency = (times.count() > 0.0).then(|| times.percentile_ms(percent));
        results.add(format!("{name}: p{percent} latency"), latency, "ms", target);
    }
    results.add(format!("{name}: sampled deliveries that are missing"), Some(missing as f64), "", AtMost(0.0));
    results.add(format!("{name}: memory per connection"), Some(memory), "KB", Target::None);
    clients.report_failures(name, results);
    memory
}

async fn count(plan: &Plan, members: usize, results: &mut Results) {
    let (name, workload) = (format!("{members} online in one group"), Workload::one_group(members));
    let cluster = start_cluster(plan, &name).await;
    workload.import(&cluster).await;
    let clients = Clients::connect(&cluster, workload, Parsing::Count).await;
    let until_right = async |online: usize, since: Instant| {
        time_until(since, cluster.deadline(), async || clients.counted(online).is_some()).await?;
        Some(clients.counted(online)?.saturating_duration_since(since).as_secs_f64())
    };
    let time = until_right(members, clients.last_welcome()).await;
    results.add(format!("{name}: all counts are right after the last connection"), time, "s", AtMost(2.0));
    let (step, mut times) = (COUNT_STEP.min(members), Vec::new());
    for _ in 0..plan.rounds {
        for (status, online) in [("invisible", members - step), ("online", members)] {
            let since = Instant::now();
            (0..step).for_each(|user| clients.send(user, format!(r#"{{"type":"status","status":"{status}"}}"#)));
            times.push(until_right(online, since).await);
        }
    }
    let times: Vec<f64> = times.into_iter().collect::<Option<_>>().unwrap_or_default();
    let what = format!("{name}: all counts are right after {step} changes");
    results.add_median(format!("{what}, median"), &times, "s", AtMost(2.0));
    results.add(format!("{what}, maximum"), times.into_iter().reduce(f64::max), "s", AtMost(2.0));
    clients.report_failures(&name, results);
}
