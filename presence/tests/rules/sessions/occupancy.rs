//! The versions of room events, and the bytes of what is stored for room webhooks.

use crate::encoding::golden_bytes::golden;
use rollcall_presence::{
    Intent, RoomId, UserId,
    occupancy::{NamedRooms, Occupancy, OccupancyUpdate, Occupant, RoomEvent, Subscription},
};

#[test]
fn versions_rise_whatever_the_clock_does_and_in_a_partition_that_starts_empty() {
    let mut occupancy = Occupancy::default();
    let versions = [5, 5, 1, 6].map(|now| occupancy.next_version(now));
    assert_eq!(versions, [5_000, 5_001, 5_002, 6_000]);
    assert!(Occupancy::default().next_version(7) > versions[3]);
    assert!(occupancy.next_version(u64::MAX) < occupancy.next_version(u64::MAX));
    assert!(occupancy.version < 1 << 53);
}

#[test]
fn occupancy_has_pinned_bytes() {
    let rooms: NamedRooms = ["r".into(), "*".into(), "r".into()].iter().collect();
    let occupant = Occupant { room: RoomId::new("r").unwrap(), user: UserId::new("b").unwrap() };
    for (update, bytes) in [
        (OccupancyUpdate::Subscribe { webhook: "w".into(), rooms: rooms.clone() }, "00 0177 02 012a 0172"),
        (OccupancyUpdate::Unsubscribe { webhook: "w".into() }, "01 0177"),
        (OccupancyUpdate::Record { generation: 3, changes: vec![(occupant.clone(), true)] }, "02 03 01 0172 0162 01"),
        (OccupancyUpdate::List { webhook: "w".into(), occupants: vec![occupant.clone()] }, "03 0177 01 0172 0162"),
        (OccupancyUpdate::Acknowledge { webhook: "w".into(), events: vec![(occupant, 9)] }, "04 0177 01 0172 0162 09"),
    ] {
        golden(&Intent::UpdateOccupancy(Box::new(update)), &format!("16{bytes}"));
    }
    golden(&RoomEvent { is_present: true, users: 2, at: 3, version: 4 }, "01020304");
    let subscriptions = [("w".into(), Subscription { rooms, undelivered: 4 })].into();
    golden(&Occupancy { version: 1, generation: 2, occupants: 3, subscriptions }, "010203 01 0177 02 012a 0172 04");
}
