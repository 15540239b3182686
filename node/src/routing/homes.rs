//! Sends each request to the home of its user: to this node if it leads the partition, otherwise to the leader, usually in one hop.
//!
//! A node that is not the home names the leader that it knows. That node is tried next, and remembered. If no leader is known, the nodes
//! with replicas are tried in turn. Guarantees that a write that may have taken effect is sent again only if it has an idempotency key,
//! and that the response of a replica is marked as stale.

use super::{
    leader_lookup::LeaderLookup,
    open_rounds::{OpenRounds, RoundKey},
    peers::{PeerError, PeerNodes},
    subscribe_rounds::SubscribeRounds,
    to_home::{EncodedReply, HomeCall, HomeServer, Target, ToHome},
    watch_requests::Announce,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{END_RETRY_MS, HOME_ATTEMPT_MS, HOME_DEADLINE_MS, HOME_POLL_MS, HOME_WAIT_MS, STALE_AFTER_MS},
    },
    home::{partition::HomePartition, storage::backup_sections::BackupSections},
    requests::{
        request::{serve, serve_now, serve_stale},
        table::RoutedRequest,
    },
    wire::{
        announcement_step::AnnouncementReply,
        batch::PartitionMessage,
        error::{HomeError, NotLeader},
        message::PeerMessage,
        peer::{PeerRequest, decode_reply},
    },
};
use parking_lot::Mutex;
use rollcall_api::{FailedRequest, NotifyHome, admission::bulk, record_failed_home, record_home_wait, service::Caller};
use rollcall_cluster::Role;
use rollcall_presence::{
    NodeName, PartitionId, Rejection, RequestKey, RoomId, UserId, partition_of, partition_of_room,
    request_key::WriteStamp, restrictions::UserToken,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// How many nodes are tried in a row before the request waits: the known leader, and the one that it names.
const HOPS_MAX: u32 = 2;

/// All partitions, and the way to their homes.
pub struct Homes {
    server: HomeServer,
    backup_sections: BackupSections,
    leader_lookup: LeaderLookup,
    open_rounds: OpenRounds,
    /// The stamp of the latest write.
    stamp: Mutex<Option<WriteStamp>>,
    pub(super) subscribe_rounds: SubscribeRounds,
    /// Users that this node no longer watches, until their homes are notified.
    pub(super) unsubscribes: Mutex<Vec<(PartitionId, UserId)>>,
    /// Liveness signals and disconnects until the next tick: at most three per connection.
    pub(super) queued: Mutex<Vec<PartitionMessage>>,
    /// How often a request has found no home, or got no response from it.
    pub(crate) missed: Arc<AtomicU64>,
}

/// The result of one attempt.
enum Attempt<T> {
    Responded(Result<T, HomeError>),
    /// Nothing was done, as far as that node knows.
    NoLeader,
    /// The request was sent, and may have taken effect.
    NoResponse,
}

impl<T> From<Result<T, HomeError>> for Attempt<T> {
    fn from(reply: Result<T, HomeError>) -> Self {
        match reply {
            Err(HomeError::NoHome) => Self::NoLeader,
            Err(HomeError::OutcomeUnknown) => Self::NoResponse,
            reply => Self::Responded(reply),
        }
    }
}

/// The attempts of one request so far.
struct Attempts {
    began: Instant,
    is_idempotent: bool,
    /// Whether another node was used to relay the request. One try is enough to get around a broken link.
    relayed: bool,
    /// Whether an attempt of a write got no response.
    may_have_applied: bool,
}

impl Attempts {
    /// The final error. A later attempt that failed says nothing about an earlier one.
    fn conclude(&self, error: HomeError) -> HomeError {
        match error {
            HomeError::NoHome
            | HomeError::Busy
            | HomeError::Full
            | HomeError::Rejected(Rejection::Fenced { .. } | Rejection::ResponseGone | Rejection::TooManyKeys { .. })
                if self.may_have_applied =>
            {
                HomeError::OutcomeUnknown
            }
            error => error,
        }
    }

    /// How long the next attempt may take.
    fn left(&self) -> Duration {
        let left = Duration::from_millis(HOME_DEADLINE_MS).saturating_sub(self.began.elapsed());
        if self.is_idempotent { left.min(Duration::from_millis(HOME_ATTEMPT_MS)) } else { left }
    }
}

/// Copies a request for another node. The way there is the same for all types of request, and so is compiled once.
type BuildCall<'a> = &'a (dyn Fn() -> HomeCall + Sync);

fn to_call(token: Option<&UserToken>, request: &impl RoutedRequest) -> HomeCall {
    HomeCall { token: token.cloned(), request: request.clone().into() }
}

/// A reply that cannot be decoded says nothing about the outcome.
fn decoded<R: RoutedRequest>(reply: EncodedReply) -> Result<R::Reply, HomeError> {
    decode_reply(&reply?).ok_or(HomeError::OutcomeUnknown)
}

impl Homes {
    /// The partitions of the cluster in order, and the way to the other nodes.
    #[must_use]
    pub fn new(partitions: Vec<Arc<HomePartition>>, peers: Arc<PeerNodes>) -> Arc<Self> {
        let leader_lookup = LeaderLookup::new(partitions.len());
        Arc::new(Self {
            server: HomeServer { partitions, peers },
            backup_sections: BackupSections::default(),
            leader_lookup,
            open_rounds: OpenRounds::default(),
            stamp: Mutex::default(),
            subscribe_rounds: SubscribeRounds::default(),
            unsubscribes: Mutex::default(),
            queued: Mutex::default(),
            missed: Arc::default(),
        })
    }

    pub fn partition_of(&self, user: &UserId) -> PartitionId {
        partition_of(user, u16::try_from(self.partitions().len()).unwrap_or(u16::MAX))
    }

    /// All partitions of the cluster, as this node sees them.
    pub fn partitions(&self) -> &[Arc<HomePartition>] {
        &self.server.partitions
    }

    /// The other nodes.
    pub fn peers(&self) -> &Arc<PeerNodes> {
        &self.server.peers
    }

    /// What serves the requests of other nodes to the homes here.
    pub fn server(&self) -> &HomeServer {
        &self.server
    }

    /// The backup sections that are read at this node's homes.
    pub(crate) fn backup_sections(&self) -> &BackupSections {
        &self.backup_sections
    }

    /// The partition with this id, if there is one.
    pub fn partition(&self, id: PartitionId) -> Option<&Arc<HomePartition>> {
        self.server.partition(id)
    }

    /// The node to try first: the known leader, or else a node that may know it.
    fn first_target(&self, partition: PartitionId, leader: Option<NodeName>) -> Option<NodeName> {
        leader.or_else(|| self.leader_lookup.next(partition, &self.peers().placement(), &self.peers().this().node))
    }

    /// Checks whether the known leader of a partition, which does not serve this node, was deposed.
    pub(crate) fn search_successor(&self, partition: PartitionId) {
        if let Some(home) = self.partition(partition) {
            self.leader_lookup.search_successor(home, self.peers());
        }
    }

    /// The leader that `node` named, if it is any help: neither `node` nor this node, since both are not the leader.
    fn other_than(&self, node: &NodeName, leader: Option<NodeName>) -> Option<NodeName> {
        leader.filter(|leader| leader != node && *leader != self.peers().this().node)
    }

    fn of(&self, user: &UserId) -> &Arc<HomePartition> {
        &self.partitions()[usize::from(self.partition_of(user).0)]
    }

    /// Sends a request to the home of `user`. If there is no home, waits a little for one.
    /// It checks no token: a call of the API uses `request_as`.
    ///
    /// # Errors
    /// [`HomeError`]. A write may still take effect only after `OutcomeUnknown`.
    pub fn request<R: RoutedRequest>(
        &self,
        user: &UserId,
        request: R,
    ) -> impl Future<Output = Result<R::Reply, HomeError>> {
        self.request_as(&Caller::EXEMPT, user, request)
    }

    /// The same on behalf of `caller`. If that has a token of `user`, the home checks it first.
    pub(crate) async fn request_as<R: RoutedRequest>(
        &self,
        caller: &Caller,
        user: &UserId,
        request: R,
    ) -> Result<R::Reply, HomeError> {
        tracing::trace!(target: "rollcall::path", hop = "Homes::request");
        let token = caller.token_of(user);
        let reply = self.request_home(self.of(user), token, request).await?;
        if token.is_some() {
            caller.mark_checked();
        }
        Ok(reply)
    }

    /// Continues a request that has `waited` for the home of `partition` already.
    pub(super) async fn request_after<R: RoutedRequest>(
        &self,
        waited: Duration,
        partition: PartitionId,
        request: R,
    ) -> Result<R::Reply, HomeError> {
        let (home, now) = (self.partition(partition).ok_or(HomeError::NoHome)?, Instant::now());
        let reply = if waited >= self.wait_for_home::<R>() {
            Box::pin(self.without_home(home, None, &request)).await
        } else {
            Box::pin(self.request_with_retry(home, None, request, now.checked_sub(waited).unwrap_or(now))).await
        };
        self.record_outcome(home, now, reply.as_ref().err());
        reply
    }

    /// Sends a request to the home of a partition. If there is no home, waits a little for one.
    ///
    /// # Errors
    /// [`HomeError`]. A change may still take effect only after `OutcomeUnknown`.
    pub async fn request_partition<R: RoutedRequest>(
        &self,
        partition: PartitionId,
        request: R,
    ) -> Result<R::Reply, HomeError> {
        self.request_home(self.partition(partition).ok_or(HomeError::NoHome)?, None, request).await
    }

    /// The partition whose leader is the home of a room.
    pub fn partition_of_room(&self, room: &RoomId) -> PartitionId {
        partition_of_room(room, u16::try_from(self.partitions().len()).unwrap_or(u16::MAX))
    }

    async fn request_home<R: RoutedRequest>(
        &self,
        partition: &Arc<HomePartition>,
        token: Option<&UserToken>,
        request: R,
    ) -> Result<R::Reply, HomeError> {
        let began = Instant::now();
        let reply = match serve_now(partition, token, &request) {
            Some(reply) => reply,
            // Boxed, so that a read does not pay for the large future that other requests need.
            None => Box::pin(self.request_with_retry(partition, token, request, began)).await,
        };
        self.record_outcome(partition, began, reply.as_ref().err());
        reply
    }

    /// Notes for the log how long a home took, and whether it failed to serve the request.
    fn record_outcome(&self, partition: &HomePartition, began: Instant, error: Option<&HomeError>) {
        let home = || match partition.role() {
            Role::Leader { .. } => Some(self.peers().this().node.clone()),
            Role::Follower { leader } => leader,
        };
        record_home_wait(began, partition.id(), home);
        if matches!(error, Some(HomeError::Busy | HomeError::NoHome | HomeError::OutcomeUnknown | HomeError::Storage)) {
            let home = home();
            record_failed_home(partition.id(), home.clone(), self.failure_notifier(partition.id(), home));
        }
    }

    /// Sends `home` the id of a request that it did not serve, for its log. The message is lost if the home cannot be reached.
    fn failure_notifier(&self, partition: PartitionId, home: Option<NodeName>) -> NotifyHome {
        let peers = Arc::clone(self.peers());
        Box::new(move |failed: FailedRequest| {
            let Some(home) = home.filter(|home| *home != peers.this().node) else {
                return;
            };
            peers.send(&home, &PeerMessage::Failed { partition, request_id: failed.id, code: failed.code.into() });
        })
    }

    /// Gives a write with an idempotency key the next stamp, by which a home recognizes a retry even after its clock has jumped.
    fn stamp(&self, key: Option<&mut RequestKey>) {
        let Some(key) = key else { return };
        let mut latest = self.stamp.lock();
        latest.get_or_insert_with(|| WriteStamp { origin: rand::random(), sequence: 0 }).sequence += 1;
        key.stamp = *latest;
    }

    async fn request_with_retry<R: RoutedRequest>(
        &self,
        partition: &Arc<HomePartition>,
        token: Option<&UserToken>,
        mut request: R,
        began: Instant,
    ) -> Result<R::Reply, HomeError> {
        self.stamp(request.key_mut());
        let mut tries =
            Attempts { began, is_idempotent: request.is_idempotent(), relayed: false, may_have_applied: false };
        let wait = self.wait_for_home::<R>();
        let mut role = partition.role_changes();
        loop {
            role.mark_unchanged();
            bulk::before_attempt(partition.id());
            let attempt = self.try_home(partition, token, &request, &mut tries).await;
            let has_responded = matches!(attempt, Attempt::Responded(_));
            let is_unconfirmed = matches!(&attempt, Attempt::Responded(Ok(reply)) if R::is_unconfirmed(reply));
            bulk::after_attempt(partition.id(), has_responded && !is_unconfirmed);
            if !has_responded || is_unconfirmed {
                self.search_successor(partition.id());
            }
            if !has_responded {
                self.missed.fetch_add(1, Ordering::Relaxed);
            }
            let is_overdue = tries.began.elapsed() >= wait;
            match attempt {
                // A home that is transferring its leadership confirms nothing, and its successor is about to.
                Attempt::Responded(_) if is_unconfirmed && !is_overdue => {}
                Attempt::Responded(reply) => return reply.map_err(|error| tries.conclude(error)),
                Attempt::NoResponse if !tries.is_idempotent => return Err(HomeError::OutcomeUnknown),
                Attempt::NoResponse => tries.may_have_applied = request.is_write(),
                Attempt::NoLeader => {}
            }
            if injected_bugs::is_active(InjectedBug::RetryChangesKey)
                && let Some(key) = request.key_mut()
            {
                key.key = format!("{}+", key.key).into();
            }
            if is_overdue {
                return self.without_home(partition, token, &request).await.map_err(|error| tries.conclude(error));
            }
            // Look again after a while: a way to the home may appear without a change of role.
            let _ = tokio::time::timeout(Duration::from_millis(HOME_POLL_MS), role.changed()).await;
            // After a long pause of this process, the home may have forgotten the key.
            if tries.may_have_applied && tries.left().is_zero() {
                return Err(HomeError::OutcomeUnknown);
            }
        }
    }

    /// How long a request waits for a home. The first state of a watch replaces what the client knows. It is therefore not read from a
    /// replica, which may be behind, as long as a home can be expected soon.
    fn wait_for_home<R: RoutedRequest>(&self) -> Duration {
        let needs_home = !R::MAY_BE_STALE || (R::BEGINS_WATCH && *self.peers().links().reaches_majority().borrow());
        Duration::from_millis(if needs_home { HOME_WAIT_MS } else { STALE_AFTER_MS })
    }

    /// Tries the home known here.
    async fn try_home<R: RoutedRequest>(
        &self,
        partition: &Arc<HomePartition>,
        token: Option<&UserToken>,
        request: &R,
        tries: &mut Attempts,
    ) -> Attempt<R::Reply> {
        let Role::Follower { leader } = partition.role() else {
            return serve(partition, token, request.clone()).await.into();
        };
        let was_relayed = tries.relayed;
        let mut reply = decoded::<R>(self.try_remote(partition, leader, &|| to_call(token, request), tries).await);
        if let Ok(reply) = &mut reply
            && tries.relayed != was_relayed
        {
            R::mark_relayed(reply);
        }
        reply.into()
    }

    /// Tries the `leader` known here. If that node is not the home, tries the one that it redirects to.
    async fn try_remote(
        &self,
        partition: &HomePartition,
        leader: Option<NodeName>,
        call: BuildCall<'_>,
        tries: &mut Attempts,
    ) -> EncodedReply {
        let mut at = self.first_target(partition.id(), leader);
        for _ in 0..HOPS_MAX {
            let node = at.take().filter(|node| *node != self.peers().this().node).ok_or(HomeError::NoHome)?;
            match self.request_node(&node, partition.id(), call(), tries).await {
                Ok(Ok(reply)) => {
                    remember_leader(partition, node);
                    return reply;
                }
                Ok(Err(NotLeader { leader })) => {
                    let hint = self.other_than(&node, leader);
                    partition.group().set_leader_hint(hint.clone());
                    at = hint;
                }
                Err(PeerError::NoResponse) => return Err(HomeError::OutcomeUnknown),
                Err(PeerError::Busy) => return Err(HomeError::Busy),
                Err(PeerError::Unreachable) if std::mem::replace(&mut tries.relayed, true) => break,
                Err(PeerError::Unreachable) => return self.relay(&node, partition, call(), tries).await,
            }
        }
        Err(HomeError::NoHome)
    }

    async fn request_node(
        &self,
        node: &NodeName,
        partition: PartitionId,
        call: HomeCall,
        tries: &Attempts,
    ) -> Result<Result<EncodedReply, NotLeader>, PeerError> {
        // A round has one deadline, so a request that has waited for its home stays out of it.
        let (left, is_fresh) = (tries.left(), tries.began.elapsed() < Duration::from_millis(HOME_POLL_MS));
        match RoundKey::of(node, partition, &call.request).filter(|_| is_fresh) {
            Some(key) => Box::pin(self.open_rounds.request(self.peers(), key, call, left)).await,
            None => self.peers().request(node, &ToHome { partition, target: Target::Home, call }, left).await,
        }
    }

    /// Relays the request through other nodes to `home`, which this node cannot reach: the link may be broken while both nodes are up.
    async fn relay(
        &self,
        home: &NodeName,
        partition: &HomePartition,
        call: HomeCall,
        tries: &Attempts,
    ) -> EncodedReply {
        // A node that is cut off from the placement leader may have missed that a member is up again.
        let placement = self.peers().placement();
        let members = |is_down| placement.members.iter().filter(move |(_, member)| member.is_down() == is_down);
        let mut others = Vec::from_iter(members(false).chain(members(true)).map(|(name, _)| name));
        others.retain(|other| *other != home && **other != self.peers().this().node);
        let (relayed, mut hint) =
            (ToHome { partition: partition.id(), target: Target::Relay(home.clone()), call }, None);
        for other in others {
            match self.peers().request(other, &relayed, tries.left()).await {
                Ok(Ok(reply)) => return reply,
                Ok(Err(NotLeader { leader })) => hint = hint.or(self.other_than(home, leader)),
                Err(PeerError::Unreachable | PeerError::Busy) => {}
                Err(PeerError::NoResponse) => return Err(HomeError::OutcomeUnknown),
            }
        }
        // No node reaches it, or it is not the home: another node may be by now.
        partition.group().set_leader_hint(hint);
        Err(HomeError::NoHome)
    }

    /// The response while no home can be reached: from a replica here or on another node, and marked as stale.
    async fn without_home<R: RoutedRequest>(
        &self,
        partition: &HomePartition,
        token: Option<&UserToken>,
        request: &R,
    ) -> Result<R::Reply, HomeError> {
        // A replica can deny a token even if it cannot serve the request.
        if !R::MAY_BE_STALE && token.is_none() {
            return Err(HomeError::NoHome);
        }
        match serve_stale(partition, token, request) {
            Err(HomeError::NoHome) if R::MAY_BE_STALE || partition.group().read(|_| ()).is_err() => {}
            reply => return reply,
        }
        decoded::<R>(self.request_replicas(partition.id(), to_call(token, request)).await)
    }

    async fn request_replicas(&self, partition: PartitionId, call: HomeCall) -> EncodedReply {
        let (request, placement) = (ToHome { partition, target: Target::Replica, call }, self.peers().placement());
        for node in placement.replicas_of(partition).filter(|node| **node != self.peers().this().node) {
            if let Ok(Ok(reply @ (Ok(_) | Err(HomeError::Rejected(_))))) =
                self.peers().request(node, &request, Duration::from_millis(STALE_AFTER_MS)).await
            {
                return reply;
            }
        }
        Err(HomeError::NoHome)
    }

    /// Sends a request to the home of `partition` once, without waiting for a home. `None` unless a home has served it.
    pub(crate) async fn request_once<R: RoutedRequest>(
        &self,
        partition: PartitionId,
        request: R,
        deadline: Duration,
    ) -> Option<R::Reply> {
        let home = self.partition(partition)?;
        let Role::Follower { leader } = home.role() else { return serve(home, None, request).await.ok() };
        let request =
            ToHome { partition, target: Target::Home, call: HomeCall { token: None, request: request.into() } };
        decoded::<R>(self.request_leader(home, leader, &request, deadline).await?).ok()
    }

    /// The same for a step of an announcement.
    pub(crate) async fn announce(&self, request: Announce, deadline: Duration) -> Option<AnnouncementReply> {
        let home = self.partition(request.partition)?;
        match home.role() {
            Role::Leader { .. } => request.serve(&self.server, self.peers().this()).await?.ok(),
            Role::Follower { leader } => self.request_leader(home, leader, &request, deadline).await,
        }
    }

    /// Sends a request to the `leader` known here, and follows a redirect.
    async fn request_leader<T>(
        &self,
        home: &HomePartition,
        leader: Option<NodeName>,
        request: &impl PeerRequest<Reply = Result<T, NotLeader>>,
        deadline: Duration,
    ) -> Option<T> {
        let mut at = self.first_target(home.id(), leader)?;
        for _ in 0..HOPS_MAX {
            match self.peers().request(&at, request, deadline).await.ok()? {
                Ok(reply) => {
                    remember_leader(home, at);
                    return Some(reply);
                }
                Err(NotLeader { leader }) => {
                    let hint = self.other_than(&at, leader);
                    home.group().set_leader_hint(hint.clone());
                    at = hint?;
                }
            }
        }
        None
    }

    /// Handles a message that needs no reply, if this node is the home.
    pub fn handle_message(&self, PartitionMessage { partition, message }: PartitionMessage) {
        if let Ok(home) = self.server.led(partition) {
            home.handle_message(message);
        }
    }

    /// Repeats a request until a home has executed or rejected it.
    pub(crate) async fn request_until_served(self: Arc<Self>, partition: PartitionId, request: impl RoutedRequest) {
        loop {
            match self.request_partition(partition, request.clone()).await {
                // The home was in another term by then, and did nothing.
                Err(HomeError::Rejected(Rejection::Fenced { .. })) => {}
                Ok(_) | Err(HomeError::Rejected(_)) => return,
                Err(
                    HomeError::Busy
                    | HomeError::NoHome
                    | HomeError::OutcomeUnknown
                    | HomeError::Storage
                    | HomeError::Full,
                ) => {}
            }
            tokio::time::sleep(Duration::from_millis(END_RETRY_MS)).await;
        }
    }
}

/// Remembers `node` as the home of `partition`, because it responded as such.
fn remember_leader(partition: &HomePartition, node: NodeName) {
    if matches!(partition.role(), Role::Follower { leader: None }) {
        partition.group().set_leader_hint(Some(node));
    }
}
