//! A contact in the same room cannot tell a sign-off from turning invisible.

use super::grace::{LONG_GRACE_MS, member, stage, until};
use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage},
};
use futures::FutureExt as _;
use rollcall_api::service::{Delivery, Disconnect};
use rollcall_presence::{
    EndCause, Intent, ListKind, ManualStatus, Meta, RoomId, StatusWrite, UserId, partition_of_room,
};
use std::{future::poll_fn, time::Duration};
use tokio::time::{Instant, sleep, timeout};

#[derive(Debug, Clone, Copy)]
enum Exit {
    Close,
    Revocation,
    Invisibility,
}

async fn exit(stage: &Stage, user: &UserId, client: Client, how: Exit) -> Option<Client> {
    let session = client.welcome.session.clone().unwrap();
    let intent = match how {
        Exit::Close => {
            client.connection.close(Disconnect::Closed).await;
            return None;
        }
        Exit::Revocation => Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: 0 },
        Exit::Invisibility => Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None)),
    };
    stage.write(0, user, intent).await.unwrap();
    Some(client)
}

/// A contact of `user` who watches the user and observes `room`.
async fn contact(stage: &Stage, user: &UserId, room: &RoomId) -> Client {
    let id = Stage::user_at(1, 0);
    stage.list(0, user, ListKind::Contacts, &[&id], &[]).await;
    let mut contact = Client::picker(stage, 0, &id).await;
    contact.watch(&[user]).await;
    contact.connection.join_room(room.clone(), None).await.unwrap();
    contact
}

/// The next presence and the next change of a room, in their order, and the virtual time between them.
async fn next_frames(contact: &mut Client) -> ([&'static str; 2], Duration) {
    let mut next = async || loop {
        match timeout(DEADLINE, poll_fn(|cx| contact.connection.poll_delivery(cx))).await.unwrap() {
            Delivery::Presences(_) => break ("offline", Instant::now()),
            Delivery::RoomChanges(_) => break ("left", Instant::now()),
            _ => {}
        }
    };
    let (first, second) = (next().await, next().await);
    ([first.0, second.0], second.1 - first.1)
}

#[tokio::test(start_paused = true)]
async fn a_contact_gets_the_same_frames_in_the_same_order_and_with_the_same_delay() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let mut seen = Vec::new();
    for (nth, how) in [Exit::Invisibility, Exit::Close, Exit::Revocation].into_iter().enumerate() {
        let user = Stage::user_at(0, nth);
        let client = member(&stage, 2, &user, &room, true).await;
        let mut contact = contact(&stage, &user, &room).await;
        sleep(Duration::from_millis(2_030)).await; // each round has another distance to the next tick
        let (_client, frames) = tokio::join!(exit(&stage, &user, client, how), next_frames(&mut contact));
        seen.push((how, frames));
    }
    assert!(seen.iter().all(|(_, frames)| *frames == seen[0].1), "{seen:?}");
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn the_member_of_a_closed_connection_stays_until_the_end_of_its_session_is_committed() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let client = member(&stage, 2, &alice, &room, true).await;
    let held = stage.group(0, &alice).proposals.lock().await;
    tokio::join!(exit(&stage, &alice, client, Exit::Close), async {
        sleep(Duration::from_secs(2)).await; // the clock is paused
        assert_eq!(until(&stage, &room, "served", |_| true).await.total, 1);
        drop(held);
    });
    until(&stage, &room, "left", |page| page.total == 0).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn invisibility_follows_a_state_update_in_flight_without_waiting_for_a_tick() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let client = member(&stage, 2, &alice, &room, true).await;
    let mut contact = contact(&stage, &alice, &room).await;
    let held = stage.nodes[1].groups[usize::from(partition_of_room(&room, PARTITIONS).0)].confirming.lock().await;
    let updating = tokio::spawn(client.connection.set_room_state(&room, Meta::empty()));
    let _client = exit(&stage, &alice, client, Exit::Invisibility).await;
    contact.until("offline", |contact| contact.offlines() == 1).await;
    sleep(Duration::from_millis(1)).await; // the paused clock advances only when all tasks are idle
    drop(held);
    updating.await.unwrap().unwrap();
    sleep(Duration::from_millis(1)).await;
    let delivery = poll_fn(|cx| contact.connection.poll_delivery(cx)).now_or_never();
    assert!(matches!(delivery, Some(Delivery::RoomChanges(changes)) if changes.left.len() == 1));
    stage.end().await;
}
