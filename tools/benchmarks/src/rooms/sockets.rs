//! Members who are only counted, in a process of their own: a process may not have as many files open as a machine.
//!
//! Each has a socket that nothing but counts the bytes, since a client that reads them would cost more than the server. The process is led
//! through its standard input: a line with the secret that signs tokens, then lines with the number of members who join next. It prints how
//! many sockets are open, and at the end how many were lost.

use super::counted::ROOM;
use futures::{StreamExt, future, stream};
use rollcall_tests::Endpoints;
use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Semaphore, mpsc},
    time::{sleep, timeout},
};

/// How many sockets are opened at the same time.
const OPENED_AT_ONCE: usize = 64;
/// How often a refused or broken connection is tried again, the pause before that, and how long one try may take.
const TRIES: usize = 60;
const AGAIN: Duration = Duration::from_secs(1);
const OPENING_MAX: Duration = Duration::from_secs(30);

/// The frame that joins the room, masked by zeros.
fn join_frame() -> Vec<u8> {
    let text = format!(r#"{{"type":"join","room":"{ROOM}","listed":false}}"#);
    let length = u8::try_from(text.len()).ok().filter(|length| *length < 126).expect("a short frame");
    [&[0x81, 0x80 | length, 0, 0, 0, 0][..], text.as_bytes()].concat()
}

/// Opens a connection with a session, and waits for the welcome.
async fn open(node: SocketAddr, token: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(node).await?;
    let request = format!(
        "GET /v1/connect?watch=none HTTP/1.1\r\nHost: {node}\r\nAuthorization: Bearer {token}\r\n\
         Connection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    while !String::from_utf8_lossy(&answer).contains(r#""welcome""#) {
        if stream.read_buf(&mut answer).await? == 0 || !answer.starts_with(b"HTTP/1.1 101") {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
    }
    Ok(stream)
}

async fn open_in_the_end(node: SocketAddr, token: String) -> Option<TcpStream> {
    for _ in 0..TRIES {
        if let Ok(Ok(stream)) = timeout(OPENING_MAX, open(node, &token)).await {
            return Some(stream);
        }
        sleep(AGAIN).await;
    }
    None
}

/// Joins the room when there is a turn, and reads until the connection ends.
async fn stay(mut stream: TcpStream, turns: Arc<Semaphore>, lost: Arc<AtomicUsize>) {
    let (mut piece, mut is_in) = ([0; 1_024], false);
    loop {
        let went_on = tokio::select! {
            turn = turns.acquire(), if !is_in => {
                turn.expect("turns never end").forget();
                is_in = true;
                stream.write_all(&join_frame()).await.is_ok()
            }
            read = stream.read(&mut piece) => read.is_ok_and(|read| read > 0),
        };
        if !went_on {
            lost.fetch_add(1, Ordering::Relaxed);
            return;
        }
    }
}

/// The lines of the standard input.
fn lines() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(16);
    thread::spawn(move || io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.blocking_send(line)));
    lines
}

/// Opens a socket at `node` for each of `count` users, numbered from `first`, and does what the standard input says until it ends.
pub(crate) async fn run(node: SocketAddr, first: usize, count: usize) {
    let mut orders = lines();
    let secret = orders.recv().await.expect("a secret");
    let endpoints = Endpoints::new(vec![node.to_string()], &secret);
    let opening =
        (first..first + count).map(|number| open_in_the_end(node, endpoints.room_token(&format!("counted-{number}"))));
    let sockets: Vec<TcpStream> =
        stream::iter(opening).buffer_unordered(OPENED_AT_ONCE).filter_map(future::ready).collect().await;
    println!("{}", sockets.len());
    let (turns, lost) = (Arc::new(Semaphore::new(0)), Arc::<AtomicUsize>::default());
    sockets.into_iter().for_each(|socket| drop(tokio::spawn(stay(socket, turns.clone(), lost.clone()))));
    while let Some(joining) = orders.recv().await {
        turns.add_permits(joining.parse().expect("a number"));
    }
    println!("{}", lost.load(Ordering::Relaxed));
}
