//! Starts beside a mock of an earlier release. `tests/tests/end_to_end/compat/previous_release.rs` does the same with the real binaries.

use super::*;
use crate::{
    base::tasks::OnFatal,
    lifecycle::{cluster::Cluster, options::Environment},
    membership::message::{JoinAccepted, JoinRejection, MembershipRequest, MembershipResponse},
    protocol::messages::{RaftRequest, RaftResponse},
    raft::observer::NoObserver,
    transport::interface::{GroupSnapshot, GroupSnapshotResponse, LeaderVote, PeerHandler, PresenceLane},
};
use futures::future::{BoxFuture, ready};
use rollcall_presence::{NodeName, PartitionId, PlacementRejection};
use std::{collections::BTreeMap, fs, path::Path};

/// Responds on the join lane as a node that supports `newest` does. `in_effect` is `None` without a leader.
struct EarlierRelease {
    newest: u16,
    in_effect: Option<u16>,
    lane: Arc<dyn PresenceLane>,
}

impl EarlierRelease {
    fn respond(&self, request: &[u8]) -> Option<MembershipResponse> {
        Some(match (MembershipRequest::opened(request)?, self.in_effect) {
            (MembershipRequest::CheckCluster { cluster_id }, _) => MembershipResponse::Accepted(JoinAccepted {
                cluster_id,
                partitions: 4,
                replication: 3,
                members: Vec::new(),
            }),
            (MembershipRequest::NewestProtocol, _) if self.newest > 5 => {
                MembershipResponse::NewestProtocol(self.newest)
            }
            (MembershipRequest::Join { newcomer, .. }, Some(ours)) => {
                let rejection = PlacementRejection::IncompatibleProtocol { ours, offered: newcomer.protocol_version };
                MembershipResponse::Rejected(JoinRejection::Placement(rejection))
            }
            _ => return None,
        })
    }
}

impl PeerHandler for EarlierRelease {
    fn admits(&self, _: &Peer) -> bool {
        false
    }
    fn raft<'a>(&'a self, _: &'a Peer, _: PartitionId, _: RaftRequest) -> BoxFuture<'a, Option<RaftResponse>> {
        ready(None).boxed()
    }
    fn snapshot<'a>(
        &'a self,
        _: &'a Peer,
        _: PartitionId,
        _: LeaderVote,
        _: GroupSnapshot,
    ) -> BoxFuture<'a, Option<GroupSnapshotResponse>> {
        ready(None).boxed()
    }
    fn control<'a>(&'a self, _: &'a Peer, _: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        ready(None).boxed()
    }
    fn join(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        ready(self.respond(&request).map(|response| response.sealed())).boxed()
    }
    fn presence(&self) -> &Arc<dyn PresenceLane> {
        &self.lane
    }
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| if path.is_dir() { contents(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() })
        .collect()
}

/// Copies a fixture of `tests/compat` to `dir`, and returns the options of its node.
fn stored_in(dir: &Path, fixture: &str) -> Options {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/compat").join(fixture);
    for (path, bytes) in contents(&fixture) {
        let target = dir.join(path.strip_prefix(&fixture).unwrap());
        fs::create_dir_all(target.parent().unwrap()).and_then(|()| fs::write(target, bytes)).unwrap();
    }
    Options { partitions: 8, ..Options::new(dir.to_owned(), NodeName::new("n1").unwrap()) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_changes_no_byte_until_the_running_cluster_has_reached_protocol_9() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = stored_in(dir.path(), "v5/data");
    let before = contents(dir.path());
    for (newest, in_effect) in
        [(5, Some(5)), (6, Some(6)), (7, Some(7)), (8, Some(8)), (9, Some(8)), (9, None), (9, Some(9))]
    {
        let peers = Peers::bind(PeersOptions::new(options.peer_listen, options.cluster_keys.clone())).await.unwrap();
        options.join = vec![peers.local_addr().to_string()];
        let peer = Peer { name: NodeName::new("n2").unwrap(), raft_id: 2, generation: 1 };
        let on_fatal: OnFatal = Arc::new(|reason| panic!("{reason}"));
        let link =
            peers.serve(peer, Arc::new(EarlierRelease { newest, in_effect, lane: Arc::new(NoPresence) }), &on_fatal);
        let started =
            Cluster::start_with(options.clone(), Arc::new(NoObserver), Arc::new(NoPresence), Environment::default())
                .await;
        if in_effect == Some(9) {
            started.unwrap().stop().await;
        } else {
            let error = started.err().expect("a failed start").to_string();
            assert!(error.contains("`rollcall finalize`") && error.contains("stop all nodes"), "{error}");
            assert!(contents(dir.path()) == before, "changed beside {newest} at {in_effect:?}");
        }
        link.stop().await;
    }
}

#[test]
fn the_members_are_read_from_either_layout_without_a_change() {
    for (fixture, protocol) in [("v5/cluster/n1", 5), ("v6/cluster/n1", 6)] {
        let dir = tempfile::tempdir().unwrap();
        let (options, before) = (stored_in(dir.path(), fixture), contents(dir.path()));
        let stored = stored_placement(&options).unwrap();
        assert_eq!((stored.members.len(), stored.protocol_version), (3, protocol));
        assert!(contents(dir.path()) == before, "{fixture} has changed");
    }
}
