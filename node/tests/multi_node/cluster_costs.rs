//! What a node sends for rosters grows with the number of nodes, and not with that of partitions.

use super::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::service::{Delivery, prelude::*};
use rollcall_node::{requests::table::AnyHomeRequest, routing::watch_requests::SubscribeMany};
use rollcall_presence::{GroupId, UserId, partition_of};
use std::{future::poll_fn, sync::atomic::Ordering, time::Duration};
use tokio::task::yield_now;

/// The node of the follower.
const HERE: usize = 2;

/// A connection that follows a group, and its user, whose home is node 0.
async fn follower(stage: &Stage) -> (Client, UserId) {
    let (acme, alice) = (GroupId::new("acme").unwrap(), Stage::user_at(0, 0));
    stage.service(HERE).change_members(&acme, vec![alice.clone()], Vec::new()).await.unwrap();
    let mut client = Client::connect(stage, HERE, &alice).await;
    client.connection.follow_group(acme).await.unwrap();
    (client, alice)
}

async fn until_roster_has(client: &mut Client, text: &str) {
    let found = async {
        loop {
            let presences = match poll_fn(|cx| client.connection.poll_delivery(cx)).await {
                Delivery::RosterChanges(changes) => changes.changed,
                Delivery::Roster(roster) => roster.presences,
                _ => Vec::new(),
            };
            if presences.iter().any(|presence| presence.json.contains(text)) {
                return;
            }
            yield_now().await;
        }
    };
    assert!(tokio::time::timeout(DEADLINE, found).await.is_ok(), "the roster never had {text}");
}

/// For each batch that node 0 has been sent since the last request for a single partition: how many barriers it has, and nothing else.
fn barriers_since_single_request(stage: &Stage) -> Vec<usize> {
    let mut barriers = Vec::new();
    for (_, sent) in stage.nodes[HERE].links.sent.lock().unwrap().iter().filter(|(to, _)| *to == node_name(0)) {
        for batch in sent.request::<SubscribeMany>().into_iter().flat_map(|request| request.batches) {
            assert!(batch.partitions.iter().all(|of| of.questions.is_empty()));
            barriers.push(batch.partitions.len());
        }
        if let Some(AnyHomeRequest::Subscribe(_) | AnyHomeRequest::SubscribeGroups(_)) = sent.home_request() {
            barriers.clear();
        }
    }
    barriers
}

#[tokio::test]
async fn a_quiet_roster_renews_all_leases_of_a_node_with_one_request() {
    let stage = Stage::new().await;
    stage.nodes.iter().flat_map(|node| &node.groups).for_each(|group| group.has_lease.store(true, Ordering::Relaxed));
    let (mut client, alice) = follower(&stage).await;
    stage.until("only batches are sent", || barriers_since_single_request(&stage).len() >= 4).await;
    assert_eq!(barriers_since_single_request(&stage).pop(), Some(usize::from(PARTITIONS) / 3));
    stage.put(0, &alice, "first").await;
    until_roster_has(&mut client, "first").await;
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    stage.put(1, &alice, "moved").await;
    until_roster_has(&mut client, "moved").await;
    drop(client);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_roster_keeps_changing_while_batches_lag_behind_their_barriers() {
    let stage = Stage::new().await;
    let (mut client, alice) = follower(&stage).await;
    *stage.nodes[0].links.lag.lock().unwrap() = Some(Duration::from_millis(400));
    let writing = async {
        for number in 0..u32::MAX {
            stage.put(0, &alice, &format!("change {number}")).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        () = writing => {}
        () = until_roster_has(&mut client, "change 80") => {}
    }
    drop(client);
    stage.end().await;
}
