//! A cluster of real processes, one for each node, started as an operator would.
//!
//! The first node founds the cluster; the others get the addresses of all nodes and join. Each node keeps its ports and its directory over
//! kills and restarts. All processes end with the test, even if it panics.

use super::{
    cluster_status::StatusAnswer,
    node_host::{NodeHost, secret},
    reaper::Reaper,
    server::{FailedStart, Launch, Server},
};
use crate::{
    clients::{
        client::{Client, Reply},
        token::Claims,
    },
    wait::{OnPanic, eventually_within},
};
use std::{
    fs,
    path::PathBuf,
    process::ExitStatus,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The default number of partitions: more than there are nodes, but few enough for a quick start.
pub const PARTITIONS: u16 = 8;
/// How long a small cluster may take to form or to become whole again. Only failures take this long.
pub const FORMING_MAX: Duration = Duration::from_secs(60);

/// How to start the nodes of a cluster.
#[derive(Debug, Clone)]
pub struct ClusterPlan {
    nodes: usize,
    launch: Launch,
    places: Vec<NodeHost>,
    beside_others: bool,
}

impl ClusterPlan {
    /// Changes a setting of every node, by its dotted name.
    #[must_use]
    pub fn set(mut self, name: &str, value: impl ToString) -> Self {
        self.launch = self.launch.set(name, value);
        self
    }

    /// Runs this binary instead of the one under test.
    #[must_use]
    pub fn program(mut self, program: PathBuf) -> Self {
        self.launch.program = Some(program);
        self
    }

    /// Assigns these places to the first nodes, in order. Later nodes get ordinary places on the host.
    #[must_use]
    pub fn on(mut self, places: Vec<NodeHost>) -> Self {
        self.places = places;
        self
    }

    /// Does not wait for other clusters of this process. For clusters in tests that do not time elections.
    pub fn beside_others(mut self) -> Self {
        self.beside_others = true;
        self
    }

    /// Starts all nodes at once and waits until the cluster is formed.
    ///
    /// # Panics
    /// If it does not form.
    pub async fn start(self) -> ProcessCluster {
        let mut cluster = self.prepare().await;
        if cluster.len() == 1 {
            // A lone founder waits for former peers unless it generates the key.
            fs::remove_file(cluster.keys.join("cluster.key")).expect("the key");
        }
        (0..cluster.len()).for_each(|at| cluster.awake(at));
        cluster.get_ready();
        cluster.await_formed(FORMING_MAX).await;
        cluster
    }

    /// Prepares all nodes without starting them. Waits while as many clusters of this test process run as may at once.
    ///
    /// # Panics
    /// If the directories cannot be created.
    pub async fn prepare(self) -> ProcessCluster {
        let turn = if self.beside_others { None } else { Some(take_turn().await) };
        let keys = tempfile::Builder::new().prefix("rollcall-test-").tempdir().expect("a directory").keep();
        let reaper = Reaper::new(&keys);
        let secret = secret(1);
        fs::write(keys.join("auth.key"), format!("{secret}\n")).expect("a key");
        fs::write(keys.join("cluster.key"), format!("{}\n", self::secret(2))).expect("a key");
        let (launch, places, nodes) = (self.launch, self.places, Vec::new());
        let mut cluster = ProcessCluster { launch, places, keys, secret, nodes, _reaper: reaper, _turn: turn };
        (0..self.nodes).for_each(|_| cluster.prepare_another());
        cluster
    }
}

/// How many clusters of a test process run at once. They mostly wait, but more would compete for the processor and miss their elections.
const AT_ONCE: usize = 3;

/// Waits until another cluster may run in this process. It runs for as long as it holds the permit.
pub(crate) async fn take_turn() -> SemaphorePermit<'static> {
    static TURNS: Semaphore = Semaphore::const_new(AT_ONCE);
    TURNS.acquire().await.expect("the semaphore is never closed")
}

/// A node, its name, and the address where other nodes reach it.
#[derive(Debug)]
struct ClusterNode {
    name: String,
    peer: String,
    server: Server,
}

/// A cluster of processes. Nodes are counted from 0; the node at 0 is called `n1`.
#[derive(Debug)]
pub struct ProcessCluster {
    launch: Launch,
    places: Vec<NodeHost>,
    /// The directory with the keys that all nodes share.
    pub keys: PathBuf,
    secret: String,
    nodes: Vec<ClusterNode>,
    _reaper: Reaper,
    _turn: Option<SemaphorePermit<'static>>,
}

impl ProcessCluster {
    /// Plans a cluster of `nodes` nodes. Tests can then change its settings.
    #[must_use]
    pub fn plan(nodes: usize) -> ClusterPlan {
        let launch = Launch::default().set("cluster.partitions", PARTITIONS);
        ClusterPlan { nodes, launch, places: Vec::new(), beside_others: false }
    }

    /// Starts a cluster of `nodes` nodes and waits until it is formed.
    pub async fn of(nodes: usize) -> Self {
        Self::plan(nodes).start().await
    }

