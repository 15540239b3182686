//! What a node keeps when it restarts.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{self, TestNode, open_session, put_status, user};
use rollcall_cluster::{ProposeError, Role, StartError};
use rollcall_presence::{CommandReply, ListKind, NodeName, PartitionId};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_acknowledged_is_there_after_a_restart() {
    let bench = TestNode::new(4);
    let cluster = bench.start().await;
    let first = cluster.identity().generation;
    let mut wanted = Vec::new();
    for n in 0..200 {
        let name = user(n);
        bench.propose(&cluster, &name, open_session(n)).await.unwrap();
        let outcome = bench.propose(&cluster, &name, put_status(n)).await.unwrap();
        bench.propose(&cluster, &name, support::add_contacts(50)).await.unwrap();
        wanted.push((name, outcome.presence.clone().unwrap()));
    }
    let before = bench.dump(&cluster, 200);
    cluster.stop().await;

    let cluster = bench.start().await;
    assert_eq!(cluster.identity().generation, first + 1);
    assert_eq!(bench.dump(&cluster, 200), before);
    for (name, presence) in wanted {
        cluster
            .partition(bench.partition_of(&name))
            .read(|view| {
                let record = view.record(&name).unwrap().unwrap();
                assert_eq!(record.shown.version, presence.version);
                assert_eq!(view.list(&name, ListKind::Contacts, None, 100).unwrap().len(), 50);
                assert_eq!(view.history(&name, 0, u64::MAX, None, 10).unwrap().len(), 2);
            })
            .unwrap();
    }
    let outcome = bench.propose(&cluster, &user(0), put_status(7)).await.unwrap();
    assert!(matches!(outcome.reply, Ok(CommandReply::Status { .. })));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_begins_a_new_term() {
    let bench = TestNode::new(1);
    let cluster = bench.start().await;
    let first = bench.home(&cluster, PartitionId(0)).await;
    let mut stale = bench.command(&user(1), put_status(1));
    stale.term = first;
    cluster.stop().await;
    let cluster = bench.start().await;
    let second = bench.home(&cluster, PartitionId(0)).await;
    assert!(second > first, "{second} after {first}");
    let outcome = cluster.partition(PartitionId(0)).propose(stale).await.unwrap();
    assert!(outcome.reply.is_err(), "a command of an older term has no effect: {:?}", outcome.reply);
    assert_eq!(cluster.partition(PartitionId(0)).confirm().await.unwrap(), second);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_node_proposes_nothing() {
    let bench = TestNode::new(1);
    let cluster = bench.start().await;
    bench.home(&cluster, PartitionId(0)).await;
    cluster.stop().await;
    let mut role = cluster.partition(PartitionId(0)).role();
    role.wait_for(|role| matches!(role, Role::Follower { .. })).await.unwrap();
    let rejected = cluster.partition(PartitionId(0)).propose(bench.command(&user(1), put_status(1))).await;
    assert!(matches!(rejected, Err(ProposeError::NotLeader { .. })), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_rejects_a_directory_in_use_or_a_changed_partition_count_or_node_name() {
    let bench = TestNode::new(2);
    let cluster = bench.start().await;
    assert!(matches!(bench.try_start(bench.options()).await, Err(StartError::InUse(_))));
    // Even without the lock file, the database itself is locked.
    std::fs::remove_file(bench.options().data_dir.join("lock")).unwrap();
    assert!(matches!(bench.try_start(bench.options()).await, Err(StartError::InUse(_))));
    cluster.stop().await;
    let mut options = bench.options();
    options.partitions = 3;
    let rejected = bench.try_start(options).await.err();
    assert!(matches!(rejected, Some(StartError::Partitions { stored: 2, configured: 3 })), "{rejected:?}");
    let mut options = bench.options();
    options.node = NodeName::new("n2").unwrap();
    let rejected = bench.try_start(options).await.err();
    assert!(matches!(rejected, Some(StartError::Name { .. })), "{rejected:?}");
    bench.start().await.stop().await;
}
