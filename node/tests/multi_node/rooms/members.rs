//! What others are shown of a room's member while several of its changes wait for the room's home.

use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage},
};
use rollcall_api::{rooms::RoomEntry, service::prelude::*};
use rollcall_presence::{Intent, ManualStatus, Meta, RoomId, StatusWrite, partition_of_room};
use std::{sync::atomic::Ordering, time::Duration};

/// Waits until the room has this number of members.
async fn until_members(stage: &Stage, room: &RoomId, count: usize) {
    let met = async {
        while !matches!(stage.service(0).room_members(room, None, 10, false).await, Ok(page) if page.members.len() == count)
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(tokio::time::timeout(DEADLINE, met).await.is_ok(), "never {count} members");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invisible_user_is_in_no_member_list_whatever_the_client_sends() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut rooms = (0..).map(|n| RoomId::new(&format!("room{n}")).unwrap());
    let room = rooms.find(|room| partition_of_room(room, PARTITIONS).0 % 3 == 1).unwrap();
    let mut client = Client::connect(&stage, 0, &alice).await;
    let entry = RoomEntry { state: Meta::empty(), is_listed: true };
    client.connection.join_room(room.clone(), Some(entry)).await.unwrap();
    until_members(&stage, &room, 1).await;

    let home = stage.nodes[1].groups[usize::from(partition_of_room(&room, PARTITIONS).0)].clone();
    let held = home.confirming.lock().await;
    let checks = home.confirm_requests.load(Ordering::Relaxed);
    let is_requested = |times| home.confirm_requests.load(Ordering::Relaxed) >= checks + times;
    let invisible = Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None));
    stage.write(0, &alice, invisible).await.unwrap();
    stage.until("the room's home is notified that alice is invisible", || is_requested(1)).await;
    let typing = Meta::from_compact_json("{\"typing\":true}".to_owned(), 100).unwrap();
    let (reported, ()) = tokio::join!(client.connection.set_room_state(&room, typing), async {
        stage.until("the home is queried again", || is_requested(2)).await;
        drop(held);
    });
    reported.unwrap();
    until_members(&stage, &room, 0).await;

    let listed = stage.service(2).room_members(&room, None, 10, true).await;
    assert!(matches!(listed, Ok(page) if page.members.len() == 1), "a service can ask for invisible members");
    drop(client);
    stage.end().await;
}
