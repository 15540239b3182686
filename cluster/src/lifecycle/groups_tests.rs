//! Tests of Raft groups on several nodes in one process: replicas are added, cut off, dropped and opened again.
//!
//! They run on tokio's paused clock, with the writers as tasks, so a slow machine or disk causes no election and no timeout.

use super::options::Options;
use crate::{
    base::{group_ids::PLACEMENT, time::clock_jumps::ClockJumps},
    protocol::{
        messages::{RaftRequest, RaftResponse},
        types::GroupMember,
    },
    raft::{incoming_snapshot::delete_range, observer::NoObserver},
    replicas::{
        context::ReplicaContext,
        on_disk::StoredGroups,
        partition::Partition,
        placement_group::PlacementGroup,
        proposer::{Group, ProposeError},
        replica_set::{self, ReplicaSet},
        role::Role,
        transfer::{TransferError, transfer},
        vote_promise,
    },
    storage::{
        checks::ExpectedNode,
        data_dir::{self, OpenedDir},
        disk::Disks,
        key,
        layout::Engines,
        lock::DirectoryLock,
        metadata::{MetadataRow, StoredIdentity},
        paced::DiskPace,
        work::{LastVote, LogWork, completion},
        writer::{Writer, close_store},
    },
    transport::interface::{Peer, PeerLink},
};
use links::{GroupLink, Hosts};
use openraft::{ChangeMembers, async_runtime::watch::WatchReceiver, metrics::RaftMetrics};
use rollcall_presence::{
    Command, Intent, JoiningNode, ManualStatus, Meta, NodeName, Outcome, PROTOCOL_VERSION, PartitionId,
    PlacementCommand, StatusWrite, UserId,
};
use rollcall_testkit::network::Network;
use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

mod leases;
mod links;
mod placement;
mod rebuilding;
mod replaced_tails;
mod returning;
mod spreading;
mod stalls;

/// Longer than any wait here takes on a busy machine.
const DEADLINE: Duration = Duration::from_secs(30);
/// How long a message or a phase of a write takes. Without any delay, a loop of retries would stop the paused clock.
const STEP: Duration = Duration::from_millis(1);
const P: PartitionId = PartitionId(0);

fn name(n: u64) -> NodeName {
    NodeName::new(&format!("n{n}")).unwrap()
}

fn disk_pace() -> DiskPace {
    Arc::new(|_| Ok(STEP))
}

/// A node with its store and its groups, but without the control plane that manages them.
struct GroupNode {
    replica_set: Arc<ReplicaSet>,
    link: Arc<dyn PeerLink>,
    writer: Arc<Writer>,
    disks: Disks,
    _healthy: watch::Sender<bool>,
    _lock: DirectoryLock,
}

