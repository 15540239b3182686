//! The role of this node in a partition: leader or follower.
//!
//! The role comes from the Raft group. Only the name of the leader may come from other nodes, while no replica here knows it. A leader
//! counts only after it has applied the first entry of its term, only once its stored rows are checked, only while its disk keeps up, and
//! only once the cluster has reached a supported protocol version. Whatever proposes or runs a timer waits for that role, so nothing does before.

use super::proposer::Group;
use crate::{base::tasks::spawn_boxed, protocol::types::TypeConfig};
use openraft::{ServerState, async_runtime::watch::WatchReceiver, metrics::RaftServerMetrics};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::sync::Arc;
use tokio::sync::watch;

/// The role of this node in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// This node leads the group. Commands are proposed here, under this term.
    Leader { term: u64 },
    /// Another node leads the group, or none.
    Follower {
        /// The leader, if this node knows it.
        leader: Option<NodeName>,
    },
}

impl Role {
    fn of(metrics: &RaftServerMetrics<TypeConfig>, applied_term: u64, may_lead: bool) -> Self {
        let term = metrics.vote.leader_id().term;
        let leads = metrics.state == ServerState::Leader && metrics.current_leader == Some(metrics.id);
        if leads && applied_term == term && may_lead {
            return Self::Leader { term };
        }
        // A node that gave up its leadership would name only itself.
        let leader = metrics.current_leader.filter(|leader| *leader != metrics.id);
        let leader = leader.and_then(|id| metrics.membership_config.get_node(&id).map(|member| member.name.clone()));
        Self::Follower { leader }
    }
}

/// The role of this node in a partition, across all replicas of it that come and go here.
pub(crate) struct RoleWatch {
    known: Mutex<KnownRole>,
    role: watch::Sender<Role>,
}

struct KnownRole {
    /// Counts the replicas. The task that followed an earlier replica is ignored.
    replica: u64,
    /// The role as the local replica reports it.
    own: Option<Role>,
    /// The leader that other nodes name.
    hint: Option<NodeName>,
    /// Whether the stored rows may be incomplete, so that this node must not act as the leader.
    is_unchecked: bool,
}

impl RoleWatch {
    /// Creates the watch of a partition of which nothing is known yet.
    #[must_use]
    pub(crate) fn new() -> Self {
        let known = KnownRole { replica: 0, own: None, hint: None, is_unchecked: false };
        Self { known: Mutex::new(known), role: watch::Sender::new(Role::Follower { leader: None }) }
    }

    /// The role, as it changes.
    pub(crate) fn role(&self) -> watch::Receiver<Role> {
        self.role.subscribe()
    }

    pub(crate) fn now(&self) -> Role {
        self.role.borrow().clone()
    }

    /// The term in which this node leads the group, even if it may not be the home yet because its rows are unchecked.
    pub(crate) fn elected_term(&self) -> Option<u64> {
        match self.known.lock().own {
            Some(Role::Leader { term }) => Some(term),
            _ => None,
        }
    }

    /// Records the leader that other nodes name. It counts while no replica here knows better.
    pub(crate) fn hint(&self, leader: Option<NodeName>) {
        self.change(|known| known.hint = leader);
    }

    /// Withholds the role of the leader while the stored rows are unchecked.
    pub(crate) fn set_unchecked(&self, is_unchecked: bool) {
        self.change(|known| known.is_unchecked = is_unchecked);
    }

    /// Allocates and returns the number of a new replica. Reports about earlier replicas are ignored from now on.
    pub(crate) fn next_replica(&self) -> u64 {
        self.change(|known| {
            known.replica += 1;
            known.own = None;
            known.replica
        })
    }

    fn set(&self, replica: u64, own: Option<Role>) {
        self.change(|known| {
            if known.replica == replica {
                known.own = own;
            }
        });
    }

    fn change<T>(&self, change: impl FnOnce(&mut KnownRole) -> T) -> T {
        let mut known = self.known.lock();
        let result = change(&mut known);
        let now = match &known.own {
            Some(Role::Follower { leader: None }) | None => Role::Follower { leader: known.hint.clone() },
            Some(Role::Leader { .. }) if known.is_unchecked => Role::Follower { leader: None },
            Some(own) => own.clone(),
        };
        self.role.send_if_modified(|role| (*role != now).then(|| *role = now).is_some());
        result
    }
}

/// Reports a group's role on `role_watch` until the group ends. The reports are ignored once a later replica has taken over the watch.
/// `applied_term` is the term of the last applied entry.
pub(crate) fn follow(
    group: &Group,
    mut applied_term: watch::Receiver<u64>,
    mut healthy: watch::Receiver<bool>,
    mut awaits_upgrade: watch::Receiver<bool>,
    role_watch: Arc<RoleWatch>,
) {
    let mut metrics = group.server_metrics();
    let replica = role_watch.next_replica();
    spawn_boxed(async move {
        loop {
            let applied = *applied_term.borrow_and_update();
            let may_lead = *healthy.borrow_and_update() && !*awaits_upgrade.borrow_and_update();
            let now = Role::of(&metrics.borrow_watched(), applied, may_lead);
            role_watch.set(replica, Some(now));
            let alive = tokio::select! {
                changed = metrics.changed() => changed.is_ok(),
                changed = applied_term.changed() => changed.is_ok(),
                changed = healthy.changed() => changed.is_ok(),
                changed = awaits_upgrade.changed() => changed.is_ok(),
            };
            if !alive {
                role_watch.set(replica, None);
                return;
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_replica_is_ignored_and_the_hint_is_used_if_no_leader_is_known() {
        let role_watch = RoleWatch::new();
        let role = role_watch.role();
        let name = |text: &str| Some(NodeName::new(text).unwrap());
        let first = role_watch.next_replica();
        role_watch.set(first, Some(Role::Leader { term: 1 }));
        assert_eq!(*role.borrow(), Role::Leader { term: 1 });
        role_watch.hint(name("n2"));
        assert_eq!(*role.borrow(), Role::Leader { term: 1 }, "the replica knows better");
        let second = role_watch.next_replica();
        role_watch.set(first, Some(Role::Leader { term: 1 }));
        assert_eq!(*role.borrow(), Role::Follower { leader: name("n2") });
        role_watch.set(second, Some(Role::Follower { leader: name("n3") }));
        assert_eq!(*role.borrow(), Role::Follower { leader: name("n3") });
        role_watch.set(second, Some(Role::Follower { leader: None }));
        assert_eq!(*role.borrow(), Role::Follower { leader: name("n2") });
    }
}
