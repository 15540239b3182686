//! Detects a second process with this node's identity, as when a copy of a data directory runs beside its original.
//!
//! A node exits only if the other process itself responds, so a restart or a new address is never mistaken for a duplicate. A starting
//! node checks before its groups run, and yields to any duplicate. A node at a new address keeps checking its previous one until a
//! member knows of the move. If both still get to run, the one that the cluster has admitted stays. Until then they vote as one node,
//! which Raft does not tolerate, so the earlier checks are the ones that protect data.

use super::{
    identify::{Identity, IdentityServer, ProcessIdentity, identify},
    join_reply::MemberInfo,
    local_node::LocalNode,
    quorum_contact::Contact,
    removal::Removal,
};
use crate::{
    base::{
        group_ids::PLACEMENT,
        limits::{DUPLICATE_CHECK_MS, PREVIOUS_ADDRESS_PROBE_MS, STARTUP_PROBE_MS},
        tasks::OnFatal,
    },
    storage::{data_dir::mark_duplicate, start_error::StartError},
    transport::interface::PeerLink,
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use rollcall_presence::{JoiningNode, Member, Placement};
use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// A search for other processes with the identity of `me`.
pub(crate) struct DuplicateSearch<'a> {
    pub(crate) link: &'a dyn PeerLink,
    pub(crate) cluster_id: &'a str,
    pub(crate) me: &'a JoiningNode,
    /// The latest placement that this node knows.
    pub(crate) placement: &'a Placement,
    /// The addresses in `cluster.join`.
    pub(crate) join: &'a [String],
}

impl DuplicateSearch<'_> {
    /// Returns the address of a duplicate for which `wins` holds. Probes this node's own addresses, and those that the members have for
    /// it. Takes at most [`STARTUP_PROBE_MS`]: addresses that stay silent prove nothing.
    pub(crate) async fn find(&self, wins: impl Fn(&str, &ProcessIdentity) -> bool) -> Option<String> {
        // Only a process at one of this node's addresses counts. The others may name further ones.
        let request = |address: String, is_own: bool| async move {
            let (process, members) = self.identify(&address, STARTUP_PROBE_MS).await?;
            Some((address, is_own, process, members))
        };
        let members = self.placement.members.values();
        let (own, others): (Vec<_>, Vec<_>) = members.partition(|member| member.raft_id == self.me.raft_id);
        let mut probed: BTreeSet<String> =
            own.iter().map(|member| &member.peer).chain([&self.me.peer]).cloned().collect();
        let others: BTreeSet<&String> = others.iter().map(|member| &member.peer).chain(self.join).collect();
        let probes = probed.iter().map(|address| request(address.clone(), true));
        let greetings = others.into_iter().map(|address| request(address.clone(), false));
        let mut responses: FuturesUnordered<_> = probes.chain(greetings).collect();
        let search = async {
            while let Some(response) = responses.next().await {
                let Some((address, is_own, other, members)) = response else { continue };
                if is_own && other.raft_id == self.me.raft_id && wins(&address, &other) {
                    return Some(address);
                }
                let known = members.into_iter().find(|member| member.raft_id == self.me.raft_id);
                if let Some(known) = known.filter(|known| probed.insert(known.peer.clone())) {
                    responses.push(request(known.peer, true));
                }
            }
            None
        };
        timeout(Duration::from_millis(STARTUP_PROBE_MS), search).await.ok().flatten()
    }

    /// Whether a process with this node's identity, other than the one with `nonce`, responds at `address`.
    async fn is_duplicate_at(&self, address: &str, nonce: u64) -> bool {
        let response = self.identify(address, PREVIOUS_ADDRESS_PROBE_MS).await;
        response.is_some_and(|(other, _)| other.raft_id == self.me.raft_id && other.nonce != nonce)
    }

    /// Whether another member has the address and generation of this process.
    async fn is_known_to_a_member(&self) -> bool {
        let me = self.me;
        let others = self.placement.members.values().filter(|member| member.raft_id != me.raft_id);
        let responses = join_all(others.map(|member| self.identify(&member.peer, STARTUP_PROBE_MS))).await;
        let mut members = responses.into_iter().flatten().flat_map(|(_, members)| members);
        members.any(|known| (known.raft_id, known.generation, &known.peer) == (me.raft_id, me.generation, &me.peer))
    }

    /// The process at `address` and the members that it knows, if it belongs to this cluster.
    async fn identify(&self, address: &str, timeout_ms: u64) -> Option<(ProcessIdentity, Vec<MemberInfo>)> {
        match timeout(Duration::from_millis(timeout_ms), identify(self.link, address, self.me.raft_id)).await {
            Ok(Ok(Identity::Running { process, members, .. })) if process.cluster_id == self.cluster_id => {
                Some((process, members))
            }
            _ => None,
        }
    }
}

