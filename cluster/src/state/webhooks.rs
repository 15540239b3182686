//! Stores the state of webhooks in a partition's rows. `presence::webhook` decides what an update does.

use super::{partition_state::State, read_error::ReadError};
use crate::storage::key;
use rollcall_presence::{
    Command, CommandReply, Intent, Outcome,
    protocol::PROTOCOL_WITH_VERSION_FLOOR,
    webhook::{WebhookState, WebhookUpdate},
};

/// Stores what `command` changes about webhooks.
pub(super) fn apply(
    state: &mut State,
    protocol_version: u16,
    command: &Command,
    outcome: &Outcome,
) -> Result<(), ReadError> {
    match (&command.intent, &outcome.reply) {
        (Intent::UpdateWebhook { webhook, update }, Ok(_)) => store(state, webhook, update),
        (intent, Ok(reply)) if requires_reset(protocol_version, intent, reply, outcome.record_changed) => {
            names(state)?.iter().try_for_each(|webhook| store(state, webhook, &WebhookUpdate::RequireReset))
        }
        _ => Ok(()),
    }
}

/// Whether a command requires a reset of every webhook.
fn requires_reset(protocol_version: u16, intent: &Intent, reply: &CommandReply, has_changed: bool) -> bool {
    match (intent, reply) {
        (_, CommandReply::Restored(_)) if protocol_version < PROTOCOL_WITH_VERSION_FLOOR => true,
        (Intent::Restore(part, _), CommandReply::Restored(outcome)) => {
            outcome.is_applied() && has_changed && part.last.is_some()
        }
        _ => *intent == Intent::RaiseRevision,
    }
}

pub(super) fn store(state: &mut State, webhook: &str, update: &WebhookUpdate) -> Result<(), ReadError> {
    let (progress_key, state_key) = (key::progress(webhook), key::webhook_state(webhook));
    let mut stored: WebhookState = state.rows.get(&state_key)?.unwrap_or_default();
    let progress = update.apply(&mut stored, state.rows.get(&progress_key)?, state.ledger.revision);
    state.rows.set(&progress_key, &progress)?;
    state.rows.set(&state_key, &stored)?;
    if let WebhookUpdate::SaveProgress { rejected: Some(rejected), .. } = update {
        state.rows.set_long(&key::rejected_users(webhook), (!rejected.is_empty()).then_some(rejected))?;
    }
    if let WebhookUpdate::SetUsers(users) = update {
        let key = key::webhook_users(webhook);
        if state.rows.get::<Box<str>>(&key)?.is_some_and(|before| before != *users) {
            store(state, webhook, &WebhookUpdate::RequireReset)?;
        }
        state.rows.set(&key, users)?;
    }
    Ok(())
}

pub(super) fn names(state: &State) -> Result<Vec<String>, ReadError> {
    let prefix = key::progress("");
    let name = |key: &[u8]| String::from_utf8_lossy(&key[prefix.len()..]).into_owned();
    state.rows.scan(&prefix, &key::after(&prefix)).map(|row| Ok(name(&row?.0))).collect()
}
