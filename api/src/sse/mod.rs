//! `GET /v1/events`: presences as Server-Sent Events, read-only. See docs/reference/sse.md.
//!
//! A stream for contacts or named users always starts with a complete snapshot. Only the change feed resumes from `Last-Event-ID`.

mod change_feed;
mod stream;

use crate::{
    admission::rates::Cost,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission},
    },
    http::{
        json_object::check_id_count,
        problem::{Code, Problem},
    },
    model::{
        change_feed::{FeedPosition, FeedStart},
        wire::EncodedPresence,
    },
    service::{ConnectRequest, Connection, ServiceError},
    telemetry::failed_home::spawn_detached,
};
use axum::{
    body::Body,
    extract::{Request, State},
    response::IntoResponse,
};
use http::{HeaderName, HeaderValue, Method, header};
use rollcall_presence::{UserId, limits::WATCH_FRAME_MAX_IDS};
use std::{collections::BTreeSet, sync::Arc};
use stream::ClientEvents;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// `GET /v1/events`
pub(crate) async fn events(State(api): State<Api>, request: Request) -> HandlerResult {
    let head = request.method() == Method::HEAD;
    let position = request.headers().get(LAST_EVENT_ID).map(|id| id.to_str().ok().and_then(FeedPosition::parse));
    let call = Call::read(api.clone(), request, Permission::Token).await?;
    let users = match selected(&call)? {
        Selected::ChangeFeed { from_start } => {
            let from = match position {
                Some(Some(position)) => FeedStart::Position(position),
                // The id is not a position in the change feed.
                Some(None) => FeedStart::Start,
                None if from_start => FeedStart::Start,
                None => FeedStart::Now,
            };
            if head {
                return Ok(event_stream_response(Body::empty()));
            }
            return Ok(event_stream_response(Body::from_stream(change_feed::open(api, &call, from).await?)));
        }
        Selected::Users(users) => Some(users),
        Selected::Contacts => None,
    };
    if head {
        return Ok(event_stream_response(Body::empty()));
    }
    call.charge_all(Cost { contacts: users.is_none(), ..Cost::write(users.as_ref().map_or(0, Vec::len)) })?;
    let watches_contacts = users.is_none();
    let wanted = ConnectRequest {
        viewer: call.viewer(),
        group_scope: call.group_scope().clone(),
        session: None,
        watch_contacts: watches_contacts,
        setting: false,
        token: call.identity().user_token(),
    };
    let (_, mut connection) = api.service().connect(wanted).await?;
    // This runs in a separate task, because a client that disconnects now must not stop the opening halfway.
    let opened = spawn_detached(async move {
        let snapshot = watch(&mut *connection, users).await?;
        Ok::<_, ServiceError>((connection, snapshot))
    });
    let (connection, snapshot) = opened.await.ok_or(ServiceError::Internal)??;
    call.caller().mark_checked();
    let mut random = [0; 8];
    getrandom::fill(&mut random).map_err(|_| Problem::new(Code::Internal, "cannot generate a random event id"))?;
    let stream = u64::from_le_bytes(random);
    if watches_contacts {
        api.rates().charge_contacts(call.identity(), snapshot.len());
        api.callers().count_ids(call.identity(), snapshot.len());
    }
    let events = ClientEvents::new(api, call.identity().clone(), connection, stream, &snapshot);
    Ok(event_stream_response(Body::from_stream(events)))
}

fn event_stream_response(body: Body) -> axum::response::Response {
    const EVENTS: HeaderValue = HeaderValue::from_static("text/event-stream");
    // Some proxies buffer responses, which would delay the events.
    const UNBUFFERED: (HeaderName, HeaderValue) =
        (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    ([(header::CONTENT_TYPE, EVENTS), UNBUFFERED], body).into_response()
}

/// The users that a stream is about.
enum Selected {
    Contacts,
    Users(Vec<UserId>),
    ChangeFeed {
        /// Whether the feed starts with every user who is not offline or shows a text.
        from_start: bool,
    },
}

/// The users in the query.
fn selected(call: &Call) -> Result<Selected, Problem> {
    let query = call.query(&["watch", "users", "from"])?;
    let from_start = match query.get("from") {
        None => false,
        Some("start") if query.get("watch") == Some("all") => true,
        Some(_) => return Err(query.invalid("from", "must be start, and requires watch=all")),
    };
    match (query.get("watch"), query.get("users")) {
        (Some(_), Some(_)) => Err(Problem::invalid("users", "cannot be combined with watch")),
        (None | Some("contacts"), None) => Ok(Selected::Contacts),
        (Some("all"), None) if call.identity().service => Ok(Selected::ChangeFeed { from_start }),
        (Some("all"), None) => Err(Problem::new(Code::Forbidden, "insufficient scope: watch=all requires `service`")),
        (Some(_), None) => Err(query.invalid("watch", "must be contacts, or all with a service token")),
        (None, Some(users)) => {
            let ids = users.split(',').map(UserId::new);
            let ids: BTreeSet<UserId> = ids.collect::<Result<_, _>>().map_err(|e| query.invalid("users", e))?;
            check_id_count("users", ids.len(), WATCH_FRAME_MAX_IDS)?;
            Ok(Selected::Users(ids.into_iter().collect()))
        }
    }
}

/// Starts to watch `users`, or else the contacts, and returns their snapshot.
async fn watch(
    connection: &mut dyn Connection,
    users: Option<Vec<UserId>>,
) -> Result<Vec<Arc<EncodedPresence>>, ServiceError> {
    match users {
        Some(users) => connection.watch(users.into_iter().map(|user| (user, None)).collect()).await,
        None => connection.contacts_snapshot().await,
    }
}
