//! A backend that reads the change feed with `GET /v1/events?watch=all`, and comes back to the next node when its stream ends.

use super::received::Received;
use rollcall_tests::{Client, Endpoints};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::sleep};

/// The pause before it comes back.
const PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Reader {
    told: Arc<Mutex<Received>>,
    openings: Arc<AtomicUsize>,
    reading: JoinHandle<()>,
}

impl Reader {
    pub(crate) fn start(endpoints: &Endpoints) -> Self {
        let nodes: Vec<Client> = (0..3).map(|at| endpoints.client(at, "the-reader", "service")).collect();
        let (told, openings) = (Arc::<Mutex<Received>>::default(), Arc::<AtomicUsize>::default());
        let reading = tokio::spawn(follow(nodes, told.clone(), openings.clone()));
        Self { told, openings, reading }
    }

    pub(crate) fn told(&self) -> Received {
        assert!(!self.reading.is_finished(), "the reader is running");
        self.told.lock().expect("the reader is running").clone()
    }

    /// How often it came back.
    pub(crate) fn returns(&self) -> usize {
        self.openings.load(Ordering::Relaxed).saturating_sub(1)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.reading.abort();
    }
}

async fn follow(nodes: Vec<Client>, told: Arc<Mutex<Received>>, openings: Arc<AtomicUsize>) {
    let mut last: Option<String> = None;
    for node in nodes.iter().cycle() {
        // Without an id, all users are listed first.
        if let Some(mut events) = node.events_if_served("watch=all&from=start", last.as_deref()).await {
            openings.fetch_add(1, Ordering::Relaxed);
            while let Some(event) = events.next_if_any().await {
                told.lock().expect("one writer").take(event.event == "reset", &event.data);
                if !event.id.is_empty() {
                    last = Some(event.id);
                }
            }
        }
        sleep(PAUSE).await;
    }
}
