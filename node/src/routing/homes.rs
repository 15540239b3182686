//! Sends each request to the home of its user: to this node if it leads the partition, otherwise to the leader, usually in one hop.
//!
//! A node that is not the home names the leader that it knows. That node is tried next, and remembered. If no leader is known, the nodes
//! with replicas are tried in turn. Guarantees that a write that may have taken effect is never sent twice, and that the response of a
//! replica is marked as stale.

use super::leader_lookup::LeaderLookup;
use crate::{
    bounds::{HOME_DEADLINE_MS, HOME_LOOK_MS, HOME_TRY_MS, HOME_WAIT_MS, STALE_AFTER_MS},
    home::{backup_sections::BackupSections, partition::HomePartition, reads::may_be_stale},
    messages::{
        everybody::{ChangesReply, ChangesRequest},
        grace::{GraceReply, GraceRequest},
        peer::{PeerMessage, PeerQuestion, PeerReply},
        request::{HomeError, HomeReply, HomeRequest},
        room::{RoomReply, RoomRequest},
    },
    peers::{PeerError, PeerNodes},
};
use rollcall_api::{FailedRequest, NotifyHome, record_failed_home};
use rollcall_cluster::Role;
use rollcall_presence::{NodeName, PROTOCOL_WITH_ROOMS, PartitionId, RoomId, UserId, partition_of, partition_of_room};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// How many nodes are tried in a row before the request waits: the known leader, and the one that it names.
const HOPS_MAX: u32 = 2;

/// All partitions, and the way to their homes.
pub struct Homes {
    partitions: Vec<Arc<HomePartition>>,
    peers: Arc<PeerNodes>,
    backup_sections: BackupSections,
    leader_lookup: LeaderLookup,
}

/// The result of one attempt.
enum Attempt {
    Answered(Result<HomeReply, HomeError>),
    /// Nothing was done, as far as that node knows.
    NowhereYet,
    /// The request was sent, and may have taken effect.
    Unanswered,
}

/// The attempts of one request so far.
struct Attempts {
    began: Instant,
    /// Whether another node was used to relay the request. One try is enough to get around a broken link.
    passed: bool,
}

impl Attempts {
    /// How long the next attempt may take.
    fn left(&self, request: &HomeRequest) -> Duration {
        let left = Duration::from_millis(HOME_DEADLINE_MS).saturating_sub(self.began.elapsed());
        if may_repeat(request) { left.min(Duration::from_millis(HOME_TRY_MS)) } else { left }
    }
}

/// The attempt's result for the response of a home.
fn tried(answer: Result<HomeReply, HomeError>) -> Attempt {
    match answer {
        Err(HomeError::NoHome) => Attempt::NowhereYet,
        Err(HomeError::Unknown) => Attempt::Unanswered,
        answer => Attempt::Answered(answer),
    }
}

impl Homes {
    /// The partitions of the cluster in order, and the way to the other nodes.
    #[must_use]
    pub fn new(partitions: Vec<Arc<HomePartition>>, peers: Arc<PeerNodes>) -> Arc<Self> {
        let leader_lookup = LeaderLookup::new(partitions.len());
        Arc::new(Self { partitions, peers, backup_sections: BackupSections::default(), leader_lookup })
    }

    /// The partition of a user.
    #[must_use]
    pub fn partition_of(&self, user: &UserId) -> PartitionId {
        partition_of(user, u16::try_from(self.partitions.len()).unwrap_or(u16::MAX))
    }

    /// All partitions of the cluster, as this node sees them.
    #[must_use]
    pub fn partitions(&self) -> &[Arc<HomePartition>] {
        &self.partitions
    }

    /// The other nodes.
    #[must_use]
    pub fn peers(&self) -> &Arc<PeerNodes> {
        &self.peers
    }

    /// The backup sections that are read at this node's homes.
    pub(crate) fn backup_sections(&self) -> &BackupSections {
        &self.backup_sections
    }

    /// The partition with this id, if there is one.
    #[must_use]
    pub fn partition(&self, id: PartitionId) -> Option<&Arc<HomePartition>> {
        self.partitions.get(usize::from(id.0))
    }

