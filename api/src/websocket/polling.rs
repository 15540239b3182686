//! The routes under `/v1/poll`: long polling, for networks without WebSockets. See docs/reference/polling.md.
//!
//! `POST /v1/poll` only creates a mailbox. The first poll opens the connection, so a repeated or abandoned request opens no session.

use super::{
    opening::{self, Admitted, PARAMETERS, Requested},
    polled::PolledSocket,
    transport::Transport,
};
use crate::{
    admission::{
        gate::retry_after,
        handshakes::{Load, Outcome},
        rates::Cost,
        uploads::Uploader,
    },
    context::{
        api::Api,
        body::{PendingBody, ReceivedBody},
        request::{Call, HandlerResult, Permission, json, json_bytes},
    },
    http::{
        cors::origin_not_allowed,
        extensions::Queued,
        json_object::{INTEGER_MAX, ObjectMembers},
        problem::{Code, Problem},
        query::Query,
    },
    service::{Caller, Mailbox, PollService, PolledFrames, SentFrames},
};
use axum::extract::{Request, State};
use http::{HeaderValue, StatusCode, header};
use serde::{
    Deserializer as _, Serialize,
    de::{IgnoredAny, MapAccess, Visitor},
};
use std::{
    fmt,
    future::{pending, poll_fn},
    ops::RangeInclusive,
    time::Duration,
};
use tokio::time::{Instant, timeout};
use utoipa::ToSchema;

/// How long a poll waits for frames, ms. The minimum paces a client in a loop, and many proxies cut a response after 30 s.
const WAIT_MS: RangeInclusive<u64> = 100..=25_000;
/// How long a send waits for the connection to read, or to end.
const SEND_WAIT: Duration = Duration::from_secs(3);
/// How long a new mailbox waits for its first poll.
const FIRST_POLL_MAX: Duration = Duration::from_secs(10);
/// The most frames in one send. Each takes memory beyond its bytes.
pub(crate) const FRAMES_MAX: usize = 256;
/// The close codes that a client may send.
pub(crate) const CLOSE_CODES: RangeInclusive<u64> = 1_000..=4_999;

/// What a client needs to know after a failed WebSocket handshake.
#[derive(Serialize, ToSchema)]
pub(crate) struct PollProbe {
    /// Whether connections are admitted without delay. If so, the handshake has failed on its way.
    admitting: bool,
    /// Whether long polling is available.
    polling: bool,
    /// Whether pages of the request's origin may connect.
    origin_allowed: bool,
}

/// A new polling connection.
#[derive(Serialize, ToSchema)]
pub(crate) struct PollOpened<'a> {
    /// The secret that identifies the connection in later requests.
    connection: &'a str,
}

/// The result of a send.
#[derive(Serialize, ToSchema)]
pub(crate) struct PollAccepted {
    /// The number of the last frame that the server has accepted. Send later ones again.
    accepted: u64,
}

fn service(api: &Api) -> Result<&dyn PollService, Problem> {
    let enabled = api.service().polling().filter(|_| api.options().http.polling);
    enabled.ok_or_else(|| Problem::new(Code::NotFound, "long polling is turned off (http.polling)"))
}

fn ended() -> Problem {
    Problem::new(Code::NotFound, "the connection has ended; open a new one, and resume the session")
}

