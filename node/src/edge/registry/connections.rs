//! All connections of this node, by number, by user and by partition.

use super::{delivery_counts::DeliveryCounts, delivery_latency::DeliveryLatency};
use crate::{
    base::limits::{RETRY_AFTER_MS, is_oversized},
    edge::{
        local_rooms::table::LocalRooms,
        outboxes::{outbox::Outbox, subjects::Subjects},
    },
    time::clock::Clock,
    wire::{announcement::HeldSession, digest::BucketDigest},
};
use parking_lot::Mutex;
use rollcall_api::service::{GoodbyeReason, ServiceError};
use rollcall_presence::{
    ConnectionRef, NodeInstance, PartitionId, UnixMs, UserId, partition_of, restrictions::UserToken,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet, btree_map::Entry},
    hash::BuildHasher as _,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

/// How many connections and watches are allowed on this node.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// Connections on this node.
    pub node: u32,
    /// Connections of one user on this node.
    pub user: u32,
    /// Watches of one user on this node, over all the user's connections.
    pub watches_of_user: u32,
}

#[derive(Debug, Clone)]
pub struct RegisteredConnection {
    pub number: u64,
    /// What it watches and still has to be sent.
    pub outbox: Arc<Outbox>,
    pub session: Option<HeldSession>,
    /// When it was last seen, as reported to its home.
    pub last_contact: UnixMs,
    /// The token that an observer was opened with, unless it is exempt from bans.
    observer_token: Option<Box<UserToken>>,
    /// `false` if it is only a part of a gateway's socket.
    is_socket: bool,
}

#[derive(Debug)]
pub struct PartitionConnections {
    pub connections: Vec<RegisteredConnection>,
    /// The number that the next connection will get. A lower number that is missing here belongs to a connection that is gone.
    pub below: u64,
}

#[derive(Debug, Default)]
struct ConnectionTable {
    by_number: HashMap<u64, RegisteredConnection>,
    /// The hash of each connection's user, and its number.
    by_user: BTreeSet<(u64, u64)>,
    by_partition: HashMap<PartitionId, HashSet<u64>>,
    digests: HashMap<PartitionId, BucketDigest>,
    /// The sockets of gateways, which belong to no partition.
    gateways: HashMap<u64, Arc<Outbox>>,
    sockets: usize,
    /// Outboxes without a connection, which are given the lists of their user.
    listeners: BTreeMap<(PartitionId, Option<UserId>), Vec<Arc<Outbox>>>,
}

impl ConnectionTable {
    fn hash(&self, user: &UserId) -> u64 {
        self.by_number.hasher().hash_one(user)
    }

    /// The numbers of a user's connections, oldest first. The hash is keyed, and two users share it once in 2^64.
    fn numbers_of(&self, user: &UserId) -> impl Iterator<Item = &u64> {
        let hash = self.hash(user);
        self.by_user.range((hash, 0)..=(hash, u64::MAX)).map(|(_, number)| number)
    }

    /// Those connections, and certainly no other user's.
    fn of_user(&self, user: &UserId) -> impl Iterator<Item = &RegisteredConnection> {
        self.numbers_of(user)
            .filter_map(|number| self.by_number.get(number))
            .filter(move |of| of.outbox.viewer().user == *user)
    }
}

/// All connections of this node and all users that they watch.
#[derive(Debug)]
pub struct ConnectionRegistry {
    instance: NodeInstance,
    limits: ConnectionLimits,
    next: AtomicU64,
    partitions: u16,
    table: Mutex<ConnectionTable>,
    subjects: Subjects,
    rooms: LocalRooms,
    /// For each partition: whether a presence was stored that no home has confirmed.
    unconfirmed: Vec<AtomicBool>,
    /// One reference is held here, and one more for each session that ends because its client closed it.
    closing: Arc<()>,
    pub(crate) delivered: DeliveryCounts,
    pub(crate) latency: DeliveryLatency,
}

