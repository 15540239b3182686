//! A client that resumes its session in a loop. It must not keep the grace periods of others paused.

use super::{
    clients::{Client, Received},
    dialer::{DialOptions, Dialer, Failure, next_text},
    generator::token,
    round::Round,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

/// The wait between two attempts, which keeps them below the rate limit of a user.
const PAUSE: Duration = Duration::from_secs(2);
const ATTEMPT_MAX: Duration = Duration::from_secs(20);

/// The client stops when this is dropped.
pub(super) struct FlappingClient {
    task: JoinHandle<()>,
    connections: Arc<AtomicUsize>,
}

/// Connects, and drops the socket without a close frame.
async fn flap(client: &mut Client, round: &Round) -> Result<Received, Failure> {
    let query = format!("watch=none{}", client.resume_parameter());
    let header = ("authorization", format!("Bearer {}", client.token));
    let mut socket = client.dialer.open(client.user, round, &query, header).await?;
    client.receive(round, &next_text(&mut socket).await?)
}

impl FlappingClient {
    /// Returns when `user` has a session.
    pub(super) async fn start(user: usize, options: &DialOptions, secret: &str) -> Self {
        let mut client = Client::new(user, token(user, secret), Arc::new(Dialer::new(options.clone())));
        let (round, connections) = (Round::default(), Arc::<AtomicUsize>::default());
        flap(&mut client, &round).await.expect("the flapping client cannot connect");
        let count = connections.clone();
        let task = tokio::spawn(async move {
            loop {
                sleep(PAUSE).await;
                if matches!(timeout(ATTEMPT_MAX, flap(&mut client, &round)).await, Ok(Ok(Received::Welcome))) {
                    count.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        Self { task, connections }
    }

    /// How often it has connected since the last call.
    pub(super) fn take_connections(&self) -> usize {
        self.connections.swap(0, Ordering::Relaxed)
    }
}

impl Drop for FlappingClient {
    fn drop(&mut self) {
        self.task.abort();
    }
}
