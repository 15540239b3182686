//! Plays a script against a server: in lockstep, at a multiple of the recorded speed, or as fast as possible.
//!
//! Owns the users' connections and the pace. The steps of one user follow one another: each starts when the server has
//! acknowledged the last one. Nothing stays connected at the end.

use super::{
    chain::Shown,
    connected_user::{ConnectedUser, Leave},
    frames::SIGHT_MAX,
    patience::REPEATED_MAX,
    resumable_session::ResumableSession,
    script::{Action, Step, UserIx},
    stage::Stage,
    verdict::Fault,
};
use crate::client::Advise;
use parking_lot::Mutex;
use rollcall_client::{ClientError, Status};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep, sleep_until, timeout_at},
};

/// Steps in flight unless they wait for one another. Enough to fill the server's commits without a queue.
pub(crate) const STEPS_IN_FLIGHT: usize = 64;
/// The number of violations after which the replay stops, because a broken server only produces more of the same.
const FAULTS_MAX: u64 = 200;
/// Pauses between reads while an ending is not visible yet, ms.
const READ_PAUSES_MS: [u64; 5] = [1, 2, 5, 10, 20];
/// Pause between two checks whether all states agree after a fault.
const CONVERGENCE_PAUSE: Duration = Duration::from_millis(100);
/// How long to wait until an acknowledged ending is visible, if an orphaned session may hide it. Then the replay continues.
const HIDDEN_MAX: Duration = Duration::from_secs(2);

/// How fast the steps follow one another.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Pace {
    /// Each step waits until every connected contact has seen the last one.
    Lockstep,
    /// As fast as the server responds.
    Fast,
    /// This many times faster than recorded.
    Speed(f64),
}

/// What the player counted and measured.
#[derive(Debug, Default)]
pub(crate) struct Played {
    /// Steps played. Fewer than the script has if the replay stopped early.
    pub(crate) steps: usize,
    /// Pairs of watcher and contact whose states were compared with a read.
    pub(crate) compared: u64,
    /// The most connections at once.
    pub(crate) held: usize,
    /// Each node's resident memory when the most users were online, bytes.
    pub(crate) memory: BTreeMap<String, Option<u64>>,
}

/// Plays one script.
pub(crate) struct Player {
    stage: Arc<Stage>,
    pace: Pace,
    seats: Arc<Seats>,
}

#[derive(Default)]
struct Seats {
    of: Vec<Mutex<Seat>>,
    connected: AtomicUsize,
    most: AtomicUsize,
}

impl Seats {
    fn take_place(&self, user: UserIx, connected_user: ConnectedUser) {
        self.of[user as usize].lock().connected_user = Some(connected_user);
        let connected = self.connected.fetch_add(1, Ordering::Relaxed) + 1;
        self.most.fetch_max(connected, Ordering::Relaxed);
    }

    fn leave_place(&self, user: UserIx) -> Option<ConnectedUser> {
        let connected_user = self.of[user as usize].lock().connected_user.take()?;
        self.connected.fetch_sub(1, Ordering::Relaxed);
        Some(connected_user)
    }
}

/// A user's connection, or the lost session that can be resumed.
#[derive(Default)]
struct Seat {
    connected_user: Option<ConnectedUser>,
    lost: Option<ResumableSession>,
    mobile: bool,
}

impl Player {
    pub(crate) fn new(stage: Arc<Stage>, pace: Pace) -> Self {
        let mut of: Vec<Mutex<Seat>> = stage.script.users.iter().map(|_| Mutex::default()).collect();
        for step in stage.script.steps.iter().filter(|s| s.action == Action::Drop) {
            of[step.user as usize].get_mut().mobile = true;
        }
        Self { stage, pace, seats: Arc::new(Seats { of, ..Seats::default() }) }
    }

