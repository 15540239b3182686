//! The final checks of a replay: every user must be offline, and the histories must be correct.
//!
//! Owns the last reads from the server. All users must have left.

use super::{
    checker::Checker,
    context::ReplayContext,
    player::{Pace, PlaybackStats},
    script::UserIx,
    verdict::Violation,
};
use futures::{StreamExt as _, stream};
use rollcall_client::{ClientError, Status};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Histories that are read at the same time.
const HISTORIES_IN_FLIGHT: usize = 16;
/// Pause between two checks whether every user is offline.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until the orphaned sessions of lost connections and unacknowledged opens have ended. A user that stays online
/// counts as a violation.
pub(super) async fn wait_until_all_offline(context: &ReplayContext) -> Result<(), ClientError> {
    let deadline = Instant::now() + context.delivery_timeout();
    loop {
        let online: Vec<usize> = {
            let all = context.read_all().await?;
            all.iter().enumerate().filter(|(_, s)| s.status != Status::Offline).map(|(user, _)| user).collect()
        };
        if online.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let report = |checker: &mut Checker, user: &usize| {
                checker.report(Violation::Wrong, || {
                    format!("user #{user} is still online after all users have disconnected")
                });
            };
            online.iter().for_each(|user| report(&mut context.checker(), user));
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Compares every user's history with the transitions made. Returns the number of entries.
pub(super) async fn check_histories(context: &ReplayContext, progress: impl Fn()) -> Result<u64, ClientError> {
    let users = 0..context.script.users.len() as UserIx;
    let histories = stream::iter(users.map(|user| async move {
        let base = context.checker().log(user).base();
        (user, context.history(user, base).await)
    }));
    let mut histories = histories.buffer_unordered(HISTORIES_IN_FLIGHT);
    let mut compared = 0;
    while let Some((user, history)) = histories.next().await {
        let history = history?;
        let mut checker = context.checker();
        compared += history.entries.len() as u64;
        if context.through_faults() {
            checker.apply_history(user, &history);
            drop(checker);
            progress();
            continue;
        }
        let made: Vec<_> = checker.log(user).transitions().collect();
        // The server limits the history, so a very busy user only has the latest entries.
        let kept = made.len().saturating_sub(rollcall_presence::limits::PAGE_MAX);
        if !made[kept..].iter().copied().eq(history.entries.iter().map(|e| (e.version, e.status))) {
            let (made, recorded) = (made.len() - kept, history.entries.len());
            checker.report(Violation::Wrong, || {
                format!("user #{user}: the history ({recorded} entries) does not match the {made} transitions")
            });
        }
        drop(checker);
        progress();
    }
    Ok(compared)
}

/// Checks that every user ends at the version of their last transition, if the whole script was played.
pub(super) async fn check_final(
    context: &ReplayContext,
    played: &PlaybackStats,
    pace: Pace,
) -> Result<(), ClientError> {
    let actual = context.read_all().await?;
    let mut checker = context.checker();
    checker.compare(&actual);
    if pace == Pace::Lockstep && played.steps == context.script.steps.len() {
        let (expected, counted) = (context.script.expected(), checker.verdict().expected);
        if expected != counted {
            checker.report(Violation::Wrong, || {
                format!("the script implies {expected} notifications, but the checker expected {counted}")
            });
        }
    }
    if played.steps == context.script.steps.len() {
        for (shown, user) in actual.iter().zip(0..) {
            let latest = checker.log(user).latest();
            if shown.version != latest {
                let version = shown.version;
                checker
                    .report(Violation::Wrong, || format!("user #{user} ended at version {version}, expected {latest}"));
            }
        }
    }
    Ok(())
}
