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
mod metered;
mod opening;
pub(crate) mod outbound;
mod polled;
pub(crate) mod polling;
mod renewal;
pub(crate) mod room_frames;
mod room_states;
mod sent_settings;
mod socket;
mod timers;
mod transport;

use crate::{
    admission::{
        rates::RATE_LIMITED_DELAY,
        uploads::{UploadBudget, Uploader},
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
        cors::origin_not_allowed,
        extensions::{Queued, RejectedInFrame, Remote},
        problem::{Code, Problem},
        query::Query,
    },
    service::{Caller, ServiceError},
    telemetry::waits::record_caller,
};
use axum::extract::{Request, State};
use handshake::offers_our_subprotocol;
use http::header;
use hyper::upgrade::OnUpgrade;
use opening::{Admitted, PARAMETERS, Requested};
pub(crate) use outbound::{SnapshotParts, fit_count, goodbye_json};
use socket::ServedSocket;
use std::{sync::Arc, time::Duration};
pub(crate) use timers::{ConnectionTimers, Due};
use transport::Transport;

/// Parses any text as a frame.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_any_frame(text: &str) {
    let _ = inbound::parse(text);
}

/// The shortest retry delay for a rate-limited browser, ms. Other clients get whole seconds in `Retry-After`.
const RETRY_MIN_MS: u64 = 1_000;
/// The jitter that is added to this delay, ms.
const RETRY_SPREAD_MS: u64 = 4_000;

/// `GET /v1/connect`
pub(crate) async fn connect(State(api): State<Api>, request: Request) -> HandlerResult {
    let queued = request.extensions().get::<Queued>().map_or(Duration::ZERO, |queued| queued.0);
    let caller = caller_of(request.extensions())?;
    let proposed_resume = auth::proposed_resume(request.headers()).map(str::to_owned);
    let admit = move |api: Api, identity, query: Option<String>| async move {
        let query = Query::parse(query.as_deref(), &[&PARAMETERS[..], &["resume"]].concat())?;
        let requested = Requested::parse(&api, identity, &query, query.get("resume"), proposed_resume.as_deref())?;
        requested.admit(&api, &caller, queued).await
    };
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
            tokio::spawn(reject(api.uploads().clone(), upgrade, problem, slot));
            Ok(response)
        }
        (Err(problem), _) => Err(problem),
        (Ok(_), None) => Err(no_upgrade()),
    }
}

fn no_upgrade() -> Problem {
    Problem::new(Code::InvalidRequest, "this endpoint requires a WebSocket upgrade (version 13)")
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

/// Serves an upgraded connection until it ends.
async fn serve_socket(api: Api, upgrade: OnUpgrade, admitted: Option<Admitted>, slot: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    let uploader = admitted.as_ref().map_or(Uploader::Unknown, Admitted::uploader);
    let serving = opening::serve(
        &api,
        Transport::WebSocket(ServedSocket::new(upgraded, api.uploads(), uploader).await),
        admitted,
    );
    serving.await;
    drop(slot);
}

/// Sends a browser the reason for a rejection in a frame, because it cannot read an HTTP rejection.
pub(crate) async fn reject(budget: UploadBudget, upgrade: OnUpgrade, problem: Problem, slot: Option<ConnectionPermit>) {
    let Ok(upgraded) = upgrade.await else { return };
    opening::reject(Transport::WebSocket(ServedSocket::new(upgraded, &budget, Uploader::Unknown).await), &problem)
        .await;
    drop(slot);
}
