//! Connects a gateway, and holds its leases until the connection ends. See docs/decisions/0032-gateways.md.

use super::{
    grant::{self, Granted},
    keeper::{Keeper, RECONNECT, poll_goodbye},
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{EPOCH_CONFIRMED_MS, EPOCH_WRITE_MS, HOME_POLL_MS, HOME_WAIT_MS},
        token,
    },
    edge::{
        connections::connection::LiveConnection,
        gateway_link::link::{GatewayLink, REPLACED},
        node::Node,
        outboxes::outbox::Outbox,
    },
    requests::gateways::ReadStreams,
    routing::majority,
    wire::gateway_report::GatewayReport,
};
use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use parking_lot::Mutex;
use rollcall_api::service::{
    ConnectedGateway, Connection, Disconnect, GatewayLease, GatewayRequest, GoodbyeReason, ServiceError,
};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{GatewayId, PartitionId, UnixMs, UserId, Viewer, gateway::Grant};
use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, timeout_at},
};

/// Only the same subject with the same resume token arrives at the same id.
fn gateway_id(subject: &UserId, resume: &str) -> GatewayId {
    GatewayId(token::hash(&format!("{subject} {resume}")).iter().fold(0, |id, byte| id << 8 | u64::from(*byte)))
}

pub(crate) async fn connect(node: &Arc<Node>, request: GatewayRequest) -> Result<ConnectedGateway, ServiceError> {
    node.admission.admit_connection()?;
    let (socket, deadline) =
        (SocketGuard::new(node, &request.subject)?, Instant::now() + Duration::from_millis(HOME_WAIT_MS));
    let (resume, Granted { grant, claims }) = resume_or_create(node, &request).await?;
    let (gateway, since) = (gateway_id(&request.subject, &resume), node.clock.unix_ms());
    node.gateways.insert((gateway, grant.epoch), GatewayReport { name: request.name.clone(), streams: 0, since });
    let (link, (reports, available)) =
        (Arc::new(GatewayLink::new(node.clone(), gateway, grant.epoch)), mpsc::channel(claims.len()));
    let mut leases = Leases { link: link.clone(), socket, held: Arc::default(), keepers: JoinSet::new(), available };
    for (partition, claim) in (0..).map(PartitionId).zip(claims) {
        let keeper = Keeper {
            link: link.clone(),
            partition,
            grant: grant.clone(),
            held: leases.held.clone(),
            available: reports.clone(),
        };
        leases.keepers.spawn(keeper.run(claim).boxed());
    }
    // A partition that only elects a leader fails no stream. If one is missing, the older connection's confirmation must run out.
    let deadline = deadline.max(Instant::now() + Duration::from_millis(EPOCH_CONFIRMED_MS + EPOCH_WRITE_MS));
    tokio::select! {
        biased;
        _ = leases.keepers.join_next() => return Err(REPLACED),
        _ = timeout_at(deadline, link.partitions.until(|all| all.iter().all(|state| state.is_available))) => {}
    }
    Ok(ConnectedGateway {
        gateway,
        name: request.name,
        resumed: grant != Grant::FIRST,
        resume,
        kept: std::iter::from_fn(|| leases.available.try_recv().ok()).flatten().collect(),
        node: node.registry.instance().node.clone(),
        unsynced_for: grant.unsynced_since.map(|at| Duration::from_millis(since.saturating_sub(at))),
        streams: link,
        lease: Box::new(leases),
    })
}

/// Also returns the resume token.
async fn resume_or_create(node: &Arc<Node>, request: &GatewayRequest) -> Result<(String, Granted), ServiceError> {
    if let Some(resume) = &request.resume {
        node.admit_growth(true)?;
        match grant::resume(node, gateway_id(&request.subject, resume)).await {
            Err(ServiceError::UnknownSession) => {}
            granted => return Ok((resume.clone(), granted?)),
        }
    }
    node.admit_growth(false)?;
    let resume = token::generate().map_err(|_| ServiceError::Internal)?.resume;
    let granted = grant::create(node, gateway_id(&request.subject, &resume)).await?;
    Ok((resume, granted))
}

/// The place of a gateway among the node's sockets.
struct SocketGuard {
    node: Arc<Node>,
    outbox: Arc<Outbox>,
    number: u64,
}

impl SocketGuard {
    fn new(node: &Arc<Node>, subject: &UserId) -> Result<Arc<Self>, ServiceError> {
        let outbox = Outbox::new(Viewer { user: subject.clone(), service: true });
        Ok(Arc::new(Self { number: node.registry.admit_gateway(&outbox)?, node: node.clone(), outbox }))
    }
}

impl Drop for SocketGuard {
    fn drop(&mut self) {
        self.node.registry.forget_gateway(self.number);
    }
}

/// The leases of a connected gateway.
struct Leases {
    link: Arc<GatewayLink>,
    socket: Arc<SocketGuard>,
    held: Arc<Mutex<Vec<LiveConnection>>>,
    keepers: JoinSet<(GoodbyeReason, u64)>,
    available: mpsc::Receiver<Vec<(i64, UserId)>>,
}

impl GatewayLease for Leases {
    fn poll_goodbye(&mut self, cx: &mut Context<'_>) -> Poll<(GoodbyeReason, u64)> {
        match self.keepers.poll_join_next(cx) {
            Poll::Ready(goodbye) => Poll::Ready(goodbye.and_then(Result::ok).unwrap_or(RECONNECT)),
            Poll::Pending => poll_goodbye(&self.socket.outbox, cx),
        }
    }

    fn poll_partition(&mut self, cx: &mut Context<'_>) -> Poll<Vec<(i64, UserId)>> {
        std::task::ready!(self.available.poll_recv(cx)).map_or(Poll::Pending, Poll::Ready)
    }

    fn record_contact(&mut self, at: UnixMs) {
        self.held.lock().iter_mut().for_each(|lease| lease.record_contact(at));
    }

    fn close(self: Box<Self>, ending: Disconnect) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (held, link, socket) = (std::mem::take(&mut *self.held.lock()), self.link.clone(), self.socket.clone());
            let (homes, gateway) = (link.node.homes.clone(), link.gateway);
            drop(self);
            // In a task of its own, because the caller does not wait long.
            let _ = spawn_boxed(release(link, socket, held, ending)).await;
            if ending == Disconnect::Closed && majority::lease(&homes, gateway).await == Ok(None) {
                for home in homes.partitions() {
                    let streams = || homes.request_partition(home.id(), ReadStreams { gateway, from: i64::MIN });
                    while streams().await.is_ok_and(|left| !left.is_empty()) {
                        sleep(Duration::from_millis(HOME_POLL_MS)).await;
                    }
                }
            }
        })
    }
}

/// Ends the leases, or starts their grace period. A connection that may have been replaced ends none.
async fn release(link: Arc<GatewayLink>, socket: Arc<SocketGuard>, held: Vec<LiveConnection>, mut ending: Disconnect) {
    if ending == Disconnect::Closed
        && !link.fence.is_newest().await
        && !injected_bugs::is_active(InjectedBug::ReplacedGatewayEndsSessions)
    {
        ending = Disconnect::Lost { last_contact: link.node.clock.unix_ms(), cause: None };
    }
    // Neither must be kept for as long as a partition is unavailable.
    let releasing = async move { drop((link, socket)) };
    futures::future::join(join_all(held.into_iter().map(|lease| Box::new(lease).close(ending))), releasing).await;
}

impl Drop for Leases {
    fn drop(&mut self) {
        self.link.node.gateways.remove(&(self.link.gateway, self.link.epoch));
    }
}
