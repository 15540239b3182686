//! This node's data directory as its peers see it: it gives evidence, asks for theirs, and stores what it has learned.
//!
//! All of that works before the groups run, so that nodes which start together verify each other.

use super::{
    foreign::{ForeignPeer, ForeignPeers},
    message::{Evidence, Inquiry, ReplicaEvidence},
};
use crate::{
    base::injected::{self, InjectedClusterBug},
    membership::call::call_address,
    protocol::messages::SyncPosition,
    raft::{commit_point::Agreement, gate::Gate},
    replicas::replica_set::ReplicaSet,
    storage::{
        key,
        lineage::{Lineage, PeerRecords},
        metadata::{MetadataRow, StoredIdentity},
        work::LogWork,
        writer::Writer,
    },
    transport::interface::PeerLink,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

/// This node's data directory, once it belongs to a cluster.
pub(crate) struct LocalCopy {
    pub(super) identity: StoredIdentity,
    lineage: Lineage,
    pub(super) writer: Arc<Writer>,
    pub(crate) gate: Arc<Gate>,
    pub(crate) foreign: ForeignPeers,
    /// The records as they were last handed to the writer.
    stored: Mutex<PeerRecords>,
}

impl LocalCopy {
    pub(crate) fn new(identity: StoredIdentity, lineage: Lineage, writer: Arc<Writer>, gate: Arc<Gate>) -> Self {
        let (stored, foreign) = (gate.state().records().clone(), ForeignPeers::default());
        if let Some((name, cluster_id)) = stored.suspended_by.clone() {
            foreign.record(ForeignPeer { name, cluster_id, is_caller: true }, true);
        }
        Self { identity, lineage, writer, gate, foreign, stored: Mutex::new(stored) }
    }

    /// The request for the evidence of the member `to`. `replicas` is `None` while the groups do not run.
    pub(super) fn inquiry(
        &self,
        to: Option<NodeName>,
        seen: Option<SyncPosition>,
        replicas: Option<&ReplicaSet>,
    ) -> Inquiry {
        let replicas = replicas.map(ReplicaSet::replicas).unwrap_or_default();
        let commits = replicas.iter().filter_map(|(id, replica)| Some((*id, replica.commit_point()?))).collect();
        let StoredIdentity { cluster_id, node: from, raft_id, .. } = self.identity.clone();
        let diverged = self.gate.state().records().diverged.clone();
        Inquiry { cluster_id, from, raft_id, to, seen, diverged, commits }
    }

    /// The response to `inquiry`. `is_lone_founder` is asked only if the caller belongs to another cluster.
    pub(crate) fn respond(
        &self,
        inquiry: Inquiry,
        replicas: Option<&ReplicaSet>,
        is_lone_founder: impl FnOnce() -> bool,
    ) -> Option<Result<Evidence, String>> {
        let StoredIdentity { cluster_id, node: name, raft_id, generation, .. } = self.identity.clone();
        if inquiry.cluster_id != cluster_id {
            // Under another name, the caller has only found an address that was reused.
            inquiry.to.as_ref().filter(|to| **to == name)?;
            let caller = ForeignPeer { name: inquiry.from, cluster_id: inquiry.cluster_id, is_caller: true };
            self.foreign.record(caller, is_lone_founder());
            return Some(Err(cluster_id));
        }
        self.gate.state().learn_diverged(raft_id, &inquiry.diverged);
        let election_timeout_ms = replicas.map_or(0, |set| set.context().config.election_timeout_max);
        let replicas = replicas.map(|set| {
            let evidence = set.replicas().into_iter().filter_map(|(id, replica)| {
                let agreement = inquiry.commits.get(&id).map_or(Agreement::Consistent, |it| replica.compare(*it));
                let is_serving = replica.is_serving(&set.context().config) && replica.has_member(inquiry.raft_id);
                Some((
                    id,
                    ReplicaEvidence {
                        commit: replica.commit_point()?,
                        last: replica.electable_end(),
                        is_serving,
                        agreement,
                    },
                ))
            });
            evidence.collect()
        });
        let state = self.gate.state();
        // A diverged node remembers a history that the cluster has left.
        let is_witness = !state.records().diverged.contains(&raft_id);
        Some(Ok(Evidence {
            name,
            raft_id,
            generation,
            standing: state.standing(),
            lineage: self.lineage.clone(),
            synced: self.writer.synced_batch(),
            seen: state.records().positions.get(&inquiry.raft_id).copied().filter(|_| is_witness),
            diverged: state.records().diverged.clone(),
            replicas: replicas.filter(|_| state.closure().is_none()),
            election_timeout_ms,
        }))
    }

    /// Fences this node if `evidence` shows that it is an old copy.
    pub(super) fn check_own_past(&self, evidence: &Evidence) {
        self.gate.state().learn_diverged(self.identity.raft_id, &evidence.diverged);
        if self.is_behind(evidence.seen) {
            self.gate.fence(evidence.name.clone());
        }
    }

    /// Whether the member that sends `inquiry` has seen this node further on.
    pub(super) fn is_behind_for(&self, inquiry: &Inquiry) -> bool {
        inquiry.cluster_id == self.identity.cluster_id
            && inquiry.to.as_ref() == Some(&self.identity.node)
            && self.is_behind(inquiry.seen)
    }

    /// Whether this directory lacks something that it had when a peer saw it at `seen`.
    fn is_behind(&self, seen: Option<SyncPosition>) -> bool {
        seen.is_some_and(|seen| !self.lineage.covers(seen, self.writer.synced_batch()))
            && !injected::is_active(InjectedClusterBug::OldCopyNotFenced)
    }

    /// Asks the nodes at `addresses` how far they have seen this one, for at most `max_wait`, and closes the gate if it is an old copy.
    /// Returns whether a member has responded.
    pub(crate) async fn ask_by_address(
        &self,
        link: &dyn PeerLink,
        addresses: BTreeMap<String, Option<NodeName>>,
        max_wait: Duration,
    ) -> bool {
        let ask = |(address, to): (String, _)| async move {
            call_address(link, &address, &self.inquiry(to, None, None)).await
        };
        let mut responses: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        let mut has_response = false;
        let asking = async {
            while let Some(response) = responses.next().await {
                if let Ok(Ok(evidence)) = response {
                    has_response |= evidence.raft_id != self.identity.raft_id;
                    self.check_own_past(&evidence);
                }
            }
        };
        let _ = timeout(max_wait, asking).await; // an address that stays silent proves nothing
        has_response
    }

    /// Hands the records of the peers to the writer, if they have changed.
    pub(crate) fn store_records(&self) {
        let mut stored = self.stored.lock();
        let suspended_by = self.foreign.suspended_by().map(|peer| (peer.name, peer.cluster_id));
        let records = PeerRecords { suspended_by, ..self.gate.state().records().clone() };
        if *stored != records {
            self.writer.queue().log(LogWork::PutMetadata(
                key::PEER_RECORDS.to_vec(),
                records.sealed(),
                Box::new(|| {}),
            ));
            *stored = records;
        }
    }
}
