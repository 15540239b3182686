//! Admits the costly steps of connections by priority: opening a session, and subscribing to users.
//!
//! Raft, heartbeats and writes need no admission. The gate keeps the work in flight so small that they never wait long for a worker.

use super::retry_schedule::RetrySchedule;
use crate::base::limits::{
    HOME_LOST_MS, OVERLOAD_OPENINGS_MIN, OVERLOAD_WAIT_MS, SESSION_TURN_WAIT_MS, SUBSCRIBE_TURN_WAIT_MS,
    SUBSCRIBE_TURNS, TURN_STALL_MS,
};
use parking_lot::Mutex;
use rollcall_api::{record_admission_wait, service::ServiceError};
use std::{
    collections::VecDeque,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

/// The kinds of work, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// A large watch of an established connection.
    Connected,
    Resume,
    /// The first watches of a connection.
    Snapshot,
    NewSession,
}

impl Priority {
    /// The turns that it takes, and how long it waits for them.
    fn cost(self) -> (usize, Duration) {
        match self {
            Self::Resume | Self::NewSession => (1, Duration::from_millis(SESSION_TURN_WAIT_MS)),
            Self::Connected | Self::Snapshot => (SUBSCRIBE_TURNS, Duration::from_millis(SUBSCRIBE_TURN_WAIT_MS)),
        }
    }
}

#[derive(Debug)]
struct Waiter {
    since: Instant,
    /// [`Gate::missed_homes`] at that time.
    missed_homes: u64,
    turns: usize,
    admit: oneshot::Sender<Turn>,
}

#[derive(Debug)]
struct State {
    free_turns: usize,
    openings: u32,
    /// One queue per priority. A connection is in at most one.
    waiting: [VecDeque<Waiter>; 4],
    schedule: RetrySchedule,
    /// How many pieces of work have ended, and when one last gave up its turn.
    completed: u64,
    given_up_at: Option<Instant>,
    overloaded_at: Option<Instant>,
    rejected: u64,
}

impl State {
    fn reject(&mut self, priority: Priority) -> ServiceError {
        // A rejected snapshot sends a client away after its session was opened, so it must resume.
        let (now, is_resume) = (Instant::now(), matches!(priority, Priority::Resume | Priority::Snapshot));
        self.rejected += 1;
        self.overloaded_at = is_resume.then_some(now).or(self.overloaded_at);
        let after_ms = self.schedule.next(is_resume, now).as_millis() as u64;
        ServiceError::Unavailable {
            why: "too many connections are being opened; retry after the indicated delay",
            after_ms,
        }
    }
}

/// The admission queue of a node.
#[derive(Debug)]
pub struct Gate {
    state: Mutex<State>,
    openings_max: u32,
    /// How often a request of this node has found no home.
    missed_homes: Arc<AtomicU64>,
}

/// A connection that is being opened. If it watches its user's contacts, that includes subscribing to them.
#[derive(Debug)]
pub(crate) struct Opening {
    gate: Arc<Gate>,
    /// For a resume, when it arrived and [`Gate::missed_homes`] at that time.
    resume: Option<(Instant, u64)>,
}

/// The permission to run one piece of work.
#[derive(Debug)]
pub(crate) struct Turn {
    gate: Arc<Gate>,
    turns: usize,
}

impl Gate {
    pub(crate) fn new(turns: usize, openings_max: u32, missed_homes: Arc<AtomicU64>) -> Arc<Self> {
        let state = State {
            free_turns: turns,
            openings: 0,
            waiting: Default::default(),
            schedule: RetrySchedule::new(Instant::now()),
            completed: 0,
            given_up_at: None,
            overloaded_at: None,
            rejected: 0,
        };
        Arc::new(Self { state: Mutex::new(state), openings_max, missed_homes })
    }

    /// Begins an opening. At the limit, a resume takes the place of a new session that still waits.
    pub(crate) fn open(self: &Arc<Self>, priority: Priority) -> Result<Opening, ServiceError> {
        let mut state = self.state.lock();
        if state.openings >= self.openings_max {
            let new_sessions = &mut state.waiting[Priority::NewSession as usize];
            if priority != Priority::Resume || new_sessions.pop_back().is_none_or(|last| last.admit.is_closed()) {
                return Err(state.reject(priority));
            }
        } else if state.openings == 0 {
            state.schedule.restart(Instant::now());
        }
        state.openings += 1;
        let resume =
            (priority == Priority::Resume).then(|| (Instant::now(), self.missed_homes.load(Ordering::Relaxed)));
        Ok(Opening { gate: self.clone(), resume })
    }