impl GroupNode {
    /// Starts node `n` with the data in `path`.
    async fn start(group: &TestGroup, path: &Path, n: u64, partitions: u16) -> Self {
        let expected = ExpectedNode { node: name(n), partitions, protocol_version: PROTOCOL_VERSION };
        let opened = data_dir::open(path, Engines::new(1 << 22), Some(&expected)).unwrap();
        let OpenedDir {
            lock, disks, watermark, position, identity, log_summaries, states, last_votes, dropped, ..
        } = opened;
        let found = StoredGroups { states, logs: position.logs.clone(), log_summaries, last_votes };
        let on_fatal = Arc::new(|reason: &str| panic!("{reason}"));
        let writer = if group.has_writer_threads {
            Writer::start(disks.clone(), watermark, position, on_fatal).unwrap()
        } else {
            Writer::start_paced(disks.clone(), watermark, position, on_fatal, disk_pace())
        };
        let generation = identity.map_or(1, |identity| identity.generation + 1);
        let identity = StoredIdentity {
            cluster_id: "c".into(),
            node: name(n),
            raft_id: n,
            generation,
            partitions,
            bootstraps: false,
            format: StoredIdentity::format_of(PROTOCOL_VERSION),
        };
        let (done, wait) = completion();
        writer.queue().log(LogWork::PutMetadata(key::IDENTITY.to_vec(), identity.sealed(), done));
        wait.await.unwrap();
        for (from, to) in dropped {
            delete_range(&writer, from, to).await.unwrap();
        }
        let link = GroupLink::attach(&group.network, &group.hosts, Peer { name: name(n), raft_id: n, generation });
        let mut options = Options::new(path.to_owned(), name(n));
        (options.heartbeat_ms, options.election_ms) = (50, group.election_ms);
        let healthy = watch::Sender::new(true);
        let context = ReplicaContext {
            node: name(n),
            raft_id: n,
            generation,
            oldest_protocol: PROTOCOL_VERSION,
            budgets: Arc::default(),
            gate: Arc::default(),
            clock_jumps: ClockJumps::new(Vec::new(), None),
            disks: disks.clone(),
            writer: Arc::clone(&writer),
            link: Arc::clone(&link),
            observer: Arc::new(NoObserver),
            // Without `pacing`, openraft sends the heartbeats.
            config: Arc::new(openraft::Config {
                heartbeat_interval: options.heartbeat_ms,
                enable_tick: true,
                ..Arc::unwrap_or_clone(replica_set::config(options.heartbeat_ms, options.election_ms).unwrap())
            }),
            policy: options.policy.clone(),
            resident: (1 << 20).into(),
            writes_in_flight: 64,
            cluster_time: Arc::default(),
            health: healthy.subscribe(),
            capacity: Default::default(),
        };
        vote_promise::raise(&*disks.log, &writer, &context.config).await.unwrap();
        let replica_set = ReplicaSet::new(context, partitions, found);
        group.hosts.lock().insert(name(n), Arc::clone(&replica_set));
        replica_set.open_stored().await.unwrap();
        Self { replica_set, link, writer, disks, _healthy: healthy, _lock: lock }
    }

    async fn stop(self) {
        self.link.stop().await;
        self.replica_set.stop().await;
        close_store(&self.writer, &self.disks).await;
    }

    fn partition(&self) -> &Arc<Partition> {
        &self.replica_set.partitions()[usize::from(P.0)]
    }

    fn group(&self) -> Group {
        self.replica_set.group(P).unwrap()
    }

    fn placement(&self) -> PlacementGroup {
        self.replica_set.placement_group().unwrap()
    }

    /// Sets the text of a user's status, if this node is the home.
    async fn put(&self, user: u64, text: &str) -> Result<Arc<Outcome>, ProposeError> {
        let intent = Intent::PutStatus(StatusWrite::new(ManualStatus::Away, Some(text.into()), Meta::empty(), None));
        let term = match &*self.partition().role().borrow() {
            Role::Leader { term } => *term,
            Role::Follower { leader } => return Err(ProposeError::NotLeader { leader: leader.clone() }),
        };
        self.partition().propose(Command { user: user_id(user), term, at: 1, key: None, intent }).await
    }

    /// The text of a user's status, as this node reads it.
    fn text(&self, user: u64) -> Option<String> {
        let record = self.partition().read(|view| view.record(&user_id(user)).unwrap()).ok()??;
        record.setting.text.map(|text| text.to_string())
    }

    /// Adds node `n` to the group `id` as a learner.
    async fn learner(&self, id: PartitionId, n: u64) {
        let group = self.replica_set.group(id).unwrap();
        group.add_learner(n, GroupMember { name: name(n) }, false).await.unwrap();
    }

    /// Removes the learner `n` from the group `id`.
    async fn remove(&self, id: PartitionId, n: u64) {
        let group = self.replica_set.group(id).unwrap();
        group.change_membership(ChangeMembers::RemoveNodes([n].into()), false).await.unwrap();
    }

    /// Makes these nodes the voters of the group `id`. Former voters are removed.
    async fn voters(&self, id: PartitionId, voters: &[u64]) {
        let voters = ChangeMembers::ReplaceAllVoters(voters.iter().copied().collect());
        self.replica_set.group(id).unwrap().change_membership(voters, false).await.unwrap();
    }
}

fn user_id(user: u64) -> UserId {
    UserId::new(&format!("user{user}")).unwrap()
}

