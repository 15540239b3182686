//! Records who enters and leaves this partition's rooms, for room webhooks.

use super::Completeness;
use crate::{
    base::limits::ROOM_REJOIN_MS,
    home::partition::HomePartition,
    wire::{error::HomeError, leader_term::LeaderTerm},
};
use rollcall_presence::{
    Intent, NodeInstance,
    occupancy::{OCCUPANTS_PER_UPDATE, OccupancyUpdate, Occupant},
};
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::watch;

/// Records the entries and exits of one leader term, for one set of named rooms.
pub(crate) struct OccupancyRecorder {
    home: Arc<HomePartition>,
    leader_term: LeaderTerm,
    pub(crate) generation: u64,
    /// The exits that wait for a gateway, and whose users are to be read.
    pub(crate) held_exits: Vec<Occupant>,
    /// Signals changes of members. It closes with the leader term.
    pub(crate) wakeups: watch::Receiver<()>,
}

impl OccupancyRecorder {
    /// Makes the current leader term compare its members with the stored occupants. `None` if this node is not the home.
    pub(crate) async fn start(home: &Arc<HomePartition>) -> Option<Self> {
        let leader_term = home.leader_term()?;
        // An earlier update may still be in flight. Once this empty one is applied, the store is final.
        let barrier = OccupancyUpdate::Record { generation: 0, changes: Vec::new() };
        let barrier = Intent::UpdateOccupancy(Box::new(barrier));
        home.webhooks.propose_for_webhook(Some(leader_term.term), barrier).await.then_some(())?;
        let (occupancy, mut stored, mut last) = (home.webhooks.occupancy().ok()?, BTreeSet::new(), None);
        loop {
            let page = home.webhooks.occupants(last.as_ref()).ok()?;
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
        Some(Self {
            home: home.clone(),
            leader_term,
            generation,
            held_exits: Vec::new(),
            wakeups: wakeups.await.ok()??,
        })
    }

    /// Records the next entries and exits. `fresh` has the nodes whose members a fresh read must include, unless every read is stale.
    /// Returns whether nothing is left to do for now. After `None`, the store may differ from what this recorder assumes.
    pub(crate) async fn record(&mut self, fresh: Option<Vec<NodeInstance>>) -> Option<bool> {
        self.wakeups.has_changed().ok()?;
        self.wakeups.mark_unchanged();
        let taking = self.home.mailbox.ask(move |state, cx| {
            let is_fresh = fresh.is_some_and(|live| state.has_room_members_of(&live, cx));
            let completeness = if is_fresh && !state.lacks_room_members(cx) {
                Completeness::Fresh
            } else if state.has_room_members_of(&cx.nodes.live(), cx) {
                Completeness::LiveNodes
            } else {
                Completeness::Partial
            };
            let taken = state
                .rooms
                .take_occupancy_changes(completeness, cx.now, &|since, holder| cx.grace_elapsed(since, holder))?;
            Some((taken, state.rooms.take_held_exits(cx.now)))
        });
        let ((changes, is_idle), held_exits) = match taking.await {
            Err(HomeError::Busy) => return Some(false),
            taken => taken.ok()??,
        };
        self.held_exits.extend(held_exits);
        if !changes.is_empty() {
            let update = OccupancyUpdate::Record { generation: self.generation, changes };
            let intent = Intent::UpdateOccupancy(Box::new(update));
            self.home.webhooks.propose_for_webhook(Some(self.leader_term.term), intent).await.then_some(())?;
            self.home.webhooks.table.occupancy.send_replace(());
        }
        Some(is_idle)
    }
}
