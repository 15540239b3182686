//! Sets the status that was pending at a close. It uses HTTP, because a connection would open a session.

use crate::{Client, ClientError};
use serde_json::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a close waits for the server: long enough for a failover, and short enough for a shutdown.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of one request, which leaves time to try other nodes.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Tries the nodes in turn until the outcome is final, so the caller must set a deadline. Fails with `revoked` for a deleted user.
pub(crate) async fn write(clients: &[Client], user: &str, setting: &Value) -> Result<(), ClientError> {
    for client in clients.iter().cycle() {
        match attempt(client, user, setting).await {
            result if result.as_ref().err().is_none_or(is_final) => return result,
            _ => sleep(RETRY_DELAY).await,
        }
    }
    Err(unconfirmed())
}

pub(crate) fn unconfirmed() -> ClientError {
    let detail = "the server did not confirm the status before the close: set it again".into();
    ClientError::Refused { status: 503, code: "closed".into(), detail }
}

async fn attempt(client: &Client, user: &str, setting: &Value) -> Result<(), ClientError> {
    if bounded(client.is_deleted(user)).await? {
        return Err(ClientError::Refused {
            status: 404,
            code: "revoked".into(),
            detail: "the user was deleted".into(),
        });
    }
    bounded(client.put(&format!("/v1/users/{user}/status"), setting)).await.map(drop)
}

async fn bounded<T>(request: impl Future<Output = Result<T, ClientError>>) -> Result<T, ClientError> {
    timeout(ATTEMPT_TIMEOUT, request).await.unwrap_or_else(|_| Err(unconfirmed()))
}

fn is_final(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { status, .. } => !matches!(status, 408 | 429 | 500..),
        ClientError::Unauthenticated { .. } => true,
        _ => false,
    }
}
