//! Tests of the placement group on three nodes.

use super::*;
use crate::protocol::types::Proposal;
use rollcall_presence::{Applied, PlacementRejection};

fn newcomer(n: u64) -> JoiningNode {
    JoiningNode {
        name: name(n),
        raft_id: n,
        generation: 1,
        http: format!("n{n}:80"),
        peer: format!("n{n}:81"),
        version: "1".into(),
        protocol_version: PROTOCOL_VERSION,
    }
}

#[tokio::test(start_paused = true)]
async fn the_placement_is_committed_on_three_nodes_and_survives_restarts() {
    let mut three = TestGroup::spread(PLACEMENT).await;
    let first = three.nodes[&1].placement();
    // With this many partitions the placement takes more than one row.
    let found =
        PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 1_024, replication: 3, first: newcomer(1) };
    let admit = PlacementCommand::Admit(newcomer(2));
    assert_eq!(first.propose(admit.clone()).await.unwrap(), Err(PlacementRejection::NotBootstrapped));
    assert_eq!(first.propose(found).await.unwrap(), Ok(Applied::Changed));
    assert_eq!(first.propose(admit.clone()).await.unwrap(), Ok(Applied::Changed));
    assert_eq!(first.propose(admit).await.unwrap(), Ok(Applied::Unchanged));
    let wanted = three.nodes[&1].replica_set.placement().borrow().clone();
    assert_eq!((wanted.epoch, wanted.members.len(), wanted.partitions.len()), (2, 2, 1_024));
    for n in [2, 3] {
        let mut followed = three.nodes[&n].replica_set.placement();
        let same = followed.wait_for(|placement| *placement == wanted);
        tokio::time::timeout(DEADLINE, same).await.expect("hears of it").unwrap();
        let rejected = three.nodes[&n].placement().propose(PlacementCommand::Drain { name: name(1) }).await;
        assert_eq!(rejected, Err(ProposeError::NotLeader { leader: Some(name(1)) }));
    }
    drop(first);
    for n in 1..=3 {
        three.stop_node(n).await;
    }
    for n in 1..=3 {
        three.start_node(n).await;
        assert_eq!(*three.nodes[&n].replica_set.placement().borrow(), wanted, "as applied, before anybody leads");
    }
    let leads = |n: &u64| matches!(&*three.nodes[n].replica_set.placement_role_watch().borrow(), Role::Leader { .. });
    until("a placement leader", || (1..=3).any(|n| leads(&n))).await;
    let leader = (1..=3).find(leads).unwrap();
    let drained = three.nodes[&leader].placement().propose(PlacementCommand::Drain { name: name(2) }).await.unwrap();
    assert_eq!(drained, Ok(Applied::Changed));
    until("heard of everywhere", || (1..=3).all(|n| three.nodes[&n].replica_set.placement().borrow().epoch == 3)).await;
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_placement_comes_with_a_snapshot() {
    let three = TestGroup::start().await;
    three.nodes[&1].replica_set.bootstrap(PLACEMENT).await.unwrap();
    let first = three.nodes[&1].placement();
    until("leads", || metrics(first.group()).current_leader == Some(1)).await;
    let found =
        PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 8, replication: 3, first: newcomer(1) };
    first.propose(found).await.unwrap().unwrap();
    for generation in 2..100 {
        let restart = PlacementCommand::Admit(JoiningNode { generation, ..newcomer(1) });
        first.propose(Proposal::for_placement(restart, generation)).await.unwrap().unwrap();
    }
    first.group().trigger().snapshot().await.unwrap();
    until("a snapshot", || metrics(first.group()).snapshot.is_some()).await;
    first.group().trigger().purge_log(50).await.unwrap();
    until("the log was cut", || metrics(first.group()).purged.is_some()).await;
    three.nodes[&2].replica_set.open(PLACEMENT).await.unwrap();
    three.nodes[&1].learner(PLACEMENT, 2).await;
    let wanted = three.nodes[&1].replica_set.placement().borrow().clone();
    let mut followed = three.nodes[&2].replica_set.placement();
    let same = followed.wait_for(|placement| *placement == wanted);
    tokio::time::timeout(DEADLINE, same).await.expect("hears of it").unwrap();
    assert_eq!(wanted.members[&name(1)].generation, 99);
    let (events, summary) = (first.events(1_000).unwrap(), three.nodes[&1].replica_set.event_summary());
    assert_eq!(events.iter().filter(|event| event.kind() == "node_restarted").count(), 98);
    assert_eq!(three.nodes[&2].placement().events(1_000).unwrap(), events);
    assert_eq!(three.nodes[&2].replica_set.event_summary(), summary);

    // A replica that is rebuilt starts empty. Tasks that follow the placement must not see that.
    three.nodes[&1].remove(PLACEMENT, 2).await;
    three.nodes[&2].replica_set.drop_replica(PLACEMENT).await.unwrap();
    three.nodes[&2].replica_set.open(PLACEMENT).await.unwrap();
    assert_eq!(*followed.borrow(), wanted);
    assert_eq!(three.nodes[&2].replica_set.event_summary(), summary);
    three.nodes[&1].learner(PLACEMENT, 2).await;
    first.propose(PlacementCommand::Admit(JoiningNode { generation: 100, ..newcomer(1) })).await.unwrap().unwrap();
    let rebuilt = followed.wait_for(|placement| placement.epoch > wanted.epoch);
    tokio::time::timeout(DEADLINE, rebuilt).await.expect("hears of what comes next").unwrap();
    drop(first);
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_proposal_of_the_wrong_kind_changes_nothing_and_crashes_no_node() {
    let three = TestGroup::start().await;
    three.nodes[&1].replica_set.bootstrap(P).await.unwrap();
    wait_for_home(&three.nodes[&1]).await;
    let command = Arc::new(PlacementCommand::Drain { name: name(1) });
    let proposal = Proposal::Placement(command);
    let written = three.nodes[&1].group().client_write(proposal).await.unwrap();
    assert!(written.data.placement.is_none());
    three.nodes[&1].put(1, "goes on").await.unwrap();
    three.stop().await;
}
