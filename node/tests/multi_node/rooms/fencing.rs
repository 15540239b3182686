//! A replaced connection changes nothing in rooms, and neither does its node when it returns.

use super::grace::{LONG_GRACE_MS, lose_node_2, member, stage, until};
use crate::multi_node::{
    client::Services,
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::{
    rooms::RoomEntry,
    service::{ConnectedGateway, Connection, Disconnect, GatewayRequest, StreamRequest, prelude::*},
};
use rollcall_presence::{MemberState, Meta, RoomId, UserId, gateway::StreamCommand, partition_of, partition_of_room};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::{sleep, timeout};

fn listed() -> Option<RoomEntry> {
    Some(RoomEntry { state: Meta::empty(), is_listed: true })
}

pub(crate) async fn gateway(stage: &Stage, at: usize, resume: Option<&str>) -> ConnectedGateway {
    let request = GatewayRequest { subject: Stage::user_at(0, 0), name: None, resume: resume.map(str::to_owned) };
    stage.service(at).connect_gateway(request).await.unwrap()
}

async fn stream_in(gateway: &ConnectedGateway, number: i64, user: &UserId, room: &RoomId) -> Box<dyn Connection> {
    let request =
        StreamRequest { user: user.clone(), device: None, activity: None, watch_contacts: false, setting: false };
    let (mut stream, _) = gateway.streams.clone().open(number, request).await.unwrap();
    stream.join_room(room.clone(), listed()).await.unwrap();
    stream
}

/// Checks that the replaced connection of a member of `room` can neither change it, nor leave, nor join.
async fn assert_fenced(stage: &Stage, replaced: &mut dyn Connection, room: &RoomId) {
    let before = until(stage, room, "listed", |page| page.total > 0).await;
    let state = Meta::from_compact_json(r#"{"old":true}"#.into(), 100).unwrap();
    assert!(replaced.set_room_state(room, state).await.is_err());
    replaced.leave_room(room).await;
    assert!(replaced.join_room(room.clone(), listed()).await.is_err());
    assert_eq!(until(stage, room, "served", |_| true).await.members, before.members);
}

#[tokio::test(start_paused = true)]
async fn a_replaced_gateway_connection_changes_nothing_in_rooms() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let old = gateway(&stage, 2, None).await;
    let mut replaced = stream_in(&old, 1, &Stage::user_at(0, 0), &room).await;
    let closed = stream_in(&old, 2, &Stage::user_at(0, 1), &room).await;
    let new = gateway(&stage, 0, Some(&old.resume)).await;
    closed.close(Disconnect::Closed).await;
    assert_fenced(&stage, &mut *replaced, &room).await;
    assert_eq!(until(&stage, &room, "served", |_| true).await.total, 2, "a close is fenced too");
    drop((old, replaced));
    new.streams.mark_synced().await.unwrap();
    until(&stage, &room, "the unnamed members leave", |page| page.total == 0).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_socket_whose_node_has_missed_the_resume_changes_nothing_in_rooms() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let mut old = member(&stage, 2, &alice, &room, true).await;
    // Requests still reach Alice's home through the third node, but its updates do not arrive.
    stage.net.cut(&node_name(0), &node_name(2));
    stage.net.cut(&node_name(2), &node_name(0));
    stage.until("the link is lost", || !stage.nodes[2].assembled.home_sync.is_settled()).await;
    let _new = old.resume(&stage, 1, &alice).await;
    assert_fenced(&stage, &mut *old.connection, &room).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_returning_node_does_not_list_a_member_who_has_left_elsewhere() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(0, 1));
    let (old, _stays) = (member(&stage, 2, &alice, &room, true).await, member(&stage, 2, &bob, &room, true).await);
    lose_node_2(&stage);
    let mut new = old.resume(&stage, 0, &alice).await;
    new.connection.leave_room(&room).await;
    // The next home knows nothing of that leave.
    stage.make_home(partition_of_room(&room, PARTITIONS), 0);
    until(&stage, &room, "the new home serves", |_| true).await;
    stage.member(2, |member| member.state = MemberState::Up);
    stage.net.heal_all();
    stage.until("the node has announced", || stage.nodes[2].assembled.home_sync.is_settled()).await;
    let page = until(&stage, &room, "Bob is listed", |page| page.total > 0).await;
    assert_eq!(page.total, 1, "{:?}", page.members);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_write_waiting_for_its_partition_is_fenced_by_a_resume() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let (old, user) = (gateway(&stage, 2, None).await, Stage::user_at(0, 0));
    let (_stream, partition) = (stream_in(&old, 1, &user, &room).await, partition_of(&user, PARTITIONS));
    stage.no_home(partition);
    let writing = async {
        // The epoch is still confirmed then, and the wait for a home ends after the `welcome`.
        sleep(Duration::from_millis(500)).await;
        old.streams.execute(1, &user, StreamCommand::End).await
    };
    let resuming = async {
        drop(gateway(&stage, 0, Some(&old.resume)).await);
        sleep(Duration::from_millis(200)).await; // its claim has given up
        stage.make_home(partition, 0);
    };
    assert!(tokio::join!(writing, resuming).0.is_err());
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn synced_keeps_the_members_of_an_unavailable_partition_until_they_can_join() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let (old, waiting) = (gateway(&stage, 2, None).await, Stage::user_at(0, 0));
    let streams = [stream_in(&old, 1, &waiting, &room).await, stream_in(&old, 2, &Stage::user_at(1, 0), &room).await];
    stage.no_home(partition_of(&waiting, PARTITIONS));
    let new = gateway(&stage, 0, Some(&old.resume)).await;
    drop((old, streams));
    new.streams.mark_synced().await.unwrap();
    let kept = until(&stage, &room, "the unnamed member leaves", |page| page.total < 2).await.members;
    stage.make_home(partition_of(&waiting, PARTITIONS), 0);
    stage.until("the partition is back", || new.streams.check_partition(&waiting).is_ok()).await;
    new.streams.mark_synced().await.unwrap();
    sleep(Duration::from_secs(1)).await; // the gateway's backoff
    let _stream = stream_in(&new, 1, &waiting, &room).await;
    assert_eq!(until(&stage, &room, "served", |_| true).await.members, kept);
    stage.end().await;
}

