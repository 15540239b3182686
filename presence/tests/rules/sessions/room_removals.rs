//! A session remembers its removals from rooms until a join clears them.

use crate::{
    encoding::golden_bytes::golden,
    step::{connection, device, session},
    world::World,
};
use rollcall_presence::{Activity, Intent, RoomId, SessionKind, SessionSpec, limits::ROOM_REMOVALS_MAX};

fn room(number: usize) -> RoomId {
    RoomId::new(&format!("r{number}")).unwrap()
}

fn open(world: &mut World, id: u8, kind: SessionKind) {
    let (session, device, activity) = (session(id), device(0), Activity::Active);
    let new = match kind {
        SessionKind::WebSocket => SessionSpec::WebSocket(session, device, activity, Some(connection(id)), None),
        _ => SessionSpec::Http(session, device, activity.into()),
    };
    world.put(0, new.into());
}

fn removal(world: &World, id: u8, of: usize) -> Option<u64> {
    world.users[0].known().session(&session(id)).unwrap().room_removals.as_ref()?.number(&room(of))
}

#[test]
fn a_removal_marks_the_sessions_that_can_be_members_and_changes_no_presence() {
    let mut world = World::new();
    assert!(world.put(0, Intent::RemoveFromRoom(room(1))).after.record.is_none(), "it creates no user");
    open(&mut world, 1, SessionKind::WebSocket);
    open(&mut world, 2, SessionKind::Http);
    let outcome = world.put(0, Intent::RemoveFromRoom(room(1))).outcome;
    assert!(outcome.presence.is_none() && outcome.rows.is_empty());
    open(&mut world, 3, SessionKind::WebSocket);
    assert_eq!([1, 2, 3].map(|id| removal(&world, id, 1)), [Some(1), None, None]);
    assert_eq!(removal(&world, 1, 2), None);
}

#[test]
fn a_delayed_join_does_not_clear_a_later_removal() {
    let mut world = World::new();
    open(&mut world, 1, SessionKind::WebSocket);
    for (intent, expected) in [
        (Intent::RemoveFromRoom(room(1)), Some(1)),
        (Intent::ClearRoomRemoval(session(1), 1), None),
        (Intent::RemoveFromRoom(room(1)), Some(2)),
        (Intent::ClearRoomRemoval(session(1), 1), Some(2)),
        (Intent::RemoveFromRoom(room(1)), Some(3)),
        (Intent::ClearRoomRemoval(session(1), 2), Some(3)),
    ] {
        world.put(0, intent);
        assert_eq!(removal(&world, 1, 1), expected);
    }
}

#[test]
fn a_session_keeps_only_its_latest_removals() {
    let mut world = World::new();
    open(&mut world, 1, SessionKind::WebSocket);
    for number in 0..=ROOM_REMOVALS_MAX {
        world.put(0, Intent::RemoveFromRoom(room(number)));
    }
    assert_eq!([0, 1].map(|of| removal(&world, 1, of)), [None, Some(2)]);
}

#[test]
fn removals_keep_their_bytes() {
    let mut world = World::new();
    open(&mut world, 1, SessionKind::WebSocket);
    let mut removed = world.put(0, Intent::RemoveFromRoom(room(1))).after.known().sessions.remove(0);
    (removed.opened_at, removed.last_contact, removed.held_by) = (5, 6, None);
    golden(&removed, "027331 03776562 00 03 01 00 00 01 01 fdb8fa7ef67a64ee4f 01 05 06 01 00 00");
    golden(&Intent::RemoveFromRoom(room(1)), "29 027231");
    golden(&Intent::ClearRoomRemoval(session(1), 7), "2a 027331 07");
}