    /// Prepares one more node without starting it. Names are numbered in order.
    fn prepare_another(&mut self) {
        let name = format!("n{}", self.nodes.len() + 1);
        let place = self.places.get(self.nodes.len()).cloned().unwrap_or_else(NodeHost::here);
        let peer = place.peer.clone();
        // These are set through the environment, and the last value wins. So a test can still give a node another name or key.
        let launch = self.launch.clone().on(place).auth_key(&self.keys.join("auth.key"));
        let launch = launch.set("node.name", &name).set("cluster.key_file", self.keys.join("cluster.key").display());
        self.nodes.push(ClusterNode { name, peer, server: launch.prepare() });
    }

    /// Changes how the node at `at` is started, from its next start on.
    pub fn relaunch(&mut self, at: usize, change: impl FnOnce(Launch) -> Launch) {
        self.nodes[at].server.relaunch(change);
    }

    /// Starts the process at `at` without waiting for it. The first node founds the cluster, the others join it.
    ///
    /// # Panics
    /// If the program cannot be started.
    pub fn awake(&mut self, at: usize) {
        if at > 0 {
            let join = self.nodes.iter().map(|n| n.peer.as_str()).collect::<Vec<_>>().join(",");
            self.nodes[at].server.rejoin(&join);
        }
        self.nodes[at].server.awake();
    }

    /// Waits until every running node serves.
    ///
    /// # Panics
    /// If a node does not.
    pub fn get_ready(&mut self) {
        for node in self.nodes.iter_mut().filter(|n| n.server.is_running()) {
            if let Err(refusal) = node.server.get_ready() {
                panic!("{} did not start ({:?}):\n{}", node.name, refusal.status, refusal.printed);
            }
        }
    }

    /// How many nodes there are, running or not.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether there are no nodes. Clippy wants this beside `len`.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The name of the node at `at`.
    #[must_use]
    pub fn name(&self, at: usize) -> &str {
        &self.nodes[at].name
    }

    /// The address where other nodes reach the node at `at`.
    #[must_use]
    pub fn peer(&self, at: usize) -> &str {
        &self.nodes[at].peer
    }

