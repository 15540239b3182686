//! Three nodes over one store, as if replication took no time. The test decides which node is the home of a partition.

use super::links::StagedLinks;
use crate::standalone::OnlyNode;
use futures::future::BoxFuture;
use rollcall_cluster::{
    Cluster, NoPresence, NotHosted, NotLeader, Observer, Options, Partition, PartitionReport, Peer, ProposeError, Role,
    View, WallClock,
    backup::{BackupPage, BackupReader, ReadBackupError},
};
use rollcall_config::Settings;
use rollcall_node::{
    admin::status::ClusterView,
    home::{
        effective_settings::EffectiveSettings, partition::HomePartition, raft_group::RaftGroup,
        subscriptions::fanout::Fanout,
    },
    process::{
        assembly::{AssembledNode, NodeParts},
        lane::LaneServer,
        service::NodeService,
    },
    time::clock::Clock,
};
use rollcall_presence::{
    Assignment, Command, Member, MemberState, NodeInstance, NodeName, Outcome, PartitionId, Placement, UnixMs, UserId,
    partition_of,
};
use rollcall_testkit::{cluster::TestCluster, network::Network, time};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

pub const DEADLINE: Duration = time::DEADLINE;
pub const PARTITIONS: u16 = 6;

pub fn node_name(index: usize) -> NodeName {
    NodeName::new(&format!("n{}", index + 1)).unwrap()
}

/// A partition's group, as one node sees it.
pub struct SharedGroup {
    inner: Arc<Partition>,
    role: watch::Sender<Role>,
    pub held: AtomicBool,
    pub confirms: AtomicBool,
    /// Whether the leader holds a lease, and so serves reads without confirming it first.
    pub has_lease: AtomicBool,
    /// How often the lease was checked, and how many views were taken.
    pub lease_checks: AtomicU32,
    pub views: AtomicU32,
    /// How many of the next reads panic.
    pub breaks: AtomicU32,
    /// Whether the next attempt to confirm the lease panics.
    pub breaks_confirming: AtomicBool,
    /// How many commands were proposed.
    pub proposed: AtomicU32,
    /// While a test holds this, attempts to confirm the lease wait, and with them all requests to the home.
    pub confirming: tokio::sync::Mutex<()>,
    /// How many such attempts there were.
    pub confirm_requests: AtomicU32,
    /// While a test holds this, proposals wait, and go on in their order.
    pub proposals: tokio::sync::Mutex<()>,
}

impl SharedGroup {
    /// How many receivers there are for changes of the role.
    pub fn watchers(&self) -> usize {
        self.role.receiver_count()
    }

    fn term(&self) -> Result<u64, NotLeader> {
        match &*self.role.borrow() {
            Role::Leader { term } => Ok(*term),
            Role::Follower { leader } => Err(NotLeader { leader: leader.clone() }),
        }
    }
}

impl RaftGroup for SharedGroup {
    fn id(&self) -> PartitionId {
        self.inner.id()
    }

    fn role(&self) -> watch::Receiver<Role> {
        self.role.subscribe()
    }

    fn set_leader_hint(&self, leader: Option<NodeName>) {
        if !self.held.load(Ordering::Relaxed) {
            self.role.send_replace(Role::Follower { leader });
        }
    }

