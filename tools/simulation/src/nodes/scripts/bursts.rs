//! A user who sends more keyed writes at once than the home keeps responses: manual statuses, and heartbeats that carry state.
//!
//! The response to the first write of a burst is often delayed, so that its node retries it after the others have evicted its response.

use crate::nodes::{
    http_client,
    once::HEARTBEAT,
    workload::{Server, Workload},
    writes::{KEYED_ATTEMPTS, RETRY_MS},
};
use crate::world::name;
use futures::future::join_all;
use rollcall_api::service::Caller;
use rollcall_presence::{
    Activity, Intent, ManualStatus, Meta, SessionId, SessionStatus, SessionStatusKind, SessionUpdate, StatusWrite,
    UserId, limits::KEY_RESPONSES_MAX, partition_of,
};
use rollcall_testkit::network::LinkFault;
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

/// The pause between two bursts, ms. It is shorter than the session's TTL.
const PAUSE_MS: Range<u64> = 4_000..12_000;
/// How long the first response is delayed, ms: longer than a node waits before it retries.
const DELAY_MS: Range<u64> = 1_600..2_400;
/// How long the other writes wait for the first to be committed, ms.
const HEAD_START_MS: Range<u64> = 20..100;
/// The first fault number for these delays.
const FIRST_DELAY: u64 = 2_000_000;

/// Writes until the faults are over.
pub(in crate::nodes) async fn run(workload: Arc<Workload>) -> Option<()> {
    let user = UserId::new("busy").ok()?;
    while !workload.is_quiet() {
        let (session, open) = http_client::new_session(&workload);
        workload.write_through_faults(&user, open).await?;
        while !workload.is_quiet() && !workload.commits().ended.contains_key(&session) {
            burst(&workload, &user, &session).await;
            workload.pause_unless(PAUSE_MS, || false).await;
        }
        workload.write_through_faults(&user, http_client::end_session(session)).await?;
    }
    Some(())
}

async fn burst(workload: &Workload, user: &UserId, session: &SessionId) {
    let world = &workload.world;
    let (first, number) = (workload.any_server(), FIRST_DELAY + workload.unique());
    // While single links are cut, there must be no other fault.
    let home = workload.home(partition_of(user, world.partitions)).filter(|_| !world.cuts_links);
    if let (Some(home), Some(first)) = (&home, &first) {
        let (from, to) = (home.incarnation.number, first.incarnation.number);
        let held_until_ms = world.now() / 1_000 + world.rng.within(DELAY_MS);
        world.note(format_args!("messages from n{from} to n{to} are held until {held_until_ms} ms"));
        world.net.inject(number, (name(from), name(to)), LinkFault { held_until_ms, ..LinkFault::default() });
        workload.held_until.fetch_max(held_until_ms * 1_000, Ordering::SeqCst);
    }
    let others = async {
        workload.pause(HEAD_START_MS).await;
        world.net.heal(number);
        let server = || home.clone().or_else(|| workload.any_server());
        join_all((0..=KEY_RESPONSES_MAX).map(|_| write(workload, server(), user, session))).await;
    };
    tokio::join!(write(workload, first, user, session), others);
    workload.count("bursts");
}

/// Sends a new write to `server`, and retries it at any node. The manual status has no text, which would hide that of the session.
async fn write(workload: &Workload, mut server: Option<Server>, user: &UserId, session: &SessionId) -> Option<()> {
    let (rng, key, number) = (&workload.world.rng, workload.new_key(), workload.unique());
    let marker = format!("{HEARTBEAT}{number}");
    let meta = |field: &str, value: &str| Meta::from_compact_json(format!(r#"{{"{field}":"{value}"}}"#), 100);
    let (status, activity) = (meta("status", &number.to_string())?, rng.one(&[Activity::Active, Activity::Idle]));
    let session_status = Some(SessionStatus { status: SessionStatusKind::Dnd, text: Some(marker.as_str().into()) });
    let update = match rng.within(0..4) {
        0 => Some(SessionUpdate { activity, session_status, meta: None }),
        1 => Some(SessionUpdate { activity, session_status: None, meta: meta(HEARTBEAT, &marker) }),
        _ => None,
    };
    let intent = Intent::PutStatus(StatusWrite::new(ManualStatus::Online, None, status, None));
    for _ in 0..KEYED_ATTEMPTS {
        let (at, key) = (server.take().or_else(|| workload.any_server())?, Some(key.clone()));
        let is_acknowledged = match update.clone() {
            Some(update) => {
                workload.world.note(format_args!("{user} sends {marker} at n{}", at.incarnation.number));
                let sending = at.call(at.service().heartbeat(&Caller::EXEMPT, user, session, update, key));
                workload.record_attempt(user, Some(marker.clone()), true, sending).await.is_some()
            }
            None => workload.write_at(Some(at), user, intent.clone(), key).await.is_some(),
        };
        if is_acknowledged {
            break;
        }
        workload.count("keyed_retries");
        workload.pause(RETRY_MS).await;
    }
    Some(())
}
