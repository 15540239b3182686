//! HTTP sessions that send heartbeats, one per user and each with its own token: their memory, and who goes offline across a `kill -9`.
//!
//! The sessions wait in one queue, longest wait first. Any connection takes the next batch, so a token reaches every node, as behind a
//! load balancer without affinity.

use super::{
    super::Plan,
    cluster::{NODES, ScaleCluster},
    pipeline::{Bulk, Counts, PROGRESS_INTERVAL, Pipeline, request},
    results::{
        Results,
        Target::{self, AtMost},
    },
    users::ids::{id, in_key_order},
};
use futures::{StreamExt as _, stream};
use rollcall_tests::{Endpoints, now_ms};
use serde::Deserialize;
use std::{
    cell::{Cell, RefCell},
    collections::{HashMap, VecDeque},
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

/// One user in this many stops sending heartbeats.
const STOPS_ONE_IN: usize = 100;
/// The length of the measured phase, in TTLs.
const TTLS: u32 = 3;
/// Outside that phase, a heartbeat is due after this share of the TTL. That leaves most of the CPU time for opening sessions.
const RELAXED_INTERVAL: f64 = 0.6;
/// Opening pauses while a heartbeat has waited for this share of the TTL. Otherwise it would starve the heartbeats of open sessions.
const OVERDUE_INTERVAL: f64 = 0.75;
/// How long the killed node stays down, as a share of the TTL.
const DOWNTIME: f64 = 0.1;
const MEMORY_TARGET_KB: f64 = 2.5;
const HEARTBEATS_PER_BATCH: usize = 128;
const OPENS_PER_BATCH: usize = 16;
/// The limit of a presence query.
const USERS_PER_QUERY: usize = 500;
const QUERIES_IN_FLIGHT: usize = 16;
/// The pause of a connection that has no heartbeat to send.
const IDLE_PAUSE: Duration = Duration::from_millis(250);

struct Session {
    user: usize,
    heartbeat: Vec<u8>,
    acknowledged: Instant,
}

/// All sessions, and how they send heartbeats at the moment.
struct Sessions {
    nodes: Endpoints,
    users: usize,
    connections: usize,
    ttl: Duration,
    queue: RefCell<VecDeque<Session>>,
    counts: Counts,
    /// Since when heartbeats are sent as fast as possible, while they are.
    saturated_since: Cell<Option<Instant>>,
    /// The longest time between two heartbeats of a session in that phase.
    longest_gap: Cell<Duration>,
}

fn stops(user: usize) -> bool {
    user.is_multiple_of(STOPS_ONE_IN)
}

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let (scale, ttl) = (&plan.scale, Duration::from_secs(plan.scale.heartbeats.ttl_seconds));
    let settings = [("presence.session_ttl_ms", &*ttl.as_millis().to_string())];
    let mut cluster = ScaleCluster::start_unprobed(plan, "heartbeats", scale.partitions, &settings).await;
    sleep(plan.settling).await;
    let sessions = Sessions {
        nodes: cluster.running.clone(),
        users: scale.users,
        connections: scale.connections,
        ttl,
        queue: RefCell::default(),
        counts: Counts::default(),
        saturated_since: Cell::default(),
        longest_gap: Cell::default(),
    };
    tokio::select! {
        () = run(&mut cluster, &sessions, results) => {}
        () = stream::iter(0..scale.connections).for_each_concurrent(None, |index| sessions.send_heartbeats(index)) => {}
        () = sessions.print_progress() => {}
    }
}

