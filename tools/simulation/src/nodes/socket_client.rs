//! A client with a WebSocket session, from one connection to the next. It resumes at any node, closes its session, or just disappears.

use super::{
    connection::{Ending, OpenConnection},
    gateway::{self, Connected},
    view::View,
    workload::{ClientState, Server, Workload},
};
use crate::lock;
use rollcall_api::{
    service::{
        ConnectRequest, ConnectedGateway, Connection, Disconnect, GatewayLease, GoodbyeReason, GroupScope, NewSession,
        ServiceError, Welcome,
    },
    wire::EncodedPresence,
};
use rollcall_presence::{Activity, Cause, Device, Meta, RoomId, SessionId, UserId, Viewer};
use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};
use tokio::time::sleep;

/// The pause before a client connects again, ms.
const RECONNECT_MS: Range<u64> = 50..1_500;
/// How long a node takes to notice that a connection is dead, ms.
const NOTICE_MS: Range<u64> = 0..4_000;
/// How long a client that has disappeared stays away, ms. This may be longer than the grace period.
const AWAY_MS: Range<u64> = 0..20_000;
/// Clients with a lower number always come back, so that every run ends with watchers.
const PERMANENT_CLIENTS: usize = 3;
/// The clients that use gateways, in the seeds that have them.
const GATEWAY_CLIENTS: [usize; 3] = [0, 2, 4];

/// What a client keeps between its connections.
pub(super) struct SocketClient {
    pub(super) workload: Arc<Workload>,
    pub(super) number: usize,
    pub(super) user: UserId,
    pub(super) follows_contacts: bool,
    /// The rooms that it wants to be in, each with its state.
    pub(super) rooms: BTreeMap<RoomId, Meta>,
    /// Presences from the last connection, whose versions it sends with its next watch.
    pub(super) known: BTreeMap<UserId, Arc<EncodedPresence>>,
    /// The gateway that carries its current connection, if one does.
    pub(super) gateway: Option<ConnectedGateway>,
    /// Whether its current connection has resumed the session, in a seed with rejoins.
    pub(super) rejoins: bool,
    resume: Option<String>,
    /// Whether an attempt to resume the session has failed, and may still take effect.
    has_pending_resume: bool,
}

impl SocketClient {
    pub(super) fn new(workload: Arc<Workload>, number: usize, user: UserId) -> Self {
        let rooms = workload.rooms.iter().filter(|_| workload.world.rng.percent(60));
        let rooms = rooms.map(|room| (room.clone(), Meta::empty())).collect();
        let (follows_contacts, known) = (number % 3 == 2, BTreeMap::new());
        Self {
            workload,
            number,
            user,
            follows_contacts,
            rooms,
            known,
            gateway: None,
            rejoins: false,
            resume: None,
            has_pending_resume: false,
        }
    }

    /// Returns only when the client has left for good.
    pub(super) async fn run(mut self) {
        let workload = Arc::clone(&self.workload);
        workload.set_state(self.number, ClientState::Connecting);
        // A gateway's connection that is closed normally, but only once it has been replaced.
        let mut replaced = None;
        loop {
            workload.pause(RECONNECT_MS).await;
            let Some(server) = workload.any_server() else { continue };
            let Some((session, mut connection)) = self.connect(&server).await else { continue };
            replaced.take().map(tokio::spawn);
            let ending = OpenConnection::new(&mut self, &server, &session, &mut *connection).serve().await;
            workload.world.note(format_args!("c{} has ended its connection: {ending:?}", self.number));
            self.disconnect(&session, ending);
            let lease = self.gateway.take().map(|gateway| gateway.lease);
            if lease.is_some() && matches!(ending, Ending::Lost) && workload.world.rng.percent(50) {
                replaced = Some(close(Arc::clone(&workload), server, (lease, connection), Ending::Closed));
            } else {
                tokio::spawn(close(Arc::clone(&workload), server, (lease, connection), ending));
            }
            if matches!(ending, Ending::Closed | Ending::Disappeared) {
                (self.resume, self.has_pending_resume) = (None, false);
                if workload.world.room_receiver.is_some() {
                    // If it joined the same rooms again, that would hide a lost exit.
                    self.rooms.clear();
                }
                let back_at = workload.world.now() + workload.world.rng.within(AWAY_MS) * 1_000;
                while workload.world.now() < back_at && !workload.is_quiet() {
                    workload.pause(RECONNECT_MS).await;
                }
                if workload.is_quiet() && self.number >= PERMANENT_CLIENTS {
                    workload.set_state(self.number, ClientState::Gone);
                    return;
                }
            }
        }
    }

