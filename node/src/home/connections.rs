//! The connections of a partition's users, on any node. This is soft state: the nodes that hold the sockets announce it.

use crate::messages::announcement::HeldSession;
use parking_lot::Mutex;
use rollcall_presence::{ConnectionRef, NodeInstance, UserId};
use std::collections::HashMap;

/// A connection of a user, on any node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserConnection {
    /// Its node, and its number there.
    pub at: ConnectionRef,
    /// Its session, if it has one.
    pub session: Option<HeldSession>,
    /// Whether it is notified when the user's contacts change.
    pub follows: bool,
    /// Whether it is notified when the user's manual status changes.
    pub follows_status: bool,
}

/// The connections of a partition's users.
#[derive(Debug, Default)]
pub struct UserConnections(Mutex<HashMap<UserId, Vec<UserConnection>>>);

impl UserConnections {
    /// The connections of `user`.
    #[must_use]
    pub fn of(&self, user: &UserId) -> Vec<UserConnection> {
        self.0.lock().get(user).cloned().unwrap_or_default()
    }

    /// The connections that are notified when the manual status of `user` changes.
    #[must_use]
    pub fn status_subscribers(&self, user: &UserId) -> Vec<ConnectionRef> {
        let table = self.0.lock();
        let all = table.get(user).into_iter().flatten();
        all.filter(|c| c.follows_status).map(|c| c.at.clone()).collect()
    }

    /// Whether `at` is a connection of `user`.
    #[must_use]
    pub fn has(&self, user: &UserId, at: &ConnectionRef) -> bool {
        self.0.lock().get(user).is_some_and(|all| all.iter().any(|c| c.at == *at))
    }

    /// Remembers `at` as a connection of `user`, and applies `change` to the entry.
    pub fn upsert(&self, user: &UserId, at: &ConnectionRef, change: impl FnOnce(&mut UserConnection)) {
        let mut table = self.0.lock();
        // Most users have one connection, and an empty list would grow to four places.
        let all = table.entry(user.clone()).or_insert_with(|| Vec::with_capacity(1));
        let index = all.iter().position(|c| c.at == *at).unwrap_or_else(|| {
            all.push(UserConnection { at: at.clone(), session: None, follows: false, follows_status: false });
            all.len() - 1
        });
        change(&mut all[index]);
    }

    /// Forgets a connection.
    pub fn remove(&self, user: &UserId, at: &ConnectionRef) {
        self.take(user, |c| c.at == *at);
    }

    /// Removes and returns the connections of `user` for which `gone` is true.
    pub fn take(&self, user: &UserId, mut gone: impl FnMut(&UserConnection) -> bool) -> Vec<UserConnection> {
        let mut table = self.0.lock();
        let Some(all) = table.get_mut(user) else { return Vec::new() };
        let taken = all.extract_if(.., |c| gone(c)).collect();
        if all.is_empty() {
            table.remove(user);
        }
        taken
    }

    /// Forgets the connections of a node for which `retain` is false.
    pub fn retain(&self, instance: &NodeInstance, mut retain: impl FnMut(&UserConnection) -> bool) {
        self.0.lock().retain(|_, all| {
            all.retain(|c| c.at.instance != *instance || retain(c));
            !all.is_empty()
        });
    }

    /// Calls `visit` for each connection of a node, with its user.
    pub fn for_each_of(&self, instance: &NodeInstance, mut visit: impl FnMut(&UserId, &UserConnection)) {
        for (user, all) in &*self.0.lock() {
            all.iter().filter(|c| c.at.instance == *instance).for_each(|c| visit(user, c));
        }
    }

    /// Forgets everything.
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}
