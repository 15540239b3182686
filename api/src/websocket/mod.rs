//! `GET /v1/connect`: performs the WebSocket handshake and starts a task that serves the connection. See docs/reference/websocket.md.
//!
//! The upgrade completes once the session is durable. A browser is upgraded even if it is rejected, because pages
//! cannot read a rejected handshake. It then receives the reason in a frame.

mod client;
mod close_cause;
mod connection_handle;
pub(crate) mod gateway;
mod group_frames;
mod handler;
pub(crate) mod handshake;
mod inbound;
pub(crate) mod outbound;
mod renewal;
pub(crate) mod room_frames;
mod room_states;
mod sent_settings;
mod socket;
mod timers;

use crate::{
    admission::{
        rates::{Cost, RATE_LIMITED_DELAY},
        unclaimed::Unclaimed,
    },
    auth::{
        self,
        token::{Identity, TokenError},
        token_check::caller_of,
    },
    context::{
        api::Api,
        request::{HandlerResult, Permission, require_user_scope},
    },
    http::{
        connection_limit::ConnectionPermit,
        extensions::{Queued, RejectedInFrame, Remote},
        problem::{Code, Problem},
        query::Query,
    },
    service::{Caller, ConnectRequest, GoodbyeReason, NewSession, ServiceError},
    telemetry::waits::record_caller,
};
use axum::extract::{Request, State};
use close_cause::CloseCause;
use connection_handle::ConnectionHandle;
use handler::ConnectionHandler;
use handshake::offers_our_subprotocol;
use http::header;
use hyper::upgrade::OnUpgrade;
pub(crate) use outbound::{SnapshotParts, fit_count, goodbye_json};
use rollcall_presence::{Activity, Device, SessionId};
use socket::ServedSocket;
use std::{sync::Arc, time::Duration};
pub(crate) use timers::{ConnectionTimers, Due};

/// Parses any text as a frame.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_any_frame(text: &str) {
    let _ = inbound::parse(text);
}

/// The longest resume token that is looked up, bytes. A longer one cannot be valid, so it opens a new session like any
/// unknown token.
const RESUME_MAX_BYTES: usize = 256;
/// The shortest retry delay for a rate-limited browser, ms. Other clients get whole seconds in `Retry-After`.
const RETRY_MIN_MS: u64 = 1_000;
/// The jitter that is added to this delay, ms.
const RETRY_SPREAD_MS: u64 = 4_000;
/// The base of the close codes for a rejected handshake. The HTTP status is added to it.
const REJECTED_CLOSE_BASE: u16 = 4_000;

/// A connection that the service has accepted.
struct Admitted {
    identity: Arc<Identity>,
    request: ConnectRequest,
    ping_ms: u64,
    opened: Unclaimed,
}

/// `GET /v1/connect`
pub(crate) async fn connect(State(api): State<Api>, request: Request) -> HandlerResult {
    let queued = request.extensions().get::<Queued>().map_or(Duration::ZERO, |queued| queued.0);
    let caller = caller_of(request.extensions())?;
    let admit = move |api, identity, query| admit(api, caller, identity, query, queued);
    accept(api, request, Permission::Token, admit, serve_socket).await
}

