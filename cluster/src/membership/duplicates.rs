//! Detects a second process with this node's identity, as when a copy of a data directory runs beside its original.
//!
//! A node exits only if the other process itself responds, so a restart or a new address is never mistaken for a duplicate. A starting
//! node checks before its groups run, and yields to any duplicate. A node at a new address keeps checking its previous one until a
//! member knows of the move. If both still get to run, the one that the cluster has admitted stays. Until then they vote as one node,
//! which Raft does not tolerate, so the earlier checks are the ones that protect data.

use super::{
    Controller,
    message::{MembershipRequest, MembershipResponse, ProcessIdentity},
};
use crate::{
    group_ids::PLACEMENT,
    limits::{DUPLICATE_CHECK_MS, STARTUP_PROBE_MS},
    links::interface::PeerLink,
    store::data_dir::{StartError, mark_duplicate},
};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{JoiningNode, Member, Placement};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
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
        let request = |address: String, request: &MembershipRequest| {
            let sealed = request.sealed();
            async move {
                let response = self.link.join(&address, sealed).await.ok()?;
                Some((address, MembershipResponse::opened(&response)?))
            }
        };
        let members = self.placement.members.values();
        let (own, others): (Vec<_>, Vec<_>) = members.partition(|member| member.raft_id == self.me.raft_id);
        let mut probed: BTreeSet<String> =
            own.iter().map(|member| &member.peer).chain([&self.me.peer]).cloned().collect();
        let others: BTreeSet<&String> = others.iter().map(|member| &member.peer).chain(self.join).collect();
        let greeting = MembershipRequest::CheckCluster { cluster_id: self.cluster_id.to_owned() };
        let probes = probed.iter().map(|address| request(address.clone(), &MembershipRequest::Identify));
        let greetings = others.into_iter().map(|address| request(address.clone(), &greeting));
        let mut responses: FuturesUnordered<_> = probes.chain(greetings).collect();
        let search = async {
            while let Some(response) = responses.next().await {
                match response {
                    Some((_, MembershipResponse::Accepted(accepted))) => {
                        let known = accepted.members.into_iter().find(|member| member.raft_id == self.me.raft_id);
                        if let Some(known) = known.filter(|known| probed.insert(known.peer.clone())) {
                            responses.push(request(known.peer, &MembershipRequest::Identify));
                        }
                    }
                    Some((address, MembershipResponse::Identity(other)))
                        if other.cluster_id == self.cluster_id
                            && other.raft_id == self.me.raft_id
                            && wins(&address, &other) =>
                    {
                        return Some(address);
                    }
                    _ => {}
                }
            }
            None
        };
        timeout(Duration::from_millis(STARTUP_PROBE_MS), search).await.ok().flatten()
    }
}

/// Whether the running process `me` must exit in favor of `other`, which it reached at an address that it or a member has for this node.
/// The cluster admits one process for each generation, and never an earlier generation again.
fn must_yield(me: &ProcessIdentity, other: &ProcessIdentity) -> bool {
    other.nonce != me.nonce && other.is_admitted && other.generation >= me.generation
}

impl Controller {
    /// This process, as it identifies itself.
    pub(super) fn process_identity(&self) -> ProcessIdentity {
        let (me, placement) = (&self.context.this_node, self.current_placement());
        let has_my_addresses = |member: &Member| member.peer == me.peer && member.http == me.http;
        ProcessIdentity {
            cluster_id: self.context.cluster_id.clone(),
            raft_id: me.raft_id,
            generation: me.generation,
            nonce: self.nonce,
            is_admitted: self.is_registered(&placement)
                && placement.members.get(&me.name).is_some_and(has_my_addresses),
        }
    }

    /// Terminates the process if the cluster has admitted a duplicate instead. Sends nothing while the cluster is in contact with this
    /// node.
    pub(super) async fn watch_for_duplicates(self: Arc<Self>) {
        let interval = Duration::from_millis(DUPLICATE_CHECK_MS);
        while !self.is_removed() {
            sleep(interval).await;
            if self.process_identity().is_admitted && self.is_in_placement_group(interval) {
                continue;
            }
            let placement = self.current_placement();
            let wins = |address: &str, other: &ProcessIdentity| {
                // The members link with only one of the two. If that is this one, the other never learns that it was admitted.
                let names_other = |member: &Member| member.generation == other.generation && member.peer == address;
                let is_recorded = placement.members.get(self.me()).is_some_and(names_other);
                let other = ProcessIdentity { is_admitted: other.is_admitted || is_recorded, ..other.clone() };
                must_yield(&self.process_identity(), &other)
            };
            if self.exit_if_duplicate(&placement, wins).await {
                return;
            }
        }
    }

    /// Terminates the process, and returns true, if this node has a new address and another process runs as this node at the previous one.
    /// That process cannot find this one while the members are down.
    pub(super) async fn exit_if_previous_address_is_in_use(&self, placement: &Placement) -> bool {
        let previous = placement.members.get(self.me()).map(|member| member.peer.as_str());
        let Some(previous) = previous.filter(|previous| *previous != self.context.this_node.peer) else { return false };
        self.exit_if_duplicate(placement, |address, other| address == previous && other.nonce != self.nonce).await
    }

    /// Terminates the process, and returns true, if there is a duplicate for which `wins` holds.
    async fn exit_if_duplicate(&self, placement: &Placement, wins: impl Fn(&str, &ProcessIdentity) -> bool) -> bool {
        let base = &self.context;
        let search = DuplicateSearch {
            link: &*base.link,
            cluster_id: &base.cluster_id,
            me: &base.this_node,
            placement,
            join: &base.join,
        };
        let Some(address) = search.find(wins).await else { return false };
        mark_duplicate(&base.data_dir);
        let error = StartError::Duplicate { name: self.me().clone(), address, path: base.data_dir.clone() };
        (base.on_fatal)(&error.to_string());
        true
    }

    /// Whether this node leads the placement group with a quorum, or has heard from its leader within `recently`.
    fn is_in_placement_group(&self, recently: Duration) -> bool {
        match self.leads_placement() {
            true => self.quorum_contact.borrow().confirmed,
            false => self.context.replica_set.replica(PLACEMENT).is_some_and(|it| it.last_append().is_within(recently)),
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
