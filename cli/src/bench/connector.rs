//! Connects a simulated user, and fails over to the next node when the connection is lost.

use rollcall_client::{Server, Socket, SocketError, SocketOptions};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// How long to keep trying to reconnect. A node restart takes less.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The nodes, and a user's token.
pub(super) struct Connector {
    pub(super) nodes: Arc<[Server]>,
    /// The index of the node to try next.
    pub(super) next: usize,
    pub(super) token: String,
}

impl Connector {
    /// Opens a socket at the next node.
    pub(super) async fn open(&mut self) -> Result<Socket, SocketError> {
        let server = &self.nodes[self.next % self.nodes.len()];
        self.next += 1;
        let options =
            SocketOptions { server, token: &self.token, device: None, contacts: true, session: true, resume: None };
        Ok(Socket::open(&options).await?.0)
    }

    /// Retries until a node accepts the connection.
    pub(super) async fn reconnect(&mut self) -> Result<Socket, SocketError> {
        let until = Instant::now() + RECONNECT_TIMEOUT;
        loop {
            match self.open().await {
                Err(_) if Instant::now() < until => sleep(RETRY_DELAY).await,
                opened => return opened,
            }
        }
    }
}