/// Makes node 0 the home of `room`. Node 1 loses its quorum, but keeps its role.
fn depose_node_1(stage: &Stage, room: &RoomId) {
    let partition = partition_of_room(room, PARTITIONS);
    let deposed = &stage.nodes[1].groups[usize::from(partition.0)];
    deposed.confirms.store(false, Ordering::Relaxed);
    *stage.nodes[0].links.unreachable.lock().unwrap() = Some(node_name(1));
    stage.elect(partition, 0);
    stage.set_known_leader(partition, 2, Some(0));
}

/// The members that node 1 has in its rooms.
async fn members_at_node_1(stage: &Stage, room: &RoomId) -> u64 {
    stage.group_home(1, partition_of_room(room, PARTITIONS)).room_counts().await.members
}

#[tokio::test(start_paused = true)]
async fn a_deposed_home_keeps_the_members_of_a_gateway_that_has_synced_elsewhere() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let (old, alice) = (gateway(&stage, 2, None).await, Stage::user_at(0, 0));
    let stream = stream_in(&old, 1, &alice, &room).await;
    depose_node_1(&stage, &room);
    *stage.nodes[1].links.unreachable.lock().unwrap() = Some(node_name(2));
    let new = gateway(&stage, 0, Some(&old.resume)).await;
    drop((old, stream));
    let _stream = stream_in(&new, 1, &alice, &room).await;
    new.streams.mark_synced().await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(members_at_node_1(&stage, &room).await, 1);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_deposed_home_keeps_a_member_of_a_dead_node_until_its_session_ends() {
    let (stage, room) = stage(1_000, 1).await;
    let alice = Stage::user_at(0, 0);
    let old = member(&stage, 2, &alice, &room, true).await;
    depose_node_1(&stage, &room);
    let mut new = old.resume(&stage, 0, &alice).await;
    lose_node_2(&stage);
    new.connection.join_room(room.clone(), listed()).await.unwrap();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(members_at_node_1(&stage, &room).await, 1);
    new.connection.close(Disconnect::Closed).await;
    let has_left = async {
        while members_at_node_1(&stage, &room).await > 0 {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, has_left).await.expect("the member outlived its session");
    stage.end().await;
}