    /// Waits for a turn. The caller must poll this, and then the turn's work, without interruption.
    pub(crate) async fn turn(self: &Arc<Self>, priority: Priority) -> Result<Turn, ServiceError> {
        let ((admit, admitted), (turns, patience)) = (oneshot::channel(), priority.cost());
        let since = Instant::now();
        {
            let (mut state, missed_homes) = (self.state.lock(), self.missed_homes.load(Ordering::Relaxed));
            state.waiting[priority as usize].push_back(Waiter { since, missed_homes, turns, admit });
            self.dispatch(&mut state);
        }
        let turn = timeout(patience, admitted).await;
        record_admission_wait(since);
        turn.ok().and_then(Result::ok).ok_or_else(|| self.reject(priority))
    }

    /// Rejects work for which this node or a home has no capacity.
    pub(crate) fn reject(&self, priority: Priority) -> ServiceError {
        self.state.lock().reject(priority)
    }

    fn dispatch(self: &Arc<Self>, State { waiting, free_turns, .. }: &mut State) {
        let mut is_next = true;
        for queue in waiting {
            while let Some(Waiter { turns, admit, .. }) =
                queue.pop_front_if(|first| first.admit.is_closed() || (is_next && first.turns <= *free_turns))
            {
                match admit.send(Turn { gate: self.clone(), turns }) {
                    Ok(()) => *free_turns -= turns,
                    Err(mut unwanted) => unwanted.turns = 0,
                }
            }
            is_next &= queue.is_empty();
        }
    }

    /// A wait during a failover does not count.
    fn is_delayed(&self, since: Instant, missed_homes: u64) -> bool {
        since.elapsed() > Duration::from_millis(OVERLOAD_WAIT_MS)
            && missed_homes == self.missed_homes.load(Ordering::Relaxed)
    }

    /// Whether resumes are being rejected or delayed.
    pub(crate) fn is_overloaded(&self) -> bool {
        let (state, limit) = (self.state.lock(), Duration::from_millis(OVERLOAD_WAIT_MS));
        let is_delayed = |first: &Waiter| self.is_delayed(first.since, first.missed_homes);
        state.overloaded_at.is_some_and(|at| at.elapsed() < limit)
            || state.waiting[Priority::Resume as usize].front().is_some_and(is_delayed)
    }

    /// How many connections wait, and how many were rejected.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.waiting.iter().map(|queue| queue.len() as u64).sum(), state.rejected)
    }

    fn progress(&self) -> (u64, u64) {
        (self.state.lock().completed, self.missed_homes.load(Ordering::Relaxed))
    }
}

impl Opening {
    /// Notes that the session is open. A slow resume among many openings is overload, wherever it has waited.
    pub(crate) fn note_welcome(&self) {
        if self.resume.is_some_and(|(since, missed_homes)| self.gate.is_delayed(since, missed_homes))
            && let mut state = self.gate.state.lock()
            && state.openings >= OVERLOAD_OPENINGS_MIN
        {
            state.overloaded_at = Some(Instant::now());
        }
    }
}

impl Drop for Opening {
    fn drop(&mut self) {
        let mut state = self.gate.state.lock();
        state.openings -= 1;
        state.schedule.count(Instant::now());
    }
}

impl Turn {
    /// Runs `work`. Work that is merely slow keeps its turn, since admitting more would only slow it further. So does work that waits for
    /// an election: all of it would hit the new home at once.
    ///
    /// Work may be waiting for a home if some home is missing, or if no other work ends either. If that lasts longer than a failover, it
    /// gives up its turn and continues. Later work then does so sooner, so that a lost partition cannot block all turns.
    pub(crate) async fn run<T>(mut self, work: impl Future<Output = T>) -> T {
        let (mut work, began, failover) = (pin!(work), Instant::now(), Duration::from_millis(HOME_LOST_MS));
        loop {
            let before = self.gate.progress();
            if let Ok(result) = timeout(Duration::from_millis(TURN_STALL_MS), &mut work).await {
                self.gate.state.lock().completed += 1;
                return result;
            }
            let ((completed, missed_homes), given_up_at) = (self.gate.progress(), self.gate.state.lock().given_up_at);
            let is_lost = began.elapsed() >= failover || given_up_at.is_some_and(|at| at.elapsed() < failover);
            if is_lost && (completed == before.0 || missed_homes != before.1) && self.turns > 0 {
                self.gate.state.lock().given_up_at = Some(Instant::now());
                self.release();
            }
        }
    }

