//! No false exit and no lost exit when nodes are killed.
//!
//! Every user is in rooms of every home, so one kill covers a room's home, a user's node and both at once.

use super::{Backend, CALLS, PING_INTERVAL_MS, connect, enter, join, turn_invisible};
use futures::future::join_all;
use rollcall_tests::{DEADLINE, ProcessCluster, Socket, eventually, eventually_within, room_events::RoomModel};
use std::time::{Duration, Instant};

/// Covers a failover or a restart. If a loaded machine needs longer, the users who return late may be reported absent.
const GRACE: Duration = Duration::from_secs(8);
/// The node of the users who lose their connection.
const VICTIM: usize = 2;
const STAYING: [&str; 2] = ["stays", "stays-invisible"];
const RETURNING: [&str; 3] = ["resumes", "resumes-invisible", "starts-over"];
const VANISHING: [&str; 2] = ["vanishes", "vanishes-invisible"];

/// A cluster whose receiver knows all members.
struct Scene {
    cluster: ProcessCluster,
    backend: Backend,
    /// One room of each home, with all users.
    shared: Vec<String>,
    /// One room of each home with only the vanishing users, so that no surviving node knows of it.
    deserted: Vec<String>,
    sockets: Vec<(&'static str, Socket)>,
}

impl Scene {
    async fn start() -> Self {
        let backend = Backend::accepting().await;
        let plan = ProcessCluster::plan(3).set("webhooks", backend.setting(&CALLS));
        let plan = plan.set("presence.grace_ms", GRACE.as_millis()).set("presence.ping_interval_ms", PING_INTERVAL_MS);
        let cluster = plan.start().await;
        let (shared, deserted) = (rooms_by_home(&cluster, "shared").await, rooms_by_home(&cluster, "deserted").await);
        backend.until_synced(1).await;
        let (everyone, mut sockets) = ([&STAYING[..], &RETURNING, &VANISHING].concat(), Vec::new());
        for &user in &everyone {
            let node = cluster.node(if STAYING.contains(&user) { 0 } else { VICTIM });
            if user.ends_with("invisible") {
                turn_invisible(node, user).await;
            }
            let mut socket = enter(node, user, &shared).await;
            if VANISHING.contains(&user) {
                join(&mut socket, &deserted).await;
            }
            sockets.push((user, socket));
        }
        for (shared, deserted) in shared.iter().zip(&deserted) {
            backend.until_users(shared, &everyone).await;
            backend.until_users(deserted, &VANISHING).await;
        }
        Self { cluster, backend, shared, deserted, sockets }
    }

    /// Reconnects these users to the second node. Returns their sockets, and those who rejoined within the grace period.
    async fn rejoin(&self, users: &[&str], killed: Instant) -> (Vec<Socket>, Vec<&'static str>) {
        let returning = self.sockets.iter().filter(|(user, _)| users.contains(user));
        let rejoined = join_all(returning.map(|(user, previous)| async move {
            let mut socket =
                connect(self.cluster.node(1), user, (*user != "starts-over").then(|| previous.resume())).await;
            join(&mut socket, &self.shared).await;
            (socket, (killed.elapsed() < GRACE).then_some(*user))
        }));
        let (sockets, in_time): (Vec<Socket>, Vec<Option<&'static str>>) = rejoined.await.into_iter().unzip();
        (sockets, in_time.into_iter().flatten().collect())
    }

    /// Checks that a read during the grace period is stale, since the invisible members of a lost node are missing.
    async fn assert_stale(&self, killed: Instant) {
        let reply = self.cluster.service(0).get(&format!("/v1/rooms/{}?invisible=true", self.deserted[0])).await;
        if reply.status == 200 && killed.elapsed() < GRACE {
            assert!(reply.json()["stale"] == true || reply.json()["total"] == VANISHING.len(), "{reply:?}");
        }
    }

    /// Waits until every grace period is over. The receiver must then hold the truth, and have seen no exit of `protected`.
    async fn assert_truth(&self, protected: &[&str]) {
        let service = self.cluster.service(0);
        // After a cluster start, grace periods pause for four periods.
        eventually_within(DEADLINE + 4 * GRACE, "rooms are fresh", async || {
            let reply = service.get("/v1/rooms").await;
            (reply.status == 200 && reply.json()["stale"] == false).then_some(())
        })
        .await;
        let remaining = [&STAYING[..], &RETURNING].concat();
        for (shared, deserted) in self.shared.iter().zip(&self.deserted) {
            self.backend.until_users(shared, &remaining).await;
            self.backend.until_users(deserted, &[]).await;
        }
        // This join follows any exit that came along with those of the vanished users.
        let _last = enter(self.cluster.node(0), "last", &self.shared).await;
        for room in &self.shared {
            self.backend.until_users(room, &[&remaining[..], &["last"]].concat()).await;
        }
        for user in protected {
            assert_eq!(self.backend.exits_of(user), []);
        }
        assert_eq!(RoomModel::of(&self.backend.receiver).freed_by_sync, []);
    }
}

/// For each node, a room whose home it is.
pub(super) async fn rooms_by_home(cluster: &ProcessCluster, stem: &str) -> Vec<String> {
    eventually("every node is a home", async || {
        let status = cluster.status(0).await?;
        let room_of = |node: usize| {
            let mut rooms = (0..1_000).map(|number| format!("call-{stem}-{number}"));
            rooms.find(|room| status.home_of_room(room) == Some(cluster.name(node)))
        };
        (0..cluster.len()).map(room_of).collect()
    })
    .await
}

#[tokio::test]
async fn a_killed_node_causes_no_false_exit_and_loses_none() {
    let mut scene = Scene::start().await;
    let room = scene.shared[VICTIM].clone();
    let mut leaver = enter(scene.cluster.node(0), "leaver", &[&room]).await;
    scene.backend.until("the leaver has joined", |model| model.users(&room).contains(&"leaver")).await;
    // The home dies with an exit that it has acknowledged, but may not have replicated.
    leaver.leave(&room).await;
    let killed = Instant::now();
    scene.cluster.kill9(VICTIM);
    let (_sockets, in_time) = scene.rejoin(&RETURNING, killed).await;
    scene.assert_stale(killed).await;
    scene.assert_truth(&[&STAYING[..], &in_time].concat()).await;
}

#[tokio::test]
async fn a_restart_of_the_whole_cluster_causes_no_false_exit_and_loses_none() {
    let mut scene = Scene::start().await;
    let killed = Instant::now();
    scene.cluster.restart_all();
    let (_sockets, in_time) = scene.rejoin(&[&STAYING[..], &RETURNING].concat(), killed).await;
    scene.assert_stale(killed).await;
    scene.assert_truth(&in_time).await;
}
