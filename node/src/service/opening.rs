//! Opens a connection: admits it, and opens or resumes its session at the user's home.

use super::connection::LiveConnection;
use crate::{
    limits::RETRY_AFTER_MS,
    messages::{
        announcement::HeldSession,
        call,
        grace::LostConnection,
        request::{HomeError, HomeRequest, Open, Opened, RequestedSession},
    },
    node::Node,
    subscriptions::{
        gate::{Opening, Priority},
        outbox::Outbox,
    },
    token,
};
use rollcall_api::{
    service::{ConnectRequest, Connection, ServiceError, Welcome},
    spawn_detached,
};
use rollcall_presence::{ConnectionRef, UserId};
use std::sync::Arc;

type Connected = Result<(Welcome, Box<dyn Connection>), ServiceError>;

/// The place of a connection in the node's table. Dropping it frees the place, so that a failed connect never leaves an entry behind.
struct ConnectionGuard {
    node: Arc<Node>,
    user: UserId,
    at: Option<ConnectionRef>,
}

impl ConnectionGuard {
    fn new(node: Arc<Node>, outbox: &Arc<Outbox>) -> Result<Self, ServiceError> {
        let at = Some(node.registry.admit(outbox, node.clock.unix_ms())?);
        Ok(Self { node, user: outbox.viewer().user.clone(), at })
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if let Some(at) = self.at.take() {
            self.node.registry.forget(at.number);
            // The home may know the connection already, from the request or from an announcement of this node.
            self.node.homes.send(&self.user, HomeRequest::Disconnect { user: self.user.clone(), at });
        }
    }
}

pub(super) async fn connect(node: &Arc<Node>, request: ConnectRequest) -> Connected {
    node.admission.admit_connection()?;
    let is_resume = request
        .session
        .as_ref()
        .and_then(|session| session.resume.as_deref())
        .is_some_and(|token| may_resume(node, &request.viewer.user, token));
    let priority = if is_resume { Priority::Resume } else { Priority::NewSession };
    let opening = node.gate.open(priority)?;
    // In its own task, so that nothing stays half open if the client gives up in the middle.
    spawn_detached(open(node.clone(), request, opening, priority)).await.ok_or(ServiceError::Internal)?
}

/// Whether a token may belong to a live session. Without a replica of the user's partition, this node must assume so.
fn may_resume(node: &Node, user: &UserId, resume: &str) -> bool {
    let replica = node.homes.partition(node.homes.partition_of(user));
    let Some(Ok(Ok(record))) = replica.map(|local| local.group().read(|view| view.resident_record(user))) else {
        return true;
    };
    let hash = Some(token::hash(resume));
    record.is_some_and(|record| record.sessions.iter().any(|session| session.resume_hash == hash))
}

async fn open(node: Arc<Node>, request: ConnectRequest, opening: Opening, priority: Priority) -> Connected {
    let turn = node.gate.turn(priority).await?;
    node.admission.admit_connection()?;
    let ConnectRequest { viewer, group_scope, session, watch_contacts: follow, setting: track } = request;
    let (user, outbox) = (viewer.user.clone(), Outbox::new(viewer));
    outbox.set_group_scope(group_scope);
    if track {
        outbox.follow_manual_status();
    }
    let mut admitted = ConnectionGuard::new(node.clone(), &outbox).inspect_err(|error| {
        if matches!(error, ServiceError::Unavailable { .. }) {
            node.gate.reject(priority); // a full node is overloaded too
        }
    })?;
    let at = admitted.at.clone().ok_or(ServiceError::Internal)?;
    let minted = token::generate().map_err(|_| ServiceError::Internal)?;
    let offered = session.as_ref().and_then(|new| new.resume.clone());
    let wanted = session.map(|new| RequestedSession {
        session: minted.session,
        device: new.device,
        resume_hash: token::hash(&minted.resume),
        resume: new.resume.as_deref().map(token::hash),
    });
    // Before the request, so that a home that takes over in the meantime learns it from the announcement.
    node.registry.record_followed(at.number, follow);
    let epoch = node.nodes.home_sync().settled_epoch(&user);
    let request = Open { user: user.clone(), at: at.clone(), wanted, follow, track };
    let Opened { session, resumed, contacts, state } =
        turn.run(request_session(&node, &outbox, request, priority)).await?;
    opening.note_welcome();
    let device = session.as_ref().map(|session| session.device.clone());
    let held = session.map(|s| HeldSession { id: s.id, attachment: s.attachment });
    if let Some(held) = held.clone() {
        node.registry.set_session(at.number, held);
    }
    admitted.at = None;
    let mut connection = LiveConnection::new(node.clone(), at, outbox, held.clone(), device);
    (connection.opening, connection.contacts) = (follow.then_some(opening), contacts.zip(epoch));
    if let Some(state) = state {
        node.registry.set_user_state(state);
    } else if track && Box::pin(node.nodes.home_sync().track(std::slice::from_ref(&user))).await.is_err() {
        node.nodes.home_sync().announce_soon(node.homes.partition_of(&user)); // the next announcement tracks the user
    }
    let session = held.map(|held| held.id);
    // A session keeps its first resume token for life. The home stores only the hash, so after a resume the client's own token is
    // returned.
    let resume = session.as_ref().and(if resumed { offered } else { Some(minted.resume) });
    Ok((Welcome { session, resumed, node: node.registry.instance().node.clone(), resume }, Box::new(connection)))
}

/// When the outcome is unknown, the client gets an error that says so, and a session that may have opened ends like any lost session.
async fn request_session(
    node: &Node,
    outbox: &Outbox,
    request: Open,
    priority: Priority,
) -> Result<Opened, ServiceError> {
    let (user, at, has_session) = (request.user.clone(), request.at.clone(), request.wanted.is_some());
    if request.follow && !node.registry.has_watch_capacity(outbox, node.limits.contacts) {
        // Near the limit, the contacts are counted first, so that a client that is rejected is not shown online.
        let (contacts, _) = node.homes.request(&user, call::follow(user.clone(), at.clone())).await?;
        node.registry.check_watch_limit(outbox, contacts.iter().map(|contact| &contact.user))?;
    }
    let last_contact = node.clock.unix_ms();
    let response = if node.homes.peers().runs_protocol_5() {
        node.homes.open_in_protocol_5(request).await
    } else {
        node.homes.request(&user, call::open(request)).await
    };
    response.map_err(|error| match error {
        HomeError::OutcomeUnknown if has_session => {
            node.record_lost(LostConnection { user, at, last_contact });
            let why = "the outcome is unknown: if the session was opened, it will expire automatically";
            ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS }
        }
        HomeError::Busy => node.gate.reject(priority),
        error => error.into(),
    })
}
