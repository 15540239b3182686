//! The golden bytes of every control request and its replies.

use super::*;
use crate::{
    base::pressure::Pressure,
    health::report::{HealthReport, NodeHealth, SlowCause, Slowness},
    membership::{
        admission::Join,
        health_probes::Probe,
        identify::{Identify, Identity, ProcessIdentity, WaitingNode},
        join_reply::{JoinAccepted, JoinRejection, MemberInfo},
        leases::{Heartbeat, HeartbeatResponse},
        pressure_reports::PressureReport,
        propose::{Decided, Propose},
        survivor::{PlacementRestart, SurveyRequest},
        survivor_report::{ReplicaState, SurvivorReport},
        verification::message::{Evidence, Inquiry, ReplicaEvidence},
    },
    protocol::{messages::SyncPosition, wire::StoredLogId},
    raft::{
        commit_point::{Agreement, CommitPoint},
        gate_state::Standing,
    },
    replicas::proposer::ProposeError,
};
use rollcall_presence::{Applied, EventReport, JoiningNode, PartitionId, PlacementRejection, TimedAction};
use std::fmt::Debug;

fn name() -> NodeName {
    NodeName::new("n").unwrap()
}

fn member() -> MemberInfo {
    MemberInfo { name: name(), raft_id: 7, generation: 1, peer: "p".into() }
}

#[track_caller]
fn assert_pinned<C>(call: C, bytes: &[u8], replies: &[(C::Reply, &[u8])])
where
    C: Call<Reply: PartialEq + Debug> + PartialEq + Debug,
{
    assert_eq!(call.encoded(), bytes);
    assert_eq!(C::decoded(bytes), Some(call));
    assert_eq!(C::decoded(&bytes[..bytes.len() - 1]), None);
    assert_eq!(C::decoded(&[&[C::TAG + 1], &bytes[1..]].concat()), None);
    for (reply, bytes) in replies {
        assert_eq!(codec::encode(reply), *bytes, "{reply:?}");
        assert_eq!(codec::decode(bytes).as_ref(), Ok(reply));
    }
}

#[test]
fn identify() {
    let process = ProcessIdentity { cluster_id: "c".into(), raft_id: 7, generation: 2, nonce: 9, is_admitted: true };
    let running = Identity::Running { process, newest_protocol: 11, members: vec![member()], is_caller_fenced: false };
    let waiting = Identity::Waiting(WaitingNode { raft_id: 7, join: vec!["p".into()] });
    assert_pinned(
        Identify { caller_raft_id: 4 },
        &[0, 4, 0],
        &[
            (waiting, &[0, 7, 1, 1, b'p', 0, 0]),
            (running, &[1, 1, b'c', 7, 2, 9, 1, 0, 11, 1, 1, b'n', 7, 1, 1, b'p', 0, 0, 0]),
        ],
    );
}

#[test]
fn join() {
    let (http, peer, version) = ("h".into(), "p".into(), "v".into());
    let node = JoiningNode { name: name(), raft_id: 7, generation: 1, http, peer, version, protocol_version: 11 };
    let rejected = |rejection| Ok(Err(rejection));
    assert_pinned(
        Join { node, cluster_id: None, cluster_name: Some("c".into()), partitions: 32, is_restart: false },
        &[1, 1, b'n', 7, 1, 1, b'h', 1, b'p', 1, b'v', 11, 0, 1, 1, b'c', 32, 0, 0],
        &[
            (
                Ok(Ok(JoinAccepted { cluster_id: "c".into(), members: vec![member()] })),
                &[0, 0, 1, b'c', 1, 1, b'n', 7, 1, 1, b'p', 0, 0],
            ),
            (rejected(JoinRejection::WrongCluster { ours: "c".into() }), &[0, 1, 0, 1, b'c', 0]),
            (rejected(JoinRejection::Partitions { ours: 8 }), &[0, 1, 1, 8, 0]),
            (rejected(JoinRejection::Removed), &[0, 1, 2, 0]),
            (rejected(JoinRejection::Placement(PlacementRejection::BadCluster)), &[0, 1, 3, 2, 0]),
            (rejected(JoinRejection::Unadvertised { name: name(), peer: "p".into() }), &[0, 1, 4, 1, b'n', 1, b'p', 0]),
            (rejected(JoinRejection::ClusterName { ours: None }), &[0, 1, 5, 0, 0]),
        ],
    );
}