/// Whether the running process `me` must exit in favor of `other`, which it reached at an address that it or a member has for this node.
/// The cluster admits one process for each generation, and never an earlier generation again.
fn must_yield(me: &ProcessIdentity, other: &ProcessIdentity) -> bool {
    other.nonce != me.nonce && other.is_admitted && other.generation >= me.generation
}

/// Terminates this process if it is a duplicate.
pub(super) struct DuplicateMonitor {
    pub(super) node: Arc<LocalNode>,
    pub(super) contact: Arc<Contact>,
    pub(super) removal: Arc<Removal>,
    pub(super) on_fatal: OnFatal,
    pub(super) data_dir: PathBuf,
    /// The addresses in `cluster.join`.
    pub(super) join: Vec<String>,
    pub(super) identity: Arc<IdentityServer>,
}

impl DuplicateMonitor {
    /// Terminates the process if the cluster has admitted a duplicate instead. Sends nothing while the cluster is in contact with this
    /// node.
    pub(super) async fn run(self: Arc<Self>) {
        let interval = Duration::from_millis(DUPLICATE_CHECK_MS);
        while !self.removal.is_removed() {
            sleep(interval).await;
            if self.identity.process_identity().is_admitted && self.is_in_placement_group(interval) {
                continue;
            }
            let placement = self.node.current_placement();
            let wins = |address: &str, other: &ProcessIdentity| {
                // The members link with only one of the two. If that is this one, the other never learns that it was admitted.
                let names_other = |member: &Member| member.generation == other.generation && member.peer == address;
                let is_recorded = placement.members.get(self.node.me()).is_some_and(names_other);
                let other = ProcessIdentity { is_admitted: other.is_admitted || is_recorded, ..other.clone() };
                must_yield(&self.identity.process_identity(), &other)
            };
            if let Some(address) = self.duplicate_search(&placement).find(wins).await {
                return self.exit_as_duplicate(address);
            }
        }
    }

    /// Terminates the process, and returns true, if this node has a new address and another process runs as this node at the previous one.
    /// That process cannot find this one while the members are down.
    pub(super) async fn exit_if_previous_address_is_in_use(&self, placement: &Placement) -> bool {
        let previous = placement.members.get(self.node.me()).map(|member| member.peer.as_str());
        let Some(previous) = previous.filter(|previous| *previous != self.node.this_node.peer) else { return false };
        let search = self.duplicate_search(placement);
        // Once a member knows of the move, the cluster may have admitted this process, and the other one would exit too.
        if !search.is_duplicate_at(previous, self.identity.nonce).await || search.is_known_to_a_member().await {
            return false;
        }
        self.exit_as_duplicate(previous.to_owned());
        true
    }

    fn duplicate_search<'a>(&'a self, placement: &'a Placement) -> DuplicateSearch<'a> {
        DuplicateSearch {
            link: self.node.link(),
            cluster_id: &self.node.cluster_id,
            me: &self.node.this_node,
            placement,
            join: &self.join,
        }
    }

    /// Marks the data directory and terminates the process in favor of the one at `address`.
    fn exit_as_duplicate(&self, address: String) {
        let path = self.data_dir.clone();
        mark_duplicate(&path);
        (self.on_fatal)(&StartError::Duplicate { name: self.node.me().clone(), address, path }.to_string());
    }

    /// Whether this node leads the placement group with a quorum, or has heard from its leader within `recently`.
    fn is_in_placement_group(&self, recently: Duration) -> bool {
        match self.node.leads_placement() {
            true => self.contact.current().confirmed,
            false => self.node.replica_set.replica(PLACEMENT).is_some_and(|it| it.last_append().is_within(recently)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(nonce: u64, generation: u64, is_admitted: bool) -> ProcessIdentity {
        ProcessIdentity { cluster_id: "c".into(), raft_id: 7, generation, nonce, is_admitted }
    }

    #[test]
    fn only_the_process_that_the_cluster_does_not_use_exits() {
        let exits = |one, other| (must_yield(&one, &other), must_yield(&other, &one));
        assert_eq!(exits(process(1, 5, true), process(2, 5, false)), (false, true));
        assert_eq!(exits(process(1, 5, true), process(2, 4, false)), (false, true));
        assert_eq!(exits(process(1, 5, true), process(2, 4, true)), (false, true), "its placement is outdated");
        assert_eq!(exits(process(1, 5, false), process(2, 5, false)), (false, false), "the cluster has not decided");
        assert_eq!(exits(process(1, 5, true), process(2, 6, false)), (false, false), "the cluster has not decided");
        assert!(must_yield(&process(1, 5, true), &process(2, 5, true)), "peers reach the other one");
        assert!(!must_yield(&process(1, 5, true), &process(1, 5, true)), "it has reached itself");
    }
}
