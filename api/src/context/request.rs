//! Checks a request after routing, in the documented order: token, scope, type and size of the body, then syntax.
//!
//! Handlers read the parts of a request through the methods of [`Call`]. Each rejection is a [`Problem`] that names the field.

use super::{
    api::Api,
    body::{PendingBody, ReceivedBody, drain},
};
use crate::{
    admission::{
        bulk::Work,
        rates::{Cost, ServiceLimitExemption},
        uploads::Uploader,
    },
    auth::{self, token::Identity, token_check::caller_of},
    http::{
        header_list, idempotency,
        json_object::ObjectMembers,
        problem::{Code, Problem},
        query::Query,
    },
    service::{Caller, GroupScope, PresenceService, ServiceError},
    telemetry::audit::AuditEntry,
};
use axum::{
    body::Body,
    extract::Request,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use http::{HeaderValue, StatusCode, header, request::Parts};
use hyper::body::Body as _;
use percent_encoding::percent_decode_str;
use rollcall_presence::{GroupId, InvalidId, RequestKey, RoomId, ScheduledStatusId, SessionId, UserId, Viewer, limits};
use serde::Serialize;
use std::{borrow::Cow, sync::Arc};

/// Initial capacity of a response body, bytes: enough for a presence and a manual status with a short text.
const RESPONSE_CAPACITY_BYTES: usize = 384;
/// The media type of backups.
pub(crate) const BYTES: &str = "application/octet-stream";
/// The longest session id in a path, bytes.
const SESSION_MAX_BYTES: usize = limits::SESSION_ID_MAX_BYTES;

pub(crate) type HandlerResult = Result<Response, Problem>;

/// The permission that a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Any valid token that may act as its user.
    Token,
    /// The user in the path, or a service.
    Own,
    Service,
    /// A service. An operator may also make the call while the cluster awaits a restore, to repeat what the backup reverts.
    Erasure,
    /// A monitoring tool, or an operator. Such a call returns no user data and changes nothing.
    Monitor,
    /// An operator.
    Admin,
}

/// The position of an id in a path such as `/v1/users/{user}/contacts/{other}`.
const USER_AT: usize = 3;
const OTHER_AT: usize = 5;
/// The position of an id below `/v1/cluster/nodes/` and `/v1/cluster/locate/`.
const CLUSTER_AT: usize = 4;

/// A request with a valid token and sufficient scopes. Its syntax is not checked yet.
#[derive(Debug)]
pub(crate) struct Call {
    api: Api,
    parts: Parts,
    identity: Arc<Identity>,
    caller: Caller,
    body: ReceivedBody,
}

impl Call {
    /// Reads a call without a body.
    ///
    /// # Errors
    /// 401, 403, and 503 if the token's key or groups are unavailable.
    pub(crate) async fn read(api: Api, request: Request, permission: Permission) -> Result<Self, Problem> {
        let (parts, _) = request.into_parts();
        let caller = caller_of(&parts.extensions)?;
        let identity = admit(&api, &parts, &caller, permission, None).await?;
        Ok(Self { api, parts, identity, caller, body: ReceivedBody::default() })
    }

    /// Reads a call that has a body or changes something.
    ///
    /// # Errors
    /// 401, 403, 415, 413, 408 for a body that does not arrive in time, and 503 for one that finds no room.
    pub(crate) async fn write(api: Api, request: Request, permission: Permission) -> Result<Self, Problem> {
        Self::write_typed(api, request, permission, typed).await
    }

    /// Like [`write`](Self::write), for a binary body.
    pub(crate) async fn write_bytes(api: Api, request: Request, permission: Permission) -> Result<Self, Problem> {
        Self::write_typed(api, request, permission, require_octet_stream).await
    }

