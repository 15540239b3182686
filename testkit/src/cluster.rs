//! Several nodes of one cluster in one process, linked by the in-memory network or by sockets.
//!
//! In a test with `start_paused = true`, they run in virtual time: see [`crate::time`]. Sockets need real time.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::{
    network::Network,
    proxy::Links,
    time::{self, DEADLINE, until},
};
use rollcall_cluster::{
    BatchPhase, Cluster, Dial, DiskPace, Environment, NoObserver, NoPresence, Options, Role, StartError, WallClock,
};
use rollcall_presence::{
    Activity, Command, Device, Intent, MemberState, NodeName, PartitionId, Placement, Release, SessionId, SessionSpec,
    UserId, partition_of,
};
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// The numbers of nodes are below this.
const NUMBERS: usize = 8;

/// The name of node `n`.
pub fn node(n: u64) -> NodeName {
    NodeName::new(&format!("n{n}")).unwrap()
}

/// The address of node `n` in the in-memory network.
pub fn address(n: u64) -> String {
    format!("n{n}:7701")
}

/// Opens the HTTP session with this number.
pub fn open_session(n: u64) -> Intent {
    SessionSpec::Http(
        SessionId::new(&format!("session{n}")).unwrap(),
        Device::new("web").unwrap(),
        Activity::Active.into(),
    )
    .into()
}

/// The nodes by number. Node 1 bootstraps the cluster.
pub struct TestCluster {
    /// Links the nodes, unless sockets do.
    pub network: Arc<Network>,
    /// Has a data directory for each node.
    pub dir: tempfile::TempDir,
    /// The number of partitions.
    pub partitions: u16,
    /// The running nodes.
    pub nodes: Mutex<BTreeMap<u64, Arc<Cluster>>>,
    /// See [`Options`].
    pub replace_after_ms: u64,
    /// See [`Options`].
    pub erase_within_s: u64,
    /// See [`Environment`].
    pub snapshot_entries: Option<u64>,
    /// See [`Environment`].
    pub retained_log_bytes: Option<u64>,
    /// The proxies that nodes dial, if they are linked by sockets and a test shapes their links.
    pub proxies: Option<Links>,
    /// The time of the next command.
    clock: AtomicU64,
    /// The correct time.
    pub wall_clock: WallClock,
    /// How far the wall clock of each node is ahead, ms.
    ahead_ms: Arc<[AtomicU64; NUMBERS]>,
    /// The ports that the nodes listen on, if they are linked by sockets. Each stays bound without listening: a node can still
    /// listen there, but the kernel gives the port to no other test while the node is stopped.
    ports: Option<Vec<tokio::net::TcpSocket>>,
}

impl TestCluster {
    /// A cluster without running nodes.
    pub fn new(partitions: u16) -> Self {
        if let Ok(filter) = tracing_subscriber::EnvFilter::try_from_default_env() {
            let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
        }
        Self {
            network: Network::new(),
            dir: tempfile::tempdir().unwrap(),
            partitions,
            nodes: Mutex::default(),
            replace_after_ms: 300_000,
            erase_within_s: 86_400,
            snapshot_entries: None,
            retained_log_bytes: None,
            proxies: None,
            clock: AtomicU64::new(1_700_000_000_000),
            wall_clock: time::wall_clock(),
            ahead_ms: Arc::default(),
            ports: None,
        }
    }

    /// Like [`TestCluster::new`], but the nodes are linked by sockets on this machine.
    pub fn over_sockets(partitions: u16) -> Self {
        let reserve = |_| {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.set_reuseaddr(true).unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket
        };
        Self { ports: Some((0..NUMBERS).map(reserve).collect()), ..Self::new(partitions) }
    }

    /// Where the other nodes reach node `n`.
    pub fn address_of(&self, n: u64) -> String {
        self.ports
            .as_ref()
            .map_or_else(|| address(n), |ports| ports[usize::try_from(n).unwrap()].local_addr().unwrap().to_string())
    }

    /// The options of node `n`, which joins through the nodes in `join`.
    pub fn options(&self, n: u64, join: &[u64]) -> Options {
        let mut options = Options::new(self.dir.path().join(format!("n{n}")), node(n));
        options.partitions = self.partitions;
        options.heartbeat_ms = 100;
        options.election_ms = 300;
        options.join = join.iter().map(|n| self.address_of(*n)).collect();
        options.join_timeout_ms = 20_000;
        match &self.ports {
            Some(_) => options.peer_listen = self.address_of(n).parse().unwrap(),
            None => options.peer_advertise = Some(address(n)),
        }
        options.replace_after_ms = self.replace_after_ms;
        options.erase_within_s = self.erase_within_s;
        options
    }

