//! An acknowledged removal holds for a node or a gateway that has missed it.

use super::grace::{LONG_GRACE_MS, lose_node_2, member, stage, until};
use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage},
};
use rollcall_api::{
    rooms::RoomEntry,
    service::{Delivery, ServiceError, prelude::*},
};
use rollcall_presence::{EndCause, Intent, MemberState, Meta, RoomId, partition_of, partition_of_room};
use std::{future::poll_fn, time::Duration};
use tokio::time::{sleep, timeout};

fn entry(is_listed: bool) -> Option<RoomEntry> {
    Some(RoomEntry { state: Meta::empty(), is_listed })
}

fn return_node_2(stage: &Stage) {
    stage.member(2, |member| member.state = MemberState::Up);
    stage.net.heal_all();
}

async fn until_removed(client: &mut Client) {
    let removed =
        async { while !matches!(poll_fn(|cx| client.connection.poll_delivery(cx)).await, Delivery::RoomRemoved(_)) {} };
    assert!(timeout(DEADLINE, removed).await.is_ok(), "the client never got `removed`");
}

/// Fails if a read lists a member within ten seconds of the paused clock.
async fn stays_empty(stage: &Stage, room: &RoomId) {
    for _ in 0..1_000 {
        assert_eq!(until(stage, room, "served", |_| true).await.members, []);
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_returns_does_not_list_a_removed_member_and_notifies_its_client() {
    for is_listed in [true, false] {
        let (stage, room) = stage(LONG_GRACE_MS, 1).await;
        let alice = Stage::user_at(0, 0);
        let mut client = member(&stage, 2, &alice, &room, is_listed).await;
        lose_node_2(&stage);
        stage.service(0).remove_from_room(&room, &alice).await.unwrap();
        return_node_2(&stage);
        stays_empty(&stage, &room).await;
        until_removed(&mut client).await;
        until(&stage, &room, "not counted", |page| page.total == 0).await;
        client.connection.join_room(room.clone(), entry(true)).await.unwrap();
        sleep(Duration::from_secs(5)).await; // the clock is paused
        assert_eq!(until(&stage, &room, "served", |_| true).await.total, 1, "a plain join stays");
        stage.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_returns_removes_an_observer_with_a_session() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let mut client = Client::connect(&stage, 2, &alice).await;
    client.connection.observe_room(room.clone(), false).await.unwrap();
    lose_node_2(&stage);
    stage.service(0).remove_from_room(&room, &alice).await.unwrap();
    return_node_2(&stage);
    until_removed(&mut client).await;
    assert_eq!(client.connection.rooms(), []);
    client.connection.observe_room(room.clone(), false).await.unwrap();
    sleep(Duration::from_secs(5)).await; // the clock is paused
    assert_eq!(client.connection.rooms(), [room], "a plain join stays");
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_returns_withholds_its_members_until_the_home_of_their_users_responds() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let partition = partition_of(&alice, PARTITIONS);
    let mut removed = member(&stage, 2, &alice, &room, true).await;
    lose_node_2(&stage);
    stage.service(0).remove_from_room(&room, &alice).await.unwrap();
    stage.no_home(partition);
    return_node_2(&stage);
    stays_empty(&stage, &room).await;
    assert!(removed.connection.set_room_state(&room, Meta::empty()).await.is_err());
    stays_empty(&stage, &room).await;
    stage.make_home(partition, 0);
    until_removed(&mut removed).await;
    stays_empty(&stage, &room).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_state_update_does_not_list_a_removed_member_whose_session_has_ended_since() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let partition = partition_of(&alice, PARTITIONS);
    let removed = member(&stage, 2, &alice, &room, true).await;
    lose_node_2(&stage);
    stage.service(0).remove_from_room(&room, &alice).await.unwrap();
    let session = removed.welcome.session.clone().unwrap();
    let expire = Intent::EndSession { session, attachment: None, cause: EndCause::NodeLost, last_contact: 0 };
    stage.write(0, &alice, expire).await.unwrap();
    stage.no_home(partition);
    return_node_2(&stage);
    stays_empty(&stage, &room).await;
    // The user's home returns while the update waits for it.
    let returning = async {
        sleep(Duration::from_secs(2)).await;
        stage.make_home(partition, 0);
    };
    assert!(tokio::join!(removed.connection.set_room_state(&room, Meta::empty()), returning).0.is_err());
    stays_empty(&stage, &room).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_withheld_member_that_was_not_removed_returns_and_reads_are_stale_until_then() {
    let (stage, room) = stage(2_000, 1).await;
    let alice = Stage::user_at(0, 0);
    let partition = partition_of(&alice, PARTITIONS);
    let _client = member(&stage, 2, &alice, &room, true).await;
    let before = until(&stage, &room, "listed", |page| page.total == 1).await;
    stage.no_home(partition);
    lose_node_2(&stage);
    until(&stage, &room, "dropped", |page| page.total == 0).await;
    return_node_2(&stage);
    stays_empty(&stage, &room).await;
    assert!(until(&stage, &room, "served", |_| true).await.stale);
    stage.make_home(partition, 0);
    until(&stage, &room, "listed again", |page| page.members == before.members).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_no_home_can_confirm_is_recreated_unless_it_was_removed() {
    let (stage, room) = stage(LONG_GRACE_MS, 2).await;
    let [alice, bob] = [0, 1].map(|nth| Stage::user_at(0, nth));
    let removed = member(&stage, 2, &alice, &room, true).await;
    let kept = member(&stage, 2, &bob, &room, true).await;
    lose_node_2(&stage);
    until(&stage, &room, "the next home serves", |_| true).await;
    stage.service(0).remove_from_room(&room, &alice).await.unwrap();
    stage.make_home(partition_of_room(&room, PARTITIONS), 0);
    let (mut removed, mut kept) = (removed.resume(&stage, 1, &alice).await, kept.resume(&stage, 1, &bob).await);
    until(&stage, &room, "the third home serves", |_| true).await;
    kept.connection.recreate_member(room.clone(), entry(true)).await.unwrap();
    let rejected = removed.connection.recreate_member(room.clone(), entry(true)).await;
    assert!(matches!(rejected, Err(ServiceError::Conflict(_))), "{rejected:?}");
    assert_eq!(until(&stage, &room, "served", |_| true).await.total, 1);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recreation_that_races_with_a_removal_leaves_no_member() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    for round in 0..18 {
        let user = Stage::user_at(round / 6, round);
        let mut new = member(&stage, 2, &user, &room, true).await.resume(&stage, round % 2, &user).await;
        let recreating = new.connection.recreate_member(room.clone(), entry(true));
        tokio::join!(stage.service(round % 3).remove_from_room(&room, &user), recreating).0.unwrap();
        assert_eq!(until(&stage, &room, "served", |_| true).await.total, 0, "round {round}");
    }
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_not_acknowledged_before_it_is_stored() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let _client = member(&stage, 2, &alice, &room, true).await;
    stage.no_home(partition_of(&alice, PARTITIONS));
    assert!(stage.service(0).remove_from_room(&room, &alice).await.is_err());
    assert_eq!(until(&stage, &room, "served", |_| true).await.total, 0, "the live nodes remove it anyway");
    stage.end().await;
}
