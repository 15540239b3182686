//! A replaced connection changes nothing in rooms, and neither does its node when it returns.

use super::{
    client::Services,
    room_grace::{LONG_GRACE_MS, lose_node_2, member, stage, until},
    stage::{PARTITIONS, Stage, node_name},
};
use rollcall_api::{
    rooms::RoomEntry,
    service::{Connection, GatewayRequest, PresenceService, StreamRequest},
};
use rollcall_presence::{MemberState, Meta, RoomId, partition_of_room};

fn listed() -> Option<RoomEntry> {
    Some(RoomEntry { state: Meta::empty(), is_listed: true })
}

/// Checks that the replaced connection of the only member of `room` can neither change it, nor leave, nor join.
async fn assert_fenced(stage: &Stage, replaced: &mut dyn Connection, room: &RoomId) {
    let before = until(stage, room, "listed", |page| page.total == 1).await;
    let state = Meta::from_compact_json(r#"{"old":true}"#.into(), 100).unwrap();
    assert!(replaced.set_room_state(room, state).await.is_err());
    replaced.leave_room(room).await;
    assert!(replaced.join_room(room.clone(), listed()).await.is_err());
    assert_eq!(until(stage, room, "served", |_| true).await.members, before.members);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_gateway_connection_changes_nothing_in_rooms() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let user = Stage::user_at(0, 0);
    let request = GatewayRequest { subject: user.clone(), name: None, resume: None };
    let old = stage.service(2).connect_gateway(request.clone()).await.unwrap();
    let stream = StreamRequest { user, device: None, activity: None, watch_contacts: false, setting: false };
    let (mut replaced, _) = old.streams.clone().open(1, stream).await.unwrap();
    replaced.join_room(room.clone(), listed()).await.unwrap();
    let new =
        stage.service(0).connect_gateway(GatewayRequest { resume: Some(old.resume.clone()), ..request }).await.unwrap();
    assert_fenced(&stage, &mut *replaced, &room).await;
    drop((old, replaced));
    new.streams.mark_synced().await.unwrap();
    until(&stage, &room, "the unnamed member leaves", |page| page.total == 0).await;
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
