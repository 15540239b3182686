//! Sessions over HTTP: open, heartbeat, end and list.

use crate::{
    base::clock::now_ms,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    },
    http::{
        json_object::ObjectMembers,
        problem::{Code, Problem},
    },
    model::{refs, wire::raw},
    service::{LiveSession, ServiceError},
};
use axum::extract::{Request, State};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{HeaderValue, StatusCode, header};
use rollcall_presence::{
    Activity, CommandReply, Device, EndCause, Intent, SessionId, SessionKind, SessionSpec, SessionStatus,
    SessionStatusKind, SessionUpdate, UnixMs, limits,
};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The number of random bytes in a session id. This makes ids unguessable.
const ID_BYTES: usize = 16;
pub(crate) const ACTIVITIES: &str = "must be \"active\" or \"idle\"";

/// The session that was opened. It ends if no heartbeat arrives within ttl_ms.
#[derive(Serialize, ToSchema)]
pub(crate) struct OpenedSession<'a> {
    #[schema(value_type = refs::SessionId)]
    session: &'a SessionId,
    /// The heartbeat interval, in milliseconds.
    heartbeat_ms: u64,
    /// How long the session survives without a heartbeat, in milliseconds.
    ttl_ms: u64,
}

/// Sessions in the order in which they were opened.
#[derive(Serialize, ToSchema)]
pub(crate) struct Sessions {
    sessions: Vec<Session>,
}

/// A live session.
#[derive(Serialize, ToSchema)]
pub(super) struct Session {
    #[schema(value_type = refs::SessionId)]
    session: SessionId,
    #[schema(value_type = refs::Device)]
    device: Device,
    #[schema(value_type = refs::Activity)]
    activity: Activity,
    #[schema(value_type = refs::SessionStatus)]
    status: SessionStatusKind,
    /// Shown with the session's dnd status if the manual status has no text.
    text: Option<Box<str>>,
    /// What the session adds to the `meta` of the presence.
    #[schema(value_type = refs::Meta)]
    meta: Box<RawValue>,
    #[schema(value_type = refs::SessionKind)]
    kind: SessionKind,
    /// When the session was opened, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    opened: UnixMs,
    /// When the session was last known to be alive, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    last_heartbeat: UnixMs,
    /// False during the grace period, and for a stream that is not open on its gateway's current connection.
    connected: bool,
}

impl From<LiveSession> for Session {
    fn from(live: LiveSession) -> Self {
        let LiveSession { session, device, activity, session_status, kind, opened, last_heartbeat, meta, connected } =
            live;
        let SessionStatus { status, text } = session_status;
        Self {
            session,
            device,
            activity,
            status,
            text,
            meta: raw(meta.as_json()).to_owned(),
            kind,
            opened,
            last_heartbeat,
            connected,
        }
    }
}

/// Reads the session status and its text. `absent` is the status if the client sends none; if both are missing, the session status
/// is unchanged.
fn session_status(
    members: &mut ObjectMembers<'_>,
    absent: Option<SessionStatusKind>,
) -> Result<Option<SessionStatus>, Problem> {
    let status = members.keyword("status", "must be \"online\" or \"dnd\"")?.or(absent);
    let text = members.single_line("text", limits::TEXT_MAX_BYTES)?;
    Ok(status.map(|status| SessionStatus { status, text }))
}

/// Reads the values of a heartbeat or an `activity` frame, which has the activity under another name.
pub(crate) fn session_update(members: &mut ObjectMembers<'_>, activity: &str) -> Result<SessionUpdate, Problem> {
    Ok(SessionUpdate {
        activity: members.keyword(activity, ACTIVITIES)?,
        session_status: session_status(members, None)?,
        meta: members.optional_meta("meta", limits::SESSION_META_MAX_BYTES)?,
    })
}

/// Creates an unguessable session id.
fn generate_id() -> Result<SessionId, Problem> {
    let mut bytes = [0; ID_BYTES];
    let random = getrandom::fill(&mut bytes).ok().and_then(|()| SessionId::new(&URL_SAFE_NO_PAD.encode(bytes)).ok());
    random.ok_or_else(|| Problem::new(Code::Internal, "cannot generate a random session id"))
}

/// `POST /v1/users/{user}/sessions`
pub(crate) async fn open(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let user = call.user()?;
    let mut body = call.members()?;
    let device = body.id("device", Device::new)?.unwrap_or_else(Device::unknown);
    let activity = body.keyword("activity", ACTIVITIES)?.unwrap_or(Activity::Active);
    let session_status = session_status(&mut body, Some(SessionStatusKind::Online))?
        .filter(|session_status| *session_status != SessionStatus::default());
    let meta = body.optional_meta("meta", limits::SESSION_META_MAX_BYTES)?.filter(|meta| !meta.is_empty());
    body.finish()?;
    let update = SessionUpdate { activity: Some(activity), session_status, meta };
    let intent = SessionSpec::Http(generate_id()?, device, update).into();
    let key = call.key()?;
    call.charge_write(0)?;
    let session = match call.service().write(call.caller(), &user, intent, key).await? {
        CommandReply::Session(session) => session.id,
        other => return Err(unexpected(&other)),
    };
    let presence = &call.api().options().presence;
    let opened =
        OpenedSession { session: &session, heartbeat_ms: presence.heartbeat_ms, ttl_ms: presence.session_ttl_ms };
    let mut response = json(StatusCode::CREATED, &opened)?;
    // `|` is the only character of these ids that a path must escape.
    let user = user.as_str().replace('|', "%7C");
    if let Ok(location) = HeaderValue::try_from(format!("/v1/users/{user}/sessions/{session}")) {
        response.headers_mut().insert(header::LOCATION, location);
    }
    Ok(response)
}

/// `PUT /v1/users/{user}/sessions/{session}`
pub(crate) async fn heartbeat(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let (user, session) = (call.user()?, call.session()?);
    let mut body = call.members()?;
    let update = session_update(&mut body, "activity")?;
    body.finish()?;
    let key = call.key()?;
    let session = session.ok_or(ServiceError::UnknownSession)?;
    // A heartbeat that changes nothing is never written to disk.
    if update.is_empty() { call.charge(0) } else { call.charge_write(0) }?;
    call.service().heartbeat(call.caller(), &user, &session, update, key).await?;
    no_content()
}

/// `DELETE /v1/users/{user}/sessions/{session}`
pub(crate) async fn end(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::write(api, request, Permission::Own).await?;
    let (user, session) = (call.user()?, call.session()?);
    call.expect_empty()?;
    let key = call.key()?;
    if let Some(session) = session {
        let intent = Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: now_ms() };
        call.charge_write(0)?;
        call.service().write(call.caller(), &user, intent, key).await?;
    }
    no_content()
}

/// `GET /v1/users/{user}/sessions`
pub(crate) async fn list(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    call.query(&[])?;
    call.charge(0)?;
    let live = call.service().sessions(call.caller(), &user).await?;
    json(StatusCode::OK, &Sessions { sessions: live.into_iter().map(Session::from).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_without_a_status_applies_only_to_a_new_session() {
        let read = |json: &str, absent| session_status(&mut ObjectMembers::parse(json.as_bytes(), "body")?, absent);
        let (new, text) = (Some(SessionStatusKind::Online), r#"{"text":"at work"}"#);
        let at_work = SessionStatus { status: SessionStatusKind::Online, text: Some("at work".into()) };
        assert_eq!(read(text, new).unwrap(), Some(at_work));
        assert_eq!(read(text, None).unwrap(), None);
    }
}
