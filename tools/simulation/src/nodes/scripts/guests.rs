//! Guests who come and go, and often return just as they expire.

use crate::nodes::{CONVERGENCE_MAX, RETRY, http_client, workload::Workload};
use crate::{faults::SMALL_SKEW_MS, world::EPOCH_MS};
use rollcall_presence::UserId;
use std::{ops::Range, sync::Arc};
use tokio::time::sleep;

/// The setting `retention.user_prefix`.
pub(in crate::nodes) const PREFIX: &str = "guest-";
/// The setting `retention.inactive_s`.
pub(in crate::nodes) const INACTIVE_S: u64 = 5;
/// How long a visit lasts, ms. It may be longer than a guest is kept, but is shorter than the session's TTL.
const VISIT_MS: Range<u64> = 200..8_000;
/// How long a guest stays away, ms. Homes look for expired guests once a second.
const AWAY_MS: Range<u64> = INACTIVE_S * 1_000 - 500..INACTIVE_S * 1_000 + 1_500;

/// Visits until the faults are over, and then checks who was deleted.
pub(in crate::nodes) async fn run(workload: Arc<Workload>) -> Option<()> {
    let guest = |name: &str| UserId::new(&format!("{PREFIX}{name}")).ok();
    let (one, other, without_session) = (guest("a")?, guest("b")?, guest("without-session")?);
    workload.write_through_faults(&without_session, workload.new_status()).await?;
    tokio::join!(visit(&workload, &one), visit(&workload, &other));
    for user in [&one, &other, &without_session].into_iter().chain(&workload.users) {
        check_deletions(&workload, user);
    }
    Some(())
}

async fn visit(workload: &Workload, guest: &UserId) -> Option<()> {
    loop {
        let (session, open) = http_client::new_session(workload);
        workload.write_through_faults(guest, open).await?;
        workload.pause_unless(VISIT_MS, || false).await;
        workload.write_through_faults(guest, http_client::end_session(session)).await?;
        workload.pause_unless(AWAY_MS, || false).await;
        if workload.is_quiet() {
            break;
        }
    }
    while !is_deleted(workload, guest) {
        if workload.is_overdue(CONVERGENCE_MAX + workload.time_correction()) {
            workload.world.record_violation("guests-expire", format!("{guest} is never deleted"));
            return None;
        }
        sleep(RETRY).await;
    }
    Some(())
}

/// A late request to end a session stores only its key, and does not create the user again.
fn is_deleted(workload: &Workload, guest: &UserId) -> bool {
    let commits = workload.commits();
    let last = commits.outcomes(guest).rfind(|(_, outcome)| outcome.deleted || outcome.record_changed);
    last.is_some_and(|(_, outcome)| outcome.deleted)
}

/// Checks that `user` was deleted only as a guest, and only after the retention had passed since their last session.
fn check_deletions(workload: &Workload, user: &UserId) {
    let (world, mut ended_at) = (&workload.world, None);
    for (at, outcome) in workload.commits().outcomes(user) {
        let now = EPOCH_MS + at / 1_000;
        if outcome.deleted {
            workload.count("expired_guests");
            // A confirmed clock may be slightly ahead.
            let latest = now + if at >= world.clock_ahead_at() { SMALL_SKEW_MS.unsigned_abs() } else { 0 };
            let is_due = ended_at.is_some_and(|ended_at| ended_at + INACTIVE_S * 1_000 <= latest);
            if !(is_due && outcome.ended.is_empty() && user.as_str().starts_with(PREFIX)) {
                let sessions = format!("the sessions {:?}, and the last end at {ended_at:?}", outcome.ended);
                world.record_violation("guests-expire", format!("{user} was deleted at {now}, with {sessions}"));
            }
        } else if !outcome.ended.is_empty() {
            // A session ends at the time of the command, which may be committed much later.
            ended_at = Some(outcome.at.min(now));
        }
    }
}