    /// Plays every step. `progress` is called with the number of steps done.
    pub(crate) async fn play(&self, progress: impl Fn(usize)) -> Result<Played, ClientError> {
        let script = &self.stage.script;
        let checkpoints = [script.peak().1, script.last_opening()];
        let room = Arc::new(Semaphore::new(STEPS_IN_FLIGHT));
        let mut busy: Vec<Option<JoinHandle<()>>> = script.users.iter().map(|_| None).collect();
        let mut played = Played::default();
        let first_ms = script.steps.first().map_or(0, |s| s.at_ms);
        let started = Instant::now();
        for (index, step) in script.steps.iter().enumerate() {
            if self.stage.judge().faults() >= FAULTS_MAX {
                break;
            }
            if let Pace::Speed(times) = self.pace {
                sleep_until(started + Duration::from_millis(step.at_ms - first_ms).div_f64(times)).await;
            }
            if self.pace == Pace::Lockstep {
                perform(&self.stage, &self.seats, *step, true).await;
            } else {
                if let Some(before) = busy[step.user as usize].take() {
                    // If a step panicked, the checks find what it left undone.
                    let _ = before.await;
                }
                let Ok(permit) = room.clone().acquire_owned().await else { break };
                let (stage, seats, step) = (self.stage.clone(), self.seats.clone(), *step);
                busy[step.user as usize] = Some(tokio::spawn(async move {
                    perform(&stage, &seats, step, false).await;
                    drop(permit);
                }));
            }
            played.steps = index + 1;
            progress(played.steps);
            if checkpoints.contains(&index) {
                self.quiet(&room).await;
                if index == checkpoints[0] {
                    played.memory = self.stage.memory().await?;
                }
                played.compared += self.compare().await?;
            }
        }
        self.quiet(&room).await;
        self.empty().await;
        played.held = self.seats.most.load(Ordering::Relaxed);
        Ok(played)
    }

    /// Waits until no step is in flight.
    async fn quiet(&self, room: &Semaphore) {
        // The semaphore is never closed, and every step returns its permit.
        let _ = room.acquire_many(STEPS_IN_FLIGHT as u32).await;
    }

    /// Lets every watcher catch up, then compares what they know with reads from the server. Returns the number of pairs.
    async fn compare(&self) -> Result<u64, ClientError> {
        if self.stage.through_faults() {
            return self.converge().await;
        }
        let deadline = Instant::now() + SIGHT_MAX;
        while !self.stage.judge().all_caught_up() && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
        let truth = self.stage.read_all().await?;
        Ok(self.stage.judge().compare(&truth))
    }

    /// [`Player::compare`] for a replay through faults: waits until all users are connected again and all states agree.
    async fn converge(&self) -> Result<u64, ClientError> {
        let deadline = Instant::now() + self.stage.sight_max();
        loop {
            let truth = self.stage.read_all().await?;
            {
                let mut judge = self.stage.judge();
                let equal = self.stage.disruptions.away() == 0 && judge.differences(&truth) == 0;
                if equal || Instant::now() >= deadline {
                    return Ok(judge.compare(&truth));
                }
            }
            sleep(CONVERGENCE_PAUSE).await;
        }
    }

    /// Disconnects the users that are still connected after a replay that stopped early or failed.
    async fn empty(&self) {
        for user in 0..self.seats.of.len() as UserIx {
            if let Some(connected_user) = self.seats.leave_place(user) {
                connected_user.leave(Leave::Vanish).await;
            }
        }
    }
}

