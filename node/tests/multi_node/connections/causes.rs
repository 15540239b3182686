//! The cause of a lost connection reaches the history through failovers and dead nodes, and costs no commit.

use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage},
};
use rollcall_api::service::{Caller, Disconnect, HistoryQuery, prelude::*};
use rollcall_presence::{Cause, MemberPhase, MemberState, Reason, UserId, partition_of};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::{sleep, timeout};

/// Ends a connection, and lets the first notice reach the home.
async fn lose(client: Client, cause: Cause) {
    client.connection.close(Disconnect::Lost { last_contact: 0, cause: Some(cause) }).await;
    sleep(Duration::from_millis(200)).await; // the clock is paused
}

/// Waits for the entry of a session's end.
async fn end_of(stage: &Stage, user: &UserId) -> (Reason, Option<Cause>) {
    let ended = async {
        loop {
            let query = HistoryQuery { from: 0, to: u64::MAX, limit: 1, before: None };
            let newest = stage.service(1).history(&Caller::EXEMPT, user, query).await.unwrap().items.remove(0);
            if let Some(end) = newest.end {
                return (newest.reason, end.cause);
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, ended).await.unwrap()
}

fn kill_node_2(stage: &Stage) {
    stage.nodes[2].assembled.stop();
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
}

#[tokio::test(start_paused = true)]
async fn the_cause_is_committed_with_the_end_of_the_session() {
    let (stage, alice) = (Stage::new().await, Stage::user_at(0, 0));
    let client = Client::connect(&stage, 2, &alice).await;
    let proposed = || stage.group(0, &alice).proposed.load(Ordering::Relaxed);
    let before = proposed();
    lose(client, Cause::PingTimeout).await;
    assert_eq!(end_of(&stage, &alice).await, (Reason::Expired, Some(Cause::PingTimeout)));
    assert_eq!(proposed(), before + 1);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_home_learns_the_cause_from_the_repeated_notice() {
    let (stage, alice) = (Stage::new().await, Stage::user_at(0, 0));
    lose(Client::connect(&stage, 2, &alice).await, Cause::Slow).await;
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    assert_eq!(end_of(&stage, &alice).await, (Reason::Expired, Some(Cause::Slow)));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_dies_is_the_cause_only_for_the_connections_that_it_still_had() {
    let (stage, alice, bob) = (Stage::new().await, Stage::user_at(0, 0), Stage::user_at(0, 1));
    std::mem::forget(Client::connect(&stage, 2, &bob).await); // a dead process ends no session
    lose(Client::connect(&stage, 2, &alice).await, Cause::TokenExpired).await;
    kill_node_2(&stage);
    assert_eq!(end_of(&stage, &alice).await, (Reason::NodeLost, Some(Cause::TokenExpired)));
    assert_eq!(end_of(&stage, &bob).await, (Reason::NodeLost, Some(Cause::NodeLost)));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_resume_discards_the_cause() {
    let (stage, alice) = (Stage::new().await, Stage::user_at(0, 0));
    let first = Client::connect(&stage, 2, &alice).await;
    let resume = first.welcome.resume.clone();
    lose(first, Cause::TokenExpired).await;
    let second = Client::try_connect(&stage, 1, &alice, resume).await.unwrap();
    assert!(second.welcome.resumed);
    lose(second, Cause::ConnectionLost).await;
    assert_eq!(end_of(&stage, &alice).await, (Reason::Expired, Some(Cause::ConnectionLost)));
    stage.end().await;
}
