//! Passes the changes of users on to their members, and reads the users whose changes do not arrive.

use super::{Rooms, read_rounds::ReadRounds};
use crate::{
    base::limits::GRACE_CHECK_MS,
    edge::local_rooms::events::Event,
    routing::{homes::Homes, majority::lease},
    wire::room::Orphan,
};
use rollcall_cluster::{aligned_sleep, spawn_boxed};
use rollcall_presence::{GatewayId, NodeInstance, PartitionId, UserId};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::Mutex, task::JoinHandle};

/// Users to read, each with its orphans in the rooms that this node is the home of.
type DueUsers = BTreeMap<UserId, Vec<Orphan>>;

/// What the reads of one round share: a gateway's lease takes a request to every partition, and a failed confirmation may time out.
#[derive(Default)]
struct RoundFindings {
    /// The node of each gateway that has synced.
    synced_on: BTreeMap<GatewayId, Option<NodeInstance>>,
    /// The homes on this node that could not confirm their lease.
    without_quorum: BTreeSet<PartitionId>,
}

impl RoundFindings {
    /// Whether `gateway` has given up an orphan: it has named all its members on another node, and not this one.
    async fn is_given_up(&mut self, homes: &Homes, gateway: GatewayId, orphan: &Orphan) -> bool {
        if let Entry::Vacant(entry) = self.synced_on.entry(gateway) {
            let synced = lease(homes, gateway).await.ok().flatten().filter(|lease| lease.unsynced_since.is_none());
            entry.insert(synced.map(|lease| lease.held_by.instance));
        }
        let has_moved = matches!(self.synced_on.get(&gateway), Some(Some(node)) if *node != orphan.node);
        let home = homes.partition(homes.partition_of_room(&orphan.room));
        let Some(home) = home.filter(|home| has_moved && !self.without_quorum.contains(&home.id())) else {
            return false;
        };
        // A deposed home has missed the gateway's joins.
        let is_current = home.confirm_lease().await.is_ok();
        self.without_quorum.extend((!is_current).then(|| home.id()));
        is_current
    }
}

/// One read per partition at a time, so that an unavailable home delays only its own users.
type Reads = BTreeMap<PartitionId, JoinHandle<()>>;

impl Rooms {
    /// Updates members as soon as their users change. Never returns.
    pub(crate) async fn follow_users(self: Arc<Self>) {
        let rooms = self.registry.rooms();
        loop {
            for (key, user) in rooms.tracked.next_changes().await {
                self.on(rooms.partition_of(&key.0), Event::UserChanged(key, user));
            }
        }
    }

    /// Reads the users whose changes do not arrive: those of a home that this node is cut off from, and those of orphans. Never returns.
    pub(crate) async fn refresh_tracked_users(self: Arc<Self>) {
        let mut reads = Reads::new();
        let mut rounds = ReadRounds::new(self.homes.partitions().len(), self.grace_ms);
        loop {
            aligned_sleep(Duration::from_millis(GRACE_CHECK_MS)).await;
            reads.retain(|_, read| !read.is_finished());
            let findings = Arc::<Mutex<RoundFindings>>::default();
            for (partition, users) in self.due_users(&mut rounds, &reads).await {
                reads.entry(partition).or_insert_with(|| spawn_boxed(self.clone().refresh(users, findings.clone())));
            }
        }
    }

    /// A home sends the changes of users who were read once, so their orphans need not wait for a turn.
    async fn due_users(&self, rounds: &mut ReadRounds, reads: &Reads) -> BTreeMap<PartitionId, DueUsers> {
        let tracked = &self.registry.rooms().tracked;
        let updated = Arc::new(tracked.take_updated(|user| !reads.contains_key(&self.homes.partition_of(user))));
        let (mut due, mut count) = (BTreeMap::<PartitionId, DueUsers>::new(), 0);
        for at in rounds.begin() {
            let (home, has_turn) = (&self.homes.partitions()[at], rounds.take_turn(count));
            let mut users = Vec::new();
            if has_turn && self.sync.is_cut_off(home.id()) && !reads.contains_key(&home.id()) {
                users.extend(tracked.of_partition(home.id()).into_iter().map(|user| (user, None)));
            }
            if home.leader_term().is_some() && (has_turn || !updated.is_empty()) {
                let orphans = home.room_orphans((!has_turn).then(|| updated.clone())).await;
                users.extend(orphans.into_iter().map(|orphan| (orphan.user.clone(), Some(orphan))));
            }
            count += users.len();
            for (user, orphan) in users {
                due.entry(self.homes.partition_of(&user)).or_default().entry(user).or_default().extend(orphan);
            }
        }
        due
    }

    async fn refresh(self: Arc<Self>, due: DueUsers, findings: Arc<Mutex<RoundFindings>>) {
        let users: Vec<UserId> = due.keys().cloned().collect();
        let Ok(snapshots) = self.sync.subscribe_private(&users).await else { return }; // their next turn repeats it
        let mut findings = findings.lock().await;
        for (orphans, snapshot) in due.into_values().zip(snapshots.into_iter().map(|user| user.snapshot)) {
            for orphan in orphans {
                let mut user = snapshot.for_room(&orphan.room);
                for gateway in snapshot.sessions.iter().filter_map(|session| session.id.gateway()) {
                    if findings.is_given_up(&self.homes, gateway, &orphan).await {
                        user.sessions.retain(|session| session.id.gateway() != Some(gateway));
                    }
                }
                if let Some(home) = self.homes.partition(self.homes.partition_of_room(&orphan.room)) {
                    home.update_room_orphan(orphan, user);
                }
            }
        }
    }
}