/// Waits until `condition` holds.
async fn until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn metrics(group: &Group) -> RaftMetrics<crate::protocol::types::TypeConfig> {
    group.metrics().borrow_watched().clone()
}

/// Whether the leader knows that member `n` has its whole log on disk.
fn is_caught_up(group: &Group, n: u64) -> bool {
    let metrics = metrics(group);
    let matched = metrics.replication.as_ref().and_then(|known| known.get(&n).copied().flatten());
    matched.map(|id| id.index) >= metrics.last_log_index
}

async fn wait_for_home(node: &GroupNode) {
    let mut role = node.partition().role();
    let wait_for_home = role.wait_for(|role| matches!(role, Role::Leader { .. }));
    tokio::time::timeout(DEADLINE, wait_for_home).await.expect("a home in time").unwrap();
}

/// Three nodes. After [`spread`](Self::spread) all of them vote in one group, which the first one leads.
struct TestGroup {
    network: Arc<Network>,
    hosts: Hosts,
    dirs: Vec<tempfile::TempDir>,
    nodes: BTreeMap<u64, GroupNode>,
    election_ms: u64,
    has_writer_threads: bool,
}

/// The shortest election timeout of most tests, ms. The lease of a leader is twice as long.
const ELECTION_MS: u64 = 200;

impl TestGroup {
    /// Places for `count` nodes, of which none has started.
    fn with_capacity(count: usize, election_ms: u64) -> Self {
        let dirs = (0..count).map(|_| tempfile::tempdir().unwrap()).collect();
        let network = Network::new();
        network.delay(STEP);
        Self { network, hosts: Hosts::default(), dirs, nodes: BTreeMap::new(), election_ms, has_writer_threads: false }
    }

    /// A place for one node whose writers are threads, which a test can block. It needs the real clock.
    fn with_writer_threads() -> Self {
        Self { has_writer_threads: true, ..Self::with_capacity(1, ELECTION_MS) }
    }

    async fn start() -> Self {
        Self::start_electing_after(ELECTION_MS).await
    }

    async fn start_electing_after(election_ms: u64) -> Self {
        let mut three = Self::with_capacity(3, election_ms);
        for n in 1..=3 {
            three.start_node(n).await;
        }
        three
    }

    async fn spread(id: PartitionId) -> Self {
        Self::start().await.spread_over_all(id).await
    }

    async fn spread_over_all(self, id: PartitionId) -> Self {
        self.nodes[&1].replica_set.bootstrap(id).await.unwrap();
        for n in [2, 3] {
            self.nodes[&n].replica_set.open(id).await.unwrap();
        }
        let group = self.nodes[&1].replica_set.group(id).unwrap();
        until("the founder leads", || metrics(&group).last_applied.is_some_and(|id| id.index > 0)).await;
        for n in [2, 3] {
            self.nodes[&1].learner(id, n).await;
            until("a learner catches up", || is_caught_up(&group, n)).await;
        }
        self.nodes[&1].voters(id, &[1, 2, 3]).await;
        self
    }

    async fn start_node(&mut self, n: u64) {
        let path = self.dirs[n as usize - 1].path().join("data");
        self.nodes.insert(n, GroupNode::start(self, &path, n, 2).await);
    }

    async fn stop_node(&mut self, n: u64) {
        self.nodes.remove(&n).unwrap().stop().await;
    }

    async fn stop(mut self) {
        for n in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.stop_node(n).await;
        }
    }

    /// Waits until one of these nodes is the home, and returns it.
    async fn home_among(&self, among: &[u64]) -> u64 {
        let found = || {
            among.iter().copied().find(|n| matches!(&*self.nodes[n].partition().role().borrow(), Role::Leader { .. }))
        };
        until("a home", || found().is_some()).await;
        found().unwrap()
    }

    /// Waits until all of these nodes read this text for user `user`.
    async fn all_read(&self, among: &[u64], user: u64, text: &str) {
        let wanted = Some(text.to_owned());
        until("read everywhere", || among.iter().all(|n| self.nodes[n].text(user) == wanted)).await;
    }
}
