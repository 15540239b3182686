//! Admits the costly steps of connections by priority: opening a session, and subscribing to users.
//!
//! Raft, heartbeats and writes need no admission. The gate keeps the work in flight so small that they never wait long for a worker.
//!
//! In a storm, clients are *held*: they stay in the queue beyond its usual limits, because a waiting client costs no CPU time and a rejected
//! one comes back. See docs/decisions/0037-storms.md.

use super::retry_schedule::RetrySchedule;
use crate::base::limits::{
    EXCESS_RESUMES_MAX, HOLD_MAX_MS, HOLD_SPREAD_MS, HOME_LOST_MS, OVERLOAD_OPENINGS_MIN, OVERLOAD_WAIT_MS,
    PROMPT_REJECTIONS_MAX, SESSION_TURN_WAIT_MS, SNAPSHOT_BACKLOG_MAX, SUBSCRIBE_TURN_WAIT_MS, SUBSCRIBE_TURNS,
    TURN_STALL_MS,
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
    time::{Instant, timeout, timeout_at},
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
    admit: oneshot::Sender<Turn>,
}

impl Waiter {
    fn has_waited(&self, ms: u64) -> bool {
        self.since.elapsed() > Duration::from_millis(ms)
    }
}

#[derive(Debug)]
struct State {
    free_turns: usize,
    /// The turns that are not given out, because the node is short of CPU time.
    withheld_turns: usize,
    openings: u32,
    /// One queue per priority. A connection is in at most one.
    waiting: [VecDeque<Waiter>; 4],
    schedule: RetrySchedule,
    /// How many pieces of work have ended, and when one last gave up its turn.
    completed: u64,
    given_up_at: Option<Instant>,
    overloaded_at: Option<Instant>,
    rejected: u64,
    /// The rejections since an opening last found the queues empty, up to [`PROMPT_REJECTIONS_MAX`].
    prompt_rejections: u32,
    /// How much shorter than [`HOLD_MAX_MS`] the last hold was.
    hold_offset_ms: u64,
}

impl State {
    /// Decides about a client at a limit. Returns how long it may wait in total, or `None` if it must be rejected.
    fn hold(&mut self, priority: Priority, room: usize) -> Option<Duration> {
        /// A prime near the golden section of the spread, so that any number of holds covers it evenly.
        const STEP_MS: u64 = 9_277;
        if self.prompt_rejections < PROMPT_REJECTIONS_MAX {
            self.prompt_rejections += 1;
            return None;
        }
        if self.openings as usize >= room {
            return None;
        }
        if priority == Priority::Resume {
            self.overloaded_at = Some(Instant::now());
        }
        self.hold_offset_ms = (self.hold_offset_ms + STEP_MS) % HOLD_SPREAD_MS;
        Some(Duration::from_millis(HOLD_MAX_MS - self.hold_offset_ms))
    }

