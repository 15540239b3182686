//! Opens the leases and streams of gateways.

use crate::{
    home::{partition::HomePartition, term::TermEvent},
    wire::{announcement::HeldSession, error::HomeError},
};
use rollcall_presence::{CommandReply, ConnectionRef, Intent, Session, UserId, gateway::StreamCommand};
use std::sync::Arc;

/// Opens a lease or a stream with `intent`, and links its session to the connection.
pub(crate) async fn open_for_gateway(
    home: &Arc<HomePartition>,
    user: &UserId,
    at: &ConnectionRef,
    intent: Intent,
) -> Result<Session, HomeError> {
    let epoch = if let Intent::Stream(stream, _) = &intent { Some(stream.epoch) } else { None };
    let session = match unchanged_stream(home, user, &intent)? {
        Some(session) => home.confirm_lease().await.map(|()| session)?,
        None => match home.write(user.clone(), intent, None).await? {
            CommandReply::Session(session) => session,
            _ => return Err(HomeError::OutcomeUnknown),
        },
    };
    let held = HeldSession { id: session.id.clone(), attachment: epoch.unwrap_or(session.attachment) };
    let (reader, user, at) = (home.clone(), user.clone(), at.clone());
    let linking = home.mailbox.ask_with_effects(move |state, cx| match reader.record(&user) {
        Ok(record) => (true, state.on(TermEvent::Connected { user, at, held, record }, cx)),
        Err(_) => (false, Vec::new()),
    });
    (linking.await == Ok(true)).then_some(session).ok_or(HomeError::OutcomeUnknown)
}

/// The session of a stream that `intent` opens again as it is, which needs no log entry.
fn unchanged_stream(home: &HomePartition, user: &UserId, intent: &Intent) -> Result<Option<Session>, HomeError> {
    let Intent::Stream(stream, command) = intent else { return Ok(None) };
    let StreamCommand::Open(open) = &**command else { return Ok(None) };
    let record = home.record(user)?;
    let Some(session) = record.sessions.iter().find(|session| stream.owns(session) && !open.changes(session)) else {
        return Ok(None);
    };
    let lease = home.group.read(|view| view.lease(stream.gateway))??;
    Ok(lease.is_some_and(|lease| lease.epoch == stream.epoch).then(|| session.clone()))
}
