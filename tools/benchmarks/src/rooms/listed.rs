//! Listed members who change their state: what a change costs and how long it takes, and whether all end with the same list.

use super::meter::{Meter, allow_files, at_percent, micros_each};
use rollcall_tests::{
    Endpoints, ProcessCluster, ReaderGroup, Speed,
    history::{Absence, RoomCrowd, RoomPlan},
    invariants::{Finding, check_rooms},
    throttled_proxy,
};
use serde_json::json;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, interval, sleep},
};

/// The members of the small room, and the friends of each user, whose figures are compared.
const FEW: usize = 100;
/// The users whose presences change. Each has [`FEW`] friends.
const STARS: usize = 5;
/// How many changes are made in the comparison, and the pause between two.
const CHANGES: usize = 400;
const PAUSE: Duration = Duration::from_millis(50);
/// How often each member of the large room changes its state.
const EACH_EVERY: Duration = Duration::from_secs(30);
/// How many members enter before the next pause of [`PAUSE`].
const ENTER_AT_ONCE: usize = 10;
/// How long it may take until all have entered, and until all have the same list in the end.
const PATIENCE: Duration = Duration::from_secs(120);
/// How long the last changes are waited for. A large room is told of them once a second.
const SETTLING: Duration = Duration::from_secs(3);
/// How many files are needed beside the members' sockets.
const FILES_BESIDE: usize = 4_000;

fn plan() -> RoomPlan {
    RoomPlan {
        grace: Duration::from_secs(15),
        late: Duration::from_secs(10),
        ping_every: Duration::from_secs(15),
        // A slow reader hears nothing for long, and stays all the same.
        silence_max: Duration::from_secs(24 * 3_600),
    }
}

/// Measures the changes of a room with few members, all at one node like the readers of [`friends`].
async fn few(cluster: &ProcessCluster, meter: &Meter) {
    let mut crowd = RoomCrowd::new(&Endpoints::of(cluster), plan());
    for number in 0..FEW {
        crowd.enter(&format!("few-{number}"), "few", 0, None);
    }
    crowd.all_are_in(PATIENCE).await;
    changes(&crowd, CHANGES / 4, PAUSE).await;
    let _warming_up = crowd.take_delays();
    let begun = meter.read();
    changes(&crowd, CHANGES, PAUSE).await;
    let (used, delays) = (meter.since(&begun), crowd.take_delays());
    println!(
        "a room of {FEW}: {CHANGES} changes, {} delivered; {:.1} µs of server CPU time each; p50 {:.1?}, p99 {:.1?}",
        delays.len(),
        micros_each(used, delays.len()),
        at_percent(&delays, 50),
        at_percent(&delays, 99)
    );
}

/// Measures the changes of presences that as many friends watch.
async fn friends(cluster: &ProcessCluster, meter: &Meter) {
    let mut audience = ReaderGroup::gather(cluster.node(0), STARS, FEW).await;
    let none = json!({});
    let _warming_up = audience.round(CHANGES / 4, PAUSE, &none).await;
    let begun = meter.read();
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let (used, delivered) = (meter.since(&begun), round.due - round.lost);
    println!(
        "presences of {FEW} friends: {CHANGES} changes, {delivered} delivered; {:.1} µs of server CPU time each; p50 {:.1?}, p99 {:.1?}",
        micros_each(used, delivered),
        round.half,
        round.p99
    );
}

/// Lets one member after the other change its state, and waits for the last change.
async fn changes(crowd: &RoomCrowd, count: usize, pause: Duration) {
    let mut ticks = interval(pause);
    for number in 0..count {
        ticks.tick().await;
        crowd.change(number % crowd.len());
    }
    sleep(SETTLING).await;
}

/// Fills a room on all nodes. Returns whether every user ended with the same list, and nobody was shown anything wrong.
async fn many(cluster: &ProcessCluster, meter: &Meter, members: usize, slow: usize, seconds: u64) -> bool {
    let mut crowd = RoomCrowd::new(&Endpoints::of(cluster), plan());
    let (speed, slow_speed) = watch::channel(Speed::Full);
    let begun = Instant::now();
    for number in 0..members {
        let at = number % cluster.len();
        let via = if number < slow {
            Some(throttled_proxy(cluster.node(at).address.clone(), slow_speed.clone()).await)
        } else {
            None
        };
        crowd.enter(&format!("listed-{number}"), "many", at, via);
        if number.is_multiple_of(ENTER_AT_ONCE) {
            sleep(PAUSE).await;
        }
    }
    crowd.all_are_in(PATIENCE).await;
    println!("{members} members joined in {:.1?}; {slow} read one byte per second from now on", begun.elapsed());
    let _entering = crowd.take_delays();
    speed.send_replace(Speed::ByteASecond);
    let pause = EACH_EVERY / u32::try_from(members).expect("a number of members");
    let count = usize::try_from(Duration::from_secs(seconds).as_micros() / pause.as_micros()).expect("a short time");
    let begun = meter.read();
    changes(&crowd, count, pause).await;
    let (used, delays) = (meter.since(&begun), crowd.take_delays());
    println!(
        "{count} changes, {} delivered; {:.1} µs of server CPU time each; p50 {:.1?}, p99 {:.1?}; {} KiB of memory on all nodes",
        delays.len(),
        micros_each(used, delays.len()),
        at_percent(&delays, 50),
        at_percent(&delays, 99),
        meter.memory_kib()
    );
    speed.send_replace(Speed::Full);
    let mut history = crowd.settle(&cluster.service(0), PATIENCE).await;
    // Whoever reads too slowly is closed after 30 s, and learns of it only now. That is no fault.
    let away = Absence { from: 0, to: history.end };
    history.views.iter_mut().take(slow).for_each(|view| view.absences.push(away));
    let home = history.lists.get("many");
    let equal = history.views.iter().filter(|view| view.list.is_some() && view.list.as_ref() == home).count();
    println!("{equal} of {members} have the same members and states as the home");
    let summary = check_rooms(&history);
    println!("{summary}");
    equal == members && summary.finding() == Finding::Holds
}

/// Runs the whole measurement. Returns whether everything held.
pub(crate) async fn run(members: usize, slow: usize, seconds: u64) -> bool {
    allow_files(members * 2 + FILES_BESIDE);
    let slow = slow.min(members);
    // A slow reader that comes back is there twice until its old session ends.
    let most = members + slow + FEW;
    let plan = ProcessCluster::plan(3).set("presence.visibility", "everyone").set("limits.room_members", most);
    let cluster = plan.start().await;
    let meter = Meter::of((0..cluster.len()).map(|at| cluster.node(at).process()).collect()).await;
    few(&cluster, &meter).await;
    friends(&cluster, &meter).await;
    many(&cluster, &meter, members, slow, seconds).await
}
