//! Passes each applied log entry to the actor of its partition, with what must be read from the store before the next entry is applied.
//!
//! Relies on being called once per entry, in log order, after its rows are readable and before its proposers get their results.

use crate::{
    home::{
        actors::messages::LeaderMsg,
        partition::HomePartition,
        term::{AppliedCommand, TermEvent},
    },
    wire::permission::Permission,
};
use parking_lot::RwLock;
use rollcall_cluster::{Observer, View};
use rollcall_presence::{
    ChangedRow, CommandReply, ListKind, Outcome, PartitionId, UserRecord, Viewer,
    visibility::{Visibility, subject_allows},
};
use std::{collections::BTreeMap, sync::Arc};

/// Is called with everything that the partitions of this node apply.
#[derive(Default)]
pub struct Fanout {
    homes: RwLock<BTreeMap<PartitionId, Arc<HomePartition>>>,
}

impl Fanout {
    /// Passes the entries of a partition to `home` from now on. Call it before the partition's actor starts, which finds the results of
    /// earlier entries in the store.
    pub fn register(&self, home: Arc<HomePartition>) {
        self.homes.write().insert(home.id(), home);
    }
}

impl Observer for Fanout {
    fn applied(&self, partition: PartitionId, _term: u64, outcomes: &[Arc<Outcome>]) {
        let Some(home) = self.homes.read().get(&partition).cloned() else { return };
        // `presence/` itself writes no log.
        tracing::trace!(target: "rollcall::path", hop = "apply");
        // A panic here must not stop the Raft group. The partition's actor is restarted, and watchers learn the change from it.
        home.guard("publishing", || forward(&home, outcomes));
    }
}

fn forward(home: &HomePartition, outcomes: &[Arc<Outcome>]) {
    for session in outcomes.iter().flat_map(|outcome| &outcome.ended) {
        home.reported.lock().forget(session);
    }
    if outcomes.iter().any(|outcome| matches!(outcome.reply, Ok(CommandReply::Restored(_)))) {
        home.webhooks.table.notify();
    }
    // A leader term that begins later reads this entry's results from the store.
    let Some(leader_term) = home.mailbox.leader_term().filter(|_| !outcomes.is_empty()) else { return };
    let visibility = home.reads.visibility();
    let read =
        home.group.read(|view| (0..outcomes.len()).map(|at| applied(view, &outcomes[at..], visibility)).collect());
    // Without a replica there is nothing to publish.
    if let Ok(commands) = read {
        home.mailbox.tell_term(leader_term.number, LeaderMsg::Event(TermEvent::Applied { commands, visibility }));
    }
}

/// The first of `outcomes`, which are the rest of a log entry, with what the store holds after that entry.
fn applied(view: &View<'_>, outcomes: &[Arc<Outcome>], visibility: Visibility) -> AppliedCommand {
    let outcome = Arc::clone(&outcomes[0]);
    let is_restore = matches!(outcome.reply, Ok(CommandReply::Restored(_)));
    if !(outcome.record_changed || outcome.deleted || is_restore) && outcome.rows.is_empty() {
        return AppliedCommand { outcome, record: None, viewers: Vec::new(), groups: None };
    }
    let record = view
        .resident_record(&outcome.user)
        .inspect_err(|error| tracing::error!(%error, "failed to read a changed user"));
    let has_no_blocks = matches!(&record, Ok(Some(record)) if record.blocks == 0);
    let viewers = decisions(view, &outcome, &outcomes[1..], has_no_blocks, visibility);
    let has_groups = matches!(&record, Ok(Some(record)) if record.groups > 0);
    let groups = has_groups.then(|| view.groups(&outcome.user)).and_then(|groups| {
        groups.inspect_err(|error| tracing::error!(%error, "failed to read the groups of a changed user")).ok()
    });
    let record = record.ok().map(|record| record.unwrap_or_else(|| Arc::new(UserRecord::unknown())));
    AppliedCommand { outcome, record, viewers, groups }
}

/// For each viewer whose place on the user's lists has changed: whether it may see the user after this entry.
///
/// The actor cannot read this itself. By then the store may hold a later permission, which would expose the presences in between.
fn decisions(
    view: &View<'_>,
    outcome: &Outcome,
    later: &[Arc<Outcome>],
    has_no_blocks: bool,
    visibility: Visibility,
) -> Vec<Permission> {
    let mut is_last = None;
    let mut viewers = Vec::new();
    for row in &outcome.rows {
        let ChangedRow::Listed { list: changed, other, added } = row else { continue };
        // Most rows need no read, which matters for imports: they come from the user's last command, and the user blocks no one.
        let is_last = *is_last.get_or_insert_with(|| later.iter().all(|later| later.user != outcome.user));
        let is_on = |list| {
            if is_last && list == *changed { Ok(added.is_some()) } else { view.is_listed(&outcome.user, list, other) }
        };
        // If the store cannot be read, the viewer is not allowed.
        let listed = is_on(ListKind::Contacts).unwrap_or(false);
        let blocked = !has_no_blocks && is_on(ListKind::Blocks).unwrap_or(true);
        let viewer = Viewer { user: other.clone(), service: false };
        let allowed = subject_allows(visibility, &outcome.user, &viewer, listed, blocked);
        viewers.push(Permission { user: viewer.user, allowed });
    }
    viewers
}
