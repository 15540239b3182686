//! Tests of which messages pass the gate, without nodes or a clock.

use super::*;
use crate::protocol::types::Vote;
use openraft::raft::VoteRequest;
use std::time::Duration;

const GROUP: PartitionId = PartitionId(0);
const PEER: u64 = 2;
const POSITION: SyncPosition = SyncPosition { run: 7, batch: 10 };

fn name() -> NodeName {
    NodeName::new("n2").unwrap()
}

fn id(index: u64) -> StoredLogId {
    StoredLogId { term: 1, index }
}

/// Verifies the peer, which has committed entry 5 and has entries up to 8.
fn verify(state: &mut GateState, now: Instant) {
    let logs = [(GROUP, (id(5), Some(id(8))))].into();
    let run = VerifiedRun { position: POSITION, generation: 1, logs, time_to_win: Duration::from_secs(1) };
    state.accept(PEER, false, Some(run), now);
}

fn with_verified_peer(standing: Standing, has_run_before: bool) -> (GateState, Instant) {
    let (mut state, now) = (GateState::enforced(standing, has_run_before, PeerRecords::default()), Instant::now());
    verify(&mut state, now);
    (state, now)
}

fn response(state: &mut GateState, position: SyncPosition, now: Instant) -> Option<bool> {
    state.decide((&name(), PEER), Message::Response(position), now)
}

fn vote(state: &mut GateState, last: u64, now: Instant) -> Option<bool> {
    let request = RaftRequest::Vote(VoteRequest::new(Vote::new(2, PEER), Some(id(last).into())));
    state.decide((&name(), PEER), Message::Request(GROUP, &request, Some(POSITION)), now)
}

#[test]
fn only_the_verified_run_passes_and_only_until_it_falls_silent() {
    let (mut state, now) = with_verified_peer(Standing::Starting, false);
    let later = now + VERIFICATION_TTL / 2;
    assert_eq!(response(&mut state, SyncPosition { batch: 11, ..POSITION }, later), Some(true));
    assert_eq!(response(&mut state, SyncPosition { run: 8, batch: 99 }, later), None);
    assert_eq!((state.records().positions[&PEER].batch, state.wanted().len()), (11, 1));
    assert!(state.is_verified(PEER, now + VERIFICATION_TTL));
    assert_eq!(response(&mut state, POSITION, later + VERIFICATION_TTL), None);
}

#[test]
fn a_restarted_node_holds_messages_and_then_prefers_the_longest_log_for_a_while() {
    let (mut state, now) = with_verified_peer(Standing::Starting, true);
    assert_eq!((vote(&mut state, 8, now), state.hold(&[3])), (None, Some(Hold::Survey)));
    let until = now + Duration::from_secs(1);
    state.release(now);
    assert_eq!([7, 8].map(|last| vote(&mut state, last, now)), [Some(false), Some(true)]);
    assert_eq!([4, 5].map(|last| vote(&mut state, last, until)), [Some(false), Some(true)]);
    assert_eq!(state.hold(&[3]), None);
}

#[test]
fn a_readmitted_node_waits_for_all_members_that_can_have_its_history() {
    let (mut state, now) = with_verified_peer(Standing::Readmitted, true);
    state.learn_diverged(1, &[1, 3].into());
    state.dispute(4, [GROUP].into(), now);
    assert_eq!(state.hold(&[3, 4, 5]), Some(Hold::Members(vec![5])));
    assert_eq!(state.records().diverged, [3].into(), "only a node itself knows that it has diverged");
}

#[test]
fn a_node_is_fenced_only_until_it_has_taken_part() {
    for has_voted in [false, true] {
        let (mut state, now) = with_verified_peer(Standing::Starting, false);
        vote(&mut state, if has_voted { 5 } else { 4 }, now);
        state.fence(name());
        assert_eq!(response(&mut state, POSITION, now), Some(has_voted));
    }
}

#[test]
fn a_snapshot_needs_the_verified_generation_and_a_group_without_a_conflict() {
    let (mut state, now) = with_verified_peer(Standing::Starting, false);
    state.dispute(3, [GROUP].into(), now);
    let mut snapshot = |group, generation, now| {
        verify(&mut state, now);
        state.decide((&name(), PEER), Message::Snapshot(group, generation), now)
    };
    assert_eq!([snapshot(GROUP, 1, now), snapshot(PartitionId(1), 1, now)], [Some(false), Some(true)]);
    assert_eq!([1, 2].map(|generation| snapshot(GROUP, generation, now + FINDING_TTL)), [Some(true), None]);
}

#[test]
fn a_former_member_is_forgotten_once_it_is_silent() {
    let (mut state, now) = with_verified_peer(Standing::Starting, false);
    for (now, is_known) in [(now, true), (now + FINDING_TTL, false)] {
        state.expire(now);
        state.retain_members(|_| false);
        assert_eq!(state.records().positions.contains_key(&PEER), is_known);
    }
}
