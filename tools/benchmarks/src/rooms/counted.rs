//! Members who are only counted: what each costs in memory, and what one more costs the room's home.
//!
//! They are connected to the nodes that are not the home, and first only connect. So the home's CPU time is that of the room alone.

use super::meter::{Meter, allow_files, micros_each};
use futures::future::join_all;
use rollcall_tests::{
    Client, Endpoints, ProcessCluster, eventually,
    history::{RoomCrowd, RoomPlan},
    invariants::{Finding, check_rooms},
};
use std::{env, path::Path, process::Stdio, time::Duration};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
    time::{Instant, sleep},
};

pub(crate) const ROOM: &str = "stream";
const LISTED: usize = 10;
const AGAIN: Duration = Duration::from_secs(1);
/// How many members join at once, and the pause after that.
const JOIN_AT_ONCE: usize = 100;
const PAUSE: Duration = Duration::from_millis(50);
/// How long it may take until the room has counted every user.
const PATIENCE: Duration = Duration::from_secs(300);
/// No socket answers pings, so none may be sent.
const PING_MS: u64 = 3_600_000;
/// How many files a process needs beside the members' sockets.
const FILES_BESIDE: usize = 4_000;
/// How many sockets a process opens at most: an address of this machine has some 28,000 ports.
const SOCKETS_MAX: usize = 25_000;

/// A process with the sockets of some members, all at one node.
struct Sockets {
    process: Child,
    orders: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    /// How many are open, and have not joined yet.
    outside: usize,
}

impl Sockets {
    /// Opens `count` sockets at the node with this address, for users numbered from `first`.
    async fn open(program: &Path, cluster: &ProcessCluster, at: usize, first: usize, count: usize) -> Self {
        let mut process = Command::new(env::current_exe().expect("the current executable"))
            .args(["rooms", "--program"])
            .arg(program)
            .args(["sockets", &cluster.node(at).address, &first.to_string(), &count.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("a process");
        let mut orders = process.stdin.take().expect("a pipe");
        let mut answers = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        orders.write_all(format!("{}\n", cluster.secret()).as_bytes()).await.expect("it reads");
        let outside = answer(&mut answers).await;
        Self { process, orders, answers, outside }
    }

    /// Lets up to `count` join. Returns how many do.
    async fn join(&mut self, count: usize) -> usize {
        let joining = count.min(self.outside);
        self.outside -= joining;
        self.orders.write_all(format!("{joining}\n").as_bytes()).await.expect("it reads");
        joining
    }

    /// Ends it. Returns how many sockets were lost before.
    async fn end(self) -> usize {
        let Self { mut process, orders, mut answers, .. } = self;
        drop(orders);
        let lost = answer(&mut answers).await;
        process.wait().await.expect("its end");
        lost
    }
}

/// The next number that such a process prints.
async fn answer(answers: &mut Lines<BufReader<ChildStdout>>) -> usize {
    let line = answers.next_line().await.expect("an open pipe").expect("a line");
    line.parse().expect("a number")
}

/// Lets `count` members join one after the other, and waits until the room has `total`. Returns `false` if it never has.
async fn join(sockets: &mut [Sockets], mut count: usize, service: &Client, total: usize) -> bool {
    while count > 0 {
        for some in sockets.iter_mut() {
            count -= some.join(JOIN_AT_ONCE.min(count)).await;
            sleep(PAUSE).await;
        }
    }
    let until = Instant::now() + PATIENCE;
    while Instant::now() < until {
        let reply = service.get(&format!("/v1/rooms/{ROOM}?limit=1")).await;
        if reply.status == 200 && reply.json()["total"] == total {
            return true;
        }
        sleep(AGAIN).await;
    }
    println!("the room never had {total} members");
    false
}

/// Ten listed members at the nodes in `places`.
async fn listed(cluster: &ProcessCluster, places: &[usize]) -> RoomCrowd {
    let plan = RoomPlan {
        grace: Duration::from_secs(15),
        late: Duration::from_secs(10),
        ping_every: Duration::from_secs(15),
        silence_max: Duration::from_secs(60),
    };
    let mut crowd = RoomCrowd::new(&Endpoints::of(cluster), plan);
    for number in 0..LISTED {
        crowd.enter(&format!("listed-{number}"), ROOM, places[number % places.len()], None);
    }
    crowd.all_are_in(PATIENCE).await;
    crowd
}

/// Runs the whole measurement, with as many nodes as `wanted` connections need beside the home. Returns whether every user was counted, and
/// the listed members ended with the same list.
pub(crate) async fn run(program: &Path, wanted: usize) -> bool {
    let most = (allow_files(SOCKETS_MAX + FILES_BESIDE) - FILES_BESIDE).min(SOCKETS_MAX);
    let nodes = wanted.div_ceil(most).max(2) + 1;
    let cluster = ProcessCluster::plan(nodes).set("presence.ping_interval_ms", PING_MS).start().await;
    let home = eventually("the room has a home", async || {
        cluster.status(0).await?.home_of_room(ROOM).map(|name| cluster.place(name))
    })
    .await;
    let others: Vec<usize> = (0..cluster.len()).filter(|at| *at != home).collect();
    let all = Meter::of((0..cluster.len()).map(|at| cluster.node(at).process()).collect()).await;
    let at_home = Meter::of(vec![cluster.node(home).process()]).await;
    let service = cluster.service(others[0]);
    let crowd = listed(&cluster, &others).await;

    let (empty_kib, begun, each) = (all.memory_kib(), Instant::now(), wanted.div_ceil(others.len()));
    let opening = others.iter().enumerate();
    let opening = opening.map(|(number, at)| {
        let first = number * each;
        Sockets::open(program, &cluster, *at, first, each.min(wanted - first))
    });
    let mut sockets = join_all(opening).await;
    let count: usize = sockets.iter().map(|some| some.outside).sum();
    println!(
        "{count} of {wanted} connections to {} of {nodes} nodes are open after {:.0?}",
        others.len(),
        begun.elapsed()
    );
    sleep(AGAIN).await;
    let (connected_kib, half) = (all.memory_kib(), count / 2);
    let mut holds = join(&mut sockets, half, &service, LISTED + half).await;
    let (before, before_all) = (at_home.read(), all.read());
    holds &= join(&mut sockets, count - half, &service, LISTED + count).await;
    let (home_used, all_used) = (at_home.since(&before), all.since(&before_all));
    let joined_kib = all.memory_kib();

    let each = |from: u64, to: u64| to.saturating_sub(from) as f64 / count.max(1) as f64;
    println!("{count} counted members and {LISTED} listed ones");
    println!("memory of all nodes per connection: {:.2} KiB", each(empty_kib, connected_kib));
    println!(
        "memory of all nodes per counted member, excluding its connection: {:.2} KiB",
        each(connected_kib, joined_kib)
    );
    println!(
        "CPU time per join at half occupancy: {:.1} µs on the home, {:.1} µs on all nodes, which broadcast the total",
        micros_each(home_used, count - half),
        micros_each(all_used, count - half)
    );
    let summary = check_rooms(&crowd.settle(&service, PATIENCE).await);
    let lost: usize = join_all(sockets.into_iter().map(Sockets::end)).await.into_iter().sum();
    println!("{lost} connections were lost\n{summary}");
    holds && lost == 0 && count > 0 && summary.finding() == Finding::Holds
}