async fn run(cluster: &mut ScaleCluster<'_>, sessions: &Sessions, results: &mut Results) {
    let (plan, users, ttl) = (cluster.plan, sessions.users, sessions.ttl);
    let (options, empty_kb) = (&plan.scale.heartbeats, cluster.total_memory_kb());
    let memory = |cluster: &ScaleCluster<'_>, when: &str, results: &mut Results| {
        let (total, name) = (cluster.total_memory_kb(), format!("memory of all nodes per session, {when}"));
        results.add(&name, Some(total / users as f64), "KB", AtMost(MEMORY_TARGET_KB));
        results.add(
            format!("{name}, above the empty cluster"),
            Some((total - empty_kb) / users as f64),
            "KB",
            Target::None,
        );
    };
    let opening = Instant::now();
    sessions.open(options.key_order).await;
    let opened_ms = now_ms();
    results.add_time(format!("opening {users} sessions"), Some(opening.elapsed()), Target::None);
    memory(cluster, "just opened", results);

    let (started, usage, before) = (Instant::now(), cluster.usage(), sessions.counts.completed.get());
    let sent = || (sessions.counts.completed.get() - before) as f64;
    sessions.saturated_since.set(Some(started));
    sleep(if options.rate_only { plan.time } else { ttl / 3 }).await;
    let (rate, (nodes, generator)) = (sent() / started.elapsed().as_secs_f64(), cluster.usage().cores_since(&usage));
    results.add("heartbeats on three nodes", Some(rate), "/s", Target::None);
    results.add("CPU time of the nodes per heartbeat", Some(nodes / rate * 1e6), "µs", Target::None);
    results.add("CPU time of the generator per heartbeat", Some(generator / rate * 1e6), "µs", Target::None);
    memory(cluster, "with heartbeats", results);
    if options.rate_only {
        return;
    }

    eprintln!("killing {}", cluster.nodes.name(NODES - 1));
    cluster.kill(&[NODES - 1]);
    sleep(ttl.mul_f64(DOWNTIME)).await;
    cluster.restart(NODES - 1).await;
    sleep_until(started + ttl * TTLS).await;
    let (rate, stopped) = (sent() / started.elapsed().as_secs_f64(), users.div_ceil(STOPS_ONE_IN));
    sessions.saturated_since.set(None);
    let name = format!("{:.1} TTLs of {} s across a kill", started.elapsed().div_duration_f64(ttl), ttl.as_secs());
    results.add(format!("{name}: heartbeats"), Some(rate), "/s", Target::None);
    results.add(format!("{name}: mean interval"), Some((users - stopped) as f64 / rate), "s", Target::None);
    results.add_time(format!("{name}: longest interval"), Some(sessions.longest_gap.get()), Target::None);
    memory(cluster, "at the end", results);

    let (ghosts, lost) = sessions.verify(opened_ms).await;
    results.add(format!("of {stopped} users who stopped, not offline"), Some(ghosts as f64), "", AtMost(0.0));
    results.add(format!("of {} others, ever offline", users - stopped), Some(lost as f64), "", AtMost(0.0));
    assert_eq!((ghosts, lost), (0, 0), "users who are wrongly online, and wrongly offline");
}