    /// The options of node `n` as a release that serves with these protocol versions. Node 1 bootstraps the cluster.
    pub fn options_of_release(&self, n: u64, protocols: RangeInclusive<u16>) -> Options {
        let version = Release { version: "0.0.0", commit: None, protocol: *protocols.end() }.label();
        Options { protocols, version, ..self.options(n, if n == 1 { &[] } else { &[1, 2] }) }
    }

    /// The options of a node that is linked by sockets and has a new port. The nodes that it joins have new ports too.
    pub fn moved(&self, n: u64, join: &[u64]) -> Options {
        let mut options = self.options(n, &join.iter().map(|n| n + 4).collect::<Vec<_>>());
        options.peer_listen = self.address_of(n + 4).parse().unwrap();
        options
    }

    /// The links, the clock and the disk of node `n`, for a test that starts it itself. `key` is its cluster key.
    pub fn environment(&self, n: u64, key: &[u8]) -> Environment {
        let (clock, ahead_ms) = (Arc::clone(&self.wall_clock), Arc::clone(&self.ahead_ms));
        let dial = self.proxies.clone().map(|proxies| -> Dial {
            Arc::new(move |to: &NodeName, address: &str| proxies.dial(node(n).as_str(), to.as_str(), address))
        });
        // A sync takes some time, or a loop of writes would keep virtual time from advancing.
        let pace: DiskPace = Arc::new(|phase| Ok(Duration::from_millis((phase == BatchPhase::Sync).into())));
        Environment {
            dial,
            link: self.ports.is_none().then(|| self.network.link_factory(&address(n), key)),
            pace: time::is_virtual().then_some(pace),
            wall_clock: Some(Arc::new(move || clock() + ahead_ms[n as usize].load(Ordering::SeqCst))),
            snapshot_entries: self.snapshot_entries,
            retained_log_bytes: self.retained_log_bytes,
            ..Environment::default()
        }
    }

    /// Sets the wall clock of node `n` ahead. Its timers are not affected.
    pub fn set_clock(&self, n: u64, ahead: Duration) {
        self.ahead_ms[n as usize].store(ahead.as_millis().try_into().unwrap(), Ordering::SeqCst);
    }

    /// Adds a node that the test has started itself.
    pub fn adopt(&self, n: u64, cluster: &Arc<Cluster>) {
        self.nodes.lock().unwrap().insert(n, Arc::clone(cluster));
    }

