//! Whole nodes that start with data of an old protocol version.

use super::{
    client::{Client, Services},
    whole_nodes::WholeNodes,
};
use rollcall_api::service::{ServiceError, prelude::*};
use rollcall_presence::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, PartitionId, Reason};
use rollcall_testkit::time::until;
use std::time::Duration;
use tokio::time::sleep;

const GRACE: Duration = Duration::from_secs(2);

#[tokio::test(start_paused = true)]
async fn before_the_rise_no_client_is_served_and_no_grace_period_runs() {
    let old = OLDEST_PEER_PROTOCOL - 1;
    let mut real = WholeNodes::of_release(GRACE.as_millis() as u64, old..=old).await;
    let (alice, dave) = (real.user_at(0, 0), real.user_at(1, 0));
    let (returns, stays_away) = (Client::connect(&real, 2, &alice).await, Client::connect(&real, 2, &dave).await);
    for index in 0..3 {
        real.kill(index).await;
    }
    // All nodes reach each other, and only the placement group has no quorum.
    real.cluster.network.drop_raft_requests(|_, _, group| group == PartitionId(u16::MAX));
    for index in 0..3 {
        real.start(index, OLDEST_PEER_PROTOCOL..=PROTOCOL_VERSION).await;
    }
    sleep(10 * GRACE).await;
    let service = real.service(0);
    assert!(matches!(service.admit_client(), Err(ServiceError::Unavailable { why, .. }) if why.contains("upgraded")));
    assert!(service.ready().await.unwrap_err().contains("upgraded"));
    assert!(service.cluster_status().await.warnings.iter().any(|warning| warning.code == "upgrade_not_finalized"));

    real.cluster.network.drop_raft_requests(|_, _, _| false);
    until("clients are admitted", || (0..3).all(|at| real.service(at).admit_client().is_ok())).await;
    real.cluster.all_led().await;
    // Clients have as long as after any other start of the whole cluster.
    sleep(3 * GRACE).await;
    let back = returns.resume(&real, 1, &alice).await;
    assert!(back.welcome.resumed);
    std::mem::forget((returns, stays_away)); // their process is dead
    sleep(10 * GRACE).await;
    assert_eq!(real.reasons(1, &alice).await, [Reason::Connected]);
    assert_eq!(real.reasons(1, &dave).await, [Reason::Connected, Reason::NodeLost]);
    drop(back);
    real.end().await;
}
