//! Converts the users that an older release stored to the packed layout, in the background.
//!
//! The state machine decides which users come next and stores the progress; the home sets the pace. A node has one step in flight for all
//! partitions that it leads, and converts them one after the other.

use crate::{
    base::limits::HOME_DEADLINE_MS,
    home::{partition::HomePartition, replica::Replica},
};
use rollcall_cluster::aligned_sleep;
use rollcall_presence::{Command, Intent, UserId};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// Rows that one step replaces: a few milliseconds of work, during which the partition applies nothing else.
const STEP_ROWS: u32 = 256;
/// The shortest pause after a step. A node with three times as many replicas as leaderships then removes at most about 15,000 rows a second.
const STEP_PAUSE: Duration = Duration::from_millis(50);
/// The pause after a slow step, as a multiple of its duration. A busy cluster converts more slowly.
const PAUSE_PER_STEP_TIME: u32 = 4;
/// How often a node checks whether it leads a partition that needs converting. The check reads no row.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Every command names a user. This one is neither read nor changed.
const PLACEHOLDER_USER: &str = "conversion";

/// Converts each of `partitions` while this node is its home.
pub(crate) async fn convert_rows(partitions: Vec<Arc<HomePartition>>) {
    loop {
        aligned_sleep(CHECK_INTERVAL).await;
        for partition in partitions.iter().filter(|partition| conversion_term(partition).is_some()) {
            partition.guard_async("converting rows", convert(partition)).await;
        }
    }
}

/// The term, if this node is the home and the partition needs converting.
fn conversion_term(replica: &Replica) -> Option<u64> {
    replica.term().filter(|_| !replica.is_suspended() && replica.group.read(|view| view.needs_conversion()) == Ok(true))
}

/// Proposes steps until the partition is converted or a step fails.
async fn convert(replica: &Replica) {
    while let (Some(term), Ok(user)) = (conversion_term(replica), UserId::new(PLACEHOLDER_USER)) {
        let intent = Intent::ConvertRows { rows: STEP_ROWS };
        let step =
            replica.group.clone().propose(Command { user, term, at: replica.clock.unix_ms(), key: None, intent });
        let began = Instant::now();
        let Ok(Ok(_)) = timeout(Duration::from_millis(HOME_DEADLINE_MS), step).await else { return };
        if let Ok((false, users)) = replica.group.read(|view| (view.needs_conversion(), view.ledger().users)) {
            tracing::info!(partition = %replica.id(), users, "converted the partition to packed rows");
        }
        sleep(STEP_PAUSE.max(began.elapsed() * PAUSE_PER_STEP_TIME)).await;
    }
}
