//! The connections of a partition's users, on any node. This is soft state: the nodes that hold the sockets announce it.

use crate::{
    home::shrink::shrink_if_sparse,
    wire::{announcement::HeldSession, digest::BucketDigest},
};
use rollcall_presence::{ConnectionRef, NodeInstance, UserId};
use std::collections::HashMap;

/// A connection of a user, on any node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UserConnection {
    /// Its node, and its number there.
    pub(crate) at: ConnectionRef,
    pub(crate) session: Option<HeldSession>,
}

impl UserConnection {
    fn toggle_in(&self, digest: &mut BucketDigest) {
        digest.connection(self.at.number, self.session.as_ref());
    }
}

#[derive(Debug, Default)]
pub(crate) struct UserConnections {
    by_user: HashMap<UserId, Vec<UserConnection>>,
    /// The number of connections on each node, and their digest.
    by_node: HashMap<NodeInstance, (usize, BucketDigest)>,
}

impl UserConnections {
    pub(crate) fn of(&self, user: &UserId) -> &[UserConnection] {
        self.by_user.get(user).map_or(&[], Vec::as_slice)
    }

    /// Whether `at` is a connection of `user`.
    pub(crate) fn has(&self, user: &UserId, at: &ConnectionRef) -> bool {
        self.by_user.get(user).is_some_and(|all| all.iter().any(|c| c.at == *at))
    }

    /// Remembers `at` as a connection of `user`, and applies `change` to the entry.
    pub(crate) fn upsert(&mut self, user: &UserId, at: &ConnectionRef, change: impl FnOnce(&mut UserConnection)) {
        // Most users have one connection, and an empty list would grow to four places.
        let all = self.by_user.entry(user.clone()).or_insert_with(|| Vec::with_capacity(1));
        let node = self.by_node.entry(at.instance.clone());
        let instance = node.key().clone(); // all connections of a node share its name
        let (count, digest) = node.or_default();
        let known = all.iter().position(|c| c.at == *at).inspect(|index| all[*index].toggle_in(digest));
        let index = known.unwrap_or_else(|| {
            *count += 1;
            all.push(UserConnection { at: ConnectionRef { instance, number: at.number }, session: None });
            all.len() - 1
        });
        change(&mut all[index]);
        all[index].toggle_in(digest);
    }

    pub(crate) fn remove(&mut self, user: &UserId, at: &ConnectionRef) {
        self.take(user, |c| c.at == *at);
    }

    /// Removes and returns the connections of `user` for which `gone` is true.
    pub(crate) fn take(&mut self, user: &UserId, mut gone: impl FnMut(&UserConnection) -> bool) -> Vec<UserConnection> {
        let Some(all) = self.by_user.get_mut(user) else { return Vec::new() };
        let taken: Vec<_> = all.extract_if(.., |c| gone(c)).collect();
        for connection in &taken {
            let node = &connection.at.instance;
            let Some((count, digest)) = self.by_node.get_mut(node) else { continue };
            connection.toggle_in(digest);
            *count -= 1;
            if *count == 0 {
                self.by_node.remove(node);
            }
        }
        if all.is_empty() {
            self.by_user.remove(user);
            shrink_if_sparse(&mut self.by_user);
        }
        taken
    }

    /// Forgets the connections of a node for which `retain` is false.
    pub(crate) fn retain(&mut self, instance: &NodeInstance, mut retain: impl FnMut(&UserConnection) -> bool) {
        if !self.by_node.contains_key(instance) {
            return;
        }
        let mut is_gone = |c: &UserConnection| c.at.instance == *instance && !retain(c);
        let affected: Vec<UserId> =
            self.by_user.iter().filter(|(_, all)| all.iter().any(&mut is_gone)).map(|(user, _)| user.clone()).collect();
        for user in affected {
            self.take(&user, &mut is_gone);
        }
    }

    /// The digest of a node's connections.
    pub(crate) fn digest(&self, instance: &NodeInstance) -> BucketDigest {
        self.by_node.get(instance).map(|(_, digest)| digest.clone()).unwrap_or_default()
    }
}
