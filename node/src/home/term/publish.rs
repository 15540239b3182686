//! Turns committed changes into numbered batches of updates: in log order, and in one batch for each node and log entry.

use super::{AppliedCommand, Context, TermEffect, TermState};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        sampling::is_sampled,
    },
    home::{rooms::RoomUpdates, sessions::connections::UserConnection},
    wire::{
        update::{Update, UpdateBatch},
        user_state::UserState,
        user_view::UserUpdate,
    },
};
use rollcall_presence::{ChangedRow, ConnectionRef, EndCause, NodeInstance, Outcome, SessionKind, UserId, UserRecord};
use std::collections::HashMap;

/// One change in this many is timed. A sample adds about 30 bytes to a batch.
const LATENCY_STRIDE: u64 = 8;

type Batches = Vec<(NodeInstance, Vec<Update>)>;

fn add(batches: &mut Batches, node: &NodeInstance, updates: impl IntoIterator<Item = Update>) {
    match batches.iter_mut().find(|(of, _)| of == node) {
        Some((_, held)) => held.extend(updates),
        None => batches.push((node.clone(), updates.into_iter().collect())),
    }
}

impl TermState {
    /// Sends a node a batch. A node that counts as dead gets it too: it may be back before this home learns of that. If the batch is lost,
    /// the node notices the missing number.
    pub(crate) fn send(&mut self, to: NodeInstance, updates: Vec<Update>, cx: Context<'_>) {
        if !cx.nodes.is_current_incarnation(&to) {
            return;
        }
        let Some(number) = self.subscriptions.next_batch(&to) else { return };
        let batch = UpdateBatch { partition: self.partition, leader_term: self.leader_term.clone(), number, updates };
        self.effects.push(TermEffect::Send { to, batch });
    }

    /// Handles a log entry: publishes it, and updates sessions, timers and connections.
    pub(super) fn applied(&mut self, mut commands: Vec<AppliedCommand>, cx: Context<'_>) {
        self.record_changes(&commands);
        self.publish(&mut commands, cx);
        for AppliedCommand { outcome, record, .. } in &commands {
            let user = &outcome.user;
            outcome.ended.iter().for_each(|session| self.sessions.remove(user, session, outcome.end_cause, cx.now));
            if let Some(record) = record {
                record.sessions.iter().for_each(|session| self.track(user, session, cx));
                self.sessions.schedule_status(user, record);
            }
            if outcome.deleted || !outcome.ended.is_empty() {
                self.close_ended(outcome, cx);
                self.release_private(user);
            }
            if outcome.rows.iter().any(|row| matches!(row, ChangedRow::Restrictions { disconnects: true, .. })) {
                self.close_observers(user, cx);
            }
        }
    }

    /// Remembers for the change feed which public presences have changed.
    fn record_changes(&mut self, commands: &[AppliedCommand]) {
        let outcomes = commands.iter().map(|command| &command.outcome);
        let changed = outcomes.clone().filter(|outcome| outcome.presence.is_some());
        self.changes.extend(changed.map(|outcome| (outcome.revision, &outcome.user)));
        // Only the last outcome of a user counts: the user may have come back in the same entry.
        for (at, deletion) in outcomes.clone().enumerate().filter(|(_, outcome)| outcome.deleted) {
            if !outcomes.clone().skip(at + 1).any(|later| later.user == deletion.user && later.presence.is_some()) {
                self.changes.forget(&deletion.user);
            }
        }
    }

    fn publish(&mut self, commands: &mut [AppliedCommand], cx: Context<'_>) {
        let (mut batches, mut presence_changes) = (Batches::new(), HashMap::new());
        for AppliedCommand { outcome, record, update } in commands {
            let outcome: &Outcome = outcome;
            if outcome.presence.is_some() {
                presence_changes.insert(&outcome.user, outcome);
            }
            if let (Some(update), Some(record)) = (update.take(), record) {
                self.address(&update, record, presence_changes.get(&outcome.user).copied(), &mut batches);
            }
        }
        for (node, updates) in batches {
            self.send(node, updates, cx);
        }
    }

    /// Adds a user's update to the batch of each node that needs it, with the parts that the node subscribes to.
    fn address(
        &mut self,
        update: &UserUpdate,
        record: &UserRecord,
        presence_change: Option<&Outcome>,
        batches: &mut Batches,
    ) {
        let (table, user, has_new_lists) = (&mut self.subscriptions, update.view.user(), update.has_new_lists());
        let has_sessions = record.sessions.iter().any(|session| session.kind != SessionKind::Http);
        let private = table.private_changed(user, has_sessions);
        let (mut watching, mut with_blocks) = (0, 0);
        if has_new_lists {
            with_blocks =
                private | table.set_of(self.connections.of(user).iter().map(|connection| &connection.at.instance));
        }
        if has_new_lists || presence_change.is_some() {
            watching = table.watching(user);
            with_blocks |= table.following(update.view.groups.iter().chain(&update.left_groups));
        }
        if watching != 0 {
            tracing::trace!(target: "rollcall::path", hop = "TermState::publish");
        }
        let sampled = presence_change.filter(|change| is_sampled(change.revision, LATENCY_STRIDE));
        for (node, instance) in table.nodes_in(watching | with_blocks | private) {
            let is_private = private & node != 0 && !injected_bugs::is_active(InjectedBug::PrivateStateNotSent);
            let addressed = UserUpdate {
                view: update.view.clone(),
                edits: update.edits.clone(),
                left_groups: update.left_groups.clone(),
                blocks: update.blocks.as_ref().filter(|_| with_blocks & node != 0).cloned(),
                private: is_private.then(|| Box::new(UserState::new(user, record, update.view.revision))),
                ..*update
            };
            let version = update.view.presence.version;
            let sample = sampled.filter(|_| watching & node != 0).map(|it| Update::Sample {
                user: user.clone(),
                version,
                at: it.at,
            });
            add(batches, instance, sample.into_iter().chain([Update::User(Box::new(addressed))]));
        }
    }

    /// Closes the connections of sessions that have ended, and all of a deleted user.
    fn close_ended(&mut self, outcome: &Outcome, cx: Context<'_>) {
        let is_gone = |c: &UserConnection| {
            outcome.deleted || c.session.as_ref().is_some_and(|held| outcome.ended.contains(&held.id))
        };
        for connection in self.connections.take(&outcome.user, is_gone) {
            let ConnectionRef { instance, number } = connection.at;
            let update = match outcome.end_cause {
                _ if outcome.has_displaced_idle => Update::Displaced { number },
                EndCause::Closed => Update::Revoked { number },
                EndCause::Expired | EndCause::NodeLost => Update::Lost { number },
            };
            self.send(instance, vec![update], cx);
        }
    }

    /// They stay registered until their nodes report the end, because those of services remain open.
    fn close_observers(&mut self, user: &UserId, cx: Context<'_>) {
        let observers = self.connections.of(user).iter().filter(|c| c.session.is_none());
        for ConnectionRef { instance, number } in observers.map(|c| c.at.clone()).collect::<Vec<_>>() {
            self.send(instance, vec![Update::Restricted { number }], cx);
        }
    }

    pub(super) fn publish_rooms(&mut self, updates: RoomUpdates, cx: Context<'_>) {
        for (nodes, update) in updates {
            for node in nodes {
                self.send(node, vec![Update::Room(Box::new(update.clone()))], cx);
            }
        }
    }
}