    fn propose(self: Arc<Self>, command: Command) -> BoxFuture<'static, Result<Arc<Outcome>, ProposeError>> {
        let (true, Role::Leader { term }) =
            (self.term().ok() == Some(command.term), self.inner.role().borrow().clone())
        else {
            return Box::pin(std::future::ready(Err(ProposeError::NotLeader { leader: None })));
        };
        self.proposed.fetch_add(1, Ordering::Relaxed);
        if self.proposals.try_lock().is_ok() {
            return self.inner.propose_until_applied(Command { term, ..command });
        }
        Box::pin(async move {
            let _turn = self.proposals.lock().await;
            self.inner.propose_until_applied(Command { term, ..command }).await
        })
    }

    fn is_confirmed(&self) -> bool {
        self.lease_checks.fetch_add(1, Ordering::Relaxed);
        self.has_lease.load(Ordering::Relaxed) && self.term().is_ok()
    }

    fn confirm(&self) -> BoxFuture<'_, Result<u64, NotLeader>> {
        Box::pin(async move {
            assert!(!self.breaks_confirming.swap(false, Ordering::Relaxed), "planned");
            self.confirm_requests.fetch_add(1, Ordering::Relaxed);
            drop(self.confirming.lock().await);
            let term = self.term()?;
            if self.confirms.load(Ordering::Relaxed) { Ok(term) } else { Err(NotLeader { leader: None }) }
        })
    }

    fn view(&self, read: &mut dyn FnMut(&View<'_>)) -> Result<(), NotHosted> {
        self.views.fetch_add(1, Ordering::Relaxed);
        let breaks = self.breaks.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        assert!(breaks.is_err(), "planned");
        if self.held.load(Ordering::Relaxed) { self.inner.read(|view| read(view)) } else { Err(NotHosted) }
    }

    fn begin_backup(&self, backup: u64, alive_until: UnixMs) -> Result<BackupReader, NotHosted> {
        if self.held.load(Ordering::Relaxed) { self.inner.begin_backup(backup, alive_until) } else { Err(NotHosted) }
    }

    fn read_backup(&self, reader: &mut BackupReader) -> Result<BackupPage, ReadBackupError> {
        self.inner.read_backup(reader)
    }

    fn status(&self) -> Option<PartitionReport> {
        self.inner.status().filter(|_| self.held.load(Ordering::Relaxed))
    }
}

/// The runtime's clock. A test can make it skip some time, or break it.
pub struct NodeClock {
    wall: WallClock,
    began: Instant,
    pub missed_ms: AtomicU64,
    pub is_broken: AtomicBool,
}

impl NodeClock {
    pub fn new(cluster: &TestCluster) -> Arc<Self> {
        Arc::new(Self {
            wall: cluster.wall_clock.clone(),
            began: Instant::now(),
            missed_ms: 0.into(),
            is_broken: false.into(),
        })
    }
}

impl Clock for NodeClock {
    fn unix_ms(&self) -> u64 {
        (self.wall)()
    }

    fn monotonic_ms(&self) -> u64 {
        assert!(!self.is_broken.load(Ordering::Relaxed), "planned");
        self.began.elapsed().as_millis() as u64 + self.missed_ms.load(Ordering::Relaxed)
    }
}

/// Passes what was applied to every node.
struct AllFanouts(Vec<Arc<Fanout>>);

impl Observer for AllFanouts {
    fn applied(&self, partition: PartitionId, term: u64, outcomes: &[Arc<Outcome>]) {
        self.0.iter().for_each(|fanout| fanout.applied(partition, term, outcomes));
    }
}

pub struct StagedNode {
    pub instance: NodeInstance,
    pub groups: Vec<Arc<SharedGroup>>,
    pub links: Arc<StagedLinks>,
    pub assembled: AssembledNode,
    pub lane: Arc<LaneServer>,
    pub service: Arc<NodeService>,
    pub clock: Arc<NodeClock>,
    /// The reasons for which the node would have ended its process.
    pub fatal: Arc<Mutex<Vec<String>>>,
}

pub struct Stage {
    pub net: Arc<Network>,
    pub placement: watch::Sender<Arc<Placement>>,
    pub nodes: Vec<StagedNode>,
    /// Has one node, on another network.
    store: TestCluster,
    term: AtomicU64,
}

impl Stage {
    /// Three nodes. The home of partition `p` is node `p % 3`.
    pub async fn new() -> Self {
        Self::with(|_| ()).await
    }

