//! The clients of a storm. They resume after every lost connection, and note whom they see go offline.

use super::super::sockets::{CONNECT_TIMEOUT, Opened, lock, upgrade};
use futures::{SinkExt as _, StreamExt as _};
use rollcall_client::{Backoff, Frame, Presence, fraction};
use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, watch},
    time::{Instant, sleep, timeout},
};
use tokio_tungstenite::tungstenite::{Error, Message};

/// The longest wait of a client without exponential backoff.
pub(super) const JITTER: Duration = Duration::from_secs(5);
/// Lost sessions that are explained on standard error.
const LOSSES_SHOWN: usize = 3;

#[derive(Default)]
pub(super) struct Shared {
    pub(super) addresses: Vec<String>,
    /// Clients that have had a snapshot since the storm began.
    pub(super) returned: AtomicUsize,
    pub(super) lost_sessions: AtomicUsize,
    pub(super) failed_attempts: AtomicUsize,
    pub(super) shown_offline: Mutex<HashSet<String>>,
}

pub(super) struct Client {
    pub(super) index: usize,
    pub(super) bearer: String,
    pub(super) shared: Arc<Shared>,
    pub(super) resume: Option<String>,
    pub(super) failure: Option<(Instant, String)>,
}

impl Client {
    /// Holds `permit` until it is connected. `cuts` drops its socket, and gives the longest wait before the next attempt.
    pub(super) async fn run(mut self, permit: OwnedSemaphorePermit, mut cuts: watch::Receiver<Duration>) {
        let mut permit = Some(permit);
        loop {
            tokio::select! {
                _ = cuts.changed() => {}
                () = self.stay_connected(permit.take()) => {}
            }
            let delay = cuts.borrow().mul_f64(fraction());
            sleep(delay).await;
        }
    }

    async fn stay_connected(&mut self, mut permit: Option<OwnedSemaphorePermit>) {
        let (mut backoff, mut has_returned) = (Backoff::default(), false);
        backoff.next(0.0); // the first wait is over
        loop {
            let mut retry_after = None;
            match timeout(CONNECT_TIMEOUT, self.open()).await.unwrap_or_else(|late| Err(late.into())) {
                Ok(mut socket) => {
                    drop(permit.take());
                    backoff.reset();
                    self.shared.returned.fetch_add(usize::from(!std::mem::replace(&mut has_returned, true)), Relaxed);
                    while let Some(Ok(message)) = socket.next().await {
                        self.receive(message.to_text().unwrap_or_default());
                    }
                }
                Err(error) => {
                    self.failure = Some((Instant::now(), error.to_string()));
                    self.shared.failed_attempts.fetch_add(1, Relaxed);
                    if let Some(Error::Http(response)) = error.downcast_ref() {
                        retry_after =
                            response.headers().get("retry-after").and_then(|value| value.to_str().ok()?.parse().ok());
                    }
                }
            }
            sleep(match retry_after {
                _ if self.index % 4 < 2 => JITTER.mul_f64(fraction()),
                Some(seconds) => Duration::from_secs(seconds),
                None => backoff.next(fraction()),
            })
            .await;
        }
    }

    /// Connects to a random node, and reads up to the end of the snapshot.
    async fn open(&mut self) -> Opened {
        let (addresses, subscribes) = (&self.shared.addresses, self.index % 2 == 1);
        let resume = self.resume.as_ref().map(|token| format!("&resume={token}")).unwrap_or_default();
        let query = format!("?watch={}{resume}", if subscribes { "none&setting=true" } else { "contacts" });
        let mut socket =
            upgrade(&addresses[(fraction() * addresses.len() as f64) as usize], &query, &self.bearer).await?;
        loop {
            let Message::Text(text) = socket.next().await.ok_or("closed before the snapshot")?? else { continue };
            if text.starts_with(r#"{"type":"welcome""#) {
                let earlier = std::mem::replace(&mut self.resume, Frame::read(&text)?.resume);
                let is_lost = earlier.is_some() && !text.contains(r#""resumed":true"#);
                if is_lost && self.shared.lost_sessions.fetch_add(1, Relaxed) < LOSSES_SHOWN {
                    let failure = self.failure.as_ref().map(|(at, error)| (at.elapsed(), error));
                    eprintln!(
                        "  client {} lost its session; age and cause of its last failure: {failure:?}",
                        self.index
                    );
                }
                if subscribes {
                    socket.send(r#"{"type":"watch","id":1,"contacts":{}}"#.into()).await?;
                }
            } else if text.starts_with(r#"{"type":"error""#) {
                assert!(!text.contains("invalid_request"), "{text}");
                return Err(text.as_str().into());
            } else if text.starts_with(r#"{"type":"snapshot""#) && text.ends_with(r#""more":false}"#) {
                return Ok(socket);
            }
        }
    }

    fn receive(&self, text: &str) {
        if text.contains(r#""offline""#) {
            let presences = Frame::read(text).expect("a valid frame").presences.into_iter();
            let offline = presences
                .map(|presence| Presence::read(presence).expect("a presence"))
                .filter(|presence| presence.status == rollcall_client::Status::Offline && !presence.stale);
            lock(&self.shared.shown_offline).extend(offline.map(|presence| presence.user.into_owned()));
        }
    }
}