impl ConnectionRegistry {
    /// An empty registry for this node, `instance`, in a cluster with `partitions` partitions.
    #[must_use]
    pub fn new(instance: NodeInstance, limits: ConnectionLimits, partitions: u16, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            subjects: Subjects::new(partitions, &clock),
            rooms: LocalRooms::new(&instance, partitions, clock),
            instance,
            limits,
            next: AtomicU64::new(1),
            partitions,
            table: Mutex::default(),
            unconfirmed: (0..partitions).map(|_| AtomicBool::new(false)).collect(),
            closing: Arc::new(()),
            delivered: DeliveryCounts::default(),
            latency: DeliveryLatency::default(),
        })
    }

    /// A reference to hold while a session ends because its client closed it. [`have_all_ended`](Self::have_all_ended) is `false` until
    /// it is dropped.
    #[must_use]
    pub fn closing(&self) -> Arc<()> {
        self.closing.clone()
    }

    pub fn instance(&self) -> &NodeInstance {
        &self.instance
    }

    /// The users that this node's connections watch.
    pub fn subjects(&self) -> &Subjects {
        &self.subjects
    }

    /// The rooms that this node's connections are in.
    pub(crate) fn rooms(&self) -> &LocalRooms {
        &self.rooms
    }

    /// Admits a connection and gives it its number.
    ///
    /// # Errors
    /// `LimitExceeded` when the user has too many connections, `Unavailable` when the node has. Nothing has changed then.
    pub fn admit(&self, outbox: &Arc<Outbox>, now: UnixMs) -> Result<ConnectionRef, ServiceError> {
        self.admit_as(outbox, now, true)
    }

    /// The same, or without `is_socket` for a lease or a stream of a gateway.
    pub(crate) fn admit_as(
        &self,
        outbox: &Arc<Outbox>,
        now: UnixMs,
        is_socket: bool,
    ) -> Result<ConnectionRef, ServiceError> {
        let mut table = self.table.lock();
        if is_socket {
            self.check_socket_limit(&table)?;
        }
        let user = &outbox.viewer().user;
        let max = self.limits.user;
        if table.numbers_of(user).count() >= max as usize {
            return Err(ServiceError::LimitExceeded { what: "connections", max: u64::from(max) });
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed); // while the table is locked, see `of_partition`
        let hash = table.hash(user);
        table.by_user.insert((hash, number));
        table.by_partition.entry(partition_of(user, self.partitions)).or_default().insert(number);
        let admitted = RegisteredConnection {
            number,
            outbox: outbox.clone(),
            session: None,
            last_contact: now,
            observer_token: None,
            is_socket,
        };
        table.sockets += usize::from(is_socket);
        self.toggle(&mut table.digests, &admitted);
        table.by_number.insert(number, admitted);
        Ok(ConnectionRef { instance: self.instance.clone(), number })
    }

    /// How many more sockets the node's limit allows.
    pub(crate) fn free_sockets(&self) -> usize {
        (self.limits.node as usize).saturating_sub(self.table.lock().sockets)
    }

    fn check_socket_limit(&self, table: &ConnectionTable) -> Result<(), ServiceError> {
        if table.sockets < self.limits.node as usize {
            return Ok(());
        }
        let why = "this node has reached its connection limit (limits.connections)";
        Err(ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS })
    }

    /// Counts a gateway toward the node's limit, and returns its number. `outbox` gets the node's goodbye.
    pub(crate) fn admit_gateway(&self, outbox: &Arc<Outbox>) -> Result<u64, ServiceError> {
        let mut table = self.table.lock();
        self.check_socket_limit(&table)?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        table.sockets += 1;
        table.gateways.insert(number, outbox.clone());
        Ok(number)
    }

    pub(crate) fn forget_gateway(&self, number: u64) {
        let mut table = self.table.lock();
        table.sockets -= usize::from(table.gateways.remove(&number).is_some());
    }

    /// Checks that a connection may watch `users` in addition to all that its user's connections watch. There is no limit for services.
    ///
    /// # Errors
    /// `LimitExceeded` when that is more than one user may watch on this node.
    pub fn check_watch_limit<'a>(
        &self,
        outbox: &Outbox,
        users: impl Iterator<Item = &'a UserId>,
    ) -> Result<(), ServiceError> {
        let viewer = outbox.viewer();
        if viewer.service {
            return Ok(());
        }
        let new = {
            let inner = outbox.inner.lock();
            users.filter(|user| inner.find(user).is_none()).count()
        };
        let watched = self.watched_by(&viewer.user);
        let max = self.limits.watches_of_user;
        if new > 0 && watched + new > max as usize {
            return Err(ServiceError::LimitExceeded { what: "watches per user", max: u64::from(max) });
        }
        Ok(())
    }

    /// Whether the user of `outbox` may watch any `more` users.
    pub fn has_watch_capacity(&self, outbox: &Outbox, more: u32) -> bool {
        let viewer = outbox.viewer();
        let max = self.limits.watches_of_user as usize;
        viewer.service || self.watched_by(&viewer.user).saturating_add(more as usize) <= max
    }

    /// How many watches all connections of a user have.
    fn watched_by(&self, user: &UserId) -> usize {
        self.open_connections(user).iter().map(|of| of.outbox.watches()).sum()
    }

    /// Makes room for new contacts of the user of `outbox`. If there is none, the newest connections that follow contacts are closed
    /// until there is. All of the user's connections get the contacts at about the same time, and must not all close. Returns `false` if
    /// `outbox` itself is closed: its client reconnects, and then gets an error that says why it cannot follow its contacts.
    pub(crate) fn free_watch_capacity<'a>(
        &self,
        outbox: &Arc<Outbox>,
        users: impl Iterator<Item = &'a UserId> + Clone,
    ) -> bool {
        while self.check_watch_limit(outbox, users.clone()).is_err() {
            let follows = |of: &RegisteredConnection| of.outbox.follows_contacts();
            let newest = self.open_connections(&outbox.viewer().user).into_iter().rfind(follows);
            let newest = newest.map_or_else(|| outbox.clone(), |of| of.outbox);
            newest.goodbye(GoodbyeReason::Slow, RETRY_AFTER_MS);
            if Arc::ptr_eq(&newest, outbox) {
                return false;
            }
        }
        true
    }

    /// The connections of a user that are not about to close, oldest first.
    pub(crate) fn open_connections(&self, user: &UserId) -> Vec<RegisteredConnection> {
        let all: Vec<RegisteredConnection> = self.table.lock().of_user(user).cloned().collect();
        all.into_iter().filter(|of| !of.outbox.is_leaving()).collect()
    }

    /// Adds a connection to the digest of its partition, or removes it.
    fn toggle(&self, digests: &mut HashMap<PartitionId, BucketDigest>, of: &RegisteredConnection) {
        let partition = partition_of(&of.outbox.viewer().user, self.partitions);
        digests.entry(partition).or_default().connection(of.number, of.session.as_ref());
    }

    fn update(&self, number: u64, change: impl FnOnce(&mut RegisteredConnection)) {
        let ConnectionTable { by_number, digests, .. } = &mut *self.table.lock();
        if let Some(of) = by_number.get_mut(&number) {
            self.toggle(digests, of);
            change(of);
            self.toggle(digests, of);
        }
    }

    /// Remembers the session of a connection.
    pub fn set_session(&self, number: u64, session: HeldSession) {
        self.update(number, |of| of.session = Some(session));
    }

    /// Remembers the token of an observer, which has no session that a ban could end.
    pub(crate) fn set_observer_token(&self, number: u64, token: UserToken) {
        self.update(number, |of| of.observer_token = Some(Box::new(token)));
    }

    /// Those tokens for the users of a partition, each with the number of its connection.
    pub(crate) fn observer_tokens(&self, partition: PartitionId) -> Vec<(u64, UserToken)> {
        let table = self.table.lock();
        let numbers = table.by_partition.get(&partition).into_iter().flatten();
        numbers.filter_map(|n| Some((*n, table.by_number.get(n)?.observer_token.as_deref()?.clone()))).collect()
    }

    /// Remembers when a connection was last seen.
    pub fn record_last_seen(&self, number: u64, at: UnixMs) {
        if let Some(of) = self.table.lock().by_number.get_mut(&number) {
            of.last_contact = at;
        }
    }

    pub fn forget(&self, number: u64) {
        let mut table = self.table.lock();
        let Some(gone) = table.by_number.remove(&number) else { return };
        self.toggle(&mut table.digests, &gone);
        table.sockets -= usize::from(gone.is_socket);
        let user = &gone.outbox.viewer().user;
        if let Some(of) = table.by_partition.get_mut(&partition_of(user, self.partitions)) {
            of.remove(&number);
        }
        let hash = table.hash(user);
        table.by_user.remove(&(hash, number));
        if is_oversized(table.by_number.len(), table.by_number.capacity()) {
            table.by_number.shrink_to_fit();
            table.by_partition.values_mut().for_each(HashSet::shrink_to_fit);
        }
    }

    /// The connections of a partition's users.
    pub fn of_partition(&self, partition: PartitionId) -> PartitionConnections {
        let table = self.table.lock();
        let numbers = table.by_partition.get(&partition).into_iter().flatten();
        let connections = numbers.filter_map(|n| table.by_number.get(n).cloned()).collect();
        // Numbers are given out under the same lock.
        PartitionConnections { connections, below: self.next.load(Ordering::Relaxed) }
    }

    /// The users of a partition whose private state this node needs: those with room members, and those whose clients are sent their manual status.
    pub fn private_users(&self, partition: PartitionId) -> Vec<UserId> {
        let following =
            self.of_partition(partition).connections.into_iter().filter(|of| of.outbox.follows_manual_status());
        let mut users = self.rooms.tracked.of_partition(partition);
        users.extend(following.map(|of| of.outbox.viewer().user.clone()));
        users.sort_unstable();
        users.dedup();
        users
    }

    /// A digest of the connections of a partition's users.
    pub fn digest(&self, partition: PartitionId) -> BucketDigest {
        self.table.lock().digests.get(&partition).cloned().unwrap_or_default()
    }

    /// Whether any connection, watch or room here concerns the home of a partition.
    pub fn has_any_of(&self, partition: PartitionId) -> bool {
        let has_connections = self.table.lock().by_partition.get(&partition).is_some_and(|of| !of.is_empty());
        has_connections || self.subjects.watches(partition) || self.rooms.lock(partition).has_rooms()
    }

    /// How many sockets there are.
    pub fn count(&self) -> usize {
        self.table.lock().sockets
    }

    /// Whether there are no connections, and no client waits for the end of its session.
    pub fn have_all_ended(&self) -> bool {
        self.count() == 0 && Arc::strong_count(&self.closing) == 1
    }

    /// Signals all connections to close.
    pub fn goodbye_all(&self, reason: GoodbyeReason, after_ms: impl Fn() -> u64) {
        for outbox in self.outboxes() {
            outbox.goodbye(reason, after_ms());
        }
    }

    /// One outbox for each socket.
    pub fn outboxes(&self) -> Vec<Arc<Outbox>> {
        let table = self.table.lock();
        table
            .by_number
            .values()
            .filter(|r| r.is_socket)
            .map(|r| &r.outbox)
            .chain(table.gateways.values())
            .cloned()
            .collect()
    }

    /// The numbers of the sockets that are not about to close, without gateways.
    pub(crate) fn client_sockets(&self) -> Vec<u64> {
        let socket = |of: &RegisteredConnection| of.is_socket.then(|| (of.number, of.outbox.clone()));
        let sockets: Vec<_> = self.table.lock().by_number.values().filter_map(socket).collect();
        sockets.into_iter().filter(|(_, outbox)| !outbox.is_leaving()).map(|(number, _)| number).collect()
    }

    pub(crate) fn session(&self, number: u64) -> Option<HeldSession> {
        self.table.lock().by_number.get(&number)?.session.clone()
    }

    /// The outbox of the connection with this number.
    pub fn outbox(&self, number: u64) -> Option<Arc<Outbox>> {
        self.table.lock().by_number.get(&number).map(|r| r.outbox.clone())
    }

    /// Whether this is the connection of an observer that a ban would close.
    pub(super) fn is_observer(&self, number: u64) -> bool {
        self.table.lock().by_number.get(&number).is_some_and(|of| of.observer_token.is_some())
    }

    /// The outboxes of a user: those of the connections, and the listeners.
    pub(crate) fn outboxes_of(&self, user: &UserId) -> Vec<Arc<Outbox>> {
        let table = self.table.lock();
        let listeners = table.listeners.get(&self.listener_key(user)).into_iter().flatten();
        table.of_user(user).map(|of| &of.outbox).chain(listeners).cloned().collect()
    }

    fn listener_key(&self, user: &UserId) -> (PartitionId, Option<UserId>) {
        (partition_of(user, self.partitions), Some(user.clone()))
    }

    /// Gives an outbox without a connection the changes of its user's lists.
    pub(crate) fn add_listener(&self, outbox: &Arc<Outbox>) {
        self.table.lock().listeners.entry(self.listener_key(&outbox.viewer().user)).or_default().push(outbox.clone());
    }

    pub(crate) fn remove_listener(&self, outbox: &Arc<Outbox>) {
        if let Entry::Occupied(mut of_user) =
            self.table.lock().listeners.entry(self.listener_key(&outbox.viewer().user))
        {
            of_user.get_mut().retain(|other| !Arc::ptr_eq(other, outbox));
            if of_user.get().is_empty() {
                of_user.remove();
            }
        }
    }

    /// The listeners among a partition's users.
    pub(crate) fn listeners(&self, partition: PartitionId) -> Vec<Arc<Outbox>> {
        let table = self.table.lock();
        let of_partition = table.listeners.range((partition, None)..).take_while(|((of, _), _)| *of == partition);
        of_partition.flat_map(|(_, outboxes)| outboxes).cloned().collect()
    }

    /// The outboxes of a partition's users who are in a group.
    pub(crate) fn outboxes_with_groups(&self, partition: PartitionId) -> Vec<Arc<Outbox>> {
        let connected = self.of_partition(partition).connections.into_iter().map(|of| of.outbox);
        let all = connected.chain(self.listeners(partition));
        all.filter(|outbox| outbox.viewer_lists(|lists| lists.lease().is_some())).collect()
    }

    /// Notes that something about the partition's users was stored without confirmation of a home. This causes another announcement.
    pub fn flag_unconfirmed(&self, partition: PartitionId) {
        self.unconfirmed[usize::from(partition.0)].store(true, Ordering::Release);
    }

    /// Whether that has happened since the last call.
    #[must_use]
    pub fn take_unconfirmed(&self, partition: PartitionId) -> bool {
        self.unconfirmed[usize::from(partition.0)].swap(false, Ordering::AcqRel)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        edge::outboxes::{
            outbox_tests::{add, user},
            slot_state::WatchReason,
        },
        time::clock::SystemClock,
    };
    use rollcall_presence::{NodeName, Viewer};

    #[test]
    fn a_contact_beyond_the_watch_limit_closes_only_the_newest_connection() {
        let instance = NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 };
        let limits = ConnectionLimits { node: 9, user: 9, watches_of_user: 9 };
        let sockets = ConnectionRegistry::new(instance, limits, 1, Arc::new(SystemClock::default()));
        let connect = |contacts: &[&str]| {
            let outbox = Outbox::new(Viewer { user: user("alice"), service: false });
            sockets.admit(&outbox, 0).unwrap();
            for contact in contacts {
                add(&outbox, sockets.subjects(), &user(contact), WatchReason::Contact);
            }
            if !contacts.is_empty() {
                outbox.begin_following(&[], 1);
            }
            outbox
        };
        let following = [(); 3].map(|()| connect(&["b", "c", "d"]));
        let observer = connect(&[]);
        let come = [user("e")];
        for outbox in &following {
            if sockets.free_watch_capacity(outbox, come.iter()) {
                add(outbox, sockets.subjects(), &come[0], WatchReason::Contact);
            }
        }
        assert_eq!(following.each_ref().map(|outbox| outbox.is_leaving()), [false, false, true]);
        assert!(!observer.is_leaving());
    }
}
