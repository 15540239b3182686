//! Stores and reads the occupants of rooms and the outboxes of room webhooks. `presence::occupancy` describes them.

use super::{partition_state::State, read_error::ReadError, rows::Rows, webhooks};
use crate::storage::key;
use rollcall_presence::{
    RoomId, UnixMs, UserId,
    occupancy::{NamedRooms, OCCUPANTS_PER_UPDATE, Occupancy, OccupancyUpdate, Occupant, RoomEvent, UNDELIVERED_MAX},
    webhook::WebhookUpdate,
};
use std::io;

impl Rows {
    pub(super) fn occupancy(&self) -> Result<Occupancy, ReadError> {
        Ok(self.get_long(&key::occupancy())?.unwrap_or_default())
    }

    /// Up to `limit` rows after `after` among those that start with `prefix` and are keyed by an occupant.
    pub(super) fn by_occupant<T: bincode::Decode<()>>(
        &self,
        prefix: &[u8],
        after: Option<&Occupant>,
        limit: usize,
    ) -> Result<Vec<(Occupant, T)>, ReadError> {
        let from = after.map_or_else(|| prefix.to_vec(), |after| key::just_after(key::with_occupant(prefix, after)));
        let end = key::after(prefix);
        let rows = self.scan(&from, &end).take(limit).map(|row| {
            let (key, sealed) = row?;
            let occupant = parse_occupant(&key[prefix.len()..]).ok_or_else(|| self.missing_row())?;
            Ok((occupant, self.decode(&sealed)?))
        });
        rows.collect()
    }
}

fn parse_occupant(key: &[u8]) -> Option<Occupant> {
    let (room, user) = str::from_utf8(key).ok()?.split_once('\0')?;
    Some(Occupant { room: RoomId::new(room).ok()?, user: UserId::new(user).ok()? })
}

/// Applies an update at the partition's time.
pub(super) fn apply(state: &mut State, update: &OccupancyUpdate) -> Result<(), ReadError> {
    let occupancy = state.rows.occupancy()?;
    let mut editor = Editor { state, occupancy };
    match update {
        OccupancyUpdate::Subscribe { webhook, rooms } => editor.subscribe(webhook, rooms)?,
        OccupancyUpdate::Unsubscribe { webhook } => editor.unsubscribe(webhook)?,
        OccupancyUpdate::Record { generation, .. } if *generation != editor.occupancy.generation => {}
        OccupancyUpdate::Record { changes, .. } => {
            changes.iter().try_for_each(|(occupant, is_present)| editor.record(occupant, *is_present))?;
        }
        OccupancyUpdate::List { webhook, occupants } => {
            occupants.iter().try_for_each(|occupant| editor.list(webhook, occupant))?;
        }
        OccupancyUpdate::Acknowledge { webhook, events } => {
            events.iter().try_for_each(|(occupant, version)| editor.acknowledge(webhook, occupant, *version))?;
        }
    }
    editor.state.rows.set_long(&key::occupancy(), Some(&editor.occupancy))
}

struct Editor<'a> {
    state: &'a mut State,
    occupancy: Occupancy,
}

