//! Tests of a group on three nodes: it loses its home, gets another one, and survives restarts.

use super::*;
use crate::{
    protocol::types::Vote,
    raft::{link::GroupNetwork, read_lease::ReadLease},
    replicas::pacing::pace_groups,
};
use openraft::{
    RaftNetworkFactory,
    errors::RPCError,
    network::{RPCOption, RaftNetworkV2},
    raft::VoteRequest,
};

#[tokio::test(start_paused = true)]
async fn a_write_is_read_on_all_three_and_survives_the_loss_of_the_home() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    three.nodes[&1].put(1, "before").await.unwrap();
    three.all_read(&[1, 2, 3], 1, "before").await;

    three.network.isolate(&name(1));
    let next = three.home_among(&[2, 3]).await;
    assert_eq!(three.nodes[&next].text(1).as_deref(), Some("before"));
    three.nodes[&next].put(1, "after").await.unwrap();
    // The old home is cut off. It still considers itself the home, but can no longer confirm that.
    until("the lease is over", || {
        let confirmed = futures::FutureExt::now_or_never(three.nodes[&1].partition().confirm());
        !matches!(confirmed, Some(Ok(_)))
    })
    .await;

    three.network.heal_all();
    three.all_read(&[1, 2, 3], 1, "after").await;
    let leader = name(three.home_among(&[1, 2, 3]).await);
    let mut role = three.nodes[&1].partition().role();
    let response = role.wait_for(|role| *role == Role::Follower { leader: Some(leader.clone()) } || leader == name(1));
    tokio::time::timeout(DEADLINE, response).await.expect("hears of the new home").unwrap();
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leadership_transfers_to_the_requested_voter_and_never_to_the_leader_itself() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    let first = three.nodes[&1].group();
    assert_eq!(transfer(&first, 1).await, Err(TransferError::NotAnotherVoter));
    assert_eq!(transfer(&first, 7).await, Err(TransferError::NotAnotherVoter));
    until("the other has caught up", || is_caught_up(&first, 2)).await;
    transfer(&first, 2).await.unwrap();
    wait_for_home(&three.nodes[&2]).await;
    three.nodes[&2].put(1, "taken over").await.unwrap();
    assert_eq!(transfer(&first, 3).await, Err(TransferError::NotLeader));
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_home_relies_on_its_lease_until_it_begins_a_leadership_transfer() {
    // The lease lasts longer than this test waits for anything.
    let three = TestGroup::start_electing_after(60_000).await.spread_over_all(P).await;
    let first = &three.nodes[&1];
    wait_for_home(first).await;
    until("the others have confirmed the home", || first.partition().confirmed().is_some()).await;
    // The transfer request never arrives, so this node stays the leader.
    three.network.isolate(&name(1));
    first.group().trigger().transfer_leader(2).await.unwrap();
    until("the lease counts no more", || first.partition().confirmed().is_none()).await;
    three.network.heal_all();
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn all_data_survives_a_restart_of_all_three_nodes() {
    let mut three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    for user in 0..20 {
        three.nodes[&1].put(user, "kept").await.unwrap();
    }
    for n in 1..=3 {
        three.stop_node(n).await;
    }
    for n in 1..=3 {
        three.start_node(n).await;
        assert_eq!(three.nodes[&n].replica_set.held(), [P], "just what the disk holds");
    }
    let leader = three.home_among(&[1, 2, 3]).await;
    three.nodes[&leader].put(20, "kept").await.unwrap();
    for user in 0..=20 {
        three.all_read(&[1, 2, 3], user, "kept").await;
    }
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_partition_not_hosted_here_rejects_requests_and_returns_the_leader_hint() {
    let three = TestGroup::start().await;
    let partition = three.nodes[&2].partition();
    assert!(!partition.is_hosted() && partition.status().is_none());
    assert!(partition.read(|view| view.ledger()).is_err());
    partition.set_leader_hint(Some(name(1)));
    assert_eq!(*partition.role().borrow(), Role::Follower { leader: Some(name(1)) });
    assert_eq!(three.nodes[&2].put(1, "no").await, Err(ProposeError::NotLeader { leader: Some(name(1)) }));
    three.stop().await;
}

/// The other two nodes still receive the home's heartbeats, so they do not start an election.
#[tokio::test(start_paused = true)]
async fn one_direction_of_one_link_cut_leaves_the_home_where_it_is() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    let term = metrics(&three.nodes[&1].group()).current_term;
    for (from, to) in [(1, 2), (2, 1)] {
        three.network.cut(&name(from), &name(to));
        for user in 0..20 {
            three.nodes[&1].put(user, &format!("{from} to {to} is cut")).await.unwrap();
        }
        three.all_read(&[1, 3], 19, &format!("{from} to {to} is cut")).await;
        three.network.heal_all();
        three.all_read(&[2], 19, &format!("{from} to {to} is cut")).await;
    }
    assert_eq!(metrics(&three.nodes[&1].group()).current_term, term);
    three.stop().await;
}

/// A group has four voters while its replicas move. Here the home reaches one of the others, and these need the vote of that one.
#[tokio::test(start_paused = true)]
async fn a_home_that_reaches_only_one_of_three_other_voters_is_replaced() {
    let mut three = TestGroup::spread(P).await;
    three.dirs.push(tempfile::tempdir().unwrap());
    three.start_node(4).await;
    three.nodes[&4].replica_set.open(P).await.unwrap();
    wait_for_home(&three.nodes[&1]).await;
    let group = three.nodes[&1].group();
    three.nodes[&1].learner(P, 4).await;
    until("the fourth catches up", || is_caught_up(&group, 4)).await;
    three.nodes[&1].voters(P, &[1, 2, 3, 4]).await;
    let votes = |n: &u64| three.nodes[n].replica_set.replica(P).is_some_and(|replica| replica.may_vote());
    until("all others may vote", || [2, 3, 4].iter().all(votes)).await;
    // Unlike openraft's heartbeats, those of `pacing` pause without a quorum.
    group.runtime_config().tick(false);
    let (heartbeat, election) = (Duration::from_millis(50), Duration::from_millis(three.election_ms));
    let pacing = tokio::spawn(pace_groups(Arc::clone(&three.nodes[&1].replica_set), heartbeat, election));
    for other in [3, 4] {
        three.network.cut(&name(1), &name(other));
        three.network.cut(&name(other), &name(1));
    }
    three.home_among(&[2, 3, 4]).await;
    pacing.abort();
    three.network.heal_all();
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_with_the_same_name_but_another_raft_id_is_not_mistaken_for_the_member() {
    let three = TestGroup::spread(P).await;
    let leadership = Arc::new(ReadLease::new(1, ELECTION_MS, ClockJumps::new(Vec::new(), None)));
    let mut links = GroupNetwork::new(
        P,
        Arc::clone(&three.nodes[&1].link),
        leadership,
        Arc::default(),
        &Arc::default(),
        &Arc::default(),
        &three.nodes[&1].writer,
    );
    let request = || VoteRequest::new(Vote::new(1, 1), None);
    let option = || RPCOption::new(DEADLINE);
    let mut member = links.new_client(2, &GroupMember { name: name(2) }).await;
    assert!(member.pre_vote(request(), option()).await.is_ok());
    let mut another = links.new_client(99, &GroupMember { name: name(2) }).await;
    let unreachable = another.pre_vote(request(), option()).await;
    assert!(matches!(unreachable, Err(RPCError::Unreachable(_))), "{unreachable:?}");
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_bootstrap_is_finished_and_a_finished_one_is_not_repeated() {
    let mut three = TestGroup::start().await;
    // The store looks like one from before there was a placement group, or from a bootstrap that was interrupted.
    three.nodes[&1].replica_set.bootstrap(P).await.unwrap();
    wait_for_home(&three.nodes[&1]).await;
    three.nodes[&1].put(1, "from before").await.unwrap();
    three.stop_node(1).await;
    three.start_node(1).await;
    three.nodes[&1].replica_set.bootstrap_all().await.unwrap();
    assert_eq!(three.nodes[&1].replica_set.held(), [P, PartitionId(1)]);
    wait_for_home(&three.nodes[&1]).await;
    assert_eq!(three.nodes[&1].text(1).as_deref(), Some("from before"));
    let placement = three.nodes[&1].placement();
    until("the placement is led", || metrics(placement.group()).current_leader == Some(1)).await;
    drop(placement);
    // A partition that has moved to other nodes must not be bootstrapped here again.
    three.nodes[&1].replica_set.drop_replica(P).await.unwrap();
    three.stop_node(1).await;
    three.start_node(1).await;
    three.nodes[&1].replica_set.bootstrap_all().await.unwrap();
    assert_eq!(three.nodes[&1].replica_set.held(), [PartitionId(1)]);
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_raft_request_with_another_nodes_id_is_ignored() {
    let three = TestGroup::spread(P).await;
    let vote = || VoteRequest::new(Vote::new(99, 2), None);
    let as_itself = Peer { name: name(2), raft_id: 2, generation: 1 };
    let as_another = Peer { name: name(3), raft_id: 3, generation: 1 };
    let replica_set = &three.nodes[&1].replica_set;
    assert!(replica_set.raft(&as_another, P, RaftRequest::PreVote(vote())).await.is_none());
    assert!(replica_set.raft(&as_itself, P, RaftRequest::PreVote(vote())).await.is_some());
    assert!(
        replica_set.raft(&as_itself, PartitionId(1), RaftRequest::PreVote(vote())).await.is_none(),
        "it does not run here"
    );
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn writes_succeed_when_link_latency_exceeds_the_heartbeat_interval() {
    let three = TestGroup::spread(P).await;
    let home = &three.nodes[&three.home_among(&[1, 2, 3]).await];
    three.network.delay(Duration::from_millis(60));
    for number in 0..10 {
        let written = tokio::time::timeout(DEADLINE, home.put(1, &number.to_string())).await;
        written.expect("an answer").unwrap();
    }
    three.network.delay(STEP);
    three.all_read(&[1, 2, 3], 1, "9").await;
    three.stop().await;
}