    pub async fn with(change: impl FnOnce(&mut Settings)) -> Self {
        let store = TestCluster::new(PARTITIONS);
        let fanouts: Vec<Arc<Fanout>> = (0..3).map(|_| Arc::default()).collect();
        let (observer, environment) = (Arc::new(AllFanouts(fanouts.clone())), store.environment(1, &[]));
        let options = Options { heartbeat_ms: 200, election_ms: 600, ..store.options(1, &[]) };
        let cluster = Cluster::start_with(options, observer, Arc::new(NoPresence), environment).await.unwrap();
        store.adopt(1, &cluster);
        let mut settings = Settings::default();
        settings.presence.grace_ms = 1_000;
        change(&mut settings);
        let net = Network::new();
        let members = (0..3).map(|i| (node_name(i), member())).collect();
        let everywhere = Assignment { voters: (0..3).map(node_name).collect(), ..Assignment::default() };
        let placement = Placement {
            epoch: 1,
            cluster_id: "stage".into(),
            replication: 3,
            protocol_version: rollcall_presence::PROTOCOL_VERSION,
            members,
            partitions: vec![everywhere; usize::from(PARTITIONS)],
            ..Placement::default()
        };
        let placement = watch::Sender::new(Arc::new(placement));
        let mut nodes = Vec::new();
        for (index, fanout) in fanouts.into_iter().enumerate() {
            nodes.push(node(index, fanout, &store, &net, &placement, &settings).await);
        }
        let stage = Self { net, placement, nodes, store, term: AtomicU64::new(10) };
        stage.store.all_led().await;
        for p in 0..PARTITIONS {
            stage.make_home(PartitionId(p), usize::from(p) % 3);
        }
        stage.until("everything is announced", || stage.nodes.iter().all(|n| n.assembled.home_sync.is_settled())).await;
        stage
    }

    /// Makes node `index` the home of `partition`. All nodes know it at once.
    pub fn make_home(&self, partition: PartitionId, index: usize) {
        let term = self.term.fetch_add(1, Ordering::Relaxed);
        for (at, node) in self.nodes.iter().enumerate() {
            let role =
                if at == index { Role::Leader { term } } else { Role::Follower { leader: Some(node_name(index)) } };
            node.groups[usize::from(partition.0)].role.send_replace(role);
        }
    }

    /// Makes node `index` the home of `partition`. The previous home keeps its role.
    pub fn elect(&self, partition: PartitionId, index: usize) {
        let term = self.term.fetch_add(1, Ordering::Relaxed);
        self.nodes[index].groups[usize::from(partition.0)].role.send_replace(Role::Leader { term });
    }

    /// Leaves `partition` without a home.
    pub fn no_home(&self, partition: PartitionId) {
        for at in 0..3 {
            self.set_known_leader(partition, at, None);
        }
    }

    /// Sets which node the node `at`, which is not the home, considers the home.
    pub fn set_known_leader(&self, partition: PartitionId, at: usize, leader: Option<usize>) {
        let leader = leader.map(node_name);
        self.nodes[at].groups[usize::from(partition.0)].role.send_replace(Role::Follower { leader });
    }

    pub fn group(&self, at: usize, user: &UserId) -> &SharedGroup {
        &self.nodes[at].groups[usize::from(partition_of(user, PARTITIONS).0)]
    }

    pub fn lane(&self, at: usize) -> &LaneServer {
        &self.nodes[at].lane
    }

    pub fn group_home(&self, at: usize, partition: PartitionId) -> &Arc<HomePartition> {
        self.nodes[at].assembled.node.homes.partition(partition).unwrap()
    }

    /// Changes a member of the cluster.
    pub fn member(&self, index: usize, change: impl FnOnce(&mut Member)) {
        self.placement.send_modify(|placement| {
            let mut changed = Placement::clone(placement);
            changed.epoch += 1;
            change(changed.members.get_mut(&node_name(index)).unwrap());
            *placement = Arc::new(changed);
        });
    }

    pub async fn until(&self, what: &str, condition: impl Fn() -> bool) {
        time::until(what, condition).await;
    }

