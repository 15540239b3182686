//! A client with an HTTP session. It sends each heartbeat to a random node, and sometimes closes its session or just disappears.

use super::workload::{ClientState, Workload};
use crate::lock;
use rollcall_api::service::{Caller, ServiceError};
use rollcall_presence::{Activity, Device, EndCause, Intent, SessionId, SessionSpec, UserId};
use std::{ops::Range, sync::Arc};

/// The pause between two heartbeats, ms.
const HEARTBEAT_MS: Range<u64> = 1_000..3_000;
/// The pause after a request that failed, ms.
const RETRY_MS: Range<u64> = 200..600;

/// A new session id, and the intent that opens it.
pub(super) fn new_session(workload: &Workload) -> (SessionId, Intent) {
    let (Ok(id), Ok(device)) = (SessionId::new(&format!("http{}", workload.unique())), Device::new("cli")) else {
        unreachable!("both are valid ids");
    };
    (id.clone(), SessionSpec::Http(id, device, Activity::Active.into()).into())
}

/// The intent that deletes a session.
pub(super) fn end_session(session: SessionId) -> Intent {
    Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: 0 }
}

/// Keeps sessions of `user` alive, one after the other. Never returns.
pub(super) async fn run(workload: Arc<Workload>, number: usize, user: UserId) {
    loop {
        workload.set_state(number, ClientState::Connecting);
        let ((session, open), sent) = (new_session(&workload), workload.world.now());
        if workload.write(&user, open).await {
            lock(&workload.liveness).heartbeat(&session, sent, workload.world.now());
            workload.set_state(number, ClientState::Heartbeating(session.clone()));
            keep_alive(&workload, &user, &session).await;
        }
        workload.pause(RETRY_MS).await;
    }
}

/// Returns when the client has given up the session, or has learned that it has ended.
async fn keep_alive(workload: &Arc<Workload>, user: &UserId, session: &SessionId) {
    let world = &workload.world;
    let mut is_acknowledged = true;
    loop {
        workload.pause(if is_acknowledged { HEARTBEAT_MS } else { RETRY_MS }).await;
        match world.rng.within(0..100) {
            _ if workload.is_quiet() || !is_acknowledged => {}
            0..3 => return world.note(format_args!("{user} abandons {session}")),
            3..5 => {
                lock(&workload.liveness).release_session(session, world.now());
                workload.write(user, end_session(session.clone())).await;
                return;
            }
            5..60 => {
                let (workload, user) = (Arc::clone(workload), user.clone());
                tokio::spawn(async move { workload.write_status(&user).await });
            }
            _ => {}
        }
        let sent = world.now();
        let response = match workload.any_server() {
            Some(server) => {
                server.call(server.service().heartbeat(&Caller::EXEMPT, user, session, Default::default(), None)).await
            }
            None => None,
        };
        world.note(format_args!("{user} sent a heartbeat of {session} at {sent} µs: {response:?}"));
        is_acknowledged = response == Some(Ok(()));
        if is_acknowledged {
            lock(&workload.liveness).heartbeat(session, sent, world.now());
        } else if response == Some(Err(ServiceError::UnknownSession)) {
            if !workload.commits().ended.contains_key(session) {
                world.record_violation("no-false-offline", format!("the live session {session} was reported as ended"));
            }
            return;
        }
    }
}