    /// The queue that is served next. Resumes must not starve the snapshots that they cause, or those clients would start over.
    fn next_priority(&mut self) -> Option<Priority> {
        use Priority::{Connected, NewSession, Resume, Snapshot};
        for queue in &mut self.waiting {
            while queue.pop_front_if(|first| first.admit.is_closed()).is_some() {}
        }
        let snapshots = &self.waiting[Snapshot as usize];
        let is_backlogged = snapshots.len() >= SNAPSHOT_BACKLOG_MAX && snapshots[0].has_waited(OVERLOAD_WAIT_MS);
        let order = [Connected, if is_backlogged { Snapshot } else { Resume }, Snapshot, NewSession];
        order.into_iter().find(|priority| !self.waiting[*priority as usize].is_empty())
    }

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
    turns: usize,
    openings_max: u32,
    /// Each resume holds a clone until its first turn. Its queue cannot count them, because it keeps those that have given up.
    waiting_resumes: Arc<()>,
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
            withheld_turns: 0,
            openings: 0,
            waiting: Default::default(),
            schedule: RetrySchedule::new(Instant::now()),
            completed: 0,
            given_up_at: None,
            overloaded_at: None,
            rejected: 0,
            prompt_rejections: 0,
            hold_offset_ms: 0,
        };
        Arc::new(Self { state: Mutex::new(state), turns, openings_max, waiting_resumes: Arc::default(), missed_homes })
    }

    /// Begins an opening that has been `queued` elsewhere, and waits for its first turn. It can be held while there are fewer openings
    /// than `room`.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        priority: Priority,
        queued: Duration,
        room: usize,
    ) -> Result<(Opening, Turn), ServiceError> {
        if priority == Priority::Resume && queued > Duration::from_millis(OVERLOAD_WAIT_MS) {
            self.state.lock().overloaded_at = Some(Instant::now());
        }
        let opening = self.open(priority, room)?;
        let _waiting = (priority == Priority::Resume).then(|| self.waiting_resumes.clone());
        let hold = || self.state.lock().hold(priority, room).map(|total| total.saturating_sub(queued));
        Ok((opening, self.wait(priority, hold).await?))
    }

    /// At the limit, a resume takes the place of a new session that still waits.
    fn open(self: &Arc<Self>, priority: Priority, room: usize) -> Result<Opening, ServiceError> {
        let mut state = self.state.lock();
        if state.waiting.iter().all(VecDeque::is_empty) {
            state.prompt_rejections = 0;
        }
        if state.openings >= self.openings_max {
            let new_sessions = &mut state.waiting[Priority::NewSession as usize];
            while new_sessions.pop_back_if(|last| last.admit.is_closed()).is_some() {}
            let displaces = priority == Priority::Resume && new_sessions.pop_back().is_some();
            if !displaces && state.hold(priority, room).is_none() {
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
        self.wait(priority, || None).await
    }

    /// When the usual wait is over, `hold` can return a longer one.
    async fn wait(
        self: &Arc<Self>,
        priority: Priority,
        hold: impl FnOnce() -> Option<Duration>,
    ) -> Result<Turn, ServiceError> {
        let ((admit, mut admitted), (_, patience)) = (oneshot::channel(), priority.cost());
        let since = Instant::now();
        {
            let (mut state, missed_homes) = (self.state.lock(), self.missed_homes.load(Ordering::Relaxed));
            state.waiting[priority as usize].push_back(Waiter { since, missed_homes, admit });
            self.dispatch(&mut state);
        }
        let mut turn = timeout(patience, &mut admitted).await;
        if turn.is_err()
            && let Some(patience) = hold()
        {
            turn = timeout_at(since + patience, admitted).await;
        }
        record_admission_wait(since);
        turn.ok().and_then(Result::ok).ok_or_else(|| self.reject(priority))
    }

    /// Fits the work in flight to the CPU time that the node gets, by additive increase and multiplicative decrease. Call it on every tick.
    pub(crate) fn adapt(self: &Arc<Self>, is_lagging: bool) {
        let mut state = self.state.lock();
        let usable = self.turns - state.withheld_turns;
        let usable = if is_lagging { (usable * 3 / 4).max(self.turns / 8) } else { usable + self.turns / 32 };
        state.withheld_turns = self.turns.saturating_sub(usable);
        self.dispatch(&mut state);
    }

    /// Whether the node has lagged for several ticks. Homes then seem to be missing because of the load itself.
    fn is_starved(&self) -> bool {
        self.state.lock().withheld_turns > self.turns / 2
    }

    /// Rejects work for which this node or a home has no capacity.
    pub(crate) fn reject(&self, priority: Priority) -> ServiceError {
        self.state.lock().reject(priority)
    }

    fn dispatch(self: &Arc<Self>, state: &mut State) {
        while let Some(priority) = state.next_priority()
            && let (turns, _) = priority.cost()
            && turns + state.withheld_turns <= state.free_turns
        {
            // Of a long queue of handshakes, the oldest would give up before their sessions are open.
            let is_newest_first =
                matches!(priority, Priority::Resume | Priority::NewSession) && state.openings > self.openings_max;
            let queue = &mut state.waiting[priority as usize];
            let Some(next) = (if is_newest_first { queue.pop_back() } else { queue.pop_front() }) else { return };
            match next.admit.send(Turn { gate: self.clone(), turns }) {
                Ok(()) => state.free_turns -= turns,
                Err(mut unwanted) => unwanted.turns = 0,
            }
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
        let is_delayed =
            |first: &Waiter| first.has_waited(SESSION_TURN_WAIT_MS) || self.is_delayed(first.since, first.missed_homes);
        state.overloaded_at.is_some_and(|at| at.elapsed() < limit)
            || state.waiting[Priority::Resume as usize].front().is_some_and(is_delayed)
    }

    /// Whether further handshakes should stay unparsed. New sessions do not count, so a flood of them cannot hide a resume.
    pub(crate) fn has_resume_backlog(&self) -> bool {
        Arc::strong_count(&self.waiting_resumes) > self.openings_max as usize + EXCESS_RESUMES_MAX
    }

    /// How many connections wait, and how many were rejected.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.waiting.iter().flatten().filter(|waiter| !waiter.admit.is_closed()).count() as u64, state.rejected)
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
            if is_lost
                && (completed == before.0 || missed_homes != before.1)
                && self.turns > 0
                && !self.gate.is_starved()
            {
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
        let (_new, mut waiting) = (gate.open(NewSession, 0).unwrap(), pin!(gate.turn(NewSession)));
        assert!(futures::poll!(&mut waiting).is_pending() && gate.open(NewSession, 0).is_err());
        assert!(futures::poll!(Box::pin(gate.turn(NewSession))).is_pending(), "this one gives up");
        let _resume = gate.open(Resume, 0).unwrap();
        assert!(futures::poll!(waiting).is_ready() && !gate.is_overloaded());
        assert!(gate.open(Resume, 0).is_err() && gate.is_overloaded());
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

    /// 17,000 clients resume on a node that serves 100 a second. They retry within 5 s, and abandon an attempt after `patience_s`.
    /// Returns the attempts and the opened sessions per client.
    async fn storm(patience_s: u64) -> (f64, f64) {
        const CLIENTS: u64 = 17_000;
        let (gate, counts) = (Gate::new(192, 2_048, Arc::default()), Arc::new(Mutex::new((0.0, 0.0))));
        let client = |number: u64| {
            let (gate, counts) = (gate.clone(), counts.clone());
            tokio::spawn(async move {
                loop {
                    sleep(Duration::from_millis(500 + number % 4_500)).await;
                    counts.lock().0 += 1.0;
                    let attempt = async {
                        let (opening, turn) = gate.admit(Resume, Duration::ZERO, usize::MAX).await.ok()?;
                        counts.lock().1 += 1.0;
                        turn.run(sleep(Duration::from_millis(480))).await;
                        drop(opening);
                        gate.turn(Snapshot).await.ok()?.run(sleep(Duration::from_millis(240))).await;
                        Some(())
                    };
                    if timeout(Duration::from_secs(patience_s), attempt).await == Ok(Some(())) {
                        return;
                    }
                }
            })
        };
        let ended = timeout(Duration::from_secs(240), join_all((0..CLIENTS).map(client))).await;
        assert!(ended.expect("the storm did not end").iter().all(Result::is_ok));
        let (attempts, sessions) = *counts.lock();
        (attempts / CLIENTS as f64, sessions / CLIENTS as f64)
    }

    #[tokio::test(start_paused = true)]
    async fn a_storm_of_impatient_clients_ends_with_little_repeated_work() {
        for (patience_s, attempts_max) in [(60, 3.0), (20, 6.0)] {
            let (attempts, sessions) = storm(patience_s).await;
            assert!(
                attempts < attempts_max && sessions < 1.2,
                "{patience_s} s: {attempts} attempts, {sessions} sessions"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_are_held_only_after_many_rejections_with_room_and_for_a_limited_time() {
        let gate = Gate::new(0, 1, Arc::default());
        let admit = |room| Box::pin(gate.admit(Resume, Duration::ZERO, room));
        let (mut first, mut held) = (admit(9), admit(9));
        assert!(futures::poll!(&mut first).is_pending());
        assert!((0..PROMPT_REJECTIONS_MAX).all(|_| gate.open(Resume, 9).is_err()));
        assert!(futures::poll!(&mut held).is_pending() && gate.open(Resume, 2).is_err());
        drop(first);
        gate.missed_homes.fetch_add(1, Ordering::Relaxed);
        assert!(timeout(Duration::from_millis(HOLD_MAX_MS - HOLD_SPREAD_MS), &mut held).await.is_err());
        assert!(gate.is_overloaded());
        assert!(timeout(Duration::from_millis(HOLD_SPREAD_MS), held).await.unwrap().is_err());
        assert_eq!(gate.state.lock().openings, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_resume_that_was_delayed_in_front_of_the_gate_is_overload() {
        let gate = Gate::new(1, 1, Arc::default());
        for (priority, queued_s, expected) in [(NewSession, 2, false), (Resume, 0, false), (Resume, 2, true)] {
            gate.admit(priority, Duration::from_secs(queued_s), 0).await.unwrap();
            assert_eq!(gate.is_overloaded(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_lagging_node_admits_less_even_if_the_work_stalls() {
        let gate = Gate::new(8 * SUBSCRIBE_TURNS, 0, Arc::default());
        (0..20).for_each(|_| gate.adapt(true));
        let mut stalled = pin!(gate.turn(Snapshot).await.unwrap().run(std::future::pending::<()>()));
        assert!(timeout(Duration::from_millis(2 * HOME_LOST_MS), &mut stalled).await.is_err());
        let mut next = pin!(gate.turn(Resume));
        assert!(futures::poll!(&mut next).is_pending());
        gate.adapt(false);
        assert!(next.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn only_waiting_resumes_are_a_backlog_and_it_is_overload() {
        for (priority, fewer, expected) in [(NewSession, 0, false), (Resume, 1, false), (Resume, 0, true)] {
            let gate = Gate::new(0, 1, Arc::default());
            let clients = 0..=PROMPT_REJECTIONS_MAX as usize + EXCESS_RESUMES_MAX - fewer;
            let mut all = Box::pin(join_all(clients.map(|_| gate.admit(priority, Duration::ZERO, usize::MAX))));
            assert!(timeout(Duration::from_millis(10), &mut all).await.is_err());
            assert_eq!((gate.has_resume_backlog(), gate.is_overloaded()), (expected, priority == Resume));
            drop(all);
            assert!(!gate.has_resume_backlog());
        }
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
