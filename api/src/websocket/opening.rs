//! Opens a user's connection and serves it, on either transport.

use super::{
    close_cause::CloseCause, connection_handle::ConnectionHandle, handler::ConnectionHandler, outbound,
    transport::Transport,
};
use crate::{
    admission::{rates::Cost, unclaimed::Unclaimed, uploads::Uploader},
    auth::token::Identity,
    context::{api::Api, request::uploader_of},
    http::{problem::Problem, query::Query},
    service::{Caller, ConnectRequest, GoodbyeReason, NewSession, ServiceError},
};
use rollcall_presence::{Activity, Device, SessionId};
use std::{sync::Arc, time::Duration};

/// The query parameters of both transports.
pub(super) const PARAMETERS: [&str; 8] =
    ["device", "watch", "session", "setting", "previous", "displace", "ping_ms", "activity"];
/// The longest resume token that is looked up, bytes. A longer one cannot be valid, so it opens a new session like any
/// unknown token.
pub(super) const RESUME_MAX_BYTES: usize = 256;
/// The shortest resume token that a client may propose. A shorter one cannot have 128 random bits.
const PROPOSED_RESUME_MIN_BYTES: usize = 22;
/// Proposes the token in `resume`.
const KEEP_RESUME: &str = "keep";
/// The base of the close codes for a rejected handshake. The HTTP status is added to it.
const REJECTED_CLOSE_BASE: u16 = 4_000;

/// A connection that a client has requested.
pub(super) struct Requested {
    identity: Arc<Identity>,
    request: ConnectRequest,
    ping_ms: u64,
}

/// A connection that the service has accepted.
pub(super) struct Admitted(Requested, Unclaimed);

impl Admitted {
    pub(super) fn uploader(&self) -> Uploader {
        uploader_of(&self.0.identity)
    }
}

fn is_proposable(resume: &str) -> bool {
    let is_url_safe = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (PROPOSED_RESUME_MIN_BYTES..=RESUME_MAX_BYTES).contains(&resume.len()) && resume.bytes().all(is_url_safe)
}

impl Requested {
    pub(super) fn parse(
        api: &Api,
        identity: Arc<Identity>,
        query: &Query,
        resume: Option<&str>,
        proposed_resume: Option<&str>,
    ) -> Result<Self, Problem> {
        let one_of = |name, yes, no| match query.get(name) {
            None => Ok(true),
            Some(value) if value == yes => Ok(true),
            Some(value) if value == no => Ok(false),
            Some(_) => Err(query.invalid(name, format_args!("must be {yes} or {no}"))),
        };
        let device = query.get("device").map(Device::new).transpose().map_err(|e| query.invalid("device", e.rule))?;
        let resume = resume.filter(|r| r.len() <= RESUME_MAX_BYTES).map(str::to_owned);
        let proposed_resume = match proposed_resume {
            Some(KEEP_RESUME) => resume.clone().filter(|it| is_proposable(it)),
            Some(it) if !is_proposable(it) => {
                return Err(Problem::invalid(
                    "proposed_resume",
                    "must be `keep`, or 22 to 256 characters from A-Z a-z 0-9 - _",
                ));
            }
            other => other.map(str::to_owned),
        };
        let previous =
            query.get("previous").map(SessionId::new).transpose().map_err(|e| query.invalid("previous", e.rule))?;
        let displaces_idle = query.flag("displace")?;
        let watch_contacts = one_of("watch", "contacts", "none")?;
        let activity = if one_of("activity", "active", "idle")? { Activity::Active } else { Activity::Idle };
        let session = if one_of("session", "true", "false")? {
            let device = device.unwrap_or_else(Device::unknown);
            Some(NewSession { device, resume, proposed_resume, activity, previous, displaces_idle })
        } else {
            None
        };
        let setting = query.get("setting").is_some() && one_of("setting", "true", "false")?;
        let presence = &api.options().presence;
        let ping_ms = query.integer("ping_ms", 0, u64::MAX)?.unwrap_or(0);
        let request = ConnectRequest {
            viewer: identity.viewer(),
            token: identity.user_token(),
            group_scope: identity.group_scope.clone(),
            session,
            watch_contacts,
            setting,
        };
        Ok(Self {
            identity,
            request,
            ping_ms: ping_ms.min(presence.max_ping_interval_ms).max(presence.ping_interval_ms),
        })
    }

    /// Opens the connection. `None` if the client's previous session was revoked.
    pub(super) async fn admit(self, api: &Api, caller: &Caller, queued: Duration) -> Result<Option<Admitted>, Problem> {
        let Self { identity, request, .. } = &self;
        api.rates().user(identity, Cost { contacts: request.watch_contacts, ..Cost::write(0) })?;
        api.sync_claims(caller, identity).await?;
        let connecting = api.admission().connecting_after(queued);
        let opened = api.service().connect_after(request.clone(), queued).await;
        connecting.finish();
        let opened = match opened {
            Err(ServiceError::UnknownSession) if request.session.as_ref().is_some_and(|it| it.previous.is_some()) => {
                None
            }
            opened => Some(Unclaimed::new(opened?)),
        };
        caller.mark_checked();
        Ok(opened.map(|opened| Admitted(self, opened)))
    }
}

/// Serves a connection until it ends. It is no `async fn`, which would keep its large arguments for as long.
pub(super) fn serve(api: &Api, mut transport: Transport, admitted: Option<Admitted>) -> impl Future<Output = ()> {
    let starting = Box::pin(async move {
        let Some(Admitted(Requested { identity, request, ping_ms }, opened)) = admitted else {
            transport.close_for(CloseCause::Goodbye(GoodbyeReason::Revoked, 0), api).await;
            return None;
        };
        let open = (api.options().connections.enter(), api.metrics().transports.enter(transport.kind()));
        let ((welcome, connection), handle) = (opened.claim(), ConnectionHandle::new(api.socket_writers().queue()));
        let (waker, backpressure) = (handle.clone().into(), handle.backpressure());
        let mut handler = Box::new(ConnectionHandler::new(
            api.clone(),
            transport,
            connection,
            identity,
            &request,
            waker,
            backpressure,
        ));
        let greeted = handler.send_welcome(&welcome, ping_ms).await;
        Some((open, handle, handler, greeted))
    });
    async move {
        let Some((open, handle, handler, greeted)) = starting.await else { return };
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
        drop(open);
    }
}

/// Sends the reason for a rejection in a frame.
pub(super) async fn reject(mut transport: Transport, problem: &Problem) {
    if transport.send(&mut outbound::error(None, problem)).await.is_ok() {
        transport.close(REJECTED_CLOSE_BASE + problem.code.status().as_u16(), problem.code.name()).await;
    }
}
