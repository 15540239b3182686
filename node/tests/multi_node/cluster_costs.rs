//! What a node sends for rosters and changes grows with the number of nodes, and not with that of partitions.

use super::{
    client::{Client, Services},
    links::Sent,
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::service::{Delivery, prelude::*};
use rollcall_node::{
    base::limits::{COALESCE_ABOVE_BATCHES, COALESCE_MAX_UPDATES, COALESCE_WINDOW_MS},
    home::partition::Nodes,
    requests::table::AnyHomeRequest,
    routing::watch_requests::CheckCursors,
    wire::{
        member_feed::FeedCursor,
        message::PeerMessage,
        peer::PeerRequest as _,
        update::{Update, UpdateBatch},
    },
};
use rollcall_presence::{GroupId, NodeInstance, PartitionId, PublicPresence, UserId, partition_of};
use std::{cell::Cell, future::poll_fn, sync::atomic::Ordering, time::Duration};
use tokio::{task::yield_now, time};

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

/// The cursors of each check that node 0 has been sent since the last poll.
fn checks_since_poll(stage: &Stage) -> Vec<Vec<(PartitionId, FeedCursor)>> {
    let mut checks = Vec::new();
    for (_, sent) in stage.nodes[HERE].links.sent.lock().unwrap().iter().filter(|(to, _)| *to == node_name(0)) {
        checks.extend(sent.request::<CheckCursors>().map(|check| check.cursors));
        if let Some(AnyHomeRequest::FeedRequest(_)) = sent.home_request() {
            checks.clear();
        }
    }
    checks
}

#[tokio::test]
async fn a_quiet_roster_polls_no_partition_and_only_a_current_cursor_renews_its_lease() {
    let stage = Stage::new().await;
    let (mut client, alice) = follower(&stage).await;
    stage.until("checks have replaced the polls", || checks_since_poll(&stage).len() >= 4).await;
    let (cursors, partition) = (checks_since_poll(&stage).pop().unwrap(), partition_of(&alice, PARTITIONS));
    assert_eq!(cursors.len(), usize::from(PARTITIONS) / 3);
    let is_current = async || {
        let cursors = cursors.iter().filter(|(id, _)| *id == partition).cloned().collect();
        let (from, server) = (&stage.nodes[HERE].instance, stage.nodes[0].assembled.node.homes.server());
        CheckCursors { instance: from.clone(), cursors }.serve(server, from).await.unwrap() != [false]
    };
    stage.group(0, &alice).confirms.store(false, Ordering::Relaxed);
    assert!(!is_current().await, "the home has no lease");
    stage.group(0, &alice).confirms.store(true, Ordering::Relaxed);
    stage.put(0, &alice, "first").await;
    assert!(!is_current().await, "a change was acknowledged");
    until_roster_has(&mut client, "first").await;

    stage.make_home(partition, 1);
    stage.put(1, &alice, "moved").await;
    until_roster_has(&mut client, "moved").await;
    drop(client);
    stage.end().await;
}

/// The runtime has one thread, so held batches are sent only while the test awaits.
#[tokio::test]
async fn presences_wait_only_under_load_and_nothing_overtakes_them() {
    let stage = Stage::new().await;
    let (node, to, queued) = (&stage.nodes[0], NodeInstance { node: node_name(9), generation: 1 }, Cell::new(0));
    let leader_term = stage.group_home(0, PartitionId(0)).leader_term().unwrap();
    let presence = Update::Presence { presence: PublicPresence::never_seen(Stage::user_at(0, 0)), revision: 1 };
    let held = || {
        let sent = node.links.sent.lock().unwrap();
        let mut count = 0;
        for (_, sent) in sent.iter().filter(|(name, _)| *name == to.node) {
            let is_next = |message: &PeerMessage| matches!(message, PeerMessage::UpdateBatch(of) if of.number == count);
            assert!(matches!(sent, Sent::Message(message) if is_next(message)), "expected batch {count}: {sent:?}");
            count += 1;
        }
        queued.get() - count
    };
    let send = |updates| {
        let number = queued.replace(queued.get() + 1);
        let partition = PartitionId(number as u16 % PARTITIONS);
        node.assembled.nodes.send(&to, UpdateBatch { partition, leader_term: leader_term.clone(), number, updates });
        held()
    };
    let hold_three = || assert!((0..1_000).any(|_| send(vec![presence.clone()]) == 3), "nothing is held under load");
    assert!((0..COALESCE_ABOVE_BATCHES).all(|_| send(vec![presence.clone()]) == 0), "a quiet node has held a batch");
    let revocation = vec![presence.clone(), Update::Revoked { number: 1 }];
    for urgent in [revocation, Vec::new(), vec![presence.clone(); COALESCE_MAX_UPDATES]] {
        hold_three();
        assert_eq!(send(urgent), 0);
    }
    hold_three();
    stage.until("the held batches are sent", || held() == 0).await;
    // With the clock paused, only a batch that waits for no timer is sent.
    time::pause();
    time::advance(Duration::from_millis(200)).await;
    for (delay_ms, is_held) in [(0, false), (20, true)] {
        hold_three();
        time::advance(Duration::from_millis(delay_ms)).await;
        for _ in 0..100 {
            yield_now().await;
        }
        assert_eq!(held() > 0, is_held, "the runtime was {delay_ms} ms late");
    }
    time::resume();
    stage.until("the period ends", || held() == 0).await;
    node.clock.missed_ms.fetch_add(2 * COALESCE_WINDOW_MS, Ordering::Relaxed);
    assert_eq!(send(vec![presence.clone()]), 0, "the load has ended");
    stage.end().await;
}