    async fn write_typed(
        api: Api,
        request: Request,
        permission: Permission,
        typed: ContentTypeCheck,
    ) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let caller = caller_of(&parts.extensions)?;
        let typed = (!body.is_end_stream()).then_some(typed);
        let identity = match admit(&api, &parts, &caller, permission, typed).await {
            Ok(identity) => identity,
            Err(problem) => {
                drain(&api, &parts, body).await;
                return Err(problem);
            }
        };
        let body = if body.is_end_stream() {
            ReceivedBody::default()
        } else {
            PendingBody::begin(&api, &parts, body).await?.finish(uploader_of(&identity)).await?
        };
        Ok(Self { api, parts, identity, caller, body })
    }

    /// The call's entry in the audit log, if the route is audited.
    pub(crate) fn audit(&self) -> Option<&AuditEntry> {
        self.parts.extensions.get()
    }

    /// The body as received.
    pub(crate) fn body(&self) -> &Bytes {
        &self.body.bytes
    }

    pub(crate) fn api(&self) -> &Api {
        &self.api
    }

    pub(crate) fn service(&self) -> &dyn PresenceService {
        self.api.service()
    }

    /// Charges the call and the `ids` that it looks up to its user. Handlers call this after the syntax check and
    /// before the call takes effect.
    ///
    /// # Errors
    /// 429.
    pub(crate) fn charge(&self, ids: usize) -> Result<(), Problem> {
        self.charge_all(Cost::ids(ids))
    }

    /// Like [`charge`](Self::charge), for a call that causes a durable write.
    pub(crate) fn charge_write(&self, ids: usize) -> Result<(), Problem> {
        self.charge_all(Cost::write(ids))
    }

    /// Like [`charge`](Self::charge), with the full cost of the call.
    pub(crate) fn charge_all(&self, cost: Cost) -> Result<(), Problem> {
        self.api.rates().user(&self.identity, cost)?;
        self.api.callers().count_ids(&self.identity, cost.ids);
        Ok(())
    }

    /// Charges for `count` users or entries that were read. If that was too much, later calls that count ids are rejected for a while.
    pub(crate) fn charge_results(&self, count: usize) {
        self.api.rates().charge_results(&self.identity, count);
        self.api.callers().count_ids(&self.identity, count);
    }

    /// Runs `call` within the node's limit on bulk work.
    pub(crate) async fn bulk<T>(
        &self,
        work: Work,
        call: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        self.api.bulk().run(&self.identity.user, work, call).await
    }

    /// The caller as a viewer, for the permission checks at the homes.
    pub(crate) fn viewer(&self) -> Viewer {
        self.identity.viewer()
    }

    /// The groups that the token may use.
    pub(crate) fn group_scope(&self) -> &GroupScope {
        &self.identity.group_scope
    }

    /// The caller, for the check of bans and revocations at its home.
    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    pub(crate) fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// `{user}` of the path.
    pub(crate) fn user(&self) -> Result<UserId, Problem> {
        self.user_at(USER_AT)
    }

    /// `{user}` of `/v1/cluster/locate/{user}`.
    pub(crate) fn located_user(&self) -> Result<UserId, Problem> {
        self.user_at(CLUSTER_AT)
    }

    fn user_at(&self, at: usize) -> Result<UserId, Problem> {
        match &*segment(&self.parts, at) {
            "me" => Ok(self.identity.user.clone()),
            text => self.known("user", text),
        }
    }

    /// `{room}` of the path.
    pub(crate) fn room(&self) -> Result<RoomId, Problem> {
        RoomId::new(&segment(&self.parts, USER_AT)).map_err(|e| Problem::invalid("room", e.rule))
    }

    /// `{user}` of `/v1/rooms/{room}/users/{user}` and `/v1/groups/{group}/members/{user}`.
    pub(crate) fn member(&self) -> Result<UserId, Problem> {
        self.user_at(OTHER_AT)
    }

    /// `{group}` of the path.
    pub(crate) fn group(&self) -> Result<GroupId, Problem> {
        GroupId::new(&segment(&self.parts, USER_AT)).map_err(|e| Problem::invalid("group", e.rule))
    }

    /// `{id}` of `/v1/users/{user}/scheduled-statuses/{id}`.
    pub(crate) fn scheduled_status(&self) -> Result<ScheduledStatusId, Problem> {
        ScheduledStatusId::new(&segment(&self.parts, OTHER_AT)).map_err(|e| Problem::invalid("id", e.rule))
    }

    /// `{other}` of the path.
    pub(crate) fn other(&self) -> Result<UserId, Problem> {
        self.known("other", &segment(&self.parts, OTHER_AT))
    }

    /// `{viewer}` of the path.
    pub(crate) fn named_viewer(&self) -> Result<UserId, Problem> {
        self.known("viewer", &segment(&self.parts, OTHER_AT))
    }

    /// Parses `text` as a user id that every node can read. `name` is the field for the error message.
    pub(crate) fn known(&self, name: &str, text: &str) -> Result<UserId, Problem> {
        UserId::new(text).map_err(|e| Problem::invalid(name, e.rule))
    }

    /// `{session}` of the path. `None` if no node can have created such an id: ids are opaque to clients, so this is
    /// not a syntax error.
    pub(crate) fn session(&self) -> Result<Option<SessionId>, Problem> {
        let text = segment(&self.parts, OTHER_AT);
        let url_safe = text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._~".contains(&b));
        if text.len() > SESSION_MAX_BYTES || !url_safe {
            return Err(Problem::invalid("session", "must be at most 64 URL-safe bytes"));
        }
        Ok(SessionId::new(&text).ok())
    }

    /// `{name}` of `/v1/cluster/nodes/{name}`.
    pub(crate) fn node<T>(&self, new: fn(&str) -> Result<T, InvalidId>) -> Result<T, Problem> {
        new(&segment(&self.parts, CLUSTER_AT)).map_err(|e| Problem::invalid("name", e.rule))
    }

    /// The query parameters. Each must be in `known` and given only once.
    pub(crate) fn query(&self, known: &[&str]) -> Result<Query, Problem> {
        Query::parse(self.parts.uri.query(), known)
    }

    /// The members of the body. An absent body has none.
    pub(crate) fn members(&self) -> Result<ObjectMembers<'_>, Problem> {
        self.query(&[])?;
        self.body_members()
    }

    /// The same for a request that may have query parameters.
    pub(crate) fn body_members(&self) -> Result<ObjectMembers<'_>, Problem> {
        if self.body().is_empty() { Ok(ObjectMembers::default()) } else { ObjectMembers::parse(self.body(), "body") }
    }

    /// Rejects query parameters and members of the body.
    pub(crate) fn expect_empty(&self) -> Result<(), Problem> {
        self.members()?.finish()
    }

    /// The idempotency key, if there is one.
    pub(crate) fn key(&self) -> Result<Option<RequestKey>, Problem> {
        let key = idempotency::key_of(&self.parts.headers, &self.parts.method, self.parts.uri.path(), self.body())?;
        Ok(key.map(|key| RequestKey { is_service: self.identity().service, ..key }))
    }
}

