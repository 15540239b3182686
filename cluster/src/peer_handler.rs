//! The handler for requests from peers: it passes their requests to the groups and to the controller, and decides which peers may link.
//!
//! It is created before the links, which need it, and before the groups, which need the links. Until the groups are set it responds to no
//! peer.

use crate::{
    links::interface::{GroupSnapshot, GroupSnapshotResponse, LeaderVote, Peer, PeerHandler, PresenceLane},
    membership::{Controller, MemberInfo, WaitingNode, WeakController, respond_while_waiting},
    raft::link::{RaftRequest, RaftResponse},
    replicas::replica_set::ReplicaSet,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId, Placement};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
};

/// The peer handler of a node.
pub(crate) struct NodeHandler {
    replica_set: OnceLock<Weak<ReplicaSet>>,
    control: OnceLock<WeakController>,
    extra_peers: Mutex<ExtraPeers>,
    /// This node, while it waits to be admitted to a cluster.
    waiting: Mutex<Option<WaitingNode>>,
    lane: Arc<dyn PresenceLane>,
}

/// Peers that may link although the local placement does not name them.
#[derive(Default)]
struct ExtraPeers {
    /// Members that were named by the member that admitted this node. Its placement is newer than the one here, until the one here names
    /// this node too.
    introduced: BTreeMap<NodeName, MemberInfo>,
    /// Removed members, which still have to learn of their removal.
    leaving: BTreeMap<NodeName, MemberInfo>,
    /// Members that have started at a new address, which the local placement does not know yet, with the generation of that start. If a
    /// whole cluster restarts at new addresses, this lets it elect the leader that commits them.
    moved: BTreeMap<NodeName, (u64, String)>,
    /// The placement that was seen last.
    known: Option<Arc<Placement>>,
}

impl ExtraPeers {
    fn contains(&self, peer: &Peer) -> bool {
        let extra = self.introduced.get(&peer.name).or_else(|| self.leaving.get(&peer.name));
        extra.is_some_and(|extra| extra.raft_id == peer.raft_id && extra.generation <= peer.generation)
    }
}

impl NodeHandler {
    /// Creates a handler without groups, which responds to no peer yet.
    #[must_use]
    pub(crate) fn new(lane: Arc<dyn PresenceLane>) -> Arc<Self> {
        let (replica_set, control) = (OnceLock::new(), OnceLock::new());
        Arc::new(Self { replica_set, control, extra_peers: Mutex::default(), waiting: Mutex::default(), lane })
    }

    /// Sets what this node reports while it waits to join a cluster: `waiting`, or `None` once it has one.
    pub(crate) fn set_waiting(&self, waiting: Option<WaitingNode>) {
        *self.waiting.lock() = waiting;
    }

    /// Peers' requests to groups go to `replica_set` from now on.
    pub(crate) fn set_replicas(&self, replica_set: &Arc<ReplicaSet>) {
        // A node has one set of groups, so there is no second call.
        let _ = self.replica_set.set(Arc::downgrade(replica_set));
    }

    /// Peers' control requests go to `control` from now on.
    pub(crate) fn set_controller(&self, control: &Arc<Controller>) {
        // A node has one controller, so there is no second call.
        let _ = self.control.set(Arc::downgrade(control));
    }

    /// Accepts `members`, although the local placement may not know them yet.
    pub(crate) fn introduce(&self, members: &[MemberInfo]) {
        let mut extra_peers = self.extra_peers.lock();
        extra_peers.introduced = members.iter().map(|member| (member.name.clone(), member.clone())).collect();
    }

    /// Records a new placement. `is_registered` says that it is up to date and names this node instance, so that introductions are no
    /// longer needed. Members that it no longer names stay extra peers until [`forget`](Self::forget).
    pub(crate) fn observe_placement(&self, placement: &Arc<Placement>, is_registered: bool) {
        let mut extra_peers = self.extra_peers.lock();
        if is_registered {
            extra_peers.introduced.clear();
        }
        let is_newer = |name: &NodeName, generation: u64| {
            placement.members.get(name).is_some_and(|member| member.generation < generation)
        };
        extra_peers.moved.retain(|name, (generation, _)| is_newer(name, *generation));
        if let Some(before) = extra_peers.known.replace(Arc::clone(placement)) {
            for (name, member) in before.members.iter().filter(|(name, _)| !placement.members.contains_key(*name)) {
                if placement.is_fenced(member.raft_id) {
                    continue;
                }
                let (name, peer) = (name.clone(), member.peer.clone());
                let (raft_id, generation) = (member.raft_id, member.generation);
                extra_peers.leaving.insert(name.clone(), MemberInfo { name, raft_id, generation, peer });
            }
        }
    }

    /// Records the address that a member announces. Returns whether it is a member, and started later than `placement` knows.
    pub(crate) fn has_moved(&self, placement: &Placement, member: &MemberInfo) -> bool {
        let known = placement.members.get(&member.name);
        if !known.is_some_and(|known| known.raft_id == member.raft_id && known.generation < member.generation) {
            return false;
        }
        let mut extra_peers = self.extra_peers.lock();
        let (generation, peer) = extra_peers.moved.entry(member.name.clone()).or_default();
        if *generation <= member.generation {
            (*generation, *peer) = (member.generation, member.peer.clone());
        }
        true
    }

