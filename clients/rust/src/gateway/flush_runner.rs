//! Runs the flushes of closed streams: waits for the connection's response, and falls back to HTTP.

use super::{
    calls::{ManualStatus, complete},
    error::GatewayError,
    flush::Flush,
    table::Shared,
};
use crate::{
    Client, ClientError, Server, TokenSource,
    last_status::{self, ATTEMPT_TIMEOUT, FLUSH_TIMEOUT},
};
use futures::{StreamExt as _, stream::poll_fn};
use std::sync::{Arc, OnceLock};
use tokio::{
    sync::{Semaphore, mpsc},
    time::timeout,
};

/// Flushes that use HTTP at a time. Each takes a connection.
const HTTP_FLUSHES_MAX: usize = 64;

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
