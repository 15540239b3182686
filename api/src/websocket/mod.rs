//! `GET /v1/connect`: performs the WebSocket handshake and starts a task that serves the connection. See docs/reference/websocket.md.
//!
//! The upgrade completes once the session is durable. A browser is upgraded even if it is rejected, because pages
//! cannot read a rejected handshake. It then receives the reason in a frame.

mod conversation;
mod courier;
mod ending;
pub(crate) mod handshake;
mod inbound;
mod line;
mod outbound;
mod pace;
mod room_frames;
mod room_states;
mod socket;

use crate::{
    api::Api,
    auth::{
        self,
        token::{Identity, RefusedToken},
    },
    http::{
        connection_limit::ConnectionPermit,
        envelope::{Caller, HELD_BACK},
        failed_home::apart,
        query::Query,
        rates::Cost,
        request::{Answered, require_any_scope},
    },
    problem::{Code, Problem},
    routes::sessions::unknown_device,
    service::{ConnectRequest, Connection, NewSession, ServiceError, Welcome},
};
use axum::extract::{Request, State};
use conversation::Conversation;
pub(crate) use courier::Couriers;
use handshake::offers_ours;
use http::header;
use hyper::upgrade::OnUpgrade;
use line::Line;
pub(crate) use outbound::{fitting, goodbye_json};
pub(crate) use pace::{ConnectionTimers, Due};
use rollcall_presence::{Device, PROTOCOL_WITH_SETTING_FRAME};
use socket::ServedSocket;
use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// Parses any text as a frame.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_any_frame(text: &str) {
    let _ = inbound::parse(text, rollcall_presence::PROTOCOL_VERSION);
}

/// The longest resume token that is looked up, bytes. A longer one cannot be valid, so it opens a new session like any
/// unknown token.
const RESUME_MAX_BYTES: usize = 256;
/// The shortest retry delay for a rate-limited browser, ms. Other clients get whole seconds in `Retry-After`.
const RETRY_MIN_MS: u64 = 1_000;
/// The jitter that is added to this delay, ms.
const RETRY_SPREAD_MS: u64 = 4_000;
/// The base of the close codes for a rejected handshake. The HTTP status is added to it.
const REFUSED_BASE: u16 = 4_000;

/// Why a browser was rejected, for the log. The response itself says only that the protocols are switched.
#[derive(Debug, Clone)]
pub(crate) struct RefusedInFrame(pub(crate) Problem);

/// A connection that the service has accepted.
struct Admitted {
    identity: Arc<Identity>,
    request: ConnectRequest,
    welcome: Welcome,
    connection: Box<dyn Connection>,
}

/// `GET /v1/connect`
pub(crate) async fn connect(State(api): State<Api>, request: Request) -> Answered {
    let mut request = request.map(drop);
    let shaken = handshake::answer(&request);
    let upgrade = hyper::upgrade::on(&mut request);
    let place = request.extensions_mut().remove::<ConnectionPermit>();
    let caller = request.extensions_mut().remove::<Caller>().ok_or(ServiceError::Internal)?;
    let readable = auth::offered_token(request.headers()).is_none();
    let reachable = api.cors().allows_socket(request.headers()) && offers_ours(request.headers());
    let admitted = match caller.limited {
        Some(limited) => Err(limited),
        None => admitted(&api, &request, shaken.is_some()).await,
    };
    match (admitted, shaken) {
        (Ok(admitted), Some(response)) => {
            tokio::spawn(converse(api, upgrade, admitted, place));
            Ok(response)
        }
        (Err(mut problem), Some(mut response)) if !readable && reachable => {
            // A guessed token is charged to its address, as it is with any other request.
            if problem.code == Code::Unauthenticated {
                problem = api.rates().refusal(caller.address).err().unwrap_or(problem);
            }
            if problem.code == Code::RateLimited {
                // Many clients may share the address. They must not retry immediately, or all at the same time.
                let spread = RandomState::new().hash_one(()) % RETRY_SPREAD_MS;
                problem.after_ms = problem.after_ms.map(|after| after.max(RETRY_MIN_MS) + spread);
                tokio::time::sleep(HELD_BACK).await;
            }
            api.metrics().refused(problem.code);
            response.extensions_mut().insert(RefusedInFrame(problem.clone()));
            tokio::spawn(refuse(upgrade, problem, place));
            Ok(response)
        }
        (Err(problem), _) => Err(problem),
        (Ok(_), None) => Err(no_upgrade()),
    }
}

fn no_upgrade() -> Problem {
    Problem::new(Code::InvalidRequest, "this endpoint requires a WebSocket upgrade (version 13)")
}