/// `GET /v1/poll`
pub(crate) async fn probe(State(api): State<Api>, mut request: Request) -> HandlerResult {
    let query = Query::parse(request.uri().query(), &["origin"])?;
    if let Some(origin) = query.get("origin") {
        // No origin that is allowed has other characters than a header.
        let origin = HeaderValue::from_str(origin).unwrap_or(HeaderValue::from_static("null"));
        request.headers_mut().insert(header::ORIGIN, origin);
    }
    let queued = request.extensions().get::<Queued>().map_or(Duration::ZERO, |queued| queued.0);
    let admitting = api.service().polling().is_some_and(PollService::is_healthy)
        && api.service().admit_client().is_ok()
        && !(api.shutdown().is_announced()
            || api.service().has_resume_backlog()
            || api.admission().is_delaying(queued));
    let polling = service(&api).is_ok();
    let origin_allowed = api.cors().allows_socket(request.headers());
    let mut response = json(StatusCode::OK, &PollProbe { admitting, polling, origin_allowed })?;
    // Any page may read it, so that it can tell a wrong origin from a stopped server.
    response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    if !admitting {
        // During a storm, idle connections would take the file descriptors.
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// `POST /v1/poll`
pub(crate) async fn open(State(api): State<Api>, request: Request) -> HandlerResult {
    let polls = service(&api)?;
    let is_foreign_origin = !api.cors().allows_socket(request.headers());
    let call = Call::write(api.clone(), request, Permission::Token).await?;
    if is_foreign_origin {
        return Err(origin_not_allowed());
    }
    let (query, identity) = (call.query(&PARAMETERS)?, call.identity());
    // A WebSocket also accepts values above the documented maximum.
    query.integer("ping_ms", 0, INTEGER_MAX)?;
    let mut body =
        if call.body().is_empty() { ObjectMembers::default() } else { ObjectMembers::parse(call.body(), "body")? };
    let (resume, proposed_resume) = (body.text("resume")?, body.text("proposed_resume")?);
    body.finish()?;
    let requested = Requested::parse(&api, identity.clone(), &query, resume.as_deref(), proposed_resume.as_deref())?;
    api.rates().user(identity, Cost::default())?;
    let mailbox = polls.open(&identity.user)?;
    let response = json(StatusCode::OK, &PollOpened { connection: mailbox.id() });
    tokio::spawn(serve(api.clone(), mailbox, Caller::new(identity.user_token()), Box::new(requested)));
    response
}

async fn serve(api: Api, mailbox: Box<dyn Mailbox>, caller: Caller, requested: Box<Requested>) {
    let Some(admitted) = Box::pin(admit(&api, &*mailbox, caller, requested)).await else { return };
    let transport = Transport::Polling(PolledSocket::new(mailbox));
    match admitted {
        Ok(admitted) => opening::serve(&api, transport, admitted).await,
        Err(problem) => {
            api.metrics().count_rejection(problem.code);
            Box::pin(opening::reject(transport, &problem)).await;
        }
    }
}

/// Waits for the first poll, and then in the queue of the WebSocket handshakes. `None` if the client has given up.
async fn admit(
    api: &Api,
    mailbox: &dyn Mailbox,
    caller: Caller,
    requested: Box<Requested>,
) -> Option<Result<Option<Admitted>, Problem>> {
    let admitting = async {
        timeout(FIRST_POLL_MAX, poll_fn(|cx| mailbox.poll_started(cx))).await.ok()?;
        let (began, service) = (Instant::now(), api.service());
        let load = || Load { has_backlog: service.has_resume_backlog(), is_full: service.is_out_of_memory() };
        Some(match api.admission().wait(Duration::ZERO, load, pending()).await {
            Outcome::Serve => requested.admit(api, &caller, began.elapsed()).await,
            Outcome::Defer(delay) => Err(retry_after(delay).into()),
            Outcome::Reject | Outcome::Close => Err(service.reject_handshake().into()),
        })
    };
    tokio::select! {
        biased;
        () = poll_fn(|cx| mailbox.poll_closed(cx)) => None,
        admitted = admitting => admitted,
    }
}

/// Any content type is accepted: with `text/plain`, a browser needs no preflight request. The secret is in the body, so no other page can
/// forge one.
async fn body_of(api: &Api, polls: &dyn PollService, request: Request) -> Result<ReceivedBody, Problem> {
    let (parts, body) = request.into_parts();
    let pending = PendingBody::begin(api, &parts, body).await?;
    let uploader = match pending.start_if_large().and_then(connection_in) {
        Some(connection) => polls.owner(&connection).await.map(|owner| owner.map(Uploader::User)),
        None => Ok(Some(Uploader::Unknown)),
    };
    let Ok(Some(uploader)) = uploader else {
        pending.discard().await;
        return Err(uploader.err().map_or_else(ended, Problem::from));
    };
    let body = pending.finish(uploader).await?;
    Query::parse(parts.uri.query(), &[]).map(|_| body)
}

/// The member `connection`, if it is in the `start` of a body.
pub(crate) fn connection_in(start: &[u8]) -> Option<String> {
    struct Search<'a>(&'a mut Option<String>);
    impl<'de> Visitor<'de> for Search<'_> {
        type Value = ();

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
            while let Some(name) = members.next_key::<String>()? {
                if name == "connection" {
                    return members.next_value().map(|connection| *self.0 = connection);
                }
                members.next_value::<IgnoredAny>()?;
            }
            Ok(())
        }
    }
    let mut connection = None;
    // It fails at the latest where the start ends.
    let _ = serde_json::Deserializer::from_slice(start).deserialize_map(Search(&mut connection));
    connection
}

