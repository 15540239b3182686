//! Subscribes to the manual statuses of connected users, which each client may be sent.

use crate::{
    messages::request::{ConnectedUser, HomeError, HomeReply, HomeRequest},
    routing::homes::Homes,
    sockets::registry::{ConnectionOutbox, Sockets},
};

/// Fetches the users' manual statuses from their home, and subscribes these connections to changes. All users belong to one partition.
///
/// # Errors
/// [`HomeError`] when the home does not respond.
pub(crate) async fn follow_settings(
    homes: &Homes,
    sockets: &Sockets,
    connections: &[ConnectionOutbox],
) -> Result<(), HomeError> {
    let Some(ConnectionOutbox { outbox: first, .. }) = connections.first() else { return Ok(()) };
    let of = connections
        .iter()
        .map(|of| ConnectedUser { user: of.outbox.viewer().user.clone(), number: of.number })
        .collect();
    let request = HomeRequest::FollowSettings { instance: sockets.instance().clone(), connections: of };
    let HomeReply::Settings { settings, revision } = homes.ask(&first.viewer().user, request).await? else {
        return Err(HomeError::Unknown);
    };
    for (of, setting) in connections.iter().zip(settings) {
        sockets.set_setting(of.number, setting, revision);
    }
    Ok(())
}
