//! Applies changes of users to their members: invisibility, device privacy, removals, ended sessions and deletion.
//!
//! A sign-off and invisibility both reach rooms on this path, after their commit. A faster path for either would let a contact in the
//! same room tell them apart.

use super::{members::Rooms, read_rounds::ReadRounds};
use crate::{
    base::limits::GRACE_CHECK_MS,
    edge::local_rooms::room::LocalRoom,
    routing::{homes::Homes, majority::lease},
    wire::room::Orphan,
};
use rollcall_api::service::ServiceError;
use rollcall_cluster::{aligned_sleep, spawn_boxed};
use rollcall_presence::{GatewayId, NodeInstance, PartitionId, UserId};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Mutex, OwnedMutexGuard},
    task::JoinHandle,
};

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
        loop {
            self.registry.tracked.until_replaced().await;
            self.update_members();
        }
    }

    /// Updates the members whose users have changed. Call it on every tick too, which retries those that were busy or have failed.
    pub(crate) fn update_members(self: &Arc<Self>) {
        for (id, number) in self.registry.tracked.take_changed() {
            if let Some(room) = self.registry.rooms().get(&id) {
                self.update_member(room, number);
            }
        }
    }

    fn update_member(self: &Arc<Self>, room: Arc<LocalRoom>, number: u64) {
        let Some(local) = room.local(number) else { return };
        match local.changing.try_lock_owned() {
            Ok(changing) => self.update_locked_member(room, number, changing),
            Err(_) => self.registry.tracked.mark_changed(&local.user),
        }
    }

    /// Brings a member in line with the snapshot of its user. `changing` is the member's lock.
    pub(super) fn update_locked_member(
        self: &Arc<Self>,
        room: Arc<LocalRoom>,
        number: u64,
        changing: OwnedMutexGuard<()>,
    ) {
        let Some(local) = room.local(number) else { return };
        let Some(user) = self.registry.tracked.get(&local.user) else { return };
        // An observer's session is not in the room, but its removals count.
        let session = local.session.clone().or_else(|| self.registry.session(number));
        if session.is_some_and(|session| user.removal(&session.id, &room.id).is_some()) {
            let this = self.clone();
            spawn_boxed(async move {
                // The removal must not be acknowledged before the room's home knows of it.
                let _in_flight = (changing, this.in_flight(&room.id).read().await);
                this.expel(&room, number).await;
            });
            return;
        }
        if local.entry.is_none() {
            return;
        }
        let wanted = local.clone().shown_as(&user);
        if wanted.as_ref().is_some_and(|it| (it.is_hidden, &it.device) == (local.is_hidden, &local.device)) {
            return;
        }
        let this = self.clone();
        spawn_boxed(async move {
            let is_obsolete = match wanted {
                // The home rejects the member if a newer connection of the session has joined or left the room.
                Some(wanted) => {
                    let republished = this.republish(&room.id, number, wanted).await;
                    republished == Err(ServiceError::UnknownSession) && local.loss.is_some()
                }
                None => true, // its session has ended
            };
            if is_obsolete {
                this.discard_locked_member(&room, number, changing).await;
            } else {
                drop(changing);
                this.registry.tracked.mark_changed(&local.user); // in case it has failed
            }
        });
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
        let tracked = &self.registry.tracked;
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
        let Ok(snapshots) = self.sync.track(&users).await else { return }; // their next turn repeats it
        let mut findings = findings.lock().await;
        for (orphans, snapshot) in due.into_values().zip(snapshots) {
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
