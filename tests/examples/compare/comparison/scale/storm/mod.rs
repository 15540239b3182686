//! Reconnect storms, as after the restart of a load balancer: all sockets drop, and nearly all clients resume.

mod clients;

use super::{
    super::Plan,
    StormKind,
    cluster::{ScaleCluster, time_until},
    friends::{CONTACTS, offline_once, start_cluster},
    ids::id,
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
    sockets::lock,
};
use clients::{Client, JITTER, Shared};
use rollcall_tests::now_ms;
use rustix::{
    process::Pid,
    thread::{CpuSet, sched_getaffinity, sched_setaffinity},
};
use std::{
    fs,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, watch},
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

const SOCKETS: usize = 18_000;
const OUTAGE: Duration = Duration::from_secs(30);

struct Crowd {
    shared: Arc<Shared>,
    cuts: watch::Sender<Duration>,
    /// The clients that have not left for good. They are the first users.
    clients: Vec<AbortHandle>,
    _tasks: JoinSet<()>,
}

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let (options, partitions) = (&plan.scale.sockets, plan.scale.partitions);
    let (users, sockets) = (options.storm_users as usize, options.sockets.unwrap_or(SOCKETS));
    assert!(sockets <= users, "--sockets must not exceed --storm-users");
    let mut cluster = start_cluster(plan, users).await;
    let mut crowd = connect(&cluster, sockets, results).await;
    cluster.start_probe(partitions);
    for kind in &options.storms {
        cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not settle");
        storm(&mut cluster, &mut crowd, *kind, results).await;
    }
}

async fn connect(cluster: &ScaleCluster<'_>, sockets: usize, results: &mut Results) -> Crowd {
    let shared = Arc::new(Shared { addresses: cluster.nodes.addresses(), ..Shared::default() });
    let (cuts, permits) = (watch::Sender::default(), Arc::new(Semaphore::new(cluster.plan.scale.connections)));
    let (mut tasks, mut clients) = (JoinSet::new(), Vec::new());
    let (started, usage) = (Instant::now(), cluster.usage());
    for index in 0..sockets {
        let bearer = format!("Bearer {}", cluster.running.token(&id(index), "user"));
        let permit = permits.clone().acquire_owned().await.expect("an open semaphore");
        clients.push(tasks.spawn(
            Client { index, bearer, shared: shared.clone(), resume: None, failure: None }.run(permit, cuts.subscribe()),
        ));
    }
    let took = time_until(started, cluster.deadline(), async || shared.returned.load(Relaxed) == sockets)
        .await
        .expect("the clients did not connect");
    let (nodes, generator) = cluster.usage().cores_since(&usage);
    for (whose, cores) in [("cluster", nodes), ("generator", generator)] {
        let each = cores * took.as_secs_f64() * 1_000.0 / sockets as f64;
        results.add(format!("{whose} CPU time per first connection"), Some(each), "ms", Target::None);
    }
    assert_eq!(cluster.metric("rollcall_watches").await, Some(sockets * CONTACTS), "the watches that the nodes report");
    Crowd { shared, cuts, clients, _tasks: tasks }
}

/// Lets all threads of the nodes use the first `cores` of this process.
fn limit_cores(cluster: &ScaleCluster<'_>, cores: usize) {
    let (own, mut allowed) = (sched_getaffinity(None).expect("an affinity"), CpuSet::new());
    (0..CpuSet::MAX_CPU).filter(|core| own.is_set(*core)).take(cores).for_each(|core| allowed.set(core));
    for at in cluster.nodes.running() {
        for thread in
            fs::read_dir(format!("/proc/{}/task", cluster.nodes.node(at).process())).expect("a process").flatten()
        {
            let thread = Pid::from_raw(thread.file_name().to_string_lossy().parse().expect("a thread ID"));
            assert!(matches!(sched_setaffinity(thread, &allowed), Ok(()) | Err(rustix::io::Errno::SRCH)));
        }
    }
}

async fn storm(cluster: &mut ScaleCluster<'_>, crowd: &mut Crowd, kind: StormKind, results: &mut Results) {
    let (name, shared) = (format!("{kind:?}"), &crowd.shared);
    let gone = crowd.clients.len() * 99 / 100..crowd.clients.len();
    let target =
        |limit| if matches!(kind, StormKind::Spread | StormKind::AtOnce) { AtMost(limit) } else { Target::None };
    limit_cores(cluster, if kind == StormKind::OneCore { 1 } else { usize::MAX });
    [&shared.returned, &shared.lost_sessions, &shared.failed_attempts].iter().for_each(|count| count.store(0, Relaxed));
    lock(&shared.shown_offline).clear();
    let (phase, started, started_ms) = (cluster.start_phase().await, Instant::now(), now_ms());
    let all = cluster.nodes.running();
    if kind == StormKind::Outage {
        cluster.kill(&all);
    }
    crowd.clients.drain(gone.clone()).for_each(|client| client.abort());
    crowd.cuts.send_replace(if matches!(kind, StormKind::Spread | StormKind::Outage) {
        JITTER
    } else {
        Duration::ZERO
    });
    if kind == StormKind::Outage {
        sleep(OUTAGE).await;
        all.iter().for_each(|at| cluster.nodes.awake(*at));
    }
    let back = time_until(started, cluster.deadline(), async || shared.returned.load(Relaxed) == gone.start).await;
    results.add_time(format!("{name}: all are back after"), back, target(15.0));
    let have_ended = async || cluster.metric("rollcall_sessions").await == Some(gone.start);
    let ended = time_until(started, cluster.deadline(), have_ended).await;
    results.add_time(format!("{name}: those who never return are offline after"), ended, Target::None);
    if kind != StormKind::Outage {
        cluster.end_phase(phase, &name, [target(1.0), target(0.0)], results).await;
    }
    let shown = (0..gone.start).filter(|user| lock(&shared.shown_offline).contains(&id(*user))).count();
    for (what, count, target) in [
        ("sessions lost", shared.lost_sessions.load(Relaxed), AtMost(0.0)),
        ("returning users whom a friend saw go offline", shown, AtMost(0.0)),
        ("failed attempts", shared.failed_attempts.load(Relaxed), Target::None),
        (
            "of those who never return, offline exactly once",
            offline_once(cluster, &gone, started_ms).await,
            AtLeast(gone.len() as f64),
        ),
    ] {
        results.add(format!("{name}: {what}"), Some(count as f64), "", target);
    }
}
