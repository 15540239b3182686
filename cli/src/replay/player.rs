//! Plays a script against a server: in lockstep, at a multiple of the recorded speed, or as fast as possible.
//!
//! Owns the users' connections and the pace. The steps of one user follow one another: each starts when the server has
//! acknowledged the last one. Nothing stays connected at the end.

use super::{
    connected_user::{ConnectedUser, Leave},
    context::{DELIVERY_TIMEOUT, ReplayContext},
    resumable_session::ResumableSession,
    retry::RETRY_TIMEOUT,
    script::{Action, Step, UserIx},
    shown::Shown,
    verdict::Violation,
};
use crate::client::WithHint;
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
const VIOLATIONS_MAX: u64 = 200;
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
pub(crate) struct PlaybackStats {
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
    context: Arc<ReplayContext>,
    pace: Pace,
    slots: Arc<Slots>,
}

#[derive(Default)]
struct Slots {
    of: Vec<Mutex<Slot>>,
    connected: AtomicUsize,
    most: AtomicUsize,
}

impl Slots {
    fn attach(&self, user: UserIx, connected_user: ConnectedUser) {
        self.of[user as usize].lock().connected_user = Some(connected_user);
        let connected = self.connected.fetch_add(1, Ordering::Relaxed) + 1;
        self.most.fetch_max(connected, Ordering::Relaxed);
    }

    fn detach(&self, user: UserIx) -> Option<ConnectedUser> {
        let connected_user = self.of[user as usize].lock().connected_user.take()?;
        self.connected.fetch_sub(1, Ordering::Relaxed);
        Some(connected_user)
    }
}

/// A user's connection, or the lost session that can be resumed.
#[derive(Default)]
struct Slot {
    connected_user: Option<ConnectedUser>,
    lost: Option<ResumableSession>,
    mobile: bool,
}

impl Player {
    pub(crate) fn new(context: Arc<ReplayContext>, pace: Pace) -> Self {
        let mut of: Vec<Mutex<Slot>> = context.script.users.iter().map(|_| Mutex::default()).collect();
        for step in context.script.steps.iter().filter(|s| s.action == Action::Drop) {
            of[step.user as usize].get_mut().mobile = true;
        }
        Self { context, pace, slots: Arc::new(Slots { of, ..Slots::default() }) }
    }

    /// Plays every step. `progress` is called with the number of steps done.
    pub(crate) async fn play(&self, progress: impl Fn(usize)) -> Result<PlaybackStats, ClientError> {
        let script = &self.context.script;
        let checkpoints = [script.peak().1, script.last_opening()];
        let permits = Arc::new(Semaphore::new(STEPS_IN_FLIGHT));
        let mut busy: Vec<Option<JoinHandle<()>>> = script.users.iter().map(|_| None).collect();
        let mut played = PlaybackStats::default();
        let first_ms = script.steps.first().map_or(0, |s| s.at_ms);
        let started = Instant::now();
        for (index, step) in script.steps.iter().enumerate() {
            if self.context.checker().violations() >= VIOLATIONS_MAX {
                break;
            }
            if let Pace::Speed(times) = self.pace {
                sleep_until(started + Duration::from_millis(step.at_ms - first_ms).div_f64(times)).await;
            }
            if self.pace == Pace::Lockstep {
                run_step(&self.context, &self.slots, *step, true).await;
            } else {
                if let Some(before) = busy[step.user as usize].take() {
                    // If a step panicked, the checks find what it left undone.
                    let _ = before.await;
                }
                let Ok(permit) = permits.clone().acquire_owned().await else { break };
                let (context, slots, step) = (self.context.clone(), self.slots.clone(), *step);
                busy[step.user as usize] = Some(tokio::spawn(async move {
                    run_step(&context, &slots, step, false).await;
                    drop(permit);
                }));
            }
            played.steps = index + 1;
            progress(played.steps);
            if checkpoints.contains(&index) {
                self.wait_until_idle(&permits).await;
                if index == checkpoints[0] {
                    played.memory = self.context.memory().await?;
                }
                played.compared += self.compare().await?;
            }
        }
        self.wait_until_idle(&permits).await;
        self.disconnect_all().await;
        played.held = self.slots.most.load(Ordering::Relaxed);
        Ok(played)
    }

    /// Waits until no step is in flight.
    async fn wait_until_idle(&self, permits: &Semaphore) {
        // The semaphore is never closed, and every step returns its permit.
        let _ = permits.acquire_many(STEPS_IN_FLIGHT as u32).await;
    }

    /// Lets every watcher catch up, then compares what they know with reads from the server. Returns the number of pairs.
    async fn compare(&self) -> Result<u64, ClientError> {
        if self.context.through_faults() {
            return self.converge().await;
        }
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        while !self.context.checker().all_caught_up() && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
        let actual = self.context.read_all().await?;
        Ok(self.context.checker().compare(&actual))
    }