    /// Starts node `n` with these options and this cluster key.
    ///
    /// # Errors
    /// Why it did not start.
    pub async fn try_start(&self, n: u64, options: Options, key: &[u8]) -> Result<Arc<Cluster>, StartError> {
        let (options, environment) =
            (Options { cluster_keys: vec![key.to_vec()], ..options }, self.environment(n, key));
        let cluster = Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), environment).await?;
        self.adopt(n, &cluster);
        Ok(cluster)
    }

    /// Starts a node. Node 1 bootstraps the cluster, and the others join it.
    pub async fn start(&self, n: u64) -> Arc<Cluster> {
        let join: &[u64] = if n == 1 { &[] } else { &[1, 2] };
        self.try_start(n, self.options(n, join), b"key").await.unwrap()
    }

    /// The running node `n`.
    pub fn get(&self, n: u64) -> Arc<Cluster> {
        Arc::clone(&self.nodes.lock().unwrap()[&n])
    }

    /// All running nodes.
    pub fn running(&self) -> Vec<Arc<Cluster>> {
        self.nodes.lock().unwrap().values().cloned().collect()
    }

    /// Detaches a node at once, as if it were killed, and then stops it.
    pub async fn kill(&self, n: u64) {
        self.network.detach(&node(n));
        self.stop(n).await;
    }

    /// Stops a node.
    pub async fn stop(&self, n: u64) {
        let gone = self.nodes.lock().unwrap().remove(&n).unwrap();
        gone.stop().await;
    }

    /// Stops all nodes.
    pub async fn stop_all(&self) {
        let all: Vec<u64> = self.nodes.lock().unwrap().keys().copied().collect();
        for n in all {
            self.stop(n).await;
        }
    }

    /// The newest placement that any running node knows.
    pub fn placement(&self) -> Arc<Placement> {
        let all = self.running().into_iter().map(|cluster| cluster.placement().borrow().clone());
        all.max_by_key(|placement| placement.epoch).unwrap()
    }

    /// The running node that is the home of a partition. If several are, the one with the highest term.
    pub fn home(&self, id: PartitionId) -> Option<(NodeName, u64)> {
        let homes = self.running().into_iter().filter_map(|cluster| {
            let role = cluster.partition(id).role().borrow().clone();
            match role {
                Role::Leader { term } => Some((cluster.identity().node.clone(), term)),
                Role::Follower { .. } => None,
            }
        });
        homes.max_by_key(|(_, term)| *term)
    }

    /// Lists what differs from a cluster with `up` nodes that are up, and with `voters` and `learners` in each partition.
    pub fn pending_changes(&self, up: usize, voters: usize, learners: usize) -> Vec<String> {
        let placement = self.placement();
        let mut wrong = Vec::new();
        let is_up = placement.members.values().filter(|member| member.state == MemberState::Up).count();
        if is_up != up {
            wrong.push(format!("{is_up} members are up: {:?}", placement.members));
        }
        let mut led: BTreeMap<NodeName, usize> = BTreeMap::new();
        for (id, at) in placement.assignments() {
            if at.target.is_some() || at.voters.len() != voters || at.learners.len() != learners {
                wrong.push(format!("{id}: {at:?}"));
                continue;
            }
            match self.home(id) {
                Some((home, _)) if Some(&home) == at.leader.as_ref() => *led.entry(home).or_default() += 1,
                home => wrong.push(format!("{id} is led by {home:?}, not {:?}", at.leader)),
            }
            for cluster in self.running() {
                let name = &cluster.identity().node;
                if cluster.partition(id).is_hosted() != at.is_hosted_by(name) {
                    wrong.push(format!("{id} is held by {name}: {}", cluster.partition(id).is_hosted()));
                }
            }
        }
        wrong
    }

    /// Waits until [`TestCluster::pending_changes`] lists nothing.
    pub async fn settled(&self, up: usize, voters: usize, learners: usize) {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let wrong = self.pending_changes(up, voters, learners);
            if wrong.is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "not in time: {wrong:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the placement group has `voters`. It grows independently of the partitions, and tolerates fewer failures until then.
    pub async fn until_placement_voters(&self, voters: usize) {
        let has_grown = || self.running().iter().all(|cluster| cluster.placement_voter_count() == Some(voters));
        until("the placement group has its voters", has_grown).await;
    }

    /// How many partitions each running node leads.
    pub fn led(&self) -> BTreeMap<NodeName, usize> {
        let mut led: BTreeMap<NodeName, usize> =
            self.running().iter().map(|cluster| (cluster.identity().node.clone(), 0)).collect();
        for id in (0..self.partitions).map(PartitionId) {
            if let Some((home, _)) = self.home(id) {
                *led.entry(home).or_default() += 1;
            }
        }
        led
    }

    /// Opens a session for `user` at its home, and retries until it is acknowledged.
    pub async fn write(&self, user: u64) {
        let name = UserId::new(&format!("user{user}")).unwrap();
        self.propose(&name, open_session(user)).await;
    }

    /// Proposes `intent` at the home of `name`, and retries until it is acknowledged.
    pub async fn propose(&self, name: &UserId, intent: Intent) {
        let id = partition_of(name, self.partitions);
        let deadline = Instant::now() + DEADLINE;
        loop {
            for cluster in self.running() {
                let role = cluster.partition(id).role().borrow().clone();
                let Role::Leader { term } = role else { continue };
                let at = self.clock.fetch_add(1, Ordering::Relaxed);
                let command = Command { user: name.clone(), term, at, key: None, intent: intent.clone() };
                if let Ok(outcome) = cluster.partition(id).propose(command).await
                    && outcome.reply.is_ok()
                {
                    return;
                }
            }
            assert!(Instant::now() < deadline, "{name} could not write");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// The users from 0 to `count` that the home of their partition does not know.
    pub fn missing(&self, count: u64) -> Vec<u64> {
        let is_missing = |user: &u64| {
            let name = UserId::new(&format!("user{user}")).unwrap();
            let id = partition_of(&name, self.partitions);
            let Some((home, _)) = self.home(id) else { return true };
            let home = self.running().into_iter().find(|cluster| cluster.identity().node == home).unwrap();
            home.partition(id).read(|view| view.record(&name).unwrap().is_none()).unwrap_or(true)
        };
        (0..count).filter(is_missing).collect()
    }

    /// Waits until each partition has a home among the running nodes.
    pub async fn all_led(&self) {
        until("every partition has a home", || (0..self.partitions).all(|id| self.home(PartitionId(id)).is_some()))
            .await;
    }
}
