//! Passes each applied log entry to the actor of its partition, with what must be read from the store before the next entry is applied.
//!
//! Relies on being called once per entry, in log order, after its rows are readable and before its proposers get their results.

use super::{rows::StoredRows, views::update_after};
use crate::home::{
    actors::messages::LeaderMsg,
    partition::HomePartition,
    term::{AppliedCommand, TermEvent},
};
use parking_lot::RwLock;
use rollcall_cluster::{Observer, ReadError};
use rollcall_presence::{CommandReply, Outcome, PartitionId, UserRecord};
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
    match home.read_rows(|rows| applied(rows, outcomes)) {
        Ok(Ok(commands)) => home.mailbox.tell_term(leader_term.number, LeaderMsg::Event(TermEvent::Applied(commands))),
        // Subscribers would miss a change. The next leader term has them subscribe again.
        Ok(Err(error)) => home.fail(format!("reading a changed user failed: {error}")),
        Err(_) => {} // without a replica there is nothing to publish
    }
}

fn has_effect(outcome: &Outcome) -> bool {
    let is_restore = matches!(outcome.reply, Ok(CommandReply::Restored(_)));
    outcome.record_changed || outcome.deleted || is_restore || !outcome.rows.is_empty()
}

/// The outcomes of a log entry, with what the store holds after it.
///
/// The actor cannot read this itself. By then the store may hold a later permission, which would expose the presences in between.
fn applied(rows: &StoredRows<'_>, outcomes: &[Arc<Outcome>]) -> Result<Vec<AppliedCommand>, ReadError> {
    let read = |outcome: &Arc<Outcome>| {
        if !has_effect(outcome) {
            return Ok(AppliedCommand { outcome: outcome.clone(), record: None, update: None });
        }
        let record = rows.view.resident_record(&outcome.user)?;
        let of_user = outcomes.iter().map(Arc::as_ref).filter(|other| has_effect(other) && other.user == outcome.user);
        let of_user = Vec::from_iter(of_user);
        let is_last = of_user.last().is_some_and(|last| std::ptr::eq(*last, &**outcome));
        let update = is_last.then(|| update_after(rows, &of_user, record.as_deref())).transpose()?;
        let record = Some(record.unwrap_or_else(|| Arc::new(UserRecord::unknown())));
        Ok(AppliedCommand { outcome: outcome.clone(), record, update: update.map(Box::new) })
    };
    outcomes.iter().map(read).collect()
}
