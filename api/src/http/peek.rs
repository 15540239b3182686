//! Examines a socket without reading from it.

use futures::FutureExt as _;
use std::{future::poll_fn, mem::MaybeUninit};
use tokio::{
    io::{Interest, ReadBuf},
    net::TcpStream,
};

/// The longest handshake that is recognized, bytes: enough for a large token and cookies.
const PEEK_BYTES: usize = 16 * 1_024;

/// Waits for the first bytes, and returns whether they are a user's complete WebSocket handshake. They stay in the socket.
pub(crate) async fn starts_with_handshake(tcp: &TcpStream) -> bool {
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
pub(crate) async fn closed(tcp: &TcpStream) {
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
    use futures::poll;
    use std::{pin::pin, time::Duration};
    use tokio::{io::AsyncWriteExt as _, net::TcpListener, task::yield_now, time::timeout};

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
