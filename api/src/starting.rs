//! Responds to requests while a node is still starting: the node is alive but not ready. Opening a large store can take a while, and a new
//! node waits until the cluster admits it.

use crate::{
    auth,
    http::{
        certificates::Certificates,
        cors::Cors,
        envelope::WEBSOCKET_PATH,
        path_spelling,
        request_id::{self, X_REQUEST_ID},
        wire_stream::WireStream,
    },
    problem::{Code, Problem},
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
const PLACES: usize = 256;
/// How long a connection may take in total. It serves a single response.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The pause after `accept` fails.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Reports on `listener` that the process is alive but not ready, until the future is dropped. Pages of `allowed_origins` may read the
/// responses.
pub fn answer_while_starting<'a>(
    listener: &'a TcpListener,
    certificates: Option<&'a Arc<Certificates>>,
    allowed_origins: &[String],
) -> BoxFuture<'a, Infallible> {
    Box::pin(answer_all(listener, certificates, Arc::new(Cors::new(allowed_origins))))
}

async fn answer_all(listener: &TcpListener, certificates: Option<&Arc<Certificates>>, cors: Arc<Cors>) -> Infallible {
    let mut served: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        served.retain(|connection| !connection.is_finished());
        if served.len() >= PLACES
            && let Some(oldest) = served.pop_front()
        {
            oldest.abort();
        }
        let (certificates, cors) = (certificates.cloned(), cors.clone());
        let conversation = async move { timeout(ANSWER_MAX, converse(stream, certificates.as_deref(), &cors)).await };
        served.push_back(tokio::spawn(conversation).abort_handle());
    }
}

async fn converse(stream: TcpStream, certificates: Option<&Certificates>, cors: &Cors) {
    let Ok(stream) = WireStream::over(stream, certificates, ANSWER_MAX).await else { return };
    let upgrade = Mutex::new(None);
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(ANSWER_MAX)
        .serve_connection(TokioIo::new(stream), service_fn(|request| answer(request, cors, &upgrade)))
        .with_upgrades();
    if let Err(error) = served.await {
        tracing::debug!(%error, "connection failed while this node was starting");
    }
    let upgrade = upgrade.lock().take();
    if let Some(upgrade) = upgrade {
        websocket::refuse(upgrade, not_yet(), None).await;
    }
}

fn not_yet() -> Problem {
    Problem::new(Code::Unavailable, "this node is starting")
}

/// Responds to a request. A WebSocket of a web page is stored in `upgrade`: it is rejected in a frame, because the page cannot read an HTTP
/// rejection.
async fn answer(
    mut request: Request<Incoming>,
    cors: &Cors,
    upgrade: &Mutex<Option<OnUpgrade>>,
) -> Result<Response, Infallible> {
    let id = request_id::of(request.headers());
    let origin = request.headers().get(header::ORIGIN).cloned();
    let uri = path_spelling::plain(request.uri()).unwrap_or_else(|| request.uri().clone());
    let (versioned, connects) = (uri.path().starts_with("/v1/"), uri.path() == WEBSOCKET_PATH);
    let asks = matches!(*request.method(), Method::GET | Method::HEAD);
    let mut response = if asks && uri.path() == "/healthz" {
        health::lives().await.into_response()
    } else if versioned && cors.is_preflight(request.method(), request.headers()) {
        let mut permitted = StatusCode::NO_CONTENT.into_response();
        Cors::permit(permitted.headers_mut());
        permitted
    } else if connects && !cors.allows_socket(request.headers()) {
        if let Some(origin) = &origin {
            cors.refuse(origin);
        }
        websocket::foreign().into_response()
    } else if let Some(upgraded) = readable(&request).filter(|_| connects) {
        *upgrade.lock() = Some(hyper::upgrade::on(&mut request));
        upgraded
    } else {
        not_yet().into_response()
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
        cors.expose(origin.as_ref(), response.headers_mut());
    }
    Ok(response)
}

/// The response that upgrades a web page's WebSocket. `None` for clients that can read an HTTP rejection.
fn readable(request: &Request<Incoming>) -> Option<Response> {
    let headers = request.headers();
    let is_page = auth::offered_token(headers).is_some() && handshake::offers_ours(headers);
    handshake::answer(request).filter(|_| is_page)
}