/// The percent-decoded path segment at index `at`. Invalid UTF-8 becomes a character that no id may contain.
fn segment(parts: &Parts, at: usize) -> Cow<'_, str> {
    percent_decode_str(parts.uri.path().split('/').nth(at).unwrap_or("")).decode_utf8_lossy()
}

/// Checks whether the token's scopes permit the call. The result does not depend on whether the user exists.
fn authorize(parts: &Parts, identity: &Identity, permission: Permission) -> Result<(), Problem> {
    if permission == Permission::Monitor && identity.monitor {
        return Ok(());
    }
    require_user_scope(identity)?;
    let is_allowed = match permission {
        Permission::Token => true,
        Permission::Own => {
            let user = segment(parts, USER_AT);
            identity.service || user == "me" || user == *identity.user
        }
        Permission::Service | Permission::Erasure => identity.service,
        Permission::Monitor => identity.monitor,
        Permission::Admin => identity.admin,
    };
    let detail = match permission {
        Permission::Own => "insufficient scope: this call requires `service` for another user",
        Permission::Token | Permission::Service | Permission::Erasure => {
            "insufficient scope: this call requires `service`"
        }
        Permission::Monitor => {
            "insufficient scope: this call requires `admin`, or `monitor` from a key that has it in its scopes"
        }
        Permission::Admin => "insufficient scope: this call requires `admin`",
    };
    if is_allowed { Ok(()) } else { Err(Problem::new(Code::Forbidden, detail)) }
}

/// Whose share of the upload budget the requests and frames of `identity` count against.
pub(crate) fn uploader_of(identity: &Identity) -> Uploader {
    if identity.service { Uploader::Service(identity.user.clone()) } else { Uploader::User(identity.user.clone()) }
}

/// Rejects a token that may not act as its user: it has only `monitor`, or its key denies all its scopes.
pub(crate) fn require_user_scope(identity: &Identity) -> Result<(), Problem> {
    const DETAIL: &str = "insufficient scope: the key that signed the token grants none of the token's scopes; add them to the \
                          key's scopes in auth.keys";
    const MONITOR: &str =
        "insufficient scope: `monitor` permits only reading the cluster's status, statistics, events and metrics";
    if identity.own {
        return Ok(());
    }
    Err(Problem::new(Code::Forbidden, if identity.monitor { MONITOR } else { DETAIL }))
}

