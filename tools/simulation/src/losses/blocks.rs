//! Writes blocks to every partition, and remembers which were acknowledged. Nothing removes them, so one that is missing was lost.

use crate::{lock, world::World};
use rollcall_cluster::{Cluster, Role};
use rollcall_presence::{Command, Intent, ListChanges, ListKind, PartitionId, UserId, partition_of};
use rollcall_testkit::rng::SeededRng;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// More blocks than a run writes.
const ROWS_MAX: usize = 10_000;

/// Pairs of a user and a blocked user.
pub(crate) type Blocks = BTreeSet<(UserId, UserId)>;

pub(crate) struct BlockWriter {
    world: Arc<World>,
    /// One user for each partition.
    pub(crate) users: Vec<UserId>,
    pub(crate) acknowledged: Mutex<Blocks>,
}

impl BlockWriter {
    /// A writer for users whose ids begin with `prefix`.
    pub(crate) fn new(world: &Arc<World>, prefix: &str) -> Self {
        let candidates = || (0..).filter_map(|n| UserId::new(&format!("{prefix}{n}")).ok());
        let user = |id| candidates().find(|user| partition_of(user, world.partitions) == PartitionId(id));
        let users = (0..world.partitions).filter_map(user).collect();
        Self { world: Arc::clone(world), users, acknowledged: Mutex::default() }
    }

    /// Blocks one more user at a time, at whichever node leads, until it is dropped.
    pub(crate) async fn write(&self, rng: &SeededRng) {
        for blocked in (0..).filter_map(|n| UserId::new(&format!("blocked{n}")).ok()) {
            sleep(Duration::from_millis(rng.within(40..200))).await;
            let Some(user) = rng.one(&self.users) else { return };
            let id = partition_of(&user, self.world.partitions);
            let mut leaders = self.world.running();
            leaders.retain(|(_, _, cluster)| matches!(*cluster.partition(id).role().borrow(), Role::Leader { .. }));
            let Some((n, incarnation, cluster)) = rng.one(&leaders) else { continue };
            let Role::Leader { term } = cluster.partition(id).role().borrow().clone() else { continue };
            let changes = ListChanges { list: ListKind::Blocks, add: vec![blocked.clone()], remove: Vec::new() };
            let (at, intent) = (self.world.clock(n), Intent::ChangeList(changes));
            let command = Command { user: user.clone(), term, at, key: None, intent };
            let outcome = timeout(Duration::from_millis(500), cluster.partition(id).propose(command)).await;
            if incarnation.is_alive() && outcome.is_ok_and(|it| it.is_ok_and(|outcome| outcome.reply.is_ok())) {
                lock(&self.acknowledged).insert((user, blocked));
            }
        }
    }

    /// The blocks of `user` in the replica on `cluster`.
    fn blocks(&self, cluster: &Cluster, user: &UserId) -> Blocks {
        let partition = cluster.partition(partition_of(user, self.world.partitions));
        let list = partition.read(|view| view.list(user, ListKind::Blocks, None, ROWS_MAX).unwrap_or_default());
        list.unwrap_or_default().into_iter().map(|(blocked, _)| (user.clone(), blocked)).collect()
    }

    /// What the running node `n` has applied.
    pub(crate) fn content(&self, n: u64) -> Blocks {
        let running = self.world.running().into_iter().filter(|(number, ..)| *number == n);
        running
            .flat_map(|(_, _, cluster)| self.users.iter().flat_map(move |user| self.blocks(&cluster, user)))
            .collect()
    }

    /// What any running node has applied.
    pub(crate) fn kept(&self) -> Blocks {
        self.world.all().into_iter().flat_map(|n| self.content(n)).collect()
    }
}
