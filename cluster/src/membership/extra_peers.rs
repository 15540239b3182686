//! Tracks what the local placement does not know about peers: members that are new, have moved, or were just removed.
//!
//! The control plane updates it, and the peer handler consults it to decide which peers may link.

use super::join_reply::MemberInfo;
use crate::transport::interface::Peer;
use parking_lot::Mutex;
use rollcall_presence::{NodeName, Placement};
use std::{collections::BTreeMap, sync::Arc};

/// Peers that may link although the local placement does not name them, and the new addresses of those that it names.
#[derive(Default)]
pub(crate) struct ExtraPeers(Mutex<Tables>);

#[derive(Default)]
struct Tables {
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
    /// Whether `peer` was introduced or is leaving.
    pub(crate) fn contains(&self, peer: &Peer) -> bool {
        let tables = self.0.lock();
        let extra = tables.introduced.get(&peer.name).or_else(|| tables.leaving.get(&peer.name));
        extra.is_some_and(|extra| extra.raft_id == peer.raft_id && extra.generation <= peer.generation)
    }

    /// Accepts `members`, although the local placement may not know them yet.
    pub(crate) fn introduce(&self, members: &[MemberInfo]) {
        let mut tables = self.0.lock();
        tables.introduced = members.iter().map(|member| (member.name.clone(), member.clone())).collect();
    }

    /// Records a new placement. `is_registered` says that it is up to date and names this node instance, so that introductions are no
    /// longer needed. Members that it no longer names stay extra peers until [`forget`](Self::forget).
    pub(crate) fn observe_placement(&self, placement: &Arc<Placement>, is_registered: bool) {
        let mut tables = self.0.lock();
        if is_registered {
            tables.introduced.clear();
        }
        let is_newer = |name: &NodeName, generation: u64| {
            placement.members.get(name).is_some_and(|member| member.generation < generation)
        };
        tables.moved.retain(|name, (generation, _)| is_newer(name, *generation));
        if let Some(before) = tables.known.replace(Arc::clone(placement)) {
            for (name, member) in before.members.iter().filter(|(name, _)| !placement.members.contains_key(*name)) {
                if placement.is_fenced(member.raft_id) {
                    continue;
                }
                let (name, peer) = (name.clone(), member.peer.clone());
                let (raft_id, generation) = (member.raft_id, member.generation);
                tables.leaving.insert(name.clone(), MemberInfo { name, raft_id, generation, peer });
            }
        }
    }

    /// Records the address that a member announces. Returns whether it is a member, and started later than `placement` knows.
    pub(crate) fn has_moved(&self, placement: &Placement, member: &MemberInfo) -> bool {
        let known = placement.members.get(&member.name);
        if !known.is_some_and(|known| known.raft_id == member.raft_id && known.generation < member.generation) {
            return false;
        }
        let mut tables = self.0.lock();
        let (generation, peer) = tables.moved.entry(member.name.clone()).or_default();
        if *generation <= member.generation {
            (*generation, *peer) = (member.generation, member.peer.clone());
        }
        true
    }

    /// The members of `placement`, with the addresses that they announced themselves where those are newer.
    pub(crate) fn members(&self, placement: &Placement) -> Vec<MemberInfo> {
        let tables = self.0.lock();
        let unfenced = placement.members.iter().filter(|(_, member)| !placement.is_fenced(member.raft_id));
        let members = unfenced.map(|(name, member)| {
            let moved = tables.moved.get(name).filter(|(generation, _)| *generation > member.generation);
            let (generation, peer) = moved.cloned().unwrap_or_else(|| (member.generation, member.peer.clone()));
            MemberInfo { name: name.clone(), raft_id: member.raft_id, generation, peer }
        });
        members.collect()
    }

    /// Forgets a removed node, once it has had time to learn of its removal.
    pub(crate) fn forget(&self, name: &NodeName) {
        self.0.lock().leaving.remove(name);
    }

    /// The addresses of the extra peers.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeName, String> {
        let tables = self.0.lock();
        let all = tables.leaving.values().chain(tables.introduced.values());
        all.map(|extra| (extra.name.clone(), extra.peer.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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
    fn a_members_latest_announced_address_is_used_until_the_placement_has_it() {
        let (peers, mut placement) = (ExtraPeers::default(), Placement::default());
        let first = newcomer(3, "p:3");
        let found = PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first };
        apply_placement(&mut placement, &found).unwrap();
        let at = |placement: &Placement| peers.members(placement)[0].peer.clone();
        assert!(!peers.has_moved(&placement, &lives(1, 3, "p:33")), "the placement knows that start");
        assert!(!peers.has_moved(&placement, &lives(2, 5, "p:5")), "it is another one");
        assert_eq!(at(&placement), "p:3");
        assert!(peers.has_moved(&placement, &lives(1, 5, "p:5")));
        assert!(peers.has_moved(&placement, &lives(1, 4, "p:4")));
        assert_eq!(at(&placement), "p:5", "the latest");
        peers.observe_placement(&Arc::new(placement.clone()), true);
        assert_eq!(at(&placement), "p:5");
        apply_placement(&mut placement, &PlacementCommand::Admit(newcomer(5, "p:55"))).unwrap();
        peers.observe_placement(&Arc::new(placement.clone()), true);
        assert_eq!(at(&placement), "p:55");
        assert!(peers.0.lock().moved.is_empty());
    }
}
