//! The task of a gateway: its socket, its token and its reconnects.

use super::{
    options::GatewayOptions,
    state::RETRY_DELAY,
    table::{GatewayFrame, Shared},
};
use crate::{
    ClientError, Ending, Server, Socket, SocketError, SocketEvent, command,
    follower::TOKEN_RETRY_DELAY,
    fraction,
    token::{fetch, time_to_renewal},
};
use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The longest delay between two attempts. Gateways are few, and must get several attempts within a grace period.
const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(2);

/// The silence before a ping. After twice as long the node counts as dead, which leaves time to resume within the default grace period.
const PING_AFTER: Duration = Duration::from_secs(4);

struct Link {
    socket: Socket,

    renew_in: Duration,
}

pub(super) struct Connection {
    pub(super) shared: Arc<Shared>,
    options: GatewayOptions,
    link: Option<Link>,
    attempts: usize,
}

impl Connection {
    pub(super) async fn open(mut options: GatewayOptions) -> Result<Self, SocketError> {
        let shared = Arc::<Shared>::default();
        if let Some((token, window)) = options.resume.take() {
            let mut table = shared.lock();
            (table.resume, table.sync_at) = (Some(token), Instant::now().checked_add(window));
        }
        let mut connection = Self { shared, options, link: None, attempts: 0 };
        loop {
            match connection.connect().await {
                Err(_) if connection.attempts < connection.options.servers.len() => {}
                result => return result.map(|()| connection),
            }
        }
    }

    /// Connects to the next node.
    async fn connect(&mut self) -> Result<(), SocketError> {
        let GatewayOptions { servers, tokens, name, .. } = &self.options;
        let (server, resume): (&Server, _) =
            (&servers[self.attempts % servers.len()], self.shared.lock().resume.clone());
        self.attempts += 1;
        let token = fetch(&**tokens).await?;
        let (socket, welcome) = Socket::open_gateway(server, &token, name.as_deref(), resume.as_deref()).await?;

        self.link = Some(Link { socket, renew_in: time_to_renewal(&token, SystemTime::now()) });
        let mut table = self.shared.lock();
        table.resume = welcome.resume;
        table.reconnected(welcome.resumed);
        Ok(())
    }

    /// Serves the streams until a reconnect would be rejected.
    pub(super) async fn run(&mut self) -> Ending {
        loop {
            let mut delay = match self.serve().await {
                Some(Err(ending)) => return ending,
                Some(Ok(delay)) => delay,
                None => Duration::ZERO,
            };
            self.link = None;
            loop {
                sleep(delay.min(RECONNECT_DELAY_MAX) + RETRY_DELAY.mul_f64(fraction())).await;
                delay = match self.connect().await {
                    Ok(()) => break,
                    Err(SocketError::Refused(ClientError::Unauthenticated { detail }))
                        if !self.options.tokens.renews() =>
                    {
                        return Ending::Unauthenticated(detail);
                    }
                    Err(SocketError::Refused(ClientError::Refused { status: 403, detail, .. })) => {
                        return Ending::Goodbye(detail);
                    }
                    Err(_) => delay + RETRY_DELAY / 4,
                };
            }
        }
    }

    /// Serves one connection. Returns the delay that the server requests before the next, or `None` if it was lost.
    async fn serve(&mut self) -> Option<Result<Duration, Ending>> {
        let (Link { socket, renew_in }, tokens) = (self.link.as_mut()?, &*self.options.tokens);
        let renew = |delay| async move {
            sleep(delay).await;
            fetch(tokens).await
        };
        let (mut renewal, mut dead_at) = (pin!(renew(*renew_in)), Instant::now() + 2 * PING_AFTER);
        let mut has_pinged = false;
        loop {
            let now = Instant::now();
            let frames = self.shared.lock().next_frames(now);
            for frame in frames {
                timeout_at(dead_at, socket.send(frame)).await.ok()?.ok()?;
                self.shared.writable.notify_one();
            }
            let due = self.shared.lock().next_due(now).unwrap_or(dead_at);
            let event = tokio::select! {
                event = timeout_at(dead_at, socket.recv()) => event.ok()?,
                () = self.shared.writable.notified() => continue,
                () = sleep_until(due) => continue,
                () = sleep_until(dead_at - PING_AFTER), if !has_pinged => {
                    has_pinged = true;
                    timeout_at(dead_at, socket.send(command::ping(0))).await.ok()?.ok()?;
                    continue;
                }
                token = &mut renewal, if tokens.renews() => {
                    renewal.set(renew(token.as_ref().map_or(TOKEN_RETRY_DELAY, |token| time_to_renewal(token, SystemTime::now()))));
                    if let Ok(token) = token {
                        timeout_at(dead_at, socket.send(command::renew_token(&token))).await.ok()?.ok()?;
                    }
                    continue;
                }
            };
            (dead_at, has_pinged) = (Instant::now() + 2 * PING_AFTER, false);
            let text = match event {
                SocketEvent::Text(text) => text,
                SocketEvent::Ping => continue,
                SocketEvent::Over(_) => return None,
            };
            let frame: GatewayFrame<'_> = serde_json::from_str(&text).unwrap_or_default();
            match frame.kind {
                "goodbye" if !frame.reconnect => return Some(Err(Ending::Goodbye(frame.reason))),
                "goodbye" => return Some(Ok(Duration::from_millis(frame.after_ms.unwrap_or_default()))),
                // The server has rejected a whole batch because of its backlog. A resume repeats whatever is missing.
                "error" if frame.id.is_some() => return Some(Ok(RETRY_DELAY)),
                _ => self.shared.lock().handle_frame(frame),
            }
        }
    }

    pub(super) async fn close(self, last_frames: Vec<String>) {
        let Some(mut link) = self.link else { return };
        let deadline = Instant::now() + PING_AFTER;
        for frame in last_frames {
            let _ = timeout_at(deadline, link.socket.send(frame)).await; // without a connection, all sessions get the grace period
        }
        link.socket.close().await;
    }
}
