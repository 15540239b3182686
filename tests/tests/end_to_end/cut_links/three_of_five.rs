//! Five nodes of which one is lost, while the leader of the placement reaches only one other node. The three nodes that still reach each
//! other continue to serve.

use rollcall_tests::{Cut, FORMING_MAX, HttpCluster, StatusAnswer, eventually_within};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_of_five_that_reach_one_another_keep_their_clients_and_find_a_placement_leader() {
    let cluster = HttpCluster::plan(5).start().await;
    let leader = cluster.placement_leader(0).expect("a formed cluster has one");
    let others: Vec<usize> = (0..5).filter(|at| *at != leader).collect();
    let (lost, far, majority) = (others[3], &others[1..3], &others[..3]);
    let mut sockets = Vec::new();
    for at in majority {
        sockets.push(cluster.client(*at, "alice", "user").connect("watch=none&session=false").await);
    }
    cluster.cut_off(lost, Cut::Silent);
    let names = cluster.names();
    far.iter().for_each(|at| cluster.links.cut(&names[leader], &names[*at], Cut::Silent));
    for at in majority {
        eventually_within(FORMING_MAX, "somebody leads the placement whom this node hears", async || {
            let is_another = cluster.placement_leader(*at).is_some_and(|now| now != leader);
            let status = StatusAnswer::ask(&cluster.admin(*at)).await?;
            (is_another && status.0["nodes_up"].is_number()).then_some(())
        })
        .await;
        let ready = cluster.admin(*at).get("/readyz").await;
        assert_eq!(ready.status, 200, "{ready:?}");
    }
    for socket in &mut sockets {
        socket.fence().await;
    }
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    cluster.stop().await;
}
