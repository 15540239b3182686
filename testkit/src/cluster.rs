//! Test helpers: several nodes of one cluster in one process, linked by the in-memory network or by sockets.
#![allow(dead_code, unreachable_pub, reason = "each test file uses a part of it")]

use super::{DEADLINE, until};
use rollcall_cluster::{Cluster, Dial, Environment, NoObserver, NoPresence, Options, Role, StartError, WallClock};
use rollcall_presence::{Command, Intent, MemberState, NodeName, PartitionId, Placement, UserId, partition_of};
use rollcall_testkit::{network::Network, proxy::Links};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

pub fn node(n: u64) -> NodeName {
    NodeName::new(&format!("n{n}")).unwrap()
}

pub fn address(n: u64) -> String {
    format!("n{n}:7701")
}

fn unix_ms() -> u64 {
    u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap()
}

/// The nodes by number. Node 1 bootstraps the cluster.
pub struct TestCluster {
    pub network: Arc<Network>,
    pub dir: tempfile::TempDir,
    pub partitions: u16,
    pub nodes: Mutex<BTreeMap<u64, Arc<Cluster>>>,
    pub replace_after_ms: u64,
    pub erase_within_s: u64,
    pub snapshot_entries: Option<u64>,
    pub retained_log_bytes: Option<u64>,
    /// The proxies that nodes dial, if they are linked by sockets and a test shapes their links.
    pub proxies: Option<Links>,
    pub clock: AtomicU64,
    /// How far the wall clocks of all nodes have jumped forward, ms.
    pub clock_jump_ms: Arc<AtomicU64>,
    /// The ports that the nodes listen on, if they are linked by sockets. Each stays bound without listening: a node can still
    /// listen there, but the kernel gives the port to no other test while the node is stopped.
    ports: Option<Vec<tokio::net::TcpSocket>>,
}

impl TestCluster {
    pub fn new(partitions: u16) -> Self {
        let _ = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_test_writer()
            .try_init();
        Self {
            network: Network::new(),
            dir: tempfile::tempdir().unwrap(),
            partitions,
            nodes: Mutex::default(),
            replace_after_ms: 300_000,
            erase_within_s: 3_600,
            snapshot_entries: None,
            retained_log_bytes: None,
            proxies: None,
            clock: AtomicU64::new(1_700_000_000_000),
            clock_jump_ms: Arc::default(),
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
        Self { ports: Some((0..8).map(reserve).collect()), ..Self::new(partitions) }
    }

    fn address_of(&self, n: u64) -> String {
        self.ports
            .as_ref()
            .map_or_else(|| address(n), |ports| ports[usize::try_from(n).unwrap()].local_addr().unwrap().to_string())
    }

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

    /// The options of a node that is linked by sockets and has a new port. The nodes that it joins have new ports too.
    pub fn moved(&self, n: u64, join: &[u64]) -> Options {
        let mut options = self.options(n, &join.iter().map(|n| n + 4).collect::<Vec<_>>());
        options.peer_listen = self.address_of(n + 4).parse().unwrap();
        options
    }

    pub async fn try_start(&self, n: u64, options: Options, key: &[u8]) -> Result<Arc<Cluster>, StartError> {
        let link = self.ports.is_none().then(|| self.network.link_factory(&address(n), key));
        let clock_jump_ms = Arc::clone(&self.clock_jump_ms);
        let wall_clock: WallClock = Arc::new(move || unix_ms() + clock_jump_ms.load(Ordering::SeqCst));
        let dial = self.proxies.clone().map(|proxies| -> Dial {
            Arc::new(move |to: &NodeName, address: &str| proxies.dial(node(n).as_str(), to.as_str(), address))
        });
        let environment = Environment {
            dial,
            link,
            wall_clock: Some(wall_clock),
            snapshot_entries: self.snapshot_entries,
            retained_log_bytes: self.retained_log_bytes,
            ..Environment::default()
        };
        let options = Options { cluster_keys: vec![key.to_vec()], ..options };
        let cluster = Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), environment).await?;
        self.nodes.lock().unwrap().insert(n, Arc::clone(&cluster));
        Ok(cluster)
    }

    /// Starts a node. Node 1 bootstraps the cluster, and the others join it.
    pub async fn start(&self, n: u64) -> Arc<Cluster> {
        let join: &[u64] = if n == 1 { &[] } else { &[1, 2] };
        self.try_start(n, self.options(n, join), b"key").await.unwrap()
    }

    pub fn get(&self, n: u64) -> Arc<Cluster> {
        Arc::clone(&self.nodes.lock().unwrap()[&n])
    }

    pub fn running(&self) -> Vec<Arc<Cluster>> {
        self.nodes.lock().unwrap().values().cloned().collect()
    }

    /// Detaches a node at once, as if it were killed, and then stops it.
    pub async fn kill(&self, n: u64) {
        self.network.detach(&node(n));
        self.stop(n).await;
    }

    pub async fn stop(&self, n: u64) {
        let gone = self.nodes.lock().unwrap().remove(&n).unwrap();
        gone.stop().await;
    }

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
        let deadline = std::time::Instant::now() + DEADLINE;
        loop {
            let wrong = self.pending_changes(up, voters, learners);
            if wrong.is_empty() {
                return;
            }
            assert!(std::time::Instant::now() < deadline, "not in time: {wrong:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the placement group has `voters`. It grows independently of the partitions, and tolerates fewer failures until then.
    pub async fn until_placement_voters(&self, voters: usize) {
        let has_grown = || self.running().iter().all(|cluster| cluster.placement_voter_count() == Some(voters));
        super::until("the placement group has its voters", has_grown).await;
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
        self.propose(&name, super::open_session(user)).await;
    }

    /// Proposes `intent` at the home of `name`, and retries until it is acknowledged.
    pub async fn propose(&self, name: &UserId, intent: Intent) {
        let id = partition_of(name, self.partitions);
        let deadline = std::time::Instant::now() + DEADLINE;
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
            assert!(std::time::Instant::now() < deadline, "{name} could not write");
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
