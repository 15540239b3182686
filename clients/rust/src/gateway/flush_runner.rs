//! Runs the flushes of closed streams: waits for the connection's response, and falls back to HTTP.

use super::{
    calls::{LastStatus, complete},
    error::GatewayError,
    flush::Flush,
    table::Shared,
};
use crate::{
    Client, ClientError, Server, TokenSource,
    last_status::{self, ATTEMPT_TIMEOUT, FLUSH_TIMEOUT},
};
use futures::{FutureExt as _, StreamExt as _, stream::poll_fn};
use serde_json::Value;
use std::sync::{Arc, OnceLock};
use tokio::{
    sync::{Semaphore, mpsc},
    time::{Instant, timeout, timeout_at},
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
    async fn run(&self, Flush { number, user, last, response, superseded }: Flush) {
        let LastStatus { status, replies, fallback_replies } = last;
        let (deadline, superseded) = (Instant::now() + FLUSH_TIMEOUT, superseded.shared());
        let write = |setting| {
            let (stop, writing) = (timeout_at(deadline, superseded.clone()), Box::pin(self.write(&user, setting)));
            async move {
                tokio::select! {
                    biased;
                    _ = stop => Err(GatewayError::closed()),
                    result = writing => result,
                }
            }
        };
        let result = if let Ok(Ok(result)) = timeout(ATTEMPT_TIMEOUT, response).await {
            result
        } else {
            self.shared.lock().flushes.respond(number, None);
            write(&status.setting).await
        };
        let fallback_result = match (&result, &status.fallback) {
            (Err(GatewayError::Rejected { .. }), Some(invisible)) => write(invisible).await,
            _ => result.clone(),
        };
        self.shared.lock().finish_flush(&user, status.order);
        self.shared.writable.notify_one();
        complete(fallback_replies, &fallback_result);
        complete(replies, &result);
    }

    async fn write(&self, user: &str, setting: &Value) -> Result<(), GatewayError> {
        let _permit = self.permits.acquire().await;
        let client = |server: &Server| Client::with_source(server.clone(), self.tokens.clone()).ok();
        let clients = self.clients.get_or_init(|| self.servers.iter().filter_map(client).collect());
        last_status::write(clients, user, setting, None).await.map_err(|error| match error {
            ClientError::Refused { code, .. } if code == "revoked" => GatewayError::Closed(code),
            ClientError::Refused { code, detail, .. } => GatewayError::Rejected { code, detail },
            ClientError::Unauthenticated { detail } => {
                GatewayError::Rejected { code: "unauthenticated".into(), detail }
            }
            _ => GatewayError::closed(),
        })
    }
}