    fn release(&mut self) {
        if self.turns > 0 {
            let mut state = self.gate.state.lock();
            state.free_turns += std::mem::take(&mut self.turns);
            self.gate.dispatch(&mut state);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::{Priority::*, *};
    use futures::future::join_all;
    use tokio::time::sleep;

    const STEP_MS: u64 = TURN_STALL_MS * 4 / 5;

    /// When each piece of work starts, in ms of virtual time, if all arrive at once for two turns and take `work_ms`. Each counts as
    /// `misses` requests without a home.
    async fn starts(work_ms: &[u64], misses: u64) -> Vec<u64> {
        let (turns, began) = (&Gate::new(2, 0, Arc::default()), Instant::now());
        let work = |ms| async move {
            let started = u64::try_from(began.elapsed().as_millis()).unwrap();
            turns.missed_homes.fetch_add(misses, Ordering::Relaxed);
            sleep(Duration::from_millis(ms)).await;
            started
        };
        join_all(work_ms.iter().map(|ms| async move { turns.turn(Resume).await.unwrap().run(work(*ms)).await })).await
    }

    #[tokio::test(start_paused = true)]
    async fn work_beyond_the_limit_waits_until_a_turn_ends_or_all_work_stalls_for_longer_than_a_failover() {
        assert_eq!(starts(&[10; 3], 0).await, [0, 0, 10]);
        let expected = [0, 0, HOME_LOST_MS, HOME_LOST_MS, HOME_LOST_MS + TURN_STALL_MS];
        assert_eq!(starts(&[10 * HOME_LOST_MS; 5], 0).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_work_keeps_its_turn_unless_a_home_is_missing() {
        let work_ms = [vec![10 * HOME_LOST_MS], vec![STEP_MS; 12]].concat();
        assert_eq!(starts(&work_ms, 0).await[12], 11 * STEP_MS);
        assert_eq!(starts(&work_ms, 1).await[12], HOME_LOST_MS);
    }

    #[tokio::test(start_paused = true)]
    async fn turns_go_by_priority() {
        let (gate, order) = (Gate::new(SUBSCRIBE_TURNS, 0, Arc::default()), Mutex::new(Vec::new()));
        let work = async |priority| {
            let turn = gate.turn(priority).await.unwrap();
            order.lock().push(priority);
            turn.run(sleep(Duration::from_millis(10))).await;
        };
        join_all([Snapshot, NewSession, Snapshot, Resume, Connected].map(&work)).await;
        assert_eq!(*order.lock(), [Snapshot, Connected, Resume, Snapshot, NewSession]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_resume_displaces_a_waiting_new_session_and_only_its_rejection_is_overload() {
        let gate = Gate::new(0, 1, Arc::default());
        let (_new, mut waiting) = (gate.open(NewSession).unwrap(), pin!(gate.turn(NewSession)));
        assert!(futures::poll!(&mut waiting).is_pending() && gate.open(NewSession).is_err());
        let _resume = gate.open(Resume).unwrap();
        assert!(futures::poll!(waiting).is_ready() && !gate.is_overloaded());
        assert!(gate.open(Resume).is_err() && gate.is_overloaded());
        sleep(Duration::from_millis(OVERLOAD_WAIT_MS)).await;
        assert!(!gate.is_overloaded());
    }

    #[tokio::test(start_paused = true)]
    async fn a_delayed_resume_is_overload_unless_a_home_is_missing_and_every_wait_ends() {
        let gate = Gate::new(0, 1, Arc::default());
        let mut waiting = pin!(join_all([Connected, Resume, Snapshot, NewSession].map(|priority| gate.turn(priority))));
        assert!(futures::poll!(&mut waiting).is_pending() && !gate.is_overloaded());
        sleep(Duration::from_millis(OVERLOAD_WAIT_MS + 1)).await;
        assert!(gate.is_overloaded());
        gate.missed_homes.fetch_add(1, Ordering::Relaxed);
        assert!(!gate.is_overloaded());
        assert!(waiting.await.iter().all(Result::is_err));
    }

    #[test]
    fn a_rejected_snapshot_is_overload() {
        let gate = Gate::new(0, 1, Arc::default());
        gate.reject(Priority::NewSession);
        assert!(!gate.is_overloaded());
        gate.reject(Priority::Snapshot);
        assert!(gate.state.lock().overloaded_at.is_some());
    }
}
