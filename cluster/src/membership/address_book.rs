//! The addresses of the members, for the links and for nodes that join.

use super::{
    extra_peers::ExtraPeers,
    join_reply::{JoinAccepted, JoinRejection, MemberInfo},
    local_node::LocalNode,
};
use crate::transport::{interface::PeerAddress, is_local_only};
use rollcall_presence::{JoiningNode, NodeName};
use std::{collections::BTreeMap, sync::Arc};

/// Combines the placement with the addresses that peers have announced.
pub(super) struct AddressBook {
    pub(super) node: Arc<LocalNode>,
    pub(super) extra_peers: Arc<ExtraPeers>,
}

impl AddressBook {
    /// The members, each with its newest known address.
    pub(super) fn members(&self) -> Vec<MemberInfo> {
        self.extra_peers.members(&self.node.current_placement())
    }

    /// Sets the nodes that the links connect to.
    pub(super) fn update_peers(&self) {
        let placement = self.node.current_placement();
        let mut members: BTreeMap<NodeName, String> = self.extra_peers.addresses();
        members.extend(self.extra_peers.members(&placement).into_iter().map(|member| (member.name, member.peer)));
        members.remove(self.node.me());
        if members.is_empty() && !placement.is_bootstrapped() {
            return;
        }
        let members = members.into_iter().map(|(name, address)| PeerAddress { name, address }).collect();
        self.node.link().set_members(&self.node.cluster_id, members);
    }

    /// Links with a member at the address that it announces, even without a placement leader. Returns whether the address is new.
    pub(super) fn has_moved(&self, cluster_id: &str, newcomer: &JoiningNode) -> bool {
        let JoiningNode { name, raft_id, generation, peer, .. } = newcomer.clone();
        let member = MemberInfo { name, raft_id, generation, peer };
        let placement = self.node.current_placement();
        let moved = cluster_id == placement.cluster_id && self.extra_peers.has_moved(&placement, &member);
        if moved {
            self.update_peers();
        }
        moved
    }

    /// Why `newcomer`, on another machine, and the members could not reach each other. If it were admitted, it could never serve.
    pub(super) fn check_advertised(&self, newcomer: &JoiningNode) -> Option<JoinRejection> {
        // The placement may have an older address of this node, or none yet.
        let me = &self.node.this_node;
        let members = self.members();
        let others = members.into_iter().filter(|member| member.raft_id != me.raft_id);
        let known = others.map(|member| (member.name, member.peer));
        let mut all = [me, newcomer].map(|node| (node.name.clone(), node.peer.clone())).into_iter().chain(known);
        let (name, peer) = all.find(|(_, peer)| is_local_only(peer))?;
        tracing::warn!(
            newcomer = %newcomer.name,
            "rejected a join request from another machine: other machines cannot reach {name} at {peer}; set \
             peer.advertise on {name}, and also peer.listen if it is a loopback address"
        );
        Some(JoinRejection::Unadvertised { name, peer })
    }

    /// The [members](Self::members), with this node as it runs now.
    pub(super) fn members_for_peers(&self) -> Vec<MemberInfo> {
        let (mut members, me) = (self.members(), &self.node.this_node);
        if let Some(mine) = members.iter_mut().find(|member| member.raft_id == me.raft_id) {
            (mine.generation, mine.peer) = (me.generation, me.peer.clone());
        }
        members
    }

    pub(super) fn join_accepted(&self) -> JoinAccepted {
        JoinAccepted { cluster_id: self.node.cluster_id.clone(), members: self.members_for_peers() }
    }

    pub(super) fn apply_join_accepted(&self, accepted: &JoinAccepted) {
        let placement = self.node.current_placement();
        for member in accepted.members.iter().filter(|member| member.name != *self.node.me()) {
            self.extra_peers.has_moved(&placement, member);
        }
        self.extra_peers.introduce(&accepted.members);
        self.update_peers();
    }
}
