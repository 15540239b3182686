//! The floor of all deliveries: one thread that writes the bytes of a notification to sockets that are ready, and does nothing else.

use super::subscribers::presence;
use crate::comparison::friend_graph::FriendGraph;
use rustix::time::{ClockId, clock_gettime};
use std::{
    io::Write as _,
    net::{TcpListener, TcpStream},
    thread,
    time::{Duration, Instant},
};
use tokio::{io::AsyncReadExt as _, task::JoinSet};

/// Writes a frame to each friend of one person after the other, `per_s` persons a second or, if it is 0, as many as possible. Returns the
/// CPU time for a frame.
pub(crate) async fn time_per_frame(crowd: &FriendGraph, per_s: usize, time: Duration) -> Duration {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    let mut readers = JoinSet::new();
    let mut sockets: Vec<TcpStream> = Vec::new();
    for _ in 0..crowd.people() {
        let mut reader = tokio::net::TcpStream::connect(address).await.expect("a connection");
        let (socket, _) = listener.accept().expect("a connection");
        socket.set_nodelay(true).expect("a socket");
        sockets.push(socket);
        readers.spawn(async move {
            let mut buffer = [0; 1_024];
            while reader.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
        });
    }
    let friends = crowd.friends.clone();
    let writing = tokio::task::spawn_blocking(move || write_frames(&mut sockets, &friends, per_s, time));
    writing.await.expect("no panic")
}

fn write_frames(sockets: &mut [TcpStream], friends: &[Vec<usize>], per_s: usize, time: Duration) -> Duration {
    /// A prime number, so that neighbours do not change in a row.
    const STRIDE: usize = 7_919;
    let (begun, before) = (Instant::now(), thread_time());
    let (mut frames, mut person) = (0, 0);
    for change in 0_u32.. {
        if per_s > 0 {
            let due = Duration::from_secs_f64(1.0 / per_s as f64) * change;
            thread::sleep(due.saturating_sub(begun.elapsed()));
        }
        if begun.elapsed() >= time {
            break;
        }
        person = (person + STRIDE) % friends.len();
        // The head of a WebSocket frame is four bytes long here.
        let frame =
            format!(r#"....{{"type":"presence","presences":[{}]}}"#, presence(person, begun.elapsed().as_micros()));
        for friend in &friends[person] {
            sockets[*friend].write_all(frame.as_bytes()).expect("a ready socket");
            frames += 1;
        }
    }
    (thread_time() - before) / frames.max(1)
}

/// The CPU time of this thread.
fn thread_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let [seconds, nanoseconds] = [time.tv_sec, time.tv_nsec].map(|n| u64::try_from(n).expect("a positive time"));
    Duration::from_secs(seconds) + Duration::from_nanos(nanoseconds)
}
