//! What the pub/sub references share: their channels and messages, the order of changes, and the record of deliveries.

use crate::comparison::pace::Times;
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{task::JoinSet, time::Instant};

/// Connection attempts in flight, as many as `rollcall bench` has.
pub(crate) const CONNECTING: usize = 64;

/// What the friends have received.
pub(crate) struct Heard {
    started: Instant,
    times: Mutex<Times>,
}

/// Every user's connection.
pub(crate) struct Audience {
    pub(crate) heard: Arc<Heard>,
    pub(crate) connected_per_s: f64,
    listeners: JoinSet<()>,
}

impl Audience {
    /// Runs `listen` on each of the connections, which were opened since `started`.
    pub(crate) fn new<C, F>(started: Instant, connections: Vec<C>, listen: impl Fn(C, Arc<Heard>) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let heard = Arc::new(Heard { started, times: Mutex::new(Times::new()) });
        let connected_per_s = connections.len() as f64 / started.elapsed().as_secs_f64();
        let listeners = connections.into_iter().map(|connection| listen(connection, heard.clone())).collect();
        Self { heard, connected_per_s, listeners }
    }

    /// How many connections have ended since the previous call.
    pub(crate) fn take_disconnected(&mut self) -> usize {
        std::iter::from_fn(|| self.listeners.try_join_next()).count()
    }
}

impl Heard {
    /// Records the delivery of every presence in a message.
    pub(crate) fn record(&self, message: &str) {
        for rest in message.split(r#""text":""#).skip(1) {
            let due_us = rest.split('"').next().and_then(|due| due.parse().ok()).expect("when it was due");
            let latency = self.started.elapsed().saturating_sub(Duration::from_micros(due_us));
            self.times.lock().expect("no panic").record(latency);
        }
    }

    /// The latencies of the deliveries since the previous call.
    pub(crate) fn take(&self) -> Times {
        std::mem::replace(&mut *self.times.lock().expect("no panic"), Times::new())
    }
}

/// The changes of one publisher: one user after the other, in the order of `rollcall bench`.
pub(crate) struct Changes {
    user: usize,
    /// The distance to the next user. The other publishers change those in between.
    step: usize,
    users: usize,
    started: Instant,
}

impl Changes {
    /// The changes of each of `publishers`.
    pub(crate) fn split(publishers: usize, users: usize, heard: &Heard) -> Vec<Self> {
        /// A prime number, so that neighbors do not change in a row.
        const STRIDE: usize = 7_919;
        let step = publishers * STRIDE % users;
        (0..publishers).map(|n| Self { user: n * STRIDE % users, step, users, started: heard.started }).collect()
    }

    /// The channel and the message of the next change.
    pub(crate) fn next(&mut self, due: Instant) -> (String, String) {
        self.user = (self.user + self.step) % self.users;
        (channel(self.user), presence(self.user, (due - self.started).as_micros()))
    }
}

/// The name of a user's channel and key, as long as the IDs of `rollcall bench`.
pub(crate) fn channel(user: usize) -> String {
    format!("bench-0000000000000-{user:06}")
}

/// A presence with the fields that Rollcall's has. The text says when the change was due.
pub(crate) fn presence(user: usize, due_us: u128) -> String {
    format!(
        r#"{{"user":"{}","status":"away","text":"{due_us}","meta":{{}},"since":1732400000000,"last_seen":null,"devices":["unknown"],"version":1042,"stale":false}}"#,
        channel(user)
    )
}
