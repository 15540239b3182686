//! Reads the contacts of a connection's user, and keeps the connection's watches in step with their changes.

use crate::{
    base::limits::END_RETRY_MS,
    edge::{
        node::Node,
        outboxes::{contact_changes::ContactChange, outbox::Outbox, slot_state::WatchReason},
    },
    requests::watches::ReadContacts,
    wire::error::HomeError,
};
use rollcall_presence::UserId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::sleep;

/// A user's contacts, and the revision of the lists that they are from.
pub(crate) type Contacts = (Vec<UserId>, u64);

pub(super) async fn read_contacts(node: &Node, outbox: &Outbox) -> Result<Contacts, HomeError> {
    let user = &outbox.viewer().user;
    let (viewer, contacts) = node.homes.request(user, ReadContacts { user: user.clone() }).await?;
    node.sync.set_viewer(outbox, &viewer);
    Ok((contacts, viewer.view.lists_revision))
}

/// Catches up on edits of the contacts that the connection has missed. If the home does not respond, the outbox reports them again.
pub(super) async fn catch_up(node: Arc<Node>, outbox: Arc<Outbox>) {
    if let Ok((contacts, lists_revision)) = read_contacts(&node, &outbox).await {
        outbox.set_contacts(&contacts, lists_revision);
    }
    if outbox.lacks_contacts() {
        sleep(Duration::from_millis(END_RETRY_MS)).await;
    }
}

/// Watches added contacts, and stops watching removed ones. If the homes do not respond, the added contacts go back to the outbox for a
/// later attempt, where an `unwatch` can still remove them.
pub(super) async fn follow_changes(node: Arc<Node>, outbox: Arc<Outbox>, changes: BTreeMap<UserId, ContactChange>) {
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    for (user, change) in changes {
        (if change == ContactChange::Added { &mut added } else { &mut removed }).push(user);
    }
    let unwatched = node.watches.unwatch(&outbox, &removed, WatchReason::Contact);
    if !unwatched.is_empty() {
        outbox.notify_unwatched(unwatched);
    }
    if added.is_empty() || !node.registry.free_watch_capacity(&outbox, added.iter()) {
        return;
    }
    let watching = async {
        node.admit_growth(true)?;
        node.watches.watch(&outbox, &added, WatchReason::Contact).await
    };
    if watching.await.is_ok() {
        outbox.begin(&added);
    } else {
        outbox.requeue_contacts(added);
        sleep(Duration::from_millis(END_RETRY_MS)).await;
    }
}
