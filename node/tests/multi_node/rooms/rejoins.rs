//! A resumed session rejoins a room only while it is a member, and never undoes a removal.

use super::grace::{LONG_GRACE_MS, lose_node_2, member, stage, until};
use crate::multi_node::{
    client::{Client, Services},
    stage::{PARTITIONS, Stage, node_name},
};
use rollcall_api::{
    rooms::RoomEntry,
    service::{ServiceError, prelude::*},
};
use rollcall_presence::{Meta, RoomId, partition_of_room};

async fn rejoins(client: &mut Client, room: &RoomId) -> bool {
    match client.connection.rejoin_room(room.clone(), Some(RoomEntry { state: Meta::empty(), is_listed: true })).await {
        Ok(_) => true,
        Err(ServiceError::Conflict(_)) => false,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_rejoins_after_its_home_has_moved_and_its_node_has_died() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let old = member(&stage, 2, &alice, &room, true).await;
    stage.make_home(partition_of_room(&room, PARTITIONS), 0);
    let before = until(&stage, &room, "announced", |page| page.total == 1).await;
    lose_node_2(&stage);
    let mut new = old.resume(&stage, 1, &alice).await;
    assert!(rejoins(&mut new, &room).await);
    assert_eq!(until(&stage, &room, "served", |_| true).await.members, before.members);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_cannot_rejoin_once_its_removal_has_reached_the_home() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(1, 0);
    let old = member(&stage, 2, &alice, &room, true).await;
    stage.net.cut(&node_name(0), &node_name(2));
    assert!(stage.service(0).remove_from_room(&room, &alice).await.is_err(), "it has not reached the member's node");
    assert!(!rejoins(&mut old.resume(&stage, 1, &alice).await, &room).await);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejoin_that_races_with_a_removal_leaves_no_member() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    for round in 0..18 {
        let user = Stage::user_at(0, round);
        let mut new = member(&stage, 2, &user, &room, true).await.resume(&stage, round % 2, &user).await;
        let service = stage.service(round % 3);
        tokio::join!(rejoins(&mut new, &room), service.remove_from_room(&room, &user)).1.unwrap();
        assert_eq!(until(&stage, &room, "served", |_| true).await.total, 0, "round {round}");
    }
    stage.end().await;
}
