//! A proxy to a server that reads from it only as fast as a test says, so that the server has a slow reader.

use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    time::timeout,
};

/// The receive buffer towards the server in bytes. It is small, so that the kernel cannot read ahead.
const TINY_BUFFER: u32 = 4 * 1_024;

/// How a slow reader reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speed {
    /// As fast as it can.
    Full,
    /// One byte a second.
    ByteASecond,
    /// Nothing at all.
    Nothing,
}

/// The address of a new proxy to `server`. Its connections end when the sender of `speed` is dropped.
///
/// # Panics
/// If no port is free.
pub async fn throttled_proxy(server: String, speed: watch::Receiver<Speed>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(forward(near, server.clone(), speed.clone()));
        }
    });
    address
}

async fn forward(near: TcpStream, server: String, mut speed: watch::Receiver<Speed>) {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(TINY_BUFFER).expect("a small buffer");
    let Ok(far) = socket.connect(server.parse().expect("an address")).await else { return };
    let ((mut from_near, mut to_near), (mut from_far, mut to_far)) = (near.into_split(), far.into_split());
    let sending = tokio::spawn(async move { copy(&mut from_near, &mut to_far).await });
    let mut piece = [0; 4_096];
    loop {
        let now = *speed.borrow_and_update();
        let room = if now == Speed::Full { piece.len() } else { 1 };
        let read = tokio::select! {
            read = from_far.read(&mut piece[..room]), if now != Speed::Nothing => read.unwrap_or(0),
            changed = speed.changed() => match changed {
                Ok(()) => continue,
                Err(_) => break,
            },
        };
        if read == 0 || to_near.write_all(&piece[..read]).await.is_err() {
            break;
        }
        if now == Speed::ByteASecond {
            let _ = timeout(Duration::from_secs(1), speed.wait_for(|s| *s != Speed::ByteASecond)).await;
        }
    }
    sending.abort();
}
