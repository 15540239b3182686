//! Responds to requests while a node is still starting: the node is alive but not ready. Opening a large store can take a while, and a new
//! node waits until the cluster admits it.

use super::envelope::WEBSOCKET_PATHS;
use crate::{
    admission::uploads::UploadBudget,
    auth,
    http::{
        certificates::Certificates,
        client_stream::ClientStream,
        cors::{Cors, origin_not_allowed},
        path_normalization,
        problem::{Code, Problem},
        request_id::{self, X_REQUEST_ID},
    },
    routes::health,
    websocket::{self, handshake},
};
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use http::{HeaderValue, Method, StatusCode, header};
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn, upgrade::OnUpgrade};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use std::{collections::VecDeque, convert::Infallible, sync::Arc, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    task::AbortHandle,
    time::{sleep, timeout},
};

/// The largest number of connections. They come from health checks and early clients. Beyond it the oldest is closed.
const CONNECTIONS_MAX: usize = 256;
/// How long a connection may take in total. It serves a single response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after `accept` fails.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Reports on `listener` that the process is alive but not ready, until the future is dropped. Pages of `allowed_origins` may read the
/// responses.
pub fn serve_while_starting<'a>(
    listener: &'a TcpListener,
    certificates: Option<&'a Arc<Certificates>>,
    allowed_origins: &[String],
) -> BoxFuture<'a, Infallible> {
    Box::pin(accept_loop(listener, certificates, Arc::new(Cors::new(allowed_origins))))
}

async fn accept_loop(listener: &TcpListener, certificates: Option<&Arc<Certificates>>, cors: Arc<Cors>) -> Infallible {
    let mut served: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        served.retain(|connection| !connection.is_finished());
        if served.len() >= CONNECTIONS_MAX
            && let Some(oldest) = served.pop_front()
        {
            oldest.abort();
        }
        let (certificates, cors) = (certificates.cloned(), cors.clone());
        let task =
            async move { timeout(CONNECTION_TIMEOUT, serve_connection(stream, certificates.as_deref(), &cors)).await };
        served.push_back(tokio::spawn(task).abort_handle());
    }
}

async fn serve_connection(stream: TcpStream, certificates: Option<&Certificates>, cors: &Cors) {
    let Ok(stream) = ClientStream::accept(stream, certificates, CONNECTION_TIMEOUT).await else { return };
    let upgrade = Mutex::new(None);
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CONNECTION_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service_fn(|request| respond(request, cors, &upgrade)))
        .with_upgrades();
    if let Err(error) = served.await {
        tracing::debug!(%error, "connection failed while this node was starting");
    }
    let upgrade = upgrade.lock().take();
    if let Some(upgrade) = upgrade {
        // These connections are too few to need a common budget.
        websocket::reject(UploadBudget::default(), upgrade, starting_problem(), None).await;
    }
}

fn starting_problem() -> Problem {
    Problem::new(Code::Unavailable, "this node is starting")
}

/// Responds to a request. A WebSocket of a web page is stored in `upgrade`: it is rejected in a frame, because the page cannot read an HTTP
/// rejection.
async fn respond(
    mut request: Request<Incoming>,
    cors: &Cors,
    upgrade: &Mutex<Option<OnUpgrade>>,
) -> Result<Response, Infallible> {
    let id = request_id::of(request.headers());
    let origin = request.headers().get(header::ORIGIN).cloned();
    let uri = path_normalization::plain(request.uri()).unwrap_or_else(|| request.uri().clone());
    let (versioned, connects) = (uri.path().starts_with("/v1/"), WEBSOCKET_PATHS.contains(&uri.path()));
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let mut response = if is_read && uri.path() == "/healthz" {
        health::live().await.into_response()
    } else if versioned && cors.is_preflight(request.method(), request.headers()) {
        let mut permitted = StatusCode::NO_CONTENT.into_response();
        Cors::add_preflight_headers(permitted.headers_mut());
        permitted
    } else if connects && !cors.allows_socket(request.headers()) {
        if let Some(origin) = &origin {
            cors.log_rejection(origin);
        }
        origin_not_allowed().into_response()
    } else if let Some(upgraded) = browser_upgrade(&request).filter(|_| connects) {
        *upgrade.lock() = Some(hyper::upgrade::on(&mut request));
        upgraded
    } else {
        starting_problem().into_response()
    };
    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        problem.write(&mut response, id.to_str().unwrap_or(""));
    }
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response.headers_mut().insert(X_REQUEST_ID, id);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if versioned {
        cors.add_response_headers(origin.as_ref(), response.headers_mut());
    }
    Ok(response)
}

/// The response that upgrades a web page's WebSocket. `None` for clients that can read an HTTP rejection.
fn browser_upgrade(request: &Request<Incoming>) -> Option<Response> {
    let headers = request.headers();
    let is_page = auth::offered_token(headers).is_some() && handshake::offers_our_subprotocol(headers);
    handshake::upgrade_response(request).filter(|_| is_page)
}
