//! Bugs that are injected into what nodes do for rooms. The checker of a certain guarantee must catch each of them, and the same run without a
//! fault must keep every guarantee.
//!
//! In a run, the home of a room is cut off together with some of the members. Part of them are lost for good at that moment; the others go
//! on at another node. It needs a debug build.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a test fails by panicking, and prints its table")]

use rollcall_node::base::injected_bugs;
use rollcall_tests::{
    Cut, FORMING_MAX, HttpCluster, StatusAnswer, eventually_within,
    history::{RoomCrowd, RoomPlan},
    invariants::{Summary, check_rooms},
};
use std::time::Duration;
use tokio::{sync::Mutex, time::sleep};

const NODES: usize = 3;
const ROOMS: usize = 6;
/// Longer than a node that is cut off keeps its connections, so that its clients can go on elsewhere in time.
const GRACE: Duration = Duration::from_secs(15);
/// How much later a debug build on a busy machine may tell that somebody left: it first has to notice that the node is dead.
const LATE: Duration = Duration::from_secs(20);
/// How long each step of a run may take. Only failures take this long.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long the lists may differ in the end. Runs with a fault wait for all of it.
const SETTLING: Duration = Duration::from_secs(10);

const FRAMES: &str = "room frames converge to the actual members";
const ALIVE: &str = "connected members never leave a room";
const DEAD: &str = "disconnected members leave a room in time, exactly once";

/// Lets runs follow one another, since an injected bug applies to the whole process.
static TURN: Mutex<()> = Mutex::const_new(());

fn room(number: usize) -> String {
    format!("room-{number}")
}

/// The place of the home of the first room, as the node at `via` knows it.
async fn home(cluster: &HttpCluster, via: usize) -> usize {
    let (admin, names) = (cluster.admin(via), cluster.names());
    eventually_within(PATIENCE, "the room has a home", async || {
        let status = StatusAnswer::ask(&admin).await?;
        let home = status.home_of_room(&room(0))?;
        names.iter().position(|name| name == home)
    })
    .await
}

/// Performs and checks a run, with the named fault if there is one.
async fn run(fault: Option<&str>) -> Summary {
    let grace_ms = u64::try_from(GRACE.as_millis()).expect("a short time");
    let _turn = TURN.lock().await;
    let cluster = HttpCluster::plan(NODES).with(move |settings| settings.presence.grace_ms = grace_ms).start().await;
    let _injected = fault.map(|name| injected_bugs::inject(name).expect("a fault of this name"));
    let alone = home(&cluster, 0).await;
    let (ping_every, silence_max) = (Duration::from_secs(1), Duration::from_secs(5));
    let mut crowd = RoomCrowd::new(&cluster.endpoints, RoomPlan { grace: GRACE, late: LATE, ping_every, silence_max });
    let (mut living, mut mortal) = (Vec::new(), Vec::new());
    for number in 0..ROOMS {
        for at in 0..NODES {
            living.push(crowd.enter(&format!("living-{number}-{at}"), &room(number), at, None));
        }
        mortal.push(crowd.enter(&format!("mortal-{number}"), &room(number), alone, None));
    }
    crowd.all_are_in(PATIENCE).await;
    living.iter().for_each(|member| crowd.change(*member));
    cluster.cut_off(alone, Cut::Silent);
    mortal.iter().for_each(|member| crowd.dies(*member));
    let other = (alone + 1) % NODES;
    eventually_within(PATIENCE, "the home has moved", async || (home(&cluster, other).await != alone).then_some(()))
        .await;
    living.iter().for_each(|member| crowd.change(*member));
    sleep(GRACE + LATE).await;
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    living.iter().for_each(|member| crowd.change(*member));
    let history = crowd.settle(&cluster.client(other, "the-service", "service"), SETTLING).await;
    cluster.stop().await;
    check_rooms(&history)
}

async fn is_caught(fault: &str, guarantee: &str) {
    let summary = run(Some(fault)).await;
    println!("{fault}:\n{summary}");
    assert!(summary.verdict(guarantee).is_some_and(|verdict| !verdict.holds()), "{fault} was not caught");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "injected bugs affect the whole process: run with --test-threads=1"]
async fn the_same_room_run_without_an_injected_bug_passes() {
    let summary = run(None).await;
    println!("without a fault:\n{summary}");
    for guarantee in [FRAMES, ALIVE, DEAD] {
        let verdict = summary.verdict(guarantee).expect("a verdict");
        assert!(verdict.holds() && verdict.checked > 0, "{summary}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "injected bugs affect the whole process: run with --test-threads=1"]
async fn not_notifying_clients_that_a_member_left_is_detected() {
    is_caught("leaving-untold", FRAMES).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "injected bugs affect the whole process: run with --test-threads=1"]
async fn not_resending_members_to_a_new_home_is_detected() {
    is_caught("rooms-not-announced", ALIVE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "injected bugs affect the whole process: run with --test-threads=1"]
async fn keeping_the_members_of_a_dead_node_is_detected() {
    is_caught("dead-stay-in-rooms", DEAD).await;
}
