//! Turns committed changes into numbered batches of updates: in log order, and in one batch for each node and log entry.

use super::{AppliedCommand, Context, ListChanges, TermEffect, TermState};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        sampling::is_sampled,
    },
    home::{rooms::RoomUpdates, sessions::connections::UserConnection},
    wire::update::{Update, UpdateBatch},
};
use rollcall_presence::{ChangedRow, ConnectionRef, EndCause, NodeInstance, Outcome, UserId, Visibility};
use std::{collections::BTreeMap, sync::Arc};

/// One change in this many is timed. A sample adds about 30 bytes to a batch.
const LATENCY_STRIDE: u64 = 8;

type Batches = Vec<(NodeInstance, Vec<Update>)>;

fn add<T>(lists: &mut Vec<(NodeInstance, Vec<T>)>, node: &NodeInstance, items: impl IntoIterator<Item = T>) {
    match lists.iter_mut().find(|(of, _)| of == node) {
        Some((_, held)) => held.extend(items),
        None => lists.push((node.clone(), items.into_iter().collect())),
    }
}

/// The updates for the nodes that watch the user of a command. Decisions come before the presence that they apply to.
fn watcher_updates(
    AppliedCommand { outcome, viewers, groups, .. }: &AppliedCommand,
    visibility: Visibility,
) -> Vec<Update> {
    let (subject, revision) = (&outcome.user, outcome.revision);
    let mut updates = Vec::new();
    if outcome.deleted {
        let allowed = visibility == Visibility::Everyone;
        updates.push(Update::SubjectDeleted { subject: subject.clone(), allowed, revision });
    }
    if !viewers.is_empty() {
        let (subject, viewers) = (subject.clone(), viewers.clone());
        updates.push(Update::SubjectDecision { subject, viewers, is_in_group: groups.is_some(), revision });
    }
    if let Some(presence) = &outcome.presence {
        if is_sampled(revision, LATENCY_STRIDE) {
            updates.push(Update::Sample { user: subject.clone(), version: presence.version, at: outcome.at });
        }
        updates.push(Update::Presence { presence: presence.clone(), revision });
    }
    updates
}

impl TermState {
    /// Sends a node a batch. A node that counts as dead gets it too: it may be back before this home learns of that. If the batch is lost,
    /// the node notices the missing number.
    pub(crate) fn send(&mut self, to: NodeInstance, updates: Vec<Update>, cx: Context<'_>) {
        if !cx.nodes.is_current_incarnation(&to) {
            return;
        }
        // On this node nothing gets lost, so the batch needs no number.
        let number = if to == self.leader_term.instance { Some(0) } else { self.watches.next_batch(&to) };
        let Some(number) = number else { return };
        let batch = UpdateBatch { partition: self.partition, leader_term: self.leader_term.clone(), number, updates };
        self.effects.push(TermEffect::Send { to, batch });
    }

    /// Makes every other node see a gap in its batches. It then withholds newer presences until its watches have been checked again. The
    /// batch after the gap is empty, which tells the node not to resume.
    pub(super) fn skip_batch_numbers(&mut self, cx: Context<'_>) {
        for node in self.watches.all_nodes() {
            if node != self.leader_term.instance {
                self.watches.next_batch(&node);
                self.send(node, Vec::new(), cx);
            }
        }
    }

    /// The revision up to which the batches sent so far cover every change.
    pub(crate) fn published(&self) -> u64 {
        self.published
    }

    /// Handles a log entry: publishes it, and updates sessions, timers and connections.
    pub(super) fn applied(&mut self, commands: &[AppliedCommand], visibility: Visibility, cx: Context<'_>) {
        self.record_changes(commands);
        self.publish(commands, visibility, cx);
        commands.iter().for_each(|command| self.members.record(command));
        self.published = commands.last().map_or(self.published, |command| command.outcome.revision);
        for AppliedCommand { outcome, record, .. } in commands {
            let user = &outcome.user;
            outcome.ended.iter().for_each(|session| self.sessions.remove(user, session, outcome.end_cause, cx.now));
            if let Some(record) = record {
                record.sessions.iter().for_each(|session| self.track(user, session, cx));
                self.sessions.schedule_status(user, record);
            }
            let has_changed_lists = outcome.rows.iter().any(|row| matches!(row, ChangedRow::Listed { .. }));
            if has_changed_lists && !self.connections.of(user).is_empty() {
                self.effects.push(TermEffect::ReadLists(Arc::clone(outcome)));
            }
            if outcome.deleted || !outcome.ended.is_empty() {
                self.close_ended(outcome, cx);
                self.tracked.forget_if_unused(user, self.connections.of(user));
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

    fn publish(&mut self, commands: &[AppliedCommand], visibility: Visibility, cx: Context<'_>) {
        let mut batches = self.tracked_user_updates(commands);
        for command in commands {
            let mut nodes = self.watches.nodes(&command.outcome.user).peekable();
            let updates = if nodes.peek().is_some() { watcher_updates(command, visibility) } else { Vec::new() };
            if !updates.is_empty() {
                tracing::trace!(target: "rollcall::path", hop = "TermState::publish");
                nodes.for_each(|node| add(&mut batches, node, updates.iter().cloned()));
            }
        }
        for (node, updates) in batches {
            self.send(node, updates, cx);
        }
    }

    /// The updates for the nodes that track users: one for each user and node, however often the entry has changed the user.
    fn tracked_user_updates(&mut self, commands: &[AppliedCommand]) -> Batches {
        let changed = commands
            .iter()
            .filter_map(|command| Some((&command.outcome.user, (&command.outcome, command.record.as_ref()?))));
        let mut batches = Batches::new();
        for (user, (outcome, record)) in changed.collect::<BTreeMap<_, _>>() {
            for (node, state) in self.tracked.changed(outcome, record, self.connections.of(user)) {
                add(&mut batches, &node, [Update::User(Box::new(state))]);
            }
        }
        if injected_bugs::is_active(InjectedBug::TrackedUserNotUpdated) { Batches::new() } else { batches }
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

    /// Notifies the user's connections which contacts were added or removed, and which users are now blocked or unblocked.
    pub(super) fn publish_lists(&mut self, user: &UserId, changes: &ListChanges, cx: Context<'_>) {
        let (ListChanges { added, removed, subjects, .. }, revision) = (changes, changes.revision);
        let connections: Vec<_> = self.connections.of(user).iter().map(|c| (c.at.clone(), c.follows)).collect();
        for (ConnectionRef { instance, number }, follows) in connections {
            if follows && !(added.is_empty() && removed.is_empty()) {
                let update = Update::Follow { number, added: added.clone(), removed: removed.clone(), revision };
                self.send(instance.clone(), vec![update], cx);
            }
            if !subjects.is_empty() {
                self.send(instance, vec![Update::ViewerDecision { number, subjects: subjects.clone(), revision }], cx);
            }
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