    /// The node to try first: the known leader, or else a node that may know it.
    fn asked_first(&self, partition: PartitionId, leader: Option<NodeName>) -> Option<NodeName> {
        leader.or_else(|| self.leader_lookup.next(partition, &self.peers.placement(), &self.peers.this().node))
    }

    /// The leader that `node` named, if it is any help: neither `node` nor this node, since both are not the leader.
    fn other_than(&self, node: &NodeName, leader: Option<NodeName>) -> Option<NodeName> {
        leader.filter(|leader| leader != node && *leader != self.peers.this().node)
    }

    fn of(&self, user: &UserId) -> &Arc<HomePartition> {
        &self.partitions[usize::from(self.partition_of(user).0)]
    }

    /// Sends a request to the home of `user`. If there is no home, waits a little for one.
    ///
    /// # Errors
    /// [`HomeError`]. A write may still take effect only after `Unknown`.
    pub async fn ask(&self, user: &UserId, request: HomeRequest) -> Result<HomeReply, HomeError> {
        tracing::trace!(target: "rollcall::path", hop = "Homes::ask");
        self.ask_home(self.of(user), request).await
    }

    /// Serves a read about `user` at once, if this node is surely the home. `None` means that [`ask`](Self::ask) has to be used.
    #[must_use]
    pub fn read_now(&self, user: &UserId, request: &HomeRequest) -> Option<Result<HomeReply, HomeError>> {
        self.of(user).read_now(request)
    }

    /// The partition whose leader is the home of a room.
    #[must_use]
    pub fn partition_of_room(&self, room: &RoomId) -> PartitionId {
        partition_of_room(room, u16::try_from(self.partitions.len()).unwrap_or(u16::MAX))
    }

    /// Sends a request about rooms to the home of a partition.
    ///
    /// # Errors
    /// [`HomeError`]. A change may still take effect only after `Unknown`.
    pub async fn ask_room(&self, partition: PartitionId, request: RoomRequest) -> Result<RoomReply, HomeError> {
        let home = self.partition(partition).ok_or(HomeError::NoHome)?;
        match self.ask_home(home, HomeRequest::Room(Box::new(request))).await? {
            HomeReply::Room(reply) => Ok(*reply),
            _ => Err(HomeError::Unknown),
        }
    }

    /// Sends a request about sessions in their grace period to the home of a partition.
    ///
    /// # Errors
    /// [`HomeError`].
    pub async fn ask_grace(&self, partition: PartitionId, request: GraceRequest) -> Result<GraceReply, HomeError> {
        let home = self.partition(partition).ok_or(HomeError::NoHome)?;
        match self.ask_home(home, HomeRequest::Grace(Box::new(request))).await? {
            HomeReply::Grace(reply) => Ok(*reply),
            _ => Err(HomeError::Unknown),
        }
    }

    /// Sends a change feed request to the home of a partition.
    ///
    /// # Errors
    /// [`HomeError`].
    pub async fn ask_changes(
        &self,
        partition: PartitionId,
        request: ChangesRequest,
    ) -> Result<ChangesReply, HomeError> {
        let home = self.partition(partition).ok_or(HomeError::NoHome)?;
        match self.ask_home(home, HomeRequest::Changes(request)).await? {
            HomeReply::Changes(reply) => Ok(*reply),
            _ => Err(HomeError::Unknown),
        }
    }

    /// Sends a request to the home of a partition. If there is no home, waits a little for one. A home that fails is noted for the log.
    pub(super) async fn ask_home(
        &self,
        partition: &Arc<HomePartition>,
        request: HomeRequest,
    ) -> Result<HomeReply, HomeError> {
        let answer = match partition.read_now(&request) {
            Some(answer) => answer,
            // Boxed, so that a read does not pay for the large future that other requests need.
            None => Box::pin(self.ask_patiently(partition, request)).await,
        };
        if matches!(answer, Err(HomeError::Busy | HomeError::NoHome | HomeError::Unknown | HomeError::Storage)) {
            let home = match partition.role() {
                Role::Leader { .. } => Some(self.peers.this().node.clone()),
                Role::Follower { leader } => leader,
            };
            record_failed_home(partition.id(), home.clone(), self.tell_failed(partition.id(), home));
        }
        answer
    }

