//! A room that only a group permits, while the member's node cannot learn whether its user is still in the group.

use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::{rooms::RoomEntry, service::Delivery};
use rollcall_presence::{GroupId, Intent, Meta, RoomId, UserId, partition_of, partition_of_room};
use std::{future::poll_fn, time::Duration};
use tokio::time::{sleep, timeout};

/// The node of all clients, and the home of the room and of its speaker.
const AT: usize = 2;
/// The longest usual failover, and an outage that is much longer. The clock is paused.
const FAILOVER: Duration = Duration::from_millis(3_600);
const OUTAGE: Duration = Duration::from_secs(6);

fn group() -> GroupId {
    GroupId::new("acme").unwrap()
}

fn room() -> RoomId {
    let mut rooms = (0..).map(|n| RoomId::new(&format!("room{n}")).unwrap());
    rooms.find(|room| usize::from(partition_of_room(room, PARTITIONS).0) % 3 == AT).unwrap()
}

async fn join(stage: &Stage, user: &UserId) -> Client {
    let mut client = Client::connect(stage, AT, user).await;
    client.connection.join_room(room(), Some(RoomEntry { state: Meta::empty(), is_listed: true })).await.unwrap();
    client
}

/// Joins as a user whom only the group permits the room.
async fn join_through_group(stage: &Stage, user: &UserId) -> Client {
    stage.write(0, user, Intent::ChangeGroups { add: vec![group()], remove: Vec::new(), max: 1 }).await.unwrap();
    let mut client = join(stage, user).await;
    assert_eq!(*client.connection.groups().await.unwrap(), [group()]);
    client.connection.require_groups(vec![(room(), group())]);
    client
}

async fn speak(speaker: &Client) {
    let state = Meta::from_compact_json(r#"{"secret":true}"#.to_owned(), 100).unwrap();
    speaker.connection.set_room_state(&room(), state).await.unwrap();
}

/// The first of the speaker's state and a removal that arrives `within` this time.
async fn next(client: &mut Client, within: Duration) -> Option<&'static str> {
    let receiving = async {
        loop {
            match poll_fn(|cx| client.connection.poll_delivery(cx)).await {
                Delivery::RoomRemoved(_) => return "removed",
                Delivery::Goodbye { reason, .. } => panic!("the connection was closed: {reason:?}"),
                other if format!("{other:?}").contains("secret") => return "state",
                _ => {}
            }
        }
    };
    timeout(within, receiving).await.ok()
}

#[tokio::test(start_paused = true)]
async fn a_groups_room_is_withheld_until_the_users_home_confirms_the_group() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 600_000).await;
    let [leaver, stayer, guest] = [0, 1, 2].map(|nth| Stage::user_at(0, nth));
    let speaker = join(&stage, &Stage::user_at(AT, 0)).await;
    let (mut of_leaver, mut of_stayer) =
        (join_through_group(&stage, &leaver).await, join_through_group(&stage, &stayer).await);
    let mut of_guest = join(&stage, &guest).await;

    (0..AT).for_each(|other| stage.net.cut(&node_name(AT), &node_name(other)));
    stage.write(0, &leaver, Intent::ChangeGroups { add: Vec::new(), remove: vec![group()], max: 1 }).await.unwrap();
    sleep(OUTAGE).await;
    speak(&speaker).await;
    assert_eq!(next(&mut of_guest, DEADLINE).await, Some("state"), "a token permits the room");
    assert_eq!([next(&mut of_leaver, OUTAGE).await, next(&mut of_stayer, OUTAGE).await], [None; 2]);

    stage.net.heal_all();
    assert_eq!(next(&mut of_leaver, DEADLINE).await, Some("removed"));
    assert_eq!(next(&mut of_stayer, DEADLINE).await, Some("state"));
    drop((speaker, of_leaver, of_stayer, of_guest));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_failover_of_the_users_home_does_not_pause_a_groups_room() {
    let (stage, user) = (Stage::new().await, Stage::user_at(0, 0));
    let speaker = join(&stage, &Stage::user_at(AT, 0)).await;
    let mut member = join_through_group(&stage, &user).await;
    stage.no_home(partition_of(&user, PARTITIONS));
    sleep(FAILOVER).await;
    speak(&speaker).await;
    assert_eq!(next(&mut member, DEADLINE).await, Some("state"));
    drop((speaker, member));
    stage.end().await;
}
