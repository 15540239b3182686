//! Which nodes subscribe to which users and groups of a partition. Each has one entry, however many connections need it.
//!
//! This is soft state. Each node announces its subscriptions to a new home, and users that the announcement does not name are forgotten.

use crate::home::shrink::shrink_if_sparse;
use rollcall_presence::{ConnectionRef, GroupId, NodeInstance, UserId};
use std::{
    collections::{HashMap, HashSet},
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

/// How many nodes can subscribe to a partition at once: each has one bit in a [`NodeSet`].
const NODES_MAX: usize = u64::BITS as usize;

/// Some of the nodes that have a place in the table.
pub(crate) type NodeSet = u64;

#[derive(Debug)]
struct Subscriber {
    instance: NodeInstance,
    /// The number of the last batch sent to it. Barriers read it without the partition's actor.
    sent: Arc<AtomicU64>,
    /// How many announcements it has begun.
    announcements: u64,
    /// What the current announcement has named so far, and what was added since it began.
    named: Option<AnnouncedEntries>,
    /// All its connections with a number below this were announced.
    announced: Option<u64>,
}

/// The connections and watched users that a node's announcement names.
#[derive(Debug, Default)]
pub(crate) struct AnnouncedEntries {
    subjects: HashSet<UserId>,
    /// The connections, by number.
    pub(crate) connections: HashSet<u64>,
}

/// The nodes that subscribe to a user's private state. No message ends that: it lasts while the user has a WebSocket session or a connection.
#[derive(Debug, Default)]
struct PrivateSubscription {
    nodes: NodeSet,
    has_sessions: bool,
}

/// Which nodes subscribe to which users and groups of a partition.
#[derive(Debug, Default)]
pub(crate) struct SubscriptionTable {
    nodes: Vec<Subscriber>,
    has_new_node: bool,
    by_user: HashMap<UserId, NodeSet>,
    by_group: HashMap<GroupId, NodeSet>,
    private: HashMap<UserId, PrivateSubscription>,
}

fn clear_bit<K: Eq + Hash>(table: &mut HashMap<K, NodeSet>, key: &K, index: usize) {
    if let Some(nodes) = table.get_mut(key) {
        *nodes &= !(1 << index);
        if *nodes == 0 {
            table.remove(key);
            shrink_if_sparse(table);
        }
    }
}

impl SubscriptionTable {
    /// Node `instance` watches `users`. Returns `false`, and changes nothing, if the table is full.
    pub(crate) fn add(&mut self, instance: &NodeInstance, users: impl IntoIterator<Item = UserId>) -> bool {
        let Some(index) = self.index_or_new(instance) else { return false };
        for user in users {
            if let Some(named) = &mut self.nodes[index].named {
                named.subjects.insert(user.clone());
            }
            *self.by_user.entry(user).or_default() |= 1 << index;
        }
        true
    }

    /// The same for groups.
    pub(crate) fn add_groups(&mut self, instance: &NodeInstance, groups: Vec<GroupId>) -> bool {
        let Some(index) = self.index_or_new(instance) else { return false };
        groups.into_iter().for_each(|group| *self.by_group.entry(group).or_default() |= 1 << index);
        true
    }

    /// The same for the private state of a user.
    pub(crate) fn add_private(&mut self, instance: &NodeInstance, user: &UserId, has_sessions: bool) {
        let Some(index) = self.index_or_new(instance) else { return };
        let subscription = self.private.entry(user.clone()).or_default();
        subscription.nodes |= 1 << index;
        subscription.has_sessions |= has_sessions;
    }

    /// If the table is full, gives `instance` the place of a node for which `gone` is true, and forgets that node's subscriptions. A node
    /// that is only down keeps its place, because it comes back as the same instance.
    pub(crate) fn evict_if_full(&mut self, instance: &NodeInstance, gone: impl Fn(&NodeInstance) -> bool) {
        if self.nodes.len() < NODES_MAX || self.nodes.iter().any(|n| n.instance.node == instance.node) {
            return;
        }
        if let Some(old) = self.nodes.iter().position(|n| gone(&n.instance)) {
            self.replace(old, instance, 0);
        }
    }

    /// Node `instance` no longer watches `users`.
    pub(crate) fn remove(&mut self, instance: &NodeInstance, users: &[UserId]) {
        let Some(index) = self.index(instance) else { return };
        for user in users {
            clear_bit(&mut self.by_user, user, index);
            if let Some(named) = &mut self.nodes[index].named {
                named.subjects.remove(user);
            }
        }
    }

    pub(crate) fn remove_group(&mut self, instance: &NodeInstance, group: &GroupId) {
        if let Some(index) = self.index(instance) {
            clear_bit(&mut self.by_group, group, index);
        }
    }

    /// Ends the subscriptions to the private state of a user who has no connection, unless the user has sessions.
    pub(crate) fn release_private(&mut self, user: &UserId) {
        if self.private.get(user).is_some_and(|subscription| !subscription.has_sessions) {
            self.private.remove(user);
            shrink_if_sparse(&mut self.private);
        }
    }

    /// The same for all users.
    pub(crate) fn release_all_private(&mut self, is_connected: impl Fn(&UserId) -> bool) {
        self.private.retain(|user, subscription| subscription.has_sessions || is_connected(user));
    }

    /// The nodes that subscribe to the private state of a user who has changed, and `has_sessions` now.
    pub(crate) fn private_changed(&mut self, user: &UserId, has_sessions: bool) -> NodeSet {
        let Some(subscription) = self.private.get_mut(user) else { return 0 };
        subscription.has_sessions = has_sessions;
        subscription.nodes
    }

    /// The nodes that watch `user`.
    pub(crate) fn watching(&self, user: &UserId) -> NodeSet {
        self.by_user.get(user).copied().unwrap_or_default()
    }

    /// The nodes that follow one of `groups`.
    pub(crate) fn following<'a>(&self, groups: impl Iterator<Item = &'a GroupId>) -> NodeSet {
        groups.filter_map(|group| self.by_group.get(group)).fold(0, |all, nodes| all | nodes)
    }

    /// These nodes as a set, as far as the table has a place for them.
    pub(crate) fn set_of<'a>(&mut self, instances: impl Iterator<Item = &'a NodeInstance>) -> NodeSet {
        instances.filter_map(|instance| self.index_or_new(instance)).fold(0, |all, index| all | 1 << index)
    }

    /// The nodes of a set, each also as a set of its own.
    pub(crate) fn nodes_in(&self, set: NodeSet) -> impl Iterator<Item = (NodeSet, &NodeInstance)> {
        let all = self.nodes.iter().enumerate().map(|(index, node)| (1 << index, &node.instance));
        all.filter(move |(node, _)| set & node != 0)
    }

    /// How many users are watched.
    pub(crate) fn count(&self) -> usize {
        self.by_user.len()
    }

    /// All nodes, each with the number of its last batch, if one has got a place since the last call.
    pub(crate) fn take_new_nodes(&mut self) -> Option<Vec<(NodeInstance, Arc<AtomicU64>)>> {
        let all = || self.nodes.iter().map(|node| (node.instance.clone(), node.sent.clone())).collect();
        std::mem::take(&mut self.has_new_node).then(all)
    }

    /// Takes the number of the next batch for `instance`; `None` if the table is full.
    pub(crate) fn next_batch(&mut self, instance: &NodeInstance) -> Option<u64> {
        let index = self.index_or_new(instance)?;
        Some(self.nodes[index].sent.fetch_add(1, SeqCst) + 1)
    }

    /// The number of the last batch sent to `instance`.
    pub(crate) fn sent(&self, instance: &NodeInstance) -> u64 {
        self.index(instance).map_or(0, |index| self.nodes[index].sent.load(SeqCst))
    }

    /// Begins an announcement of `instance`, which replaces the previous one when it ends. Returns its sequence number.
    pub(crate) fn begin(&mut self, instance: &NodeInstance) -> Option<u64> {
        let index = self.index_or_new(instance)?;
        let node = &mut self.nodes[index];
        (node.named, node.announcements) = (Some(AnnouncedEntries::default()), node.announcements + 1);
        Some(node.announcements)
    }

    /// Whether the last announcement that `instance` has begun has this sequence number.
    pub(crate) fn is_announcing(&self, instance: &NodeInstance, sequence: u64) -> bool {
        self.index(instance).is_some_and(|index| self.nodes[index].announcements == sequence)
    }

    /// Notes that the current announcement of `instance`, if there is one, names a connection.
    pub(crate) fn record_connection(&mut self, instance: &NodeInstance, number: u64) {
        if let Some(index) = self.index(instance)
            && let Some(named) = &mut self.nodes[index].named
        {
            named.connections.insert(number);
        }
    }

    /// Ends the announcement of `instance`, which covers all connections below the number `below`. Watched users that it did not name are
    /// forgotten. Returns what it named, or `None` if no announcement was in flight.
    pub(crate) fn end(&mut self, instance: &NodeInstance, below: u64) -> Option<AnnouncedEntries> {
        let index = self.index(instance)?;
        let named = self.nodes[index].named.take()?;
        self.nodes[index].announced = Some(below);
        self.by_user.retain(|user, nodes| {
            if *nodes & 1 << index != 0 && !named.subjects.contains(user) {
                *nodes &= !(1 << index);
            }
            *nodes != 0
        });
        shrink_if_sparse(&mut self.by_user);
        Some(named)
    }

    /// Whether the node of `at` has announced all its connections up to that one.
    pub(crate) fn has_announced(&self, at: &ConnectionRef) -> bool {
        self.index(&at.instance).is_some_and(|i| self.nodes[i].announced.is_some_and(|below| at.number < below))
    }

    fn index(&self, instance: &NodeInstance) -> Option<usize> {
        self.nodes.iter().position(|n| n.instance == *instance)
    }

    fn new_subscriber(&mut self, instance: &NodeInstance, sent: u64) -> Subscriber {
        self.has_new_node = true;
        Subscriber {
            instance: instance.clone(),
            sent: Arc::new(sent.into()),
            announcements: 0,
            named: None,
            announced: None,
        }
    }

    /// Gives the bit of a node that is gone for good to `instance`, and clears it in all entries.
    fn replace(&mut self, old: usize, instance: &NodeInstance, sent: u64) {
        let clear = |nodes: &mut NodeSet| {
            *nodes &= !(1 << old);
            *nodes != 0
        };
        self.by_user.retain(|_, nodes| clear(nodes));
        self.by_group.retain(|_, nodes| clear(nodes));
        self.private.retain(|_, subscription| clear(&mut subscription.nodes));
        self.nodes[old] = self.new_subscriber(instance, sent);
    }

    fn index_or_new(&mut self, instance: &NodeInstance) -> Option<usize> {
        if let Some(index) = self.index(instance) {
            return Some(index);
        }
        // An earlier incarnation of the same node is gone for good. The new one takes over its bit, but not its subscriptions.
        if let Some(old) = self.nodes.iter().position(|n| n.instance.node == instance.node) {
            if self.nodes[old].instance.generation > instance.generation {
                return None;
            }
            // Batches for the earlier incarnation may have reached the new one, which would take a lower number for a lasting gap.
            self.replace(old, instance, self.nodes[old].sent.load(SeqCst));
            return Some(old);
        }
        if self.nodes.len() == NODES_MAX {
            return None;
        }
        let new = self.new_subscriber(instance, 0);
        self.nodes.push(new);
        Some(self.nodes.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::NodeName;

    fn instance(node: &str, generation: u64) -> NodeInstance {
        NodeInstance { node: NodeName::new(node).unwrap(), generation }
    }

    fn nodes(table: &SubscriptionTable, user: &UserId) -> Vec<NodeInstance> {
        table.nodes_in(table.watching(user)).map(|(_, node)| node.clone()).collect()
    }

    #[test]
    fn a_user_is_watched_by_the_nodes_that_registered_a_watch() {
        let (a, b, alice) = (instance("a", 1), instance("b", 1), UserId::new("alice").unwrap());
        let mut watching = SubscriptionTable::default();
        assert!(watching.add(&a, [alice.clone()]));
        assert!(watching.add(&b, [alice.clone()]));
        assert_eq!(nodes(&watching, &alice), [a.clone(), b.clone()]);
        watching.remove(&a, std::slice::from_ref(&alice));
        assert_eq!(nodes(&watching, &alice), [b]);
    }

    #[test]
    fn the_table_shrinks_after_a_peak() {
        let users: Vec<_> = (0..10_000).map(|n| UserId::new(&n.to_string()).unwrap()).collect();
        let mut watching = SubscriptionTable::default();
        watching.add(&instance("a", 1), users.clone());
        watching.remove(&instance("a", 1), &users[10..]);
        assert!(watching.count() == 10 && watching.by_user.capacity() < 1_000);
    }

    #[test]
    fn a_restarted_node_has_no_watches_until_it_registers_them_again() {
        let (alice, bob) = (UserId::new("alice").unwrap(), UserId::new("bob").unwrap());
        let mut watching = SubscriptionTable::default();
        watching.add(&instance("a", 1), [alice.clone()]);
        watching.add(&instance("a", 2), [bob.clone()]);
        assert!(nodes(&watching, &alice).is_empty());
        assert_eq!(nodes(&watching, &bob), [instance("a", 2)]);
    }

    #[test]
    fn a_new_announcement_supersedes_the_one_in_flight() {
        let (mut table, node) = (SubscriptionTable::default(), instance("a", 1));
        let sequences = [(); 2].map(|()| table.begin(&node).unwrap());
        assert_eq!(sequences.map(|sequence| table.is_announcing(&node, sequence)), [false, true]);
    }

    #[test]
    fn batch_numbers_continue_when_a_node_restarts() {
        let mut watching = SubscriptionTable::default();
        assert_eq!(watching.next_batch(&instance("a", 1)), Some(1));
        assert_eq!(watching.next_batch(&instance("a", 2)), Some(2));
    }

    #[test]
    fn a_full_table_evicts_a_node_that_is_no_longer_a_member() {
        let (alice, new) = (UserId::new("alice").unwrap(), instance("new", 1));
        let mut watching = SubscriptionTable::default();
        for n in 0..NODES_MAX {
            assert!(watching.add(&instance(&format!("n{n}"), 1), [alice.clone()]));
        }
        watching.evict_if_full(&new, |_| false);
        assert!(!watching.add(&new, [alice.clone()]), "all of them are there");
        watching.evict_if_full(&new, |of| *of == instance("n7", 1));
        assert!(!nodes(&watching, &alice).contains(&instance("n7", 1)));
        assert!(!nodes(&watching, &alice).contains(&new), "it watches what it says, not what that one did");
        assert!(watching.add(&new, [alice.clone()]));
        assert!(nodes(&watching, &alice).contains(&new));
    }
}
