//! The watch table of a partition: which nodes watch which users. A user has one entry, however many connections watch it.
//!
//! This is soft state. Each node announces its watches to a new home, and watches that the announcement does not name are forgotten.

use crate::{home::shrink::shrink_if_sparse, wire::resume::BucketDigest};
use rollcall_presence::{ConnectionRef, NodeInstance, UserId};
use std::collections::{HashMap, HashSet};

/// How many nodes can watch a partition's users at once: each node has one bit in the entries of the users.
const WATCHING_NODES_MAX: usize = 64;

#[derive(Debug)]
struct WatchingNode {
    instance: NodeInstance,
    /// The number of the last batch sent to it.
    sent: u64,
    /// What the current announcement has named so far, and what was added since it began.
    named: Option<AnnouncedEntries>,
    /// All its connections with a number below this were announced.
    announced: Option<u64>,
    digest: BucketDigest,
}

impl WatchingNode {
    fn new(instance: &NodeInstance) -> Self {
        Self { instance: instance.clone(), sent: 0, named: None, announced: None, digest: BucketDigest::default() }
    }
}

/// The connections and watches that a node's announcement names.
#[derive(Debug, Default)]
pub(crate) struct AnnouncedEntries {
    subjects: HashSet<UserId>,
    /// The connections, by number.
    pub(crate) connections: HashSet<u64>,
}

/// Which nodes watch which users of a partition.
#[derive(Debug, Default)]
pub(crate) struct WatchTable {
    nodes: Vec<WatchingNode>,
    by_user: HashMap<UserId, u64>,
}

impl WatchTable {
    /// Node `instance` watches `users`. Returns `false`, and changes nothing, if the table is full.
    pub(crate) fn add(&mut self, instance: &NodeInstance, users: impl IntoIterator<Item = UserId>) -> bool {
        let Some(index) = self.index_or_new(instance) else { return false };
        for user in users {
            if let Some(named) = &mut self.nodes[index].named {
                named.subjects.insert(user.clone());
            }
            let bits = self.by_user.entry(user.clone()).or_default();
            if *bits & (1 << index) == 0 {
                *bits |= 1 << index;
                self.nodes[index].digest.subject(&user);
            }
        }
        true
    }

    /// If the table is full, gives `instance` the place of a node for which `gone` is true, and forgets that node's watches. A node that
    /// is only down keeps its place, because it comes back as the same instance.
    pub(crate) fn evict_if_full(&mut self, instance: &NodeInstance, gone: impl Fn(&NodeInstance) -> bool) {
        if self.nodes.len() < WATCHING_NODES_MAX || self.nodes.iter().any(|n| n.instance.node == instance.node) {
            return;
        }
        if let Some(old) = self.nodes.iter().position(|n| gone(&n.instance)) {
            self.replace(old, WatchingNode::new(instance));
        }
    }

    /// Node `instance` no longer watches `users`.
    pub(crate) fn remove(&mut self, instance: &NodeInstance, users: &[UserId]) {
        let Some(index) = self.index(instance) else { return };
        for user in users {
            self.clear_bit(user, index);
            if let Some(named) = &mut self.nodes[index].named {
                named.subjects.remove(user);
            }
        }
    }

    /// The nodes that watch `user`.
    pub(crate) fn nodes(&self, user: &UserId) -> impl Iterator<Item = &NodeInstance> {
        let bits = self.by_user.get(user).copied().unwrap_or_default();
        self.nodes.iter().enumerate().filter(move |(i, _)| bits & (1 << i) != 0).map(|(_, n)| &n.instance)
    }

    /// How many users are watched.
    pub(crate) fn count(&self) -> usize {
        self.by_user.len()
    }

    pub(crate) fn all_nodes(&self) -> Vec<NodeInstance> {
        self.nodes.iter().map(|node| node.instance.clone()).collect()
    }

    /// Takes the number of the next batch for `instance`; `None` if the table is full.
    pub(crate) fn next_batch(&mut self, instance: &NodeInstance) -> Option<u64> {
        let index = self.index_or_new(instance)?;
        self.nodes[index].sent += 1;
        Some(self.nodes[index].sent)
    }

    /// The number of the last batch sent to `instance`.
    pub(crate) fn sent(&self, instance: &NodeInstance) -> u64 {
        self.index(instance).map_or(0, |index| self.nodes[index].sent)
    }

    /// Begins an announcement of `instance`, which replaces the previous one when it ends. Returns the number of the last batch sent.
    pub(crate) fn begin(&mut self, instance: &NodeInstance) -> Option<u64> {
        let index = self.index_or_new(instance)?;
        self.nodes[index].named = Some(AnnouncedEntries::default());
        Some(self.nodes[index].sent)
    }

    /// Notes that the current announcement of `instance`, if there is one, names a connection.
    pub(crate) fn record_connection(&mut self, instance: &NodeInstance, number: u64) {
        if let Some(index) = self.index(instance)
            && let Some(named) = &mut self.nodes[index].named
        {
            named.connections.insert(number);
        }
    }

