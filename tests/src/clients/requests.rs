//! WebSocket requests on a connection that may be lost at any time.

use super::socket::{Delivered, Socket};
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::timeout;

/// Longer than a node waits for a home, so only a broken connection takes this long.
const RESPONSE_MAX: Duration = Duration::from_secs(20);

/// Sends a frame and returns its response. `None` if the connection is lost first.
pub async fn request(socket: &mut Socket, mut frame: Value) -> Option<Value> {
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    frame["id"] = json!(NEXT_ID.fetch_add(1, Ordering::Relaxed));
    socket.try_send(&frame).await.ok()?;
    let response = async {
        while let Delivered::Frame(received) = socket.next_patiently().await {
            if received["id"] == frame["id"] {
                return Some(received);
            }
        }
        None
    };
    timeout(RESPONSE_MAX, response).await.ok()?
}

/// Reads and discards frames for this long. Returns whether the connection is still open.
pub async fn idle(socket: &mut Socket, duration: Duration) -> bool {
    let until_closed = async { while let Delivered::Frame(_) = socket.next_patiently().await {} };
    timeout(duration, until_closed).await.is_err()
}