/// Makes one step, and waits until the server has acknowledged it. In lockstep, every connected contact must see it too.
async fn perform(stage: &Arc<Stage>, seats: &Seats, step: Step, lockstep: bool) {
    let seat = &seats.of[step.user as usize];
    let device = if seat.lock().mobile { "mobile" } else { "web" };
    match step.action {
        Action::Open => {
            stage.judge().begin(step.user, Status::Online, stage.now_us());
            match ConnectedUser::connect(stage, ResumableSession::new(step.user, device)).await {
                Ok(connected_user) => seats.take_place(step.user, connected_user),
                Err(e) => return failed(stage, step, &e),
            }
            settle(stage, step, Status::Online, lockstep).await;
        }
        Action::End => {
            let Some(connected_user) = seats.leave_place(step.user) else { return };
            connected_user.leave(Leave::Close).await;
            settle(stage, step, Status::Offline, lockstep).await;
        }
        Action::Drop => {
            let Some(connected_user) = seats.leave_place(step.user) else { return };
            let lost = connected_user.leave(Leave::Vanish).await;
            seat.lock().lost = lost;
        }
        Action::Resume => {
            let Some(resumable_session) = seat.lock().lost.take() else { return };
            match ConnectedUser::connect(stage, resumable_session).await {
                Ok(connected_user) => seats.take_place(step.user, connected_user),
                Err(e) => failed(stage, step, &e),
            }
        }
    }
}

fn failed(stage: &Stage, step: Step, error: &dyn Advise) {
    let mut judge = stage.judge();
    if step.action != Action::Resume {
        judge.cancel(step.user);
    }
    judge.report(Fault::Failed, || format!("user #{} {:?}: {}", step.user, step.action, error.advised()));
}

/// Waits until a transition has been seen, then reads the resulting presence from the server.
async fn settle(stage: &Stage, step: Step, status: Status, lockstep: bool) {
    let deadline = Instant::now() + SIGHT_MAX;
    if lockstep && !all_seen(stage, deadline).await {
        stage.judge().give_up();
    }
    let read = match stage.through_faults() {
        true => read_through(stage, step.user, status).await,
        false => read_until(stage, step.user, status, deadline).await,
    };
    match read {
        Ok(truth) => stage.judge().done(step.user, truth, stage.now_us()),
        Err(e) => failed(stage, step, &e),
    }
}

async fn all_seen(stage: &Stage, deadline: Instant) -> bool {
    loop {
        let seen = stage.seen.notified();
        tokio::pin!(seen);
        seen.as_mut().enable();
        if stage.judge().all_seen() {
            return true;
        }
        if timeout_at(deadline, seen).await.is_err() {
            return false;
        }
    }
}

/// Reads `user`'s presence. An open is durable before it is acknowledged, so the first read must show it. An ending is
/// acknowledged with the close frame, and may become visible a moment later.
async fn read_until(stage: &Stage, user: UserIx, status: Status, deadline: Instant) -> Result<Shown, ClientError> {
    let mut pauses_ms = READ_PAUSES_MS.iter().chain(std::iter::repeat(&READ_PAUSES_MS[4]));
    loop {
        let shown = stage.read(user).await?;
        if status == Status::Online || shown.status == status || Instant::now() >= deadline {
            return Ok(shown);
        }
        if let Some(ms) = pauses_ms.next() {
            sleep(Duration::from_millis(*ms)).await;
        }
    }
}

/// [`read_until`] for a replay through faults: also waits for what a fault may delay or hide.
async fn read_through(stage: &Stage, user: UserIx, status: Status) -> Result<Shown, ClientError> {
    let started = Instant::now();
    let mut pauses_ms = READ_PAUSES_MS.iter().chain(std::iter::repeat(&READ_PAUSES_MS[4]));
    loop {
        let shown = stage.read(user).await?;
        let now_us = stage.now_us();
        let (disturbed, orphans) = {
            let judge = stage.judge();
            (judge.is_disturbed(user, now_us), judge.may_have_orphans(user, now_us))
        };
        let patience = match status {
            Status::Offline if orphans => HIDDEN_MAX,
            // The node may have failed after it acknowledged the close, before the ending was durable. Then the session
            // ends after its grace period.
            Status::Offline => stage.sight_max(),
            _ if disturbed => REPEATED_MAX,
            _ => Duration::ZERO,
        };
        if shown.status == status || started.elapsed() >= patience {
            return Ok(shown);
        }
        if let Some(ms) = pauses_ms.next() {
            sleep(Duration::from_millis(*ms)).await;
        }
    }
}
