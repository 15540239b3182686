//! Sends the status that is pending when a stream closes: before its `close` frame if it is open, and otherwise over HTTP.

use super::{
    calls::{ManualStatus, Reply, complete},
    error::GatewayError,
    table::{Shared, send_entry},
};
use crate::{
    Client, ClientError, Frame, Server, TokenSource,
    last_status::{self, ATTEMPT_TIMEOUT, FLUSH_TIMEOUT},
};
use futures::{StreamExt as _, stream::poll_fn};
use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, OnceLock},
};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::timeout,
};

/// Above the ids of a stream's other frames.
const FLUSH_ID: u64 = 1 << 52;
/// Flushes that use HTTP at a time. Each takes a connection.
const HTTP_FLUSHES_MAX: usize = 64;

struct Flush {
    number: u64,
    user: String,
    status: ManualStatus,
    replies: Vec<Reply>,
    /// Its sender is dropped if the connection cannot provide a final response.
    response: oneshot::Receiver<Result<(), GatewayError>>,
    /// Its sender is dropped if the user sets a newer status.
    superseded: oneshot::Receiver<()>,
}

/// The running flushes, as the table of streams sees them. There is one per user at most.
#[derive(Default)]
pub(super) struct Flushes {
    started: Option<mpsc::UnboundedSender<Flush>>,
    by_user: HashMap<String, (u64, oneshot::Sender<()>)>,
    responses: HashMap<u64, Reply>,
    last_order: u64,
    /// Entries of a `send` frame, which must precede the `close` frames.
    pub(super) entries: VecDeque<String>,
}

impl Flushes {
    /// Returns the order of a user's new status, and stops the retries of an older one.
    pub(super) fn supersede(&mut self, user: &str) -> u64 {
        self.by_user.remove(user);
        self.last_order += 1;
        self.last_order
    }

    pub(super) fn start(&mut self, number: u64, user: &str, status: ManualStatus, replies: Vec<Reply>, is_open: bool) {
        let is_newest = self.by_user.get(user).is_none_or(|(order, _)| *order < status.order);
        let Some(started) = self.started.as_ref().filter(|_| is_newest) else { return };
        let ((respond, response), (keep, superseded)) = (oneshot::channel(), oneshot::channel());
        self.by_user.insert(user.to_owned(), (status.order, keep));
        if is_open {
            self.entries.push_back(send_entry(number, &status.frame(FLUSH_ID)));
            self.responses.insert(number, respond);
        }
        // If the runtime has stopped, the calls fail with `closed`.
        let _ = started.send(Flush { number, user: user.to_owned(), status, replies, response, superseded });
    }

    pub(super) fn handle_frame(&mut self, number: u64, text: &str) {
        if self.responses.contains_key(&number)
            && let Ok(frame) = Frame::read(text)
            && frame.id == Some(FLUSH_ID)
        {
            self.respond(number, frame.retry_delay().is_none().then(|| GatewayError::check(&frame)));
        }
    }

    /// Without a final result, the flush continues over HTTP.
    pub(super) fn respond(&mut self, number: u64, result: Option<Result<(), GatewayError>>) {
        if let (reply, Some(result)) = (self.responses.remove(&number), result) {
            complete(reply, &result);
        }
    }

    pub(super) fn disconnected(&mut self) {
        (self.entries, self.responses) = Default::default();
    }

    /// Starts no further flush.
    pub(super) fn end(&mut self) {
        self.started = None;
    }

    pub(super) fn awaits_response(&self) -> bool {
        !self.responses.is_empty()
    }
}

/// Returns the future that runs a gateway's flushes. It completes after the gateway and all of them have ended.
pub(super) fn run(shared: Arc<Shared>, servers: Vec<Server>, tokens: Arc<dyn TokenSource>) -> impl Future<Output = ()> {
    let (started, mut flushes) = mpsc::unbounded_channel();
    shared.lock().flushes.started = Some(started);
    let runner =
        Runner { shared, servers, tokens, clients: OnceLock::new(), permits: Semaphore::new(HTTP_FLUSHES_MAX) };
    async move { poll_fn(|context| flushes.poll_recv(context)).for_each_concurrent(None, |flush| runner.run(flush)).await }
}

struct Runner {
    shared: Arc<Shared>,
    servers: Vec<Server>,
    tokens: Arc<dyn TokenSource>,
    clients: OnceLock<Vec<Client>>,
    permits: Semaphore,
}

impl Runner {
    async fn run(&self, Flush { number, user, status, replies, response, superseded }: Flush) {
        let result = timeout(FLUSH_TIMEOUT, async {
            if let Ok(Ok(result)) = timeout(ATTEMPT_TIMEOUT, response).await {
                return result;
            }
            self.shared.lock().flushes.respond(number, None);
            tokio::select! {
                biased;
                _ = superseded => Err(GatewayError::closed()),
                result = Box::pin(self.write(&user, &status)) => result,
            }
        });
        complete(replies, &result.await.unwrap_or_else(|_| Err(GatewayError::closed())));
        let by_user = &mut self.shared.lock().flushes.by_user;
        if by_user.get(&user).is_some_and(|(order, _)| *order == status.order) {
            by_user.remove(&user);
        }
    }

    async fn write(&self, user: &str, status: &ManualStatus) -> Result<(), GatewayError> {
        let _permit = self.permits.acquire().await;
        let client = |server: &Server| Client::with_source(server.clone(), self.tokens.clone()).ok();
        let clients = self.clients.get_or_init(|| self.servers.iter().filter_map(client).collect());
        last_status::write(clients, user, &status.setting).await.map_err(|error| match error {
            ClientError::Refused { code, .. } if code == "revoked" => GatewayError::Closed(code),
            ClientError::Refused { code, detail, .. } => GatewayError::Rejected { code, detail },
            ClientError::Unauthenticated { detail } => {
                GatewayError::Rejected { code: "unauthenticated".into(), detail }
            }
            _ => GatewayError::closed(),
        })
    }
}
