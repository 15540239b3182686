//! Admission with a lost partition, with clients that give up, and with clients that have no token.

use crate::{
    multi_node::{
        client::{Client, Services},
        stage::{PARTITIONS, Stage},
    },
    single_home::until,
};
use rollcall_api::service::{Caller, prelude::*};
use rollcall_presence::partition_of;
use std::sync::atomic::Ordering;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_of_an_isolated_partition_do_not_use_up_the_connect_slots_of_others() {
    let stage = Stage::with(|settings| settings.limits.connects_in_flight = 1).await;
    let (alice, bob) = (Stage::user_at(1, 0), Stage::user_at(0, 0));
    let (gate, lost) = (&stage.nodes[0].assembled.node.gate, partition_of(&alice, PARTITIONS));
    stage.no_home(lost);
    stage.until("the partition is isolated", || gate.isolated_partitions() == 1).await;
    let mut waiting = Box::pin(Client::try_connect(&stage, 0, &alice, None));
    assert!(futures::poll!(&mut waiting).is_pending());
    Client::connect(&stage, 0, &bob).await;
    drop(waiting);
    stage.make_home(lost, 1);
    stage.until("the isolation ends", || gate.isolated_partitions() == 0).await;
    Client::connect(&stage, 0, &alice).await;
    stage.end().await;
}

/// Gives up a handshake while its session is being committed.
async fn abandon(stage: &Stage, resume: Option<String>) {
    let alice = Stage::user_at(0, 0);
    let (group, registry) = (stage.group(0, &alice), &stage.nodes[0].assembled.node.registry);
    let (blocked, before) = (group.proposals.lock().await, group.proposed.load(Ordering::Relaxed));
    tokio::select! {
        _ = Client::try_connect(stage, 0, &alice, resume) => panic!("nothing can be committed"),
        () = stage.until("the proposal", || group.proposed.load(Ordering::Relaxed) > before) => {}
    }
    drop(blocked);
    stage.until("the connection has ended", || registry.have_all_ended()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abandoned_handshake_ends_a_new_session_and_keeps_a_resumed_one() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 600_000).await;
    let alice = Stage::user_at(0, 0);
    abandon(&stage, None).await;
    until("no session is left", async || stage.service(0).sessions(&Caller::EXEMPT, &alice).await.unwrap().is_empty())
        .await;
    let first = Client::connect(&stage, 1, &alice).await;
    abandon(&stage, first.welcome.resume.clone()).await;
    assert!(first.resume(&stage, 1, &alice).await.welcome.resumed);
    drop(first);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejection_before_authentication_is_no_overload() {
    let stage = Stage::new().await;
    let _ = stage.service(0).reject_handshake();
    assert!(!stage.nodes[0].assembled.node.gate.is_overloaded());
    stage.end().await;
}