    /// [`Player::compare`] for a replay through faults: waits until all users are connected again and all states agree.
    async fn converge(&self) -> Result<u64, ClientError> {
        let deadline = Instant::now() + self.context.delivery_timeout();
        loop {
            let actual = self.context.read_all().await?;
            {
                let mut checker = self.context.checker();
                let equal = self.context.disruptions.disconnected() == 0 && checker.differences(&actual) == 0;
                if equal || Instant::now() >= deadline {
                    return Ok(checker.compare(&actual));
                }
            }
            sleep(CONVERGENCE_PAUSE).await;
        }
    }

    /// Disconnects the users that are still connected after a replay that stopped early or failed.
    async fn disconnect_all(&self) {
        for user in 0..self.slots.of.len() as UserIx {
            if let Some(connected_user) = self.slots.detach(user) {
                connected_user.leave(Leave::Abort).await;
            }
        }
    }
}

/// Makes one step, and waits until the server has acknowledged it. In lockstep, every connected contact must see it too.
async fn run_step(context: &Arc<ReplayContext>, slots: &Slots, step: Step, lockstep: bool) {
    let slot = &slots.of[step.user as usize];
    let device = if slot.lock().mobile { "mobile" } else { "web" };
    match step.action {
        Action::Open => {
            context.checker().begin(step.user, Status::Online, context.now_us());
            match ConnectedUser::connect(context, ResumableSession::new(step.user, device)).await {
                Ok(connected_user) => slots.attach(step.user, connected_user),
                Err(e) => return failed(context, step, &e),
            }
            settle(context, step, Status::Online, lockstep).await;
        }
        Action::End => {
            let Some(connected_user) = slots.detach(step.user) else { return };
            connected_user.leave(Leave::Close).await;
            settle(context, step, Status::Offline, lockstep).await;
        }
        Action::Drop => {
            let Some(connected_user) = slots.detach(step.user) else { return };
            let lost = connected_user.leave(Leave::Abort).await;
            slot.lock().lost = lost;
        }
        Action::Resume => {
            let Some(resumable_session) = slot.lock().lost.take() else { return };
            match ConnectedUser::connect(context, resumable_session).await {
                Ok(connected_user) => slots.attach(step.user, connected_user),
                Err(e) => failed(context, step, &e),
            }
        }
    }
}

fn failed(context: &ReplayContext, step: Step, error: &dyn WithHint) {
    let mut checker = context.checker();
    if step.action != Action::Resume {
        checker.cancel(step.user);
    }
    checker.report(Violation::Failed, || format!("user #{} {:?}: {}", step.user, step.action, error.with_hint()));
}

/// Waits until a transition has been seen, then reads the resulting presence from the server.
async fn settle(context: &ReplayContext, step: Step, status: Status, lockstep: bool) {
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    if lockstep && !all_seen(context, deadline).await {
        context.checker().give_up();
    }
    let read = match context.through_faults() {
        true => read_through_faults(context, step.user, status).await,
        false => read_until(context, step.user, status, deadline).await,
    };
    match read {
        Ok(actual) => context.checker().done(step.user, actual, context.now_us()),
        Err(e) => failed(context, step, &e),
    }
}

async fn all_seen(context: &ReplayContext, deadline: Instant) -> bool {
    loop {
        let seen = context.seen.notified();
        tokio::pin!(seen);
        seen.as_mut().enable();
        if context.checker().all_seen() {
            return true;
        }
        if timeout_at(deadline, seen).await.is_err() {
            return false;
        }
    }
}

/// Reads `user`'s presence. An open is durable before it is acknowledged, so the first read must show it. An ending is
/// acknowledged with the close frame, and may become visible a moment later.
async fn read_until(
    context: &ReplayContext,
    user: UserIx,
    status: Status,
    deadline: Instant,
) -> Result<Shown, ClientError> {
    let mut pauses_ms = READ_PAUSES_MS.iter().chain(std::iter::repeat(&READ_PAUSES_MS[4]));
    loop {
        let shown = context.read(user).await?;
        if status == Status::Online || shown.status == status || Instant::now() >= deadline {
            return Ok(shown);
        }
        if let Some(ms) = pauses_ms.next() {
            sleep(Duration::from_millis(*ms)).await;
        }
    }
}

/// [`read_until`] for a replay through faults: also waits for what a fault may delay or hide.
async fn read_through_faults(context: &ReplayContext, user: UserIx, status: Status) -> Result<Shown, ClientError> {
    let started = Instant::now();
    let mut pauses_ms = READ_PAUSES_MS.iter().chain(std::iter::repeat(&READ_PAUSES_MS[4]));
    loop {
        let shown = context.read(user).await?;
        let now_us = context.now_us();
        let (disturbed, orphans) = {
            let checker = context.checker();
            (checker.is_disturbed(user, now_us), checker.may_have_orphans(user, now_us))
        };
        let wait_max = match status {
            Status::Offline if orphans => HIDDEN_MAX,
            // The node may have failed after it acknowledged the close, before the ending was durable. Then the session
            // ends after its grace period.
            Status::Offline => context.delivery_timeout(),
            _ if disturbed => RETRY_TIMEOUT,
            _ => Duration::ZERO,
        };
        if shown.status == status || started.elapsed() >= wait_max {
            return Ok(shown);
        }
        if let Some(ms) = pauses_ms.next() {
            sleep(Duration::from_millis(*ms)).await;
        }
    }
}
