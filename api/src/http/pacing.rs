//! Paces WebSocket handshakes and disconnects, which come by the thousands when a load balancer restarts.
//!
//! The runtime has no priorities, so Raft and requests would wait behind all of them. Here only a few proceed per pass through the run
//! queue. That sets no rate: a node with nothing else to do handles them at full speed.

use futures::FutureExt as _;
use std::{future::poll_fn, mem::MaybeUninit, time::Duration};
use tokio::{
    io::{Interest, ReadBuf},
    net::TcpStream,
    runtime::Handle,
    sync::Semaphore,
    task::yield_now,
    time::timeout,
};

/// Disconnects that a worker handles per pass: a millisecond or two.
const DISCONNECTS_PER_WORKER: usize = 32;
/// Handshakes that a worker takes from each queue per pass: about a millisecond of parsing and token checks.
const HANDSHAKES_PER_WORKER: usize = 8;
/// When a handshake moves to the queue of late ones. In one long queue, each client would get its turn just as it gives up.
const LATE_AFTER: Duration = Duration::from_secs(1);
/// The longest handshake that is recognized, bytes: enough for a large token and cookies.
const PEEK_BYTES: usize = 16 * 1_024;

/// The queues of a node. Each entry has a connection slot, which limits their length.
#[derive(Debug)]
pub(crate) struct Pacer {
    steps: Semaphore,
    recent_handshakes: Semaphore,
    late_handshakes: Semaphore,
}

impl Pacer {
    pub(crate) fn new() -> Self {
        let workers = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Self {
            steps: Semaphore::new(DISCONNECTS_PER_WORKER * workers),
            recent_handshakes: Semaphore::new(HANDSHAKES_PER_WORKER * workers),
            late_handshakes: Semaphore::new(HANDSHAKES_PER_WORKER * workers),
        }
    }

    /// Waits until the caller may take one short step, such as closing a socket.
    pub(crate) async fn step(&self) {
        let _permit = self.steps.acquire().await;
        yield_now().await;
    }

    /// Whether late handshakes are queuing up.
    pub(super) fn is_backlogged(&self) -> bool {
        self.late_handshakes.available_permits() == 0
    }

    /// Waits until a handshake may be parsed. Returns `false` if its client has given up by then.
    ///
    /// Only a few handshakes at a time queue for a step, so disconnects go first. They free the file descriptors.
    pub(super) async fn handshake(&self, has_given_up: impl FnOnce() -> bool) -> bool {
        let permit = match timeout(LATE_AFTER, self.recent_handshakes.acquire()).await {
            Ok(permit) => permit.ok(),
            Err(_) => self.late_handshakes.acquire().await.ok().filter(|_| !has_given_up()),
        };
        self.step().await;
        permit.is_some()
    }
}

/// Waits for the first bytes, and returns whether they are a user's complete WebSocket handshake. They stay in the socket.
pub(super) async fn starts_with_handshake(tcp: &TcpStream) -> bool {
    let peeking = poll_fn(|cx| {
        let mut bytes = [MaybeUninit::uninit(); PEEK_BYTES];
        let mut head = ReadBuf::uninit(&mut bytes);
        let peeked = tcp.poll_peek(cx, &mut head);
        peeked.map(|_| head.filled().starts_with(b"GET /v1/connect") && head.filled().ends_with(b"\r\n\r\n"))
    });
    peeking.await
}

/// Whether the client has closed its side, even if data is unread.
pub(super) fn is_closed(tcp: &TcpStream) -> bool {
    matches!(tcp.ready(Interest::READABLE).now_or_never(), Some(Ok(ready)) if ready.is_read_closed())
}

/// Waits until the client has closed its side, even if data is unread. Only Linux reports that.
pub(super) async fn closed(tcp: &TcpStream) {
    // The socket is not registered for priority data, so this interest matches nothing but the close.
    #[cfg(target_os = "linux")]
    let _ = tcp.ready(Interest::PRIORITY).await;
    if !is_closed(tcp) {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{future::join_all, poll};
    use std::{pin::pin, sync::Arc};
    use tokio::{io::AsyncWriteExt as _, net::TcpListener, time::sleep};

    #[tokio::test]
    async fn other_tasks_overtake_a_burst_of_disconnects() {
        let pacer = Arc::new(Pacer::new());
        let disconnect = |pacer: Arc<Pacer>| tokio::spawn(async move { pacer.step().await });
        let burst: Vec<_> = std::iter::repeat_n(pacer, 5_000).map(disconnect).collect();
        for _ in 0..5 {
            tokio::spawn(async {}).await.unwrap();
        }
        let ahead = burst.iter().filter(|task| task.is_finished()).count();
        assert!(ahead < 1_000, "{ahead}");
        assert!(join_all(burst).await.iter().all(Result::is_ok));
    }

    #[tokio::test(start_paused = true)]
    async fn a_recent_handshake_overtakes_late_ones_and_abandoned_ones_are_dropped() {
        let (pacer, all) = (Pacer::new(), HANDSHAKES_PER_WORKER as u32);
        let recent = pacer.recent_handshakes.try_acquire_many(all).unwrap();
        let late = pacer.late_handshakes.try_acquire_many(all).unwrap();
        let mut waiting = pin!(join_all([false, true].map(|has_given_up| pacer.handshake(move || has_given_up))));
        assert!(poll!(&mut waiting).is_pending());
        sleep(LATE_AFTER * 2).await;
        assert!(poll!(&mut waiting).is_pending());
        drop(recent);
        assert!(pacer.handshake(|| false).await);
        drop(late);
        assert_eq!(waiting.await, [true, false]);
    }

    #[tokio::test]
    async fn complete_handshakes_and_closes_are_recognized_without_reading() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (request, expected) in [
            ("GET /v1/connect?resume=r HTTP/1.1\r\n\r\n", true),
            ("GET /v1/connect HTTP/1.1\r\n", false),
            ("GET /healthz HTTP/1.1\r\n\r\n", false),
        ] {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(request.as_bytes()).await.unwrap();
            let (tcp, _) = listener.accept().await.unwrap();
            assert_eq!((starts_with_handshake(&tcp).await, is_closed(&tcp)), (expected, false), "{request}");
            let mut closing = pin!(closed(&tcp));
            assert!(poll!(&mut closing).is_pending());
            drop(client);
            #[cfg(target_os = "linux")]
            timeout(Duration::from_secs(30), closing).await.unwrap();
            let closed = async {
                while !is_closed(&tcp) {
                    yield_now().await;
                }
            };
            timeout(Duration::from_secs(30), closed).await.unwrap();
        }
    }
}
