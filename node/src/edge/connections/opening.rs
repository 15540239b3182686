//! Opens a connection: admits it, and opens or resumes its session at the user's home.

use super::{connection::LiveConnection, contacts::read_contacts};
use crate::{
    base::{limits::RETRY_AFTER_MS, token},
    edge::{
        gateway_link::link::{REPLACED, StreamLink},
        node::Node,
        outboxes::outbox::Outbox,
    },
    requests::connections::{Open, Opened},
    wire::{
        batch::HomeMessage,
        error::HomeError,
        grace::LostConnection,
        requested_session::{OpenConditions, RequestedSession},
    },
};
use futures::TryFutureExt as _;
use rollcall_api::{
    admission::{
        gate::{Opening, Priority, Turn},
        unclaimed::Unclaimed,
    },
    service::{Caller, ConnectRequest, Connection, ServiceError, Welcome},
    spawn_detached,
};
use rollcall_cluster::Pressure;
use rollcall_presence::{ConnectionRef, Intent, Rejection, UserId, Viewer, restrictions::UserToken};
use std::{sync::Arc, time::Duration};

type Connected = Result<(Welcome, Box<dyn Connection>), ServiceError>;

/// The place of a connection in the node's table. Dropping it frees the place, so that a failed connect never leaves an entry behind.
pub(crate) struct ConnectionGuard {
    node: Arc<Node>,
    outbox: Arc<Outbox>,
    pub(crate) at: ConnectionRef,
    is_open: bool,
    /// The token that the home must check.
    token: Option<UserToken>,
}

impl ConnectionGuard {
    pub(crate) fn new(node: &Arc<Node>, viewer: Viewer, is_socket: bool) -> Result<Self, ServiceError> {
        let outbox = Outbox::new(viewer);
        let at = node.registry.admit_as(&outbox, node.clock.unix_ms(), is_socket)?;
        Ok(Self { node: node.clone(), outbox, at, is_open: false, token: None })
    }

    /// The request that opens the connection as an observer.
    pub(crate) fn request(&self) -> Open {
        Open {
            user: self.outbox.viewer().user.clone(),
            at: self.at.clone(),
            wanted: None,
            follow: false,
            track: false,
            intent: None,
        }
    }

    /// Opens the connection at its user's home. Also returns whether the session that it `wanted` was resumed.
    pub(crate) async fn open(
        mut self,
        request: Open,
        priority: Priority,
        stream: Option<StreamLink>,
    ) -> Result<(LiveConnection, bool), ServiceError> {
        let (node, track) = (self.node.clone(), request.track);
        if track {
            self.outbox.follow_manual_status();
        }
        let Opened { session, resumed, viewer, contacts, state } =
            request_session(&node, &self.outbox, request, self.token.take(), priority).await?;
        self.is_open = true;
        let mut connection = LiveConnection::new(node.clone(), self.at.clone(), self.outbox.clone(), stream);
        if let Some(viewer) = viewer {
            node.sync.set_viewer(&self.outbox, &viewer);
            connection.contacts = contacts.map(|contacts| Box::new((contacts, viewer.view.lists_revision)));
        }
        if let Some(session) = session {
            connection.hold(session);
        }
        if let Some(state) = state {
            node.registry.set_private_state(state);
        } else if track {
            Box::pin(connection.subscribe_private()).await;
        }
        Ok((connection, resumed))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if !self.is_open {
            self.node.registry.forget(self.at.number);
            // The home may know the connection already, from the request or from an announcement of this node.
            let user = &self.outbox.viewer().user;
            self.node
                .homes
                .send(user, HomeMessage::Disconnect { user: user.clone(), at: self.at.clone(), cause: None });
        }
    }
}