    /// The place of the node with this name.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn place(&self, name: &str) -> usize {
        self.nodes.iter().position(|n| n.name == name).unwrap_or_else(|| panic!("no node {name:?}"))
    }

    /// The node at `at`.
    #[must_use]
    pub fn node(&self, at: usize) -> &Server {
        &self.nodes[at].server
    }

    /// The node at `at`, so that the caller can start and stop it.
    pub fn server(&mut self, at: usize) -> &mut Server {
        &mut self.nodes[at].server
    }

    /// The places of the running nodes.
    #[must_use]
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| self.nodes[*at].server.is_running()).collect()
    }

    /// The `host:port` for clients of every running node.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        self.running().into_iter().map(|at| self.nodes[at].server.address.clone()).collect()
    }

    /// The secret that signs tokens.
    #[must_use]
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// Adds a node and waits until it serves. Returns its place.
    ///
    /// # Panics
    /// If it does not serve.
    pub fn join_another(&mut self) -> usize {
        match self.try_join(|launch| launch) {
            Ok(at) => at,
            Err(refusal) => panic!("the node did not join ({:?}):\n{}", refusal.status, refusal.printed),
        }
    }

    /// Like [`join_another`](Self::join_another), but `change` can modify how the node is started. Later options win.
    ///
    /// # Errors
    /// [`FailedStart`] if the node ended instead. It is then removed from this value.
    ///
    /// # Panics
    /// If it neither serves nor ends.
    pub fn try_join(&mut self, change: impl FnOnce(Launch) -> Launch) -> Result<usize, FailedStart> {
        let at = self.begin_join(change);
        let ready = self.nodes[at].server.get_ready();
        ready.inspect_err(|_| drop(self.nodes.pop())).map(|()| at)
    }

    /// Starts a further node without waiting for it; `change` can modify how it is started. Returns its place.
    pub fn begin_join(&mut self, change: impl FnOnce(Launch) -> Launch) -> usize {
        self.prepare_another();
        let at = self.nodes.len() - 1;
        self.nodes[at].server.relaunch(change);
        self.awake(at);
        at
    }

    /// Kills a node without warning.
    pub fn kill9(&mut self, at: usize) {
        self.nodes[at].server.kill9();
    }

    /// Asks a node to stop and waits for its end.
    ///
    /// # Panics
    /// If it does not end.
    pub fn terminate(&mut self, at: usize) -> ExitStatus {
        self.nodes[at].server.terminate()
    }

    /// Kills a node without warning and deletes its data.
    pub fn wipe(&mut self, at: usize) {
        self.nodes[at].server.wipe();
    }

    /// Kills a node and starts it again with the same ports and directory. Waits until it serves.
    ///
    /// # Panics
    /// If it does not serve.
    pub fn restart(&mut self, at: usize) {
        if let Err(refusal) = self.try_restart(at) {
            panic!("{} did not start again ({:?}):\n{}", self.name(at), refusal.status, refusal.printed);
        }
    }

    /// Like [`restart`](Self::restart), for a node that may refuse to start.
    ///
    /// # Errors
    /// [`FailedStart`] if it ended instead.
    pub fn try_restart(&mut self, at: usize) -> Result<(), FailedStart> {
        self.nodes[at].server.kill9();
        self.awake(at);
        self.nodes[at].server.get_ready()
    }

    /// Kills all nodes at once and starts them again together.
    ///
    /// # Panics
    /// If they do not serve again.
    pub fn restart_all(&mut self) {
        self.nodes.iter_mut().for_each(|n| n.server.kill9());
        (0..self.nodes.len()).for_each(|at| self.awake(at));
        self.get_ready();
    }

    /// A client of the node at `at`.
    #[must_use]
    pub fn client(&self, at: usize, id: &str, scope: &str) -> Client {
        Client::new(&self.nodes[at].server.address, id, Claims::of(id).with("scope", scope).sign(&self.secret))
    }

    /// A new user at the node at `at`, with an id that no other test uses.
    #[must_use]
    pub fn person(&self, at: usize, stem: &str) -> Client {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        self.client(at, &format!("{stem}-{:04}", NEXT.fetch_add(1, Ordering::Relaxed)), "user")
    }

    /// The same user at another node.
    #[must_use]
    pub fn elsewhere(&self, user: &Client, at: usize) -> Client {
        self.client(at, &user.id, "user")
    }

    /// A client with the scope `service`, which may act for every user.
    #[must_use]
    pub fn service(&self, at: usize) -> Client {
        self.client(at, "the-service", "service")
    }

    /// A client with the scope `admin`, which may see and change the cluster.
    #[must_use]
    pub fn admin(&self, at: usize) -> Client {
        self.client(at, "the-admin", "admin")
    }

    /// Asks the node at `via` to drain the node at `at`.
    pub async fn drain(&self, via: usize, at: usize) -> Reply {
        self.admin(via).send("POST", &format!("/v1/cluster/nodes/{}/drain", self.name(at)), &[], None).await
    }

    /// Asks the node at `via` to remove the node at `at`.
    pub async fn remove(&self, via: usize, at: usize) -> Reply {
        self.admin(via).delete(&format!("/v1/cluster/nodes/{}", self.name(at))).await
    }

    /// The cluster status of the node at `at`, or `None` if the node cannot answer.
    pub async fn status(&self, at: usize) -> Option<StatusAnswer> {
        StatusAnswer::ask(&self.admin(at)).await
    }

    /// Waits until the status of the node at `at` fulfils `wanted`.
    ///
    /// # Panics
    /// If it does not within the deadline; prints the last status.
    pub async fn until_status(&self, at: usize, what: &str, wanted: impl Fn(&StatusAnswer) -> bool) -> StatusAnswer {
        StatusAnswer::until(&self.admin(at), FORMING_MAX, what, wanted).await
    }

    /// Waits until every running node reports that the running nodes have [formed](StatusAnswer::formed_after_faults) a cluster.
    ///
    /// # Panics
    /// If this does not happen within `deadline`; prints what is missing, and what the nodes have logged about it.
    pub async fn await_formed(&self, deadline: Duration) {
        let running = self.running();
        let members: Vec<&str> = running.iter().map(|at| self.name(*at)).collect();
        let admins: Vec<Client> = running.iter().map(|at| self.admin(*at)).collect();
        let _explain = OnPanic(|| running.iter().for_each(|at| self.print_forming_log(*at)));
        let disturbed = self.nodes.iter().filter(|node| node.server.is_disturbed.load(Ordering::Relaxed));
        let disturbed: Vec<&str> = disturbed.map(|node| node.name.as_str()).collect();
        StatusAnswer::until_formed(&admins, &members, &disturbed, deadline).await;
    }

    /// Prints the last log lines of the node at `at` that can explain why the cluster does not form. The whole logs follow when the nodes
    /// are dropped, but a report of a failed test may cut them off.
    fn print_forming_log(&self, at: usize) {
        const TOPICS: [&str; 5] = ["leadership", "panicked", "a peer", "placement leader", "clock"];
        const LINES_MAX: usize = 5;
        let log = self.node(at).output().err();
        let lines: Vec<&str> = log.lines().filter(|line| TOPICS.iter().any(|topic| line.contains(topic))).collect();
        for line in &lines[lines.len().saturating_sub(LINES_MAX)..] {
            eprintln!("{}: {line}", self.name(at));
        }
    }

    /// The place of the user's home node, as the node at `via` reports it.
    ///
    /// # Panics
    /// If no home is known within the deadline.
    pub async fn home_of(&self, via: usize, user: &str) -> usize {
        let admin = self.admin(via);
        let leader = eventually_within(FORMING_MAX, "a home", async || {
            let located = admin.try_send("GET", &format!("/v1/cluster/locate/{user}"), &[], None).await.ok()?;
            if located.status == 200 { located.json()["leader"].as_str().map(ToOwned::to_owned) } else { None }
        })
        .await;
        self.place(&leader)
    }

    /// A new user whose home is the node at `home`, as a client of the node at `at`.
    pub async fn person_at_home(&self, at: usize, stem: &str, home: usize) -> Client {
        loop {
            let user = self.person(at, stem);
            if self.home_of(at, &user.id).await == home {
                return user;
            }
        }
    }
}