    async fn connect(&mut self, server: &Server) -> Option<(SessionId, Box<dyn Connection>)> {
        let (workload, world) = (&self.workload, &self.workload.world);
        let request = ConnectRequest {
            token: None,
            viewer: Viewer { user: self.user.clone(), service: false },
            session: Some(NewSession::new(Device::new("web").ok()?, Activity::Active, self.resume.clone())),
            group_scope: GroupScope::All,
            watch_contacts: self.follows_contacts,
            setting: false,
        };
        let (sent, n) = (world.now(), server.incarnation.number);
        let connecting = async {
            if world.has_gateways && GATEWAY_CLIENTS.contains(&self.number) {
                return gateway::connect(workload, server, request).await;
            }
            let (Welcome { session, resumed, resume, .. }, connection) = server.service().connect(request).await?;
            Ok(Connected {
                session: session.ok_or(ServiceError::Internal)?,
                resumed,
                resume,
                connection,
                gateway: None,
            })
        };
        let Connected { session, resumed, resume, connection, gateway } = match server.call(connecting).await {
            Some(Ok(connected)) => connected,
            failure => {
                world.note(format_args!(
                    "c{} cannot connect to n{n}: {:?}",
                    self.number,
                    failure.and_then(Result::err)
                ));
                self.has_pending_resume |= self.resume.is_some();
                return None;
            }
        };
        world.note(format_args!("c{} is {} at n{n} with {session}, resumed: {resumed}", self.number, self.user));
        if resumed {
            workload.count("resumed");
        }
        (self.resume, self.gateway, self.rejoins) = (resume, gateway, resumed && world.has_room_reads);
        lock(&workload.liveness).connected(&session, &server.incarnation, sent, world.now());
        let view = View {
            user: self.user.clone(),
            session: session.clone(),
            follows_contacts: self.follows_contacts,
            is_complete: false,
            watches: BTreeMap::new(),
            rooms: BTreeMap::new(),
            rosters: BTreeMap::new(),
        };
        workload.set_state(self.number, ClientState::Connected(view));
        Some((session, connection))
    }

    fn disconnect(&mut self, session: &SessionId, ending: Ending) {
        let (workload, world) = (&self.workload, &self.workload.world);
        self.known.clear();
        if let Some(ClientState::Connected(view)) = workload.set_state(self.number, ClientState::Connecting)
            && world.rng.percent(50)
        {
            let shown = view.watches.into_iter().filter_map(|(user, watch)| Some((user, watch.shown?)));
            self.known.extend(shown.filter(|(_, presence)| presence.version > 0 && !presence.stale));
        }
        let mut liveness = lock(&workload.liveness);
        liveness.disconnected(session);
        match ending {
            Ending::Closed => liveness.release_session(session, world.now()),
            // The client's own earlier attempt has taken the session over, at an unknown time.
            Ending::Goodbye(GoodbyeReason::Replaced) if self.has_pending_resume => liveness.release_session(session, 0),
            // A real client would not come back, although no one has revoked its session or taken it over.
            Ending::Goodbye(reason @ (GoodbyeReason::Replaced | GoodbyeReason::Revoked)) => {
                world
                    .record_violation("no-false-offline", format!("{session} of {} was closed: {reason:?}", self.user));
            }
            Ending::Goodbye(_) | Ending::Lost | Ending::Disappeared => {}
        }
    }
}

/// Does what the API does when a connection has ended.
async fn close(
    workload: Arc<Workload>,
    server: Server,
    (lease, connection): (Option<Box<dyn GatewayLease>>, Box<dyn Connection>),
    ending: Ending,
) {
    if matches!(ending, Ending::Lost | Ending::Disappeared) {
        sleep(Duration::from_millis(workload.world.rng.within(NOTICE_MS))).await;
    }
    server.incarnation.awake().await;
    if !server.incarnation.is_alive() {
        // Dropping it would make the dead node try to end the session forever.
        return std::mem::forget((lease, connection));
    }
    let is_closed = matches!(ending, Ending::Closed);
    let lost = Disconnect::Lost { last_contact: 0, cause: Some(Cause::ConnectionLost) };
    let ending = if is_closed { Disconnect::Closed } else { lost };
    match lease {
        Some(lease) => lease.close(ending).await,
        None => connection.close(ending).await,
    }
}
