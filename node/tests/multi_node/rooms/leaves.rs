//! A connection leaves a room that it is not in.

use super::grace::{LONG_GRACE_MS, member, stage, until};
use crate::multi_node::{
    client::Client,
    stage::{Stage, batches, node_name},
};
use rollcall_presence::Meta;

#[tokio::test(start_paused = true)]
async fn the_node_of_a_stranger_who_leaves_is_sent_nothing_of_the_room() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = member(&stage, 0, &Stage::user_at(0, 0), &room, true).await;
    let mut stranger = Client::connect(&stage, 2, &Stage::user_at(0, 1)).await;
    let before = batches(&stage).remove(&node_name(2));
    stranger.connection.leave_room(&room).await;
    let typing = Meta::from_compact_json(r#"{"typing":true}"#.into(), 100).unwrap();
    alice.connection.set_room_state(&room, typing).await.unwrap();
    assert_eq!(batches(&stage).remove(&node_name(2)), before);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_resumed_session_leaves_a_room_that_only_its_earlier_connection_has_joined() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let mut users = (0..).map(|nth| Stage::user_at(0, nth));

    for (at, is_listed) in [(0, true), (2, true), (2, false)] {
        let user = users.next().unwrap();
        let old = member(&stage, 2, &user, &room, is_listed).await;
        old.resume(&stage, at, &user).await.connection.leave_room(&room).await;
        assert_eq!(until(&stage, &room, "served", |_| true).await.total, 0, "{at}, {is_listed}");
    }
    stage.end().await;
}