    /// Ends the announcement of `instance`, which covers all connections below the number `below`. Watches that it did not name are
    /// forgotten. Returns what it named, or `None` if no announcement was in flight.
    pub(crate) fn end(&mut self, instance: &NodeInstance, below: u64) -> Option<AnnouncedEntries> {
        let index = self.index(instance)?;
        let named = self.nodes[index].named.take()?;
        self.nodes[index].announced = Some(below);
        let bit = 1 << index;
        self.by_user.retain(|user, bits| {
            if *bits & bit != 0 && !named.subjects.contains(user) {
                *bits &= !bit;
                self.nodes[index].digest.subject(user);
            }
            *bits != 0
        });
        shrink_if_sparse(&mut self.by_user);
        Some(named)
    }

    /// Whether the node of `at` has announced all its connections up to that one.
    pub(crate) fn has_announced(&self, at: &ConnectionRef) -> bool {
        self.index(&at.instance).is_some_and(|i| self.nodes[i].announced.is_some_and(|below| at.number < below))
    }

    /// The digest of the users that `instance` watches.
    pub(crate) fn digest(&self, instance: &NodeInstance) -> BucketDigest {
        self.index(instance).map(|index| self.nodes[index].digest.clone()).unwrap_or_default()
    }

    fn index(&self, instance: &NodeInstance) -> Option<usize> {
        self.nodes.iter().position(|n| n.instance == *instance)
    }

    fn clear_bit(&mut self, user: &UserId, index: usize) {
        if let Some(bits) = self.by_user.get_mut(user).filter(|bits| **bits & (1 << index) != 0) {
            *bits &= !(1 << index);
            self.nodes[index].digest.subject(user);
            if *bits == 0 {
                self.by_user.remove(user);
                shrink_if_sparse(&mut self.by_user);
            }
        }
    }

    /// Gives the bit of a node that is gone for good to `new`, and clears it in all entries.
    fn replace(&mut self, old: usize, new: WatchingNode) {
        let bit = 1 << old;
        self.by_user.retain(|_, bits| {
            *bits &= !bit;
            *bits != 0
        });
        self.nodes[old] = new;
    }

    fn index_or_new(&mut self, instance: &NodeInstance) -> Option<usize> {
        if let Some(index) = self.index(instance) {
            return Some(index);
        }
        let new = WatchingNode::new(instance);
        // An earlier incarnation of the same node is gone for good. The new one takes over its bit, but not its watches.
        if let Some(old) = self.nodes.iter().position(|n| n.instance.node == instance.node) {
            if self.nodes[old].instance.generation > instance.generation {
                return None;
            }
            // Batches for the earlier incarnation may have reached the new one, which would take a lower number for a lasting gap.
            self.replace(old, WatchingNode { sent: self.nodes[old].sent, ..new });
            return Some(old);
        }
        if self.nodes.len() == WATCHING_NODES_MAX {
            return None;
        }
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

    fn nodes(table: &WatchTable, user: &UserId) -> Vec<NodeInstance> {
        table.nodes(user).cloned().collect()
    }

    #[test]
    fn a_user_is_watched_by_the_nodes_that_registered_a_watch() {
        let (a, b, alice) = (instance("a", 1), instance("b", 1), UserId::new("alice").unwrap());
        let mut watching = WatchTable::default();
        assert!(watching.add(&a, [alice.clone()]));
        assert!(watching.add(&b, [alice.clone()]));
        assert_eq!(nodes(&watching, &alice), [a.clone(), b.clone()]);
        watching.remove(&a, std::slice::from_ref(&alice));
        assert_eq!(nodes(&watching, &alice), [b]);
    }

    #[test]
    fn the_table_shrinks_after_a_peak() {
        let users: Vec<_> = (0..10_000).map(|n| UserId::new(&n.to_string()).unwrap()).collect();
        let mut watching = WatchTable::default();
        watching.add(&instance("a", 1), users.clone());
        watching.remove(&instance("a", 1), &users[10..]);
        assert!(watching.count() == 10 && watching.by_user.capacity() < 1_000);
    }

    #[test]
    fn a_restarted_node_has_no_watches_until_it_registers_them_again() {
        let (alice, bob) = (UserId::new("alice").unwrap(), UserId::new("bob").unwrap());
        let mut watching = WatchTable::default();
        watching.add(&instance("a", 1), [alice.clone()]);
        watching.add(&instance("a", 2), [bob.clone()]);
        assert!(nodes(&watching, &alice).is_empty());
        assert_eq!(nodes(&watching, &bob), [instance("a", 2)]);
    }

    #[test]
    fn batch_numbers_continue_when_a_node_restarts() {
        let mut watching = WatchTable::default();
        assert_eq!(watching.next_batch(&instance("a", 1)), Some(1));
        assert_eq!(watching.begin(&instance("a", 2)), Some(1));
        assert_eq!(watching.next_batch(&instance("a", 2)), Some(2));
    }

    #[test]
    fn a_full_table_evicts_a_node_that_is_no_longer_a_member() {
        let (alice, new) = (UserId::new("alice").unwrap(), instance("new", 1));
        let mut watching = WatchTable::default();
        for n in 0..WATCHING_NODES_MAX {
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
