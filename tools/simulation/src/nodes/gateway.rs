//! Carries a client's session as the stream of a gateway. Its lease is in every partition, whichever the user is in.

use super::{
    GRACE_MS, RETRY,
    workload::{Server, Workload},
};
use rollcall_api::service::{
    ConnectRequest, ConnectedGateway, Connection, GatewayRequest, ServiceError, StreamRequest,
};
use rollcall_presence::SessionId;
use std::{future::poll_fn, ops::Range, sync::atomic::Ordering};
use tokio::time::timeout;

/// The percentage of failed streams that are opened again on the same connection.
const RETRY_PERCENT: u64 = 80;
/// The percentage of resumes after which a gateway is slow to join its rooms again, as a large one is.
const SLOW_PERCENT: u64 = 40;
/// How long it then takes, ms: longer than a home waits for the members of sockets.
const SLOW_REJOIN_MS: Range<u64> = GRACE_MS..3 * GRACE_MS;
/// The same with a room webhook. Exits are also held during the pause of grace periods after a cluster start.
const SLOWEST_REJOIN_MS: Range<u64> = 5 * GRACE_MS..7 * GRACE_MS;

/// How long a slow socket takes to join again, ms, as if it waited for a token.
const SOCKET_REJOIN_MS: Range<u64> = 1_000..GRACE_MS;

/// When a gateway or a socket that has just resumed begins to join its rooms again, µs.
pub(super) fn draw_rejoin(workload: &Workload, is_gateway: bool) -> u64 {
    let world = &workload.world;
    if workload.is_quiet() || !(world.is_outage || world.rng.percent(SLOW_PERCENT)) {
        return 0;
    }
    workload.count("slow_rejoins");
    let takes_ms = match (is_gateway, &world.room_receiver) {
        (false, _) => SOCKET_REJOIN_MS,
        (true, None) => SLOW_REJOIN_MS,
        (true, Some(_)) => SLOWEST_REJOIN_MS,
    };
    let at = world.now() + world.rng.within(takes_ms) * 1_000;
    world.note(format_args!("the client joins again at {at} µs"));
    workload.last_rejoin.fetch_max(at, Ordering::SeqCst);
    at
}

/// What a client gets when it connects.
pub(super) struct Connected {
    pub(super) session: SessionId,
    pub(super) resumed: bool,
    pub(super) resume: Option<String>,
    pub(super) connection: Box<dyn Connection>,
    pub(super) gateway: Option<ConnectedGateway>,
}

pub(super) async fn connect(
    workload: &Workload,
    server: &Server,
    request: ConnectRequest,
) -> Result<Connected, ServiceError> {
    let (user, wanted) = (request.viewer.user, request.session.ok_or(ServiceError::Internal)?);
    let mut gateway = server
        .service()
        .connect_gateway(GatewayRequest { subject: user.clone(), name: None, resume: wanted.resume })
        .await?;
    let stream = StreamRequest {
        user,
        device: Some(wanted.device),
        activity: None,
        watch_contacts: request.watch_contacts,
        setting: false,
    };
    let (connection, is_new) = loop {
        match gateway.streams.clone().open(1, stream.clone()).await {
            // The user's partition may be back before this connection ends.
            Err(ServiceError::Unavailable { .. })
                if workload.world.rng.percent(RETRY_PERCENT)
                    && timeout(RETRY, poll_fn(|cx| gateway.lease.poll_goodbye(cx))).await.is_err() =>
            {
                workload.count("stream_retries");
            }
            opened => break opened?,
        }
    };
    workload.count("streams");
    let commits = workload.commits();
    let session =
        commits.opened.keys().find(|id| id.gateway() == Some(gateway.gateway) && !commits.ended.contains_key(*id));
    let session = session.ok_or(ServiceError::UnknownSession)?.clone();
    Ok(Connected {
        session,
        resumed: !is_new,
        resume: Some(gateway.resume.clone()),
        connection,
        gateway: Some(gateway),
    })
}
