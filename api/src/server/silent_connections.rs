//! Limits the connections that have not sent a complete first head yet. At the limit, the oldest one is closed for the newest.
//! A busy proxy sends its requests seconds late, so the limit is low only while file descriptors or memory are short.
//!
//! A silent connection takes a file descriptor and a slot. Once it has sent a head it no longer counts here, so a flood of silent
//! connections only harms other silent ones. No connection is closed before it had [`EVICT_AFTER`] to send its head. At the limit, new
//! connections wait to be accepted. When thousands of clients reconnect at once, they are therefore served in order and do not push
//! each other out.

use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    task::AbortHandle,
    time::{Instant, sleep, timeout_at},
};

/// How long a new connection may be silent before it can be closed. This is enough for a TLS handshake from anywhere in the world.
/// With 2,048 slots, the node still accepts 2,048 new connections per second during a flood of silent ones.
const EVICT_AFTER: Duration = Duration::from_secs(1);

/// The limit while file descriptors or memory are short.
const SHORTAGE_MAX: usize = 2_048;

/// Tracks the silence of one connection. It ends when the first head arrives or the connection ends.
#[derive(Debug)]
pub(crate) struct Silence {
    over: AtomicBool,
    began: Instant,
    count: Arc<Count>,
}

/// The number of silent connections, and a notification each time it falls.
#[derive(Debug, Default)]
struct Count {
    silent: AtomicUsize,
    decreased: Notify,
}

impl Count {
    fn now(&self) -> usize {
        self.silent.load(Ordering::Relaxed)
    }
}

impl Silence {
    /// Records that the connection has sent a head or has ended.
    pub(crate) fn end(&self) {
        if !self.over.swap(true, Ordering::Relaxed) {
            self.count.silent.fetch_sub(1, Ordering::Relaxed);
            self.count.decreased.notify_one();
        }
    }

    /// Whether the connection has sent a head or has ended.
    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Ready if the connection is still silent after `max`. Otherwise it is never ready.
    pub(crate) async fn timed_out(&self, max: Duration) {
        sleep(max).await;
        if self.is_over() {
            pending().await
        }
    }
}

/// Ends the connection's silence when it is dropped, no matter how the connection ends.
#[derive(Debug)]
pub(crate) struct SilenceGuard(pub(crate) Arc<Silence>);

