//! Members of rooms in their grace period: changes of their users reach them, and reads say when they may be missing.

use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::{
    rooms::{MemberPage, RoomEntry},
    service::{Caller, prelude::*},
};
use rollcall_presence::{
    Audience, EndCause, Intent, ManualStatus, MemberPhase, MemberState, Meta, PartitionId, RoomId, StatusWrite, UserId,
    partition_of_room,
};
use std::time::Duration;

/// Longer than any test.
pub const LONG_GRACE_MS: u64 = 600_000;

/// Three nodes, and a room whose home is node `home`.
pub async fn stage(grace_ms: u64, home: usize) -> (Stage, RoomId) {
    let stage = Stage::with(|settings| settings.presence.grace_ms = grace_ms).await;
    // New leader terms, to which the nodes announce their rooms.
    (0..PARTITIONS).for_each(|p| stage.make_home(PartitionId(p), usize::from(p) % 3));
    let mut rooms = (0..).map(|n| RoomId::new(&format!("room{n}")).unwrap());
    let room = rooms.find(|room| usize::from(partition_of_room(room, PARTITIONS).0) % 3 == home).unwrap();
    until(&stage, &room, "the room is served", |_| true).await;
    (stage, room)
}

pub async fn until(stage: &Stage, room: &RoomId, what: &str, wanted: impl Fn(&MemberPage) -> bool) -> MemberPage {
    let met = async {
        loop {
            match stage.service(0).room_members(room, None, 10, false).await {
                Ok(page) if wanted(&page) => return page,
                _ => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    tokio::time::timeout(DEADLINE, met).await.unwrap_or_else(|_| panic!("never: {what}"))
}

async fn join(client: &mut Client, room: &RoomId, is_listed: bool) {
    client.connection.join_room(room.clone(), Some(RoomEntry { state: Meta::empty(), is_listed })).await.unwrap();
}

pub async fn member(stage: &Stage, at: usize, user: &UserId, room: &RoomId, is_listed: bool) -> Client {
    let mut client = Client::connect(stage, at, user).await;
    join(&mut client, room, is_listed).await;
    client
}

async fn set_status(stage: &Stage, user: &UserId, status: ManualStatus) {
    let intent = Intent::PutStatus(StatusWrite::new(status, None, Meta::empty(), None));
    stage.write(0, user, intent).await.unwrap();
}

/// Cuts node 2 off, moves its partitions to node 1, and declares it dead.
pub fn lose_node_2(stage: &Stage) {
    for other in [0, 1] {
        stage.net.cut(&node_name(2), &node_name(other));
        stage.net.cut(&node_name(other), &node_name(2));
    }
    (0..PARTITIONS).filter(|p| p % 3 == 2).for_each(|p| stage.make_home(PartitionId(p), 1));
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
}

/// Checks that the only member of a room follows the visibility and the device privacy of its user.
async fn follows_its_user(stage: &Stage, room: &RoomId, user: &UserId) {
    let before = until(stage, room, "listed", |page| page.members.len() == 1).await;
    set_status(stage, user, ManualStatus::Invisible).await;
    until(stage, room, "hidden", |page| page.total == 0 && page.members.is_empty()).await;
    set_status(stage, user, ManualStatus::Online).await;
    let after = until(stage, room, "listed again", |page| page.members.len() == 1).await;
    assert_ne!(before.members[0].member, after.members[0].member);
    for (devices, shown) in [(Audience::Nobody, "\"unknown\""), (Audience::Contacts, "\"web\"")] {
        stage.write(0, user, Intent::PutPrivacy { last_seen: None, devices: Some(devices) }).await.unwrap();
        until(stage, room, shown, |page| page.members.len() == 1 && page.members[0].json.contains(shown)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn changes_of_a_user_reach_the_member_of_a_lost_connection() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    drop(member(&stage, 2, &alice, &room, true).await);
    follows_its_user(&stage, &room, &alice).await;
    stage.write(0, &alice, Intent::DeleteUser).await.unwrap();
    until(&stage, &room, "deleted", |page| page.total == 0).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn changes_of_a_user_reach_the_member_of_a_dead_node() {
    for home in [1, 2] {
        let (stage, room) = stage(LONG_GRACE_MS, home).await;
        let alice = Stage::user_at(0, 0);
        let client = member(&stage, 2, &alice, &room, true).await;
        // If the room's home dies too, the next one learns of the member from this observer's node.
        let mut observer = Client::picker(&stage, 0, &Stage::user_at(0, 1)).await;
        observer.connection.join_room(room.clone(), None).await.unwrap();
        lose_node_2(&stage);
        follows_its_user(&stage, &room, &alice).await;
        let session = client.welcome.session.clone().unwrap();
        let revoke = Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: 0 };
        stage.write(0, &alice, revoke).await.unwrap();
        until(&stage, &room, "revoked", |page| page.total == 0).await;
        stage.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_that_resumes_on_another_node_is_in_the_room_once() {
    let (stage, room) = stage(LONG_GRACE_MS, 1).await;
    let alice = Stage::user_at(0, 0);
    let mut client = member(&stage, 2, &alice, &room, false).await;
    for (at, is_listed) in [(0, false), (1, true), (2, false), (0, true)] {
        client = client.resume(&stage, at, &alice).await;
        join(&mut client, &room, is_listed).await;
        until(&stage, &room, "once", |page| page.total == 1 && page.members.len() == usize::from(is_listed)).await;
    }
    // Until it joins again, the previous node holds the member.
    client = client.resume(&stage, 2, &alice).await;
    follows_its_user(&stage, &room, &alice).await;
    client.connection.leave_room(&room).await;
    until(&stage, &room, "left", |page| page.total == 0).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_resumed_on_the_home_keeps_its_grace_period_when_the_home_dies() {
    let (stage, room) = stage(LONG_GRACE_MS, 2).await;
    let alice = Stage::user_at(0, 0);
    let first = member(&stage, 1, &alice, &room, true).await;
    let mut observer = Client::picker(&stage, 0, &Stage::user_at(0, 1)).await;
    observer.connection.join_room(room.clone(), None).await.unwrap();
    let mut second = first.resume(&stage, 2, &alice).await;
    join(&mut second, &room, true).await;
    // These requests arrive after everything that node 2 sent before.
    for home in [0, 1] {
        stage.put(2, &Stage::user_at(home, 2), "sent later").await;
    }
    lose_node_2(&stage);
    assert_eq!(until(&stage, &room, "the new home serves", |_| true).await.members.len(), 1);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_room_is_stale_while_a_member_that_died_with_its_home_can_resume() {
    let (stage, room) = stage(1_000, 2).await;
    let alice = Stage::user_at(0, 0);
    let _client = member(&stage, 2, &alice, &room, true).await;
    until(&stage, &room, "fresh", |page| !page.stale && page.total == 1).await;
    lose_node_2(&stage);
    until(&stage, &room, "fresh again", |page| !page.stale && page.total == 0).await;
    assert!(
        stage.service(0).sessions(&Caller::EXEMPT, &alice).await.unwrap().is_empty(),
        "the session outlived `stale`"
    );
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_room_stays_stale_if_a_late_announcement_lacks_a_session_that_has_yet_to_rejoin() {
    const GRACE_MS: u64 = 60_000;
    let (stage, room) = stage(GRACE_MS, 2).await;
    // After a start, rooms are stale for a grace period. The clock is paused.
    tokio::time::sleep(Duration::from_millis(GRACE_MS)).await;
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(0, 1));
    let (old, _stays) = (member(&stage, 2, &alice, &room, true).await, member(&stage, 2, &bob, &room, true).await);
    until(&stage, &room, "fresh", |page| !page.stale).await;
    *stage.nodes[1].links.unreachable.lock().unwrap() = Some(node_name(2));
    stage.net.cut(&node_name(1), &node_name(2));
    stage.net.cut(&node_name(2), &node_name(1));
    stage.make_home(partition_of_room(&room, PARTITIONS), 1);
    until(&stage, &room, "the new home serves without node 2", |page| page.total == 0).await;
    let _new = old.resume(&stage, 0, &alice).await;
    drop(old);
    *stage.nodes[1].links.unreachable.lock().unwrap() = None;
    stage.net.heal_all();
    let page = until(&stage, &room, "Bob is announced", |page| page.total > 0).await;
    assert!(page.stale || page.total == 2, "{:?}", page.members);
    stage.end().await;
}
