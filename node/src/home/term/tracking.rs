//! Which nodes track which users. A user stays tracked while it has a WebSocket session or a connection, so no message ends it.

use crate::{
    home::{sessions::connections::UserConnection, shrink::shrink_if_sparse},
    wire::user_state::{UserSnapshot, UserState},
};
use rollcall_presence::{NodeInstance, Outcome, UserId, UserRecord, codec};
use std::{collections::HashMap, hash::BuildHasher as _};

#[derive(Debug, Default)]
struct Tracked {
    nodes: Vec<NodeInstance>,
    has_sessions: bool,
    /// The hash of the state that was published last.
    published: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct TrackedUsers(HashMap<UserId, Tracked>);

fn state_for(
    node: &NodeInstance,
    user: &UserId,
    record: &UserRecord,
    revision: u64,
    connections: &[UserConnection],
) -> UserState {
    let connections = connections.iter().filter(|c| c.at.instance == *node).map(|c| c.at.number).collect();
    UserState {
        user: user.clone(),
        revision,
        setting: record.setting.clone(),
        connections,
        snapshot: UserSnapshot::new(record),
        dnd: record.dnd_rules().cloned().map(Box::new),
    }
}

impl TrackedUsers {
    /// `node` tracks a user with this record and these connections. Returns the state for it.
    pub(crate) fn add(
        &mut self,
        node: &NodeInstance,
        user: &UserId,
        record: &UserRecord,
        revision: u64,
        connections: &[UserConnection],
    ) -> UserState {
        let state = state_for(node, user, record, revision, connections);
        let tracked = self.0.entry(user.clone()).or_default();
        tracked.nodes.retain(|other| other.node != node.node || other.generation > node.generation);
        tracked.nodes.reserve_exact(1);
        tracked.nodes.push(node.clone());
        tracked.has_sessions |= !state.snapshot.sessions.is_empty();
        self.forget_if_unused(user, connections);
        state
    }

    /// The states to send after a command has left the user with this record.
    pub(crate) fn changed(
        &mut self,
        outcome: &Outcome,
        record: &UserRecord,
        connections: &[UserConnection],
    ) -> Vec<(NodeInstance, UserState)> {
        let hasher = self.0.hasher().clone();
        let Some(tracked) = self.0.get_mut(&outcome.user) else { return Vec::new() };
        let snapshot = UserSnapshot::new(record);
        tracked.has_sessions = !snapshot.sessions.is_empty();
        let hash = hasher.hash_one(codec::encode(&(&record.setting, snapshot, record.dnd_rules())));
        if tracked.published.replace(hash) == Some(hash) {
            return Vec::new();
        }
        // The connections of a deleted user are closed instead.
        let connections = if outcome.deleted { &[] } else { connections };
        let state =
            |node: &NodeInstance| (node.clone(), state_for(node, &outcome.user, record, outcome.revision, connections));
        tracked.nodes.iter().map(state).collect()
    }

    pub(super) fn forget_if_unused(&mut self, user: &UserId, connections: &[UserConnection]) {
        if connections.is_empty() && self.0.get(user).is_some_and(|tracked| !tracked.has_sessions) {
            self.0.remove(user);
            shrink_if_sparse(&mut self.0);
        }
    }

    /// The same for all users.
    pub(crate) fn retain(&mut self, is_connected: impl Fn(&UserId) -> bool) {
        self.0.retain(|user, tracked| tracked.has_sessions || is_connected(user));
    }
}
