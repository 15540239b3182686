//! A pause of the process does not count as silence of its clients, and does not delay the expiry of a status.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use crate::single_home::{DEADLINE, SingleHome, open, write};
use rollcall_node::{
    home::partition::HomeConfig,
    requests::{request::serve, users::ReadStatus},
};
use rollcall_presence::{
    Intent, ManualStatus, Meta, Status, StatusWrite, UserId, Visibility, command::HISTORY_AGE_NEVER,
};

const PAUSE_MS: u64 = 60_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_pause_counts_toward_status_expiry_but_not_session_expiry() {
    let rules = HomeConfig {
        visibility: Some(Visibility::Everyone),
        session_ttl_ms: PAUSE_MS / 2,
        grace_ms: 1_000,
        history_age_ms: HISTORY_AGE_NEVER,
        room_members: 1_000,
    };
    let single_home = SingleHome::start(rules).await;
    let home = &single_home.home;
    let alice = UserId::new("alice").unwrap();
    write(home, &alice, open()).await;
    let (status, expires_in_s) = (ManualStatus::Dnd, Some(PAUSE_MS / 2_000));
    write(home, &alice, Intent::PutStatus(StatusWrite::new(status, None, Meta::empty(), expires_in_s))).await;

    single_home.advance(PAUSE_MS);
    let expired = async {
        loop {
            home.tick();
            let (_, presence, _) = serve(home, None, ReadStatus { user: alice.clone() }).await.unwrap();
            assert_ne!(presence.status, Status::Offline, "the pause was taken for silence");
            if presence.status == Status::Online {
                return;
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, expired).await.unwrap();
    single_home.stop().await;
}