impl Editor<'_> {
    fn subscribe(&mut self, webhook: &str, rooms: &NamedRooms) -> Result<(), ReadError> {
        let subscription = self.occupancy.subscriptions.entry(webhook.into()).or_default();
        if subscription.rooms == *rooms {
            return Ok(());
        }
        subscription.rooms.clone_from(rooms);
        self.occupancy.generation += 1;
        webhooks::store(self.state, webhook, &WebhookUpdate::RequireReset)
    }

    fn unsubscribe(&mut self, webhook: &str) -> Result<(), ReadError> {
        let Some(subscription) = self.occupancy.subscriptions.get_mut(webhook) else { return Ok(()) };
        self.occupancy.generation += u64::from(!std::mem::take(&mut subscription.rooms).is_empty());
        let (rows, prefix) = (&mut self.state.rows, key::room_events(webhook));
        let part =
            rows.scan(&prefix, &key::after(&prefix)).take(OCCUPANTS_PER_UPDATE).collect::<io::Result<Vec<_>>>()?;
        for (key, old) in &part {
            rows.replace(key, Some(old), None);
        }
        subscription.undelivered = subscription.undelivered.saturating_sub(part.len() as u64);
        if part.len() < OCCUPANTS_PER_UPDATE {
            self.occupancy.subscriptions.remove(webhook);
        }
        Ok(())
    }

    /// An occupant's row holds the time of the entry, and a room's row the number of its occupants.
    fn record(&mut self, occupant: &Occupant, is_present: bool) -> Result<(), ReadError> {
        let (rows, at) = (&mut self.state.rows, self.state.ledger.now);
        let (occupant_key, room_key) = (key::with_occupant(&key::occupants(), occupant), key::room(&occupant.room));
        if rows.get::<UnixMs>(&occupant_key)?.is_some() == is_present {
            return Ok(());
        }
        let mut users: u32 = rows.get(&room_key)?.unwrap_or_default();
        if is_present {
            rows.set_new(&occupant_key, &at);
            users += 1;
            self.occupancy.occupants += 1;
        } else {
            rows.remove(&occupant_key)?;
            users = users.saturating_sub(1);
            self.occupancy.occupants = self.occupancy.occupants.saturating_sub(1);
        }
        match users {
            0 => rows.remove(&room_key)?,
            _ => rows.set(&room_key, &users)?,
        }
        let event = RoomEvent { is_present, users, at, version: self.occupancy.next_version(at) };
        let webhooks: Vec<String> = self.occupancy.subscriptions.keys().cloned().collect();
        webhooks.iter().try_for_each(|webhook| self.enqueue(webhook, occupant, event))
    }

    fn list(&mut self, webhook: &str, occupant: &Occupant) -> Result<(), ReadError> {
        let rows = &self.state.rows;
        let Some(at) = rows.get(&key::with_occupant(&key::occupants(), occupant))? else { return Ok(()) };
        let users = rows.get(&key::room(&occupant.room))?.unwrap_or_default();
        let version = self.occupancy.next_version(self.state.ledger.now);
        self.enqueue(webhook, occupant, RoomEvent { is_present: true, users, at, version })
    }

    /// Puts an event into the outbox of a webhook that names its room. A full outbox takes no exit: a reset reports it instead. Entries are
    /// limited by the number of occupants.
    fn enqueue(&mut self, webhook: &str, occupant: &Occupant, event: RoomEvent) -> Result<(), ReadError> {
        let subscription = self.occupancy.subscriptions.get_mut(webhook);
        let Some(subscription) = subscription.filter(|it| it.rooms.contains(&occupant.room)) else { return Ok(()) };
        let key = key::with_occupant(&key::room_events(webhook), occupant);
        let others = subscription.undelivered.saturating_sub(u64::from(self.state.rows.raw(&key)?.is_some()));
        if event.is_present || others < UNDELIVERED_MAX {
            subscription.undelivered = others + 1;
            return self.state.rows.set(&key, &event);
        }
        subscription.undelivered = others;
        self.state.rows.remove(&key)?;
        webhooks::store(self.state, webhook, &WebhookUpdate::RequireReset)
    }

    fn acknowledge(&mut self, webhook: &str, occupant: &Occupant, version: u64) -> Result<(), ReadError> {
        let Some(subscription) = self.occupancy.subscriptions.get_mut(webhook) else { return Ok(()) };
        let key = key::with_occupant(&key::room_events(webhook), occupant);
        if self.state.rows.get::<RoomEvent>(&key)?.is_some_and(|event| event.version == version) {
            subscription.undelivered = subscription.undelivered.saturating_sub(1);
            self.state.rows.remove(&key)?;
        }
        Ok(())
    }
}
