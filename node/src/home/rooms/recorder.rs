//! Reads and stores the occupants of this partition's rooms, and the outboxes of room webhooks.

use super::Completeness;
use crate::{
    base::limits::ROOM_REJOIN_MS,
    home::partition::HomePartition,
    wire::{leader_term::LeaderTerm, request::HomeError},
};
use rollcall_presence::{
    Intent, NodeInstance,
    occupancy::{OCCUPANTS_PER_UPDATE, Occupancy, OccupancyUpdate, Occupant, RoomEvent},
};
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::watch;

/// Records the entries and exits of one leader term, for one set of named rooms.
pub(crate) struct OccupancyRecorder {
    home: Arc<HomePartition>,
    leader_term: LeaderTerm,
    pub(crate) generation: u64,
    /// Signals changes of members. It closes with the leader term.
    pub(crate) wakeups: watch::Receiver<()>,
}

impl HomePartition {
    /// The room webhooks of this partition.
    pub(crate) fn occupancy(&self) -> Result<Occupancy, HomeError> {
        Ok(self.group.read(|view| view.occupancy())??)
    }

    /// The next stored occupants, as many as fit into one update.
    pub(crate) fn occupants(&self, after: Option<&Occupant>) -> Result<Vec<Occupant>, HomeError> {
        Ok(self.group.read(|view| view.occupants(after, OCCUPANTS_PER_UPDATE))??)
    }

    /// The next events in a webhook's outbox.
    pub(crate) fn room_events(
        &self,
        webhook: &str,
        after: Option<&Occupant>,
        limit: usize,
    ) -> Result<Vec<(Occupant, RoomEvent)>, HomeError> {
        Ok(self.group.read(|view| view.room_events(webhook, after, limit))??)
    }

    /// The event of one occupant in a webhook's outbox.
    pub(crate) fn room_event(&self, webhook: &str, occupant: &Occupant) -> Result<Option<RoomEvent>, HomeError> {
        Ok(self.group.read(|view| view.room_event(webhook, occupant))??)
    }

    /// Signals when the occupants or the webhooks that name rooms have changed.
    pub(crate) fn occupancy_changes(&self) -> watch::Receiver<()> {
        self.webhooks.occupancy.subscribe()
    }

    /// Stores an update. Returns whether that worked.
    pub(crate) async fn update_occupancy(&self, update: OccupancyUpdate) -> bool {
        let is_change = !matches!(update, OccupancyUpdate::Acknowledge { .. });
        let is_stored = self.propose_for_webhook(self.term(), Intent::UpdateOccupancy(Box::new(update))).await;
        if is_change {
            self.webhooks.occupancy.send_replace(());
        }
        is_stored
    }

    /// Whether the store has had everyone who is in the rooms that webhooks name at `generation`, or who is in their grace period.
    pub(crate) async fn has_recorded_everyone(&self, generation: u64) -> bool {
        self.mailbox.ask(move |state, _| state.rooms.has_recorded_everyone(generation)).await == Ok(true)
    }
}

impl OccupancyRecorder {
    /// Makes the current leader term compare its members with the stored occupants. `None` if this node is not the home.
    pub(crate) async fn start(home: &Arc<HomePartition>) -> Option<Self> {
        let leader_term = home.leader_term()?;
        // An earlier update may still be in flight. Once this empty one is applied, the store is final.
        let barrier = OccupancyUpdate::Record { generation: 0, changes: Vec::new() };
        let barrier = Intent::UpdateOccupancy(Box::new(barrier));
        home.propose_for_webhook(Some(leader_term.term), barrier).await.then_some(())?;
        let (occupancy, mut stored, mut last) = (home.occupancy().ok()?, BTreeSet::new(), None);
        loop {
            let page = home.occupants(last.as_ref()).ok()?;
            last = page.last().filter(|_| page.len() == OCCUPANTS_PER_UPDATE).cloned();
            stored.extend(page);
            if last.is_none() {
                break;
            }
            tokio::task::yield_now().await;
        }
        let (generation, grace_ms) = (occupancy.generation, home.config.grace_ms + ROOM_REJOIN_MS);
        let expected = leader_term.clone();
        let wakeups = home.mailbox.ask(move |state, _| {
            let is_current = *state.leader_term() == expected;
            is_current.then(|| state.rooms.track_occupancy(generation, occupancy.named_rooms(), stored, grace_ms))
        });
        Some(Self { home: home.clone(), leader_term, generation, wakeups: wakeups.await.ok()?? })
    }

    /// Records the next entries and exits. `fresh` has the nodes whose members a fresh read must include, unless every read is stale.
    /// Returns whether nothing is left to do for now. After `None`, the store may differ from what this recorder assumes.
    pub(crate) async fn record(&mut self, fresh: Option<Vec<NodeInstance>>) -> Option<bool> {
        self.wakeups.has_changed().ok()?;
        self.wakeups.mark_unchanged();
        let taking = self.home.mailbox.ask(move |state, cx| {
            let completeness = if fresh.is_some_and(|live| state.has_room_members_of(&live, cx)) {
                Completeness::Fresh
            } else if state.has_room_members_of(&cx.nodes.live(), cx) {
                Completeness::LiveNodes
            } else {
                Completeness::Partial
            };
            state.rooms.take_occupancy_changes(completeness, cx.now, &|since, holder| cx.grace_elapsed(since, holder))
        });
        let (changes, is_idle) = match taking.await {
            Err(HomeError::Busy) => return Some(false),
            taken => taken.ok()??,
        };
        if !changes.is_empty() {
            let update = OccupancyUpdate::Record { generation: self.generation, changes };
            let intent = Intent::UpdateOccupancy(Box::new(update));
            self.home.propose_for_webhook(Some(self.leader_term.term), intent).await.then_some(())?;
            self.home.webhooks.occupancy.send_replace(());
        }
        Some(is_idle)
    }
}
