//! Subscribes to the manual statuses of connected users, which each client may be sent.

use crate::{
    messages::{
        call,
        request::{ConnectedUser, HomeError},
    },
    routing::homes::Homes,
    subscriptions::registry::{ConnectionOutbox, ConnectionRegistry},
};

/// Fetches the users' manual statuses from their home, and subscribes these connections to changes. All users belong to one partition.
///
/// # Errors
/// [`HomeError`] when the home does not respond.
pub(crate) async fn follow_manual_statuses(
    homes: &Homes,
    registry: &ConnectionRegistry,
    connections: &[ConnectionOutbox],
) -> Result<(), HomeError> {
    let Some(ConnectionOutbox { outbox: first, .. }) = connections.first() else { return Ok(()) };
    let of = connections
        .iter()
        .map(|of| ConnectedUser { user: of.outbox.viewer().user.clone(), number: of.number })
        .collect();
    let call = call::follow_manual_statuses(registry.instance().clone(), of);
    let (settings, revision) = homes.request(&first.viewer().user, call).await?;
    for (of, setting) in connections.iter().zip(settings) {
        registry.set_manual_status(of.number, setting, revision);
    }
    Ok(())
}
