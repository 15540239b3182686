//! Tests how the occupants of rooms and the outboxes of room webhooks are stored.

use super::{Replica, id};
use rollcall_presence::{
    Intent, RoomId,
    limits::COMMAND_MAX_BYTES,
    occupancy::{OCCUPANTS_PER_UPDATE, Occupancy, OccupancyUpdate, Occupant, RoomEvent, UNDELIVERED_MAX},
};

fn occupant(name: &str) -> Occupant {
    let (room, user) = name.split_once('/').unwrap();
    Occupant { room: RoomId::new(room).unwrap(), user: id(user) }
}

impl Replica {
    fn update(&mut self, update: OccupancyUpdate) {
        self.run(5, &id("webhooks"), Intent::UpdateOccupancy(Box::new(update)));
    }

    fn subscribe(&mut self, webhook: &str, pattern: &str) {
        self.update(OccupancyUpdate::Subscribe {
            webhook: webhook.into(),
            rooms: [&pattern.into()].into_iter().collect(),
        });
    }

    fn record(&mut self, changes: &[(&str, bool)]) {
        let changes = changes.iter().map(|(name, is_present)| (occupant(name), *is_present)).collect();
        self.update(OccupancyUpdate::Record { generation: self.occupancy().generation, changes });
    }

    fn occupancy(&self) -> Occupancy {
        self.state.read(|view| view.occupancy()).unwrap()
    }

    fn outbox(&self, webhook: &str) -> Vec<(Occupant, RoomEvent)> {
        self.state.read(|view| view.room_events(webhook, None, usize::MAX)).unwrap()
    }

    /// The outbox in the order of its versions.
    fn events(&self, webhook: &str) -> Vec<String> {
        let mut events = self.outbox(webhook);
        assert_eq!(self.occupancy().subscriptions[webhook].undelivered, events.len() as u64);
        events.sort_by_key(|(_, event)| event.version);
        events.iter().map(|(of, event)| format!("{of} {} {}", event.is_present, event.users)).collect()
    }

    fn requested_resets(&self, webhook: &str) -> Option<u64> {
        self.state.read(|view| view.webhook_state(webhook)).unwrap().reports.pending()
    }
}

#[test]
fn an_outbox_has_the_latest_event_of_each_occupant_until_that_is_acknowledged() {
    let mut replica = Replica::new(0);
    replica.subscribe("calls", "call-*");
    replica.subscribe("one", "call-1");
    replica.record(&[("call-1/ann", true), ("call-1/bob", true), ("call-1/bob", true), ("call-10/ann", true)]);
    let events = replica.outbox("calls").into_iter().map(|(occupant, event)| (occupant, event.version)).collect();
    replica.record(&[("call-1/ann", false), ("call-1/eve", false)]);
    replica.update(OccupancyUpdate::Acknowledge { webhook: "calls".into(), events });
    replica.restart();
    assert_eq!(replica.events("calls"), ["call-1/ann false 1"]);
    assert_eq!(replica.events("one"), ["call-1/bob true 2", "call-1/ann false 1"]);

    let occupants = vec![occupant("call-1/ann"), occupant("call-1/bob")];
    replica.update(OccupancyUpdate::List { webhook: "one".into(), occupants });
    assert_eq!(replica.events("one"), ["call-1/ann false 1", "call-1/bob true 1"], "a new version, with today's count");
    assert_eq!(replica.events("calls"), ["call-1/ann false 1"]);
}

#[test]
fn other_rooms_require_a_reset_and_void_a_record_that_was_made_for_the_old_ones() {
    let mut replica = Replica::new(0);
    replica.subscribe("calls", "call-*");
    replica.subscribe("calls", "call-*");
    assert_eq!(replica.requested_resets("calls"), Some(1));
    let generation = replica.occupancy().generation;
    replica.subscribe("calls", "*");
    assert_eq!(replica.requested_resets("calls"), Some(2));
    replica.update(OccupancyUpdate::Record { generation, changes: vec![(occupant("call-1/ann"), true)] });
    assert_eq!(replica.occupancy().occupants, 0);
}

#[test]
fn a_removed_webhook_leaves_no_user_ids_behind() {
    let mut replica = Replica::new(0);
    replica.subscribe("calls", "*");
    let rows = replica.rows().len();
    let names: Vec<String> = (0..=OCCUPANTS_PER_UPDATE).map(|number| format!("call-1/user{number}")).collect();
    replica.record(&names.iter().map(|name| (name.as_str(), true)).collect::<Vec<_>>());
    replica.update(OccupancyUpdate::Unsubscribe { webhook: "calls".into() });
    replica.record(&names.iter().map(|name| (name.as_str(), false)).collect::<Vec<_>>());
    assert_eq!(replica.events("calls").len(), 1);
    replica.update(OccupancyUpdate::Unsubscribe { webhook: "calls".into() });
    assert!(replica.occupancy().is_unused());
    assert_eq!(replica.rows().len(), rows);
}

#[test]
fn a_full_outbox_replaces_exits_by_a_reset() {
    let mut replica = Replica::new(0);
    replica.subscribe("calls", "*");
    let mut occupancy = replica.occupancy();
    occupancy.subscriptions.get_mut("calls").unwrap().undelivered = UNDELIVERED_MAX;
    replica.step(|state| Ok(state.rows.set_long(&crate::storage::key::occupancy(), Some(&occupancy))?));
    replica.record(&[("call-1/ann", true), ("call-1/bob", true)]);
    assert_eq!((replica.outbox("calls").len(), replica.requested_resets("calls")), (2, Some(1)));
    replica.record(&[("call-1/ann", false)]);
    assert_eq!((replica.outbox("calls").len(), replica.requested_resets("calls")), (1, Some(2)));
}

#[test]
fn the_largest_update_fits_into_a_command() {
    let longest = occupant(&format!("{0}/{0}", "x".repeat(128)));
    let events = vec![(longest, u64::MAX); OCCUPANTS_PER_UPDATE];
    let update = OccupancyUpdate::Acknowledge { webhook: "w".repeat(70).into(), events };
    assert!(rollcall_presence::codec::encode(&update).len() + 512 <= COMMAND_MAX_BYTES);
}
