//! A client with the timeouts, pings and backoff of the JavaScript client 0.3.0 (`src/connection.ts`), when that has one URL.

use super::{
    super::sockets::lock,
    clients::{Client, Received},
    dialer::{Failure, Socket, next_text, take_turn},
    round::Round,
};
use futures::SinkExt as _;
use rollcall_client::fraction;
use std::{convert::Infallible, time::Duration};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, sleep, timeout},
};
use tokio_tungstenite::tungstenite::Utf8Bytes;

const SILENCE: Duration = Duration::from_secs(5);
// The library adds 250 ms to each of these three, for frames that are pending.
const PONG_MAX: Duration = Duration::from_millis(4_250);
const HANDSHAKE_MAX: Duration = Duration::from_millis(5_250);
const SLOW_MAX: Duration = Duration::from_millis(20_250);
const WAIT_AFTER_TIMEOUT: Duration = Duration::from_secs(1);
const WAIT: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
#[error("the {0} timed out")]
struct TimedOut(&'static str);

/// The earlier failures, which decide the timeouts and the backoff.
#[derive(Default)]
struct Timers {
    /// Since the last snapshot, as is `slow_handshake`.
    failures: u32,
    slow_handshake: bool,
    missed_pong: bool,
}

impl Timers {
    async fn handshake<T>(&mut self, opening: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let opened = timeout(if self.slow_handshake { SLOW_MAX } else { HANDSHAKE_MAX }, opening).await;
        self.slow_handshake |= opened.is_err();
        opened.map_err(|_| TimedOut("handshake"))?
    }

    /// Pings if no frame arrives within `silence`.
    async fn next_frame(&mut self, socket: &mut Socket, silence: Duration) -> Result<Utf8Bytes, Failure> {
        if let Ok(frame) = timeout(silence, next_text(socket)).await {
            return frame;
        }
        socket.send(r#"{"type":"ping","id":2}"#.into()).await?;
        let limit = if self.missed_pong && self.failures > 0 { SLOW_MAX } else { PONG_MAX };
        let frame = timeout(limit, next_text(socket)).await;
        self.missed_pong |= frame.is_err();
        frame.map_err(|_| TimedOut("ping"))?
    }

    /// Counts a failure, and returns the longest wait before the next attempt.
    fn back_off(&mut self, cause: &Failure) -> Duration {
        let first = if cause.is::<TimedOut>() { WAIT_AFTER_TIMEOUT } else { WAIT };
        let longest = (first * 2_u32.saturating_pow(self.failures)).min(WAIT_MAX);
        self.failures += 1;
        longest
    }
}

struct Connection<'a> {
    client: &'a mut Client,
    round: &'a Round,
    permit: Option<OwnedSemaphorePermit>,
    timers: Timers,
    has_snapshot: bool,
}

pub(super) async fn stay_connected(client: &mut Client, round: &Round, permit: Option<OwnedSemaphorePermit>) {
    // The drop that began a storm was the first failure.
    let timers = Timers { failures: round.storm.is_some().into(), ..Timers::default() };
    let mut connection = Connection { client, round, permit, timers, has_snapshot: false };
    loop {
        let Err(cause) = connection.run().await;
        sleep(connection.on_lost(&cause)).await;
    }
}

impl Connection<'_> {
    /// Connects, and reads until the connection is lost.
    async fn run(&mut self) -> Result<Infallible, Failure> {
        let (mut socket, mut text) = self.open().await?;
        let welcomed = Instant::now();
        loop {
            // An error with an ID concerns only its request.
            let is_ignored = text.starts_with(r#"{"type":"error""#) && !text.contains(r#""id":null"#);
            let received = if is_ignored { Received::Other } else { self.client.receive(self.round, &text)? };
            // It would keep the read buffer from being reused.
            drop(text);
            match received {
                Received::Welcome => {
                    socket.send(r#"{"type":"track_contacts","id":1}"#.into()).await?;
                    socket.send(r#"{"type":"watch","contacts":{},"more":false}"#.into()).await?;
                }
                Received::EndOfSnapshot if !self.has_snapshot => {
                    (self.has_snapshot, self.permit) = (true, None);
                    (self.timers.failures, self.timers.slow_handshake) = (0, false);
                    lock(&self.round.counts).connected += 1;
                }
                Received::Pong => self.timers.missed_pong = false,
                _ => {}
            }
            let until_server_ping = |ms| Duration::from_millis(ms - welcomed.elapsed().as_millis() as u64 % ms);
            let ping_ms = self.client.dialer.options.ping_ms.filter(|_| self.has_snapshot);
            text = self.timers.next_frame(&mut socket, ping_ms.map_or(SILENCE, until_server_ping)).await?;
        }
    }

    /// Returns the socket and its first frame.
    async fn open(&mut self) -> Result<(Socket, Utf8Bytes), Failure> {
        let Client { user, token, dialer, .. } = &*self.client;
        let ping = dialer.options.ping_ms.map(|ms| format!("&ping_ms={ms}")).unwrap_or_default();
        let query = format!("device=web{}&watch=none&setting=true{ping}", self.client.resume_parameter());
        let header = ("sec-websocket-protocol", format!("rollcall.v1, bearer.{token}"));
        take_turn().await;
        // Boxed, so that connected clients do not keep its memory.
        let opening = Box::pin(async {
            let mut socket = dialer.open(*user, self.round, &query, header).await?;
            let first = next_text(&mut socket).await?;
            Ok((socket, first))
        });
        self.timers.handshake(opening).await
    }

    /// Returns the wait before the next attempt.
    fn on_lost(&mut self, cause: &Failure) -> Duration {
        if std::mem::take(&mut self.has_snapshot) {
            self.client.note_failure(cause);
            let mut counts = lock(&self.round.counts);
            counts.connected -= 1;
            if cause.is::<TimedOut>() {
                counts.timed_out += 1;
            } else {
                counts.dropped += 1;
            }
        } else {
            self.client.count_failed_attempt(self.round, cause);
        }
        let backoff = self.timers.back_off(cause).mul_f64(fraction());
        self.client.retry_after.take().unwrap_or(backoff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio_tungstenite::tungstenite::protocol::Role;

    #[tokio::test(start_paused = true)]
    async fn the_handshake_timeout_grows_after_a_timeout_and_the_backoff_doubles() {
        let mut timers = Timers::default();
        for expected in [(5, 1), (20, 2), (20, 4)] {
            let started = Instant::now();
            let cause = timers.handshake::<()>(std::future::pending()).await.unwrap_err();
            assert_eq!((started.elapsed().as_secs(), timers.back_off(&cause).as_secs()), expected);
        }
        assert_eq!([(); 2].map(|()| timers.back_off(&"reset".into()).as_secs()), [40, 60]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_ping_timeout_grows_after_a_timeout() {
        let (near, _silent) = tokio::io::duplex(1_024);
        let mut socket = Socket::from_raw_socket(Box::new(near), Role::Client, None).await;
        let mut timers = Timers::default();
        for expected in [(5 + 4, 1), (5 + 20, 2)] {
            let started = Instant::now();
            let cause = timers.next_frame(&mut socket, SILENCE).await.unwrap_err();
            assert_eq!((started.elapsed().as_secs(), timers.back_off(&cause).as_secs()), expected);
        }
    }
}