impl Drop for SilenceGuard {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// The silent connections of a listener, oldest first. The cost of adding one does not depend on their number.
#[derive(Debug)]
pub(crate) struct SilentConnections {
    max: usize,
    count: Arc<Count>,
    /// All silent connections, and some that have sent a head since. Those are at most as many again, or [`SHORTAGE_MAX`].
    waiting: Mutex<VecDeque<(Arc<Silence>, AbortHandle)>>,
}

impl SilentConnections {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, count: Arc::default(), waiting: Mutex::default() }
    }

    /// Registers an accepted connection. It starts silent.
    pub(crate) fn begin(&self) -> Arc<Silence> {
        self.count.silent.fetch_add(1, Ordering::Relaxed);
        Arc::new(Silence { over: AtomicBool::new(false), began: Instant::now(), count: self.count.clone() })
    }

    /// Waits until another connection may be accepted: there is room, or the oldest silent connection has had its time.
    pub(crate) async fn wait_for_capacity(&self, is_short: impl Fn() -> bool) {
        while let Some(until) = self.full_until(self.limit(&is_short)) {
            // The loop checks again after a notification as well as after the timeout.
            let _ = timeout_at(until, self.count.decreased.notified()).await;
        }
    }

    fn limit(&self, is_short: impl Fn() -> bool) -> usize {
        if self.count.now() >= SHORTAGE_MAX && is_short() { self.max.min(SHORTAGE_MAX) } else { self.max }
    }

    /// When the oldest silent connection may be closed. `None` if there is room or that time has passed.
    fn full_until(&self, limit: usize) -> Option<Instant> {
        let mut waiting = self.waiting.lock();
        while waiting.front().is_some_and(|(silence, _)| silence.is_over()) {
            waiting.pop_front();
        }
        let oldest = waiting.front().filter(|_| self.count.now() >= limit)?;
        Some(oldest.0.began + EVICT_AFTER).filter(|until| *until > Instant::now())
    }

    /// Adds a connection to the queue. Beyond the limit, up to two are closed for it, so that a shortage ends gradually.
    pub(crate) fn track(&self, silence: Arc<Silence>, connection: AbortHandle, is_short: impl Fn() -> bool) {
        let kept = self.limit(is_short).max(self.count.now().saturating_sub(2));
        let mut waiting = self.waiting.lock();
        waiting.push_back((silence, connection));
        self.evict_down_to(&mut waiting, kept, EVICT_AFTER);
        if waiting.len() > 2 * self.count.now().max(self.max.min(SHORTAGE_MAX / 2)) {
            // This removes at least half of the entries: connections that sent a head while an older one stayed silent.
            waiting.retain(|(silence, _)| !silence.is_over());
        }
    }

    /// Closes the oldest half of the silent connections, because the process has no file descriptors left.
    pub(crate) fn evict_half(&self) {
        self.evict_down_to(&mut self.waiting.lock(), self.count.now() / 2, Duration::ZERO);
    }

    /// Closes the oldest connections that were silent for `age` until only `count` are left. Removes entries that are no longer silent.
    fn evict_down_to(&self, waiting: &mut VecDeque<(Arc<Silence>, AbortHandle)>, count: usize, age: Duration) {
        while let Some((silence, connection)) = waiting.front() {
            if !silence.is_over() {
                if self.count.now() <= count || silence.began.elapsed() < age {
                    return;
                }
                connection.abort();
                silence.end();
            }
            waiting.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::task::JoinHandle;

    fn silent(heads: &SilentConnections) -> (Arc<Silence>, JoinHandle<()>) {
        silent_while(heads, false)
    }

    fn silent_while(heads: &SilentConnections, is_short: bool) -> (Arc<Silence>, JoinHandle<()>) {
        let silence = heads.begin();
        let connected = SilenceGuard(silence.clone());
        let task = tokio::spawn(async move {
            let _connected = connected;
            std::future::pending().await
        });
        heads.track(silence.clone(), task.abort_handle(), || is_short);
        (silence, task)
    }

    #[tokio::test(start_paused = true)]
    async fn by_default_only_a_shortage_closes_silent_connections() {
        let heads = SilentConnections::new(rollcall_config::Limits::default().heads_in_flight as usize);
        let all: Vec<_> = (0..3 * SHORTAGE_MAX).map(|_| silent(&heads).0).collect();
        for (waited, is_short, closed) in
            [(Duration::ZERO, true, 0), (EVICT_AFTER, false, 0), (Duration::ZERO, true, 2)]
        {
            sleep(waited).await;
            silent_while(&heads, is_short);
            assert_eq!(all.iter().take_while(|silence| silence.is_over()).count(), closed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_silent_connection_is_evicted_and_an_active_one_is_not() {
        let heads = SilentConnections::new(2);
        let (first, second) = (silent(&heads), silent(&heads));
        first.0.end();
        sleep(EVICT_AFTER).await;
        let third = silent(&heads);
        let fourth = silent(&heads);
        assert!(second.1.await.unwrap_err().is_cancelled());
        assert!(![&first.1, &third.1, &fourth.1].iter().any(|task| task.is_finished()));
        assert!(heads.waiting.lock().len() <= 4);
        assert_eq!(heads.count.now(), 2);
        heads.evict_half();
        assert!(third.1.await.unwrap_err().is_cancelled());
        assert!(!fourth.1.is_finished());
        [first.1, fourth.1].iter().for_each(JoinHandle::abort);
    }

    #[tokio::test(start_paused = true)]
    async fn at_the_limit_new_connections_wait_until_a_silent_one_sends_or_becomes_evictable() {
        let heads = SilentConnections::new(2);
        let (began, (first, _first)) = (Instant::now(), silent(&heads));
        let (_second, task) = silent(&heads);
        let (_, spoken) = tokio::join!(heads.wait_for_capacity(|| false), async {
            tokio::time::sleep(EVICT_AFTER / 4).await;
            first.end();
            began.elapsed()
        });
        assert_eq!(began.elapsed(), spoken, "one has spoken");
        let (_third, _) = silent(&heads);
        heads.wait_for_capacity(|| false).await;
        assert_eq!(began.elapsed(), EVICT_AFTER, "the second has had its time");
        assert!(!task.is_finished());
        let _fourth = silent(&heads);
        assert!(task.await.unwrap_err().is_cancelled());
    }

    #[tokio::test]
    async fn one_silent_connection_does_not_keep_later_active_ones_in_memory() {
        let heads = SilentConnections::new(4);
        let oldest = silent(&heads);
        for _ in 0..100 {
            let (silence, task) = silent(&heads);
            silence.end();
            task.abort();
            assert!(heads.waiting.lock().len() <= 2 * heads.max);
        }
        assert!(!oldest.1.is_finished());
        assert_eq!(heads.count.now(), 1);
        oldest.1.abort();
    }
}
