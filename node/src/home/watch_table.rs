//! The watch table of a partition: which nodes watch which users. A user has one entry, however many connections watch it.
//!
//! This is soft state. Each node announces its watches to a new home, and watches that the announcement does not name are forgotten.

use parking_lot::Mutex;
use rollcall_presence::{ConnectionRef, NodeInstance, UserId};
use std::{
    collections::{HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// How many nodes can watch a partition's users at once: each node has one bit in the entries of the users.
const WATCHING_NODES_MAX: usize = 64;

#[derive(Debug)]
struct WatchingNode {
    instance: NodeInstance,
    sent: Arc<BatchCounter>,
    /// What the current announcement has named so far, and what was added since it began.
    named: Option<AnnouncedEntries>,
    /// All its connections with a number below this were announced.
    announced: Option<u64>,
}

impl WatchingNode {
    fn new(instance: &NodeInstance) -> Self {
        Self { instance: instance.clone(), sent: Arc::default(), named: None, announced: None }
    }
}

/// The number of the last batch sent to a node. The lock keeps batches in the order of their numbers. Only sending takes it, and sending
/// leads to another node, so it cannot deadlock.
#[derive(Debug, Default)]
struct BatchCounter {
    last: AtomicU64,
    sending: Mutex<()>,
}

/// The connections and watches that a node's announcement names.
#[derive(Debug, Default)]
pub struct AnnouncedEntries {
    subjects: HashSet<UserId>,
    /// The connections, by number.
    pub connections: HashSet<u64>,
}

#[derive(Debug, Default)]
struct WatchedUsers {
    nodes: Vec<WatchingNode>,
    by_user: HashMap<UserId, u64>,
}

/// Which nodes watch which users of a partition.
#[derive(Debug, Default)]
pub struct WatchTable(Mutex<WatchedUsers>);

impl WatchTable {
    /// Node `instance` watches `users`. Returns `false`, and changes nothing, if the table is full.
    pub fn add<'a>(&self, instance: &NodeInstance, users: impl Iterator<Item = &'a UserId>) -> bool {
        let mut table = self.0.lock();
        let Some(index) = table.index_or_new(instance) else { return false };
        for user in users {
            *table.by_user.entry(user.clone()).or_default() |= 1 << index;
            if let Some(named) = &mut table.nodes[index].named {
                named.subjects.insert(user.clone());
            }
        }
        true
    }

    /// If the table is full, gives `instance` the place of a node for which `gone` is true, and forgets that node's watches. A node that
    /// is only down keeps its place, because it comes back as the same instance.
    pub fn evict_if_full(&self, instance: &NodeInstance, gone: impl Fn(&NodeInstance) -> bool) {
        let mut table = self.0.lock();
        if table.nodes.len() < WATCHING_NODES_MAX || table.nodes.iter().any(|n| n.instance.node == instance.node) {
            return;
        }
        if let Some(old) = table.nodes.iter().position(|n| gone(&n.instance)) {
            table.replace(old, WatchingNode::new(instance));
        }
    }

    /// Node `instance` no longer watches `users`.
    pub fn remove(&self, instance: &NodeInstance, users: &[UserId]) {
        let mut table = self.0.lock();
        let Some(index) = table.index(instance) else { return };
        for user in users {
            table.clear_bits(user, 1 << index);
            if let Some(named) = &mut table.nodes[index].named {
                named.subjects.remove(user);
            }
        }
    }

    /// The nodes that watch `user`.
    #[must_use]
    pub fn nodes(&self, user: &UserId) -> Vec<NodeInstance> {
        let table = self.0.lock();
        let bits = table.by_user.get(user).copied().unwrap_or_default();
        table.nodes.iter().enumerate().filter(|(i, _)| bits & (1 << i) != 0).map(|(_, n)| n.instance.clone()).collect()
    }

    /// All nodes in the table.
    #[must_use]
    pub fn all_nodes(&self) -> Vec<NodeInstance> {
        self.0.lock().nodes.iter().map(|node| node.instance.clone()).collect()
    }

    /// Calls `send` with the number of the next batch for `instance`. Batches are sent in the order of their numbers.
    pub fn send_in_order(&self, instance: &NodeInstance, send: impl FnOnce(u64)) {
        let sent = {
            let mut table = self.0.lock();
            let Some(index) = table.index_or_new(instance) else { return };
            Arc::clone(&table.nodes[index].sent)
        };
        let _sending = sent.sending.lock();
        send(sent.last.fetch_add(1, Ordering::AcqRel) + 1);
    }

    /// The number of the last batch sent to `instance`.
    #[must_use]
    pub fn sent(&self, instance: &NodeInstance) -> u64 {
        let table = self.0.lock();
        table.index(instance).map_or(0, |index| table.nodes[index].sent.last.load(Ordering::Acquire))
    }

    /// Begins an announcement of `instance`, which replaces the previous one when it ends. Returns the number of the last batch sent.
    pub fn begin(&self, instance: &NodeInstance) -> Option<u64> {
        let mut table = self.0.lock();
        let index = table.index_or_new(instance)?;
        table.nodes[index].named = Some(AnnouncedEntries::default());
        Some(table.nodes[index].sent.last.load(Ordering::Acquire))
    }

    /// Notes that the current announcement of `instance`, if there is one, names a connection.
    pub fn record_connection(&self, instance: &NodeInstance, number: u64) {
        let mut table = self.0.lock();
        if let Some(index) = table.index(instance)
            && let Some(named) = &mut table.nodes[index].named
        {
            named.connections.insert(number);
        }
    }

    /// Ends the announcement of `instance`, which covers all connections below the number `below`. Watches that it did not name are
    /// forgotten. Returns what it named, or `None` if no announcement was in flight.
    pub fn end(&self, instance: &NodeInstance, below: u64) -> Option<AnnouncedEntries> {
        let mut table = self.0.lock();
        let index = table.index(instance)?;
        let named = table.nodes[index].named.take()?;
        table.nodes[index].announced = Some(below);
        let bit = 1 << index;
        table.by_user.retain(|user, bits| {
            if *bits & bit != 0 && !named.subjects.contains(user) {
                *bits &= !bit;
            }
            *bits != 0
        });
        Some(named)
    }

    /// Whether the node of `at` has announced all its connections up to that one.
    #[must_use]
    pub fn has_announced(&self, at: &ConnectionRef) -> bool {
        let table = self.0.lock();
        table.index(&at.instance).is_some_and(|i| table.nodes[i].announced.is_some_and(|below| at.number < below))
    }

    /// Calls `visit` for every user that `instance` watches.
    pub fn for_each_of(&self, instance: &NodeInstance, visit: impl FnMut(&UserId)) {
        let table = self.0.lock();
        let Some(index) = table.index(instance) else { return };
        table.by_user.iter().filter(|(_, bits)| *bits & (1 << index) != 0).map(|(user, _)| user).for_each(visit);
    }

    /// Forgets everything: another node is the home now, and the nodes announce their watches there.
    pub fn clear(&self) {
        *self.0.lock() = WatchedUsers::default();
    }
}

impl WatchedUsers {
    fn index(&self, instance: &NodeInstance) -> Option<usize> {
        self.nodes.iter().position(|n| n.instance == *instance)
    }

    fn clear_bits(&mut self, user: &UserId, which: u64) {
        if let Some(bits) = self.by_user.get_mut(user) {
            *bits &= !which;
            if *bits == 0 {
                self.by_user.remove(user);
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
            self.replace(old, new);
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

    #[test]
    fn a_user_is_watched_by_the_nodes_that_said_so() {
        let (a, b, alice) = (instance("a", 1), instance("b", 1), UserId::new("alice").unwrap());
        let watching = WatchTable::default();
        assert!(watching.add(&a, [&alice].into_iter()));
        assert!(watching.add(&b, [&alice].into_iter()));
        assert_eq!(watching.nodes(&alice), [a.clone(), b.clone()]);
        watching.remove(&a, std::slice::from_ref(&alice));
        assert_eq!(watching.nodes(&alice), [b]);
    }

    #[test]
    fn a_restarted_node_watches_nobody_until_it_says_so() {
        let (alice, bob) = (UserId::new("alice").unwrap(), UserId::new("bob").unwrap());
        let watching = WatchTable::default();
        watching.add(&instance("a", 1), [&alice].into_iter());
        watching.add(&instance("a", 2), [&bob].into_iter());
        assert!(watching.nodes(&alice).is_empty());
        assert_eq!(watching.nodes(&bob), [instance("a", 2)]);
    }
    #[test]
    fn a_full_table_has_room_in_the_place_of_a_node_that_is_no_member_any_more() {
        let (alice, new) = (UserId::new("alice").unwrap(), instance("new", 1));
        let watching = WatchTable::default();
        for n in 0..WATCHING_NODES_MAX {
            assert!(watching.add(&instance(&format!("n{n}"), 1), [&alice].into_iter()));
        }
        watching.evict_if_full(&new, |_| false);
        assert!(!watching.add(&new, [&alice].into_iter()), "all of them are there");
        watching.evict_if_full(&new, |of| *of == instance("n7", 1));
        assert!(!watching.nodes(&alice).contains(&instance("n7", 1)));
        assert!(!watching.nodes(&alice).contains(&new), "it watches what it says, not what that one did");
        assert!(watching.add(&new, [&alice].into_iter()));
        assert!(watching.nodes(&alice).contains(&new));
    }
}
