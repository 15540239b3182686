//! Recognizes the log entries after which a log must be erased.

use super::types::{Proposal, RaftEntry};
use openraft::EntryPayload;
use rollcall_presence::{
    Intent, occupancy::OccupancyUpdate, protocol::PROTOCOL_WITH_FULL_SWEEP, restrictions::RestrictionChange,
    webhook::WebhookUpdate,
};

/// Whether an entry deletes a user, or may remove what a deletion has left. A room's partition does not learn of deletions, so every
/// exit from a room counts, and every delivery of room events.
#[must_use]
pub(crate) fn deletes(entry: &RaftEntry) -> bool {
    match &entry.payload {
        EntryPayload::Normal(Proposal::Presence(entry)) => entry.commands.iter().any(|command| match command.intent {
            Intent::DeleteUser
            | Intent::DeleteAndRevoke
            | Intent::RemoveDeletedContact { .. }
            | Intent::DeleteInactive { .. }
            | Intent::DropRemains
            | Intent::UpdateWebhook { update: WebhookUpdate::SaveProgress { rejected: Some(_), .. }, .. }
            | Intent::Restrict(RestrictionChange::Unban) => true,
            Intent::DropExpired => entry.protocol_version < PROTOCOL_WITH_FULL_SWEEP,
            Intent::UpdateOccupancy(ref update) => match &**update {
                OccupancyUpdate::Record { changes, .. } => changes.iter().any(|(_, is_present)| !is_present),
                OccupancyUpdate::Acknowledge { .. } => true,
                _ => false,
            },
            _ => false,
        }),
        _ => false,
    }
}