#[test]
fn heartbeat() {
    assert_pinned(
        Heartbeat { name: name(), raft_id: 7, generation: 1, unix_ms: 2, leads: vec![4] },
        &[2, 1, b'n', 7, 1, 2, 1, 4, 0],
        &[
            (Ok(Some(HeartbeatResponse { epoch: 2, median_unix_ms: Some(3) })), &[0, 1, 2, 1, 3, 0]),
            (Ok(None), &[0, 0]),
        ],
    );
}

#[test]
fn propose() {
    assert_pinned(
        Propose { action: TimedAction::Report(EventReport::BackupConfirmed) },
        &[3, 1, 1, 0],
        &[
            (Ok(Decided { result: Ok(Applied::Unchanged) }), &[0, 0, 1, 0]),
            (Err(ProposeError::Busy), &[1, 0, 0]),
            (Err(ProposeError::NotLeader { leader: Some(name()) }), &[1, 1, 1, 1, b'n', 0]),
            (Err(ProposeError::Unknown), &[1, 2, 0]),
        ],
    );
}

#[test]
fn probe_and_pressure() {
    let time = Duration::from_secs;
    let slowness = Some(Slowness::Slow(SlowCause::Disk, time(2)));
    let health = HealthReport {
        health: NodeHealth { slowness, peer_rtt: Some(time(3)), sync_p99: None },
        sync_latency: None,
        suspects: vec![(name(), 5, time(6))],
        catching_up: Vec::new(),
        has_wrong_clock: true,
        unreachable: vec![name()],
        unchecked: vec![PartitionId(3)],
    };
    assert_pinned(
        Probe { health, position: SyncPosition { run: 9, batch: 10 } },
        &[4, 1, 0, 1, 2, 0, 1, 3, 0, 0, 0, 0, 1, 1, b'n', 5, 6, 0, 0, 1, 1, 1, b'n', 1, 3, 0, 9, 10, 0],
        &[(Received, &[0])],
    );
    assert_pinned(PressureReport { pressure: Pressure::Full }, &[5, 2, 0], &[]);
}

#[test]
fn verify() {
    let (group, seen) = (PartitionId(3), Some(SyncPosition { run: 9, batch: 10 }));
    let first_write = Some(crate::state::term_history::FirstWrite { id: StoredLogId { term: 4, index: 2 }, at: 3 });
    let commit = CommitPoint { id: StoredLogId { term: 4, index: 5 }, at: Some(6), leader: None, first_write };
    let replica = ReplicaEvidence { commit, last: None, is_serving: true, agreement: Agreement::Conflict };
    let evidence = Evidence {
        name: name(),
        raft_id: 7,
        generation: 2,
        standing: Standing::Readmitted,
        lineage: Default::default(),
        synced: 11,
        seen,
        diverged: [8].into(),
        replicas: Some([(group, replica)].into()),
        election_timeout_ms: 12,
    };
    let (diverged, commits) = ([8].into(), [(group, commit)].into());
    assert_pinned(
        Inquiry { cluster_id: "c".into(), from: name(), raft_id: 7, to: None, seen: None, diverged, commits },
        &[6, 1, b'c', 1, b'n', 7, 0, 0, 1, 8, 1, 3, 4, 5, 1, 6, 0, 1, 4, 2, 3, 0],
        &[
            (
                Ok(evidence),
                &[0, 1, b'n', 7, 2, 2, 0, 11, 1, 9, 10, 1, 8, 1, 1, 3, 4, 5, 1, 6, 0, 1, 4, 2, 3, 0, 1, 2, 0, 12, 0],
            ),
            (Err("c".into()), &[1, 1, b'c']),
        ],
    );
}

#[test]
fn survey() {
    let replica = ReplicaState {
        term: 2,
        applied: None,
        tail: vec![StoredLogId { term: 2, index: 5 }],
        voters: vec![[7].into()],
        committed_voters: [8].into(),
        leads: false,
        complete: true,
        revision: 9,
        users: 10,
    };
    let replicas = [(PartitionId(3), replica)].into();
    assert_pinned(
        SurveyRequest { restart: Some(PlacementRestart { last_term: 2, term: 3, lost: vec![4] }) },
        &[7, 1, 2, 3, 1, 4, 0, 0],
        &[(
            SurvivorReport { placement: Default::default(), reaches: vec![name()], replicas },
            &[0, 0, 0, 0, 0, 0, 1, 1, b'n', 1, 3, 2, 0, 1, 2, 5, 1, 1, 7, 1, 8, 0, 1, 9, 10, 0, 0],
        )],
    );
}