/// Opens a connection that has been `queued` before it got here. Nothing is done for a client that gives up before its turn.
pub(crate) async fn connect(node: &Arc<Node>, request: ConnectRequest, queued: Duration) -> Connected {
    node.admission.admit_connection()?;
    let is_resume = request
        .session
        .as_ref()
        .and_then(|session| session.resume.as_deref())
        .is_some_and(|token| may_resume(node, &request.viewer.user, token));
    let priority = if is_resume { Priority::Resume } else { Priority::NewSession };
    node.admit_growth(is_resume)?;
    // Waiting clients must not take the memory of admitted ones, or the file descriptors that are reserved for requests.
    let has_memory = node.homes.peers().links().memory().pressure() == Pressure::Normal;
    let room = if has_memory { node.registry.free_sockets() } else { 0 };
    let (opening, turn) =
        node.gate.admit(priority, node.homes.partition_of(&request.viewer.user), queued, room).await?;
    // In its own task, so that nothing stays half open if the client gives up in the middle.
    let opened = spawn_detached(open(node.clone(), request, opening, turn, priority).map_ok(Unclaimed::new));
    opened.await.ok_or(ServiceError::Internal)?.map(Unclaimed::claim)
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

async fn open(node: Arc<Node>, request: ConnectRequest, opening: Opening, turn: Turn, priority: Priority) -> Connected {
    node.admission.admit_connection()?;
    node.admit_growth(priority == Priority::Resume)?;
    let ConnectRequest { viewer, group_scope, session, watch_contacts: follow, setting: track, token } = request;
    let mut admitted = ConnectionGuard::new(&node, viewer, true).inspect_err(|error| {
        if matches!(error, ServiceError::Unavailable { .. }) {
            node.gate.reject(priority); // a full node is overloaded too
        }
    })?;
    admitted.outbox.set_group_scope(group_scope);
    if let (None, Some(token)) = (&session, &token) {
        node.registry.set_observer_token(admitted.at.number, token.clone());
    }
    admitted.token = token;
    let minted = token::generate().map_err(|_| ServiceError::Internal)?;
    let proposed = session.as_ref().and_then(|new| new.proposed_resume.clone());
    let offered = session.as_ref().and_then(|new| new.resume.clone()).or_else(|| proposed.clone());
    let new_resume = proposed.unwrap_or(minted.resume);
    let wanted = session.map(|new| RequestedSession {
        session: minted.session,
        device: new.device,
        activity: new.activity,
        resume_hash: token::hash(&new_resume),
        resume: offered.as_deref().map(token::hash),
        conditions: OpenConditions { previous: new.previous, displaces_idle: new.displaces_idle },
    });
    let request = Open { wanted, follow, track, ..admitted.request() };
    let (mut connection, resumed) = turn.run(admitted.open(request, priority, None)).await?;
    opening.note_welcome();
    connection.is_resumed = resumed;
    connection.opening = follow.then(|| Box::new(opening));
    let session = connection.session.as_ref().map(|held| held.id.clone());
    // A session keeps its first resume token for life. The home stores only the hash, so after a resume the client's own token is
    // returned.
    let resume = session.as_ref().and(if resumed { offered } else { Some(new_resume) });
    Ok((Welcome { session, resumed, node: node.registry.instance().node.clone(), resume }, Box::new(connection)))
}

/// When the outcome is unknown, the client gets an error that says so, and a session that may have opened ends like any lost session.
async fn request_session(
    node: &Node,
    outbox: &Outbox,
    request: Open,
    token: Option<UserToken>,
    priority: Priority,
) -> Result<Opened, ServiceError> {
    let (user, at, has_session) = (
        request.user.clone(),
        request.at.clone(),
        request.wanted.is_some() || matches!(request.intent, Some(Intent::Lease(_))),
    );
    if request.follow && !node.registry.has_watch_capacity(outbox, node.limits.contacts) {
        // Near the limit, the contacts are counted first, so that a client that is rejected is not shown online.
        let (contacts, _) = read_contacts(node, outbox).await?;
        node.registry.check_watch_limit(outbox, contacts.iter())?;
    }
    let last_contact = node.clock.unix_ms();
    let response = node.homes.request_as(&Caller::new(token), &user, request).await;
    response.map_err(|error| match error {
        HomeError::OutcomeUnknown if has_session => {
            node.lost.record(LostConnection { user, at, last_contact }, None); // the guard sends the first notice
            let why = "the outcome is unknown: if the session was opened, it will expire automatically";
            ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS }
        }
        HomeError::Busy => node.gate.reject(priority),
        HomeError::Rejected(Rejection::OldAttachment) => REPLACED,
        error => error.into(),
    })
}