    /// The `nth` user whose home is node `index`.
    pub fn user_at(index: usize, nth: usize) -> UserId {
        let users = (0..).map(|n| UserId::new(&format!("user{n}")).unwrap());
        users.filter(|u| usize::from(partition_of(u, PARTITIONS).0) % 3 == index).nth(nth).unwrap()
    }

    pub async fn end(self) {
        for node in &self.nodes {
            node.assembled.stop();
        }
        self.store.stop_all().await;
    }
}

fn member() -> Member {
    let (http, peer, version) = ("-".to_owned(), "-".to_owned(), "-".to_owned());
    Member {
        raft_id: 0,
        generation: 1,
        http,
        peer,
        version,
        protocol_version: rollcall_presence::PROTOCOL_VERSION,
        state: MemberState::Up,
    }
}

async fn node(
    index: usize,
    fanout: Arc<Fanout>,
    store: &TestCluster,
    net: &Arc<Network>,
    placement: &watch::Sender<Arc<Placement>>,
    settings: &Settings,
) -> StagedNode {
    let instance = NodeInstance { node: node_name(index), generation: 1 };
    let groups: Vec<Arc<SharedGroup>> = (0..PARTITIONS)
        .map(|p| {
            Arc::new(SharedGroup {
                inner: store.get(1).partition(PartitionId(p)).clone(),
                role: watch::Sender::new(Role::Follower { leader: None }),
                held: AtomicBool::new(true),
                confirms: AtomicBool::new(true),
                has_lease: AtomicBool::new(false),
                lease_checks: AtomicU32::new(0),
                views: AtomicU32::new(0),
                breaks: AtomicU32::new(0),
                breaks_confirming: AtomicBool::new(false),
                proposed: AtomicU32::new(0),
                confirming: tokio::sync::Mutex::default(),
                confirm_requests: AtomicU32::new(0),
                proposals: tokio::sync::Mutex::default(),
            })
        })
        .collect();
    let lane = Arc::<LaneServer>::default();
    let link = net.attach_lane(Peer { name: node_name(index), raft_id: 0, generation: 1 }, lane.clone());
    let (confirmed, deaths) = (watch::Sender::new(true), Default::default());
    let links = Arc::new(StagedLinks {
        lag: Default::default(),
        stalls_announcements: false.into(),
        unreachable: Default::default(),
        link,
        placement: placement.clone(),
        confirmed,
        deaths,
        sent: Mutex::default(),
    });
    let (clock, fatal) = (NodeClock::new(store), Arc::<Mutex<Vec<String>>>::default());
    let reasons = fatal.clone();
    let assembled = AssembledNode::new(NodeParts {
        instance: instance.clone(),
        groups: groups.iter().map(|g| g.clone() as Arc<dyn RaftGroup>).collect(),
        fanout,
        lane: lane.clone(),
        links: links.clone(),
        clock: clock.clone(),
        effective: EffectiveSettings {
            history_max: u32::MAX,
            visibility: Some(settings.presence.visibility),
            history_age_ms: settings.limits.history_age_s * 1_000,
        },
        presence: settings.presence.clone(),
        limits: settings.limits.clone(),
        last_seen: Vec::new(),
        on_fatal: Arc::new(move |why: &str| reasons.lock().unwrap().push(why.to_owned())),
        alive_until: Default::default(),
    })
    .await
    .unwrap();
    let view = ClusterView::new(assembled.reporter.clone(), "stage".into(), "-".into(), "-".into());
    let service = Arc::new(NodeService::new(assembled.node.clone(), view, Arc::new(OnlyNode(node_name(index)))));
    StagedNode { instance, groups, links, assembled, lane, service, clock, fatal }
}

/// How many batches all homes have sent to each node.
pub fn batches(stage: &Stage) -> BTreeMap<NodeName, u64> {
    let mut all = BTreeMap::new();
    for node in &stage.nodes {
        for (to, count) in node.assembled.nodes.batches_sent() {
            *all.entry(to).or_default() += count;
        }
    }
    all
}
