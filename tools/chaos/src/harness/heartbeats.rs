//! Users who stay online by sending heartbeats.
//!
//! Three of four have a session over HTTP and open a new one when it ends; every fourth has a connection instead. Every second user
//! repeatedly falls silent for longer than a dead user may be shown online, and then comes back.

use rollcall_tests::{
    Endpoints,
    history::{RecordedUser, RecordedWriter, Recorder, RequestOutcome},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::sleep};

/// How often a waiting task checks whether the run is over.
const LOOK: Duration = Duration::from_millis(200);

/// How many heartbeats a user sends before falling silent. Each further user sends one more, so that they do not all fall silent at once.
const LIFE: usize = 4;
/// One user in this many has a connection: the last of each group.
const CONNECTED_EVERY: usize = 4;

/// The running users.
#[derive(Debug)]
pub(super) struct Heartbeats {
    enough: Arc<AtomicBool>,
    over: Arc<AtomicBool>,
    people: Vec<JoinHandle<()>>,
    /// Their user ids.
    pub(super) users: Vec<String>,
}

impl Heartbeats {
    /// Starts `count` users that send a heartbeat every `pace`.
    pub(super) fn begin(recorder: &Recorder, endpoints: &Endpoints, count: usize, pace: Duration) -> Self {
        let dead = recorder
            .look(|history| Duration::from_micros(history.guarantees.death_us() + history.guarantees.delivery_us));
        let (enough, over) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
        let users: Vec<String> = (0..count).map(|n| format!("heartbeats-{n:04}")).collect();
        let person = |(at, user): (usize, &String)| {
            if at % CONNECTED_EVERY == CONNECTED_EVERY - 1 {
                let life = pace * u32::try_from(LIFE + at).unwrap_or(u32::MAX);
                let person = RecordedUser::new(recorder, endpoints, user, at);
                return tokio::spawn(person.die_again_and_again((life, dead), enough.clone(), over.clone()));
            }
            let writer = RecordedWriter::new(recorder, endpoints, user, user, at);
            let life = if at % 2 == 1 { LIFE + at } else { usize::MAX };
            tokio::spawn(live(writer, Ways { pace, life, dead }, enough.clone(), over.clone()))
        };
        let people = users.iter().enumerate().map(person).collect();
        Self { enough, over, people, users }
    }

    /// Stops opening new sessions. Sessions that are open stay alive.
    pub(super) fn only_stay(&self) {
        self.enough.store(true, Ordering::Relaxed);
    }

    /// Stops all heartbeats and waits for the tasks to end.
    pub(super) async fn end(self) -> Result<(), String> {
        self.over.store(true, Ordering::Relaxed);
        for person in self.people {
            person.await.map_err(|e| format!("a heartbeat client: {e}"))?;
        }
        Ok(())
    }
}

/// How one user behaves.
#[derive(Clone, Copy)]
struct Ways {
    pace: Duration,
    /// How many heartbeats the user sends before falling silent.
    life: usize,
    /// How long the user then stays silent.
    dead: Duration,
}

async fn live(mut writer: RecordedWriter, ways: Ways, enough: Arc<AtomicBool>, over: Arc<AtomicBool>) {
    let mut session: Option<String> = None;
    let mut left = ways.life;
    let mut is_silent = false;
    while !over.load(Ordering::Relaxed) {
        if left == 0 && !enough.load(Ordering::Relaxed) {
            writer.falls_silent();
            is_silent = true;
            session = None;
            left = ways.life;
            pause(ways.dead, &over).await;
            continue;
        }
        match &session {
            Some(open) => match writer.heartbeat(open).await {
                RequestOutcome::Ok => {
                    left = left.saturating_sub(1);
                    writer.elsewhere();
                    pause(ways.pace, &over).await;
                }
                // The session ended, or this node's clock takes the token for expired. A new session solves both.
                RequestOutcome::Fail => session = None,
                RequestOutcome::Unknown => {}
            },
            None if enough.load(Ordering::Relaxed) => {
                if !is_silent {
                    writer.falls_silent();
                }
                return;
            }
            None => {
                session = writer.open_session("phone").await;
                is_silent = session.is_none() && is_silent;
            }
        }
    }
    writer.falls_silent();
}

/// Waits for `pace`, or until the run is over.
async fn pause(pace: Duration, over: &AtomicBool) {
    let mut left = pace;
    while !left.is_zero() && !over.load(Ordering::Relaxed) {
        let step = left.min(LOOK);
        sleep(step).await;
        left -= step;
    }
}
