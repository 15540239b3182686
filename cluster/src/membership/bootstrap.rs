//! The bootstrap of a cluster by nodes that all start with the same `cluster.join`.
//!
//! The node that is listed first bootstraps the cluster, once every other listed node has reported that it has no cluster either and has
//! the same list. Without a response it waits: a node that does not respond may belong to an existing cluster. So a first node that lost
//! its disk bootstraps no second cluster, but joins the one that it was in.

use super::identify::{Identity, WaitingNode, identify};
use crate::transport::interface::PeerLink;
use futures::future::join_all;
use std::collections::BTreeSet;

/// Checks which nodes in the list of `me` also wait for a cluster; `None` for each one that does not report that.
pub(super) async fn find_waiting_nodes(link: &dyn PeerLink, me: &WaitingNode) -> Vec<Option<WaitingNode>> {
    let responses = join_all(me.join.iter().map(|address| identify(link, address, me.raft_id))).await;
    let waiting = responses.into_iter().map(|response| match response {
        Ok(Identity::Waiting(waiting)) => Some(waiting),
        _ => None,
    });
    waiting.collect()
}

/// Whether `me`, at the address `peer`, must bootstrap the cluster, given these responses from the nodes in its list.
pub(super) fn should_bootstrap(me: &WaitingNode, peer: &str, waiting: &[Option<WaitingNode>]) -> bool {
    let [first, others @ ..] = waiting else { return false };
    // A node may be unable to reach itself by its public address.
    let is_first = first.as_ref().is_some_and(|first| first.raft_id == me.raft_id) || me.join[0] == peer;
    let mut known = BTreeSet::from([me.raft_id]);
    // Two addresses that lead to one node prove nothing about a third node.
    let mut is_another = |node: &Option<WaitingNode>| {
        node.as_ref().is_some_and(|node| node.join == me.join && known.insert(node.raft_id))
    };
    is_first && !others.is_empty() && others.iter().all(&mut is_another)
}

/// Why `me` is not admitted by `other`, which waits itself.
pub(super) fn waiting_reason(me: &WaitingNode, other: &WaitingNode) -> String {
    if other.raft_id == me.raft_id {
        return "this node's own address".into();
    }
    if other.join != me.join {
        return format!("not in a cluster either, and has a different cluster.join: {}", other.join.join(","));
    }
    "not in a cluster either; the first listed node bootstraps the cluster once all listed nodes respond".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(raft_id: u64, names: &[&str]) -> WaitingNode {
        WaitingNode { raft_id, join: names.iter().map(|name| format!("{name}:1")).collect() }
    }

    #[test]
    fn the_first_node_bootstraps_once_all_others_respond_with_the_same_list() {
        let all = |raft_id| Some(node(raft_id, &["a", "b", "c"]));
        let should_bootstrap =
            |responses: &[Option<WaitingNode>]| should_bootstrap(&node(1, &["a", "b", "c"]), "x:1", responses);
        assert!(should_bootstrap(&[all(1), all(2), all(3)]));
        assert!(!should_bootstrap(&[all(1), all(2), None]), "silence means waiting");
        assert!(!should_bootstrap(&[all(1), all(2), Some(node(3, &["a", "b"]))]), "another list");
        assert!(!should_bootstrap(&[all(1), all(2), all(2)]), "one node at two addresses");
        assert!(!should_bootstrap(&[all(2), all(1), all(3)]), "not the first one");
        assert!(!should_bootstrap(&[None, all(2), all(3)]), "the first one may have a cluster");
    }

    #[test]
    fn a_first_node_that_cannot_reach_itself_knows_its_address() {
        let both = |raft_id| node(raft_id, &["a", "b"]);
        assert!(should_bootstrap(&both(1), "a:1", &[None, Some(both(2))]));
    }

    #[test]
    fn a_node_that_lists_only_itself_does_not_bootstrap() {
        let alone = node(1, &["a"]);
        assert!(!should_bootstrap(&alone, "a:1", &[Some(alone.clone())]));
    }
}