    /// The members of `placement`, with the addresses that they announced themselves where those are newer.
    pub(crate) fn members(&self, placement: &Placement) -> Vec<MemberInfo> {
        let extra_peers = self.extra_peers.lock();
        let unfenced = placement.members.iter().filter(|(_, member)| !placement.is_fenced(member.raft_id));
        let members = unfenced.map(|(name, member)| {
            let moved = extra_peers.moved.get(name).filter(|(generation, _)| *generation > member.generation);
            let (generation, peer) = moved.cloned().unwrap_or_else(|| (member.generation, member.peer.clone()));
            MemberInfo { name: name.clone(), raft_id: member.raft_id, generation, peer }
        });
        members.collect()
    }

    /// Forgets a removed node, once it has had time to learn of its removal.
    pub(crate) fn forget(&self, name: &NodeName) {
        self.extra_peers.lock().leaving.remove(name);
    }

    /// The addresses of the extra peers.
    pub(crate) fn extra_peers(&self) -> BTreeMap<NodeName, String> {
        let extra_peers = self.extra_peers.lock();
        let all = extra_peers.leaving.values().chain(extra_peers.introduced.values());
        all.map(|extra| (extra.name.clone(), extra.peer.clone())).collect()
    }

    fn replica_set(&self) -> Option<Arc<ReplicaSet>> {
        self.replica_set.get()?.upgrade()
    }

    fn control(&self) -> Option<Arc<Controller>> {
        self.control.get()?.upgrade()
    }

    async fn handle_join_request(&self, request: Vec<u8>, is_remote: bool) -> Option<Vec<u8>> {
        if let Some(control) = self.control() {
            return control.handle_join_request(request, is_remote).await;
        }
        let waiting = self.waiting.lock().clone()?;
        respond_while_waiting(waiting, &request)
    }
}

impl PeerHandler for NodeHandler {
    fn admits(&self, peer: &Peer) -> bool {
        let Some(replica_set) = self.replica_set() else { return false };
        let is_member = {
            let placement = replica_set.placement();
            let placement = placement.borrow();
            if placement.is_fenced(peer.raft_id) {
                return false;
            }
            let known = placement.members.get(&peer.name);
            known.is_some_and(|member| member.raft_id == peer.raft_id && member.generation <= peer.generation)
        };
        is_member || self.extra_peers.lock().contains(peer)
    }

    fn raft<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Option<RaftResponse>> {
        Box::pin(async move { self.replica_set()?.raft(from, partition, request).await })
    }

    fn snapshot<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Option<GroupSnapshotResponse>> {
        Box::pin(async move { self.replica_set()?.snapshot(from, partition, vote, snapshot).await })
    }

    fn control<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move { self.control()?.handle_member_request(from, request).await })
    }

    fn join(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(self.handle_join_request(request, false))
    }

    fn join_from_remote(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(self.handle_join_request(request, true))
    }

    fn presence(&self) -> &Arc<dyn PresenceLane> {
        &self.lane
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::interface::NoPresence;
    use rollcall_presence::{JoiningNode, PlacementCommand, apply_placement};

    fn newcomer(generation: u64, peer: &str) -> JoiningNode {
        JoiningNode {
            name: NodeName::new("n1").unwrap(),
            raft_id: 1,
            generation,
            http: "h:1".into(),
            peer: peer.into(),
            version: "0".into(),
            protocol_version: 1,
        }
    }

    fn lives(raft_id: u64, generation: u64, peer: &str) -> MemberInfo {
        MemberInfo { name: NodeName::new("n1").unwrap(), raft_id, generation, peer: peer.into() }
    }

    #[test]
    fn a_member_is_where_its_latest_start_says_until_the_placement_knows() {
        let (side, mut placement) = (NodeHandler::new(Arc::new(NoPresence)), Placement::default());
        let first = newcomer(3, "p:3");
        let found = PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first };
        apply_placement(&mut placement, &found).unwrap();
        let at = |placement: &Placement| side.members(placement)[0].peer.clone();
        assert!(!side.has_moved(&placement, &lives(1, 3, "p:33")), "the placement knows that start");
        assert!(!side.has_moved(&placement, &lives(2, 5, "p:5")), "it is another one");
        assert_eq!(at(&placement), "p:3");
        assert!(side.has_moved(&placement, &lives(1, 5, "p:5")));
        assert!(side.has_moved(&placement, &lives(1, 4, "p:4")));
        assert_eq!(at(&placement), "p:5", "the latest");
        side.observe_placement(&Arc::new(placement.clone()), true);
        assert_eq!(at(&placement), "p:5");
        apply_placement(&mut placement, &PlacementCommand::Admit(newcomer(5, "p:55"))).unwrap();
        side.observe_placement(&Arc::new(placement.clone()), true);
        assert_eq!(at(&placement), "p:55");
        assert!(side.extra_peers.lock().moved.is_empty());
    }
}