/// The rejection of a page whose origin is not allowed.
pub(crate) fn foreign() -> Problem {
    Problem::new(Code::Forbidden, "this origin is not allowed; add it to http.allowed_origins")
}

/// Performs all checks of a handshake in the documented order, then opens the connection.
async fn admitted(api: &Api, request: &Request<()>, shaken: bool) -> Result<Admitted, Problem> {
    let headers = request.headers();
    let identity = match auth::offered_token(headers) {
        Some(token) if !headers.contains_key(header::AUTHORIZATION) => api.options().keys.verify(token),
        _ => auth::by_header(&api.options().keys, headers),
    };
    let stranger = !api.cors().allows_socket(headers);
    let identity = match identity {
        // A page of a foreign origin is rejected for its origin, even if its token is invalid too.
        Err(refused) if !stranger || refused == RefusedToken::Missing => return Err(refused.into()),
        Ok(identity) if !stranger => identity,
        _ => {
            headers.get(header::ORIGIN).into_iter().for_each(|origin| api.cors().refuse(origin));
            return Err(foreign());
        }
    };
    require_any_scope(&identity)?;
    if !shaken {
        return Err(no_upgrade());
    }
    if !offers_ours(headers) {
        return Err(Problem::invalid("Sec-WebSocket-Protocol", "must include rollcall.v1"));
    }
    api.knows(&identity)?;
    let request = asked(&identity, request.uri().query(), api.service().rules())?;
    api.rates().user(&identity, Cost { contacts: request.watch_contacts, ..Cost::write(0) })?;
    let service = api.options().service.clone();
    let asked = request.clone();
    // This runs in a separate task, because a client that disconnects now must not stop the opening halfway.
    let connected = apart(async move { service.connect(asked).await });
    let (welcome, connection) = connected.await.ok_or(ServiceError::Internal)??;
    Ok(Admitted { identity, request, welcome, connection })
}

/// Parses the query parameters. `rules` is the cluster's protocol version.
fn asked(identity: &Identity, query: Option<&str>, rules: u16) -> Result<ConnectRequest, Problem> {
    let query = Query::parse(query, &["device", "watch", "session", "setting", "resume"])?;
    let one_of = |name, yes, no| match query.get(name) {
        None => Ok(true),
        Some(value) if value == yes => Ok(true),
        Some(value) if value == no => Ok(false),
        Some(_) => Err(query.invalid(name, format_args!("must be {yes} or {no}"))),
    };
    let device = query.get("device").map(Device::new).transpose().map_err(|e| query.invalid("device", e.rule))?;
    let resume = query.get("resume").filter(|r| r.len() <= RESUME_MAX_BYTES).map(str::to_owned);
    let watch_contacts = one_of("watch", "contacts", "none")?;
    let session = if one_of("session", "true", "false")? {
        Some(NewSession { device: device.map_or_else(unknown_device, Ok)?, resume })
    } else {
        None
    };
    let setting = query.get("setting").is_some() && one_of("setting", "true", "false")?;
    if setting && rules < PROTOCOL_WITH_SETTING_FRAME {
        return Err(query.invalid("setting", "is not supported until every node in the cluster is upgraded"));
    }
    Ok(ConnectRequest { viewer: identity.viewer(), session, watch_contacts, setting })
}

/// Serves an upgraded connection until it ends. If the upgrade fails, the connection is dropped and counts as lost.
async fn converse(api: Api, upgrade: OnUpgrade, admitted: Admitted, place: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    let open = api.options().connections.enter();
    let Admitted { identity, request, welcome, connection } = admitted;
    let (line, socket) = (Line::new(api.couriers().calls()), ServedSocket::new(upgraded).await);
    let mut conversation = Box::new(Conversation::new(api, socket, connection, identity, &request, &line));
    let greeted = Box::pin(conversation.greet(&welcome, request.watch_contacts)).await;
    drop((request, welcome));
    let ended = match greeted {
        Ok(()) => conversation.go_on(&line).await,
        Err(end) => Some((conversation, end)),
    };
    if let Some((conversation, end)) = ended {
        Box::pin(conversation.finish(end)).await;
    }
    drop((open, place));
}

/// Sends a browser the reason for a rejection in a frame, because it cannot read an HTTP rejection.
pub(crate) async fn refuse(upgrade: OnUpgrade, problem: Problem, place: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    let mut socket = ServedSocket::new(upgraded).await;
    if socket.send(&mut outbound::error(None, &problem)).await.is_ok() {
        socket.close(REFUSED_BASE + problem.code.status().as_u16(), problem.code.name()).await;
    }
    drop(place);
}