/// Performs a handshake. `admit` opens the connection, given the caller's identity and the query, and `serve` runs as its task.
async fn accept<T, A, S>(
    api: Api,
    request: Request,
    permission: Permission,
    admit: impl FnOnce(Api, Arc<Identity>, Option<String>) -> A,
    serve: impl FnOnce(Api, OnUpgrade, T, Option<ConnectionPermit>) -> S,
) -> HandlerResult
where
    A: Future<Output = Result<T, Problem>>,
    S: Future<Output = ()> + Send + 'static,
{
    let mut request = request.map(drop);
    let handshake_response = handshake::upgrade_response(&request);
    let upgrade = hyper::upgrade::on(&mut request);
    let slot = request.extensions_mut().remove::<ConnectionPermit>();
    let caller = caller_of(request.extensions())?;
    let remote = request.extensions_mut().remove::<Remote>().ok_or(ServiceError::Internal)?;
    let can_read_http_errors = auth::offered_token(request.headers()).is_none();
    let reachable = api.cors().allows_socket(request.headers()) && offers_our_subprotocol(request.headers());
    let admitted = match remote.limited {
        Some(limited) => Err(limited),
        None => match check_handshake(&api, &request, &caller, permission, handshake_response.is_some()).await {
            Ok(identity) => admit(api.clone(), identity, request.uri().query().map(str::to_owned)).await,
            Err(problem) => Err(problem),
        },
    };
    // Already here, because a browser must get a denial in a frame.
    let failure = admitted.as_ref().err().map(|problem| problem.code);
    let admitted = api.token_checker().finish(api.service(), &caller, failure).await.and(admitted);
    match (admitted, handshake_response) {
        (Ok(admitted), Some(response)) => {
            tokio::spawn(serve(api, upgrade, admitted, slot));
            Ok(response)
        }
        (Err(mut problem), Some(mut response)) if !can_read_http_errors && reachable => {
            // A guessed token is charged to its address, as it is with any other request.
            if problem.code == Code::Unauthenticated {
                problem = api.rates().charge_rejection(remote.address).err().unwrap_or(problem);
            }
            if problem.code == Code::RateLimited {
                // Many clients may share the address. They must not retry immediately, or all at the same time.
                let spread = rand::random_range(0..RETRY_SPREAD_MS);
                problem.after_ms = problem.after_ms.map(|after| after.max(RETRY_MIN_MS) + spread);
                tokio::time::sleep(RATE_LIMITED_DELAY).await;
            }
            api.metrics().count_rejection(problem.code);
            response.extensions_mut().insert(RejectedInFrame(problem.clone()));
            tokio::spawn(reject(upgrade, problem, slot));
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
pub(crate) fn origin_not_allowed() -> Problem {
    Problem::new(Code::Forbidden, "this origin is not allowed; add it to http.allowed_origins")
}

/// Performs all checks of a handshake in the documented order.
async fn check_handshake(
    api: &Api,
    request: &Request<()>,
    caller: &Caller,
    permission: Permission,
    handshake_response: bool,
) -> Result<Arc<Identity>, Problem> {
    let headers = request.headers();
    let identity = match auth::offered_token(headers) {
        Some(token) if !headers.contains_key(header::AUTHORIZATION) => api.options().keys.verify_or_fetch(token).await,
        _ => auth::authenticate(&api.options().keys, headers).await,
    };
    let is_foreign_origin = !api.cors().allows_socket(headers);
    let identity = match identity {
        // A page of a foreign origin is rejected for its origin, even if its token is invalid too.
        Err(rejected) if !is_foreign_origin || rejected == TokenError::Missing => return Err(rejected.into()),
        Ok(identity) if !is_foreign_origin => identity,
        _ => {
            headers.get(header::ORIGIN).into_iter().for_each(|origin| api.cors().log_rejection(origin));
            return Err(origin_not_allowed());
        }
    };
    api.callers().count_request(&identity);
    record_caller(&identity);
    api.token_checker().begin(api.service(), caller, identity.user_token()).await?;
    require_user_scope(&identity)?;
    if permission == Permission::Service && !identity.service {
        return Err(Problem::new(Code::Forbidden, "insufficient scope: this call requires `service`"));
    }
    if !handshake_response {
        return Err(no_upgrade());
    }
    if !offers_our_subprotocol(headers) {
        return Err(Problem::invalid("Sec-WebSocket-Protocol", "must include rollcall.v1"));
    }
    api.service().admit_client()?;
    Ok(identity)
}

/// Opens a user's connection. `None` if the client's previous session was revoked.
async fn admit(
    api: Api,
    caller: Caller,
    identity: Arc<Identity>,
    query: Option<String>,
    queued: Duration,
) -> Result<Option<Admitted>, Problem> {
    let known = ["device", "watch", "session", "setting", "resume", "previous", "displace", "ping_ms", "activity"];
    let query = Query::parse(query.as_deref(), &known)?;
    let (request, presence) = (connect_request(&identity, &query)?, &api.options().presence);
    let ping_ms = query
        .integer("ping_ms", 0, u64::MAX)?
        .unwrap_or(0)
        .min(presence.max_ping_interval_ms)
        .max(presence.ping_interval_ms);
    api.rates().user(&identity, Cost { contacts: request.watch_contacts, ..Cost::write(0) })?;
    api.sync_claims(&caller, &identity).await?;
    let connecting = api.admission().connecting();
    let opened = api.service().connect_after(request.clone(), queued).await;
    connecting.finish();
    let opened = match opened {
        Err(ServiceError::UnknownSession) if query.get("previous").is_some() => None,
        opened => Some(Unclaimed::new(opened?)),
    };
    caller.mark_checked();
    Ok(opened.map(|opened| Admitted { identity, request, ping_ms, opened }))
}

/// Parses the query parameters.
fn connect_request(identity: &Identity, query: &Query) -> Result<ConnectRequest, Problem> {
    let one_of = |name, yes, no| match query.get(name) {
        None => Ok(true),
        Some(value) if value == yes => Ok(true),
        Some(value) if value == no => Ok(false),
        Some(_) => Err(query.invalid(name, format_args!("must be {yes} or {no}"))),
    };
    let device = query.get("device").map(Device::new).transpose().map_err(|e| query.invalid("device", e.rule))?;
    let resume = query.get("resume").filter(|r| r.len() <= RESUME_MAX_BYTES).map(str::to_owned);
    let previous =
        query.get("previous").map(SessionId::new).transpose().map_err(|e| query.invalid("previous", e.rule))?;
    let displaces_idle = query.flag("displace")?;
    let watch_contacts = one_of("watch", "contacts", "none")?;
    let activity = if one_of("activity", "active", "idle")? { Activity::Active } else { Activity::Idle };
    let session = if one_of("session", "true", "false")? {
        Some(NewSession { device: device.unwrap_or_else(Device::unknown), resume, activity, previous, displaces_idle })
    } else {
        None
    };
    let setting = query.get("setting").is_some() && one_of("setting", "true", "false")?;
    Ok(ConnectRequest {
        viewer: identity.viewer(),
        token: identity.user_token(),
        group_scope: identity.group_scope.clone(),
        session,
        watch_contacts,
        setting,
    })
}

/// Serves an upgraded connection until it ends.
async fn serve_socket(api: Api, upgrade: OnUpgrade, admitted: Option<Admitted>, slot: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    let Some(admitted) = admitted else {
        let end = CloseCause::Goodbye(GoodbyeReason::Revoked, 0);
        return Box::pin(async { ServedSocket::new(upgraded).await.close_for(end, &api).await }).await;
    };
    let open = api.options().connections.enter();
    let Admitted { identity, request, ping_ms, opened } = admitted;
    let (welcome, connection) = opened.claim();
    let (handle, socket) = (ConnectionHandle::new(api.socket_writers().queue()), ServedSocket::new(upgraded).await);
    let mut handler = Box::new(ConnectionHandler::new(
        api.clone(),
        socket,
        connection,
        identity,
        &request,
        handle.clone().into(),
        handle.backpressure(),
    ));
    let greeted = Box::pin(handler.send_welcome(&welcome, ping_ms)).await;
    drop((request, welcome));
    let ended = match greeted {
        Ok(()) => handler.run(&handle).await,
        Err(end) => Some((handler, end)),
    };
    if let Some((handler, end)) = ended {
        if matches!(end, CloseCause::Gone) {
            Box::pin(api.admission().step()).await;
        }
        Box::pin(handler.finish(end)).await;
    }
    drop((open, slot));
}

/// Sends a browser the reason for a rejection in a frame, because it cannot read an HTTP rejection.
pub(crate) async fn reject(upgrade: OnUpgrade, problem: Problem, slot: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    let mut socket = ServedSocket::new(upgraded).await;
    if socket.send(&mut outbound::error(None, &problem)).await.is_ok() {
        socket.close(REJECTED_CLOSE_BASE + problem.code.status().as_u16(), problem.code.name()).await;
    }
    drop(slot);
}