/// Checks the token, the scope and, with `typed`, the content type. Then applies the token's groups.
async fn admit(
    api: &Api,
    parts: &Parts,
    caller: &Caller,
    permission: Permission,
    typed: Option<ContentTypeCheck>,
) -> Result<Arc<Identity>, Problem> {
    let identity = auth::authenticate(&api.options().keys, &parts.headers).await?;
    api.callers().count_request(&identity);
    crate::telemetry::waits::record_caller(&identity);
    let authorized = authorize(parts, &identity, permission);
    if let Some(entry) = parts.extensions.get::<AuditEntry>() {
        entry.set_caller(&identity, authorized.is_ok());
    }
    api.token_checker().begin(api.service(), caller, identity.user_token()).await?;
    authorized?;
    if let Some(typed) = typed {
        typed(parts)?;
    }
    // All CLI commands have one subject, and a limit on an import must not lock the operator out.
    if !matches!(permission, Permission::Admin | Permission::Monitor)
        && parts.extensions.get::<ServiceLimitExemption>().is_none()
    {
        api.rates().service(&identity)?;
    }
    match api.service().admit_client() {
        Ok(()) => api.sync_claims(caller, &identity).await?,
        // Storing the claims would create the operator's user, whom the restore would then skip.
        Err(_) if matches!(permission, Permission::Admin | Permission::Monitor) => {}
        Err(_) if permission == Permission::Erasure && identity.admin => {}
        Err(error) => return Err(error.into()),
    }
    Ok(identity)
}

/// Checks the content type of a body.
type ContentTypeCheck = fn(&Parts) -> Result<(), Problem>;

fn is_unencoded(parts: &Parts) -> bool {
    header_list::members(&parts.headers, &header::CONTENT_ENCODING).all(|e| e.eq_ignore_ascii_case("identity"))
}

fn require_octet_stream(parts: &Parts) -> Result<(), Problem> {
    let bytes = parts.headers.get(header::CONTENT_TYPE).is_some_and(|t| t.as_bytes() == BYTES.as_bytes());
    if is_unencoded(parts) && bytes {
        Ok(())
    } else {
        Err(Problem::new(
            Code::UnsupportedMediaType,
            "the body must be application/octet-stream, without a Content-Encoding",
        ))
    }
}

/// Requires a JSON body in UTF-8.
fn typed(parts: &Parts) -> Result<(), Problem> {
    let plain = is_unencoded(parts);
    let json = parts.headers.get(header::CONTENT_TYPE).and_then(|t| t.to_str().ok()).is_some_and(|value| {
        let mut pieces = value.split(';').map(str::trim);
        let essence = pieces.next().unwrap_or("");
        essence.eq_ignore_ascii_case("application/json")
            && pieces.all(|p| match p.split_once('=') {
                Some((name, set)) if name.eq_ignore_ascii_case("charset") => {
                    set.trim_matches('"').eq_ignore_ascii_case("utf-8")
                }
                _ => true,
            })
    });
    if plain && json {
        Ok(())
    } else {
        Err(Problem::new(
            Code::UnsupportedMediaType,
            "the body must be application/json in UTF-8, without a Content-Encoding",
        ))
    }
}

pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> HandlerResult {
    let mut bytes = Vec::with_capacity(RESPONSE_CAPACITY_BYTES);
    serde_json::to_writer(&mut bytes, body).map_err(|e| {
        tracing::error!(error = %e, "cannot serialize a response");
        Problem::new(Code::Internal, "internal error")
    })?;
    Ok(json_bytes(status, bytes))
}

/// A response whose JSON is encoded already.
pub(crate) fn json_bytes(status: StatusCode, bytes: Vec<u8>) -> Response {
    const JSON: HeaderValue = HeaderValue::from_static("application/json");
    let mut response = Response::new(Body::from(bytes));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, JSON);
    response
}

/// A response without a body.
pub(crate) fn no_content() -> HandlerResult {
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Logs that the service returned the wrong type of response for the call, and returns an internal error.
pub(crate) fn unexpected(what: &impl std::fmt::Debug) -> Problem {
    tracing::error!(response = ?what, "unexpected response from the presence service");
    Problem::new(Code::Internal, "internal error")
}
