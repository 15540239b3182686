//! Empties a listener's backlog in batches. In the backlog, a health check would wait behind every client that reconnects.

use futures::FutureExt as _;
use std::{io, net::SocketAddr, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    task::{unconstrained, yield_now},
    time::Instant,
};

/// Connections that are accepted before other tasks run: about a millisecond, since their handshakes are [paced](crate::admission).
const BATCH: u64 = 64;
/// The same with TLS, where each costs a key exchange before its request is known.
const TLS_BATCH: u64 = 4;
/// The longest wait in the backlog that is assumed. A busy backlog turns over in seconds, even if it is not empty for minutes.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(5);

pub(super) struct Acceptor {
    listener: TcpListener,
    batch: u64,
    /// When the first connection was accepted since the backlog was last empty, and how many were.
    run: Option<(Instant, u64)>,
}

impl Acceptor {
    pub(super) fn new(listener: TcpListener, has_tls: bool) -> Self {
        Self { listener, batch: if has_tls { TLS_BATCH } else { BATCH }, run: None }
    }

    /// The next connection, and an estimate of its wait: for how long the backlog has not been empty.
    pub(super) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr, Duration)> {
        let (stream, peer) = match unconstrained(self.listener.accept()).now_or_never() {
            Some(accepted) => accepted?,
            None => {
                self.run = None;
                self.listener.accept().await?
            }
        };
        let (since, count) = self.run.get_or_insert_with(|| (Instant::now(), 0));
        *count += 1;
        Ok((stream, peer, since.elapsed().min(BACKLOG_WAIT_MAX)))
    }

    /// Lets other tasks run if a batch is complete.
    pub(super) async fn yield_if_due(&self) {
        if self.run.is_some_and(|(_, count)| count.is_multiple_of(self.batch)) {
            yield_now().await;
        }
    }
}
