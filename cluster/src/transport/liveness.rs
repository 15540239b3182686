//! Decides from its progress whether a lane is alive.
//!
//! The dialer of a Raft lane gives up when it receives nothing, even after a ping. A ping can wait behind a large append, so the acceptor
//! reports when bytes arrive that complete no request yet.
//!
//! The acceptor of a presence lane sends keep-alives unasked, because a ping would wait behind all notifications. The dialer expects them
//! from the first one on, which is sent once the lane is ready.
//!
//! All these messages have the id 0, which no request has, and every release tolerates them.

use super::{
    frame::{FrameKind, LaneMessage},
    options::KeepAlive,
    outbox::LaneOutbox,
    wire::RaftLaneRequest,
};
use std::{
    convert::Infallible,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};
use tokio::time::sleep;

/// A keep-alive on a presence lane.
pub(super) const KEEP_ALIVE: FrameKind = FrameKind::NoResponse;
/// Suspends the timeout of a presence lane until the next keep-alive: a large response follows, and the dialer sees only whole frames.
pub(super) const SUSPEND_TIMEOUT: FrameKind = FrameKind::Busy;

/// The timeout passes in this many steps. However long this process is paused or starved of CPU time, that uses up only one.
const TIMEOUT_STEPS: u32 = 4;

/// Pings the peer through `pings`, and returns when it has been silent for too long. The caller drops it whenever a frame arrives.
pub(super) async fn silence(keep_alive: KeepAlive, pings: Option<&LaneOutbox>) {
    sleep(keep_alive.interval).await;
    if let Some(outbox) = pings {
        let ping = LaneMessage::new(FrameKind::Request, 0, RaftLaneRequest::Control(Vec::new()).encoded());
        let _ = outbox.push(ping); // a full queue has other requests to respond to
    }
    for _ in 0..TIMEOUT_STEPS {
        sleep(keep_alive.timeout / TIMEOUT_STEPS).await;
    }
}

/// Notifies the dialer after each interval in which `received_bytes` has grown. The caller drops this future whenever it handles a message.
pub(super) async fn report_progress(
    keep_alive: KeepAlive,
    received_bytes: &AtomicUsize,
    outbox: &LaneOutbox,
) -> Infallible {
    loop {
        let before = received_bytes.load(Relaxed);
        sleep(keep_alive.interval).await;
        if received_bytes.load(Relaxed) != before {
            let _ = outbox.push(LaneMessage::empty(FrameKind::NoResponse)); // a full queue has other messages to show progress
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{pin::pin, time::Duration};
    use tokio::time::{Instant, advance};

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_this_process_does_not_count_as_peer_silence() {
        let ((outbox, _stream), started) = (LaneOutbox::new(10, 1_000), Instant::now());
        silence(KeepAlive::default(), Some(&outbox)).await;
        assert_eq!(started.elapsed(), Duration::from_millis(1_500));
        let mut silent = pin!(silence(KeepAlive::default(), Some(&outbox)));
        for _ in 0..TIMEOUT_STEPS {
            assert!(futures::poll!(&mut silent).is_pending());
            advance(Duration::from_secs(10)).await;
        }
    }
}
