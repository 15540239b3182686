//! The final checks of a replay: every user must be offline, and the histories must be correct.
//!
//! Owns the last reads from the server. All users must have left.

use super::{
    judge::Judge,
    player::{Pace, Played},
    script::UserIx,
    stage::Stage,
    verdict::Fault,
};
use futures::{StreamExt as _, stream};
use rollcall_client::{ClientError, Status};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Histories that are read at the same time.
const HISTORIES_IN_FLIGHT: usize = 16;
/// Pause between two checks whether every user is offline.
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until the orphaned sessions of lost connections and unacknowledged opens have ended. A user that stays online
/// counts as a violation.
pub(super) async fn everybody_offline(stage: &Stage) -> Result<(), ClientError> {
    let deadline = Instant::now() + stage.sight_max();
    loop {
        let online: Vec<usize> = {
            let all = stage.read_all().await?;
            all.iter().enumerate().filter(|(_, s)| s.status != Status::Offline).map(|(user, _)| user).collect()
        };
        if online.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let report = |judge: &mut Judge, user: &usize| {
                judge
                    .report(Fault::Wrong, || format!("user #{user} is still online after all users have disconnected"));
            };
            online.iter().for_each(|user| report(&mut stage.judge(), user));
            return Ok(());
        }
        sleep(PAUSE).await;
    }
}

/// Compares every user's history with the transitions made. Returns the number of entries.
pub(super) async fn check_histories(stage: &Stage, progress: impl Fn()) -> Result<u64, ClientError> {
    let users = 0..stage.script.users.len() as UserIx;
    let histories = stream::iter(users.map(|user| async move {
        let base = stage.judge().chain(user).base();
        (user, stage.history(user, base).await)
    }));
    let mut histories = histories.buffer_unordered(HISTORIES_IN_FLIGHT);
    let mut compared = 0;
    while let Some((user, history)) = histories.next().await {
        let history = history?;
        let mut judge = stage.judge();
        compared += history.entries.len() as u64;
        if stage.through_faults() {
            judge.learn(user, &history);
            drop(judge);
            progress();
            continue;
        }
        let made: Vec<_> = judge.chain(user).made().collect();
        // The server limits the history, so a very busy user only has the latest entries.
        let kept = made.len().saturating_sub(rollcall_presence::limits::PAGE_MAX);
        if !made[kept..].iter().copied().eq(history.entries.iter().map(|e| (e.version, e.status))) {
            let (made, told) = (made.len() - kept, history.entries.len());
            judge.report(Fault::Wrong, || {
                format!("user #{user}: the history ({told} entries) does not match the {made} transitions")
            });
        }
        drop(judge);
        progress();
    }
    Ok(compared)
}

/// Checks that every user ends at the version of their last transition, if the whole script was played.
pub(super) async fn check_final(stage: &Stage, played: &Played, pace: Pace) -> Result<(), ClientError> {
    let truth = stage.read_all().await?;
    let mut judge = stage.judge();
    judge.compare(&truth);
    if pace == Pace::Lockstep && played.steps == stage.script.steps.len() {
        let (expected, counted) = (stage.script.expected(), judge.verdict().expected);
        if expected != counted {
            judge.report(Fault::Wrong, || {
                format!("the script implies {expected} notifications, but the checker expected {counted}")
            });
        }
    }
    if played.steps == stage.script.steps.len() {
        for (shown, user) in truth.iter().zip(0..) {
            let latest = judge.chain(user).latest();
            if shown.version != latest {
                let version = shown.version;
                judge.report(Fault::Wrong, || format!("user #{user} ended at version {version}, expected {latest}"));
            }
        }
    }
    Ok(())
}