impl Sessions {
    async fn open(&self, in_order: bool) {
        #[derive(Deserialize)]
        struct Opened<'a> {
            session: &'a str,
        }
        let order = if in_order { in_key_order(self.users) } else { (0..self.users).collect() };
        let tokens = RefCell::new(HashMap::new());
        let open = |n: usize| {
            let token = self.nodes.token(&id(order[n]), "user");
            request("POST", "/v1/users/me/sessions", tokens.borrow_mut().entry(n).or_insert(token), "{}")
        };
        let enqueue = |n: usize, body: &str| {
            let Opened { session } = serde_json::from_str(body).expect("a session");
            let token = tokens.borrow_mut().remove(&n).expect("the token of the request");
            let heartbeat = request("PUT", &format!("/v1/users/me/sessions/{session}"), &token, "");
            self.queue.borrow_mut().push_back(Session { user: order[n], heartbeat, acknowledged: Instant::now() });
        };
        let (nodes, requests, connections) = (&self.nodes, self.users, self.connections);
        Bulk { name: "opening sessions", nodes, requests, connections, depth: OPENS_PER_BATCH }
            .run_unless(|| self.longest_wait() > self.ttl.mul_f64(OVERDUE_INTERVAL), open, enqueue)
            .await;
    }

    /// How long the first session in the queue has been without a heartbeat.
    fn longest_wait(&self) -> Duration {
        self.queue.borrow().front().map(|session| session.acknowledged.elapsed()).unwrap_or_default()
    }

    /// The next sessions whose heartbeat is due. In the saturated phase all are due, and those that stop leave the queue.
    fn take_due(&self) -> Vec<Session> {
        let mut queue = self.queue.borrow_mut();
        // With few users, smaller batches keep every connection busy.
        let limit = (self.users / self.connections / 2).clamp(1, HEARTBEATS_PER_BATCH).min(queue.len());
        if self.saturated_since.get().is_some() {
            return queue.drain(..limit).filter(|session| !stops(session.user)).collect();
        }
        let (now, interval) = (Instant::now(), self.ttl.mul_f64(RELAXED_INTERVAL));
        let due = queue.iter().take(limit).take_while(|session| now - session.acknowledged >= interval).count();
        queue.drain(..due).collect()
    }

    /// Runs one connection forever. Fails as soon as a session has ended.
    async fn send_heartbeats(&self, index: usize) {
        let mut pipeline = Pipeline::new(&self.nodes, index, &self.counts);
        loop {
            let mut batch = self.take_due();
            if batch.is_empty() {
                sleep(IDLE_PAUSE).await;
                continue;
            }
            let responses =
                pipeline.send(&batch.iter().map(|session| &session.heartbeat[..]).collect::<Vec<_>>()).await;
            let (now, oldest) = (Instant::now(), batch[0].acknowledged);
            if self.saturated_since.get().is_some_and(|since| oldest >= since) {
                self.longest_gap.update(|longest| longest.max(now - oldest));
            }
            for (session, response) in batch.iter_mut().zip(&responses) {
                assert!(
                    response.status == 204,
                    "the heartbeat of {} failed {:.1?} after the previous one, with a TTL of {:?}: {response:?}",
                    id(session.user),
                    now - session.acknowledged,
                    self.ttl
                );
                session.acknowledged = now;
            }
            self.queue.borrow_mut().extend(batch);
        }
    }

    async fn print_progress(&self) {
        loop {
            let (before, started) = (self.counts.completed.get(), Instant::now());
            sleep(PROGRESS_INTERVAL).await;
            let rate = (self.counts.completed.get() - before) as f64 / started.elapsed().as_secs_f64();
            let oldest = self.longest_wait();
            eprintln!("  {rate:.0} heartbeats/s, the oldest {oldest:.1?} ago, {} retried", self.counts.retried.get());
        }
    }

    /// Reads every presence. Returns how many users who stopped are not offline, and how many others have not been online throughout.
    ///
    /// No session is opened after `opened_ms`, and an ended one is never revived. So `since` proves that a user was never offline.
    async fn verify(&self, opened_ms: u64) -> (usize, usize) {
        #[derive(Debug, Deserialize)]
        struct Presence<'a> {
            status: &'a str,
            since: Option<u64>,
            stale: bool,
        }
        #[derive(Deserialize)]
        struct Page<'a> {
            #[serde(borrow)]
            presences: Vec<Presence<'a>>,
        }
        let (order, token) = (in_key_order(self.users), self.nodes.token("checker", "service"));
        let pages: Vec<&[usize]> = order.chunks(USERS_PER_QUERY).collect();
        let query = |n: usize| {
            let ids: Vec<String> = pages[n].iter().copied().map(id).collect();
            request("POST", "/v1/presence/query", &token, &format!(r#"{{"users":["{}"]}}"#, ids.join(r#"",""#)))
        };
        let (ghosts, lost) = (Cell::new(0), Cell::new(0));
        let check = |n: usize, body: &str| {
            let Page { presences } = serde_json::from_str(body).expect("presences");
            assert_eq!(presences.len(), pages[n].len(), "one presence per user");
            for (user, presence) in pages[n].iter().zip(presences) {
                assert!(!presence.stale && presence.since.is_some(), "{} is stale or unknown: {presence:?}", id(*user));
                if stops(*user) {
                    ghosts.update(|count| count + usize::from(presence.status != "offline"));
                } else if presence.status != "online" || presence.since > Some(opened_ms) {
                    lost.update(|count| count + 1);
                }
            }
        };
        let (nodes, requests) = (&self.nodes, pages.len());
        Bulk { name: "reading all presences", nodes, requests, connections: QUERIES_IN_FLIGHT, depth: 2 }
            .run(query, check)
            .await;
        (ghosts.get(), lost.get())
    }
}
