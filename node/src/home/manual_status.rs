//! Sends connections their user's manual status: the current one, and each later change, whatever its cause.

use super::partition::HomePartition;
use crate::messages::request::{ConnectedUser, HomeError, HomeReply, Update};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{ChangedRow, CommandReply, ConnectionRef, NodeInstance, Outcome, StatusSetting, UserId};
use std::{collections::BTreeMap, sync::Arc};

/// Whether an outcome may have changed the user's manual status. Each change has an entry in the history, and so has each correction of its
/// time.
fn may_change_manual_status(outcome: &Outcome) -> bool {
    let is_of_setting = |row: &ChangedRow| match row {
        ChangedRow::History(entry) => entry.reason.is_manual_status_change(),
        ChangedRow::HistoryTimeCorrected(_) => true,
        _ => false,
    };
    outcome.rows.iter().any(is_of_setting) || matches!(outcome.reply, Ok(CommandReply::Restored(_)))
}

fn setting(view: &View<'_>, user: &UserId) -> Result<StatusSetting, ReadError> {
    Ok(view.record(user)?.map_or_else(StatusSetting::automatic, |record| record.setting))
}

impl HomePartition {
    /// The manual statuses of these connections' users. The connections are notified of each later change.
    pub(super) async fn follow_manual_statuses(
        &self,
        instance: &NodeInstance,
        connections: &[ConnectedUser],
    ) -> Result<HomeReply, HomeError> {
        for ConnectedUser { user, number } in connections {
            // Before the read, so that the connection gets every change that is applied after it.
            let at = ConnectionRef { instance: instance.clone(), number: *number };
            self.connections.upsert(user, &at, |c| c.follows_status = true);
        }
        // Also before the lease is confirmed: a later home learns of these connections from their node.
        self.confirm_lease().await?;
        let (settings, revision) = self.group.read(|view| {
            let settings: Result<Vec<StatusSetting>, _> =
                connections.iter().map(|of| setting(view, &of.user)).collect();
            (settings, view.ledger().revision)
        })?;
        Ok(HomeReply::ManualStatuses { settings: settings?, revision })
    }

    /// The updates for the users' own connections after the outcomes of one log entry, with the node of each: one for each user and node,
    /// however often the user has changed the status. Peer messages have a size limit.
    pub(super) fn manual_status_updates(&self, outcomes: &[Arc<Outcome>]) -> Vec<(NodeInstance, Update)> {
        // The status is read as it is after the whole entry, so only the last change of each user counts.
        let changed = outcomes.iter().filter(|outcome| may_change_manual_status(outcome));
        let changed: BTreeMap<&UserId, u64> = changed.map(|outcome| (&outcome.user, outcome.revision)).collect();
        changed.into_iter().flat_map(|(user, revision)| self.manual_status_update(user, revision)).collect()
    }

    fn manual_status_update(&self, user: &UserId, revision: u64) -> Vec<(NodeInstance, Update)> {
        let mut subscribers: Vec<(NodeInstance, Vec<u64>)> = Vec::new();
        for ConnectionRef { instance, number } in self.connections.status_subscribers(user) {
            match subscribers.iter_mut().find(|(of, _)| *of == instance) {
                Some((_, numbers)) => numbers.push(number),
                None => subscribers.push((instance, vec![number])),
            }
        }
        if subscribers.is_empty() {
            return Vec::new();
        }
        match self.group.read(|view| setting(view, user)) {
            Ok(Ok(setting)) => {
                let update = |numbers| Update::Setting { numbers, setting: setting.clone(), revision };
                subscribers.into_iter().map(|(instance, numbers)| (instance, update(numbers))).collect()
            }
            Ok(Err(error)) => {
                tracing::error!(partition = %self.id(), %error, "failed to read a changed manual status");
                Vec::new()
            }
            Err(_) => Vec::new(), // the replica was dropped, and the home with it
        }
    }
}
