//! Who sees whom in a measurement of groups, and the import of these memberships or contacts.

use super::super::{
    cluster::ScaleCluster,
    pipeline::{Bulk, request},
};
use crate::comparison::scale::users::ids::id;

/// The friends of each user in the reference: the mean of the Facebook graph of snap.stanford.edu.
pub(super) const FRIENDS: usize = 44;
/// The limit of a bulk update of members.
pub(super) const MEMBERS_PER_REQUEST: usize = 1_000;
/// Users that are written at a time. More would only add latency.
const USERS_IN_FLIGHT: usize = 2_000;
/// Requests per batch.
const DEPTH: usize = 4;

/// Users are numbered from 0, and the first ones are connected.
#[derive(Clone, Copy)]
pub(super) enum Workload {
    /// User `u` is in group `u % groups`, and follows it if connected.
    Groups { groups: usize, members: usize, connected: usize },
    /// The users form a ring, and each watches its nearest neighbors as mutual contacts.
    Friends { users: usize },
}

/// The body of a request that adds these users to a group or to contacts.
pub(super) fn additions(users: impl Iterator<Item = usize>) -> String {
    format!(r#"{{"add":["{}"]}}"#, users.map(id).collect::<Vec<_>>().join(r#"",""#))
}

impl Workload {
    /// One group whose members are all connected.
    pub(super) fn one_group(members: usize) -> Self {
        Self::Groups { groups: 1, members, connected: members }
    }

    pub(super) fn connected(self) -> usize {
        match self {
            Self::Groups { connected: users, .. } | Self::Friends { users } => users,
        }
    }

    /// The group that a user is in, if any.
    pub(super) fn group_of(self, user: usize) -> Option<String> {
        match self {
            Self::Groups { groups, .. } => Some(format!("group-{}", user % groups)),
            Self::Friends { .. } => None,
        }
    }

    /// Whether the connection of `viewer` gets the changes of `user`.
    pub(super) fn sees(self, viewer: usize, user: usize) -> bool {
        let distance = viewer.abs_diff(user);
        match self {
            Self::Groups { groups, .. } => distance.is_multiple_of(groups),
            Self::Friends { users } => (1..=FRIENDS / 2).contains(&distance.min(users - distance)),
        }
    }

    pub(super) async fn import(self, cluster: &ScaleCluster<'_>) {
        let (nodes, token) = (&cluster.running, cluster.running.token("importer", "service"));
        let bulk = |name, requests, users_each: usize| {
            let connections = (USERS_IN_FLIGHT / users_each).clamp(1, cluster.plan.scale.connections);
            Bulk { name, nodes, requests, connections, depth: DEPTH }
        };
        match self {
            Self::Groups { groups, members, .. } => {
                let add = |number: usize| {
                    let (group, first) = (number % groups, number / groups * MEMBERS_PER_REQUEST);
                    let users = (first..members.min(first + MEMBERS_PER_REQUEST)).map(|nth| nth * groups + group);
                    request("POST", &format!("/v1/groups/group-{group}/members"), &token, &additions(users))
                };
                let requests = groups * members.div_ceil(MEMBERS_PER_REQUEST);
                bulk("members", requests, members.min(MEMBERS_PER_REQUEST)).run(add, |_, _| ()).await;
            }
            Self::Friends { users } => {
                let add = |user: usize| {
                    let friends =
                        (1..=FRIENDS / 2).flat_map(|step| [(user + step) % users, (user + users - step) % users]);
                    request("POST", &format!("/v1/users/{}/contacts", id(user)), &token, &additions(friends))
                };
                bulk("contacts", users, FRIENDS).run(add, |_, _| ()).await;
            }
        }
    }
}
