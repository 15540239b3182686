//! Sets the status that was pending at a close. It uses HTTP, because a connection would open a session.

use crate::{
    Client, ClientError, ManualStatus,
    seen_status::{self, SeenStatus},
};
use serde_json::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a close waits for the server: long enough for a failover, and short enough for a shutdown.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of one request, which leaves time to try other nodes.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Tries the nodes in turn until the outcome is final, so the caller must set a deadline. Fails with `revoked` for a deleted user.
/// With `seen`, it fails with `conflict` if the status was changed elsewhere.
pub(crate) async fn write(
    clients: &[Client],
    user: &str,
    setting: &Value,
    mut seen: Option<&mut SeenStatus>,
) -> Result<(), ClientError> {
    for client in clients.iter().cycle() {
        match attempt(client, user, setting, seen.as_deref_mut()).await {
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

async fn attempt(
    client: &Client,
    user: &str,
    setting: &Value,
    seen: Option<&mut SeenStatus>,
) -> Result<(), ClientError> {
    if bounded(client.is_deleted(user)).await? {
        return Err(ClientError::Refused {
            status: 404,
            code: "revoked".into(),
            detail: "the user was deleted".into(),
        });
    }
    let path = format!("/v1/users/{user}/status");
    if let Some(seen) = seen {
        let body = bounded(client.get(&path)).await?;
        seen.received(*ManualStatus::from_frame(&body).ok_or_else(unconfirmed)?);
        if seen.has_conflict() {
            return Err(seen_status::conflict());
        }
        seen.sent(setting);
    }
    bounded(client.put(&path, setting)).await.map(drop)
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