    /// Sends `home` the id of a request that it did not serve, for its log. The message is lost if the home cannot be reached.
    fn tell_failed(&self, partition: PartitionId, home: Option<NodeName>) -> NotifyHome {
        let peers = Arc::clone(&self.peers);
        Box::new(move |failed: FailedRequest| {
            let Some(home) = home.filter(|home| *home != peers.this().node && peers.rules() >= PROTOCOL_WITH_ROOMS)
            else {
                return;
            };
            peers.tell(&home, &PeerMessage::Failed { partition, request_id: failed.id, code: failed.code.into() });
        })
    }

    async fn ask_patiently(
        &self,
        partition: &Arc<HomePartition>,
        request: HomeRequest,
    ) -> Result<HomeReply, HomeError> {
        let mut tries = Attempts { began: Instant::now(), passed: false };
        let wait_ms = self.wait_ms(&request);
        let mut role = partition.role_changes();
        loop {
            role.mark_unchanged();
            match self.try_home(partition, &request, &mut tries).await {
                Attempt::Answered(answer) => return answer,
                Attempt::Unanswered if !may_repeat(&request) => return Err(HomeError::Unknown),
                Attempt::Unanswered | Attempt::NowhereYet => {}
            }
            if tries.began.elapsed() >= Duration::from_millis(wait_ms) {
                return self.without_home(partition, request).await;
            }
            // Look again after a while: a way to the home may appear without a change of role.
            let _ = tokio::time::timeout(Duration::from_millis(HOME_LOOK_MS), role.changed()).await;
        }
    }

    /// How long `request` waits for a home. The first state of a watch replaces what the client knows. It is therefore not read from a
    /// replica, which may be behind, as long as a home can be expected soon.
    fn wait_ms(&self, request: &HomeRequest) -> u64 {
        let begins_watch = matches!(request, HomeRequest::Subscribe { .. });
        let is_reached = *self.peers.links().reaches_majority().borrow();
        if may_be_stale(request) && !(begins_watch && is_reached) { STALE_AFTER_MS } else { HOME_WAIT_MS }
    }

    /// Tries the home known here. If that node is not the home, tries the one that it redirects to.
    async fn try_home(&self, partition: &Arc<HomePartition>, request: &HomeRequest, tries: &mut Attempts) -> Attempt {
        let mut at = match partition.role() {
            Role::Leader { .. } => return tried(partition.serve(request.clone()).await),
            Role::Follower { leader } => self.asked_first(partition.id(), leader),
        };
        let question = PeerQuestion::Home { partition: partition.id(), request: request.clone() };
        for _ in 0..HOPS_MAX {
            let Some(node) = at.take().filter(|node| *node != self.peers.this().node) else {
                return Attempt::NowhereYet;
            };
            match self.peers.ask(&node, &question, tries.left(request)).await {
                Ok(PeerReply::Home(answer)) => {
                    found(partition, node);
                    return tried(answer);
                }
                Ok(PeerReply::NotLeader { leader }) => {
                    let hint = self.other_than(&node, leader);
                    partition.group().heard_hint(hint.clone());
                    at = hint;
                }
                Ok(_) | Err(PeerError::Unanswered) => return Attempt::Unanswered,
                Err(PeerError::Busy) => return Attempt::Answered(Err(HomeError::Busy)),
                Err(PeerError::Unreachable) if std::mem::replace(&mut tries.passed, true) => {
                    return Attempt::NowhereYet;
                }
                Err(PeerError::Unreachable) => return self.pass(&node, partition, request, tries).await,
            }
        }
        Attempt::NowhereYet
    }

