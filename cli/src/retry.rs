//! Repeats a request that the server cannot serve at the moment.

use rollcall_client::ClientError;
use std::time::Duration;

/// How many times a failed request is retried, and the delay before each retry. Together they outlast a failover.
const RETRIES_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Repeats a request after transient errors.
pub(crate) async fn with_retries<T, F: Future<Output = Result<T, ClientError>>>(
    request: impl Fn() -> F,
) -> Result<T, ClientError> {
    for _ in 0..RETRIES_MAX {
        match request().await {
            Err(error) if is_transient(&error) => tokio::time::sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
    request().await
}

/// Whether the same request may succeed later.
fn is_transient(error: &ClientError) -> bool {
    match error {
        ClientError::Refused { status, .. } => matches!(status, 429 | 503),
        ClientError::CutOff { .. } => true,
        _ => false,
    }
}
