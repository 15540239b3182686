//! Test helpers: a node with a few partitions in its own directory, and commands for it.
#![allow(dead_code, reason = "each test file uses a part of it")]

pub use rollcall_testkit::{
    cluster::{self as test_cluster, open_session},
    time::{DEADLINE, until},
};

use rollcall_cluster::{Cluster, Environment, NoPresence, Observer, Options, ProposeError, Role, StartError};
use rollcall_presence::{
    Command, Intent, ListChanges, ListKind, ManualStatus, Meta, NodeName, Outcome, PartitionId, StatusWrite, UserId,
    partition_of,
};
use std::{
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

pub fn user(n: u64) -> UserId {
    UserId::new(&format!("user{n}")).unwrap()
}

pub fn put_status(n: u64) -> Intent {
    Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, Some(format!("status {n}").into()), Meta::empty(), None))
}

pub fn add_contacts(count: u64) -> Intent {
    Intent::ChangeList(ListChanges {
        list: ListKind::Contacts,
        add: (0..count).map(|n| UserId::new(&format!("friend-with-a-longer-name-{n}")).unwrap()).collect(),
        remove: Vec::new(),
    })
}

/// Records what was published: partition, term, and number of outcomes.
#[derive(Default)]
pub struct RecordingObserver(pub Mutex<Vec<(PartitionId, u64, usize)>>);

impl Observer for RecordingObserver {
    fn applied(&self, partition: PartitionId, term: u64, outcomes: &[Arc<Outcome>]) {
        self.0.lock().unwrap().push((partition, term, outcomes.len()));
    }
}

pub struct TestNode {
    pub dir: tempfile::TempDir,
    pub partitions: u16,
    pub recorder: Arc<RecordingObserver>,
    clock: AtomicU64,
}

impl TestNode {
    pub fn new(partitions: u16) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { dir, partitions, recorder: Arc::default(), clock: AtomicU64::new(1_700_000_000_000) }
    }

    pub fn options(&self) -> Options {
        let mut options = Options::new(self.dir.path().join("data"), NodeName::new("n1").unwrap());
        options.partitions = self.partitions;
        // Makes elections fast, because the single voter wins them anyway.
        options.heartbeat_ms = 50;
        options.election_ms = 150;
        // The default limit is too short for a busy machine.
        options.compaction_ms = Some(60_000);
        options
    }

    pub async fn try_start(&self, options: Options) -> Result<Arc<Cluster>, StartError> {
        self.start_with(options, Environment::default()).await
    }

    pub async fn start_with(&self, options: Options, environment: Environment) -> Result<Arc<Cluster>, StartError> {
        let observer: Arc<dyn Observer> = self.recorder.clone();
        Cluster::start_with(options, observer, Arc::new(NoPresence), environment).await
    }

    /// Starts the node, and waits until it is the home of every partition.
    pub async fn start(&self) -> Arc<Cluster> {
        let cluster = self.try_start(self.options()).await.unwrap();
        self.wait_for_all_homes(&cluster).await;
        cluster
    }

    pub async fn wait_for_all_homes(&self, cluster: &Cluster) {
        for id in (0..self.partitions).map(PartitionId) {
            self.home(cluster, id).await;
        }
    }

    /// Waits until the node is the home of the partition, and returns its term.
    pub async fn home(&self, cluster: &Cluster, id: PartitionId) -> u64 {
        let mut role = cluster.partition(id).role();
        let home = role.wait_for(|role| matches!(role, Role::Leader { .. }));
        let role = tokio::time::timeout(DEADLINE, home).await.expect("a home in time").unwrap().clone();
        match role {
            Role::Leader { term } => term,
            Role::Follower { .. } => unreachable!(),
        }
    }

    pub fn partition_of(&self, user: &UserId) -> PartitionId {
        partition_of(user, self.partitions)
    }

    /// A command without its term, which the caller sets.
    pub fn command(&self, user: &UserId, intent: Intent) -> Command {
        let at = self.clock.fetch_add(1, Ordering::Relaxed);
        Command { user: user.clone(), term: 0, at, key: None, intent }
    }

    pub async fn propose(
        &self,
        cluster: &Cluster,
        user: &UserId,
        intent: Intent,
    ) -> Result<Arc<Outcome>, ProposeError> {
        let partition = cluster.partition(self.partition_of(user));
        let mut command = self.command(user, intent);
        command.term = match &*partition.role().borrow() {
            Role::Leader { term } => *term,
            Role::Follower { .. } => 0,
        };
        partition.propose(command).await
    }

    /// Everything that can be read about the first `users` users and about the partitions.
    pub fn dump(&self, cluster: &Cluster, users: u64) -> Vec<String> {
        let mut all = Vec::new();
        for id in (0..self.partitions).map(PartitionId) {
            let (ledger, live) =
                cluster.partition(id).read(|view| (view.ledger(), view.live_users(None, 10_000).unwrap())).unwrap();
            all.push(format!("{id}: {ledger:?} {live:?}"));
        }
        for name in (0..users).map(user) {
            all.push(
                cluster
                    .partition(self.partition_of(&name))
                    .read(|view| {
                        let record = view.record(&name).unwrap();
                        let contacts = view.list(&name, ListKind::Contacts, None, 10_000).unwrap();
                        let history = view.history(&name, 0, u64::MAX, None, 10_000).unwrap();
                        format!("{name}: {record:?} {contacts:?} {history:?} {:?}", view.profile(&name).unwrap())
                    })
                    .unwrap(),
            );
        }
        all
    }
}

/// Copies a directory with everything in it. `cp` keeps the holes of fjall's journal, which is a large sparse file.
pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    assert!(std::process::Command::new("cp").arg("-R").arg(from.join(".")).arg(to).status().unwrap().success());
}

/// All files below `dir`.
pub fn files(dir: &Path) -> Vec<std::path::PathBuf> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}