    /// Relays the request through other nodes to `home`, which this node cannot reach: the link may be broken while both nodes are up.
    async fn pass(
        &self,
        home: &NodeName,
        partition: &HomePartition,
        request: &HomeRequest,
        tries: &Attempts,
    ) -> Attempt {
        let others = self.peers.live().into_iter().skip(1).filter(|other| other.node != *home);
        let mut hint = None;
        for other in others {
            let passed = PeerQuestion::Passed { to: home.clone(), partition: partition.id(), request: request.clone() };
            match self.peers.ask(&other.node, &passed, tries.left(request)).await {
                // That home cannot send its changes to this node, so the presences are marked as stale from the start.
                Ok(PeerReply::Home(Ok(HomeReply::Subscribed { grants, revision, .. }))) => {
                    return Attempt::Answered(Ok(HomeReply::Subscribed { grants, revision, stale: true }));
                }
                Ok(PeerReply::Home(answer)) => return tried(answer),
                Ok(PeerReply::NotLeader { leader }) => hint = hint.or(self.other_than(home, leader)),
                Err(PeerError::Unreachable | PeerError::Busy) => {}
                Ok(_) | Err(PeerError::Unanswered) => return Attempt::Unanswered,
            }
        }
        // No node reaches it, or it is not the home: another node may be by now.
        partition.group().heard_hint(hint);
        Attempt::NowhereYet
    }

    /// The response while no home can be reached: from a replica here or on another node, and marked as stale.
    async fn without_home(&self, partition: &Arc<HomePartition>, request: HomeRequest) -> Result<HomeReply, HomeError> {
        if !may_be_stale(&request) {
            return Err(HomeError::NoHome);
        }
        match partition.read_stale(&request) {
            Err(HomeError::NoHome) => {}
            answer => return answer,
        }
        let question = PeerQuestion::Replica { partition: partition.id(), request };
        let placement = self.peers.placement();
        for node in placement.replicas_of(partition.id()).filter(|node| **node != self.peers.this().node) {
            let deadline = Duration::from_millis(STALE_AFTER_MS);
            if let Ok(PeerReply::Home(Ok(answer))) = self.peers.ask(node, &question, deadline).await {
                return Ok(answer);
            }
        }
        Err(HomeError::NoHome)
    }

    /// Sends `question` to the home of `partition` once, without waiting for a home. `None` if no home responded.
    pub async fn ask_once(
        &self,
        partition: PartitionId,
        question: &PeerQuestion,
        deadline: Duration,
    ) -> Option<PeerReply> {
        let home = self.partition(partition)?;
        let mut at = match home.role() {
            Role::Leader { .. } => return answered_by_home(self.answer(question.clone()).await).ok(),
            Role::Follower { leader } => self.asked_first(partition, leader)?,
        };
        for _ in 0..HOPS_MAX {
            match answered_by_home(self.peers.ask(&at, question, deadline).await.ok()?) {
                Ok(reply) => {
                    found(home, at);
                    return Some(reply);
                }
                Err(leader) => {
                    let hint = self.other_than(&at, leader);
                    home.group().heard_hint(hint.clone());
                    at = hint?;
                }
            }
        }
        None
    }

    /// Serves a request to a home or a replica, if this node is that.
    pub async fn answer(&self, question: PeerQuestion) -> PeerReply {
        match question {
            PeerQuestion::Home { partition, request } => {
                let Some(home) = self.partition(partition) else { return PeerReply::NotLeader { leader: None } };
                match home.role() {
                    Role::Leader { .. } => PeerReply::Home(home.serve(request).await),
                    Role::Follower { leader } => PeerReply::NotLeader { leader },
                }
            }
            PeerQuestion::Replica { partition, request } => {
                let home = self.partition(partition);
                PeerReply::Home(home.map_or(Err(HomeError::NoHome), |home| home.read_stale(&request)))
            }
            PeerQuestion::Announce { partition, instance, step } => match self.partition(partition) {
                Some(home) => home.announced(&instance, step).await,
                None => PeerReply::NotLeader { leader: None },
            },
            PeerQuestion::Compare { partition, instance, digest } => match self.partition(partition) {
                Some(home) => home.compare(&instance, digest).await,
                None => PeerReply::NotLeader { leader: None },
            },
            PeerQuestion::HandOver { partition, heard } => {
                if let Some(home) = self.partition(partition) {
                    home.was_heard(heard, true);
                }
                PeerReply::Done
            }
            PeerQuestion::Passed { to, partition, request } => self.passed(&to, partition, request).await,
            PeerQuestion::Section { partition, backup, ticket } => match self.partition(partition) {
                Some(home) => self.backup_sections.read(home, backup, ticket).await,
                None => PeerReply::NotLeader { leader: None },
            },
            PeerQuestion::Report
            | PeerQuestion::Recent
            | PeerQuestion::Warnings
            | PeerQuestion::Settings(_)
            | PeerQuestion::RemoveFromRoom { .. }
            | PeerQuestion::RefreshRoomDevices(_) => PeerReply::Done,
        }
    }

