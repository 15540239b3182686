//! Rooms that lose their home, a node full of members, both in one, or a link, while their members change their state.

use rollcall_node::admin::open_files;
use rollcall_tests::{
    Client, Cut, Endpoints, FORMING_MAX, HttpCluster, ProcessCluster, StatusAnswer, eventually,
    history::{RoomCrowd, RoomPlan},
    invariants::{Finding, check_rooms},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The grace of nodes with default settings.
const GRACE: Duration = Duration::from_secs(15);
/// How much later the others must have been told that a member of a dead node left: first the node is found to be dead, and perhaps the
/// room has a new home, which counts the grace anew.
const LATE: Duration = Duration::from_secs(25);
/// The pause between two changes.
const PAUSE: Duration = Duration::from_millis(10);
/// How long members change their state before and after each fault.
const CALM: Duration = Duration::from_secs(5);
/// How long a link is cut.
const CUT_FOR: Duration = Duration::from_secs(20);
const PATIENCE: Duration = Duration::from_secs(60);

/// Which node is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    /// The room's home, where no member is connected.
    Home,
    /// Another node, with members.
    Members,
    /// The room's home, with members.
    Both,
}

/// The members of a room, and those who die with their node.
struct Load {
    crowd: RoomCrowd,
    living: Vec<usize>,
    mortal: Vec<usize>,
    changes: usize,
}

impl Load {
    /// Lets members enter at these nodes. Half of those at the node `mortals_at` will die with it; the others will go on elsewhere.
    async fn begin(
        endpoints: &Endpoints,
        room: &str,
        members: usize,
        places: &[usize],
        mortals_at: Option<usize>,
    ) -> Self {
        let (ping_every, silence_max) = (Duration::from_secs(1), Duration::from_secs(5));
        let crowd = RoomCrowd::new(endpoints, RoomPlan { grace: GRACE, late: LATE, ping_every, silence_max });
        let mut load = Self { crowd, living: Vec::new(), mortal: Vec::new(), changes: 0 };
        for number in 0..members {
            let at = places[number % places.len()];
            let entered = load.crowd.enter(&format!("{room}-{number}"), room, at, None);
            let is_mortal = mortals_at == Some(at) && (number / places.len()).is_multiple_of(2);
            if is_mortal { load.mortal.push(entered) } else { load.living.push(entered) }
        }
        load.crowd.all_are_in(PATIENCE).await;
        load
    }

    /// Lets the living change their state for this long.
    async fn goes_on(&mut self, lasting: Duration) {
        let until = Instant::now() + lasting;
        while Instant::now() < until {
            self.crowd.change(self.living[self.changes % self.living.len()]);
            self.changes += 1;
            sleep(PAUSE).await;
        }
    }

    /// Checks what every user was shown, and prints it. Returns whether every guarantee was kept.
    async fn ends(self, name: &str, service: &Client) -> bool {
        let (living, mortal, changes) = (self.living.len(), self.mortal.len(), self.changes);
        let history = self.crowd.settle(service, PATIENCE).await;
        let away = history.views.iter().flat_map(|view| &view.absences).filter(|absence| absence.to <= history.end);
        let longest = Duration::from_micros(away.map(|absence| absence.to - absence.from).max().unwrap_or_default());
        let summary = check_rooms(&history);
        println!(
            "{name}: {living} members stayed and {mortal} were killed, {changes} changes; longest disconnect {longest:.1?}"
        );
        println!("{summary}");
        let is_tried = summary.verdicts.iter().all(|v| v.checked > 0 || (mortal == 0 && v.guarantee.contains("dead")));
        is_tried && summary.finding() == Finding::Holds
    }
}

/// Kills a node under load, and starts it again once the dead must have left.
async fn kill(cluster: &mut ProcessCluster, victim: Victim, members: usize) -> bool {
    let room = format!("kill-{victim:?}").to_lowercase();
    let home = eventually("the room has a home", async || {
        cluster.status(0).await?.home_of_room(&room).map(|name| cluster.place(name))
    })
    .await;
    let all: Vec<usize> = (0..cluster.len()).collect();
    let others: Vec<usize> = all.iter().copied().filter(|at| *at != home).collect();
    let (places, killed, mortals_at) = match victim {
        Victim::Home => (&others, home, None),
        Victim::Members => (&all, others[0], Some(others[0])),
        Victim::Both => (&all, home, Some(home)),
    };
    let mut load = Load::begin(&Endpoints::of(cluster), &room, members, places, mortals_at).await;
    load.goes_on(CALM).await;
    load.mortal.iter().for_each(|member| load.crowd.dies(*member));
    cluster.kill9(killed);
    load.goes_on(GRACE + LATE + CALM).await;
    cluster.restart(killed);
    cluster.await_formed(FORMING_MAX).await;
    load.goes_on(CALM).await;
    load.ends(&format!("kill -9 of {victim:?}"), &cluster.service(killed)).await
}

/// Cuts the link between a room's home and another node. The nodes run in this process, where links can be cut without privileges.
async fn cut(members: usize) -> bool {
    let (cluster, room) = (HttpCluster::plan(3).start().await, "cut-link");
    let (admin, names) = (cluster.admin(0), cluster.names());
    let home = eventually("the room has a home", async || {
        let status = StatusAnswer::ask(&admin).await?;
        let home = status.home_of_room(room)?;
        names.iter().position(|name| name == home)
    })
    .await;
    let mut load = Load::begin(&cluster.endpoints, room, members, &[0, 1, 2], None).await;
    load.goes_on(CALM).await;
    cluster.links.cut(&names[home], &names[(home + 1) % names.len()], Cut::Silent);
    load.goes_on(CUT_FOR).await;
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    load.goes_on(CALM).await;
    let holds = load.ends("a cut link of the home", &cluster.client(home, "the-service", "service")).await;
    cluster.stop().await;
    holds
}

/// Runs all faults, one after the other. Returns whether every guarantee was kept in each.
pub(crate) async fn run(members: usize) -> bool {
    open_files::raise();
    let mut holds = true;
    {
        let mut cluster = ProcessCluster::of(3).await;
        for victim in [Victim::Home, Victim::Members, Victim::Both] {
            holds &= kill(&mut cluster, victim, members).await;
        }
    }
    holds & cut(members).await
}