/// Parses the connection and the number that both kinds of requests have.
fn parse(body: &[u8]) -> Result<(String, u64, ObjectMembers<'_>), Problem> {
    let mut members = ObjectMembers::parse(body, "body")?;
    let connection = members.text("connection")?.ok_or_else(|| Problem::invalid("connection", "is required"))?;
    let after = members.integer("after", 0, INTEGER_MAX)?.ok_or_else(|| Problem::invalid("after", "is required"))?;
    Ok((connection, after, members))
}

pub(crate) fn parse_receive(body: &[u8]) -> Result<(String, u64, u64), Problem> {
    let (connection, after, mut members) = parse(body)?;
    let wait_ms = members.integer("wait_ms", 0, INTEGER_MAX)?.unwrap_or(INTEGER_MAX);
    members.finish().map(|()| (connection, after, wait_ms))
}

pub(crate) fn parse_send(body: &[u8]) -> Result<(String, SentFrames), Problem> {
    let (connection, after, mut members) = parse(body)?;
    let frames = members.elements("frames", FRAMES_MAX)?.iter().map(|frame| frame.get().to_owned()).collect();
    let close = members.integer("close", *CLOSE_CODES.start(), *CLOSE_CODES.end())?.map(|code| code as u16);
    members.finish().map(|()| (connection, SentFrames { after, frames, close }))
}

/// `POST /v1/poll/receive`
pub(crate) async fn receive(State(api): State<Api>, request: Request) -> HandlerResult {
    let polls = service(&api)?;
    let (connection, after, wait_ms) = parse_receive(&body_of(&api, polls, request).await?.bytes)?;
    // The next poll is the response to a ping.
    let wait_ms = wait_ms.clamp(*WAIT_MS.start(), *WAIT_MS.end()).min(api.options().presence.ping_interval_ms);
    let polled = polls.receive(&connection, after, Duration::from_millis(wait_ms)).await?;
    let PolledFrames { frames, close } = polled.ok_or_else(ended)?;
    let close = close.map_or_else(|| "null".to_owned(), |code| code.to_string());
    Ok(json_bytes(StatusCode::OK, [br#"{"frames":["#, &frames[..], br#"],"close":"#, close.as_bytes(), b"}"].concat()))
}

/// `POST /v1/poll/send`
pub(crate) async fn send(State(api): State<Api>, request: Request) -> HandlerResult {
    let polls = service(&api)?;
    let ReceivedBody { bytes, reservation: _reservation } = body_of(&api, polls, request).await?;
    let (connection, sent) = parse_send(&bytes)?;
    drop(bytes);
    let accepted = polls.send(&connection, sent, SEND_WAIT).await?.ok_or_else(ended)?;
    json(StatusCode::OK, &PollAccepted { accepted })
}