    /// Relays a request to `to` for a node that cannot reach it.
    async fn passed(&self, to: &NodeName, partition: PartitionId, request: HomeRequest) -> PeerReply {
        let question = PeerQuestion::Home { partition, request };
        if *to == self.peers.this().node {
            return Box::pin(self.answer(question)).await;
        }
        match self.peers.ask(to, &question, Duration::from_millis(HOME_TRY_MS)).await {
            Ok(reply) => reply,
            Err(PeerError::Unanswered) => PeerReply::Home(Err(HomeError::Unknown)),
            Err(PeerError::Unreachable | PeerError::Busy) => PeerReply::NotLeader { leader: None },
        }
    }

    /// Sends the home of `user` a request that needs no response. It is lost if the home cannot be reached.
    pub fn tell(&self, user: &UserId, request: HomeRequest) {
        let partition = self.of(user);
        match partition.role() {
            Role::Leader { .. } => partition.handle_message(request),
            Role::Follower { leader: Some(node) } if node != self.peers.this().node => {
                self.peers.tell(&node, &PeerMessage::Request { partition: partition.id(), request });
            }
            Role::Follower { .. } => {} // the next home learns it from this node's announcement
        }
    }

    /// Sends new last-seen times to the replicas of the partitions that this node leads.
    pub fn tell_heard(&self) {
        for home in self.partitions.iter().filter(|home| home.tenure().is_some()) {
            home.guard("replicating last-seen times", || self.tell_heard_of(home));
        }
    }

    fn tell_heard_of(&self, home: &Arc<HomePartition>) {
        let (placement, partition) = (self.peers.placement(), home.id());
        let replicas: Vec<_> =
            placement.replicas_of(partition).filter(|node| **node != self.peers.this().node).collect();
        if replicas.is_empty() {
            return;
        }
        for heard in home.last_heard(false) {
            for node in &replicas {
                self.peers.tell(node, &PeerMessage::Heard { partition, heard: heard.clone() });
            }
        }
    }

    /// Handles a request that needs no response, if this node is the home.
    pub fn handle_message(&self, partition: PartitionId, request: HomeRequest) {
        if let Some(home) = self.partition(partition)
            && matches!(home.role(), Role::Leader { .. })
        {
            home.handle_message(request);
        }
    }
}

/// Remembers `node` as the home of `partition`, because it responded as such.
fn found(partition: &HomePartition, node: NodeName) {
    if matches!(partition.role(), Role::Follower { leader: None }) {
        partition.group().heard_hint(Some(node));
    }
}

/// The reply of a home, or the node that may be the home.
fn answered_by_home(reply: PeerReply) -> Result<PeerReply, Option<NodeName>> {
    match reply {
        PeerReply::NotLeader { leader } => Err(leader),
        reply => Ok(reply),
    }
}

/// Whether a request can safely be executed twice: reads, liveness signals, and writes with an idempotency key.
fn may_repeat(request: &HomeRequest) -> bool {
    !matches!(
        request,
        HomeRequest::Write { key: None, .. }
            | HomeRequest::Heartbeat { activity: Some(_), key: None, .. }
            | HomeRequest::HeartbeatCarrying { key: None, .. }
            | HomeRequest::Connect { .. }
    )
}
